"""Summarize the policy of a cluster, its last backups and its next run."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING

from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Absent, Forbidden, Known, Reading, Unread
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.ports.kubernetes import ApiForbidden
from hasteward_monitoring.promises import ClusterPolicyData, PolicyTaskData
from hasteward_monitoring.scheduling.promise import PromiseRecord, TaskKind
from hasteward_operator.policies.records import cluster_records, is_missing
from hasteward_operator.policies.rules import ClusterPolicy
from hasteward_operator.policies.scheduled_tasks import promises

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.ports.request import Access
    from hasteward_operator.policies.reading import Policies

#: the kinds of tasks that can be shown as a cluster's next run, with their names there
_COMMANDS = {
    TaskKind.BACKUP: "backup",
    TaskKind.NATIVE: "backup",
    TaskKind.VERIFY: "verify",
    TaskKind.NATIVE_VERIFY: "native-verify",
}


def policies_for(run: Execution, access: Access, clusters: Sequence[FoundCluster]) -> Reading[Policies]:
    """Read the BackupPolicies, but only if a cluster names one, so that other users need no privilege."""
    if not any(cluster.annotation("policy") for cluster in clusters):
        return Absent("no cluster names a policy")
    # imports pydantic, which is slow and only needed for policies
    from hasteward_operator.policies.reading import read_policies

    try:
        return Known(read_policies(run.kubernetes(access)), "the API server")
    except ApiForbidden as error:
        return Forbidden(error.message)
    except HastewardError as error:
        return Unread(error.message)


def policy_data(
    cluster: FoundCluster, policies: Reading[Policies], now: datetime
) -> ClusterPolicyData | None:
    """Describe the policy of a cluster for ``get status``. Return None if it has none and never had one."""
    policy = policies.value.of(cluster) if isinstance(policies, Known) else None
    if policy is not None:
        return _describe_policy(cluster, policy, now)
    if isinstance(policies, Unread) and cluster.annotation("policy"):
        return _describe_from_annotations(cluster)
    # A cluster that once had a policy still has the times of its last runs.
    empty = ClusterPolicyData()
    data = replace(_with_times(empty, cluster), managed=False)
    return None if data == empty else data


def _describe_policy(cluster: FoundCluster, policy: ClusterPolicy, now: datetime) -> ClusterPolicyData:
    """Describe a policy with its tasks and its next backup or verify. A paused cluster shows as suspended."""
    if cluster.paused:
        policy = replace(policy, suspended=True)
    tasks = tuple(_tasks(cluster, policy, now))
    upcoming = []
    for task in tasks:
        kind = TaskKind(task.command)
        if task.next and kind in _COMMANDS:
            upcoming.append((task.next, _COMMANDS[kind]))
    due, command = min(upcoming, default=(None, ""))
    data = ClusterPolicyData(policy.policy, policy.mode.value, policy.suspended, problems=policy.problems)
    return replace(_with_times(data, cluster), next_run=due, next_command=command, tasks=tasks)


def _describe_from_annotations(cluster: FoundCluster) -> ClusterPolicyData:
    """Describe a policy that cannot be read, from what the operator has written on the cluster's object."""
    retries = []
    for promise, record in cluster_records(cluster).items():
        if record.retry and _COMMANDS.get(promise.kind) == "backup":
            retries.append(record.retry)
    due = min(retries, default=annotated_time(cluster, "next-backup"))
    data = _with_times(ClusterPolicyData(cluster.annotation("policy")), cluster)
    return replace(data, next_run=due, next_command="backup" if due else "")


def _with_times(data: ClusterPolicyData, cluster: FoundCluster) -> ClusterPolicyData:
    """Add what the cluster's annotations say: whether it is managed, and its last backups and verifies."""
    return replace(
        data,
        managed=cluster.annotation("managed") == "true",
        last_backup=_last_backup(cluster),
        last_native_backup=annotated_time(cluster, "last-native-backup"),
        last_verified=annotated_time(cluster, "last-verify"),
        last_native_verified=annotated_time(cluster, "last-native-verify"),
    )


def _last_backup(cluster: FoundCluster) -> datetime | None:
    """Return the time of the cluster's last backup that is still in a repository of its policy.

    The annotation ``last-backup`` has the time of the last run, whose backup may have vanished since. So if
    any repository lacks its backup, the newest time recorded for the other repositories is used.
    """
    records = cluster_records(cluster).items()
    stored_times = [record.last_stored for promise, record in records if promise.kind is TaskKind.BACKUP]
    last_run = annotated_time(cluster, "last-backup")
    if last_run and all(stored_times):
        return last_run
    return max(filter(None, stored_times), default=None)


def _tasks(cluster: FoundCluster, policy: ClusterPolicy, now: datetime) -> Iterator[PolicyTaskData]:
    """Yield each task of the policy with the time of its next run.

    A missing backup is due without waiting for the schedule. After a failure, the next run is the retry.
    """
    records = cluster_records(cluster)
    for promise, schedule in promises(policy):
        record = records.get(promise, PromiseRecord())
        next_run = schedule.next(now) if schedule else None
        if record.due and is_missing(promise, records):
            next_run = min(record.due, next_run or record.due)
        if record.retry and record.retry > now:
            next_run = record.retry
        yield PolicyTaskData(
            command=promise.kind.value,
            repository=promise.target or promise.repository,
            schedule=schedule.text if schedule else "",
            zone=schedule.zone if schedule else "",
            next=next_run,
            keeps=policy.retention.text if policy.retention and promise.kind is TaskKind.PRUNE else "",
        )
