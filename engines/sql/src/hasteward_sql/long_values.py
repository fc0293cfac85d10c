"""Replaces each long value of a row by a short stand-in, so that no reader of a dump holds it whole. Pure.

A stand-in is a digest of the value in its one spelling. So two values have the same stand-in if they are
equal, however they were dumped, and wherever the chunks of the dump end.
"""

from __future__ import annotations

import codecs
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from hashlib import blake2b
from typing import Final, Protocol

#: A value gets a stand-in if it has more bytes than this in its one spelling.
LONG: Final = 256 * 1024
#: No value that is dumped in so many bytes is long: a spelling makes it five times as long at most.
SURELY_SHORT: Final = LONG // 8
#: Begins a stand-in. Dump programs write no such byte.
MARK: Final = b"\0"
#: the most bytes of an unfinished character in UTF-8
_UNFINISHED_UTF8 = 3

#: Yields the value that a stand-in stands for, in pieces that end within no escape.
ReadValue = Callable[[bytes], Iterator[bytes]]


class ValueKeeper(Protocol):
    """Receives long values, one after the other."""

    def keep(self, piece: bytes) -> None:
        """Take the next piece of the current value."""

    def name(self, stand_in: bytes) -> None:
        """End the current value."""


def whole_length(text: bytes, codec: str = "utf-8") -> int:
    """Return the length of `text` without an unfinished character or backslash escape at its end."""
    decoder = codecs.getincrementaldecoder(codec)("surrogateescape")
    # In other encodings, a character's first byte can only be found from the beginning.
    decoder.decode(text[-_UNFINISHED_UTF8:] if codec == "utf-8" else text)
    unfinished, _ = decoder.getstate()
    characters = text.removesuffix(unfinished)
    backslashes = len(characters) - len(characters.rstrip(b"\\"))
    return len(characters) - backslashes % 2


@dataclass(frozen=True, slots=True)
class Spelling:
    """Gives a value its one spelling, piece by piece.

    `cut` returns how many bytes can be passed to `spell` without those that follow. `opening` precedes the
    first piece.
    """

    spell: Callable[[bytes], bytes] = bytes
    cut: Callable[[bytes], int] = whole_length
    opening: bytes = b""


class ValueAbridger:
    """Takes values in pieces, one value after the other, and gives each long one its stand-in."""

    def __init__(self, spelling_of: Callable[[bytes], Spelling], keeper: ValueKeeper | None) -> None:
        """`spelling_of` gets the beginning of a value. The `keeper` gets the long values in that spelling."""
        self._spelling_of = spelling_of
        self._keeper = keeper
        self._unread = bytearray()
        self._spelling: Spelling | None = None
        self._digest = blake2b()
        self._length = 0
        #: the pieces so far, as dumped and as spelled, until the value is known to be long
        self._dumped: list[bytes] = []
        self._spelled: list[bytes] = []
        #: An unfinished piece is looked at again only when it has doubled, which keeps the time linear.
        self._awaited = SURELY_SHORT

    def add(self, piece: bytes) -> None:
        """Take the next piece of the current value."""
        self._unread += piece
        if len(self._unread) <= self._awaited:
            return
        unread = bytes(self._unread)
        spelling = self._spelling or self._begin(unread)
        if whole := unread[: spelling.cut(unread)]:
            self._take(whole, spelling.spell(whole))
            del self._unread[: len(whole)]
        self._awaited = max(SURELY_SHORT, 2 * len(self._unread))

    def end(self) -> bytes:
        """End the current value, and return its stand-in. A short value is returned as it was dumped."""
        rest = bytes(self._unread)
        self._unread.clear()
        if self._spelling is None:
            return rest
        self._take(rest, self._spelling.spell(rest))
        self._spelling = None
        self._awaited = SURELY_SHORT
        if self._length <= LONG:
            return b"".join(self._dumped)
        stand_in = MARK + self._digest.hexdigest().encode()
        if self._keeper:
            self._keeper.name(stand_in)
        return stand_in

    def _begin(self, beginning: bytes) -> Spelling:
        """Choose the spelling of a value that may turn out to be long."""
        self._spelling = self._spelling_of(beginning)
        self._digest = blake2b(digest_size=16)
        self._length = 0
        self._dumped = []
        self._spelled = []
        self._take(b"", self._spelling.opening)
        return self._spelling

    def _take(self, dumped: bytes, spelled: bytes) -> None:
        self._length += len(spelled)
        self._dumped.append(dumped)
        self._spelled.append(spelled)
        if self._length <= LONG:
            return
        for piece in filter(None, self._spelled):
            self._digest.update(piece)
            if self._keeper:
                self._keeper.keep(piece)
        self._dumped = []
        self._spelled = []


def has_stand_in(values: Iterable[bytes]) -> bool:
    """Return whether one of a row's values is a stand-in."""
    return MARK in b"".join(values)
