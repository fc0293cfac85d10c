"""Gather the evidence on clusters and repositories from their Kubernetes objects, for ``get status``.

This works while the operator is down, and so can report that it is.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.app.output.results import ClusterData
from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Absent, Forbidden, Known, Reading, Unread
from hasteward.domain.suggestion import kubectl
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import ApiNotFound, Json, Kubernetes
from hasteward_monitoring.promises import BrokenData, Promises
from hasteward_monitoring.scheduling.attention import attention_reasons, breaks_promise, promise_of
from hasteward_monitoring.scheduling.evidence import Evidence, Fact, Obstacle, Scheduled, Uncovered
from hasteward_monitoring.scheduling.promise import (
    GRACE,
    MAINTENANCE_KINDS,
    POLICY,
    Deadline,
    Promise,
    PromiseRecord,
    TaskKind,
)
from hasteward_operator.policies import refused_repairs
from hasteward_operator.policies.effective_policy import policy_in_effect
from hasteward_operator.policies.facts import (
    SHOW_PODS,
    SHOW_POLICIES,
    cluster_facts,
    policy_facts,
    repository_facts,
    unlisted_engine_fact,
    unwritten_status_fact,
)
from hasteward_operator.policies.kinds import POLICIES, REPOSITORIES
from hasteward_operator.policies.missing_clusters import MissingCluster, unaccepted
from hasteward_operator.policies.records import (
    LAST_SUCCESS_ANNOTATIONS,
    awaits_first_backup,
    cluster_records,
    idle_records,
    records_of,
    triage_due,
)
from hasteward_operator.policies.scheduled_tasks import promises
from hasteward_operator.policies.summary import policies_for, policy_data

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import Access
    from hasteward_operator.policies.reading import Policies
    from hasteward_operator.policies.rules import ClusterPolicy


#: clusters with their active policies
_ActiveClusters = Sequence[tuple[FoundCluster, "ClusterPolicy"]]


def promises_of(run: Execution, access: Access, clusters: Sequence[FoundCluster]) -> Promises:
    """Report for ``get status`` whether the tasks that the clusters' policies schedule are done in time.

    This reads the BackupPolicies and BackupRepositories. If that fails, `unjudged` in the result says why.
    """
    policy_reading = policies_for(run, access, clusters)
    now = run.clock.now()
    why_unread = ""
    if isinstance(policy_reading, Unread):
        why_unread = policy_reading.reason
        run.recorder.detail(f"no policy is shown: {why_unread}")
    policies = policy_reading.value if isinstance(policy_reading, Known) else None
    status_reading = _read_repository_statuses(run.kubernetes(access)) if policies else None
    if isinstance(status_reading, Unread):
        why_unread = status_reading.reason
    statuses = status_reading.value if isinstance(status_reading, Known) else None

    active = _active_clusters(run, clusters, policies)
    evidence = list(_gather_evidence(active, policies, statuses, now))
    missing = policies.missing if policies else ()
    if isinstance(policy_reading, Absent):
        missing = _read_missing(run.kubernetes(access))
    listed = {cluster.cluster for cluster in clusters}
    evidence += [
        Evidence(entry.cluster, (entry.fact,))
        for entry in missing
        if entry.unseen or entry.cluster not in listed
    ]
    # It is normal that a tenant may not list the policies. The records on the clusters' objects then count.
    if why_unread and active and not isinstance(policy_reading, Forbidden):
        evidence.append(Evidence("", (_unread_policies(why_unread),)))
    return Promises(
        policy_of=lambda cluster: policy_data(cluster, policy_reading, now),
        broken=tuple(_broken_promises(evidence, now)),
        unjudged=why_unread,
        evidence=tuple(evidence),
        if_published=tuple(_triage_schedules(active, now)),
    )


def _read_missing(api: Kubernetes) -> tuple[MissingCluster, ...]:
    """Read the missing clusters although no listed cluster names a policy: the last one may have gone.

    Nothing suggests that there is an operator, so it is no problem if the BackupPolicies cannot be read.
    """
    try:
        return tuple(unaccepted(api.list(POLICIES, ""))) if api.may("list", POLICIES, "") else ()
    except HastewardError:
        return ()


def _active_clusters(
    run: Execution, clusters: Sequence[FoundCluster], policies: Policies | None
) -> _ActiveClusters:
    """Return the clusters that the operator should be working for, each with the policy in effect."""
    specs = policies.specs if policies else {}
    active = []
    for cluster in clusters:
        if not cluster.annotations:
            continue
        engine = run.plugins.engine(cluster.cluster.engine)
        policy = policy_in_effect(engine, cluster, specs)
        if policy and policy.active:
            active.append((cluster, policy))
    return active


def _unread_policies(why: str) -> Obstacle:
    """Return the fact that the BackupPolicies or the BackupRepositories could not be read."""
    return Obstacle(
        about=POLICY,
        code="policy.unread",
        summary="what is scheduled cannot be read",
        text=why,
        next=kubectl("get backuppolicies,backuprepositories"),
        unread=True,
    )


def _gather_evidence(
    active: _ActiveClusters, policies: Policies | None, statuses: Mapping[str, Json] | None, now: datetime
) -> Iterator[Evidence]:
    """Yield the evidence on each active cluster, and then on each repository that these clusters use.

    `statuses` has the status of each BackupRepository. `statuses` and `policies` are None if they were not
    read. Evidence with the subject "" is about the operator itself.
    """
    write_errors = policies.unwritten if policies else {}
    # The prune and check records of each used repository; they are reported once, not for each cluster.
    maintenance: dict[str, dict[Promise, PromiseRecord]] = {}
    for cluster, policy in active:
        records, facts = _records_and_policy_facts(cluster, policy, policies, statuses, now)
        for name in (*policy.repositories, *policy.copy_to):
            maintenance[name] = _pop_maintenance_records(records, name) | maintenance.get(name, {})
        facts += cluster_facts(cluster, policy, records)
        facts += refused_repairs.refusal_facts(
            cluster, policy, cluster.annotation(refused_repairs.ANNOTATION)
        )
        if write_error := write_errors.get(str(cluster.cluster)):
            facts.append(unwritten_status_fact(write_error))
        yield Evidence(cluster.cluster, tuple(facts))
        engine = cluster.cluster.engine
        list_error = policies.unlisted.get((policy.policy, engine)) if policies else None
        if list_error:
            yield Evidence("", (unlisted_engine_fact(engine, list_error),))
    for name, status in sorted((statuses or {}).items()):
        if name not in maintenance:
            continue
        facts = list(repository_facts(name, status, maintenance[name]))
        if name in write_errors:
            facts.append(unwritten_status_fact(write_errors[name], name))
        yield Evidence(name, tuple(facts))


def _records_and_policy_facts(
    cluster: FoundCluster,
    policy: ClusterPolicy,
    policies: Policies | None,
    statuses: Mapping[str, Json] | None,
    now: datetime,
) -> tuple[dict[Promise, PromiseRecord], list[Fact]]:
    """Return the records of a cluster's scheduled tasks, and the problems of its policy.

    `policies` is None if the BackupPolicies were not read. The schedules are then unknown, so only the
    records that an operator has written on the cluster's object count. `statuses` has the status of each
    BackupRepository.
    """
    records = cluster_records(cluster)
    facts: list[Fact] = []
    # A cluster that has lost its annotation ``policy`` can be judged without the BackupPolicies.
    if policies or not policy.policy:
        policy_created = policies.created.get(policy.policy) if policies else None
        since = _applies_since(cluster, policy_created)
        records = idle_records(records, policy) | _expected_records(
            cluster, policy, statuses or {}, since, now
        )
        facts += policy_facts(policy, statuses, now)
        if not policy.backup and not policy.gaps:
            facts.append(Uncovered(str(cluster.cluster), "its policy schedules no backup", SHOW_POLICIES))
    elif not records and _is_unattended(cluster, now):
        unattended = Obstacle(
            about=POLICY,
            code="policy.unread",
            summary="backups are unknown",
            text="no operator has taken it over",
            next=SHOW_PODS,
            unread=True,
        )
        facts.append(unattended)
    return records, facts


def _pop_maintenance_records(
    records: dict[Promise, PromiseRecord], repository: str
) -> dict[Promise, PromiseRecord]:
    """Remove and return the records of a repository's prunes and checks.

    They are reported once for the repository, and not for each cluster that uses it.
    """
    maintenance = [Promise(kind, repository) for kind in MAINTENANCE_KINDS]
    return {promise: records.pop(promise) for promise in maintenance if promise in records}


def _triage_schedules(active: _ActiveClusters, now: datetime) -> Iterator[Evidence]:
    """Yield the last and the next triage of each cluster, so that an outdated published result is noticed."""
    for cluster, policy in active:
        if due := triage_due(cluster, policy, now):
            last = annotated_time(cluster, "last-triage")
            fact = Scheduled("triage", repository="", last=last, due=due, next=SHOW_PODS)
            yield Evidence(cluster.cluster, (fact,))


def _broken_promises(all_evidence: Sequence[Evidence], now: datetime) -> Iterator[BrokenData]:
    """Yield a row of ``get status`` for each scheduled task or policy that is not carried out as promised."""
    for evidence in all_evidence:
        # A subject that is a string names a repository, or the operator itself.
        cluster = None if isinstance(evidence.subject, str) else ClusterData.of(evidence.subject)
        for reason in filter(breaks_promise, attention_reasons(evidence.facts, now)):
            yield BrokenData(cluster, reason.repository, promise_of(reason), reason.code, reason.text)


def _read_repository_statuses(api: Kubernetes) -> Reading[Mapping[str, Json]]:
    """Read the status of each BackupRepository, by name. Without the CRD, there are no repositories."""
    try:
        bodies = api.list(REPOSITORIES, "")
    except ApiNotFound:
        bodies = []
    except HastewardError as error:
        return Unread(error.message)
    statuses = {str(body["metadata"]["name"]): body.get("status") or {} for body in bodies}
    return Known(statuses, "the API server")


def _applies_since(cluster: FoundCluster, policy_created: datetime | None) -> datetime | None:
    """Return the earliest time from which the policy can have applied to the cluster; None if unknown.

    That is when the cluster existed, the policy existed, and the operator had taken the cluster over. No run
    can have been due before.
    """
    cluster_created = cluster.declared_by.created if cluster.declared_by else None
    times = (annotated_time(cluster, "managed-since"), cluster_created, policy_created)
    return max((time for time in times if time), default=None)


def _is_unattended(cluster: FoundCluster, now: datetime) -> bool:
    """Return whether no operator manages the cluster, although it has had time to take the cluster over."""
    if cluster.annotation("managed") == "true":
        return False
    since = _applies_since(cluster, policy_created=None)
    return since is not None and Deadline(since, GRACE).has_passed(now)


def _expected_records(
    cluster: FoundCluster,
    policy: ClusterPolicy,
    statuses: Mapping[str, Json],
    since: datetime | None,
    now: datetime,
) -> dict[Promise, PromiseRecord]:
    """Return a record for each task that the policy schedules, even if no operator has written one.

    A missing due time is calculated from the schedule and the last success, or else from `since`, when the
    policy began to apply. That way, runs are reported as late even if no operator has ever run.
    """
    annotated = cluster_records(cluster)
    records = {}
    for promise, schedule in promises(policy):
        status = statuses.get(promise.repository, {})
        # Prunes and checks are recorded on the BackupRepository, all other tasks on the cluster.
        stored = records_of(status.get("promises")) if promise.kind in MAINTENANCE_KINDS else annotated
        record = stored.get(promise, PromiseRecord())
        if not annotated and promise.kind in {TaskKind.BACKUP, TaskKind.NATIVE}:
            # Earlier releases wrote no records. Their backups must not be reported as missing.
            record = replace(record, stored_since=_last_success(promise.kind, cluster, status))
        if record.due is None and schedule and not awaits_first_backup(promise, cluster, policy, annotated):
            last = record.succeeded or _last_success(promise.kind, cluster, status) or since
            due = schedule.next(min(last, now)) if last else schedule.latest(now - GRACE)
            record = replace(record, due=due)
        records[promise] = record
    return records


def _last_success(kind: TaskKind, cluster: FoundCluster, repository_status: Json) -> datetime | None:
    """Return when a kind of task last succeeded, according to ``lastCheck`` or a ``last-*`` annotation.

    This is the fallback for objects of earlier releases, which wrote these times but no records.
    """
    if kind is TaskKind.CHECK and repository_status.get("lastCheck"):
        return datetime.fromisoformat(repository_status["lastCheck"])
    return (
        annotated_time(cluster, LAST_SUCCESS_ANNOTATIONS[kind]) if kind in LAST_SUCCESS_ANNOTATIONS else None
    )
