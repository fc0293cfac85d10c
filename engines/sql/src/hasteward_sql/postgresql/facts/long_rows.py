"""Cuts the text of a COPY into whole rows, with stand-ins for their long values. Pure."""

from __future__ import annotations

from collections.abc import Callable

from hasteward_sql.long_values import SURELY_SHORT, Spelling, ValueAbridger, ValueKeeper

#: returns the spelling of a value, given its position in the row and its beginning
SpellingOf = Callable[[int, bytes], Spelling]


def _as_dumped(_position: int, _beginning: bytes) -> Spelling:
    return Spelling()


class RowAbridger:
    """Reads rows that arrive in chunks. It holds an unfinished row, but none of its long values."""

    def __init__(self, spelling_of: SpellingOf = _as_dumped, keeper: ValueKeeper | None = None) -> None:
        """The `keeper` gets the long values, in the spelling that `spelling_of` chooses."""
        #: the finished values of an unfinished row
        self._values: list[bytes] = []
        self._value = ValueAbridger(lambda beginning: spelling_of(len(self._values), beginning), keeper)
        self.is_within_row = False

    def feed(self, data: bytes) -> bytes:
        """Return the rows that `data` completes, each with its line break."""
        rows: list[bytes | memoryview] = []
        start = 0
        while start < len(data):
            end = start if self.is_within_row else _end_of_short_rows(data, start)
            if end > start:
                rows.append(memoryview(data)[start:end])
            else:
                end = data.find(b"\n", start) + 1 or len(data)
                rows.append(self._read_values(data[start:end]))
            start = end
        return b"".join(rows)

    def _read_values(self, part: bytes) -> bytes:
        """Read a part of one row. Return the row if it ends here, and else nothing."""
        *finished, last = part.removesuffix(b"\n").split(b"\t")
        for piece in finished:
            self._value.add(piece)
            self._values.append(self._value.end())
        self._value.add(last)
        self.is_within_row = not part.endswith(b"\n")
        if self.is_within_row:
            return b""
        row = b"\t".join([*self._values, self._value.end()])
        self._values = []
        return row + b"\n"


def _end_of_short_rows(data: bytes, start: int) -> int:
    """Return where the first row from `start` on begins that is unfinished, or may have a long value."""
    while (line_break := data.rfind(b"\n", start, start + SURELY_SHORT)) >= 0:
        start = line_break + 1
    return start
