"""Parses and writes the statements of a backup's section ``rights``. Pure.

The section is SQL that `facts.ownership` has written, so its few forms are known, and all roles are quoted.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import dataclass, replace
from enum import Enum, auto
from typing import Final

from hasteward_sql.postgresql.facts.encoding import decoded
from hasteward_sql.postgresql.facts.ownership import if_exists
from hasteward_sql.postgresql.facts.quoting import STRING, identifier, unquote
from hasteward_sql.postgresql.facts.statements import Chunks, parts

#: in place of a role's name: every role
PUBLIC: Final = ""

_QUOTED = r'(?:"[^"]*")+'
_GRANTEE = rf"(?:PUBLIC|{_QUOTED})"
#: A keyword within a quoted name does not end the target.
_TARGET = r'(?P<target>(?:"[^"]*"|[^"])+?)'
_DEFAULTS = (
    rf"(?:ALTER DEFAULT PRIVILEGES FOR ROLE (?P<creator>{_QUOTED})(?: IN SCHEMA (?P<schema>{_QUOTED}))? )?"
)
_ON = rf"(?P<privilege>[A-Z]+)(?: \((?P<column>{_QUOTED}|\w+)\))? ON {_TARGET}"
_IF_EXISTS = re.compile(rf"DO E?({STRING});")


class Action(Enum):
    """What a statement of the section does."""

    OWN = auto()
    REVOKE = auto()
    GRANT = auto()


_FORMS = {
    Action.OWN: re.compile(rf"ALTER {_TARGET} OWNER TO (?P<roles>{_QUOTED});"),
    Action.REVOKE: re.compile(rf"{_DEFAULTS}REVOKE {_ON} FROM (?P<roles>{_GRANTEE}(?:, {_GRANTEE})*);"),
    Action.GRANT: re.compile(
        rf"(?:SET LOCAL SESSION AUTHORIZATION (?P<grantor>{_QUOTED}); )?{_DEFAULTS}GRANT {_ON}"
        rf" TO (?P<roles>{_GRANTEE})(?P<option> WITH GRANT OPTION)?;(?: RESET SESSION AUTHORIZATION;)?"
    ),
}


@dataclass(frozen=True, slots=True)
class Right:
    """One statement of the section.

    `target` is the object with its kind, as in ``TABLE public.orders``. `roles` is the new owner, the
    grantee, or for a REVOKE: PUBLIC, the owner, and the roles that have privileges from the start.
    """

    action: Action
    target: str
    roles: tuple[str, ...]
    privilege: str = ""
    #: as SQL has it, so possibly quoted
    column: str = ""
    #: "" means the owner.
    grantor: str = ""
    grantable: bool = False
    #: For default privileges: the role whose new objects get them, and the schema, if any.
    creator: str = ""
    schema: str = ""
    #: Whether the statement tolerates that its object is missing.
    is_optional: bool = False

    @property
    def subject(self) -> str:
        """The object, spelled the same in all statements about it."""
        if self.creator:
            in_schema = f" in schema {self.schema}" if self.schema else ""
            return f"new {self.target.lower()} of {self.creator}{in_schema}"
        # GRANT says FOREIGN SERVER, ALTER only SERVER.
        return f"FOREIGN {self.target}" if self.target.startswith("SERVER ") else self.target

    @property
    def owner(self) -> str:
        """The object's owner, if the statement names it. A column's sequence has no OWNER TO of its own."""
        if self.action is Action.OWN:
            return self.roles[0]
        if self.action is Action.REVOKE and self.target.startswith("SEQUENCE "):
            return self.roles[1]
        return ""

    @property
    def privilege_on_column(self) -> str:
        """The privilege as GRANT spells it, such as ``SELECT (id)``."""
        return f"{self.privilege} ({self.column})" if self.column else self.privilege

    @property
    def sql(self) -> str:
        """The statement, with its line break."""
        roles = ", ".join(identifier(role) if role else "PUBLIC" for role in self.roles)
        match self.action:
            case Action.OWN:
                sql = f"ALTER {self.target} OWNER TO {roles};"
            case Action.REVOKE:
                sql = f"REVOKE {self.privilege_on_column} ON {self.target} FROM {roles};"
            case Action.GRANT:
                option = " WITH GRANT OPTION" if self.grantable else ""
                sql = f"GRANT {self.privilege_on_column} ON {self.target} TO {roles}{option};"
        if self.creator:
            in_schema = f" IN SCHEMA {identifier(self.schema)}" if self.schema else ""
            sql = f"ALTER DEFAULT PRIVILEGES FOR ROLE {identifier(self.creator)}{in_schema} {sql}"
        if self.grantor:
            grantor = identifier(self.grantor)
            sql = f"SET LOCAL SESSION AUTHORIZATION {grantor}; {sql} RESET SESSION AUTHORIZATION;"
        return f"{if_exists(sql) if self.is_optional else sql}\n"


def parse_right(statement: bytes) -> Right | None:
    """Parse a statement of the section. Return None for those that set up the session or a transaction."""
    text = decoded(statement).removesuffix("\n")
    do_block = _IF_EXISTS.fullmatch(text)
    if do_block is None:
        return _parse_plain(text)
    body = unquote(do_block[1]).replace("\\\\", "\\")
    right = _parse_plain(body.removeprefix("BEGIN ").rpartition(" EXCEPTION WHEN ")[0])
    return replace(right, is_optional=True) if right else None


def _parse_plain(text: str) -> Right | None:
    """Parse a statement that is not wrapped in a DO block."""
    for action, form in _FORMS.items():
        match = form.fullmatch(text)
        if match is None:
            continue
        fields = match.groupdict(default="")
        words = re.findall(_GRANTEE, fields["roles"])
        names = {key: unquote(fields[key]) for key in ("grantor", "creator", "schema") if fields.get(key)}
        return Right(
            action,
            fields["target"],
            roles=tuple(PUBLIC if word == "PUBLIC" else unquote(word) for word in words),
            privilege=fields.get("privilege", ""),
            column=fields.get("column", ""),
            grantor=names.get("grantor", ""),
            grantable=bool(fields.get("option")),
            creator=names.get("creator", ""),
            schema=names.get("schema", ""),
        )
    return None


def rights_in(section: Chunks) -> Iterator[Right]:
    """Yield the owners and privileges that a section ``rights`` sets, in its order."""
    for _, statement in parts(section):
        if right := parse_right(statement):
            yield right
