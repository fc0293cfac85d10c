"""Publish the start and the outcome of tasks."""

from __future__ import annotations

from collections import Counter
from dataclasses import replace
from datetime import UTC, datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.suggestion import Suggestion
from hasteward.ports.discovery import FoundCluster
from hasteward_commands.gap_output import gaps_of
from hasteward_monitoring.notifications import notice_part
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_monitoring.scheduling.promise import PromiseRecord
from hasteward_monitoring.scheduling.queue import Queue
from hasteward_monitoring.scheduling.tasks import Outcome, Purpose, Subject, Task, TaskKind
from hasteward_operator.clusters import ManagedCluster
from hasteward_operator.outcomes import (
    DAYS,
    RECENT,
    EventText,
    annotations_of,
    backup_days,
    event_of,
    failure_of,
    recent_backups,
    remaining_backups,
)
from hasteward_operator.policies.facts import open_gaps
from hasteward_operator.policies.kinds import location_of
from hasteward_operator.policies.records import (
    cluster_records,
)
from hasteward_operator.publishing.messenger import Messenger
from hasteward_operator.publishing.writer import StatusWriter
from hasteward_operator.repairs.attempts import has_succeeded
from hasteward_operator.repairs.refusals import has_given_way
from hasteward_operator.task_commands import TaskCommands


class TaskAnnouncer:
    """Publishes tasks as log, Events, metrics, annotations, pings and notices."""

    def __init__(
        self, writer: StatusWriter, requests: TaskCommands, metrics: Metrics, messenger: Messenger | None
    ) -> None:
        self._writer = writer
        self._requests = requests
        self._metrics = metrics
        self._messenger = messenger
        #: the databases that each cluster has dropped last, and the repository whose backup has found that
        self._dropped: dict[ClusterRef, tuple[str, str]] = {}
        #: the gaps of each cluster's last backup that are accepted in its repository, rather than closed
        self.accepted: dict[Subject, list[str]] = {}
        #: the recent backups of each cluster, and their days; its annotations may be older
        self._recent: dict[ClusterRef, tuple[str, str]] = {}
        #: the error of each cluster's last run that saved logs, or ""; its annotations may be older
        self._logs_errors: dict[ClusterRef, str] = {}

    def forget(self, cluster: ClusterRef) -> None:
        """Drop the state of a cluster that is no longer managed."""
        self.accepted.pop(cluster, None)
        for by_cluster in (self._dropped, self._recent, self._logs_errors):
            by_cluster.pop(cluster, None)

    def started(self, task: Task, managed: ManagedCluster | None) -> None:
        """Log the start of a task, and send its start ping."""
        about = task.cluster or task.repository
        self._writer.phase(str(task.kind), f"{about} ({task.name})")
        self._ping(task, managed, "/start")

    def ended(self, task: Task, outcome: Outcome, managed: ManagedCluster | None) -> None:
        """Publish the outcome of a task: as metrics, a ping and an Event.

        `managed` is None if the task is about a repository, or the cluster is no longer managed.
        """
        self._update_task_metrics(task, outcome, managed)
        # A backup that lacks data (a gap) is pinged as a failure, unless the user has accepted that.
        has_gap = managed and open_gaps(gaps_of(outcome.facts), managed.policy)
        self._ping(task, managed, "" if outcome.is_done and not has_gap else "/fail")
        if managed and task.kind is TaskKind.BACKUP:
            self.accepted[task.subject] = str(outcome.facts.get("accepted", "")).split()
        dropped = outcome.facts.get("dropped")
        if managed and dropped:
            self._notify_dropped(managed, str(dropped), task.repository)
        if task.kind in {TaskKind.RESTORE, TaskKind.PLAN}:
            return  # the Events are on the DatabaseRestore
        if task.kind is TaskKind.LOGS:
            if managed:
                self._announce_logs(task, outcome, managed)
            return
        discovered = managed.found if managed else None
        policy = managed.policy if managed else None
        event = event_of(task, outcome, self._requests.command(task, discovered, policy))
        self._writer.event(task.subject, discovered.declared_by if discovered else None, event)

    def _announce_logs(self, task: Task, outcome: Outcome, managed: ManagedCluster) -> None:
        """Write an Event if the saving of logs has begun to fail, or fails for another reason.

        It runs every few minutes, so successes and repeated failures get none. A break that the run itself
        has overcome leaves no broken promise to notify of, and gets a notice.
        """
        cluster = managed.found.cluster
        recorded = cluster_records(managed.found).get(task.promise, PromiseRecord())
        previous_error = self._logs_errors.get(cluster, recorded.error)
        code, text = failure_of(task, outcome)
        self._logs_errors[cluster] = "" if outcome.is_done else code
        if outcome.succeeded or code == previous_error:
            return
        # Tenants read the Event, and must not learn the names of other tenants' databases.
        policy = replace(managed.policy, logs_may_contain=())
        command = self._requests.command(task, managed.found, policy)
        self._writer.cluster_event(managed, event_of(task, outcome, command))
        if outcome.is_done and self._messenger:
            show_status = Suggestion("get status", cluster.flags)
            part = notice_part(cluster, code, "the saved logs have a hole", text, show_status)
            self._messenger.notice(part, [policy.policy])

    def _notify_dropped(self, managed: ManagedCluster, names: str, repository: str) -> None:
        """Write an Event and notify that a backup to `repository` has found the databases `names` dropped."""
        cluster = managed.found.cluster
        reported_names, reporting_repository = self._dropped.get(cluster, ("", ""))
        if reported_names == names and reporting_repository != repository:
            return  # the backup to each repository finds the same
        self._dropped[cluster] = names, repository
        text = f"dropped since the last backup: {names}; older backups have the data until they are pruned"
        flags = f"{cluster.flags} --backups-path {location_of(repository)}"
        command = Suggestion("get backups", flags)
        self._writer.cluster_event(managed, EventText("DatabaseDropped", f"{text}   [{command}]"))
        if self._messenger:
            part = notice_part(cluster, "backup.dropped", "a database was dropped", text, command)
            self._messenger.notice(part, [managed.policy.policy])

    def succeeded(self, task: Task, outcome: Outcome, managed: ManagedCluster) -> None:
        """Annotate a cluster with the time of a successful task, and add a backup to its recent backups."""
        changes = annotations_of(task, outcome, managed.policy)
        cluster = managed.found.cluster
        if task.kind is TaskKind.BACKUP and outcome.facts.get("snapshot"):
            recent, days = self._backup_history(managed.found)
            day = outcome.begun.astimezone(UTC).date()
            self._recent[cluster] = recent_backups(recent, task, outcome), backup_days(days, day)
            changes[RECENT], changes[DAYS] = self._recent[cluster]
        if changes:
            self._writer.annotate(managed.found, changes)

    def vanished(self, managed: ManagedCluster, repository: str, before: datetime) -> None:
        """Remove vanished backups from a cluster's annotations: all in `repository` older than `before`."""
        recent, days = self._backup_history(managed.found)
        recent = remaining_backups(recent, repository, before)
        if not recent:
            days = ""
        self._recent[managed.found.cluster] = recent, days
        self._writer.annotate(managed.found, {RECENT: recent or None, DAYS: days or None})

    def _backup_history(self, discovered: FoundCluster) -> tuple[str, str]:
        """Return the values of the annotations that list a cluster's recent backups and their days.

        The values that this leader has set last are preferred, because the object may not show them yet.
        """
        if discovered.cluster in self._recent:
            return self._recent[discovered.cluster]
        return discovered.annotation(RECENT), discovered.annotation(DAYS)

    def _update_task_metrics(self, task: Task, outcome: Outcome, managed: ManagedCluster | None) -> None:
        """Count an ended task, and update its cluster's metrics for that kind of task."""
        succeeded = has_succeeded(task.memo, outcome)
        ended = outcome.ended
        cluster = managed.found.cluster if managed else None
        self._metrics.task_ended(task.kind, succeeded=succeeded)
        if cluster is None:
            return
        if task.kind is TaskKind.BACKUP:
            self._metrics.backup_ended(
                cluster,
                task.repository,
                succeeded=succeeded,
                at=ended,
                seconds=(ended - outcome.begun).total_seconds(),
                size=outcome.facts.get("size"),
            )
            self._metrics.set_times(cluster, proven=ended if outcome.is_done else None)
        elif task.kind is TaskKind.NATIVE and succeeded:
            self._metrics.set_times(cluster, native=ended)
        elif task.kind is TaskKind.VERIFY:
            self._metrics.verify_ended(cluster, succeeded=succeeded, at=ended)
        elif task.kind is TaskKind.NATIVE_VERIFY:
            self._metrics.native_verify_ended(cluster, succeeded=succeeded, at=ended)
        elif (
            task.kind is TaskKind.REPAIR
            and task.purpose is not Purpose.UNPAUSE
            and not has_given_way(outcome)
        ):
            self._metrics.repair_ended(cluster, succeeded=succeeded, at=ended)

    def update_queue(self, queue: Queue) -> None:
        """Publish the number of waiting and running tasks."""
        waiting = Counter(task.kind for task in queue.waiting)
        running = Counter(task.kind for task in queue.running)
        self._metrics.queue(waiting, running, since=queue.oldest)

    def _ping(self, task: Task, managed: ManagedCluster | None, suffix: str) -> None:
        """Report a scheduled backup to the external monitoring service. Other tasks are ignored.

        `suffix` is appended to the URL: ``/start`` at the start, "" for success, or ``/fail``.
        """
        if self._messenger and managed:
            self._messenger.backup(task, managed.policy.policy, suffix)
