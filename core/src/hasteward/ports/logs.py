"""Saving a server's logs: what core asks of an engine, and what an engine reads of the saved logs."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass
from datetime import datetime
from typing import BinaryIO, Protocol

from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.log_pieces import LogPosition, LogRange
from hasteward.ports.context import RestoreSource


@dataclass(frozen=True, slots=True)
class LogBreak:
    """Why a server's log does not continue what was saved.

    `has_data` is whether the log proves that the server still has the saved transactions, or that it lacks
    some; None if it does not tell. The names and ages of files are no proof that it has them.
    """

    reason: str
    has_data: bool | None = None


class LogSource(Protocol):
    """The log files of one server, as they were at one moment. The result of the hook `logs`."""

    @property
    def member(self) -> str:
        """The member whose log this is, as `DumpProof.member` names it; "" for a single server."""

    @property
    def identifiers(self) -> Mapping[str, str]:
        """The identifiers that the hook `identify` would return."""

    @property
    def sizes(self) -> Mapping[str, int]:
        """The size of each log file, oldest first."""

    @property
    def until(self) -> datetime:
        """The server's time before which every commit lies within `sizes`."""

    def position_of(self, backup: RestoreSource) -> LogPosition:
        """Return where this log continues the backup. Raise Refused with the reason if it does not."""

    def check(self, saved: LogRange, until: datetime) -> LogBreak | None:
        """Return None if the log still has the end of a range that was saved at `until`, unchanged.

        Or if that file is gone, and the log proves that its first file goes on without a lost commit.
        """

    def read(self, start: LogPosition, limit: int, last: LogRange | None, into: BinaryIO) -> LogRange:
        """Write a file's bytes from `start` into the empty file `into`, proven, and return their range.

        The range MUST end at the file's size, or have at least `limit` bytes and not many more. It may be
        empty. The offset 0 means the beginning of a file. `last` is the range that was saved last, if any;
        the range may begin at its end if the server no longer has `start`. Core also reads saved ranges
        again, each as its own `last`. It may call this in another thread, but never twice at once.
        Raises Refused with the code ``recovery.log_broken`` if the log is damaged or lacks a change, and
        another error if it may only be slow.
        """

    def databases(self) -> Collection[str]:
        """Return the user's databases, whose changes the log may contain. Raise Refused if unknown."""

    def restores(self) -> Collection[str]:
        """Return the ids of the restores into the server that are complete, and were not undone.

        Core needs them if the hook `identify` reports no `Identity.origins`.
        """

    def require_current(self) -> None:
        """Raise Refused if the server is a replica that lacks recent commits. Its log is saved before."""


class LogEvidence(Protocol):
    """What a `LogSource` SHOULD also offer. After a break, it shows that the server still has the saved data.

    Both values are as in `Identity`, and MUST be read after `LogSource.sizes`.
    """

    @property
    def branch(self) -> BranchPosition | None:
        """The server's position, or None if it has none."""

    @property
    def boot(self) -> str:
        """The word that changes when the server restarts."""


@dataclass(frozen=True, slots=True)
class SavedRange:
    """A range of a log file in the repository. `open` yields the bytes that `LogSource.read` has written."""

    range: LogRange
    open: Callable[[], AbstractContextManager[BinaryIO]]


@dataclass(frozen=True, slots=True)
class SavedChain:
    """The saved log of one server, which has every commit from `since` up to `until`.

    `ranges` are in the order of the log, and have no hole, but may overlap. `backups` returns the backups
    that they continue: first one that the user has named, then the nearest to the recovery's target.
    `member` is as in `LogSource`.

    `may_go_on` is False if the server's log is known not to continue the chain. If it is True, the engine
    still has to check that. `is_outdated` means that a backup was made after the last range was saved.
    """

    member: str
    since: datetime
    until: datetime
    ranges: tuple[SavedRange, ...]
    backups: Callable[[], Iterable[RestoreSource]]
    may_go_on: bool = False
    is_outdated: bool = False
