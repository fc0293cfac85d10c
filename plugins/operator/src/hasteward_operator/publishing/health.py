"""Publish the health of clusters, and what the operator does about it."""

from __future__ import annotations

import shlex
from collections import Counter
from datetime import datetime

from hasteward.app.execution import Finished
from hasteward.app.output.document import stamp
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.report import Health
from hasteward.domain.suggestion import with_flags
from hasteward_commands.status.leftovers import DeadRuns
from hasteward_commands.status.point_in_time import RecoveryCheck, recovery_of_listed, wanted_by
from hasteward_commands.triage.state import TriageState, state_and_reason
from hasteward_monitoring.scheduling.evidence import Fact, Triaged
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_monitoring.scheduling.tasks import Task
from hasteward_operator.clusters import ManagedCluster
from hasteward_operator.outcomes import (
    EventText,
    triage_report,
)
from hasteward_operator.policies import refused_repairs
from hasteward_operator.publishing.writer import StatusWriter
from hasteward_operator.repairs.refusals import Refusal
from hasteward_operator.task_commands import TaskCommands

_TRIAGE_EVENTS = {
    TriageState.HEALTHY: "Healthy",
    TriageState.CHANGING: "Changing",
    TriageState.UNHEALTHY: "Unhealthy",
    TriageState.SPLIT_BRAIN: "SplitBrain",
    TriageState.UNKNOWN: "Unknown",
}
_MAX_TRIAGE_REASON = 1000


class HealthAnnouncer:
    """Publishes the results of triages, what dead runs have left, and whether a repair starts."""

    def __init__(self, writer: StatusWriter, requests: TaskCommands, metrics: Metrics) -> None:
        self._writer = writer
        self._requests = requests
        self._metrics = metrics
        #: the last triage result of each cluster, and its reason; the annotations may be older
        self._triage_results: dict[ClusterRef, tuple[str, str]] = {}
        self._health_changed: set[ClusterRef] = set()
        #: why unhealthy clusters are not repaired
        self._not_repaired: dict[ClusterRef, str] = {}
        #: why each cluster's repair needs a person, as the value of its annotation, which may be older
        self._refusals: dict[ClusterRef, str] = {}
        #: what dead runs have left on each cluster; its annotations may be older
        self._dead_runs: dict[ClusterRef, list[Fact]] = {}
        #: the last check of each cluster's point-in-time recovery; its annotations may be older
        self._recovery: dict[ClusterRef, RecoveryCheck] = {}

    def forget(self, cluster: ClusterRef) -> None:
        """Drop the state of a cluster that is no longer managed."""
        for by_cluster in (
            self._triage_results,
            self._not_repaired,
            self._refusals,
            self._dead_runs,
            self._recovery,
        ):
            by_cluster.pop(cluster, None)

    def facts(self, managed: ManagedCluster) -> list[Fact]:
        """Return what is known of a cluster's health, repairs, dead runs and point-in-time recovery."""
        refusals = refused_repairs.refusal_facts(managed.found, managed.policy, self._last_refusal(managed))
        return [
            *self._triage_facts(managed),
            *refusals,
            *self._dead_run_facts(managed),
            *self._recovery_facts(managed),
        ]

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
            self._writer.cluster_event(managed, EventText(_TRIAGE_EVENTS[state], message, warning=is_alert))
        changes = {"last-triage": stamp(now.replace(microsecond=0)), "last-triage-result": str(state)}
        findings = {
            "last-triage-reason": reason or None,
            "last-triage-report": triage_report(finished.data),
        }
        self._writer.annotate(managed.found, changes | findings)

    def _triage_facts(self, managed: ManagedCluster) -> list[Triaged]:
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
        if (latest, latest.archive) != (earlier, earlier.archive):
            self._health_changed.add(cluster)
        if latest != RecoveryCheck.published(managed.found):
            self._writer.annotate(managed.found, latest.annotations)

    def _recovery_facts(self, managed: ManagedCluster) -> tuple[Fact, ...]:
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
        has_changed = facts != self._dead_run_facts(managed)
        self._dead_runs[cluster] = facts
        if has_changed:
            self._health_changed.add(cluster)
        if has_changed or dead_runs != DeadRuns.published(managed.found):
            self._writer.annotate(managed.found, dead_runs.annotations)

    def _dead_run_facts(self, managed: ManagedCluster) -> list[Fact]:
        """Return what killed runs have left on a cluster, such as an unfinished repair.

        Until this leader has read the journal and the Leases, the previous leader's annotations are used.
        """
        cluster = managed.found.cluster
        if cluster in self._dead_runs:
            return self._dead_runs[cluster]
        return DeadRuns.published(managed.found).facts(managed.found, cluster.flags)

    def changed(self) -> set[ClusterRef]:
        """Return the clusters whose health, dead runs or recovery have changed since the last call."""
        clusters = self._health_changed
        self._health_changed = set()
        return clusters

    def _last_triage(self, managed: ManagedCluster) -> tuple[str, str]:
        """Return the state and reason of the last triage: from memory, or else from the annotations."""
        discovered = managed.found
        written = discovered.annotation("last-triage-result"), discovered.annotation("last-triage-reason")
        return self._triage_results.get(discovered.cluster, written)

    def update_refusal(self, managed: ManagedCluster, refusal: Refusal | None) -> None:
        """Record why a cluster's repair needs a person, or with None that it does not."""
        cluster = managed.found.cluster
        annotation = refused_repairs.annotation_of(refusal.text, refusal.hint) if refusal else ""
        has_changed = annotation != self._last_refusal(managed)
        self._refusals[cluster] = annotation
        if has_changed:
            self._health_changed.add(cluster)
        if has_changed or annotation != managed.found.annotation(refused_repairs.ANNOTATION):
            self._writer.annotate(managed.found, {refused_repairs.ANNOTATION: annotation or None})

    def _last_refusal(self, managed: ManagedCluster) -> str:
        return self._refusals.get(managed.found.cluster, managed.found.annotation(refused_repairs.ANNOTATION))

    def repairing(
        self, task: Task, managed: ManagedCluster, reason: str, *, is_recheck: bool = False
    ) -> None:
        """Write the Event that announces a repair, with its reason and its command line.

        With `is_recheck`, the repair was refused before, and will be again unless the evidence has changed.
        """
        command = shlex.join(self._requests.command(task, managed.found, managed.policy))
        if is_recheck:
            text = f"{reason}; reading the evidence again, and repairing only if it no longer needs a person"
            self._writer.cluster_event(managed, EventText("Rechecking", f"{text}   [{command}]"))
            return
        self._not_repaired.pop(managed.found.cluster, None)
        self._writer.cluster_event(managed, EventText("Repairing", f"{reason}   [{command}]"))

    def not_repairing(self, managed: ManagedCluster, reason: str) -> None:
        """Write an Event about why an unhealthy cluster is not repaired yet, if the reason has changed.

        `reason` is "" if the cluster is healthy.
        """
        cluster = managed.found.cluster
        if reason and reason != self._not_repaired.get(cluster):
            command = with_flags(managed.request.command("repair"), dry_run=True)
            self._writer.cluster_event(managed, EventText("NotRepairedYet", f"{reason}   [{command}]"))
        self._not_repaired[cluster] = reason
