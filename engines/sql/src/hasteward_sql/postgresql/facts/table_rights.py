"""The owners and privileges of some tables, out of the section ``rights``. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from hasteward_sql.postgresql.facts.encoding import decoded
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.statements import Chunks, parts
from hasteward_sql.postgresql.facts.table_links import attempt
from hasteward_sql.postgresql.facts.table_names import DOTTED, STRING, WORD, Name, unquote

_OF = rf"(?:TABLE|SEQUENCE|STATISTICS) (?P<of>{DOTTED})"
_IF_EXISTS = re.compile(rf"DO E?({STRING});\n")
_OWNER = re.compile(rf"ALTER {_OF} OWNER TO (?P<role>{WORD});")
_REVOKE = re.compile(rf"REVOKE ALL ON {_OF} FROM PUBLIC, (?P<role>{WORD})")
_GRANT = re.compile(
    rf"(?:SET LOCAL SESSION AUTHORIZATION (?P<by>{WORD}); )?GRANT (?P<what>[A-Z]+(?: \({WORD}\))?) ON {_OF}"
    rf" TO (?:PUBLIC|(?P<role>{WORD}))(?P<option> WITH GRANT OPTION)?;"
)
#: the privileges on a table before PostgreSQL 17
_ALL = 7


@dataclass(frozen=True, slots=True)
class Grant:
    """No `grantee` is PUBLIC, and no `grantor` the owner."""

    privilege: str
    grantee: str
    grantor: str
    option: str


@dataclass(slots=True)
class Rights:
    """Of one object. Unless they were `revoked`, the owner has its default privileges besides the grants."""

    owner: str = ""
    revoked: bool = False
    grants: list[Grant] = field(default_factory=list)

    def lacking(self, roles: Collection[str]) -> set[str]:
        """The grantees that are not among `roles`."""
        return {grant.grantee for grant in self.grants} - {"", self.owner, *roles}

    def statements(self, name: Name, owner: str, roles: Collection[str], *, maintain: bool) -> Iterator[str]:
        """Grant them to those of `roles`, with `owner` in the place of the former one. With `maintain`,
        whoever had all privileges gets that new one too.
        """
        grants, lacking = list(self.grants), self.lacking(roles)
        if maintain:
            held = Counter((one.grantee, one.grantor) for one in grants if one.privilege.isalpha())
            grants += [Grant("MAINTAIN", whom, "", "") for (whom, _), count in held.items() if count == _ALL]
        if self.revoked:
            yield f"REVOKE ALL ON {name.sql} FROM {identifier(owner)};\n"
        for grant in (grant for grant in grants if grant.grantee not in lacking):
            role = owner if grant.grantee == self.owner else grant.grantee
            whom = identifier(role) if grant.grantee else "PUBLIC"
            sql = f"GRANT {grant.privilege} ON {name.sql} TO {whom}{grant.option};"
            if grant.grantor:
                by_grantor = f"SET LOCAL ROLE {identifier(grant.grantor)}; {sql} SET LOCAL ROLE NONE;"
                sql = f"DO {literal(attempt(by_grantor, sql))};"
            yield f"{sql}\n"


def read_rights(section: Chunks, names: Collection[Name]) -> dict[Name, Rights]:
    """The rights of each of `names`. Reads the section to its end."""
    rights = {name: Rights() for name in names}
    for _, statement in parts(section):
        text = decoded(statement)
        if found := _IF_EXISTS.fullmatch(text):
            text = unquote(found[1]).replace("\\\\", "\\").removeprefix("BEGIN ")
        found = _OWNER.match(text) or _REVOKE.match(text) or _GRANT.match(text)
        if found is None or (of := rights.get(Name.of(found["of"]))) is None:
            continue
        if found.re is not _GRANT:
            # the sequence of a column has no statement for its owner
            of.owner = unquote(found["role"])
            of.revoked |= found.re is _REVOKE
        else:
            grantee, grantor = (unquote(role) if role else "" for role in found.group("role", "by"))
            of.grants.append(Grant(found["what"], grantee, grantor, found["option"] or ""))
    return rights
