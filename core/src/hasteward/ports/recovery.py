"""Point-in-time recovery: what core asks of an engine, and what the engine returns."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from datetime import datetime
from typing import Protocol

from hasteward.domain.plan import Plan
from hasteward.domain.selection import WHOLE, Selection
from hasteward.ports.context import DumpOptions, DumpProof, DumpSink, RestoreOptions, RestoreSource
from hasteward.ports.drill import DrillOptions


@dataclass(frozen=True, slots=True)
class RecoveryTarget:
    """Where a recovery stops: after the last commit up to `time`, which has a zone, or just `before` the
    `LoggedChange` with this id. With neither, it goes to the end of the logs.
    """

    time: datetime | None = None
    before: str = ""


@dataclass(frozen=True, slots=True)
class RecoveryOptions:
    """What the hook `recover` is asked for.

    `restore` is the restore that will follow, if one does, and `selection` what is dumped for it. `keep`
    means that `RecoveredServer.keep` will be called, last. `scratch` sets the server up. `backups` gives the
    cluster's proven backups up to the target, newest first, for logs that are replayed onto a dump; each
    manifest costs a read of the repository. `force` is ``--force``, also if no restore follows.
    `flag_earlier` takes the id of a backup that precedes `target.before`, so that a refusal can suggest it.

    Backups are dated by the clock of the machine that made them. An engine that knows better finds those
    dated after `target.time` in `later_backups`, oldest first, and tells `flag_earlier` and `flag_later`.

    `compares` means that `selection` is dumped for ``diff --rows``, and no restore follows.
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

    @property
    def saves(self) -> bool:
        """Whether the dump of `selection` becomes a recovered snapshot, which can be restored."""
        return self.restore is not None or self.compares


@dataclass(frozen=True, slots=True)
class LastCommit:
    """The newest transaction in recovered data. `position` names it as the database does. If none followed
    the base backup, both are those of that backup.
    """

    time: datetime
    position: str


@dataclass(frozen=True, slots=True)
class KeptServer:
    """A recovered server that stays. `name` is that of its `KeptData`, and the command `connect` logs in."""

    name: str
    connect: str


class RecoveredServer(Protocol):
    """A scratch server that was shown to hold the data of the target."""

    @property
    def last_commit(self) -> LastCommit:
        """What the server has reached, as opposed to what it was asked for."""

    def dump(self, sink: DumpSink, options: DumpOptions) -> DumpProof:
        """Dump the server as the hook `dump` would have dumped its source, but without a plan."""

    def keep(self) -> KeptServer:
        """Leave it running, and isolated, after the run. The hooks `kept` and `discard` then manage it."""


@dataclass(frozen=True, slots=True)
class PlannedRecovery:
    """A recovery that has passed its gates. Core has `plan` confirmed, and then calls `start`.

    The plan's steps end with the recovered server. If a restore follows, `gives_up` and `after` are those
    that the hook `restore` would plan now: the confirmation covers a restore that replaces no more than this.
    """

    plan: Plan
    start: Callable[[], AbstractContextManager[RecoveredServer]]


@dataclass(frozen=True, slots=True)
class RecoveryWindow:
    """The moments that the logs in `source` allow a recovery to. `notes` name what may not be exact."""

    source: str
    earliest: datetime
    latest: datetime
    notes: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class LoggedChange:
    """A transaction that may have been an accident. `action` is ``DROP TABLE``, ``DELETE`` or the like, and
    `subject` the table or database. `rows` is None if the log does not tell how many it has changed.
    """

    id: str
    time: datetime
    action: str
    subject: str
    rows: int | None = None
