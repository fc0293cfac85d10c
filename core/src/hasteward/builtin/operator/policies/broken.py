"""Read the evidence on clusters and repositories from their objects, without an operator."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.app.results import ClusterData
from hasteward.builtin.operator.policies.cluster_policy import policies_for, policy_data
from hasteward.builtin.operator.policies.facts import (
    SHOW_PODS,
    SHOW_POLICIES,
    cluster_facts,
    policy_facts,
    repository_facts,
    unlisted,
    unwritten,
)
from hasteward.builtin.operator.policies.kinds import REPOSITORIES
from hasteward.builtin.operator.policies.promised import promises
from hasteward.builtin.operator.policies.promises import (
    LAST,
    awaits_first_backup,
    cluster_records,
    paused,
    policy_in_effect,
    records_of,
    triage_due,
)
from hasteward.builtin.status.promises import BrokenData, Promises
from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Forbidden, Known, Reading, Unread
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import ApiNotFound, Json, Kubernetes
from hasteward.scheduling.evidence import Evidence, Fact, Obstacle, Scheduled, Uncovered
from hasteward.scheduling.promise import GRACE, POLICY, UPKEEP, Promise, PromiseRecord, TaskKind
from hasteward.scheduling.verdict import breaks_promise, promise_of, verdict

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.operator.policies.reading import Policies
    from hasteward.builtin.operator.policies.rules import ClusterPolicy
    from hasteward.ports.request import Access


def promises_of(run: Execution, access: Access, clusters: Sequence[FoundCluster]) -> Promises:
    """Read the BackupPolicies, and judge the clusters by them."""
    policies, now = policies_for(run, access, clusters), run.clock.now()
    if isinstance(policies, Unread):
        run.recorder.detail(f"no policy is shown: {policies.reason}")
    annotated = [(run.plugins.engine(found.cluster.engine), found) for found in clusters if found.annotations]
    known = policies.value if isinstance(policies, Known) else None
    statuses = _statuses(run.kubernetes(access)) if known else None
    repositories = statuses.value if isinstance(statuses, Known) else None
    specs = known.specs if known else {}
    in_effect = ((found, policy_in_effect(engine, found, specs)) for engine, found in annotated)
    active = [(found, policy) for found, policy in in_effect if policy and policy.active]
    evidence = [*_evidence(active, known, repositories, now)]
    unjudged = next((reading.reason for reading in (policies, statuses) if isinstance(reading, Unread)), "")
    # a tenant may not list the policies, and judges by the records on the objects
    if unjudged and active and not isinstance(policies, Forbidden):
        said = "policy.unread", "what is scheduled cannot be read", unjudged
        command = "kubectl get backuppolicies,backuprepositories"
        evidence.append(Evidence("", (Obstacle(POLICY, *said, command, unread=True),)))
    return Promises(
        lambda found: policy_data(found, policies, now),
        tuple(_broken(evidence, now)),
        unjudged,
        tuple(evidence),
        tuple(_triages(active, now)),
    )


def _evidence(
    active: Sequence[tuple[FoundCluster, ClusterPolicy]],
    known: Policies | None,
    repositories: Mapping[str, Json] | None,
    now: datetime,
) -> Iterator[Evidence]:
    """`known` and `repositories` are None if they were not read."""
    failures = known.unwritten if known else {}
    upkeep: dict[str, dict[Promise, PromiseRecord]] = {}
    for found, policy in active:
        facts: list[Fact] = []
        records = cluster_records(found)
        if known or not policy.policy:
            since = _since(found, known.created.get(policy.policy) if known else None)
            records = paused(records, policy) | _expected(found, policy, repositories or {}, since, now)
            facts += policy_facts(policy, repositories, now)
            if not policy.backup and not policy.gaps:
                facts.append(Uncovered(str(found.cluster), "its policy schedules no backup", SHOW_POLICIES))
        elif not records and _is_unattended(found, now):
            said = "policy.unread", "backups are unknown", "no operator has taken it over"
            facts.append(Obstacle(POLICY, *said, SHOW_PODS, unread=True))
        for name in (*policy.repositories, *policy.copy_to):
            shared = (Promise(kind, name) for kind in UPKEEP)
            own = {promise: records.pop(promise) for promise in shared if promise in records}
            upkeep[name] = own | upkeep.get(name, {})
        facts += cluster_facts(found, policy, records)
        if text := failures.get(str(found.cluster)):
            facts.append(unwritten(text))
        yield Evidence(found.cluster, tuple(facts))
        if known and (why := known.unlisted.get((policy.policy, found.cluster.engine))):
            yield Evidence("", (unlisted(found.cluster.engine, why),))
    for name, status in sorted((repositories or {}).items()):
        if name in upkeep:
            outdated = [unwritten(failures[name], name)] if name in failures else []
            yield Evidence(name, (*repository_facts(name, status, upkeep[name]), *outdated))


def _triages(active: Sequence[tuple[FoundCluster, ClusterPolicy]], now: datetime) -> Iterator[Evidence]:
    for found, policy in active:
        if due := triage_due(found, policy, now):
            last = annotated_time(found, "last-triage")
            yield Evidence(found.cluster, (Scheduled("triage", "", last, due, SHOW_PODS),))


def _broken(found: Sequence[Evidence], now: datetime) -> Iterator[BrokenData]:
    for evidence in found:
        cluster = None if isinstance(evidence.subject, str) else ClusterData.of(evidence.subject)
        for reason in filter(breaks_promise, verdict(evidence.facts, now)):
            yield BrokenData(cluster, reason.repository, promise_of(reason), reason.code, reason.text)


def _statuses(api: Kubernetes) -> Reading[Mapping[str, Json]]:
    """The status of each BackupRepository."""
    try:
        bodies = api.list(REPOSITORIES, "")
    except ApiNotFound:
        bodies = []
    except HastewardError as error:
        return Unread(error.message)
    return Known({str(one["metadata"]["name"]): one.get("status") or {} for one in bodies}, "the API server")


def _since(found: FoundCluster, policy_created: datetime | None) -> datetime | None:
    """The earliest time from which the policy can have applied to a cluster; None if nothing tells."""
    created = found.declared_by.created if found.declared_by else None
    return max(filter(None, (annotated_time(found, "managed-since"), created, policy_created)), default=None)


def _is_unattended(found: FoundCluster, now: datetime) -> bool:
    """Whether no operator has taken it over, though it is not new."""
    return found.annotation("managed") != "true" and now >= (_since(found, None) or now) + GRACE


def _expected(
    found: FoundCluster,
    policy: ClusterPolicy,
    repositories: Mapping[str, Json],
    since: datetime | None,
    now: datetime,
) -> dict[Promise, PromiseRecord]:
    """A record for each promise of the policy, also for those that no operator has taken up."""
    own, records = cluster_records(found), {}
    for promise, schedule in promises(policy):
        shared = promise.kind in UPKEEP
        status = repositories.get(promise.repository, {})
        stored = records_of(status.get("promises")) if shared else own
        record = stored.get(promise, PromiseRecord())
        if not own and promise.kind in {TaskKind.BACKUP, TaskKind.NATIVE}:
            record = replace(record, stored_since=_last_success(promise.kind, found, status))
        if record.due is None and schedule and not awaits_first_backup(promise, found, policy, own):
            last = record.succeeded or _last_success(promise.kind, found, status) or since
            record = replace(
                record, due=schedule.next(min(last, now)) if last else schedule.latest(now - GRACE)
            )
        records[promise] = record
    return records


def _last_success(kind: TaskKind, found: FoundCluster, repository: Json) -> datetime | None:
    """The time that is noted beside the records; earlier releases wrote only this."""
    if kind is TaskKind.CHECK and repository.get("lastCheck"):
        return datetime.fromisoformat(repository["lastCheck"])
    return annotated_time(found, LAST[kind]) if kind in LAST else None
