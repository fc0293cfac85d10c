"""Parses how a Cluster declares backups by its operator, and the status of a Backup object."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum
from typing import Any

from hasteward import ClusterRef, Json, Plan, Step
from hasteward_cnpg.facts.objects import mapping, name_of

#: fields of a completed backup's status that are reported
_DETAILS = (
    "backupId",
    "backupName",
    "destinationPath",
    "serverName",
    "beginWal",
    "endWal",
    "beginLSN",
    "endLSN",
)
#: the operator uses the name as a label value, which may have 63 characters
_NAME_CHARACTERS = 63


class Method(StrEnum):
    """`spec.method` of a Backup, in order of preference."""

    PLUGIN = "plugin"
    OBJECT_STORE = "barmanObjectStore"
    SNAPSHOT = "volumeSnapshot"


@dataclass(frozen=True, slots=True)
class DeclaredMethod:
    """One backup method that a Cluster declares; `plugin` is the plugin's name, else ""."""

    method: Method
    plugin: str = ""

    def __str__(self) -> str:
        return f"{self.method} {self.plugin}".rstrip()


def declared_methods(cluster: Mapping[str, Any]) -> tuple[DeclaredMethod, ...]:
    """Return the backup methods that the Cluster declares, in order of preference.

    Plugins come first, led by the plugin that archives WAL; then the object store, then volume snapshots.
    """
    spec = mapping(cluster.get("spec"))
    backup = mapping(spec.get("backup"))
    methods = [
        DeclaredMethod(Method.PLUGIN, name) for name in _backup_plugins(spec, mapping(cluster.get("status")))
    ]
    methods += [
        DeclaredMethod(method)
        for method in (Method.OBJECT_STORE, Method.SNAPSHOT)
        if backup.get(method.value)
    ]
    return tuple(methods)


def _backup_plugins(spec: Mapping[str, Any], status: Mapping[str, Any]) -> list[str]:
    """Return the names of the Cluster's enabled plugins that may make backups, the WAL archiver first.

    A plugin that the status lists without backup capabilities is left out, but only if the operator reports
    such capabilities for some other plugin.
    """
    reports = [mapping(row) for row in status.get("pluginStatus") or ()]
    can_back_up = {str(report.get("name")): bool(report.get("backupCapabilities")) for report in reports}
    plugins = [mapping(row) for row in spec.get("plugins") or ()]
    plugins.sort(key=lambda plugin: not plugin.get("isWALArchiver"))
    enabled = [str(plugin.get("name")) for plugin in plugins if plugin.get("enabled", True)]
    if not any(can_back_up.values()):
        return enabled
    return [name for name in enabled if can_back_up.get(name, True)]


def backup_name(cluster: ClusterRef, job: str) -> str:
    """Return the name for a new Backup object: the cluster's name and `job`, which is the start time.

    The cluster's name is shortened if necessary, because the operator uses the result as a label value.
    """
    suffix = f"-{job.lower()}"
    prefix = cluster.name[: _NAME_CHARACTERS - len(suffix)].rstrip("-.")
    return prefix + suffix


def backup_body(cluster: ClusterRef, name: str, method: DeclaredMethod, run: str) -> Json:
    """Return the Backup object that asks the operator for a backup. The Cluster's spec chooses the member."""
    spec: Json = {"cluster": {"name": cluster.name}, "method": method.method.value}
    if method.plugin:
        spec["pluginConfiguration"] = {"name": method.plugin}
    return {
        "apiVersion": "postgresql.cnpg.io/v1",
        "kind": "Backup",
        "metadata": {
            "name": name,
            "namespace": cluster.namespace,
            "labels": {"app.kubernetes.io/managed-by": "hasteward"},
            "annotations": {"hasteward.prplanit.com/run": run},
        },
        "spec": spec,
    }


class Phase(StrEnum):
    """The progress of a Backup."""

    #: not started: another backup runs, or its member is not ready
    WAITING = "waiting"
    #: WAL archiving failed: the operator never retries this Backup, which blocks all later Backups
    STUCK = "stuck"
    WORKING = "working"
    COMPLETED = "completed"
    FAILED = "failed"


_PHASES = {
    "": Phase.WAITING,
    "pending": Phase.WAITING,
    "walArchivingFailing": Phase.STUCK,
    "started": Phase.WORKING,
    "running": Phase.WORKING,
    "finalizing": Phase.WORKING,
    "completed": Phase.COMPLETED,
    "failed": Phase.FAILED,
    "invalid backup definition": Phase.FAILED,
}


@dataclass(frozen=True, slots=True)
class BackupState:
    """A Backup's status. `status` is the operator's own phase, `error` its error messages."""

    phase: Phase
    status: str
    error: str
    member: str
    started: str
    stopped: str
    details: Mapping[str, str]


def parse_backup(body: Mapping[str, Any]) -> BackupState:
    """Parse the status of a Backup object; an unknown phase counts as still running."""
    status = mapping(body.get("status"))

    def text(name: str) -> str:
        """Return a field of the status on one line, or "" if it is missing."""
        return " ".join(str(status.get(name) or "").split())

    status_text = text("phase")
    details = {name: text(name) for name in _DETAILS if text(name)}
    snapshots = mapping(status.get("snapshotBackupStatus")).get("elements") or ()
    if snapshots:
        details["snapshots"] = ", ".join(str(mapping(snapshot).get("name")) for snapshot in snapshots)
    errors = [text("error"), text("commandError")]
    distinct_errors = dict.fromkeys(error for error in errors if error)
    return BackupState(
        phase=_PHASES.get(status_text, Phase.WORKING),
        status=status_text or "not started",
        error="; ".join(distinct_errors),
        member=str(mapping(status.get("instanceID")).get("podName") or ""),
        started=text("startedAt"),
        stopped=text("stoppedAt"),
        details=details,
    )


def stuck_backups(cluster: ClusterRef, backups: Sequence[Mapping[str, Any]]) -> list[str]:
    """Return the names of the cluster's Backups that are stuck because WAL archiving failed.

    The operator starts no later Backup while such a Backup exists.
    """
    return sorted(
        name_of(body)
        for body in backups
        if mapping(mapping(body.get("spec")).get("cluster")).get("name") == cluster.name
        and parse_backup(body).phase is Phase.STUCK
    )


def native_plan(
    cluster: ClusterRef, name: str, method: DeclaredMethod, others: Sequence[DeclaredMethod]
) -> Plan:
    """Return the plan for a backup by the operator. `others` are the other declared methods, for a note."""
    notes = ["nothing is written to the restic repository, and the operator handles retention"]
    if others:
        methods = ", ".join(str(other) for other in others)
        notes.append(f"the Cluster also declares {methods}: choose with --native-method")
    return Plan(
        title=f"back {cluster.namespace}/{cluster.name} up by its operator ({method})",
        steps=(
            Step(f"create Backup {name} with method {method}; it is kept even if this run fails"),
            Step("wait until the operator reports that it is completed or failed"),
        ),
        notes=tuple(notes),
    )
