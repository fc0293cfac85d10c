"""Summarize the policy of a cluster, its last backups and its next run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.builtin.operator.policies.promised import promises
from hasteward.builtin.operator.policies.promises import cluster_records, is_missing
from hasteward.builtin.operator.policies.rules import ClusterPolicy
from hasteward.builtin.status.promises import ClusterPolicyData, PolicyTaskData
from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Absent, Forbidden, Known, Reading, Unread
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import ApiForbidden
from hasteward.scheduling.promise import PromiseRecord, TaskKind

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.builtin.operator.policies.reading import Policies
    from hasteward.ports.request import Access

_COMMANDS = {TaskKind.BACKUP: "backup", TaskKind.NATIVE: "backup", TaskKind.VERIFY: "verify"}
_COMMANDS |= {TaskKind.NATIVE_VERIFY: "native-verify"}


def policies_for(run: Execution, access: Access, found: Sequence[FoundCluster]) -> Reading[Policies]:
    """The BackupPolicies. If no cluster refers to one, they are not read, so that no right is needed."""
    if not any(cluster.annotation("policy") for cluster in found):
        return Absent("no cluster names a policy")
    # imports pydantic, which is slow and only needed for policies
    from hasteward.builtin.operator.policies.reading import read_policies

    try:
        return Known(read_policies(run.kubernetes(access)), "the API server")
    except ApiForbidden as error:
        return Forbidden(error.message)
    except HastewardError as error:
        return Unread(error.message)


def policy_data(found: FoundCluster, policies: Reading[Policies], now: datetime) -> ClusterPolicyData | None:
    """The policy of a cluster; None if it has none and never had one."""
    policy = policies.value.of(found) if isinstance(policies, Known) else None
    if policy is not None:
        if found.paused:
            policy = replace(policy, suspended=True)
        tasks = tuple(_tasks(found, policy, now))
        kinds = ((task.next, TaskKind(task.command)) for task in tasks)
        times = ((time, _COMMANDS[kind]) for time, kind in kinds if time and kind in _COMMANDS)
        due, command = min(times, default=(None, ""))
        data = ClusterPolicyData(policy.policy, policy.mode.value, policy.suspended, problems=policy.problems)
        return replace(_with_times(data, found), next_run=due, next_command=command, tasks=tasks)
    if isinstance(policies, Unread) and (name := found.annotation("policy")):
        records = cluster_records(found).items()
        retries = (record.retry for promise, record in records if _COMMANDS.get(promise.kind) == "backup")
        due = min(filter(None, retries), default=annotated_time(found, "next-backup"))
        data = _with_times(ClusterPolicyData(name), found)
        return replace(data, next_run=due, next_command="backup" if due else "")
    data = replace(_with_times(ClusterPolicyData(), found), managed=False)
    return None if data == ClusterPolicyData() else data


def _with_times(data: ClusterPolicyData, found: FoundCluster) -> ClusterPolicyData:
    return replace(
        data,
        managed=found.annotation("managed") == "true",
        last_backup=_last_backup(found),
        last_native_backup=annotated_time(found, "last-native-backup"),
        last_verified=annotated_time(found, "last-verify"),
        last_native_verified=annotated_time(found, "last-native-verify"),
    )


def _last_backup(found: FoundCluster) -> datetime | None:
    """A backup counts only while it is in a repository of the policy."""
    records = cluster_records(found).items()
    times = [record.last_stored for promise, record in records if promise.kind is TaskKind.BACKUP]
    last_run = annotated_time(found, "last-backup")
    if last_run and all(times):
        return last_run
    return max(filter(None, times), default=None)


def _tasks(found: FoundCluster, policy: ClusterPolicy, now: datetime) -> Iterator[PolicyTaskData]:
    """After a failure, the delay counts instead of the schedule."""
    records = cluster_records(found)
    for promise, schedule in promises(policy):
        retry = records.get(promise, PromiseRecord()).retry
        due = schedule.next(now) if schedule else None
        owed_since = records.get(promise, PromiseRecord()).due
        if owed_since and is_missing(promise, records):
            due = min(owed_since, due or owed_since)
        yield PolicyTaskData(
            promise.kind.value,
            promise.target or promise.repository,
            schedule.text if schedule else "",
            schedule.zone if schedule else "",
            retry if retry and retry > now else due,
            policy.retention.text if policy.retention and promise.kind is TaskKind.PRUNE else "",
        )
