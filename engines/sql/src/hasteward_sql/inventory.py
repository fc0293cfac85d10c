"""The contents of an SQL dump, read line by line while it is written. Pure."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from hasteward import DumpObject

#: reads whole lines, and returns the incomplete last one
Take = Callable[[bytes], bytes]
#: a longer line of a definition is not copied again for each chunk; rows are never carried over whole
_LONG = 1024 * 1024


class LineInventory:
    """Base of the `hasteward.Inventory` implementations that read a dump line by line."""

    def __init__(self) -> None:
        #: all objects of the dump by name, and the object whose lines are being read
        self._things: dict[str, DumpObject] = {}
        self._thing = DumpObject()
        #: the function that reads the current section
        self._take: Take = ignored
        #: the pieces of an incomplete last line
        self._rest: list[bytes] = [b""]

    def begin(self, kind: str, name: str) -> None:
        """Finish the dump's previous section, and choose the function that reads the next one."""
        self._finish()
        self._thing = DumpObject()
        self._take = self._entered(kind, name)

    def write(self, data: bytes | memoryview) -> None:
        """Read the whole lines, and keep an incomplete one until the rest arrives."""
        # Only collect the pieces of a very long line. Joining them for every chunk would take quadratic time.
        if len(self._rest[0]) > _LONG and b"\n" not in (piece := bytes(data)):
            self._rest.append(piece)
        else:
            self._rest = [self._take(b"".join((*self._rest, data)))]

    def things(self) -> Mapping[str, DumpObject]:
        """Finish reading, and return the objects of the dump by name."""
        self._finish()
        return self._things

    def _entered(self, kind: str, name: str) -> Take:
        """Return the function that reads the section which begins now. Subclasses implement this."""
        raise NotImplementedError

    def _finish(self) -> None:
        """Read the section's last line if it did not end with a newline."""
        if self._rest[0]:
            self._take(b"".join((*self._rest, b"\n")))
        self._rest = [b""]

    def _named(self, name: str) -> DumpObject:
        """Return the object with this name, creating it on first use."""
        return self._things.setdefault(name, DumpObject())

    def _text(self, data: bytes) -> bytes:
        """Add the whole lines to the digest of the current object, and return the incomplete last line."""
        lines, rest = split_whole_lines(data)
        self._thing.digest += lines_digest(lines)
        return rest


def ignored(_data: bytes) -> bytes:
    """Read a section that is not compared: discard its data, and leave no incomplete line to carry over."""
    return b""


def split_whole_lines(data: bytes) -> tuple[bytes, bytes]:
    """Split into whole lines and the incomplete last one."""
    end = data.rfind(b"\n") + 1
    return data[:end], data[end:]


def lines_digest(lines: bytes) -> int:
    """Return the sum of the lines' hashes, which does not depend on their order. Empty lines add nothing."""
    return sum(map(hash, lines.split(b"\n")))


def find_heading(lines: bytes, title: Callable[[bytes], str]) -> tuple[int, int]:
    """Find the first comment line (``-- TEXT``) for which `title` returns a name.

    Return the start and end offsets of its TEXT, or (-1, -1) if there is none.
    """
    # `at` is the start of a comment line. It is also 0 if find() fails, hence the second test of the loop.
    at = 0 if lines.startswith(b"-- ") else lines.find(b"\n-- ") + 1
    while at or lines.startswith(b"-- "):
        end = lines.find(b"\n", at)
        if title(lines[at + 3 : end]):
            return at + 3, end
        at = lines.find(b"\n-- ", end) + 1
        if not at:
            break
    return -1, -1
