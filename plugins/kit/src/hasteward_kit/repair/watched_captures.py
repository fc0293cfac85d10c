"""Lets an engine look at its cluster during a capture, which may take hours."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from hasteward.ports.context import Captures, DumpProof, DumpSink


def watched_captures(captures: Captures, check: Callable[[], None]) -> Captures:
    """Return `captures`, which now call `check` before each piece of data that they save.

    `check` must be quick. If it raises, the capture ends with that error, and nothing is saved.
    """
    return _WatchedCaptures(captures, check)


@dataclass(frozen=True, slots=True)
class _WatchedCaptures:
    captures: Captures
    check: Callable[[], None]

    def save(
        self, ordinal: int, file: str, dump_format: str, produce: Callable[[DumpSink], DumpProof]
    ) -> str:
        return self.captures.save(
            ordinal, file, dump_format, lambda sink: produce(_WatchedSink(sink, self.check))
        )


@dataclass(frozen=True, slots=True)
class _WatchedSink:
    sink: DumpSink
    check: Callable[[], None]

    @property
    def position(self) -> int:
        return self.sink.position

    def write(self, data: bytes | memoryview) -> None:
        self.check()
        self.sink.write(data)
