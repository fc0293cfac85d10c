"""What `find_recovery_point` is asked, and what it answers."""

from __future__ import annotations

from collections.abc import Callable, Container, Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import Enum, auto

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import Warned
from hasteward.domain.moment import format_moment
from hasteward.domain.recovery.owner import SnapshotOwner
from hasteward.domain.recovery.timeline import RestorableData
from hasteward.domain.snapshots.descriptions import describe_snapshot
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.log_chains import LogChain
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.suggestion import Flags, Hint, Suggestion, with_flags

LATEST = "latest"
#: the newest backup that has passed a restore test
LATEST_VERIFIED = "latest-verified"


def _newest(backups: Sequence[SnapshotEntry]) -> SnapshotEntry:
    return backups[0]


@dataclass(frozen=True, slots=True)
class Holdings:
    """What a repository has: its data snapshots, and the `chains` under the cluster's name, newest first.

    `accepted` are the ids that a person has accepted. `last_with_required` returns the first of some backups
    that has the databases or the table that are asked for by name, which only their manifests tell.
    """

    entries: Sequence[SnapshotEntry]
    chains: Sequence[LogChain] = ()
    accepted: Container[str] = frozenset()
    now: datetime | None = None
    last_with_required: Callable[[Sequence[SnapshotEntry]], SnapshotEntry] = _newest


@dataclass(frozen=True, slots=True)
class Recipient:
    """For whom the data is chosen. By default that is nobody: the newest is taken, and nothing is refused.

    `live` is the look at the server. `owner` is set if that has identifiers, and its own backups are meant.
    `command` is the user's command, for hints. The three flags make it an error, instead of a warning, that
    two branches or two clusters of one name have backups, or that the newest is of an empty successor.
    """

    live: Identity | None = None
    owner: SnapshotOwner | None = None
    command: str = ""
    refuses_forks: bool = False
    refuses_namesakes: bool = False
    refuses_successor: bool = False


class LogUse(Enum):
    """How far saved logs are replayed."""

    NONE = auto()
    #: ``--at latest``
    TO_END = auto()
    #: to `Wish.until`, or to a transaction; or they are only read
    TO_MOMENT = auto()


@dataclass(frozen=True, slots=True)
class Wish:
    """What is asked for.

    `snapshot` is an id, ``latest`` or ``latest-verified``. If several of the `wanted` filters match snapshots
    of one job, the first wins; it also says which databases, table and rows are wanted. Nothing after `until`
    is taken. `was_latest` means that an earlier plan has chosen the id, so that nobody has left out the
    databases of the other series.
    """

    wanted: tuple[SnapshotFilter, ...]
    snapshot: str = LATEST
    logs: LogUse = LogUse.NONE
    until: datetime | None = None
    was_latest: bool = False

    @property
    def is_named(self) -> bool:
        """Whether the user has named the snapshot by its id."""
        return self.snapshot not in {LATEST, LATEST_VERIFIED}


@dataclass(frozen=True, slots=True)
class PassedOver:
    """Data that is not taken, although it is newer or may hold other commits.

    That is the `backup`, or the saved logs that continue it up to `logs_until`. `code` is that of the
    warning; what is `routine` is only a note. Accepting the id `gap`, if there is one, ends the warning.
    `databases` are set if only these are of interest, because the backup that is taken does not hold them.
    `moment` are the flags of the user's moment, if a recovery of those databases can stop there too.
    Without `databases`, they lead to `logs_until` within a chain that goes on.
    """

    code: str
    reason: str
    backup: Snapshot
    logs_until: datetime | None = None
    routine: bool = False
    gap: str = ""
    databases: tuple[str, ...] = ()
    moment: str = ""

    @property
    def time(self) -> datetime:
        """The time of the data."""
        return self.logs_until or self.backup.time

    def command(self, restore: str) -> str:
        """Return the user's command `restore` with the flags that take this data."""
        if self.moment:
            return with_flags(restore, self.moment, database=self.databases)
        at = LATEST if self.logs_until else None
        return with_flags(restore, database=self.databases, at=at, snapshot=self.backup.short_id)

    def line(self, restore: str, repository: Sequence[str] = ()) -> str:
        """Return the reason, the time and the command as one line. `repository` are flags for that."""
        data = f"snapshot {describe_snapshot(self.backup)}"
        if self.moment and self.databases:
            data = "the same moment"
        elif self.logs_until:
            data = f"the commits up to {format_moment(self.logs_until)}"
        text = Hint(f"{self.reason}; for {data}: ", self.command(restore))
        if self.gap:
            tags = self.backup.tags
            flags = ClusterRef(tags.engine, tags.namespace, tags.cluster).flags
            accept = Suggestion("accept", flags, Flags.of_words(repository), gap=self.gap)
            text += Hint("; if that data is not needed: ", accept)
        return text


@dataclass(frozen=True, slots=True)
class LaterLogs:
    """Saved logs up to `end`, whose commits in the databases of `selection` a plain restore leaves out.

    Those are the commits after `backup`.
    """

    end: RestorableData
    backup: SnapshotEntry
    selection: Selection


@dataclass(frozen=True, slots=True)
class RecoveryPoint:
    """A `backup`, and the saved logs after it.

    `chains` may lead to the moment, the best first. If there are any, the replay may start from another of
    their backups, and brings back `selection`. `backup` is None only if logs were asked for, and none fits.
    `outdated` is a chain whose place `backup` takes, because no logs continue that. Its restore then records
    the `states`, so that the log job goes on. `end` is the last state that the `outdated` chain, or else the
    first of the `chains`, can bring back.

    `earlier` are the logs before the `chains`, for a transaction that these lack. `warnings` are about the
    data that is taken. `later_logs` are left out, because no logs were asked for. `stranded_logs` cannot be
    replayed, because they begin after the last backup of their `selection`.

    `databases` are all that the cluster's current backups hold of `selection`, if that is known.
    `newer_part` is a backup of some databases that has followed the `chains`. It takes their place if they
    have no others.
    """

    backup: SnapshotEntry | None
    chains: tuple[LogChain, ...] = ()
    outdated: LogChain | None = None
    selection: Selection = WHOLE
    passed_over: tuple[PassedOver, ...] = ()
    warnings: tuple[Warned, ...] = ()
    earlier: PassedOver | None = None
    end: RestorableData | None = None
    states: tuple[str, ...] = ()
    later_logs: tuple[LaterLogs, ...] = ()
    stranded_logs: LaterLogs | None = None
    databases: tuple[str, ...] | None = None
    newer_part: RecoveryPoint | None = None

    @property
    def entry(self) -> SnapshotEntry:
        """The `backup`, which is certain to exist if no logs were asked for."""
        if self.backup is None:
            raise LookupError("no backup was chosen")
        return self.backup

    def all_warnings(self, command: str = "") -> list[Warned]:
        """Return the `warnings` and all that is passed over, for a `command` that has no plan with notes."""
        return [*self.warnings, *(Warned(line.code, line.line(command)) for line in self.passed_over)]
