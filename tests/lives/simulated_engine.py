"""The engine of a simulated site. It has only the hooks that the log job and the choice of data need."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any, BinaryIO

from hasteward import (
    BranchPosition,
    EngineInfo,
    Identity,
    LogBreak,
    LoggedSwap,
    LogPosition,
    LogRange,
    Refused,
    RestoreSource,
    SavedChain,
    Selection,
    hookimpl,
)
from hasteward_sql.mysql.recovery.log_source import CREATED, find_break

from .simulated_server import Event, LogFile, Record, SimulatedServer, Tables
from .sites import DATABASES

DUMP_FILE = "dump"
_NOWHERE = LogPosition("", 0)


@dataclass(frozen=True)
class Dump:
    """What backup `number` holds. It was made at `position` of the binary log that begins with `header`."""

    number: int
    tables: Tables
    selection: Selection
    lacks_notes: bool
    position: LogPosition = _NOWHERE
    header: Event | None = None


@dataclass
class Contents:
    """What the snapshots hold: the dumps by their run, and the events of each piece by its tag `details`.

    A base backup counts as a dump of all. A piece of WAL has the keys of its `records`.
    """

    dumps: dict[str, Dump] = field(default_factory=dict)
    ranges: list[tuple[Event, ...]] = field(default_factory=list)
    records: dict[bytes, Record] = field(default_factory=dict)

    def events_of(self, saved: LogRange) -> tuple[Event, ...]:
        return self.ranges[int(saved.details["events"])]

    def events_after(self, dump: Dump, chain: SavedChain) -> list[Event]:
        events = {
            (saved.range.file, offset): event
            for saved in chain.ranges
            for offset, event in enumerate(self.events_of(saved.range), saved.range.start)
            if (saved.range.file, offset) >= dump.position
        }
        return list(events.values())


class SimulatedLog:
    """Implements `LogSource` and `LogEvidence`, and what the real engine's `find_break` asks of a log."""

    member = ""

    def __init__(self, server: SimulatedServer, contents: Contents, now: datetime) -> None:
        self._files: dict[str, LogFile] = {file.name: file for file in server.directory.files}
        self._contents = contents
        self._databases = server.directory.tables.databases
        self.identifiers: Mapping[str, str] = server.identifiers
        self.until = now
        self.sizes: Mapping[str, int] = {name: len(file.events) for name, file in self._files.items()}
        self.branch: BranchPosition | None = server.branch()
        self.boot = server.boot

    def continues(self, dump: Dump) -> bool:
        file = self._files.get(dump.position.file)
        return file is not None and file.events[0] == dump.header and dump.position.offset <= len(file.events)

    def position_of(self, backup: RestoreSource) -> LogPosition:
        dump = self._contents.dumps[backup.manifest.run]
        if not self.continues(dump):
            raise Refused("does not fit the log", code="recovery.no_base")
        return dump.position

    def check(self, saved: LogRange, until: datetime) -> LogBreak | None:
        file = self._files.get(saved.file)
        if file and saved.end <= len(file.events) and _seam_of(file.events[saved.end - 1]) == saved.seam:
            return None
        as_binary_logs: Any = self
        return find_break(as_binary_logs, saved, until)

    def read(self, start: LogPosition, limit: int, last: LogRange | None, into: BinaryIO) -> LogRange:
        file = self._files[start.file]
        details = {CREATED: str(file.created), "events": str(len(self._contents.ranges))}
        self._contents.ranges.append(file.events[start.offset :])
        follows_crash = last is not None and last.file != file.name and not last.seam.endswith("closed")
        seam = _seam_of(file.events[-1])
        saved_end = last.end if last and last.file == file.name else start.offset
        ends = [
            offset + 1 for offset, event in enumerate(file.events) if event.is_undo and offset >= saved_end
        ]
        swap = LoggedSwap(ends[-1], frozenset(DATABASES), is_undo=True) if ends else None
        return LogRange(file.name, start.offset, len(file.events), seam, details, follows_crash, swap=swap)

    def databases(self) -> Collection[str]:
        return self._databases

    def restores(self) -> Collection[str]:
        return ()

    def require_current(self) -> None:
        """A simulated primary is never a stale replica."""

    def created_at(self, file: str) -> int:
        return self._files[file].created

    def opening_gtids(self, file: str) -> str:
        return self._files[file].opening

    def fetch(self, *_: object, limit: int) -> None:
        """Send no bytes, so that `find_break` finds no seam. `check` has looked for it already."""


def _seam_of(event: Event) -> str:
    """Return a seam in the real engine's form: an offset, a type and a digest."""
    return f"0.0.{event.serial}{'closed' if event.closes_file else ''}"


class SimulatedEngine:
    """Its hooks answer for the `server` of the site that is being played."""

    server: SimulatedServer
    contents: Contents

    @hookimpl
    def info(self) -> EngineInfo:
        return EngineInfo(name="simulated", title="a simulation", dump_file=DUMP_FILE, dump_format="dump-1")

    @hookimpl
    def identify(self, context: Any, cluster: Any) -> Identity:
        return self.server.identity()

    @hookimpl
    def later_commits(
        self, context: Any, cluster: Any, logs: SavedChain, backup: RestoreSource | None, selection: Selection
    ) -> bool:
        log = SimulatedLog(self.server, self.contents, context.clock.now())
        if logs.may_go_on and not log.check(logs.ranges[-1].range, logs.until):
            return False
        dump = self.contents.dumps[backup.manifest.run] if backup else None
        changed = set()
        if dump is None or not any(saved.range.holds(dump.position) for saved in logs.ranges):
            dump = self.contents.dumps[next(iter(logs.backups())).manifest.run]
            changed.update(dump.tables.databases)
        for event in self.contents.events_after(dump, logs):
            changed.update([event.commit.database] if event.commit else (event.tables or Tables()).databases)
        filled = {commit.database for commit in self.server.directory.tables.commits}
        return any(map(selection.holds, changed - filled))

    @hookimpl
    def logs(self, context: Any, cluster: Any, member: str) -> SimulatedLog:
        return SimulatedLog(self.server, self.contents, context.clock.now())
