"""Describe a task as a command with its settings. A Job gets its command line; a thread carries it out."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import assert_never

from hasteward.builtin.operator.policies.kinds import location_of
from hasteward.builtin.operator.policies.rules import ClusterPolicy
from hasteward.cli.description import Description
from hasteward.domain.option import Value
from hasteward.plugins import Plugins
from hasteward.ports.discovery import FoundCluster
from hasteward.scheduling.tasks import Purpose, Task, TaskKind

#: the command of each native task, and the name of its setting --method
_NATIVE = {TaskKind.NATIVE: ("backup", "method"), TaskKind.NATIVE_VERIFY: ("verify", "verify_method")}


@dataclass(frozen=True, slots=True)
class Requests:
    """`options` are values of the engines' own options, by engine. `namespace` is the one whose clusters are
    managed, "" for all. `plugin_options` are those of other plugins, for every command that takes them.
    """

    plugins: Plugins
    options: Mapping[str, Mapping[str, Value]] = field(default_factory=dict)
    namespace: str = ""
    plugin_options: Mapping[str, Value] = field(default_factory=dict)

    def command(
        self, task: Task, cluster: FoundCluster | None, policy: ClusterPolicy | None
    ) -> tuple[str, ...]:
        """The command line of a task."""
        return self.describe(task, cluster, policy).argv(self.plugins)

    def describe(self, task: Task, cluster: FoundCluster | None, policy: ClusterPolicy | None) -> Description:
        """Raises InvalidInput if the cluster's engine is not installed."""
        values: dict[str, Value] = {}
        if about := task.cluster:
            values = {"engine": about.engine, "namespace": about.namespace, "cluster": about.name}
        if cluster and task.kind is not TaskKind.COPY:
            values |= self._options(cluster, policy)
        command, more = self._command(task, policy)
        if (
            policy
            and policy.backup
            and task.kind is TaskKind.BACKUP
            and task.repository in policy.repositories
        ):
            # one name for all policies: a cluster has only one at a time
            more |= {"schedule": policy.backup.text, "schedule_name": "policy"}
        if policy and policy.accepted and task.kind is TaskKind.BACKUP:
            more["accepted"] = policy.accepted
        if policy and policy.may_shrink and task.kind is TaskKind.BACKUP:
            more["may_shrink"] = policy.may_shrink
        undone = task.values.get("undo", "latest")
        arguments = {} if undone == "latest" else {"run": (str(undone),)}
        return Description(
            command,
            {**self.plugin_options, **values, **more},
            policy.time_zone if policy else "",
            self.options,
            arguments,
        )

    def _command(self, task: Task, policy: ClusterPolicy | None) -> tuple[str, dict[str, Value]]:
        """The only confirmation that the operator gives is to remove backups according to a policy. That of
        a restore comes from its object.
        """
        command = str(task.kind)
        values: dict[str, Value] = {"backups_path": location_of(task.repository)} if task.repository else {}
        if policy and (task.kind in {TaskKind.BACKUP, TaskKind.VERIFY} or "undo" in task.values):
            values["database"] = policy.selection.databases
            values["exclude_database"] = policy.selection.exclude_databases
            values["exclude_table_data"] = policy.selection.exclude_table_data
        match task.kind:
            case TaskKind.RESTORE | TaskKind.PLAN:
                command = "undo" if "undo" in task.values else "restore"
                values |= task.values
            case TaskKind.NATIVE | TaskKind.NATIVE_VERIFY:
                command, setting = _NATIVE[task.kind]
                values = {setting: "native"}
            case TaskKind.REPAIR:
                values["unpause"] = task.purpose is Purpose.UNPAUSE
                values["no_escrow"] = not (task.repository or values["unpause"])
            case TaskKind.VERIFY:
                values["scratch_namespace"] = (policy and policy.verify_namespace) or None
                values["scratch_pull_secret"] = policy.verify_pull_secrets if policy else ()
            case TaskKind.COPY:
                values["to"] = (location_of(task.target),)
            case TaskKind.PRUNE:
                values = {"by_policy": True, "yes": True, "namespace": self.namespace or None} | values
            case TaskKind.STATS:
                values = {"total": True} | values
            case TaskKind.BACKUP | TaskKind.CHECK:
                values |= task.values
            case _:
                assert_never(task.kind)
        return command, values

    def _options(self, found: FoundCluster, policy: ClusterPolicy | None) -> dict[str, Value]:
        """The options of the cluster's engine, and the timeouts of its policy that the engine uses."""
        info = self.plugins.engine(found.cluster.engine).info
        timeouts = (
            {"heal_timeout": policy.heal_seconds, "delete_timeout": policy.delete_seconds} if policy else {}
        )
        used = {name: seconds for name, seconds in timeouts.items() if name not in info.ignores}
        return {**self.options.get(info.name, {}), **found.options, **used}
