"""An in-memory repository that behaves like restic: a snapshot exists only after `commit`."""

from __future__ import annotations

import contextlib
import hashlib
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import datetime

from hasteward.domain.errors import InvalidInput, RepositoryMissing, RunFailed
from hasteward.domain.snapshot import Snapshot, SnapshotTags
from hasteward.ports.repository import Repository, RepositoryInfo, Saved, SaveStream
from hasteward.testing.faults import no_fault


@dataclass(slots=True)
class FakeRepository:
    """Implements `Repository`. `on_call` is called with the name of every call and may raise."""

    exists: bool = True
    on_call: Callable[[str], None] = no_fault
    chunk: int = 4096
    files: dict[str, bytes] = field(default_factory=dict)
    listed: list[Snapshot] = field(default_factory=list)
    held: list[str] = field(default_factory=list)

    def prefetch(self, question: str, *arguments: str) -> None:
        """Does nothing."""

    def close(self) -> None:
        """Does nothing."""

    def open(self) -> RepositoryInfo:
        """Always the same id."""
        self.on_call("open")
        if not self.exists:
            raise RepositoryMissing("there is no repository", hint="hasteward init")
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
        """All snapshots that were committed."""
        self.on_call("snapshots")
        return list(self.listed)

    @contextlib.contextmanager
    def save(
        self, path: str, tags: SnapshotTags, time: datetime, *, stall_seconds: float
    ) -> Iterator[SaveStream]:
        """Begin a snapshot."""
        self.on_call("save")
        assert stall_seconds > 0
        yield _FakeSave(self, path.lstrip("/"), tags, time)

    @contextlib.contextmanager
    def hold(self, snapshot_id: str) -> Iterator[Callable[[], bool]]:
        """The id is in `held` meanwhile. It cannot fail, so `on_call` is not called."""
        self.held.append(snapshot_id)
        try:
            yield lambda: any(snapshot.id == snapshot_id for snapshot in self.listed)
        finally:
            self.held.remove(snapshot_id)

    @contextlib.contextmanager
    def read(self, snapshot_id: str, path: str, *, stall_seconds: float) -> Iterator[Iterator[memoryview]]:
        """The stored bytes, in small chunks that share one buffer, like those of the real adapter."""
        self.on_call("read")
        assert stall_seconds > 0
        yield self._chunks(self._file(snapshot_id, path))

    def _chunks(self, data: bytes) -> Iterator[memoryview]:
        buffer = bytearray(self.chunk)
        for start in range(0, len(data), self.chunk):
            self.on_call("read.chunk")
            piece = data[start : start + self.chunk]
            buffer[: len(piece)] = piece
            yield memoryview(buffer)[: len(piece)]

    def read_small(self, snapshot_id: str, path: str) -> bytes:
        """All stored bytes."""
        self.on_call("read_small")
        return self._file(snapshot_id, path)

    def _file(self, snapshot_id: str, path: str) -> bytes:
        found = [s for s in self.listed if s.id == snapshot_id and s.path == path.lstrip("/")]
        if not found:
            raise RunFailed(f"no file {path} in snapshot {snapshot_id[:8]}")
        return self.files[snapshot_id]


class _FakeSave:
    """A snapshot that is being written."""

    def __init__(self, home: FakeRepository, path: str, tags: SnapshotTags, time: datetime) -> None:
        self._home = home
        self._path = path
        self._tags = tags
        self._time = time
        self._data = bytearray()

    def write(self, data: bytes | memoryview) -> None:
        self._home.on_call("save.write")
        self._data += data

    def end(self) -> None:
        self._home.on_call("save.end")

    def commit(self) -> Saved:
        self._home.on_call("save.commit")
        data = bytes(self._data)
        seed = f"{len(self._home.listed)} {self._path}".encode() + data
        identity = hashlib.sha256(seed).hexdigest()
        tree = hashlib.sha256(data).hexdigest()
        self._home.files[identity] = data
        snapshot = Snapshot(identity, self._time, self._path, self._tags, tree, len(data))
        self._home.listed.append(snapshot)
        return Saved(identity, len(data), len(data))
