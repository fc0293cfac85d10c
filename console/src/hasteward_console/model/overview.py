"""What the console knows of all clusters, made from the JSON of commands. No I/O."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime

import hasteward as hw
from hasteward_console.model.problem import Problem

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
        """Whether the reason comes from a cluster's triage."""
        return self.about == "health" and bool(self.cluster)

    @property
    def needs_triage(self) -> bool:
        """Whether a status that was read without a triage may lack this reason."""
        return self.of_health or self.about == "repair"


@dataclass(frozen=True, slots=True)
class Uncovered(hw.Result):
    """Data that no backup covers. It needs no attention."""

    name: str
    message: str
    next: str


@dataclass(frozen=True, slots=True)
class Health(hw.Result):
    """`state` is that of ``get status``; pending before the first triage, elsewhere if the cluster is not
    reachable, or down if a server without a triage does not answer. `time` is that of the triage.
    """

    state: str = "pending"
    reason: str = ""
    time: datetime | None = None


@dataclass(frozen=True, slots=True)
class BackupHold(hw.Result):
    """A hold of ``hasteward keep``. `until` is null if it lasts until it is released."""

    label: str
    until: datetime | None


@dataclass(frozen=True, slots=True)
class Backup(hw.Result):
    """A backup. `state` is verified, proven, unproven, suspect, differs, rejected or damaged. `note` says
    what is special about it, and `gaps` are those of ``get backups``. Only a recovered snapshot `expires`,
    unless it has `holds`. `type` is as in ``get backups``.
    """

    id: str
    time: datetime
    size: int | None
    state: str
    repository: str
    note: str = ""
    gaps: tuple[hw.Json, ...] = ()
    expires: datetime | None = None
    type: str = "backup"
    holds: tuple[BackupHold, ...] = ()

    @property
    def is_derived(self) -> bool:
        """Whether a recovery or an import has made it, so that it is none of the cluster's backups."""
        return self.type in {"recovered", "imported"}


@dataclass(frozen=True, slots=True)
class StoredPlace(hw.Result):
    """What a repository or an archive has of a cluster, as in ``get status``."""

    place: str
    form: str
    where: str
    until: datetime | None
    reason: str


@dataclass(frozen=True, slots=True)
class PossibleLoss(hw.Result):
    """What would be lost with a cluster's machine, as in ``get status``."""

    extent: str
    since: datetime | None
    place: str
    places: tuple[StoredPlace, ...]


@dataclass(frozen=True, slots=True)
class Protection(hw.Result):
    """The backups of a cluster. `state` is that of ``get status --fleet`` in the worst of its repositories,
    unscheduled if they are made by hand, or pending before they were read.
    `due` is the time of the next run that is scheduled. The first of `repositories` has the newest backup.

    `days` are the last 30 days in UTC, oldest first: damaged, differs, verified, proven, none or unknown.
    The saved logs have every commit before `logsUntil`, and the newest are in `logsRepository`, if known.
    `possibleLoss` is that of ``get status``, or null if that has not judged the cluster.

    `lastVerified` is the time of the newest backup that has passed a restore test. `lastTested` is when the
    last test ran, and `lastVerdict` its result, if known. `unstarted` says why the `due` run may not start.
    """

    state: str = "pending"
    reason: str = ""
    last_proven: datetime | None = None
    last_verified: datetime | None = None
    days: tuple[str, ...] = ("unknown",) * DAYS
    due: datetime | None = None
    repositories: tuple[str, ...] = ()
    last_native_verified: datetime | None = None
    logs_until: datetime | None = None
    logs_repository: str = ""
    possible_loss: PossibleLoss | None = None
    last_tested: datetime | None = None
    last_verdict: str = ""
    unstarted: str = ""

    @property
    def first_repository(self) -> str:
        """The name of the repository with the newest backup, or "" if there is none."""
        return self.repositories[0] if self.repositories else ""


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
    """A cluster. Requests name it by its `key`: its configured name, or ENGINE/NAMESPACE/NAME. It is not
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
        """Whether the run worked on this cluster, alone or among others."""
        is_named = (run.namespace, run.cluster) == (self.namespace, self.name)
        return self.full_name in run.clusters or (is_named and run.engine in {"", self.engine})

    def state_despite_failure(self, jobs: Sequence[hw.Json]) -> str:
        """Return "done" or "skipped" if only other clusters' `jobs` of a run have failed, otherwise "".

        A job for a whole repository, such as a prune, counts for every cluster of the run.
        """
        own = [job for job in jobs if job["cluster"] == self.key]
        failed = {job["cluster"] for job in jobs if not (job["answer"] and job["answer"]["success"])}
        if not own or not failed or failed & {self.key, ""}:
            return ""
        return "skipped" if all(job.get("skipped") for job in own) else "done"

    @property
    def full_name(self) -> str:
        """ENGINE/NAMESPACE/NAME, as ``--from-cluster`` takes it."""
        return f"{self.engine}/{self.namespace}/{self.name}"

    @property
    def title(self) -> str:
        """The name that pages show and users type to confirm.

        It is the NAME of ``[clusters.NAME]`` in the configuration file, or else the cluster's own name.
        """
        return self.name if self.key == self.full_name else self.key

    @property
    def retired(self) -> bool:
        """Whether the cluster was removed on purpose."""
        return self.protection.state == "retired"

    @property
    def unverified(self) -> bool:
        """Whether the cluster has backups, but passed no restore test in the 30 days before the newest."""
        proven = self.protection.last_proven
        verified = self.protection.last_verified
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
        """The problems that do not just repeat one of `reasons`."""
        messages = tuple(reason.message for reason in self.reasons if reason.message)
        return [problem for problem in self.problems if not problem.message.endswith(messages)]


def parse_time(stamp: str | None) -> datetime | None:
    """Parse an ISO timestamp from a command's JSON; None if it is null or empty."""
    return datetime.fromisoformat(stamp) if stamp else None


def name_parts(cluster: Mapping[str, str]) -> tuple[str, str, str]:
    """Return engine, namespace and name of a cluster of the JSON."""
    return cluster["engine"], cluster["namespace"], cluster["name"]


def full_name(cluster: Mapping[str, str]) -> str:
    """Return ENGINE/NAMESPACE/NAME for a cluster in a command's JSON."""
    return "/".join(name_parts(cluster))


def repository(row: hw.Json, name: str) -> Repository:
    """Convert a repository's row of ``get status --fleet`` or ``get repositories``."""
    state = "damaged" if row["damageFound"] else row["state"]
    return Repository(
        name, row["location"], state, row["reason"], row["backups"], row["size"], parse_time(row["checked"])
    )


def possible_loss(row: hw.Json) -> PossibleLoss | None:
    """Return the possible loss in a cluster's row of ``get status``; None if it knows of no place."""
    loss = row.get("possibleLoss")
    if not loss or not loss["places"]:
        return None
    places = tuple(
        StoredPlace(each["place"], each["form"], each["where"], parse_time(each["until"]), each["reason"])
        for each in loss["places"]
    )
    return PossibleLoss(loss["extent"], parse_time(loss["since"]), loss["place"], places)


def protection(rows: Sequence[hw.Json]) -> Protection:
    """Merge a cluster's rows of ``get status --fleet``, one for each repository. The worst state counts."""
    # backups that are made by hand cannot be late
    rows = [row | {"state": "unscheduled"} if _is_backed_up_by_hand(row) else row for row in rows]
    worst = min(rows, key=lambda row: _STATES.index(row["state"]))
    days_by_repository = [[day["state"] for day in row["days"]] for row in rows if row["days"]]
    days = tuple(min(states, key=_DAY_STATES.index) for states in zip(*days_by_repository, strict=True))
    if not days:
        day_state = "none" if worst["state"] == "missing" else "unknown"
        days = (day_state,) * DAYS
    rows = sorted(rows, key=_freshness, reverse=True)
    logged = [row for row in rows if row.get("logsUntil")]
    newest_logs = max(logged, key=lambda row: datetime.fromisoformat(row["logsUntil"]), default={})
    tested = [row for row in rows if row.get("lastTested")]
    last_test = max(tested, key=lambda row: datetime.fromisoformat(row["lastTested"]), default={})
    return Protection(
        state=worst["state"],
        reason=worst["reason"],
        last_proven=max(_times_in(rows, "lastProven"), default=None),
        last_verified=max(_times_in(rows, "lastVerified"), default=None),
        days=days,
        due=min(_times_in(rows, "due"), default=None),
        repositories=tuple(dict.fromkeys(row["repository"] for row in rows if row["repository"])),
        logs_until=parse_time(newest_logs.get("logsUntil")),
        logs_repository=newest_logs.get("repository", ""),
        last_tested=parse_time(last_test.get("lastTested")),
        last_verdict=last_test.get("lastVerdict", ""),
    )


def _is_backed_up_by_hand(row: hw.Json) -> bool:
    """Whether a row of ``get status --fleet`` has backups, but no schedule to judge their age by."""
    return row["state"] == "unknown" and bool(row["lastProven"]) and not row["schedule"]


def _times_in(rows: Sequence[hw.Json], field: str) -> list[datetime]:
    return [datetime.fromisoformat(row[field]) for row in rows if row[field]]


def _freshness(row: hw.Json) -> tuple[datetime, bool]:
    """Return the key that sorts a cluster's repositories (a `row` each) by their last proven backup.

    In a tie the original ranks above a repository of copies, because it gets new backups first.
    """
    last_proven = parse_time(row["lastProven"]) or datetime.min.replace(tzinfo=UTC)
    return last_proven, not row.get("copied")


def policy_tasks(policy: hw.Json | None) -> tuple[ScheduledTask, ...]:
    """Return the scheduled tasks of a cluster's `policy` in ``get status``."""
    if policy is None:
        return ()
    source = f"policy {policy['name']}"
    return tuple(
        ScheduledTask(source, **task | {"next": parse_time(task["next"])}) for task in policy["tasks"]
    )


def job_task(job: hw.ScheduledJob) -> ScheduledTask:
    """Return the scheduled task for a job of the configuration file."""
    # a job that has never run here may belong to another machine, so no next run is promised for it
    due = job.next if job.last else None
    return ScheduledTask(
        f"job {job.name}", job.command, job.repository, job.schedule, job.zone, due, job.keeps
    )


def recorded_tasks(rows: Sequence[hw.Json]) -> list[ScheduledTask]:
    """Return the schedules that a cluster's backups have recorded, from its ``get status --fleet`` rows.

    They show backups that are scheduled elsewhere. Copies and retired clusters are left out.
    """
    return [
        ScheduledTask(
            "recorded in the last backup",
            "backup",
            row["repository"],
            row["schedule"],
            "",
            parse_time(row["due"]),
        )
        for row in rows
        if row["schedule"] and not row["copied"] and row["state"] != "retired"
    ]


def listed_backups(data: hw.Json, repository: str) -> list[Backup]:
    """Return the backups in an answer of ``get backups``."""
    return [
        Backup(
            id=row["id"],
            time=datetime.fromisoformat(row["time"]),
            size=row["size"],
            state=_backup_state(row),
            repository=repository,
            note=_backup_note(row),
            gaps=tuple(row["gaps"]),
            expires=parse_time(row["expires"]),
            type=row["type"],
            holds=tuple(BackupHold(hold["label"], parse_time(hold["until"])) for hold in row["holds"]),
        )
        for row in data["backups"]
    ]


def _backup_state(row: hw.Json) -> str:
    if row["damaged"]:
        return "damaged"
    if any(gap["code"] == "dump.rejected" for gap in row["gaps"]):
        return "rejected"
    if row["verdict"] in {"verified", "differs"}:
        return str(row["verdict"])
    if not row["proven"]:
        return "unproven"
    return "suspect" if row["suspect"] else "proven"


def _backup_note(row: hw.Json) -> str:
    """Describe how a snapshot differs from an ordinary, whole backup; "" if it does not."""
    remarks = [row["type"].removeprefix("backup"), row["reason"], *row["selection"]]
    remarks += [f"{name} is incomplete" for name in row["incomplete"]]
    return ", ".join(remark for remark in remarks if remark)
