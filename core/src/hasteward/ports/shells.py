"""What a resident shell is asked, and what it answers."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from hasteward.streams.proof import Algorithm


@dataclass(frozen=True, slots=True)
class ShortCommand:
    """A command for a resident shell, which reads `feed`.

    If it has `data`, it is an upload: it reads the data instead, and the feed from `FED_DESCRIPTOR`.
    """

    argv: Sequence[str]
    feed: bytes = b""
    data: bytes | None = None


@dataclass(frozen=True, slots=True)
class ShellReply:
    """The proven answer to a `ShortCommand`. `stderr` is the end of what the command wrote there."""

    stdout: bytes
    stderr: bytes
    exit_status: int
    algorithm: Algorithm
