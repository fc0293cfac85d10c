"""The result of ``diff --rows``. It has counts and names, and never the content of a row."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import asdict, dataclass
from datetime import datetime

from hasteward.app.output.document import Result
from hasteward.app.output.report import error_data
from hasteward.app.output.results import ClusterData, ErrorData, PlanData
from hasteward.domain.errors import ExitCode, RunFailed
from hasteward.domain.snapshots.listing import Snapshot
from hasteward.domain.units import some_of
from hasteward.pipelines.snapshots.dump_choice import member_of
from hasteward_commands.diff.port import ComparedTable
from hasteward_commands.diff.request import DiffData


@dataclass(frozen=True, slots=True)
class ComparedSnapshotData(Result):
    """A snapshot of `type` ``backup``, ``recovered`` or ``diverged``; the last has an `instance`."""

    id: str
    time: datetime
    type: str
    instance: int | None

    @classmethod
    def of(cls, snapshot: Snapshot) -> ComparedSnapshotData:
        """Convert a snapshot."""
        return cls(snapshot.id, snapshot.time, str(snapshot.tags.type), member_of(snapshot))


@dataclass(frozen=True, slots=True)
class RowCountsData(Result):
    """`missing` rows are only in the source, and `new` rows only on the other side. `columns` counts the
    `changed` rows by column; `changed` is null without a key. The script makes the `inserts` and `updates`,
    and leaves out the `conflicts`. `reused` counts the changed rows that may be new, with a lost row's key.
    """

    missing: int
    changed: int | None
    new: int
    columns: Mapping[str, int]
    inserts: int
    updates: int
    conflicts: int
    reused: int = 0


@dataclass(frozen=True, slots=True)
class TableNoteData(Result):
    """What the user must know about a table. `code` is stable."""

    code: str
    text: str


@dataclass(frozen=True, slots=True)
class ComparedTableData(Result):
    """A table. If it could not be compared, `counts` is null and `notes` name the cause."""

    name: str
    counts: RowCountsData | None
    notes: tuple[TableNoteData, ...]

    @classmethod
    def of(cls, table: ComparedTable) -> ComparedTableData:
        """Convert the engine's answer."""
        notes = tuple(TableNoteData(**asdict(note)) for note in table.notes)
        counts = table.counts
        if counts is None:
            return cls(table.name, None, notes)
        data = RowCountsData(
            missing=counts.missing,
            changed=counts.changed,
            new=counts.new,
            columns=dict(counts.columns),
            inserts=counts.inserts,
            updates=counts.updates,
            conflicts=counts.conflicts,
            reused=counts.reused,
        )
        return cls(table.name, data, notes)


@dataclass(frozen=True, slots=True)
class RowCommandsData(Result):
    """The commands that can follow, each empty if it has no use.

    `write` writes the script. `trustKeys` writes it with the conflicts that `doubtedKeys` hold back, and
    `changed` with the column that differs most often; both leave out the tables with `reused` keys and the
    `suspectKeys`. `review` and `apply` are for a script that was written.
    """

    write: str = ""
    trust_keys: str = ""
    changed: str = ""
    review: str = ""
    apply: str = ""


@dataclass(frozen=True, slots=True)
class ComparedDatabaseData(Result):
    """A database with all its compared tables, or the `problem` that has prevented the comparison.

    In the tables `doubtedKeys`, one key may stand for different rows. `partial` means that something was not
    compared. In the tables `suspectKeys`, changed rows look like other rows.
    """

    name: str
    tables: tuple[ComparedTableData, ...]
    doubted_keys: tuple[str, ...]
    partial: bool
    problem: str
    commands: RowCommandsData
    suspect_keys: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class RowDiffData(Result):
    """How the rows of `source` differ from those of `against`, or from the live data if that is null.

    `latest` means that no snapshot was named by its id. `file` is the script, empty if none was written.
    A dry run has no `databases`, and lacks a snapshot that has yet to be recovered.
    """

    cluster: ClusterData
    source: ComparedSnapshotData | None
    against: ComparedSnapshotData | None
    latest: bool
    databases: tuple[ComparedDatabaseData, ...]
    file: str
    dry_run: bool
    plan: PlanData | None

    @property
    def status(self) -> ExitCode:
        """The exit status: PARTIAL if something was not compared. Differences are no failure."""
        return ExitCode.PARTIAL if self.errors_within else ExitCode.OK

    @property
    def errors_within(self) -> tuple[ErrorData, ...]:
        """The error that explains the status PARTIAL, if any."""
        names = [database.name for database in self.databases if database.partial]
        if not names:
            return ()
        error = RunFailed(
            f"not all tables of {some_of(names)} were compared",
            hint="fix the cause that the result names, and run it again",
            code="diff.partial",
        )
        return (error_data(error),)


#: for the schema of ``hasteward diff``
AnyDiffData = DiffData | RowDiffData
