"""A stream of text, a zero byte and an appendix. One pass gives the digests of the text and of the whole."""

from __future__ import annotations

from collections.abc import Callable

from hasteward.streams.proof import TailDigest

_Write = Callable[[bytes | memoryview], None]


class AppendixSplitter(TailDigest):
    """Splits a stream at its first zero byte, and passes the two parts to `text` and to `appendix`.

    This object is the digest of the whole stream, whereas `digest` receives only the text.
    """

    def __init__(self, digest: TailDigest, text: _Write, appendix: _Write) -> None:
        """Send the bytes before the first zero byte to `text` and `digest`, and those after it to
        `appendix`.
        """
        self._current = digest
        self._write = text
        self._appendix = appendix
        self._is_in_text = True

    def write(self, data: bytes | memoryview) -> None:
        """Digest `data`, and pass it to `text` up to the first zero byte and to `appendix` after that."""
        if self._is_in_text:
            data = bytes(data)
            separator = data.find(0)
            if separator >= 0:
                self.write(data[:separator])
                self._begin_appendix()
                data = data[separator + 1 :]
        self._current.update(data)
        self._write(data)

    def _begin_appendix(self) -> None:
        """Switch to the appendix, with a copy of the digest so that the original covers only the text."""
        self._is_in_text = False
        self._write = self._appendix
        self._current = self._current.fork()
        self._current.update(b"\0")

    def update(self, data: bytes | memoryview) -> None:
        """Do nothing: a download passes each chunk to both `update` and `write`, and `write` digests it."""

    def hexdigest(self, *, without: int = 0) -> str:
        """Return the digest of the whole stream, except for the last `without` bytes."""
        return self._current.hexdigest(without=without)
