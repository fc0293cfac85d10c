"""Keeps the sign of a DOUBLE zero, which MySQL prints as ``-0`` but reads as the integer 0. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from hasteward_sql.long_values import whole_length
from hasteward_sql.mysql.facts.escapes import plain_quotes
from hasteward_sql.mysql.facts.scanner import NAME, ROWS_END, Unit, UnitKind, clauses, created_table

_DOUBLE_COLUMN = re.compile(rb"%b double\b" % NAME)
_NEGATIVE_ZERO = rb"-(?<=[(,]-)0(?=[,)])"
_TEXT_OR_ZERO = re.compile(rb"('(?:[^'\\]++|\\.)*+'?)|" + _NEGATIVE_ZERO, re.DOTALL)
#: may be the beginning of a negative zero
_UNDECIDED = re.compile(rb"[(,](?:-0?)?\Z")
#: A statement has 1 MiB by default. One with a long row is passed on in parts.
_MOST_HELD = 1024 * 1024


class NegativeZeros:
    """Rewrites ``-0`` as ``-0e0`` in the rows of tables that have a DOUBLE column."""

    def __init__(self) -> None:
        self._has_double = False
        #: The rows of the current statement. Only from its start can a number be told from a text.
        self._held = bytearray()
        #: a quote, if the held rows begin within a string
        self._opening = b""

    def spelled_out(self, units: Iterable[Unit]) -> Iterator[Unit]:
        """Yield the next units of a dump. Rows of such a table may be held back until their INSERT ends."""
        for unit in units:
            if unit.kind is UnitKind.ROWS and self._has_double:
                self._held += unit.data
                if unit.data.endswith(ROWS_END) or len(self._held) > _MOST_HELD:
                    yield unit._replace(data=self._release())
                continue
            if created_table(unit):
                self._has_double = any(map(_DOUBLE_COLUMN.match, clauses(unit.data).body))
            yield unit

    def _release(self) -> bytes:
        """Return the held rows rewritten, except for last bytes whose meaning depends on the next ones."""
        rows = self._opening + self._held
        if re.search(_NEGATIVE_ZERO, rows):
            rows = _TEXT_OR_ZERO.sub(lambda match: match[1] or b"-0e0", rows)
        undecided = _UNDECIDED.search(rows, len(rows) - len(b",-0"))
        end = undecided.start() if undecided else whole_length(rows)
        self._held = bytearray(rows[end:])
        rows = rows[:end]
        released = rows.removeprefix(self._opening)
        is_within_string = not rows.endswith(ROWS_END) and plain_quotes(rows).count(b"'") % 2
        self._opening = b"'" if is_within_string else b""
        return released
