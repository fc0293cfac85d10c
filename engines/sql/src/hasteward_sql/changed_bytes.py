"""The bytes of a snapshot's section that a restore has edited."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ChangedBytes:
    """The `SectionBytes` of an edited section. The stored bytes that it is made from are always verified."""

    chunks: Iterable[bytes | memoryview]

    def __iter__(self) -> Iterator[memoryview]:
        return map(memoryview, self.chunks)

    fed = __iter__
