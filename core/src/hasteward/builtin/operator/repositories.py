"""Update the status of the BackupRepositories."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from datetime import datetime, timedelta

from hasteward.builtin.operator import statuses
from hasteward.builtin.operator.outcomes import DAMAGED, failure_of
from hasteward.builtin.operator.policies.kinds import REPOSITORIES
from hasteward.builtin.operator.policies.rules import belongs_to
from hasteward.domain.errors import ExitCode
from hasteward.ports.discovery import ClusterObject
from hasteward.ports.kubernetes import ApiNotFound, Json, Kubernetes
from hasteward.scheduling.metrics import Metrics
from hasteward.scheduling.tasks import Outcome, Task, TaskKind
from hasteward.scheduling.timers import Timers

_STATS_INTERVAL = timedelta(days=1)
_INIT_TIME = timedelta(minutes=1)


class Repositories:
    """Schedules a STATS task for each BackupRepository once a day, after it was created or changed, and
    after its first backup.

    `cached` is used to read the objects, and `api` to write them. What this leader has set in a status counts
    even if it could not be written. `operator` is the operator's own namespace.
    """

    def __init__(self, cached: Kubernetes, api: Kubernetes, metrics: Metrics, operator: str = "") -> None:
        self._operator = operator
        self._cached = cached
        self._api = api
        self._metrics = metrics
        self._bodies: dict[str, Json] = {}
        self._timers: Timers[str] = Timers()
        self._last: dict[str, datetime] = {}
        #: the fields of each status that this leader has set, and the repositories where they must be written
        self._own: dict[str, Json] = {}
        self._changed: set[str] = set()

    @property
    def names(self) -> Collection[str]:
        """The names of all BackupRepositories."""
        return self._bodies.keys()

    def status(self, name: str) -> Json:
        """The status of a BackupRepository; empty if it does not exist."""
        return (self._bodies.get(name, {}).get("status") or {}) | self._own.get(name, {})

    def object(self, name: str) -> ClusterObject | None:
        """The object of a BackupRepository, for Events."""
        body = self._bodies.get(name)
        return ClusterObject(REPOSITORIES, "", name, str(body["metadata"].get("uid") or "")) if body else None

    def restore(self, tasks: Iterable[Task]) -> None:
        """Set which tasks were started before this process. Call this before the first `refresh`."""
        for task in tasks:
            if task.kind is TaskKind.STATS:
                self._last[task.repository] = max(task.due, self._last.get(task.repository, task.due))

    def refresh(self, now: datetime) -> None:
        """Read all BackupRepositories."""
        try:
            bodies = {
                str(one["metadata"]["name"]): one
                for one in self._cached.list(REPOSITORIES, "")
                if belongs_to(self._operator, one["metadata"].get("labels") or {})
            }
        except ApiNotFound:
            bodies = {}
        for name, old in tuple(self._bodies.items()):
            if name not in bodies or bodies[name]["metadata"].get("uid") != old["metadata"].get("uid"):
                del self._bodies[name]
                self._own.pop(name, None)
                self._timers.cancel(name)
                self._metrics.forget_repository(name)
        for name, body in bodies.items():
            before = self._bodies.get(name)
            if before is None or before["metadata"].get("generation") != body["metadata"].get("generation"):
                observed = (body.get("status") or {}).get("observedGeneration")
                last = self._last.get(name) if observed == body["metadata"].get("generation") else None
                self._timers.set(name, last + _STATS_INTERVAL if last else _first_stats(body, now))
            if before is None:
                self._measure(name, body.get("status") or {})
            if self._own.get(name, {}).keys() - (body.get("status") or {}).keys():
                self._changed.add(name)
        self._bodies = bodies

    def due(self, now: datetime) -> list[Task]:
        """The STATS tasks that are due."""
        names = self._timers.expired(now)
        for name in names:
            self._timers.set(name, now + _STATS_INTERVAL)
        return [Task(TaskKind.STATS, now, repository=name) for name in names]

    def ended(self, task: Task, outcome: Outcome, now: datetime) -> None:
        """Update the status of a task's repository with what the outcome shows."""
        name, body = task.repository, self._bodies.get(task.repository)
        if body is None:
            return
        self._note_damage(task, outcome)
        if outcome.published:
            return
        if outcome.succeeded and task.kind in {TaskKind.BACKUP, TaskKind.COPY}:
            self._count_if_empty(task.target or name, now)
        # every error of STATS is about the repository, for example a missing Secret
        stats = task.kind is TaskKind.STATS and outcome.status is not None
        # the error of a copy does not tell which of its two repositories has failed
        failed = outcome.is_repository_error and task.kind is not TaskKind.COPY
        if outcome.succeeded or stats or failed:
            problem = "" if outcome.succeeded else failure_of(task, outcome)[1]
            found = outcome.facts if task.kind is TaskKind.STATS and outcome.succeeded else None
            self.update(
                name, statuses.repository_status(body | {"status": self.status(name)}, problem, now, found)
            )

    def update(self, name: str, fields: Json) -> None:
        """Set fields of the status, if the BackupRepository exists."""
        if name in self._bodies and not fields.items() <= self.status(name).items():
            self._own[name] = self._own.get(name, {}) | fields
            self._changed.add(name)
            self._measure(name, self.status(name))

    def changed(self) -> list[str]:
        """The repositories whose status has changed since the last call, and must be written."""
        names, self._changed = sorted(self._changed), set()
        return names

    def write(self, name: str) -> None:
        """Write the status. Raises the Api* errors."""
        if name in self._own:
            statuses.write(self._api, REPOSITORIES, {"metadata": {"name": name}}, self._own[name])

    def _note_damage(self, task: Task, outcome: Outcome) -> None:
        """A check that could not read the repository says nothing about damage. STATS reports what the
        repository has recorded, also of checks that a person has run.
        """
        name, facts, status = task.repository, outcome.facts, self.status(task.repository)
        if outcome.published and (checked := _checked(status)) and outcome.ended <= checked:
            return
        if task.kind is TaskKind.CHECK and outcome.status in {ExitCode.OK, ExitCode.UNPROVEN}:
            damage = "" if outcome.succeeded else failure_of(task, outcome)[1]
            self.update(name, statuses.damage_status(damage, outcome.ended))
        elif task.kind is TaskKind.STATS and "damageFound" in facts:
            # our own check may have been unable to record it; then only the next one can tell
            ours = any(row.get("error") == DAMAGED for row in status.get("promises") or ())
            if facts["damageFound"] and not status.get("damage"):
                text = f"a check has found damage at {facts['damageFound']}"
                self.update(name, statuses.damage_status(text, outcome.ended))
            elif status.get("damage") and not facts["damageFound"] and not ours:
                self.update(name, {"damage": ""})

    def _count_if_empty(self, name: str, now: datetime) -> None:
        """Run STATS now if the status shows no snapshots, or a new repository would look empty for a day."""
        if self.status(name).get("snapshotCount") == 0:
            self._timers.set(name, now)

    def _measure(self, name: str, status: Json) -> None:
        if checked := _checked(status):
            self._metrics.check_ended(name, succeeded=not status.get("damage"), at=checked)
        if "ready" in status:
            self._metrics.repository(
                name,
                ready=bool(status["ready"]),
                snapshots=status.get("snapshotCount"),
                size=status.get("totalSize"),
                deduplicated=status.get("deduplicatedSize"),
            )


def _first_stats(body: Json, now: datetime) -> datetime:
    """The chart creates a repository just after its object. A failed Job would stay, like a fault."""
    meta = body["metadata"]
    if (meta.get("labels") or {}).get("app.kubernetes.io/managed-by") != "Helm":
        return now
    return min(max(now, datetime.fromisoformat(meta["creationTimestamp"]) + _INIT_TIME), now + _INIT_TIME)


def _checked(status: Json) -> datetime | None:
    """When a check last came to a verdict."""
    times = (status.get(name) for name in ("lastCheck", "lastDamage"))
    return max((datetime.fromisoformat(one) for one in times if one), default=None)
