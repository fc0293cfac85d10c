"""Extracts the owners and privileges of some tables from the section ``rights``. Pure."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Collection, Iterator
from dataclasses import dataclass, field

from hasteward_sql.postgresql.facts.encoding import decoded
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.statements import Chunks, parts
from hasteward_sql.postgresql.facts.table.links import attempt
from hasteward_sql.postgresql.facts.table.names import DOTTED, STRING, WORD, QualifiedName, unquote

_OF = rf"(?:TABLE|SEQUENCE|STATISTICS) (?P<of>{DOTTED})"
_IF_EXISTS = re.compile(rf"DO E?({STRING});\n")
_OWNER = re.compile(rf"ALTER {_OF} OWNER TO (?P<role>{WORD});")
_REVOKE = re.compile(rf"REVOKE ALL ON {_OF} FROM PUBLIC, (?P<role>{WORD})")
_GRANT = re.compile(
    rf"(?:SET LOCAL SESSION AUTHORIZATION (?P<by>{WORD}); )?GRANT (?P<what>[A-Z]+(?: \({WORD}\))?) ON {_OF}"
    rf" TO (?:PUBLIC|(?P<role>{WORD}))(?P<option> WITH GRANT OPTION)?;"
)
#: the number of privileges on a table before PostgreSQL 17
_TABLE_PRIVILEGE_COUNT = 7


@dataclass(frozen=True, slots=True)
class Grant:
    """A granted privilege. An empty `grantee` means PUBLIC, and an empty `grantor` means the owner."""

    privilege: str
    grantee: str
    grantor: str
    option: str


@dataclass(slots=True)
class ObjectPrivileges:
    """The owner and grants of an object. The owner also has its default privileges, unless `revoked`."""

    owner: str = ""
    revoked: bool = False
    grants: list[Grant] = field(default_factory=list)

    def lacking(self, roles: Collection[str]) -> set[str]:
        """Return the grantees that are not among the existing `roles`, apart from PUBLIC and the owner."""
        return {grant.grantee for grant in self.grants} - {"", self.owner, *roles}

    def statements(
        self, name: QualifiedName, owner: str, roles: Collection[str], *, maintain: bool
    ) -> Iterator[str]:
        """Yield the statements that grant these privileges on `name`, skipping grantees not in `roles`.

        `owner` takes the place of the former owner. With `maintain`, a role that had all privileges also gets
        MAINTAIN, which is new in PostgreSQL 17.
        """
        lacking = self.lacking(roles)
        grants = [grant for grant in self.grants if grant.grantee not in lacking]
        if maintain:
            grants += _maintain_grants(grants)
        if self.revoked:
            yield f"REVOKE ALL ON {name.sql} FROM {identifier(owner)};\n"
        for grant in grants:
            role = owner if grant.grantee == self.owner else grant.grantee
            whom = identifier(role) if grant.grantee else "PUBLIC"
            sql = f"GRANT {grant.privilege} ON {name.sql} TO {whom}{grant.option};"
            if grant.grantor:
                # Grant as the original grantor if that works, and otherwise as the current role.
                by_grantor = f"SET LOCAL ROLE {identifier(grant.grantor)}; {sql} SET LOCAL ROLE NONE;"
                sql = f"DO {literal(attempt(by_grantor, sql))};"
            yield f"{sql}\n"


def _maintain_grants(grants: list[Grant]) -> list[Grant]:
    """Return a grant of MAINTAIN for each role that has all seven older table privileges from one grantor.

    Such a role had GRANT ALL, which includes MAINTAIN since PostgreSQL 17.
    """
    # A privilege on a column, such as "SELECT (id)", does not count.
    counts = Counter((grant.grantee, grant.grantor) for grant in grants if grant.privilege.isalpha())
    grantees = [grantee for (grantee, _), count in counts.items() if count == _TABLE_PRIVILEGE_COUNT]
    return [Grant("MAINTAIN", grantee, grantor="", option="") for grantee in grantees]


def read_privileges(
    section: Chunks, names: Collection[QualifiedName]
) -> dict[QualifiedName, ObjectPrivileges]:
    """Return the owner and privileges of each of `names`, from a backup's ``rights`` `section`.

    That section is SQL: ALTER ... OWNER TO, REVOKE and GRANT. It is read to its end.
    """
    rights_by_name = {name: ObjectPrivileges() for name in names}
    for _, statement in parts(section):
        text = decoded(statement)
        if do_block := _IF_EXISTS.fullmatch(text):
            # The statement is wrapped as DO 'BEGIN statement ...'.
            text = unquote(do_block[1]).replace("\\\\", "\\").removeprefix("BEGIN ")
        match = _OWNER.match(text) or _REVOKE.match(text) or _GRANT.match(text)
        if match is None:
            continue
        rights = rights_by_name.get(QualifiedName.of(match["of"]))
        if rights is None:
            continue
        if match.re is _GRANT:
            grantee = unquote(match["role"]) if match["role"] else ""
            grantor = unquote(match["by"]) if match["by"] else ""
            rights.grants.append(Grant(match["what"], grantee, grantor, match["option"] or ""))
        else:
            # The sequence of a column has no OWNER TO, so its owner is taken from the REVOKE.
            rights.owner = unquote(match["role"])
            rights.revoked |= match.re is _REVOKE
    return rights_by_name
