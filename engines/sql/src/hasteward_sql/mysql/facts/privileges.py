"""Parses the output of SHOW GRANTS to find out what a user may do. Pure."""

from __future__ import annotations

import glob
import re
from collections.abc import Iterable
from dataclasses import dataclass
from fnmatch import fnmatchcase
from typing import NamedTuple

from hasteward_sql.mysql.facts.quoting import account
from hasteward_sql.mysql.facts.scanner import NAME_STR, unquoted

ALL = "ALL PRIVILEGES"
#: The privileges that are needed to load tables, to maintain the marker table, and to rename both.
TABLE_PRIVILEGES = ("SELECT", "INSERT", "DELETE", "CREATE", "ALTER", "DROP")
_LINE = re.compile(rf"GRANT ([^`(]*?) ON (\*|{NAME_STR})\.\* TO ((?:{NAME_STR}|[^\s`])+)", re.DOTALL)
#: MariaDB's DENY and MySQL's partial revoke. Those on routines do not match.
_DENIAL = re.compile(
    rf"(?:DENY|REVOKE) ((?:{NAME_STR}|[^`])*?) ON (\*|{NAME_STR})\.(\*|{NAME_STR}) (?:TO|FROM) ", re.DOTALL
)
_COLUMN_LIST = re.compile(rf" ?\((?:{NAME_STR}|[^`)])*\)")
_GRANTEE = re.compile(rf" TO ({NAME_STR})@({NAME_STR})")
#: MySQL 5.7 prints an account in single quotes, and escapes nothing in it
_GRANTEE_IN_QUOTES = re.compile(
    rf"(GRANT (?:{NAME_STR}|[^`])*? TO )'(.*)'@'([^']*)'( WITH GRANT OPTION|)", re.DOTALL
)
_PATTERN_CHARACTER = re.compile(r"\\.|.", re.DOTALL)
_WILDCARDS = {"%": "*", "_": "?"}


class _GrantLine(NamedTuple):
    """A line of SHOW GRANTS, such as ``GRANT SELECT, INSERT ON `shop`.* TO `app`@`%```."""

    privileges: str
    #: A schema or a pattern in backticks, or ``*`` for the whole server.
    scope: str
    grantee: str


@dataclass(frozen=True, slots=True)
class Denial:
    """Privileges that a user lacks in spite of its grants: on the server, on a `schema`, or on a `table`.

    A denial on some columns counts for their table.
    """

    privileges: tuple[str, ...]
    schema: str = ""
    table: str = ""

    def covers(self, privilege: str) -> bool:
        """Return whether this privilege is denied."""
        return privilege in self.privileges or ALL in self.privileges


@dataclass(frozen=True, slots=True)
class Privileges:
    """A user's privileges on the server and on whole schemas. Grants on single tables are ignored."""

    grants: tuple[str, ...]
    #: whether the server reads the schema of a grant as a pattern
    wildcards: bool = True

    @property
    def unlimited(self) -> bool:
        """Whether the user has every privilege everywhere."""
        return ALL in self._granted_on(None) and not self.revoked()

    @property
    def account(self) -> tuple[str, str] | None:
        """The user and host that these grants belong to, or None if no grant names them.

        They are taken from the first grant, because SHOW GRANTS lists a user's own grants before its roles'.
        """
        match = _GRANTEE.search("\n".join(self.grants))
        return (unquoted(match[1]), unquoted(match[2])) if match else None

    def lacks(self, wanted: Iterable[str], schema: str | None = None) -> list[str]:
        """Return the `wanted` privileges that the user lacks on `schema`, or globally if it is None."""
        granted = self._granted_on(schema)
        denials = [denial for denial in self.revoked() if self.applies_to(denial, schema)]
        return [
            name
            for name in wanted
            if granted.isdisjoint({name, ALL}) or any(denial.covers(name) for denial in denials)
        ]

    def has_any(self, wanted: Iterable[str]) -> bool:
        """Return whether the user has at least one of these global privileges."""
        return any(not self.lacks([name]) for name in wanted)

    def revoked(self) -> list[Denial]:
        """Return what MariaDB's DENY and MySQL's partial revokes take away from the grants."""
        denials = []
        for match in filter(None, map(_DENIAL.match, self.grants)):
            listed, *names = match.groups()
            privileges = tuple(re.split(", ?", _COLUMN_LIST.sub("", listed)))
            schema, table = ("" if name == "*" else unquoted(name) for name in names)
            denials.append(Denial(privileges, schema, table))
        return denials

    def applies_to(self, denial: Denial, schema: str | None) -> bool:
        """Return whether `denial` concerns any part of `schema`; for None, whether it is global."""
        if not denial.schema or denial.schema == schema:
            return True
        return schema is not None and not denial.table and bool(self._specificity(denial.schema, schema))

    def pattern_for(self, schema: str) -> str:
        """Return what a GRANT must name to cover this schema alone."""
        return escape_wildcards(schema) if self.wildcards else schema

    def _specificity(self, pattern: str, schema: str) -> int:
        """Rank how closely a grant's schema pattern matches `schema`. 0 means that it does not match."""
        if self.wildcards:
            return _pattern_specificity(pattern, schema)
        return 1 if pattern in {schema, escape_wildcards(schema)} else 0

    def _lines(self) -> list[_GrantLine]:
        """Parse the grants on the server and on whole schemas, and skip all other lines."""
        return [_GrantLine(*match.groups()) for match in map(_LINE.match, self.grants) if match]

    def _granted_on(self, schema: str | None) -> set[str]:
        """Return the privileges that are granted globally or, unless it is None, on `schema`.

        If several patterns of one grantee match the schema, the server applies only the most specific.
        """
        granted: set[str] = set()
        by_grantee: dict[str, list[tuple[int, list[str]]]] = {}
        for line in self._lines():
            if line.scope == "*":
                granted.update(re.split(", ?", line.privileges))
            elif schema is not None:
                specificity = self._specificity(unquoted(line.scope), schema)
                if specificity:
                    by_grantee.setdefault(line.grantee, []).append((specificity, line.privileges.split(", ")))
        for candidates in by_grantee.values():
            _, privileges = max(candidates)
            granted.update(privileges)
        return granted


def with_quoted_grantee(grant: str) -> str:
    """Return a line of SHOW GRANTS with its account in backticks, as MySQL prints it since 8.0."""
    match = _GRANTEE_IN_QUOTES.fullmatch(grant)
    if match is None:
        return grant
    head, user, host, option = match.groups()
    return f"{head}{account(user, host)}{option}"


def _pattern_specificity(pattern: str, schema: str) -> int:
    """Rank how closely a LIKE pattern matches `schema`. 0 means that it does not match.

    The later the first wildcard comes, the higher the rank. A pattern without wildcards ranks highest.
    """
    characters = _PATTERN_CHARACTER.findall(pattern)
    # An escaped character comes with its backslash, which [-1] leaves out.
    shell_pattern = "".join(
        _WILDCARDS.get(character) or glob.escape(character[-1]) for character in characters
    )
    if not fnmatchcase(schema, shell_pattern):
        return 0
    for position, character in enumerate(characters, start=1):
        if character in _WILDCARDS:
            return position
    return len(characters) + 2


def matches_schema(pattern: str, schema: str) -> bool:
    """Return whether the LIKE pattern of a grant or of a replication filter covers `schema`."""
    return bool(_pattern_specificity(pattern, schema))


def escape_wildcards(schema: str) -> str:
    """Escape the wildcards in a schema's name, so that a grant on it covers no other schema."""
    return re.sub(r"[\\%_]", r"\\\g<0>", schema)
