"""Update the status of the BackupRepositories."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from datetime import datetime, timedelta

from hasteward.adapters.restic.location import command_for
from hasteward.app.document import stamp
from hasteward.builtin.init.once import ACCEPTED_ID
from hasteward.builtin.operator import statuses
from hasteward.builtin.operator.censuses import GONE
from hasteward.builtin.operator.outcomes import failure_of, number_in
from hasteward.builtin.operator.policies.kinds import REPOSITORIES, location_of
from hasteward.builtin.operator.policies.rules import PREFIX, belongs_to
from hasteward.domain.errors import ExitCode
from hasteward.ports.discovery import ClusterObject
from hasteward.ports.kubernetes import ApiNotFound, Json, Kubernetes
from hasteward.scheduling.metrics import Metrics
from hasteward.scheduling.promise import WRITES
from hasteward.scheduling.tasks import Outcome, Task, TaskKind
from hasteward.scheduling.timers import Timers
from hasteward.scheduling.verdict import DAMAGED

#: the error of a write that has found no room
NO_ROOM = "restic.full"
#: a failed write is repeated at least daily; after this time, nothing writes there any more
_FULL_FOR = timedelta(days=2)
_MINUTE, _HOUR, _DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)
#: a large repository rests this many times as long as its STATS has taken
_REST = 20
_INIT_TIME = timedelta(minutes=1)


class Repositories:
    """Schedules a STATS task for each BackupRepository every hour, after it was created or changed, after
    its first backup, after a prune, and when space runs short. In between, new backups are added up.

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

    def is_ready(self, name: str) -> bool:
        """Whether a run has opened the repository since its BackupRepository was last changed."""
        status = self.status(name)
        if not status.get("ready"):
            return False
        return bool(status.get("observedGeneration") == self._bodies[name]["metadata"].get("generation"))

    def object(self, name: str) -> ClusterObject | None:
        """The object of a BackupRepository, for Events."""
        body = self._bodies.get(name)
        return ClusterObject(REPOSITORIES, "", name, str(body["metadata"].get("uid") or "")) if body else None

    def restore(self, tasks: Iterable[Task]) -> None:
        """Set which tasks were started before this process. Call this before the first `refresh`."""
        for task in tasks:
            if task.kind is TaskKind.STATS:
                self._last[task.repository] = max(task.due, self._last.get(task.repository, task.due))

    def refresh(self, now: datetime) -> list[str]:
        """Read all BackupRepositories. Returns the names of those that a person has edited."""
        edited = []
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
            if before is None:
                observed = (body.get("status") or {}).get("observedGeneration")
                last = self._last.get(name) if observed == body["metadata"].get("generation") else None
                self._timers.set(name, last + _HOUR if last else _first_stats(body, now))
                self._measure(name, body.get("status") or {})
            elif _is_edited(before, body):
                edited.append(name)
                self._timers.set(name, _first_stats(body, now))
            if self._own.get(name, {}).keys() - (body.get("status") or {}).keys():
                self._changed.add(name)
        self._bodies = bodies
        return edited

    def due(self, now: datetime) -> list[Task]:
        """The STATS tasks that are due."""
        tasks = []
        for name in self._timers.expired(now):
            self._timers.set(name, now + _HOUR)
            due, last = now, self._last.get(name)
            if last and now - _MINUTE < last < now + _HOUR:
                due = last + _MINUTE  # two tasks of the same minute would have the same name
            self._last[name] = due
            tasks.append(Task(TaskKind.STATS, due, repository=name))
        return tasks

    def ended(self, task: Task, outcome: Outcome, now: datetime) -> None:
        """Update the status of a task's repository with what the outcome shows."""
        name = task.target or task.repository
        if name not in self._bodies:
            return
        self._note_damage(task, outcome)
        if outcome.published:
            return
        if task.kind is TaskKind.STATS:
            self._note_stats(task, outcome, now)
        elif outcome.error in GONE or (task.kind is TaskKind.COPY and not outcome.is_done):
            # STATS tells whose backups are gone, and which repository of a copy has failed
            for suspect in filter(self.is_ready, (task.repository, task.target)):
                self._timers.set(suspect, now)
        self._count(name, task, outcome, now)
        full = self._note_space(name, task, outcome, now)
        # every error of STATS is about the repository, for example a missing Secret
        stats = task.kind is TaskKind.STATS and outcome.status is not None
        # the other errors of a copy do not tell which of its two repositories has failed
        failed = outcome.error == NO_ROOM or (outcome.is_repository_error and task.kind is not TaskKind.COPY)
        if outcome.is_done or stats or failed:
            problem = full if outcome.is_done else failure_of(task, outcome)[1]
            if outcome.error in GONE and "snapshotCount" in self.status(name):
                anew = command_for(location_of(name), (), "init", "--force")
                problem += f"; if it is lost, bring it back, or give up its backups and begin anew: {anew}"
            found = outcome.facts if task.kind is TaskKind.STATS and outcome.succeeded else None
            body = self._bodies[name] | {"status": self.status(name)}
            self.update(name, statuses.repository_status(body, problem, now, found))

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

    def _note_stats(self, task: Task, outcome: Outcome, now: datetime) -> None:
        """Record the repository's id, which every later run checks."""
        name, facts = task.repository, outcome.facts
        self.restore([task])
        # the id is incomplete if a short password occurs in it
        if re.fullmatch("[0-9a-f]{64}", str(facts.get("id"))):
            self.update(
                name, {"repositoryId": facts["id"], "locationDigest": facts.get("locationDigest", "")}
            )
        planned, rest = self._timers.get(name), min(_REST * (outcome.ended - outcome.begun), _DAY)
        if outcome.succeeded and rest > _HOUR and planned and planned > now + _INIT_TIME:
            self._timers.set(name, now + rest)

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

    def _count(self, name: str, task: Task, outcome: Outcome, now: datetime) -> None:
        """Add what a run has written, because STATS reads the whole repository."""
        status, facts = self.status(name), outcome.facts
        wrote = outcome.is_done and task.kind in WRITES
        if facts.get("removed") or (wrote and status.get("snapshotCount") == 0):
            self._timers.set(name, now)
        elif wrote:
            added = {
                "snapshotCount": number_in(facts, "copied") if task.target else 1,
                "totalSize": number_in(facts, "size"),
                "deduplicatedSize": number_in(facts, "added"),
            }
            self.update(name, {key: status[key] + more for key, more in added.items() if key in status})

    def _note_space(self, name: str, task: Task, outcome: Outcome, now: datetime) -> str:
        """Returns a text while the repository is full. That it can be read does not show that it has room."""
        status, facts = self.status(name), outcome.facts
        shortage, full = status.get("shortage", ""), status.get("lastFull", "")
        if not shortage and (facts.get("nearlyFull") or (outcome.error == NO_ROOM and not full)):
            self._timers.set(name, now)
        if task.kind is TaskKind.STATS and outcome.succeeded:
            enlarged = shortage and not facts.get("shortage")
            if enlarged or (full and now - datetime.fromisoformat(full) > _FULL_FOR):
                full = ""
            if shortage := facts.get("shortage", ""):
                # nobody tells the operator that a volume was enlarged
                self._timers.set(name, now + _HOUR)
        if outcome.error == NO_ROOM or facts.get("free") == 0:
            full = stamp(outcome.ended)
        elif outcome.is_done and task.kind in WRITES:
            full = ""
        fields = {"shortage": shortage, "lastFull": full}
        self.update(name, {key: text for key, text in fields.items() if text or key in status})
        return f"it is full: {shortage or 'the last write has found no room'}" if full else ""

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


def _is_edited(before: Json, after: Json) -> bool:
    """Whether its spec has changed, or another id was accepted."""
    old, new = before["metadata"], after["metadata"]
    if old.get("generation") != new.get("generation"):
        return True
    return (old.get("annotations") or {}).get(ACCEPTED_ID) != (new.get("annotations") or {}).get(ACCEPTED_ID)


def _first_stats(body: Json, now: datetime) -> datetime:
    """A deployment creates a repository just after its object. A failed Job would stay, like a fault."""
    meta = body["metadata"]
    by_helm = (meta.get("labels") or {}).get("app.kubernetes.io/managed-by") == "Helm"
    return now + _INIT_TIME if by_helm or f"{PREFIX}has-init-job" in (meta.get("annotations") or {}) else now


def _checked(status: Json) -> datetime | None:
    """When a check last came to a verdict."""
    times = (status.get(name) for name in ("lastCheck", "lastDamage"))
    return max((datetime.fromisoformat(one) for one in times if one), default=None)
