"""Publish what is protected and what needs attention: as Events, status, metrics and messages."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import replace
from datetime import datetime, timedelta
from functools import partial
from typing import NamedTuple

from hasteward.app.output.document import stamp
from hasteward.domain.cluster import ClusterRef
from hasteward.ports.context import Reporter
from hasteward.ports.discovery import ClusterObject, FoundCluster, annotated_time
from hasteward.ports.kubernetes import Json, Kubernetes
from hasteward_monitoring.notifications import notice_part, reason_part
from hasteward_monitoring.scheduling.attention import (
    ABANDONED,
    FAILOVER_OFF,
    GAP,
    HEALTH,
    INTERRUPTED,
    RECOVERY,
    REFUSED,
    SPACE,
    Reason,
    breaks_promise,
    promise_of,
)
from hasteward_monitoring.scheduling.evidence import Promised
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_monitoring.scheduling.possible_loss import possible_loss
from hasteward_monitoring.scheduling.promise import PATIENCE, POLICY, STATUS
from hasteward_monitoring.scheduling.saved_logs import logs_until
from hasteward_monitoring.scheduling.tasks import Subject, TaskKind
from hasteward_operator.clusters import ManagedCluster
from hasteward_operator.outcomes import (
    EventText,
    camel_case,
    with_hint,
)
from hasteward_operator.policies.facts import SHOW_POLICIES
from hasteward_operator.policies.kinds import POLICIES
from hasteward_operator.policies.records import (
    ANNOTATION,
    LAST_SUCCESS_ANNOTATIONS,
    Records,
    annotation_of,
)
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.publishing.events import EventWriter
from hasteward_operator.publishing.health import HealthAnnouncer
from hasteward_operator.publishing.messenger import Messenger
from hasteward_operator.publishing.statuses import policy_status, write_status
from hasteward_operator.publishing.tasks import TaskAnnouncer
from hasteward_operator.publishing.uncovered_clusters import NOTIFIED_FIELD, UncoveredClusters
from hasteward_operator.publishing.writer import StatusWriter
from hasteward_operator.roster import Roster
from hasteward_operator.task_commands import TaskCommands

#: Events expire after an hour, so the Events about lasting problems are repeated
_EVENT_INTERVAL = timedelta(minutes=50)
_EVENTS_BY_TOPIC = {
    POLICY: "ProtectionLost",
    STATUS: "StatusNotWritten",
    GAP: "BackupGap",
    SPACE: "NearlyFull",
    RECOVERY: "RecoveryLost",
}
_EVENTS_BY_CODE = {
    FAILOVER_OFF: "FailoverOff",
    INTERRUPTED: "RepairInterrupted",
    REFUSED: "RepairNeedsDecision",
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
    if reason.code in _EVENTS_BY_CODE:
        return EventText(
            _EVENTS_BY_CODE[reason.code],
            reason.text + suggested_command,
            warning=True,
        )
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

    `health` publishes triages and decisions about repairs, and `tasks` the runs. All use the same `writer`.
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
        self._metrics = metrics
        self.at_once = at_once
        self._messenger = messenger
        self.writer = StatusWriter(api, events, reporter, at_once)
        self.health = HealthAnnouncer(self.writer, requests, metrics)
        self.tasks = TaskAnnouncer(self.writer, requests, metrics, messenger)
        #: the managed clusters at the last `update_clusters`, to notice which have gone
        self._known: frozenset[ClusterRef] = frozenset()
        #: the problems already published, so that none is repeated: of the clusters' policies, and all others
        self._policy_problems: set[tuple[ClusterRef, str]] = set()
        self._problems: set[str] = set()
        #: the records of each cluster as they are written or about to be, and the version of the object then
        self._recorded: dict[ClusterRef, tuple[str, str]] = {}
        #: why each subject needs attention; the subject "" is the operator itself
        self._reasons: dict[Subject, dict[tuple[str, ...], _PublishedReason]] = {}
        self._roster = Roster()
        self._uncovered = UncoveredClusters()
        #: each BackupPolicy by name, with the reason why it is invalid or ""
        self._policies: Mapping[str, tuple[Json, str]] = {}
        self._managed: Mapping[ClusterRef, ManagedCluster] = {}
        #: the engines whose clusters cannot be listed, each with its error
        self._unlisted: list[Json] = []
        self._policies_changed = False
        # Start the metric that shows how long ago the leader has last made progress.
        metrics.stepped()

    # -- clusters ----------------------------------------------------------------------------------------

    def adopted(self, managed: ManagedCluster, since: datetime) -> None:
        """Annotate a cluster's object as managed since `since`, unless it already has these annotations.

        The next leader needs that time to determine which scheduled tasks were missed.
        """
        if managed.since is None or managed.found.annotations.get(f"{PREFIX}managed") != "true":
            changes = {"managed": "true", "managed-since": stamp(since.replace(microsecond=0))}
            self.writer.annotate(managed.found, changes)

    def released(self, discovered: FoundCluster) -> None:
        """Annotate an excluded cluster as unmanaged, so that losing its policy raises no alarm."""
        self.writer.annotate(discovered, {"managed": "false", ANNOTATION: None})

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
            self.writer.cluster_event(managed[cluster], EventText("PolicyProblem", text, warning=True))
        for text in sorted(set(problems) - self._problems):
            self.writer.problem(text)
        self._policy_problems = policy_problems
        self._problems = set(problems)

    def _forget_cluster(self, cluster: ClusterRef) -> None:
        """Drop the metrics, pending annotations and state of a cluster that is no longer managed."""
        self._metrics.forget(cluster)
        self._recorded.pop(cluster, None)
        for part in (self.writer, self.health, self.tasks):
            part.forget(cluster)

    def update_policies(
        self,
        policies: Mapping[str, tuple[Json, str]],
        managed: Mapping[ClusterRef, ManagedCluster],
        unlisted: Mapping[str, str],
        roster: Roster,
    ) -> None:
        """Set the BackupPolicies, whose status is updated by the next `flush`.

        `policies` has each object by name, with the reason why it is invalid or "". `unlisted` says for each
        failing engine why its clusters cannot be listed. `roster` knows the clusters that are missing.
        """
        self._policies = policies
        self._roster = roster
        self._managed = managed
        self._policies_changed = True
        self._unlisted = [{"engine": engine, "message": why} for engine, why in unlisted.items()]

    def policy_object(self, name: str) -> ClusterObject | None:
        """Return the object of a BackupPolicy, for Events."""
        if name not in self._policies:
            return None
        body, _ = self._policies[name]
        return ClusterObject(POLICIES, "", name, str(body["metadata"].get("uid") or ""))

    def update_uncovered(self, uncovered: Iterable[FoundCluster], now: datetime) -> None:
        """Notify once about each cluster that has no policy. Call this after `update_policies`."""
        text = f"it has no BackupPolicy; set its annotation {PREFIX}policy, or {PREFIX}exclude=true"
        policies = [body for body, _ in self._policies.values()]
        for discovered in self._uncovered.new(uncovered, policies, now):
            cluster = discovered.cluster
            write_event = partial(
                self.writer.event, cluster, discovered.declared_by, EventText("NotCovered", text)
            )
            self.writer.later("uncovered", cluster, write_event)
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
        # The problems of a missing cluster whose policy is not known are shown on every policy, as are the
        # operator's own (the subject "").
        for cluster, missing in self._roster.missing.items():
            subjects_with_reasons[missing.policy] |= self._reasons.keys() & {cluster}
        unseen = subjects_with_reasons[""] & self._roster.missing.keys() | self._reasons.keys() & {""}
        for name, (body, problem) in self._policies.items():
            reasons = []
            for subject in sorted(subjects_with_reasons[name] | unseen, key=str):
                for published in self._reasons[subject].values():
                    reasons.append((str(subject), published.reason))
            status = policy_status(body, cluster_counts[name], problem, now, reasons)
            status |= self._roster.status_of(name, body)
            if self._unlisted or "unlisted" in (body.get("status") or {}):
                status["unlisted"] = self._unlisted
            if notified_until := self._uncovered.notified_until:
                status[NOTIFIED_FIELD] = stamp(notified_until)
            self.writer.later("policy", name, partial(self._write_policy, body, status))

    def _write_policy(self, body: Json, status: Json) -> None:
        """Write the status of the BackupPolicy `body` if it has changed."""
        write_status(self._api, POLICIES, body, status)
        # the next status is compared with this one, even if the object has not been read again
        body["status"] = status

    # -- scheduled work and problems ---------------------------------------------------------------------

    def recorded(self, managed: ManagedCluster, records: Records, reasons: Collection[Reason]) -> None:
        """Store the state of a cluster's scheduled tasks (`records`) in an annotation, if it has changed.

        Also set the metric for an overdue backup, from the records' due times and errors, and from the
        `reasons` why the cluster needs attention, and the metrics for its saved data.
        """
        cluster = managed.found.cluster
        text = annotation_of(records, str(cluster))
        version = managed.found.declared_by.version if managed.found.declared_by else ""
        written, version_at_write = self._recorded.get(cluster, ("", None))
        is_write_pending = self.writer.is_pending(cluster, ANNOTATION)
        if version_at_write != version and not is_write_pending:
            # The object has changed since, so compare with the annotation that it has now.
            written = managed.found.annotations.get(PREFIX + ANNOTATION, "[]")
        self._recorded[cluster] = text, version
        if text != written:
            self.writer.annotate(managed.found, {ANNOTATION: text})
        self._metrics.backup_due(cluster, _backup_overdue_since(records, reasons))
        promised = [Promised(promise, record, next="") for promise, record in records.items()]
        self._metrics.set_times(cluster, logs_until=logs_until(promised))
        self._metrics.would_lose(cluster, possible_loss([*promised, *self.health.facts(managed)]))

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
            # Events are for scheduled work that was not done, low space, and repairs or what they have left.
            # `triaged` writes the Events about health.
            has_event = breaks_promise(reason) or reason.about == SPACE or reason.code in _EVENTS_BY_CODE
            if abs(now - last_event) >= _EVENT_INTERVAL and has_event:
                last_event = now
                write_event = partial(self.writer.event, subject, about, _event_for_reason(reason))
                self.writer.later(str(key), subject, write_event)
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
        accepted_gaps = (*accepted_in_policy, *self.tasks.accepted.get(subject, ()))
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
        elif subject in self._roster.missing:
            return {self._roster.missing[subject].policy}
        return {policy.policy for policy in policies if policy.active}

    def flush(self, now: datetime, proceed: Callable[[], bool]) -> list[Subject]:
        """Send the queued writes, a few at a time, at the end of a step of the controller.

        When `proceed` returns false, the rest stays queued. Return the clusters and repositories whose status
        write has begun or ceased to fail.
        """
        if self._policies_changed:
            self._policies_changed = False
            self._queue_policy_statuses(now)
        changed = self.writer.flush(now, proceed)
        self._metrics.stepped()
        return changed
