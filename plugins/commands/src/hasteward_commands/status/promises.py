"""Ask the plugins what is promised for the clusters, and whether it is kept."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from hasteward.app.execution import Execution
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.suggestion import Suggestion
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.request import Access
from hasteward_commands.status.reasons import first_start_time
from hasteward_monitoring.promises import BrokenData, ClusterPolicyData, Promises
from hasteward_monitoring.scheduling.evidence import Evidence, Obstacle, Scheduled


def _as_evidence(broken: BrokenData) -> Evidence:
    """Convert a broken promise to evidence, for a plugin that gives no evidence of its own."""
    cluster = broken.cluster
    subject = ClusterRef(cluster.engine, cluster.namespace, cluster.name) if cluster else broken.repository
    fact = Obstacle(
        about=broken.promise,
        code=broken.obstacle,
        summary=f"{broken.promise} is not kept",
        text=broken.message,
        next=Suggestion("doctor"),
        repository=broken.repository,
    )
    return Evidence(subject, (fact,))


def read_promises(run: Execution, access: Access, clusters: tuple[FoundCluster, ...]) -> Promises:
    """Ask all plugins what is scheduled ("promised") for the clusters and whether it was done.

    Raise InvalidInput if a cluster has a BackupPolicy, but the plugin that would judge it is missing: the
    status would otherwise look fine although nothing was checked.
    """
    for cluster in clusters:
        # A managed cluster that has lost its policy is a broken promise too.
        if cluster.annotation("policy") or cluster.annotation("managed") == "true":
            run.plugins.require("policies", f"judging the policy of {cluster.cluster}")
    return _merge(run.plugins.collect("promises", run=run, access=access, clusters=clusters))


def only_about(promises: Promises, selects: Callable[[ClusterRef], bool]) -> Promises:
    """Leave out the clusters that were not asked about. A plugin may know clusters that no longer exist."""
    evidence = [item for item in promises.evidence if isinstance(item.subject, str) or selects(item.subject)]
    broken = [
        row
        for row in promises.broken
        if not row.cluster or selects(ClusterRef(row.cluster.engine, row.cluster.namespace, row.cluster.name))
    ]
    return replace(promises, evidence=tuple(evidence), broken=tuple(broken))


def _merge(answers: Sequence[Promises]) -> Promises:
    """Merge the answers of several plugins. The first plugin that knows a cluster's policy describes it."""

    def policy_of(cluster: FoundCluster) -> ClusterPolicyData | None:
        for answer in answers:
            if policy := answer.policy_of(cluster):
                return policy
        return None

    broken: list[BrokenData] = []
    evidence: list[Evidence] = []
    if_published: list[Evidence] = []
    for answer in answers:
        broken += answer.broken
        evidence += answer.evidence or [_as_evidence(promise) for promise in answer.broken]
        if_published += answer.if_published
    unjudged = "; ".join(answer.unjudged for answer in answers if answer.unjudged)
    return Promises(policy_of, tuple(broken), unjudged, tuple(evidence), tuple(if_published))


def timetables(evidence: Sequence[Evidence]) -> Mapping[ClusterRef, ClusterPolicyData]:
    """Return the last and the next runs of each cluster whose backups are scheduled without a policy."""
    scheduled: dict[ClusterRef, list[Scheduled]] = defaultdict(list)
    for item in evidence:
        if isinstance(item.subject, ClusterRef):
            scheduled[item.subject] += (fact for fact in item.facts if isinstance(fact, Scheduled))
    if since := first_start_time(evidence):
        for facts in scheduled.values():
            facts[:] = (replace(fact, due=since) if fact.has_never_run else fact for fact in facts)
    return {
        cluster: _timetable(facts)
        for cluster, facts in scheduled.items()
        if any(fact.command == "backup" for fact in facts)
    }


def _timetable(facts: Sequence[Scheduled]) -> ClusterPolicyData:
    """Summarize the schedules of a cluster's jobs or crontab: its last successes and its next run.

    The result is a policy without a name, so that ``get status`` shows it in the same columns as a
    BackupPolicy.
    """

    def last_success(command: str) -> datetime | None:
        return max((fact.last for fact in facts if fact.last and fact.command == command), default=None)

    # Logs are saved every few minutes, and would always be next.
    upcoming = [(fact.due, fact.command) for fact in facts if fact.due and fact.command != "logs"]
    next_run, next_command = min(upcoming, default=(None, ""))
    return ClusterPolicyData(
        managed=True,
        last_backup=last_success("backup"),
        last_verified=last_success("verify"),
        last_native_verified=last_success("native-verify"),
        next_run=next_run,
        next_command=next_command,
    )
