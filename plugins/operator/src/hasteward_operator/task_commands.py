"""Describe a task as a command with its settings. A Job gets its command line; a thread carries it out."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import assert_never

from hasteward.domain.option import Value
from hasteward.plugins import Plugins
from hasteward.ports.discovery import FoundCluster
from hasteward_commands.restore.command import AT, BEFORE
from hasteward_monitoring.scheduling.tasks import Purpose, Task, TaskKind
from hasteward_operator.description import Description
from hasteward_operator.policies.kinds import location_of
from hasteward_operator.policies.records import cluster_records
from hasteward_operator.policies.rules import ClusterPolicy
from hasteward_operator.repairs.attempts import RepairAttempt

#: the command of each native task, and the name of its setting --method
_NATIVE = {TaskKind.NATIVE: ("backup", "method"), TaskKind.NATIVE_VERIFY: ("verify", "verify_method")}
_SELECTING_KINDS = frozenset({TaskKind.BACKUP, TaskKind.LOGS, TaskKind.VERIFY})


def _backup_values(policy: ClusterPolicy, repository: str) -> dict[str, Value]:
    """Return the settings that a policy adds to a backup: schedule, accepted gaps and allowed shrinkage."""
    values: dict[str, Value] = {}
    if policy.backup and repository in policy.repositories:
        values["schedule"] = policy.backup.text
        values["schedule_name"] = "policy"  # a fixed name, because a cluster has one policy at a time
    if policy.accepted:
        values["accepted"] = policy.accepted
    if policy.may_shrink:
        values["may_shrink"] = policy.may_shrink
    return values


def _logs_values(policy: ClusterPolicy) -> dict[str, Value]:
    """Return the settings that a policy adds to the saving of logs, and to the backup after a break."""
    return {
        "schedule": policy.logs.text if policy.logs else None,
        "logs_may_contain": policy.logs_may_contain,
        "may_shrink": policy.may_shrink,
    }


def _repair_values(task: Task) -> dict[str, Value]:
    """Return the settings of a repair."""
    unpause = task.purpose is Purpose.UNPAUSE
    # without a repository, a repair cannot save the data (the escrow) before it replaces it
    values: dict[str, Value] = {"unpause": unpause, "no_escrow": not (task.repository or unpause)}
    attempt = RepairAttempt.of_memo(task.memo)
    return values | {"leave": attempt.left} if attempt and attempt.left else values


def _loss_values(cluster: FoundCluster) -> dict[str, Value]:
    """Return the setting with the tables at which the last backups have lost their connection, if any."""
    table_ids = {table_id for record in cluster_records(cluster).values() for table_id in record.lost_at}
    return {"lost_at": tuple(sorted(table_ids))} if table_ids else {}


def _scratch_values(policy: ClusterPolicy) -> dict[str, Value]:
    """Return the settings for the pod of a scratch server."""
    return {
        "scratch_namespace": policy.verify_namespace or None,
        "scratch_pull_secret": policy.verify_pull_secrets,
    }


def _recovery_values(task: Task, policy: ClusterPolicy) -> dict[str, Value]:
    """Return the settings that a policy adds to a recovery that replays logs onto a dump.

    The logs have every database of the server. Unless the task names some, it gets those of the cluster.
    """
    values = _scratch_values(policy)
    if not task.values.get("database"):
        values["database"] = policy.selection.databases
        values["exclude_database"] = policy.selection.exclude_databases
    return values


@dataclass(frozen=True, slots=True)
class TaskCommands:
    """Converts tasks to hasteward commands.

    `options` are values of the engines' own options, by engine. `namespace` is the namespace whose clusters
    are managed, "" for all. `plugin_options` are the options of other plugins, for every command that takes
    them.
    """

    plugins: Plugins
    options: Mapping[str, Mapping[str, Value]] = field(default_factory=dict)
    namespace: str = ""
    plugin_options: Mapping[str, Value] = field(default_factory=dict)

    def command(
        self, task: Task, cluster: FoundCluster | None, policy: ClusterPolicy | None
    ) -> tuple[str, ...]:
        """Return the command line of a task."""
        return self.describe(task, cluster, policy).argv(self.plugins)

    def describe(self, task: Task, cluster: FoundCluster | None, policy: ClusterPolicy | None) -> Description:
        """Return the command and settings for a task. Raises InvalidInput if its engine is not installed."""
        values = dict(self.plugin_options)
        if ref := task.cluster:
            values |= {"engine": ref.engine, "namespace": ref.namespace, "cluster": ref.name}
        if cluster and task.kind is not TaskKind.COPY:
            values |= self._engine_options(cluster, policy)
        command, command_values = self._command_and_values(task, policy)
        values |= command_values
        if cluster and task.kind in {TaskKind.BACKUP, TaskKind.LOGS}:
            values |= _loss_values(cluster)
        if policy and task.kind is TaskKind.BACKUP:
            values |= _backup_values(policy, task.repository)
        if policy and task.kind is TaskKind.LOGS:
            values |= _logs_values(policy)
        if policy and task.kind is TaskKind.VERIFY:
            values |= _scratch_values(policy)
        has_moment = task.values.get(AT.name) or task.values.get(BEFORE.name)
        recovers = task.kind is TaskKind.NATIVE_VERIFY or has_moment
        if policy and policy.saves_logs and recovers:
            values |= _recovery_values(task, policy)
        # only ``undo RUN`` has a positional argument
        run_to_undo = task.values.get("undo", "latest")
        arguments = {} if run_to_undo == "latest" else {"run": (str(run_to_undo),)}
        time_zone = policy.time_zone if policy else ""
        return Description(command, values, time_zone, self.options, arguments)

    def _command_and_values(self, task: Task, policy: ClusterPolicy | None) -> tuple[str, dict[str, Value]]:
        """Return the name of a task's command, and the settings that are specific to its kind.

        Only a prune gets ``--yes`` from the operator. A restore is confirmed by a user, in its
        DatabaseRestore.
        """
        command = str(task.kind)
        values: dict[str, Value] = {"backups_path": location_of(task.repository)} if task.repository else {}
        if policy and (task.kind in _SELECTING_KINDS or "undo" in task.values):
            values["database"] = policy.selection.databases
            values["exclude_database"] = policy.selection.exclude_databases
            values["exclude_table_data"] = policy.selection.exclude_table_data
        match task.kind:
            case TaskKind.RESTORE | TaskKind.PLAN:
                command = "undo" if "undo" in task.values else "restore"
                values |= task.values
            case TaskKind.NATIVE | TaskKind.NATIVE_VERIFY:
                command, setting = _NATIVE[task.kind]
                values[setting] = "native"
            case TaskKind.LOGS:
                command = "backup"
                values |= {"method": "logs", "restart_chain": True, **task.values}
            case TaskKind.REPAIR:
                values |= _repair_values(task)
            case TaskKind.COPY:
                values["to"] = (location_of(task.target),)
            case TaskKind.PRUNE:
                values = {"by_policy": True, "yes": True, "namespace": self.namespace or None} | values
            case TaskKind.STATS:
                values = {"total": True} | values
            case TaskKind.BACKUP | TaskKind.VERIFY | TaskKind.CHECK:
                values |= task.values
            case _:
                assert_never(task.kind)
        return command, values

    def _engine_options(self, discovered: FoundCluster, policy: ClusterPolicy | None) -> dict[str, Value]:
        """Return the options of the cluster's engine, and the timeouts of its policy that the engine uses."""
        info = self.plugins.engine(discovered.cluster.engine).info
        timeouts = (
            {"heal_timeout": policy.heal_seconds, "delete_timeout": policy.delete_seconds} if policy else {}
        )
        used = {name: seconds for name, seconds in timeouts.items() if name not in info.ignores}
        return {**self.options.get(info.name, {}), **discovered.options, **used}
