"""Publish the state of clusters and tasks: as annotations, Events, status, metrics, messages and log."""

from __future__ import annotations

import contextlib
import shlex
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import NamedTuple

from hasteward.app.execution import Finished
from hasteward.app.observing.notifications import notice_part, reason_part
from hasteward.app.output.document import stamp
from hasteward.app.output.gaps import gaps_of
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import PhaseStarted, StepDone, Warned
from hasteward.domain.report import Health
from hasteward.domain.suggestion import Suggestion, with_flags
from hasteward.ports.context import Reporter
from hasteward.ports.discovery import ClusterObject, FoundCluster, annotated_time
from hasteward.ports.kubernetes import ApiNotFound, Json, Kubernetes
from hasteward.scheduling.attention import (
    ABANDONED,
    FAILOVER_OFF,
    GAP,
    HEALTH,
    INTERRUPTED,
    RECOVERY,
    SPACE,
    Reason,
    breaks_promise,
    promise_of,
)
from hasteward.scheduling.evidence import Fact, Promised, Triaged
from hasteward.scheduling.metrics import Metrics
from hasteward.scheduling.promise import PATIENCE, POLICY, STATUS, PromiseRecord
from hasteward.scheduling.queue import Queue
from hasteward.scheduling.saved_logs import logs_until
from hasteward.scheduling.tasks import Outcome, Purpose, Subject, Task, TaskKind
from hasteward_commands.status.leftovers import DeadRuns
from hasteward_commands.status.point_in_time import RecoveryCheck, recovery_of_listed, wanted_by
from hasteward_commands.triage.state import TriageState, state_and_reason
from hasteward_operator.clusters import ManagedCluster
from hasteward_operator.outcomes import (
    DAYS,
    RECENT,
    EventText,
    annotations_of,
    backup_days,
    camel_case,
    event_of,
    failure_of,
    recent_backups,
    remaining_backups,
    triage_report,
    with_hint,
)
from hasteward_operator.policies.facts import SHOW_POLICIES, open_gaps
from hasteward_operator.policies.kinds import POLICIES, location_of
from hasteward_operator.policies.records import (
    ANNOTATION,
    LAST_SUCCESS_ANNOTATIONS,
    Records,
    annotation_of,
    cluster_records,
)
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.publishing.events import EventWriter
from hasteward_operator.publishing.messenger import Messenger
from hasteward_operator.publishing.outbox import Outbox, WriteFailure
from hasteward_operator.publishing.statuses import policy_status, write_status
from hasteward_operator.publishing.uncovered_clusters import NOTIFIED_FIELD, UncoveredClusters
from hasteward_operator.task_commands import TaskCommands

_TRIAGE_EVENTS = {
    TriageState.HEALTHY: "Healthy",
    TriageState.CHANGING: "Changing",
    TriageState.UNHEALTHY: "Unhealthy",
    TriageState.SPLIT_BRAIN: "SplitBrain",
    TriageState.UNKNOWN: "Unknown",
}
_MAX_TRIAGE_REASON = 1000
#: Events expire after an hour, so the Events about lasting problems are repeated
_EVENT_INTERVAL = timedelta(minutes=50)
_EVENTS_BY_TOPIC = {
    POLICY: "ProtectionLost",
    STATUS: "StatusNotWritten",
    GAP: "BackupGap",
    SPACE: "NearlyFull",
    RECOVERY: "RecoveryLost",
}
_DEAD_RUN_EVENTS = {
    FAILOVER_OFF: "FailoverOff",
    INTERRUPTED: "RepairInterrupted",
    ABANDONED: "ScratchClusterLeft",
}


class _PublishedReason(NamedTuple):
    """A reason why a subject needs attention, and when its Event was last written."""

    reason: Reason
    last_event: datetime


def _event_for_reason(reason: Reason) -> EventText:
    """Return the name and message of the Kubernetes warning Event for a cluster's or repository's problem.

    `reason.about` is the topic, such as free space or a kind of task; `reason.next` is the command to run.
    """
    suggested_command = f"   [{reason.next}]"
    if reason.code in _DEAD_RUN_EVENTS:
        # A killed run has left something behind, such as disabled failover.
        return EventText(_DEAD_RUN_EVENTS[reason.code], reason.text + suggested_command, warning=True)
    # A scheduled task that has not succeeded in time gets a name such as "BackupOverdue".
    name = _EVENTS_BY_TOPIC.get(reason.about, f"{camel_case(reason.about)}Overdue")
    message = with_hint(reason.text, reason.hint)
    if reason.about == SPACE:
        message += suggested_command
    return EventText(name, message, warning=True)


def _may_be_transient(reason: Reason, now: datetime) -> bool:
    """Whether a problem may pass by itself, so that no notification should be sent yet.

    That is so while a retry is pending, and for the time `PATIENCE` after something has become unknown.
    """
    is_unknown = reason.unread or reason.code == "health.unknown"
    return reason.retrying or (is_unknown and now < reason.since + PATIENCE)


def _backup_overdue_since(records: Records, reasons: Collection[Reason]) -> datetime | None:
    """Return the earliest time at which a failed or late backup was due; None if there is no such backup."""
    backup_kinds = (TaskKind.BACKUP, TaskKind.NATIVE)
    times = []
    for promise, record in records.items():
        if promise.kind in backup_kinds and record.error and record.due:
            times.append(record.due)
    for reason in reasons:
        if promise_of(reason) in backup_kinds and not reason.retrying:
            times.append(reason.since)
    return min(times, default=None)


class Announcer:
    """Publishes what the operator finds and does. No method raises.

    Objects are only written by `flush`, so that no task waits for a write. Events are written immediately,
    except the Events about lasting problems. Up to `at_once` writes are sent at the same time.
    """

    def __init__(
        self,
        api: Kubernetes,
        requests: TaskCommands,
        events: EventWriter,
        metrics: Metrics,
        reporter: Reporter,
        *,
        at_once: int = 8,
        messenger: Messenger | None = None,
    ) -> None:
        """Start with nothing published.

        `requests` builds the command lines that Events quote, and `reporter` is the operator's log. `at_once`
        limits the parallel writes. Without a `messenger`, no notifications or pings are sent.
        """
        self._api = api
        self._requests = requests
        self._events = events
        self._metrics = metrics
        self._reporter = reporter
        self.at_once = at_once
        self._messenger = messenger
        #: the managed clusters at the last `update_clusters`, to notice which have gone
        self._known: frozenset[ClusterRef] = frozenset()
        #: the problems already published, so that none is repeated: of the clusters' policies, and all others
        self._policy_problems: set[tuple[ClusterRef, str]] = set()
        self._problems: set[str] = set()
        #: the writes by their purpose and subject; the purpose ``status`` writes the subject's own object
        self._outbox: Outbox[tuple[str, Subject]] = Outbox(at_once)
        #: the annotations that are not written yet, without their prefix; None removes one
        self._pending_annotations: dict[ClusterRef, dict[str, str | None]] = {}
        #: the records of each cluster as they are written or about to be, and the version of the object then
        self._recorded: dict[ClusterRef, tuple[str, str]] = {}
        #: why each subject needs attention; the subject "" is the operator itself
        self._reasons: dict[Subject, dict[tuple[str, ...], _PublishedReason]] = {}
        self._uncovered = UncoveredClusters()
        #: the databases that each cluster has dropped last, and the repository whose backup has found that
        self._dropped: dict[ClusterRef, tuple[str, str]] = {}
        #: the gaps of each cluster's last backup that are accepted in its repository, rather than closed
        self._accepted: dict[Subject, list[str]] = {}
        #: each BackupPolicy by name, with the reason why it is invalid or ""
        self._policies: Mapping[str, tuple[Json, str]] = {}
        self._managed: Mapping[ClusterRef, ManagedCluster] = {}
        #: the engines whose clusters cannot be listed, each with its error
        self._unlisted: list[Json] = []
        self._policies_changed = False
        #: the last triage result of each cluster, and its reason; the annotations may be older
        self._triage_results: dict[ClusterRef, tuple[str, str]] = {}
        self._health_changed: set[ClusterRef] = set()
        #: the recent backups of each cluster, and their days; its annotations may be older
        self._recent: dict[ClusterRef, tuple[str, str]] = {}
        #: why unhealthy clusters are not repaired
        self._not_repaired: dict[ClusterRef, str] = {}
        #: what dead runs have left on each cluster; its annotations may be older
        self._dead_runs: dict[ClusterRef, list[Fact]] = {}
        #: the last check of each cluster's point-in-time recovery; its annotations may be older
        self._recovery: dict[ClusterRef, RecoveryCheck] = {}
        #: the error of each cluster's last run that saved logs, or ""; its annotations may be older
        self._logs_errors: dict[ClusterRef, str] = {}
        # Start the metric that shows how long ago the leader has last made progress.
        metrics.stepped()

    # -- clusters ----------------------------------------------------------------------------------------

    def adopted(self, managed: ManagedCluster, since: datetime) -> None:
        """Annotate a cluster's object as managed since `since`, unless it already has these annotations.

        The next leader needs that time to determine which scheduled tasks were missed.
        """
        if managed.since is None or managed.found.annotations.get(f"{PREFIX}managed") != "true":
            changes = {"managed": "true", "managed-since": stamp(since.replace(microsecond=0))}
            self._annotate(managed.found, changes)

    def released(self, discovered: FoundCluster) -> None:
        """Annotate an excluded cluster as unmanaged, so that losing its policy raises no alarm."""
        self._annotate(discovered, {"managed": "false", ANNOTATION: None})

    def update_policy(self, managed: ManagedCluster) -> None:
        """Set a cluster's metrics from its annotations, when it is new or its policy has changed."""
        discovered = managed.found
        self._metrics.set_times(
            discovered.cluster,
            proven=annotated_time(discovered, LAST_SUCCESS_ANNOTATIONS[TaskKind.BACKUP]),
            native=annotated_time(discovered, LAST_SUCCESS_ANNOTATIONS[TaskKind.NATIVE]),
            verified=annotated_time(discovered, LAST_SUCCESS_ANNOTATIONS[TaskKind.VERIFY]),
            native_verified=annotated_time(discovered, LAST_SUCCESS_ANNOTATIONS[TaskKind.NATIVE_VERIFY]),
            repaired=annotated_time(discovered, LAST_SUCCESS_ANNOTATIONS[TaskKind.REPAIR]),
        )
        if not managed.policy.active:
            self._metrics.suspended(discovered.cluster)

    def update_clusters(
        self, managed: Mapping[ClusterRef, ManagedCluster], problems: Collection[str]
    ) -> None:
        """Forget removed clusters, and publish the number of managed clusters and each new problem.

        `managed` are all clusters that are managed now. A problem of a cluster's policy becomes an Event.
        `problems` are not about a single cluster, and are only logged.
        """
        for cluster in self._known - managed.keys():
            self._forget_cluster(cluster)
        self._known = frozenset(managed)
        clusters_per_engine = Counter(cluster.engine for cluster in managed if managed[cluster].policy.policy)
        for engine in self._requests.plugins.engines:
            self._metrics.managed(engine, clusters_per_engine[engine])

        policy_problems = set()
        for cluster, managed_cluster in managed.items():
            for text in managed_cluster.policy.problems:
                policy_problems.add((cluster, text))
        for cluster, text in sorted(policy_problems - self._policy_problems, key=str):
            self._cluster_event(managed[cluster], EventText("PolicyProblem", text, warning=True))
        for text in sorted(set(problems) - self._problems):
            #: The operator has a problem that concerns no single cluster.
            self.problem(text)
        self._policy_problems = policy_problems
        self._problems = set(problems)

    def _forget_cluster(self, cluster: ClusterRef) -> None:
        """Drop the metrics, pending annotations and state of a cluster that is no longer managed."""
        self._metrics.forget(cluster)
        self._dropped.pop(cluster, None)
        self._dead_runs.pop(cluster, None)
        self._accepted.pop(cluster, None)
        self._outbox.drop(("status", cluster))
        for by_cluster in (
            self._pending_annotations,
            self._recorded,
            self._not_repaired,
            self._triage_results,
            self._recent,
            self._recovery,
            self._logs_errors,
        ):
            by_cluster.pop(cluster, None)

    def update_policies(
        self,
        policies: Mapping[str, tuple[Json, str]],
        managed: Mapping[ClusterRef, ManagedCluster],
        unlisted: Mapping[str, str],
    ) -> None:
        """Set the BackupPolicies, whose status is updated by the next `flush`.

        `policies` has each object by name, with the reason why it is invalid or "". `unlisted` says for each
        failing engine why its clusters cannot be listed.
        """
        self._policies = policies
        self._managed = managed
        self._policies_changed = True
        self._unlisted = [{"engine": engine, "message": why} for engine, why in unlisted.items()]

    def update_uncovered(self, uncovered: Iterable[FoundCluster], now: datetime) -> None:
        """Notify once about each cluster that has no policy. Call this after `update_policies`."""
        text = f"it has no BackupPolicy; set its annotation {PREFIX}policy, or {PREFIX}exclude=true"
        policies = [body for body, _ in self._policies.values()]
        for discovered in self._uncovered.new(uncovered, policies, now):
            cluster = discovered.cluster
            write_event = partial(self.event, cluster, discovered.declared_by, EventText("NotCovered", text))
            self.write_later("uncovered", cluster, write_event)
            if self._messenger:
                notice = notice_part(cluster, "backup.uncovered", "no backup covers it", text, SHOW_POLICIES)
                self._messenger.notice(notice, policies=())

    def _queue_policy_statuses(self, now: datetime) -> None:
        """Queue the status of each BackupPolicy: its validity, number of clusters and their problems."""
        cluster_counts: Counter[str] = Counter()
        subjects_with_reasons: defaultdict[str, set[Subject]] = defaultdict(set)
        for cluster, managed in self._managed.items():
            policy = managed.policy
            cluster_counts[policy.policy] += 1
            if self._reasons:
                used = {cluster, *policy.repositories, *policy.copy_to}
                subjects_with_reasons[policy.policy] |= self._reasons.keys() & used
        # A cluster that the operator cannot see may have any policy. So its problems are shown on every
        # policy, as are the operator's own (the subject "").
        unmanaged = self._reasons.keys() - self._managed.keys()
        unseen = {subject for subject in unmanaged if subject == "" or isinstance(subject, ClusterRef)}
        for name, (body, problem) in self._policies.items():
            reasons = []
            for subject in sorted(subjects_with_reasons[name] | unseen, key=str):
                for published in self._reasons[subject].values():
                    reasons.append((str(subject), published.reason))
            status = policy_status(body, cluster_counts[name], problem, now, reasons)
            if self._unlisted or "unlisted" in (body.get("status") or {}):
                status["unlisted"] = self._unlisted
            if notified_until := self._uncovered.notified_until:
                status[NOTIFIED_FIELD] = stamp(notified_until)
            self._outbox.put(("policy", name), partial(self._write_policy, body, status))

    def _write_policy(self, body: Json, status: Json) -> None:
        """Write the status of the BackupPolicy `body` if it has changed."""
        write_status(self._api, POLICIES, body, status)
        # the next status is compared with this one, even if the object has not been read again
        body["status"] = status

    def triaged(self, managed: ManagedCluster, finished: Finished, now: datetime) -> None:
        """Publish a triage's result as metrics and annotations, and as an Event if the state has changed."""
        cluster = managed.found.cluster
        if finished.error is not None:
            state = TriageState.UNKNOWN
            reason = finished.error.message
            healths = Counter[str]()
        else:
            state, reason = state_and_reason(finished.data)
            healths = Counter(member.health for member in finished.data.members)
        previous_state, previous_reason = self._last_triage(managed)
        # A new pod may fail like the old one, so an alert ends only when the cluster is healthy.
        if state is TriageState.CHANGING and previous_state == TriageState.UNHEALTHY:
            state = TriageState.UNHEALTHY
        self._metrics.reconciled(cluster.engine, succeeded=finished.error is None)
        self._metrics.triaged(cluster, state, healthy=healths[Health.HEALTHY], total=healths.total(), at=now)
        reason = reason[:_MAX_TRIAGE_REASON]
        if (previous_state, previous_reason) != (state, reason):
            self._health_changed.add(cluster)
        self._triage_results[cluster] = str(state), reason
        is_first_and_healthy = not previous_state and state == TriageState.HEALTHY
        if state != previous_state and not is_first_and_healthy:
            message = f"{reason or 'every member is healthy'}   [{managed.request.command('triage')}]"
            is_alert = state not in {TriageState.HEALTHY, TriageState.CHANGING}
            self._cluster_event(managed, EventText(_TRIAGE_EVENTS[state], message, warning=is_alert))
        changes = {"last-triage": stamp(now.replace(microsecond=0)), "last-triage-result": str(state)}
        findings = {
            "last-triage-reason": reason or None,
            "last-triage-report": triage_report(finished.data),
        }
        self._annotate(managed.found, changes | findings)

    def health(self, managed: ManagedCluster) -> list[Triaged]:
        """Return the last triage result as a list of one fact.

        The list is empty if there is no result, or if no triages are scheduled and so it may be outdated.
        """
        state, reason = self._last_triage(managed)
        is_current = managed.policy.active and managed.policy.triage and state in _TRIAGE_EVENTS
        return [Triaged(state, reason, managed.found.cluster.flags)] if is_current else []

    def recovery_checked(self, managed: ManagedCluster, check: RecoveryCheck) -> None:
        """Record whether a cluster has point-in-time recovery, and update its annotation if that differs."""
        cluster = managed.found.cluster
        earlier = self._last_recovery_check(managed)
        # Once the user has declined it, a former archive is forgotten.
        latest = check if wanted_by(managed.found) is False else check.after(earlier)
        self._recovery[cluster] = latest
        if latest != earlier:
            self._health_changed.add(cluster)
        if latest != RecoveryCheck.published(managed.found):
            self._annotate(managed.found, latest.annotations)

    def recovery_facts(self, managed: ManagedCluster) -> tuple[Fact, ...]:
        """Return the last check of point-in-time recovery; nothing if no triage keeps it up to date."""
        if not (managed.policy.active and managed.policy.triage):
            return ()
        return recovery_of_listed(managed.found, self._last_recovery_check(managed))

    def _last_recovery_check(self, managed: ManagedCluster) -> RecoveryCheck:
        return self._recovery.get(managed.found.cluster) or RecoveryCheck.published(managed.found)

    def update_dead_runs(self, managed: ManagedCluster, dead_runs: DeadRuns) -> None:
        """Record what dead runs have left on a cluster, and update its annotations if they differ.

        A run that was killed can leave an unfinished repair, disabled failover or a scratch cluster.
        """
        cluster = managed.found.cluster
        facts = dead_runs.facts(managed.found, cluster.flags)
        has_changed = facts != self.dead_run_facts(managed)
        self._dead_runs[cluster] = facts
        if has_changed:
            self._health_changed.add(cluster)
        if has_changed or dead_runs != DeadRuns.published(managed.found):
            self._annotate(managed.found, dead_runs.annotations)

    def dead_run_facts(self, managed: ManagedCluster) -> list[Fact]:
        """Return what killed runs have left on a cluster, such as an unfinished repair.

        Until this leader has read the journal and the Leases, the previous leader's annotations are used.
        """
        cluster = managed.found.cluster
        if cluster in self._dead_runs:
            return self._dead_runs[cluster]
        return DeadRuns.published(managed.found).facts(managed.found, cluster.flags)

    def health_changed(self) -> set[ClusterRef]:
        """Return the clusters whose health, dead runs or recovery have changed since the last call."""
        clusters = self._health_changed
        self._health_changed = set()
        return clusters

    def _last_triage(self, managed: ManagedCluster) -> tuple[str, str]:
        """Return the state and reason of the last triage: from memory, or else from the annotations."""
        discovered = managed.found
        written = discovered.annotation("last-triage-result"), discovered.annotation("last-triage-reason")
        return self._triage_results.get(discovered.cluster, written)

    def repairing(self, task: Task, managed: ManagedCluster, reason: str) -> None:
        """Write the Event that announces a repair, with its reason and its command line."""
        self._not_repaired.pop(managed.found.cluster, None)
        command = shlex.join(self._requests.command(task, managed.found, managed.policy))
        self._cluster_event(managed, EventText("Repairing", f"{reason}   [{command}]"))

    def not_repairing(self, managed: ManagedCluster, reason: str) -> None:
        """Write an Event about why an unhealthy cluster is not repaired yet, if the reason has changed.

        `reason` is "" if the cluster is healthy.
        """
        cluster = managed.found.cluster
        if reason and reason != self._not_repaired.get(cluster):
            command = with_flags(managed.request.command("repair"), dry_run=True)
            self._cluster_event(managed, EventText("NotRepairedYet", f"{reason}   [{command}]"))
        self._not_repaired[cluster] = reason

    # -- scheduled work and problems ---------------------------------------------------------------------

    def recorded(self, managed: ManagedCluster, records: Records, reasons: Collection[Reason]) -> None:
        """Store the state of a cluster's scheduled tasks (`records`) in an annotation, if it has changed.

        Also set the metric for an overdue backup, from the records' due times and errors, and from the
        `reasons` why the cluster needs attention, and the metric for its saved logs.
        """
        cluster = managed.found.cluster
        text = annotation_of(records, str(cluster))
        version = managed.found.declared_by.version if managed.found.declared_by else ""
        written, version_at_write = self._recorded.get(cluster, ("", None))
        is_write_pending = ANNOTATION in self._pending_annotations.get(cluster, {})
        if version_at_write != version and not is_write_pending:
            # The object has changed since, so compare with the annotation that it has now.
            written = managed.found.annotations.get(PREFIX + ANNOTATION, "[]")
        self._recorded[cluster] = text, version
        if text != written:
            self._annotate(managed.found, {ANNOTATION: text})
        self._metrics.backup_due(cluster, _backup_overdue_since(records, reasons))
        promised = [Promised(promise, record, next="") for promise, record in records.items()]
        self._metrics.set_times(cluster, logs_until=logs_until(promised))

    def is_recorded(self, managed: ManagedCluster) -> bool:
        """Whether the cluster's annotation shows the state of its scheduled tasks as `recorded` last set it.

        If not, the write is still pending, or somebody has changed the annotation.
        """
        text, _ = self._recorded.get(managed.found.cluster, ("", ""))
        return text == managed.found.annotations.get(PREFIX + ANNOTATION, "[]")

    def judged(
        self, subject: Subject, about: ClusterObject | None, reasons: Iterable[Reason], now: datetime
    ) -> None:
        """Publish why a cluster or repository needs attention: as Events, status, metrics and messages.

        `reasons` replace the earlier reasons; a reason that persists keeps its start time. `about` is the
        subject's Kubernetes object, if it has one.
        """
        before = self._reasons.pop(subject, {})
        after = {}
        for reason in reasons:
            # Unreadable evidence stays the same reason, even if the text of the error changes.
            item = reason.summary if reason.unread else reason.item
            key: tuple[str, ...] = reason.about, reason.repository, reason.code, item
            # Events expire, so they are repeated at intervals. For a new reason, the Event is due at once.
            previous, last_event = before.get(key, _PublishedReason(reason, last_event=now - _EVENT_INTERVAL))
            # Events are for scheduled work that was not done, low space, and what killed runs have left.
            # `triaged` writes the Events about health.
            has_event = breaks_promise(reason) or reason.about == SPACE or reason.code in _DEAD_RUN_EVENTS
            if abs(now - last_event) >= _EVENT_INTERVAL and has_event:
                last_event = now
                write_event = partial(self.event, subject, about, _event_for_reason(reason))
                self._outbox.put((str(key), subject), write_event)
            since = min(previous.since, reason.since)
            after[key] = _PublishedReason(replace(reason, item=item, since=since), last_event)
        if after:
            self._reasons[subject] = after
        if before != after:
            self._policies_changed = True
        current = [published.reason for published in after.values()]
        self._metrics.judged(subject, current)
        if self._messenger and (before or after):
            self._notify(self._messenger, subject, current, now)

    def _notify(self, messenger: Messenger, subject: Subject, reasons: list[Reason], now: datetime) -> None:
        """Pass the current problems of a cluster or repository to the messenger, except transient ones.

        They go in two groups, each replacing its earlier list: the health of the database, and all other
        problems ("promises"), such as an overdue backup. A problem that is no longer listed counts as
        resolved.
        """
        managed = None if isinstance(subject, str) else self._managed.get(subject)
        policies = self.policies_of(subject)
        accepted_in_policy = managed.policy.accepted if managed else ()
        health = [reason for reason in reasons if reason.about == HEALTH]
        # a cluster whose health has become unknown must not be reported as recovered
        if not any(_may_be_transient(reason, now) for reason in health):
            messenger.update(subject, HEALTH, [reason_part(subject, reason) for reason in health], policies)
        others = (
            reason for reason in reasons if reason.about != HEALTH and not _may_be_transient(reason, now)
        )
        parts = [reason_part(subject, reason) for reason in others]
        # A gap (data missing from a backup) that the user has accepted must not be reported as fixed.
        accepted_gaps = (*accepted_in_policy, *self._accepted.get(subject, ()))
        messenger.update(subject, "promises", parts, policies, accepted=accepted_gaps)

    def policies_of(self, subject: Subject) -> set[str]:
        """Return the names of the active policies of a cluster, or of the clusters that use a repository.

        For "", the operator itself, return all policies.
        """
        if subject == "":
            return set(self._policies)
        policies = []
        if isinstance(subject, str):
            for managed in self._managed.values():
                if subject in managed.policy.repositories or subject in managed.policy.copy_to:
                    policies.append(managed.policy)
        elif subject in self._managed:
            policies.append(self._managed[subject].policy)
        return {policy.policy for policy in policies if policy.active}

    def _ping(self, task: Task, suffix: str) -> None:
        """Report a scheduled backup to the external monitoring service. Other tasks are ignored.

        `suffix` is appended to the URL: ``/start`` at the start, "" for success, or ``/fail``.
        """
        if not self._messenger or not task.cluster:
            return
        if managed := self._managed.get(task.cluster):
            self._messenger.backup(task, managed.policy.policy, suffix)

    def unwritten(self, subject: Subject) -> WriteFailure | None:
        """Return why a cluster's annotations or a repository's status cannot be written; None if they can."""
        return self._outbox.failures.get(("status", subject))

    # -- tasks -------------------------------------------------------------------------------------------

    def started(self, task: Task) -> None:
        """Log the start of a task, and send its start ping."""
        about = task.cluster or task.repository
        self._reporter.emit(PhaseStarted(str(task.kind), f"{about} ({task.name})"))
        self._ping(task, "/start")

    def ended(self, task: Task, outcome: Outcome, managed: ManagedCluster | None) -> None:
        """Publish the outcome of a task: as metrics, a ping and an Event.

        `managed` is None if the task is about a repository, or the cluster is no longer managed.
        """
        self._update_task_metrics(task, outcome, managed)
        # A backup that lacks data (a gap) is pinged as a failure, unless the user has accepted that.
        has_gap = managed and open_gaps(gaps_of(outcome.facts), managed.policy)
        self._ping(task, "" if outcome.is_done and not has_gap else "/fail")
        if managed and task.kind is TaskKind.BACKUP:
            self._accepted[task.subject] = str(outcome.facts.get("accepted", "")).split()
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
        self.event(task.subject, discovered.declared_by if discovered else None, event)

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
        self._cluster_event(managed, event_of(task, outcome, command))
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
        self._cluster_event(managed, EventText("DatabaseDropped", f"{text}   [{command}]"))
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
            self._annotate(managed.found, changes)

    def vanished(self, managed: ManagedCluster, repository: str, before: datetime) -> None:
        """Remove vanished backups from a cluster's annotations: all in `repository` older than `before`."""
        recent, days = self._backup_history(managed.found)
        recent = remaining_backups(recent, repository, before)
        if not recent:
            days = ""
        self._recent[managed.found.cluster] = recent, days
        self._annotate(managed.found, {RECENT: recent or None, DAYS: days or None})

    def _backup_history(self, discovered: FoundCluster) -> tuple[str, str]:
        """Return the values of the annotations that list a cluster's recent backups and their days.

        The values that this leader has set last are preferred, because the object may not show them yet.
        """
        if discovered.cluster in self._recent:
            return self._recent[discovered.cluster]
        return discovered.annotation(RECENT), discovered.annotation(DAYS)

    def _update_task_metrics(self, task: Task, outcome: Outcome, managed: ManagedCluster | None) -> None:
        """Count an ended task, and update its cluster's metrics for that kind of task."""
        succeeded = outcome.succeeded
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
        elif task.kind is TaskKind.REPAIR and task.purpose is not Purpose.UNPAUSE:
            self._metrics.repair_ended(cluster, succeeded=succeeded, at=ended)

    def update_queue(self, queue: Queue) -> None:
        """Publish the number of waiting and running tasks."""
        waiting = Counter(task.kind for task in queue.waiting)
        running = Counter(task.kind for task in queue.running)
        self._metrics.queue(waiting, running, since=queue.oldest)

    # -- writing -----------------------------------------------------------------------------------------

    def write_later(self, purpose: str, subject: Subject, act: Callable[[], None]) -> None:
        """Queue the API write `act`, which `flush` calls and retries until it raises no Api* error.

        A later write with the same purpose and subject replaces it.
        """
        self._outbox.put((purpose, subject), act)

    def flush(self, now: datetime, proceed: Callable[[], bool]) -> list[Subject]:
        """Send the queued writes, a few at a time, at the end of a step of the controller.

        When `proceed` returns false, the rest stays queued. Return the clusters and repositories whose status
        write has begun or ceased to fail.
        """
        if self._policies_changed:
            self._policies_changed = False
            self._queue_policy_statuses(now)
        changed = self._outbox.flush(now, proceed)
        for purpose, subject in changed:
            if failure := self._outbox.failures.get((purpose, subject)):
                self.problem(f"{subject}: {failure.message}")
        self._metrics.stepped()
        return [subject for purpose, subject in changed if purpose == "status"]

    def problem(self, text: str) -> None:
        """Log a problem that is not about a single cluster."""
        self._reporter.emit(Warned("operator.problem", text))

    def _cluster_event(self, managed: ManagedCluster, event: EventText) -> None:
        self.event(managed.found.cluster, managed.found.declared_by, event)

    def event(self, subject: Subject, about: ClusterObject | None, event: EventText) -> None:
        """Log an Event, and write it to the subject's Kubernetes object `about`, unless that is None."""
        text = f"{subject}: {event.message}"
        self._reporter.emit(Warned(event.reason, text) if event.warning else StepDone(event.reason, text))
        if about:
            self._events.record(about, event.reason, event.message, warning=event.warning)

    def _annotate(self, discovered: FoundCluster, changes: Mapping[str, str | None]) -> None:
        """Queue changes of a cluster's annotations. The names have no prefix; None removes an annotation."""
        if discovered.declared_by:
            self._pending_annotations.setdefault(discovered.cluster, {}).update(changes)
            self.write_later(
                "status",
                discovered.cluster,
                partial(self._write_annotations, discovered.cluster, discovered.declared_by),
            )

    def _write_annotations(self, cluster: ClusterRef, target: ClusterObject) -> None:
        """Write the queued annotations to a cluster's object. They stay queued if the request fails."""
        annotations = {
            PREFIX + name: text for name, text in self._pending_annotations.get(cluster, {}).items()
        }
        with contextlib.suppress(ApiNotFound):  # the cluster was deleted
            self._api.patch(
                target.resource, target.namespace, target.name, {"metadata": {"annotations": annotations}}
            )
        self._pending_annotations.pop(cluster, None)
