"""Find the broken promises of clusters and repositories from what their objects show, without an operator."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.app.results import ClusterData
from hasteward.builtin.operator.policies.cluster_policy import policies_for, policy_data
from hasteward.builtin.operator.policies.kinds import REPOSITORIES
from hasteward.builtin.operator.policies.promised import gaps, promises
from hasteward.builtin.operator.policies.promises import (
    LAST,
    awaits_first_backup,
    cluster_records,
    policy_in_effect,
    records_of,
)
from hasteward.builtin.status.promises import BrokenData, Promises
from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Known, Reading, Unread
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import ApiNotFound, Json, Kubernetes
from hasteward.scheduling.promise import (
    GRACE,
    STATUS,
    UPKEEP,
    Breach,
    Promise,
    PromiseRecord,
    TaskKind,
    judge,
)

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.operator.policies.reading import Policies
    from hasteward.builtin.operator.policies.rules import ClusterPolicy
    from hasteward.plugins import Engine
    from hasteward.ports.request import Access


def promises_of(run: Execution, access: Access, clusters: Sequence[FoundCluster]) -> Promises:
    """Read the BackupPolicies, and judge the clusters by them."""
    policies, now = policies_for(run, access, clusters), run.clock.now()
    if isinstance(policies, Unread):
        run.recorder.detail(f"no policy is shown: {policies.reason}")
    annotated = [(run.plugins.engine(found.cluster.engine), found) for found in clusters if found.annotations]
    broken, unjudged = broken_promises(run.kubernetes(access), annotated, policies, now)
    return Promises(lambda found: policy_data(found, policies, now), broken, unjudged)


def broken_promises(
    api: Kubernetes,
    found: Sequence[tuple[Engine, FoundCluster]],
    policies: Reading[Policies],
    now: datetime,
) -> tuple[tuple[BrokenData, ...], str]:
    """The broken promises, and why those of the repositories could not be judged; "" if they could."""
    known = policies.value if isinstance(policies, Known) else None
    statuses = _statuses(api) if known else policies if isinstance(policies, Unread) else None
    repositories = statuses.value if isinstance(statuses, Known) else None
    unwritten = known.unwritten if known else {}
    rows: list[BrokenData] = []
    upkeep: dict[str, dict[Promise, PromiseRecord]] = {}
    for engine, one in found:
        policy = policy_in_effect(engine, one, known.specs if known else {})
        if policy is None or not policy.active:
            continue
        if known is None and policy.policy:
            records, breaches = cluster_records(one), []
        else:
            since = _since(one, known.created.get(policy.policy) if known else None)
            records = _expected(one, policy, repositories or {}, since, now)
            breaches = [*gaps(policy, repositories, now)]
        for name in (*policy.repositories, *policy.copy_to):
            upkeep.setdefault(name, {})
        for promise, record in records.items():
            if promise.kind in UPKEEP:
                upkeep[promise.repository].setdefault(promise, record)
            elif breach := judge(promise, record, now):
                breaches.append(breach)
        breaches += _unwritten(unwritten.get(str(one.cluster), ""), "", now)
        rows += [_data(ClusterData.of(one.cluster), breach) for breach in breaches]
    for name, status in sorted((repositories or {}).items()):
        if name in upkeep:
            breaches = [*_of_repository(name, status, upkeep[name], now)]
            breaches += _unwritten(unwritten.get(name, ""), name, now)
            rows += [_data(None, breach) for breach in breaches]
    return tuple(rows), statuses.reason if isinstance(statuses, Unread) else ""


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


def _of_repository(
    name: str, status: Json, records: Mapping[Promise, PromiseRecord], now: datetime
) -> Iterator[Breach]:
    damage = str(status.get("damage") or "")
    if damage:
        yield Breach(TaskKind.CHECK.value, name, now, "check.damaged", f"it is damaged: {damage}")
    for promise, record in records.items():
        breach = judge(promise, record, now)
        if breach and not (damage and breach.obstacle == "check.damaged"):
            yield breach


def _unwritten(text: str, repository: str, now: datetime) -> list[Breach]:
    return [Breach(STATUS, repository, now, "status.unwritten", text)] if text else []


def _data(cluster: ClusterData | None, breach: Breach) -> BrokenData:
    return BrokenData(cluster, breach.repository, breach.promise, breach.obstacle, breach.text)
