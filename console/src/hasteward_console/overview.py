"""What the console knows of all clusters, made from the JSON of commands. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

import hasteward as hw
from hasteward_console.problem import Problem

DAYS = 30
#: a cluster shows the first of these that it has in one of its repositories
_STATES = ("damaged", "missing", "late", "unknown", "on-time", "unscheduled", "retired")
#: a day shows the first of these that one of its backups has
_DAY_STATES = ("damaged", "differs", "verified", "proven", "none")


@dataclass(frozen=True, slots=True)
class Reason(hw.Result):
    """Why a person is needed, as in ``get status``. `cluster` is ENGINE/NAMESPACE/NAME, or empty."""

    cluster: str
    repository: str
    about: str
    code: str
    summary: str
    message: str
    hint: str
    next: str
    last_good: datetime | None
    unread: bool
    gap: str = ""

    @property
    def of_health(self) -> bool:
        """Whether it is the result of a cluster's triage."""
        return self.about == "health" and bool(self.cluster)

    @property
    def needs_triage(self) -> bool:
        """Whether a status without a triage may miss it."""
        return self.of_health or self.about == "repair"


@dataclass(frozen=True, slots=True)
class Uncovered(hw.Result):
    """Data that no backup covers. It needs no attention."""

    name: str
    message: str
    next: str


@dataclass(frozen=True, slots=True)
class Health(hw.Result):
    """`state` is that of ``get status``; pending before the first triage, or elsewhere if the cluster is not
    reachable. `time` is that of the triage.
    """

    state: str = "pending"
    reason: str = ""
    time: datetime | None = None


@dataclass(frozen=True, slots=True)
class Backup(hw.Result):
    """A backup. `state` is verified, proven, unproven, differs or damaged. `note` says what is special
    about it, and `gaps` are those of ``get backups``. Only a recovered snapshot `expires`.
    """

    id: str
    time: datetime
    size: int | None
    state: str
    repository: str
    note: str = ""
    gaps: tuple[hw.Json, ...] = ()
    expires: datetime | None = None


@dataclass(frozen=True, slots=True)
class Protection(hw.Result):
    """The backups of a cluster. `state` is that of ``get status --fleet`` in the worst of its repositories,
    unscheduled if they are made by hand, or pending before they were read.
    `due` is the time of the next run that is scheduled. The first of `repositories` has the newest backup.

    `days` are the last 30 days in UTC, oldest first: damaged, differs, verified, proven, none or unknown.
    """

    state: str = "pending"
    reason: str = ""
    last_proven: datetime | None = None
    last_verified: datetime | None = None
    days: tuple[str, ...] = ("unknown",) * DAYS
    due: datetime | None = None
    repositories: tuple[str, ...] = ()
    last_native_verified: datetime | None = None


@dataclass(frozen=True, slots=True)
class ScheduledTask(hw.Result):
    """What `source`, a job or a policy, does for a cluster. `schedule` is a cron expression in `zone`,
    ``never``, or empty for a copy that follows each backup. `keeps` is the retention of a prune, in words.
    """

    source: str
    command: str
    repository: str
    schedule: str
    zone: str = ""
    next: datetime | None = None
    keeps: str = ""


@dataclass(frozen=True, slots=True)
class Cluster(hw.Result):
    """A cluster. Requests name it by its `key`: the name of its table, or ENGINE/NAMESPACE/NAME. It is not
    `reachable` if only its backups are known. It needs attention if it has `reasons`, the worst first.
    `kind` is what people call it, such as PostgreSQL or Directory.
    """

    key: str
    engine: str
    namespace: str
    name: str
    reachable: bool
    health: Health
    protection: Protection
    reasons: tuple[Reason, ...] = ()
    kind: str = ""
    tasks: tuple[ScheduledTask, ...] = ()

    def has_run(self, run: hw.RunRecord) -> bool:
        """Whether the run is about it, alone or among others."""
        is_named = (run.namespace, run.cluster) == (self.namespace, self.name)
        return self.full_name in run.clusters or (is_named and run.engine in {"", self.engine})

    @property
    def full_name(self) -> str:
        """As ``--from-cluster`` takes it."""
        return f"{self.engine}/{self.namespace}/{self.name}"

    @property
    def title(self) -> str:
        """What people call it, and type to confirm."""
        return self.name if self.key == self.full_name else self.key

    @property
    def retired(self) -> bool:
        """Whether it is gone on purpose."""
        return self.protection.state == "retired"

    @property
    def unverified(self) -> bool:
        """Whether none of its backups of 30 days was restored and compared."""
        proven, verified = self.protection.last_proven, self.protection.last_verified
        if proven is None or self.retired:
            return False
        return verified is None or (proven - verified).days >= DAYS


@dataclass(frozen=True, slots=True)
class Repository(hw.Result):
    """A repository. `size` is that of all dumps. What is not known is null."""

    name: str
    location: str
    state: str
    reason: str
    backups: int | None
    size: int | None
    checked: datetime | None


@dataclass(frozen=True, slots=True)
class Overview(hw.Result):
    """All clusters, worst first. `time` is that of the oldest reading in it, null until the first is
    complete. `reasons` are those that belong to none of the clusters, such as of a repository or the timer.
    `problems` repeat them, and say what could not be read.
    """

    time: datetime | None = None
    clusters: tuple[Cluster, ...] = ()
    repositories: tuple[Repository, ...] = ()
    problems: tuple[Problem, ...] = ()
    reasons: tuple[Reason, ...] = ()
    uncovered: tuple[Uncovered, ...] = ()

    @property
    def other_problems(self) -> list[Problem]:
        """Those that repeat none of `reasons`."""
        told = tuple(reason.message for reason in self.reasons if reason.message)
        return [problem for problem in self.problems if not problem.message.endswith(told)]


def when(stamp: str | None) -> datetime | None:
    """A time of the JSON."""
    return datetime.fromisoformat(stamp) if stamp else None


def parts(cluster: Mapping[str, str]) -> tuple[str, str, str]:
    """Engine, namespace and name of a cluster of the JSON."""
    return cluster["engine"], cluster["namespace"], cluster["name"]


def full_name(cluster: Mapping[str, str]) -> str:
    """The same as one name."""
    return "/".join(parts(cluster))


def repository(row: hw.Json, name: str) -> Repository:
    """A repository of ``get status --fleet`` or ``get repositories``."""
    state = "damaged" if row["damageFound"] else row["state"]
    return Repository(
        name, row["location"], state, row["reason"], row["backups"], row["size"], when(row["checked"])
    )


def protection(rows: Sequence[hw.Json]) -> Protection:
    """Join the rows that ``get status --fleet`` has for one cluster, one for each repository."""
    # backups that are made by hand cannot be late
    by_hand = (one["state"] == "unknown" and one["lastProven"] and not one["schedule"] for one in rows)
    rows = [
        row | {"state": "unscheduled"} if is_so else row for row, is_so in zip(rows, by_hand, strict=True)
    ]
    worst = min(rows, key=lambda row: _STATES.index(row["state"]))
    strips = [[day["state"] for day in row["days"]] for row in rows if row["days"]]
    days = tuple(min(states, key=_DAY_STATES.index) for states in zip(*strips, strict=True))

    def last(field: str) -> datetime | None:
        return max(filter(None, (when(row[field]) for row in rows)), default=None)

    def freshness(row: hw.Json) -> tuple[datetime, bool]:
        # of two that are level, the original gets the next backup first
        return when(row["lastProven"]) or datetime.min.replace(tzinfo=UTC), not row.get("copied")

    rows = sorted(rows, key=freshness, reverse=True)
    return Protection(
        state=worst["state"],
        reason=worst["reason"],
        last_proven=last("lastProven"),
        last_verified=last("lastVerified"),
        days=days or ("none" if worst["state"] == "missing" else "unknown",) * DAYS,
        due=min(filter(None, (when(row["due"]) for row in rows)), default=None),
        repositories=tuple(dict.fromkeys(row["repository"] for row in rows if row["repository"])),
    )


def policy_tasks(policy: hw.Json | None) -> tuple[ScheduledTask, ...]:
    """Those of a `policy` in ``get status``."""
    if policy is None:
        return ()
    source = f"policy {policy['name']}"
    return tuple(ScheduledTask(source, **task | {"next": when(task["next"])}) for task in policy["tasks"])


def job_task(job: hw.ScheduledJob) -> ScheduledTask:
    """That of a job of the configuration file."""
    # one that has never run here may be another machine's, and its backups tell their schedule
    due = job.next if job.last else None
    return ScheduledTask(
        f"job {job.name}", job.command, job.repository, job.schedule, job.zone, due, job.keeps
    )


def recorded_tasks(rows: Sequence[hw.Json]) -> list[ScheduledTask]:
    """The backups that something else schedules, by a cluster's rows of ``get status --fleet``."""
    return [
        ScheduledTask(
            "as its last backup says", "backup", row["repository"], row["schedule"], "", when(row["due"])
        )
        for row in rows
        if row["schedule"] and not row["copied"] and row["state"] != "retired"
    ]


def listed(data: hw.Json, repository: str) -> list[Backup]:
    """The backups in an answer of ``get backups``."""

    def state(one: hw.Json) -> str:
        if one["damaged"]:
            return "damaged"
        if one["verdict"] in {"verified", "differs"}:
            return str(one["verdict"])
        return "proven" if one["proven"] else "unproven"

    def note(one: hw.Json) -> str:
        flagged = (f"{name} is incomplete" for name in one["incomplete"])
        return ", ".join(
            filter(None, (one["type"].removeprefix("backup"), one["reason"], *one["selection"], *flagged))
        )

    return [
        Backup(
            one["id"],
            datetime.fromisoformat(one["time"]),
            one["size"],
            state(one),
            repository,
            note(one),
            tuple(one["gaps"]),
            when(one["expires"]),
        )
        for one in data["backups"]
    ]
