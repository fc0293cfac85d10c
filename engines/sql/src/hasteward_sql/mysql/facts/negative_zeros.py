"""Keeps the sign of a DOUBLE zero, which MySQL prints as ``-0`` but reads as the integer 0. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from hasteward_sql.mysql.facts.scanner import NAME, ROWS_END, Unit, UnitKind, clauses, created_table

_DOUBLE_COLUMN = re.compile(rb"%b double\b" % NAME)
_NEGATIVE_ZERO = rb"-(?<=[(,]-)0(?=[,)])"
_TEXT_OR_ZERO = re.compile(rb"('(?:[^'\\]++|\\.)*+')|" + _NEGATIVE_ZERO, re.DOTALL)


class NegativeZeros:
    """Rewrites ``-0`` as ``-0e0`` in the rows of tables that have a DOUBLE column."""

    def __init__(self) -> None:
        self._has_double = False
        #: The rows of the current statement. Only from its start can a number be told from a text.
        self._held: list[Unit] = []

    def spelled_out(self, units: Iterable[Unit]) -> Iterator[Unit]:
        """Yield the next units of a dump. Rows of such a table are held back until their statement ends."""
        for unit in units:
            if unit.kind is UnitKind.ROWS and self._has_double:
                self._held.append(unit)
                if unit.data.endswith(ROWS_END):
                    yield self._release()
                continue
            if created_table(unit):
                self._has_double = any(map(_DOUBLE_COLUMN.match, clauses(unit.data).body))
            yield unit

    def _release(self) -> Unit:
        rows = b"".join(unit.data for unit in self._held)
        if re.search(_NEGATIVE_ZERO, rows):
            rows = _TEXT_OR_ZERO.sub(lambda match: match[1] or b"-0e0", rows)
        unit = self._held[0]._replace(data=rows)
        self._held.clear()
        return unit
