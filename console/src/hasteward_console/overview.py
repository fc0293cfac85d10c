"""What the console knows of all clusters, made from the JSON of commands. No I/O."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

import hasteward as hw
from hasteward_console.problem import Problem

DAYS = 30
#: the states of health and of backups that need a person, worst first
TROUBLES = ("split-brain", "damaged", "unhealthy", "missing", "late", "unread", "unknown")
#: a day shows the first of these that one of its backups has
_DAY_STATES = ("damaged", "differs", "verified", "proven", "none")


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
    about it.
    """

    id: str
    time: datetime
    size: int | None
    state: str
    repository: str
    note: str = ""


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


@dataclass(frozen=True, slots=True)
class Cluster(hw.Result):
    """A cluster. Requests name it by its `key`: the name of its table, or ENGINE/NAMESPACE/NAME. It is not
    `reachable` if only its backups are known.
    """

    key: str
    engine: str
    namespace: str
    name: str
    reachable: bool
    health: Health
    protection: Protection

    @property
    def full_name(self) -> str:
        """As ``--from-cluster`` takes it."""
        return f"{self.engine}/{self.namespace}/{self.name}"

    @property
    def title(self) -> str:
        """What people call it, and type to confirm."""
        return self.name if self.key == self.full_name else self.key

    @property
    def trouble(self) -> str:
        """The worse of its two states if that needs a person, else ""."""
        return next((one for one in TROUBLES if one in {self.health.state, self.protection.state}), "")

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
    complete. `problems` say what could not be read.
    """

    time: datetime | None = None
    clusters: tuple[Cluster, ...] = ()
    repositories: tuple[Repository, ...] = ()
    problems: tuple[Problem, ...] = ()


def worst_first(clusters: Iterable[Cluster]) -> tuple[Cluster, ...]:
    """Sort them. Retired ones come last."""
    order = (*TROUBLES, "")
    return tuple(
        sorted(clusters, key=lambda one: (order.index(one.trouble), one.retired, one.title, one.key))
    )


def when(stamp: str | None) -> datetime | None:
    """A time of the JSON."""
    return datetime.fromisoformat(stamp) if stamp else None


def parts(cluster: Mapping[str, str]) -> tuple[str, str, str]:
    """Engine, namespace and name of a cluster of the JSON."""
    return cluster["engine"], cluster["namespace"], cluster["name"]


def full_name(cluster: Mapping[str, str]) -> str:
    """The same as one name."""
    return "/".join(parts(cluster))


def unlisted(status: hw.Json) -> list[Problem]:
    """What an answer of ``get status`` lacks, and what is overdue of repositories."""
    lacking = [
        Problem(
            "status.unlisted", f"clusters of {one['engine']} are not listed: {one['reason']}", one["next"]
        )
        for one in status["unlisted"]
        if one["asked"]
    ]
    return lacking + [
        Problem(one["obstacle"], one["message"]) for one in status["broken"] if not one["cluster"]
    ]


def by_policy(status: hw.Json) -> dict[str, Protection]:
    """What ``get status`` knows of the backups that the operator makes, by the full names of the clusters."""
    late = {full_name(one["cluster"]): one["message"] for one in status["broken"][::-1] if one["cluster"]}
    found = {}
    for row in status["clusters"]:
        name, policy = full_name(row["cluster"]), row["policy"] or {}
        proven = when(policy.get("lastBackup") or policy.get("lastNativeBackup"))
        state, reason = ("on-time", "") if proven else ("missing", "the operator has made no backup yet")
        if name in late or policy.get("name"):
            times = proven, when(policy.get("lastVerified"))
            state, reason = ("late", late[name]) if name in late else (state, reason)
            found[name] = Protection(state, reason, *times, due=when(policy.get("nextRun")))
    return found


def repository(row: hw.Json, name: str) -> Repository:
    """A repository of ``get status --fleet`` or ``get repositories``."""
    state = "damaged" if row["damageFound"] else row["state"]
    return Repository(
        name, row["location"], state, row["reason"], row["backups"], row["size"], when(row["checked"])
    )


def troubles(repositories: Iterable[Repository]) -> list[Problem]:
    """The repositories that need a person."""
    return [
        Problem(
            f"repository.{one.state}", f"repository {one.name}: {one.reason or 'a check has found damage'}"
        )
        for one in repositories
        if one.state in {"unread", "failed", "damaged"}
    ]


def protection(rows: Sequence[hw.Json]) -> Protection:
    """Join the rows that ``get status --fleet`` has for one cluster, one for each repository."""
    order = (*TROUBLES, "on-time", "unscheduled", "retired")
    # backups that are made by hand cannot be late, which needs nobody's attention
    by_hand = (one["state"] == "unknown" and one["lastProven"] and not one["schedule"] for one in rows)
    rows = [
        row | {"state": "unscheduled"} if is_so else row for row, is_so in zip(rows, by_hand, strict=True)
    ]
    worst = min(rows, key=lambda row: order.index(row["state"]))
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
        )
        for one in data["backups"]
    ]


def health(triage: hw.Json) -> Health:
    """The verdict in an answer of ``triage``."""
    if triage["healthy"]:
        return Health("healthy")
    grave = [one["summary"] for one in triage["diagnoses"] if one["severity"] == "critical"]
    unwell = [one for one in triage["members"] if one["health"] not in {"healthy", "undeterminable"}]
    members = "; ".join(f"{one['member']} is {one['health'].replace('_', ' ')}" for one in unwell)
    if triage["authority"] == "diverged":
        state = "split-brain"
    else:
        state = "unhealthy" if grave or unwell or triage["authority"] != "undeterminable" else "unknown"
    return Health(state, next(iter(grave), members or triage["authorityReason"]))
