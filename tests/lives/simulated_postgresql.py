"""A PostgreSQL that imitates only what hasteward can see of it: identifier, timelines, WAL and restarts."""

from __future__ import annotations

import itertools
from dataclasses import dataclass, field, replace

from hasteward import BranchPosition, Identity, Known
from hasteward_sql.postgresql.facts.branch import branch_of
from hasteward_sql.postgresql.facts.look import SYSTEM
from hasteward_sql.postgresql.recovery.history import WalHistory, format_lsn
from hasteward_testing.clock import VirtualClock

from .simulated_server import Event, Notes, Record, Tables, replayed
from .sites import WIKI, Commit

#: A record is its serial number in so many hexadecimal digits. Zeros fill a segment after a switch.
RECORD = 8
SEGMENT = 32 * RECORD
#: This record has no time and no transaction, so two servers can write the same.
_SWITCH = b"f" * RECORD
_FIRST_TIMELINE = WalHistory(1, "", SEGMENT)

_serials = itertools.count(1)


@dataclass(frozen=True)
class DataDirectory:
    """`wal` is all that has led here, but the server has recycled what lies before `oldest`.

    `origins` is what the restores have recorded, newest first, and `kept` what an undo brings back.
    """

    tables: Tables = field(default_factory=Tables)
    kept: Tables | None = None
    origins: tuple[str, ...] = ()
    history: WalHistory = _FIRST_TIMELINE
    history_written: str = ""
    wal: bytes = b""
    oldest: int = 0
    transactions: int = 0


class SimulatedPostgreSQL:
    """Implements `Server`. All servers of a site put their `records` into one dictionary."""

    def __init__(self, clock: VirtualClock, records: dict[bytes, Record], system: str = "") -> None:
        self.system = system or str(next(_serials))
        self.directory = DataDirectory()
        self._clock = clock
        self._records = records
        self._saved_files = DataDirectory()
        #: where the WAL of the replica begins; None if there is no replica
        self._replica_since: int | None = None
        self._cut_off_replica: DataDirectory | None = None
        self.boot = ""
        self.start()

    @property
    def identifiers(self) -> dict[str, str]:
        return {SYSTEM: self.system}

    @property
    def end(self) -> int:
        return len(self.directory.wal)

    def identity(self) -> Identity:
        has_data = Known(bool(self.directory.tables.commits), "the tables")
        return Identity(self.identifiers, has_data, self.branch(), self.boot, self.directory.origins)

    def branch(self) -> BranchPosition:
        history = self.directory.history
        return branch_of(
            self.system,
            timeline=history.timeline,
            lsn=self.end,
            history_file=history.text,
            is_primary=True,
            history_written=self.directory.history_written,
        )

    def gtids(self) -> dict[str, int]:
        stretches = self.directory.history.stretches(self.end)
        return {f"{self.system} {stretch.timeline}@{stretch.start}": stretch.end for stretch in stretches}

    def create_tables(self) -> None:
        self._commit(Event(tables=Tables(notes=Notes.EMPTY)), segments=8)

    def write_notes(self) -> None:
        self._commit(Event(tables=Tables(notes=Notes.PRESENT)))

    def write(self, commit: Commit) -> None:
        if self._replica_since is None:
            self._set_up_replica()
        creates_database = commit.database == WIKI and WIKI not in self.directory.tables.databases
        self._commit(Event(commit=commit), segments=4 * creates_database)

    def load(self, tables: Tables, origin: str) -> None:
        """Do what a restore does in the server."""
        before = self.directory
        self.directory = replace(before, kept=before.tables, origins=(origin, *before.origins))
        self._commit(Event(tables=tables), segments=8)

    def undo(self) -> None:
        self.directory = replace(self.directory, origins=())
        self._commit(Event(tables=self.directory.kept))

    def restart(self) -> None:
        self._append(Event())
        self.start()

    def crash(self) -> None:
        self.restart()

    def purge_log(self) -> None:
        self._append(Event())
        self._switch_segment()
        self.directory = replace(self.directory, oldest=self.end)
        self._append(Event())

    def save_files(self) -> None:
        self._append(Event())
        self._saved_files = self.directory
        self.start()

    def put_files_back(self, *, with_logs: bool) -> None:
        assert with_logs
        self.stop()
        self.directory = self._saved_files
        self.start()

    def copy_files(self) -> range:
        """Do what pg_basebackup does in the server, and return the positions that its copy has."""
        self._switch_segment()
        start = self.end
        self._append(Event())
        span = range(start, self.end)
        self._switch_segment()
        return span

    def cut_off_replica(self) -> None:
        if self._replica_since is None:
            self._set_up_replica()
        self._cut_off_replica = self.directory

    def promote_replica(self, *, is_behind: bool) -> SimulatedPostgreSQL:
        """Stop this server, and return its promoted replica."""
        if self._replica_since is None or (self._cut_off_replica and not is_behind):
            self._set_up_replica()
        since, cut_off = self._replica_since, self._cut_off_replica
        assert since is not None
        self.stop()
        replica = SimulatedPostgreSQL(self._clock, self._records, self.system)
        replica._promote(cut_off or self.directory, oldest=since)
        return replica

    def take_over_from(self, primary: SimulatedPostgreSQL) -> None:
        """Start as a replica of `primary`, and be promoted."""
        primary.stop()
        self.start()
        self._promote(primary.directory, oldest=self.directory.oldest)

    def stop(self) -> None:
        self._append(Event())
        self._replica_since = self._cut_off_replica = None

    def start(self) -> None:
        self._clock.sleep(2)
        self.boot = f"boot{next(_serials)}"

    def _set_up_replica(self) -> None:
        self._replica_since, self._cut_off_replica = self.copy_files().start, None

    def _promote(self, replicated: DataDirectory, *, oldest: int) -> None:
        left = replicated.history
        text = f"{left.text}{left.timeline}\t{format_lsn(len(replicated.wal))}\n"
        self.directory = replace(
            replicated,
            history=WalHistory(left.timeline + 1, text, SEGMENT),
            history_written=str(self._clock.now().timestamp()),
            oldest=oldest,
        )
        self._append(Event())

    def _commit(self, event: Event, segments: int = 0) -> None:
        self._clock.sleep(1)
        before = self.directory
        self.directory = replace(
            before,
            tables=replayed(before.tables, [event]),
            wal=before.wal + b"%08x" % next(_serials) * (segments * SEGMENT // RECORD),
            transactions=before.transactions + 1,
        )
        self._append(event)

    def _append(self, event: Event) -> None:
        record = b"%08x" % next(_serials)
        self._records[record] = Record(event, self._clock.now())
        self.directory = replace(self.directory, wal=self.directory.wal + record)

    def _switch_segment(self) -> None:
        self.directory = replace(
            self.directory, wal=self.directory.wal + _SWITCH + bytes(-(self.end + RECORD) % SEGMENT)
        )
