"""An in-memory repository that behaves like restic: a snapshot exists only after `commit`."""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime, timedelta

from hasteward.domain.errors import InvalidInput, RepositoryMissing, RunFailed
from hasteward.domain.snapshots.listing import Snapshot, SnapshotTags
from hasteward.domain.suggestion import Suggestion
from hasteward.ports.repository import Repository, RepositoryInfo, Saved, SaveStream
from hasteward_testing.clock import VirtualClock
from hasteward_testing.faults import no_fault


@dataclass(slots=True)
class FakeRepository:
    """Implements `Repository`. `on_call` is called with the name of every call and may raise.

    With a `clock`, each snapshot also records when it was really `made`, as restic does.
    """

    exists: bool = True
    on_call: Callable[[str], None] = no_fault
    chunk: int = 4096
    files: dict[str, bytes] = field(default_factory=dict)
    listed: list[Snapshot] = field(default_factory=list)
    held: list[str] = field(default_factory=list)
    clock: VirtualClock | None = None

    def prefetch(self, question: str, *arguments: str) -> None:
        """Do nothing: a repository in memory has no slow query to start early."""

    def close(self) -> None:
        """Do nothing: a repository in memory has nothing to release."""

    def open(self) -> RepositoryInfo:
        """Describe the repository, always with the same id. Raises RepositoryMissing unless it `exists`."""
        self.on_call("open")
        if not self.exists:
            raise RepositoryMissing("there is no repository", hint=Suggestion("init"))
        return RepositoryInfo(id="f" * 64, location="fake", program_version="0.0.0")

    def init(self, like: Repository | None = None) -> RepositoryInfo:
        """Create the repository; InvalidInput if it exists."""
        del like
        self.on_call("init")
        if self.exists:
            raise InvalidInput("there is a repository already", code="repository.exists")
        self.exists = True
        return RepositoryInfo(id="f" * 64, location="fake", program_version="0.0.0")

    def snapshots(self) -> list[Snapshot]:
        """Return all snapshots that were committed."""
        self.on_call("snapshots")
        return list(self.listed)

    @contextlib.contextmanager
    def save(
        self, path: str, tags: SnapshotTags, time: datetime, *, stall_seconds: float
    ) -> Iterator[SaveStream]:
        """Yield a stream for a new snapshot, which exists only once the stream is committed."""
        self.on_call("save")
        assert stall_seconds > 0
        yield _FakeSave(self, path.lstrip("/"), tags, time)

    @contextlib.contextmanager
    def hold(self, snapshot_id: str) -> Iterator[Callable[[], bool]]:
        """List the snapshot in `held` during the block, and yield a function that says if it still exists.

        Holding cannot fail, so `on_call` is not called.
        """
        self.held.append(snapshot_id)
        try:
            yield lambda: any(snapshot.id == snapshot_id for snapshot in self.listed)
        finally:
            self.held.remove(snapshot_id)

    @contextlib.contextmanager
    def read(self, snapshot_id: str, path: str, *, stall_seconds: float) -> Iterator[Iterator[memoryview]]:
        """Yield an iterator over the chunks of a stored file."""
        self.on_call("read")
        assert stall_seconds > 0
        yield self._chunks(self._file(snapshot_id, path))

    def _chunks(self, data: bytes) -> Iterator[memoryview]:
        """Yield `data` in small chunks that overwrite one shared buffer, like those of the real adapter."""
        buffer = bytearray(self.chunk)
        for start in range(0, len(data), self.chunk):
            self.on_call("read.chunk")
            piece = data[start : start + self.chunk]
            buffer[: len(piece)] = piece
            yield memoryview(buffer)[: len(piece)]

    def read_small(self, snapshot_id: str, path: str) -> bytes:
        """Return the whole content of a stored file."""
        self.on_call("read_small")
        return self._file(snapshot_id, path)

    def _file(self, snapshot_id: str, path: str) -> bytes:
        """Return the content of a snapshot's only file. Raises RunFailed for a wrong id or path."""
        stored_path = path.lstrip("/")
        if not any(snapshot.id == snapshot_id and snapshot.path == stored_path for snapshot in self.listed):
            raise RunFailed(f"no file {path} in snapshot {snapshot_id[:8]}")
        return self.files[snapshot_id]


class _FakeSave:
    """A snapshot that is being written."""

    def __init__(self, repository: FakeRepository, path: str, tags: SnapshotTags, time: datetime) -> None:
        self._repository = repository
        self._path = path
        self._tags = tags
        self._time = time
        self._data = bytearray()

    def write(self, data: bytes | memoryview) -> None:
        self._repository.on_call("save.write")
        self._data += data

    def end(self) -> None:
        """End the data. The fake has nothing to do, but a failure can be injected here."""
        self._repository.on_call("save.end")

    def commit(self) -> Saved:
        """Add the written bytes to the repository as a snapshot, with an id that is the same in every run."""
        self._repository.on_call("save.commit")
        data = bytes(self._data)
        seed = f"{len(self._repository.listed)} {self._path}".encode() + data
        made = None
        if self._repository.clock:
            # The fraction keeps the snapshots of one virtual second in order.
            made = self._repository.clock.now() + timedelta(microseconds=len(self._repository.files))
            seed += made.isoformat().encode()
        snapshot_id = hashlib.sha256(seed).hexdigest()
        tree = hashlib.sha256(data).hexdigest()
        self._repository.files[snapshot_id] = data
        snapshot = Snapshot(snapshot_id, self._time, self._path, self._tags, tree, len(data), made=made)
        self._repository.listed.append(snapshot)
        return Saved(snapshot_id, len(data), added=len(data), stored=len(data))
