"""Point-in-time recovery of the toy database. Its log holds all rows as they were after each commit."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime

from hasteward.domain.errors import Refused
from hasteward.ports.context import DumpOptions, DumpProof, DumpSink, EngineContext
from hasteward.streams.proof import Algorithm
from hasteward_kit.processes.sections import SectionWriter
from hasteward_pitr.port import KeptServer, LastCommit, RecoveryTarget
from hasteward_testing.toy.tables import DATABASE, require_known


@dataclass(frozen=True, slots=True)
class ToyRecovered:
    """Implements `RecoveredServer`, in memory."""

    context: EngineContext
    last_commit: LastCommit
    rows: bytes

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Write the rows as they were at the recovered moment to `sink`."""
        require_known(options.selection.databases)
        writer = SectionWriter(self.context, sink, Algorithm.BLAKE2B_256)
        writer.text("body", DATABASE, self.rows)
        return DumpProof("scratch", "1", writer.sections)

    def keep(self) -> KeptServer:
        """Pretend to keep the recovered server for the user. It has no process that could stay."""
        return KeptServer(f"recovered.{self.context.run.id}", "toylook")


def replayed(context: EngineContext, log: Mapping[datetime, bytes], target: RecoveryTarget) -> ToyRecovered:
    """Return a server with the rows of the last commit within `target`. Raises Refused if there is none.

    `log` has all rows as they were after each commit. `target.before` is a commit's number, counted from 1.
    """
    times = [time for time in sorted(log) if target.time is None or time <= target.time]
    if target.before:
        times = times[: int(target.before) - 1]
    if not times:
        raise Refused("the log begins after that moment", hint="choose a later one", code="recovery.window")
    return ToyRecovered(context, LastCommit(times[-1], f"commit {len(times)}"), log[times[-1]])
