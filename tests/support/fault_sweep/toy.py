"""The fakes of the fault sweep: the toy engine and its server, a settable clock, and a repository."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta

from hasteward import hookimpl
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots.listing import SnapshotTags
from hasteward.ports.context import (
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
)
from hasteward.ports.kubernetes import PodRef
from hasteward.ports.repository import Saved, SaveStream
from hasteward.testing import FakeRepository, Result, ToyEngine, ToyServers, VirtualClock
from hasteward_testing.toy.engine import BOXES

BODY = b"".join(b"row %06d\n" % number for number in range(600)) + b"-- the end\n"
OLD = b"damaged\n-- the end\n"
PROGRAM = {"dump": "toydump", "load": "toyload", "swap": "toyswap"}


class SweepToy(ToyEngine):
    """Reads the object of its cluster first, as engines do."""

    identify = None  # type: ignore[assignment]

    @hookimpl
    def dump(
        self, context: EngineContext, cluster: ClusterRef, sink: DumpSink, options: DumpOptions
    ) -> DumpProof:
        context.kubernetes.get(BOXES, cluster.namespace, cluster.name)
        return super().dump(context, cluster, sink, options)

    @hookimpl
    def restore(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: RestoreOptions
    ) -> RestoreOutcome:
        context.kubernetes.get(BOXES, cluster.namespace, cluster.name)
        return super().restore(context, cluster, source, options)


class Server(ToyServers):
    """The database; `dies` ends the dump or the load with a status."""

    def __init__(self) -> None:
        super().__init__({"box-1": {"live": BODY}})
        self.dies: dict[str, int] = {}

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        if status := self.dies.get(argv[0], 0):
            partial_output = BODY[:1234] if argv[0] == "toydump" else b""
            return Result(partial_output, b"the program says why\n", status)
        return super().__call__(pod, argv, stdin)


class SweepClock(VirtualClock):
    """A virtual clock whose wall time can jump."""

    wall = timedelta()
    woke_after = 0.0

    def now(self) -> datetime:
        return super().now() + self.wall

    def monotonic(self) -> float:
        return super().monotonic() + self.woke_after


class SweepRepository(FakeRepository):
    """Also reports when a snapshot is committed."""

    @contextlib.contextmanager
    def save(
        self, path: str, tags: SnapshotTags, time: datetime, *, stall_seconds: float
    ) -> Iterator[SaveStream]:
        with super().save(path, tags, time, stall_seconds=stall_seconds) as stream:
            yield _ReportingSaveStream(self, stream)


@dataclass
class _ReportingSaveStream:
    repository: FakeRepository
    stream: SaveStream

    def write(self, data: bytes | memoryview) -> None:
        self.stream.write(data)

    def end(self) -> None:
        self.stream.end()

    def commit(self) -> Saved:
        saved = self.stream.commit()
        self.repository.on_call("save.committed")
        return saved
