"""What a user may do, by its SHOW GRANTS. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass

from hasteward_sql.mysql.scanner import NAME_STR, unquoted

ALL = "ALL PRIVILEGES"
#: to load tables, keep our marker table, and move both
FOR_TABLES = ("SELECT", "INSERT", "DELETE", "CREATE", "ALTER", "DROP")
_LINE = re.compile(
    rf"(GRANT|REVOKE) ([^`(]*?) ON (\*|{NAME_STR})\.\* (?:TO|FROM) ((?:{NAME_STR}|[^\s`])+)", re.DOTALL
)
_GRANTEE = re.compile(rf" TO ({NAME_STR})@({NAME_STR})")
_SIGN = re.compile(r"\\.|.", re.DOTALL)
_WILDCARDS = {"%": ".*", "_": "."}


@dataclass(frozen=True, slots=True)
class Privileges:
    """Those on the server and on whole schemas. Grants on single tables do not count."""

    grants: tuple[str, ...]
    #: whether the server reads the schema of a grant as a pattern
    wildcards: bool = True

    @property
    def unlimited(self) -> bool:
        """Whether the user has every privilege everywhere."""
        return ALL in self._on(None) and not self.revoked()

    @property
    def account(self) -> tuple[str, str] | None:
        """User and host; the user's own grants come before those of its roles."""
        found = _GRANTEE.search("\n".join(self.grants))
        return (unquoted(found[1]), unquoted(found[2])) if found else None

    def lacks(self, wanted: Iterable[str], schema: str | None = None) -> list[str]:
        """Those of `wanted` that the user does not have on `schema`, or on all schemas."""
        have = self._on(schema)
        revoked = self.revoked().get(schema or "", ())
        return [one for one in wanted if one in revoked or not {one, ALL} & have]

    def has_any(self, wanted: Iterable[str]) -> bool:
        """Whether the user has one of these global privileges."""
        return bool({*wanted, ALL} & self._on(None))

    def revoked(self) -> dict[str, list[str]]:
        """MySQL's partial revokes, by schema."""
        return {unquoted(on): rights.split(", ") for verb, rights, on, _ in self._lines() if verb == "REVOKE"}

    def pattern_for(self, schema: str) -> str:
        """Return what a GRANT must name to cover this schema alone."""
        return literally(schema) if self.wildcards else schema

    def _specificity(self, pattern: str, schema: str) -> int:
        return _fixed(pattern, schema) if self.wildcards else int(pattern in {schema, literally(schema)})

    def _lines(self) -> list[tuple[str, ...]]:
        return [found.groups() for line in self.grants if (found := _LINE.match(line))]

    def _on(self, schema: str | None) -> set[str]:
        """Of the patterns of one grantee that match a schema, only the most specific counts."""
        have: set[str] = set()
        matches: dict[str, list[tuple[int, list[str]]]] = {}
        for verb, rights, on, grantee in self._lines():
            if verb == "GRANT" and on == "*":
                have.update(re.split(", ?", rights))
            elif (
                verb == "GRANT" and schema is not None and (fixed := self._specificity(unquoted(on), schema))
            ):
                matches.setdefault(grantee, []).append((fixed, rights.split(", ")))
        return have.union(*(max(each)[1] for each in matches.values()))


def _fixed(pattern: str, schema: str) -> int:
    """0 if the pattern does not match, else more for a longer beginning without wildcards."""
    signs = _SIGN.findall(pattern)
    if not re.fullmatch(
        "".join(_WILDCARDS.get(one) or re.escape(one[-1]) for one in signs), schema, re.DOTALL
    ):
        return 0
    return 1 + next((at for at, one in enumerate(signs) if one in _WILDCARDS), len(signs) + 1)


def matches(pattern: str, schema: str) -> bool:
    """Whether the pattern of a grant or of a filter covers this schema."""
    return bool(_fixed(pattern, schema))


def literally(schema: str) -> str:
    """The pattern of a grant that matches only this schema."""
    return re.sub(r"[\\%_]", r"\\\g<0>", schema)
