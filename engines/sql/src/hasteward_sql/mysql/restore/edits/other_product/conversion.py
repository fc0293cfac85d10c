"""What all conversions share: SQL whose quotes are hidden from patterns, and the list of changes. Pure."""

from __future__ import annotations

import re
from collections.abc import Collection
from dataclasses import dataclass, field

from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.facts.quoting import encoded
from hasteward_sql.mysql.facts.scanner import Dialect, tokens

#: a hidden name and a hidden string in `MaskedSql.code`
NAME, TEXT = r"`\d+`", r"'\d+'"
_HIDDEN = re.compile(rb"""(['`"#])(\d+)\1""")


class MaskedSql:
    """SQL in whose `code` each string, quoted name and comment is a number, so that no pattern changes it."""

    def __init__(self, sql: bytes, dialect: Dialect | None = None) -> None:
        self._hidden: list[bytes] = []
        self.code = "".join(map(self._hide, tokens(sql, dialect)))

    def _hide(self, token: bytes) -> str:
        """Return a numbered placeholder for a string, quoted name or comment; any other token as it is."""
        if token.startswith((b"--", b"#", b"/*")):
            quote = "#"
        elif token.startswith((b"'", b"`", b'"')):
            quote = chr(token[0])
        else:
            return token.decode(errors="surrogateescape")
        self._hidden.append(token)
        return f"{quote}{len(self._hidden) - 1}{quote}"

    def replace(self, pattern: str, replacement: str) -> bool:
        """Replace every match outside of strings, quoted names and comments. Return whether there was one."""
        self.code, count = re.subn(pattern, replacement, self.code)
        return count > 0

    def revealed(self, code: str) -> bytes:
        """Return a piece of masked `code` with the original strings, names and comments put back."""
        return _HIDDEN.sub(lambda hidden: self._hidden[int(hidden[2])], encoded(code))

    @property
    def sql(self) -> bytes:
        """The whole SQL with all changes."""
        return self.revealed(self.code)


@dataclass(slots=True)
class Conversion:
    """A conversion for a server of the flavour `into`, which has these `collations`."""

    into: Flavour
    collations: Collection[str]
    #: what utf8mb4 without a collation means in the source
    utf8mb4_default: str
    #: each kind of change, with the objects that it applies to
    changes: dict[str, set[str]] = field(default_factory=dict)
    #: whether the source is no other product, but MySQL 5.7
    is_upgrade: bool = False

    def note(self, change: str, subject: str) -> None:
        """Record a change for the plan and the result."""
        self.changes.setdefault(change, set()).add(subject)
