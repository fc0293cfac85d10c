"""Update the status of the BackupRepositories."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable
from datetime import datetime, timedelta

from hasteward.adapters.location import command_for
from hasteward.app.output.document import stamp
from hasteward.domain.errors import ExitCode
from hasteward.ports.discovery import ClusterObject
from hasteward.ports.kubernetes import ApiNotFound, Json, Kubernetes
from hasteward_commands.init.creation_record import ACCEPTED_ID
from hasteward_monitoring.scheduling.attention import DAMAGED
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_monitoring.scheduling.promise import WRITING_KINDS
from hasteward_monitoring.scheduling.tasks import Outcome, Task, TaskKind
from hasteward_monitoring.scheduling.timers import Timers
from hasteward_operator.outcomes import failure_of, number_in
from hasteward_operator.policies.kinds import REPOSITORIES, location_of
from hasteward_operator.policies.rules import PREFIX, belongs_to
from hasteward_operator.publishing import statuses
from hasteward_operator.schedules.censuses import REPOSITORY_GONE_CODES

#: the error of a write that has run out of space
NO_ROOM = "restic.full"
#: a failed write is repeated at least daily; after this time, nothing writes there any more
_FULL_FOR = timedelta(days=2)
_MINUTE = timedelta(minutes=1)
_HOUR = timedelta(hours=1)
_DAY = timedelta(days=1)
#: the next STATS of a large repository waits this many times as long as the last STATS has taken
_PAUSE_FACTOR = 20
#: the time for an init Job to create a repository
_INIT_TIME = timedelta(minutes=1)


class Repositories:
    """Keeps the status of the BackupRepositories up to date.

    A STATS task is scheduled for each repository every hour, after it was created or changed, after its first
    backup, after a prune, and when space runs short. In between, new backups are added to the totals. What
    this leader has set in a status counts even if it could not be written.
    """

    def __init__(self, cached: Kubernetes, api: Kubernetes, metrics: Metrics, operator: str = "") -> None:
        """Read the BackupRepositories through `cached`, and write their status through `api`.

        `operator` is this operator's namespace. Repositories labelled for another operator are ignored.
        """
        self._operator_namespace = operator
        self._cached = cached
        self._api = api
        self._metrics = metrics
        self._bodies: dict[str, Json] = {}
        self._stats_timers: Timers[str] = Timers()
        self._last_stats_due: dict[str, datetime] = {}
        #: the fields of each status that this leader has set, and the repositories where they must be written
        self._own_fields: dict[str, Json] = {}
        self._changed: set[str] = set()

    @property
    def names(self) -> Collection[str]:
        """The names of all BackupRepositories."""
        return self._bodies.keys()

    def status(self, name: str) -> Json:
        """Return a BackupRepository's status, including unwritten changes; empty if it does not exist."""
        return (self._bodies.get(name, {}).get("status") or {}) | self._own_fields.get(name, {})

    def is_ready(self, name: str) -> bool:
        """Whether a run has opened the repository since its BackupRepository was last changed."""
        status = self.status(name)
        if not status.get("ready"):
            return False
        return bool(status.get("observedGeneration") == self._bodies[name]["metadata"].get("generation"))

    def object(self, name: str) -> ClusterObject | None:
        """Return the object of a BackupRepository, for Events."""
        body = self._bodies.get(name)
        return ClusterObject(REPOSITORIES, "", name, str(body["metadata"].get("uid") or "")) if body else None

    def restore(self, tasks: Iterable[Task]) -> None:
        """Take from `tasks` when each repository's last STATS task was due.

        Pass the history before the first `refresh`, so that a new leader continues the hourly schedule.
        """
        for task in tasks:
            if task.kind is TaskKind.STATS:
                self._last_stats_due[task.repository] = max(
                    task.due, self._last_stats_due.get(task.repository, task.due)
                )

    def refresh(self, now: datetime) -> list[str]:
        """Read all BackupRepositories, and return the names of the edited repositories.

        STATS is scheduled for each repository that is new or edited.
        """
        bodies = self._list_bodies()
        for name, old in tuple(self._bodies.items()):
            if name not in bodies or bodies[name]["metadata"].get("uid") != old["metadata"].get("uid"):
                self._forget(name)
        edited = []
        for name, body in bodies.items():
            before = self._bodies.get(name)
            status = body.get("status") or {}
            if before is None:
                is_status_current = status.get("observedGeneration") == body["metadata"].get("generation")
                last_stats = self._last_stats_due.get(name)
                next_stats = (
                    last_stats + _HOUR if last_stats and is_status_current else _first_stats_time(body, now)
                )
                self._stats_timers.set(name, next_stats)
                self._update_metrics(name, status)
            elif _is_edited(before, body):
                edited.append(name)
                self._stats_timers.set(name, _first_stats_time(body, now))
            unwritten_fields = self._own_fields.get(name, {}).keys() - status.keys()
            if unwritten_fields:
                self._changed.add(name)
        self._bodies = bodies
        return edited

    def _list_bodies(self) -> dict[str, Json]:
        """Return this operator's BackupRepositories by name; none if their CRD is not installed."""
        try:
            bodies = self._cached.list(REPOSITORIES, "")
        except ApiNotFound:
            return {}
        return {
            str(body["metadata"]["name"]): body
            for body in bodies
            if belongs_to(self._operator_namespace, body["metadata"].get("labels") or {})
        }

    def _forget(self, name: str) -> None:
        """Drop the state, timer and metrics of a BackupRepository that was deleted or replaced."""
        del self._bodies[name]
        self._own_fields.pop(name, None)
        self._stats_timers.cancel(name)
        self._metrics.forget_repository(name)

    def due(self, now: datetime) -> list[Task]:
        """Return the STATS tasks that are due, and schedule the next for an hour later."""
        tasks = []
        for name in self._stats_timers.expired(now):
            self._stats_timers.set(name, now + _HOUR)
            due = now
            last = self._last_stats_due.get(name)
            if last and now - _MINUTE < last < now + _HOUR:
                due = last + _MINUTE  # two tasks of the same minute would have the same name
            self._last_stats_due[name] = due
            tasks.append(Task(TaskKind.STATS, due, repository=name))
        return tasks

    def ended(self, task: Task, outcome: Outcome, now: datetime) -> None:
        """Update the status of a task's repository with what the outcome shows.

        An outcome that is already `published` comes from the history. Only the damage is taken from it, so
        that its backup is not counted twice.
        """
        name = task.target or task.repository
        if name not in self._bodies:
            return
        self._update_damage(task, outcome)
        if outcome.published:
            return
        if task.kind is TaskKind.STATS:
            self._record_stats(task, outcome, now)
        elif outcome.error in REPOSITORY_GONE_CODES or (task.kind is TaskKind.COPY and not outcome.is_done):
            # STATS tells whose backups are gone, and which repository of a copy has failed
            for suspect in filter(self.is_ready, (task.repository, task.target)):
                self._stats_timers.set(suspect, now)
        self._update_totals(name, task, outcome, now)
        space_problem = self._update_space(name, task, outcome, now)
        if outcome.is_done or _is_failure_of_repository(task, outcome):
            problem = space_problem if outcome.is_done else failure_of(task, outcome).message
            if outcome.error in REPOSITORY_GONE_CODES and "snapshotCount" in self.status(name):
                init_command = command_for(location_of(name), (), "init", "--force")
                problem += (
                    "; if it is lost, bring it back, or abandon its backups and start a new repository:"
                    f" {init_command}"
                )
            stats = outcome.facts if task.kind is TaskKind.STATS and outcome.succeeded else None
            body = self._bodies[name] | {"status": self.status(name)}
            self.update(name, statuses.repository_status(body, problem, now, stats))

    def update(self, name: str, fields: Json) -> None:
        """Set status fields in memory and mark them for writing, if the repository exists and they differ."""
        if name in self._bodies and not fields.items() <= self.status(name).items():
            self._own_fields[name] = self._own_fields.get(name, {}) | fields
            self._changed.add(name)
            self._update_metrics(name, self.status(name))

    def changed(self) -> list[str]:
        """Return the repositories whose status has changed since the last call, and must be written."""
        names = sorted(self._changed)
        self._changed = set()
        return names

    def write(self, name: str) -> None:
        """Write the status fields that this leader has set to the BackupRepository.

        Raises the Api* errors.
        """
        if name in self._own_fields:
            statuses.write_status(
                self._api, REPOSITORIES, {"metadata": {"name": name}}, self._own_fields[name]
            )

    def _record_stats(self, task: Task, outcome: Outcome, now: datetime) -> None:
        """Store the repository's id from a STATS task, so that later runs notice a replaced repository.

        After a slow STATS, the next is postponed, unless one is about to run anyway.
        """
        name = task.repository
        facts = outcome.facts
        self.restore([task])
        # A short password that happens to occur in the id is redacted from it. Such an id is useless.
        if re.fullmatch("[0-9a-f]{64}", str(facts.get("id"))):
            self.update(
                name, {"repositoryId": facts["id"], "locationDigest": facts.get("locationDigest", "")}
            )
        planned = self._stats_timers.get(name)
        pause = min(_PAUSE_FACTOR * (outcome.ended - outcome.begun), _DAY)
        if outcome.succeeded and pause > _HOUR and planned and planned > now + _INIT_TIME:
            self._stats_timers.set(name, now + pause)

    def _update_damage(self, task: Task, outcome: Outcome) -> None:
        """Set or clear ``damage`` in the status after a CHECK or a STATS task.

        A check that could not read the repository says nothing about damage. STATS reports the damage that is
        recorded in the repository, which includes the checks that a person has run.
        """
        name = task.repository
        facts = outcome.facts
        status = self.status(task.repository)
        if outcome.published:
            last_check = _last_check_time(status)
            if last_check and outcome.ended <= last_check:
                return
        if task.kind is TaskKind.CHECK and outcome.status in {ExitCode.OK, ExitCode.UNPROVEN}:
            damage = "" if outcome.succeeded else failure_of(task, outcome).message
            self.update(name, statuses.damage_status(damage, outcome.ended))
        elif task.kind is TaskKind.STATS and "damageFound" in facts:
            # Our own check may have failed to record the damage. Then only the next check can clear it.
            found_by_our_check = any(row.get("error") == DAMAGED for row in status.get("promises") or ())
            if facts["damageFound"] and not status.get("damage"):
                text = f"a check has found damage at {facts['damageFound']}"
                self.update(name, statuses.damage_status(text, outcome.ended))
            elif status.get("damage") and not facts["damageFound"] and not found_by_our_check:
                self.update(name, {"damage": ""})

    def _update_totals(self, name: str, task: Task, outcome: Outcome, now: datetime) -> None:
        """Add a backup or copy to the totals in the status, which avoids a STATS of the whole repository.

        After the first backup, one that restarts the logs, and after removals, a STATS is scheduled instead.
        """
        status = self.status(name)
        facts = outcome.facts
        wrote = outcome.is_done and task.kind in WRITING_KINDS
        if facts.get("removed") or facts.get("logsBackup") or (wrote and status.get("snapshotCount") == 0):
            self._stats_timers.set(name, now)
        elif wrote:
            # a Job of an earlier release reports only the size before compression
            growth_key = "added" if facts.get("stored") is None else "stored"
            added = {
                "snapshotCount": number_in(facts, "copied") if task.target else 1,
                "totalSize": number_in(facts, "size"),
                "deduplicatedSize": number_in(facts, growth_key),
            }
            self.update(name, {key: status[key] + more for key, more in added.items() if key in status})

    def _update_space(self, name: str, task: Task, outcome: Outcome, now: datetime) -> str:
        """Update ``shortage`` and ``lastFull`` in the status, and schedule STATS when space runs short.

        Return the problem while the repository is full, otherwise "". A successful read does not show that
        there is space: the repository counts as full until a write succeeds, the shortage ends, or
        `_FULL_FOR` passes.
        """
        status = self.status(name)
        facts = outcome.facts
        shortage = status.get("shortage", "")
        last_full = status.get("lastFull", "")
        has_just_filled = outcome.error == NO_ROOM and not last_full
        if not shortage and (facts.get("nearlyFull") or has_just_filled):
            self._stats_timers.set(name, now)
        if task.kind is TaskKind.STATS and outcome.succeeded:
            was_enlarged = shortage and not facts.get("shortage")
            if was_enlarged or (last_full and now - datetime.fromisoformat(last_full) > _FULL_FOR):
                last_full = ""
            if shortage := facts.get("shortage", ""):
                # Poll, because the operator is not notified when a volume is enlarged.
                self._stats_timers.set(name, now + _HOUR)
        if outcome.error == NO_ROOM or facts.get("free") == 0:
            last_full = stamp(outcome.ended)
        elif outcome.is_done and task.kind in WRITING_KINDS:
            last_full = ""
        fields = {"shortage": shortage, "lastFull": last_full}
        self.update(name, {key: text for key, text in fields.items() if text or key in status})
        return f"it is full: {shortage or 'the last write ran out of space'}" if last_full else ""

    def _update_metrics(self, name: str, status: Json) -> None:
        """Set a repository's metrics from its `status`: the last check, its readiness and its size."""
        if checked := _last_check_time(status):
            self._metrics.check_ended(name, succeeded=not status.get("damage"), at=checked)
        if "ready" in status:
            self._metrics.repository(
                name,
                ready=bool(status["ready"]),
                snapshots=status.get("snapshotCount"),
                size=status.get("totalSize"),
                deduplicated=status.get("deduplicatedSize"),
            )


def _is_failure_of_repository(task: Task, outcome: Outcome) -> bool:
    """Whether a task's failure shows that its repository is not ready."""
    if task.kind is TaskKind.STATS and outcome.status is not None:
        return True  # every error of STATS is about the repository, for example a missing Secret
    if outcome.error == NO_ROOM:
        return True
    # The other errors of a copy do not show which of its two repositories has failed.
    return outcome.is_repository_error and task.kind is not TaskKind.COPY


def _is_edited(before: Json, after: Json) -> bool:
    """Whether a BackupRepository's spec has changed, or a user has accepted another repository id."""
    old = before["metadata"]
    new = after["metadata"]
    if old.get("generation") != new.get("generation"):
        return True
    return (old.get("annotations") or {}).get(ACCEPTED_ID) != (new.get("annotations") or {}).get(ACCEPTED_ID)


def _first_stats_time(body: Json, now: datetime) -> datetime:
    """Return when to run STATS for a new or edited BackupRepository.

    Helm or an init Job creates the repository just after its object, so STATS waits in these cases.
    Otherwise it would leave a failed Job behind, which looks like a fault.
    """
    meta = body["metadata"]
    is_from_helm = (meta.get("labels") or {}).get("app.kubernetes.io/managed-by") == "Helm"
    has_init_job = f"{PREFIX}has-init-job" in (meta.get("annotations") or {})
    return now + _INIT_TIME if is_from_helm or has_init_job else now


def _last_check_time(status: Json) -> datetime | None:
    """Return when a check last found the repository intact or damaged; None if no check has."""
    times = (status.get(name) for name in ("lastCheck", "lastDamage"))
    return max((datetime.fromisoformat(time) for time in times if time), default=None)
