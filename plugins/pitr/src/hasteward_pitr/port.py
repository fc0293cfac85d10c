"""Point-in-time recovery: what core asks of an engine, and what the engine returns."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import datetime
from typing import Protocol

from hasteward.domain.lacks import Lack
from hasteward.domain.plan import Plan
from hasteward.domain.reading import Reading
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.ports.context import DumpOptions, DumpProof, DumpSink, RestoreOptions, RestoreSource
from hasteward.ports.logs import SavedChain
from hasteward_kit.scratch.port import DrillOptions


class BaseBackupSource(Protocol):
    """What a `LogSource` MUST also offer if `DumpLayout.has_base_backups` is set."""

    def back_up(self, sink: DumpSink, key: str) -> DumpProof:
        """Write a copy of the server's files that is consistent by itself, for `LogSource.position_of`.

        `key` is a short word for the repository. Raises Refused with the code ``lock.held`` if another run
        is at work for the same key. Whatever holds the server's log meanwhile MUST end with this process,
        and before it fills the server's disk.
        """

    def disk_sizes(self) -> Collection[int]:
        """Return the total bytes of each file system that the server writes to, as far as they are seen."""


@dataclass(frozen=True, slots=True)
class RecoveryTarget:
    """The point at which a recovery stops.

    It stops after the last commit up to `time`, which has a time zone, or just `before` the `LoggedChange`
    with this id. With neither, it goes to the end of the logs; `latest` says that the user asks for that.
    """

    time: datetime | None = None
    before: str = ""
    latest: bool = False


@dataclass(frozen=True, slots=True)
class RecoveryOptions:
    """What the hook `recover` is asked for.

    `restore` is the restore that will follow, if any, and `selection` is what is dumped for it. `compares`
    means that `selection` is dumped for ``diff --rows``, and no restore follows. `keep` means that
    `RecoveredServer.keep` will be called at the end. `scratch` configures the scratch server. `force` is
    ``--force``, even if no restore follows.

    `backups` returns the cluster's proven backups up to the target, newest first, for engines that replay
    logs onto a dump. Each manifest costs a read of the repository. `flag_earlier` takes the id of a backup
    that precedes `target.before`, so that a refusal can suggest it.

    Backups are dated by the clock of the machine that made them. `later_backups` returns the backups dated
    after `target.time`, oldest first. An engine that knows on which side of the target a backup really lies
    passes the backup's id to `flag_earlier` or `flag_later`.

    `monitoring` means that ``get status`` or the operator asks `recovery_window`, and does so often. The
    engine then SHOULD judge only the newest backup, and leave out a problem that its triage reports.

    `chains` returns the logs in the repository that may lead to the target, newest first. If there are any,
    `only_saved` means that the server's own logs are not used.

    `known_databases` are all that the cluster's backups hold of `selection`, or None. A backup that selects
    these can serve as a base, although `selection` also has the databases that the logs create.

    `into` is the directory of ``restore --into``, which `RecoveredServer.keep` then fills with the data of
    the stopped server. Nothing in that may run by itself, unless `original_is_gone`.

    The logs have every database of the server. The engine MUST NOT show names or rows of those outside
    `EngineContext.share`, or with `is_for_tenant`, outside `selection`.
    """

    target: RecoveryTarget = field(default_factory=RecoveryTarget)
    restore: RestoreOptions | None = None
    selection: Selection = WHOLE
    keep: bool = False
    scratch: DrillOptions = field(default_factory=DrillOptions)
    backups: Callable[[], Iterable[RestoreSource]] = field(default=tuple, compare=False)
    force: bool = False
    flag_earlier: Callable[[str], None] = field(default=lambda _: None, compare=False)
    later_backups: Callable[[], Iterable[RestoreSource]] = field(default=tuple, compare=False)
    flag_later: Callable[[str], None] = field(default=lambda _: None, compare=False)
    compares: bool = False
    monitoring: bool = False
    chains: Callable[[], Iterable[SavedChain]] = field(default=tuple, compare=False)
    only_saved: bool = False
    is_for_tenant: bool = False
    known_databases: tuple[str, ...] | None = None
    into: str = ""
    original_is_gone: bool = False

    @property
    def saves(self) -> bool:
        """Whether the dump of `selection` becomes a recovered snapshot, which can be restored."""
        return self.restore is not None or self.compares


@dataclass(frozen=True, slots=True)
class LastCommit:
    """The newest transaction in recovered data. `position` names it as the database does.

    If no transaction followed the base backup, `time` and `position` describe that backup.
    """

    time: datetime
    position: str


@dataclass(frozen=True, slots=True)
class KeptServer:
    """A recovered server that outlasts its run.

    `name` is its `KeptData.name`, and `connect` is the command that logs in. With `RecoveryOptions.into`,
    they are that directory and the command that starts its server; `switched_off` and `lacks` are then as in
    a `RestoreOutcome`, and `checks` say what was checked.
    """

    name: str
    connect: str
    switched_off: tuple[str, ...] = ()
    lacks: tuple[Lack, ...] = ()
    checks: tuple[str, ...] = ()


class RecoveredServer(Protocol):
    """A scratch server that was shown to hold the data of the target."""

    @property
    def last_commit(self) -> LastCommit:
        """The last commit that the server has actually replayed, as opposed to the requested target."""

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Dump the server as the hook `dump` would have dumped its source, but without a plan."""

    def keep(self) -> KeptServer:
        """Leave the server running, and isolated, after the run. The hooks `kept` and `discard` manage it."""


@dataclass(frozen=True, slots=True)
class PlannedRecovery:
    """A recovery that has passed its gates. Core has `plan` confirmed, and then calls `start`.

    The plan's steps end with the recovered server. If a restore follows, `gives_up` and `after` are those
    that the hook `restore` would plan now: the confirmation covers a restore that replaces no more than this.

    `base` is the id of the backup onto which logs are replayed, if any. `saved_until` is where the logs end
    if they are those in the repository.

    `dropped` has the databases in `RecoveryOptions.selection` that the replayed logs drop and do not create
    again, each with the id that `RecoveryTarget.before` takes to stop just before that. It MUST NOT have
    those that hasteward's own restores and undos have dropped.

    `without_rows` has database and name, as in `base`, of each selected table whose rows that backup lacks,
    unless the replayed logs drop or truncate the table.
    """

    plan: Plan
    start: Callable[[], AbstractContextManager[RecoveredServer]]
    base: str = ""
    saved_until: datetime | None = None
    dropped: Mapping[str, str] = field(default_factory=dict, hash=False)
    without_rows: tuple[tuple[str, str], ...] = ()
    #: all databases of users at the target, selected or not; None if that is not known. They are never shown.
    databases: tuple[str, ...] | None = None
    #: The last replayed transaction, if the logs cannot tell that it was committed before the target's time.
    #: Its `action` may be a statement, and MUST NOT have any of its values.
    last_kept: LoggedChange | None = None


@dataclass(frozen=True, slots=True)
class RecoveryWindow:
    """The period to which the logs in `source` allow a recovery. `notes` say what may be inexact.

    With `RecoveryOptions.monitoring`, the period may really begin with an older backup. `logs_since` is then
    the time before which the server has no logs.

    `latest` may need the live server. If `source` is an archive, it has every commit before `archived` even
    without the server. `is_archive_on_server` says whether it would be lost with the server's machine, or is
    None if that is not known.
    """

    source: str
    earliest: datetime
    latest: datetime
    notes: tuple[str, ...] = ()
    logs_since: datetime | None = None
    archived: Reading[datetime] | None = None
    is_archive_on_server: bool | None = None


@dataclass(frozen=True, slots=True)
class LoggedChange:
    """A transaction that may have been an accident.

    `action` is ``DROP TABLE``, ``DELETE`` or the like, and `subject` is the table or database. `rows` is the
    number of changed rows, or None if the log does not record it.

    `is_reachable` is False if it is known that no backup and logs lead to the moment before it. `backup` is
    the id of a backup that a recovery must name, because other logs may have another transaction of this id.
    The last reachable change is the one that needs it.
    """

    id: str
    time: datetime
    action: str
    subject: str
    rows: int | None = None
    is_reachable: bool = True
    backup: str = ""
