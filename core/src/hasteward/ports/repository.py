"""The snapshot store as operations use it. The adapter runs restic."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager
from dataclasses import dataclass
from datetime import datetime
from enum import Enum, auto
from typing import Literal, Protocol

from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags


@dataclass(frozen=True, slots=True)
class RepositoryInfo:
    """An opened repository. `id` is restic's repository id, which never changes."""

    id: str
    location: str
    program_version: str


@dataclass(frozen=True, slots=True)
class Saved:
    """A new snapshot. `size` is the number of bytes that restic read.

    `added` is the new data before compression. `stored` is the repository's growth, or None if it is unknown.
    """

    snapshot_id: str
    size: int
    added: int
    stored: int | None = None


class SaveStream(Protocol):
    """A snapshot that is being written.

    Only `commit` creates the snapshot. If the process ends in any other way, nothing is saved.
    """

    def write(self, data: bytes | memoryview) -> None:
        """Write bytes. Raises the reason if restic has exited or makes no progress.

        An empty write only checks that restic is running, and never blocks.
        """

    def end(self) -> None:
        """Signal the end of the data. Nothing is saved before `commit`."""

    def commit(self) -> Saved:
        """Let restic save the snapshot, and check that it holds exactly what was written."""


class LockingStream(Protocol):
    """A `SaveStream` that locks the repository in the background. Optional."""

    def wait_for_lock(self) -> None:
        """Return once the stream holds its shared lock and accepts data. Raises as `write` does."""


class Repository(Protocol):
    """A restic repository.

    Its methods raise RepositoryMissing, RepositoryLocked, WrongPassword or DependencyError.
    """

    def prefetch(self, question: Literal["open", "snapshots", "read_small"], *arguments: str) -> None:
        """Start a query in the background, because restic needs half a second to open a repository.

        The method named `question`, called with the same arguments, then returns its result.
        """

    def close(self) -> None:
        """End the prefetched queries that were not used."""

    def open(self) -> RepositoryInfo:
        """Check that the repository exists and the password is correct. Never creates one."""

    def init(self, like: Repository | None = None) -> RepositoryInfo:
        """Create the repository. Raises InvalidInput if it exists.

        With `like`, it uses the same chunker parameters as that repository, so that copied and new snapshots
        are deduplicated against each other.
        """

    def snapshots(self) -> list[Snapshot]:
        """Return every snapshot with hasteward's tags, in no particular order."""

    def save(
        self, path: str, tags: SnapshotTags, time: datetime, *, stall_seconds: float
    ) -> AbstractContextManager[SaveStream]:
        """Begin a snapshot of one file. Nothing is saved if the context ends without `commit`."""

    def read(
        self, snapshot_id: str, path: str, *, stall_seconds: float
    ) -> AbstractContextManager[Iterator[memoryview]]:
        """Return the bytes of a stored file, in order. Each chunk is valid until the next one is requested.

        Raises RunFailed during the iteration if the repository did not deliver the whole file.
        """

    def read_small(self, snapshot_id: str, path: str) -> bytes:
        """Return the content of a stored file of at most a few MiB."""


class HoldingRepository(Protocol):
    """A `Repository` that can block prunes while a snapshot is read. Optional."""

    def hold(self, snapshot_id: str) -> AbstractContextManager[Callable[[], bool]]:
        """Begin to lock prunes out of the repository, until the context ends or this process dies.

        The context yields a function that waits for the lock, and returns whether it is held and the snapshot
        exists. It MUST NOT raise or wait long if the repository is read-only or locked: reading does not
        depend on it.
        """


class LockPurpose(Enum):
    """What a shared lock is for, which decides how long a run waits for it, and what it does then."""

    #: a person waits for the data: wait briefly, then read without the lock
    URGENT_READ = auto()
    #: wait as long as a writer, then read without the lock
    READ = auto()
    #: wait, then raise RepositoryLocked
    WRITE = auto()


class SharedRepository(Protocol):
    """A `Repository` that other commands may lock, and that waits for them. Optional.

    A record, such as a verdict, waits by itself. A dump or its manifest does not, because the engine holds
    locks in the database by then: it raises RepositoryLocked, unless the caller has taken a `lock` before.
    """

    def lock(self, purpose: LockPurpose, snapshot_id: str = "") -> AbstractContextManager[Callable[[], bool]]:
        """Like `HoldingRepository.hold`, but the yielded function waits as the `purpose` demands."""

    def probe_lock(self) -> None:
        """Let the opening of the repository also find out whether a backup would have to wait."""

    def must_wait(self) -> bool:
        """Return whether the probe has found that a backup would have to wait, and no `lock` has followed."""
