"""A digest that also records the parts of an SQL dump, so that damage can be reported by table.

SQL dumps have a heading before each object: a line with two dashes, then a comment. For each part the digest
records where it ends, and the digest of everything up to there. This costs a search for headings, but no
second digest.
"""

from __future__ import annotations

from collections.abc import Callable

from hasteward.streams.proof import Algorithm, TailDigest

_HEADING = b"\n\n--\n-- "
_MAX_TITLE_BYTES = 400
#: hexadecimal digits of each part's digest; the proof is the digest of the whole section
_DIGITS = 16

#: a part's name, the offset of its end, and the digest of the dump up to that offset
Part = tuple[str, int, str]


def _may_have_heading(data: bytes) -> bool:
    """Return False for data without a heading, such as rows, which are nearly all of a dump.

    Rows without a dash need no search. The others take half the time if they are searched backwards, and not
    for the space, which is frequent.
    """
    return b"-" in data and data.rfind(_HEADING[:-1]) >= 0


class PartsDigest(TailDigest):
    """A digest of an SQL dump that also records up to `most` parts.

    `title` turns the text of a heading into the part's name. If it returns "", the heading is an ordinary
    comment within the current part.
    """

    def __init__(self, algorithm: Algorithm, title: Callable[[bytes], str], most: int) -> None:
        """Record up to `most` parts. `title` turns a heading of the dump into a part's name, or into ""."""
        super().__init__(algorithm)
        self._name_from_title = title
        self._max_parts = most
        self._size = 0
        #: the text of the last heading as far as it has arrived; None before the first
        self._title: bytes | None = None
        self._part_name = ""
        self._parts: list[Part] = []

    def update(self, data: bytes | memoryview) -> None:
        """Add bytes to the digest, and end the current part at each heading in them.

        A heading is the SQL comment before each object of a dump. The digest at the end of each part lets
        ``verify`` name the table in which damage begins.
        """
        data = bytes(data)
        if self._title is not None and b"\n" not in self._title:
            self._title += data[:_MAX_TITLE_BYTES]
        # A heading may begin in the previous chunk.
        overlap = self.tail[1 - len(_HEADING) :]
        has_heading = _HEADING in overlap + data[: len(_HEADING)] or _may_have_heading(data)
        window = overlap + data if has_heading else b""
        digested = 0
        heading = -1
        while len(self._parts) < self._max_parts:
            heading = window.find(_HEADING, heading + 1)
            if heading < 0:
                break
            end = heading - len(overlap)  # Negative if the part ended in the previous chunk.
            if end > digested:
                super().update(data[digested:end])
                digested = end
            self._end_part(self._size + end, without=max(0, digested - end))
            title_start = heading + len(_HEADING)
            self._title = window[title_start : title_start + _MAX_TITLE_BYTES]
        super().update(data[digested:])
        self._size += len(data)

    def _end_part(self, offset: int, *, without: int) -> None:
        """Record that the current part ends at `offset`. `without` bytes beyond it were already digested.

        A part whose heading gives no name keeps the name of the previous part.
        """
        line = (self._title or b"").partition(b"\n")[0][:_MAX_TITLE_BYTES]
        self._part_name = self._name_from_title(line) or self._part_name
        if self._part_name:
            self._parts.append((self._part_name, offset, self.hexdigest(without=without)[:_DIGITS]))

    def parts(self) -> tuple[Part, ...]:
        """Return the name, end and digest of each part. Call this once, at the end of the dump."""
        self._end_part(self._size, without=0)
        return tuple(self._parts)
