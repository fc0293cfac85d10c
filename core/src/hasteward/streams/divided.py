"""A stream of text, a zero byte and an appendix. One pass gives the digests of the text and of the whole."""

from __future__ import annotations

from collections.abc import Callable

from hasteward.streams.proof import TailDigest

_Write = Callable[[bytes | memoryview], None]


class Divided(TailDigest):
    """The digest of all that `write` gets. `digest` becomes that of the text."""

    def __init__(self, digest: TailDigest, text: _Write, appendix: _Write) -> None:
        self._current, self._write = digest, text
        self._appendix: _Write | None = appendix

    def write(self, data: bytes | memoryview) -> None:
        """Pass each byte on to `text` or to `appendix`."""
        if self._appendix is not None and (end := (data := bytes(data)).find(0)) >= 0:
            self.write(data[:end])
            self._current, self._write, self._appendix = self._current.fork(), self._appendix, None
            self._current.update(b"\0")
            data = data[end + 1 :]
        self._current.update(data)
        self._write(data)

    def update(self, data: bytes | memoryview) -> None:
        """Nothing: `write` gets the same bytes."""

    def hexdigest(self, *, without: int = 0) -> str:
        """The digest of the whole stream."""
        return self._current.hexdigest(without=without)
