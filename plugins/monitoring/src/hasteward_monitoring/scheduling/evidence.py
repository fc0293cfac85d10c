"""The facts that can be known about a cluster or a repository. `attention` assesses
them.

In all facts, `flags` are the command-line options that select the cluster or repository, `next` is the whole
command to suggest to the user, and `repository` is the repository's display name.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta
from enum import StrEnum

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.reading import Reading
from hasteward.domain.snapshots.gaps import BackupGap
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward_monitoring.scheduling.promise import PATIENCE, Promise, PromiseRecord


@dataclass(frozen=True, slots=True)
class Triaged:
    """The state and the reason of a triage, as ``get status`` shows them."""

    state: str
    reason: str
    flags: str


@dataclass(frozen=True, slots=True)
class Promised:
    """The operator's record of a recurring task. `missing` marks a backup or copy that does not exist."""

    promise: Promise
    record: PromiseRecord
    next: str
    missing: bool = False


@dataclass(frozen=True, slots=True)
class FailedRun:
    """A job that runs `command`, and whose runs have all failed from the time `since` on."""

    command: str
    repository: str
    code: str
    cause: str
    next: str
    since: datetime
    succeeded: datetime | None = None
    hint: str = ""


@dataclass(frozen=True, slots=True)
class Scheduled:
    """A scheduled command, with its last success and its next run.

    `last` is None if it has never succeeded. The next run is `due`, and counts as late `patience` after that.
    `series` names the data if the cluster has several series. `why` replaces the default message.
    `has_never_run` means that this machine has not yet ended any run of the job.
    """

    command: str
    repository: str
    last: datetime | None
    due: datetime | None
    next: str
    patience: timedelta = PATIENCE
    series: str = ""
    why: str = ""
    hint: str = ""
    has_never_run: bool = False


@dataclass(frozen=True, slots=True)
class FirstStart:
    """The jobs that have never run on this machine are waiting for its timer. This holds for all subjects.

    The timer was set up at the time `since`, and is about to start them. If that is None, it has yet to be
    installed, which an `Obstacle` reports.
    """

    since: datetime | None


@dataclass(frozen=True, slots=True)
class Remark:
    """What is worth knowing about the machine, but needs no attention."""

    code: str
    summary: str
    text: str
    hint: str


@dataclass(frozen=True, slots=True)
class Gaps:
    """The gaps of the newest backup of a series. The fact is also reported if there are no gaps.

    `accept` replaces the default command for accepting the gaps.
    """

    repository: str
    gaps: tuple[BackupGap, ...]
    flags: str
    accept: str = ""


@dataclass(frozen=True, slots=True)
class Damaged:
    """Damage that a check has found or, with `differs`, a difference that a restore test has found."""

    repository: str
    text: str
    flags: str
    differs: bool = False


@dataclass(frozen=True, slots=True)
class NearlyFull:
    """A repository that is about to be full. `text` comes from `domain.backups.space.shortage`."""

    repository: str
    text: str
    flags: str


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Any other problem that blocks scheduled work, such as a deleted policy or a dead timer.

    `about` names the topic in one word, and `summary` the problem in a few. `unread` means that nothing is
    known to be wrong, but evidence is missing.
    """

    about: str
    code: str
    summary: str
    text: str
    next: str
    repository: str = ""
    since: datetime | None = None
    unread: bool = False


@dataclass(frozen=True, slots=True)
class Uncovered:
    """Data that no backup covers. It is shown, but needs no attention: nothing was promised for it.

    `has_lost_its_job` means that the schedule which the cluster's backups record is no longer followed.
    """

    name: str
    text: str
    next: str
    has_lost_its_job: bool = False


@dataclass(frozen=True, slots=True)
class InterruptedRepair:
    """A repair whose journal is still open although its `run` is dead. `held` says why a fence must stay."""

    run: str
    flags: str
    failover_off: bool = False
    held: str = ""


@dataclass(frozen=True, slots=True)
class RefusedRepair:
    """An automatic repair that is refused until a person acts. `text` and `hint` are those of the refusal."""

    text: str
    hint: str
    flags: str


@dataclass(frozen=True, slots=True)
class AbandonedScratch:
    """A scratch cluster that an interrupted recovery has left behind."""

    name: str
    flags: str


@dataclass(frozen=True, slots=True)
class PointInTime:
    """The present of a cluster cannot be recovered, for the reason in `code`, `text` and `hint`.

    `wanted` is the user's setting, or None without one; if it is False, nothing was checked. `opt_out` names
    that setting. `configured` means that an archive or an option was set up for such a recovery. With
    `unread`, it is only unknown whether the present can be recovered.
    """

    code: str
    text: str
    hint: str
    flags: str
    opt_out: str
    wanted: bool | None = None
    configured: bool = False
    unread: bool = False


@dataclass(frozen=True, slots=True)
class SavedLogs:
    """A server's current chain of saved logs, as a repository shows it.

    It can be recovered up to `until`; that is None if no backup leads into
    it. It was last up to date when `saved`, and more is `due` by the schedule that it records, even
    from an idle server. `broken` says why it does not go on. `has_crashed` means that no backup has followed
    a crash, and `has_swap` that none has followed an undo or a restore which may not replay. `hole` is the
    last period before `until` that cannot be recovered.

    After a break, ``--at latest`` with the backup `base` restores the newest saved data, which is of
    `base_time`. `has_data` is whether the server is known to have that data, or to lack it; None if unknown.

    `backed_up` is when the newest backup was begun that the logs continue, or that has followed their end.
    `selection` is that of their backup, which the next one has to repeat.
    `was_replayed` means that the repository records a restore test that has replayed the cluster's logs.
    """

    repository: str
    until: datetime | None
    saved: datetime
    flags: str
    base: str = ""
    due: datetime | None = None
    broken: str = ""
    has_crashed: bool = False
    hole: tuple[datetime, datetime] | None = None
    base_time: datetime | None = None
    has_data: bool | None = None
    has_swap: bool = False
    backed_up: datetime | None = None
    was_replayed: bool = False
    selection: Selection = WHOLE


@dataclass(frozen=True, slots=True)
class ReplayTest:
    """The last restore test that has replayed a cluster's logs onto a backup. It has ended at `time`.

    `failure` is why the logs did not replay; "" if they did. `is_superseded` means that the test itself has
    found a backup from after those logs.
    """

    time: datetime
    flags: str
    failure: str = ""
    is_superseded: bool = False


class StoredAs(StrEnum):
    """The form in which a place has a cluster's data."""

    BACKUP = "backup"
    LOGS = "logs"
    #: the database's own base backups and WAL
    ARCHIVE = "archive"


@dataclass(frozen=True, slots=True)
class Stored:
    """The `place`, a repository or an archive, has every commit to `selection` before `until`.

    `is_apart` is whether it would outlive the cluster's machine; None if that is not known.
    """

    place: str
    form: StoredAs
    until: Reading[datetime]
    is_apart: bool | None
    selection: Selection = WHOLE


Fact = (
    InterruptedRepair
    | RefusedRepair
    | AbandonedScratch
    | Triaged
    | Promised
    | FailedRun
    | Scheduled
    | FirstStart
    | Remark
    | Gaps
    | Damaged
    | NearlyFull
    | Obstacle
    | Uncovered
    | PointInTime
    | SavedLogs
    | ReplayTest
    | Stored
)


@dataclass(frozen=True, slots=True)
class Evidence:
    """Facts about a cluster, a repository (by its name), or the machine ("")."""

    subject: ClusterRef | str
    facts: tuple[Fact, ...]
