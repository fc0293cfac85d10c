"""What a front can know about a cluster or a repository. `scheduling.verdict` judges it.

`flags` are the options that name the cluster or repository of a fact in a command, and `next` is a whole
command. `repository` is the name that people know.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.gaps import BackupGap
from hasteward.scheduling.promise import PATIENCE, Promise, PromiseRecord


@dataclass(frozen=True, slots=True)
class Triaged:
    """The state and the reason of a triage, as ``get status`` shows them."""

    state: str
    reason: str
    flags: str


@dataclass(frozen=True, slots=True)
class Promised:
    """The operator's record of something that it does again and again. With `missing`, it is a backup or a
    copy that is not there.
    """

    promise: Promise
    record: PromiseRecord
    next: str
    missing: bool = False


@dataclass(frozen=True, slots=True)
class FailedRun:
    """The last run of a job has failed, as have all `since` then. `command` is the job's."""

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
    """Something that is scheduled has `last` succeeded then, or never. The next time is `due`, and may take
    `patience`. `series` names the data if the cluster has several, and `why` replaces the usual words.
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


@dataclass(frozen=True, slots=True)
class Gaps:
    """The gaps of the newest backup of a series, also if it has none. `accept` replaces the command that
    accepts them.
    """

    repository: str
    gaps: tuple[BackupGap, ...]
    flags: str
    accept: str = ""


@dataclass(frozen=True, slots=True)
class Damaged:
    """A check has found damage, or a drill that a backup `differs`."""

    repository: str
    text: str
    flags: str
    differs: bool = False


@dataclass(frozen=True, slots=True)
class NearlyFull:
    """A repository is about to be full; `text` is that of `domain.space.shortage`."""

    repository: str
    text: str
    flags: str


@dataclass(frozen=True, slots=True)
class Obstacle:
    """Anything else that stands in the way of what is scheduled, such as a policy that is gone or a dead
    timer. `about` is one word for that, and `summary` a few. With `unread`, it is evidence that is missing.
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
    """Data that no backup covers. It is shown, but needs no attention: nothing was promised for it."""

    name: str
    text: str
    next: str


@dataclass(frozen=True, slots=True)
class InterruptedRepair:
    """The repair of `run` has left its journal, and nobody works on it. `held` says why a fence must stay."""

    run: str
    flags: str
    failover_off: bool = False
    held: str = ""


@dataclass(frozen=True, slots=True)
class AbandonedScratch:
    """A recovery has died and left its scratch cluster."""

    name: str
    flags: str


Fact = (
    InterruptedRepair
    | AbandonedScratch
    | Triaged
    | Promised
    | FailedRun
    | Scheduled
    | Gaps
    | Damaged
    | NearlyFull
    | Obstacle
    | Uncovered
)


@dataclass(frozen=True, slots=True)
class Evidence:
    """Facts about a cluster, a repository (by its name), or the machine ("")."""

    subject: ClusterRef | str
    facts: tuple[Fact, ...]
