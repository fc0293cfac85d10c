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
class Declared:
    """One backup method that a Cluster declares; `plugin` is the plugin's name, else ""."""

    method: Method
    plugin: str = ""

    def __str__(self) -> str:
        return f"{self.method} {self.plugin}".rstrip()


def declared(cluster: Mapping[str, Any]) -> tuple[Declared, ...]:
    """All declared methods, the preferred one first. Of several plugins the one that archives WAL comes
    first.
    """
    spec = mapping(cluster.get("spec"))
    backup = mapping(spec.get("backup"))
    found = [Declared(Method.PLUGIN, name) for name in _plugins(spec, mapping(cluster.get("status")))]
    found += [
        Declared(method) for method in (Method.OBJECT_STORE, Method.SNAPSHOT) if backup.get(method.value)
    ]
    return tuple(found)


def _plugins(spec: Mapping[str, Any], status: Mapping[str, Any]) -> list[str]:
    """Enabled plugins; without those that cannot make backups, if the operator reports that."""
    capabilities = {
        str(mapping(one).get("name")): mapping(one).get("backupCapabilities") or ()
        for one in status.get("pluginStatus") or ()
    }
    some_can = any(capabilities.values())
    rows = [mapping(one) for one in spec.get("plugins") or ()]
    rows.sort(key=lambda row: not row.get("isWALArchiver"))
    return [
        str(row.get("name"))
        for row in rows
        if row.get("enabled", True) and (capabilities.get(str(row.get("name")), True) or not some_can)
    ]


def backup_name(cluster: ClusterRef, job: str) -> str:
    """The name of our Backup: the cluster and the start time."""
    ending = f"-{job.lower()}"
    return f"{cluster.name[: _NAME_CHARACTERS - len(ending)].rstrip('-.')}{ending}"


def backup_body(cluster: ClusterRef, name: str, method: Declared, run: str) -> Json:
    """The Backup object. The Cluster decides which member is backed up."""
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
    #: WAL archiving failed: the operator never takes it up again, and starts no later one while it exists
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
    """Parse the status; an unknown phase counts as still running."""
    status = mapping(body.get("status"))

    def text(name: str) -> str:
        return " ".join(str(status.get(name) or "").split())

    status_text = text("phase")
    details = {name: text(name) for name in _DETAILS if text(name)}
    elements = mapping(status.get("snapshotBackupStatus")).get("elements") or ()
    if elements:
        details["snapshots"] = ", ".join(str(mapping(one).get("name")) for one in elements)
    return BackupState(
        phase=_PHASES.get(status_text, Phase.WORKING),
        status=status_text or "not started",
        error="; ".join(dict.fromkeys(filter(None, (text("error"), text("commandError"))))),
        member=str(mapping(status.get("instanceID")).get("podName") or ""),
        started=text("startedAt"),
        stopped=text("stoppedAt"),
        details=details,
    )


def stuck_backups(cluster: ClusterRef, backups: Sequence[Mapping[str, Any]]) -> list[str]:
    """The names of the cluster's Backups that keep all later ones from starting."""
    return sorted(
        name_of(body)
        for body in backups
        if mapping(mapping(body.get("spec")).get("cluster")).get("name") == cluster.name
        and parse_backup(body).phase is Phase.STUCK
    )


def native_plan(cluster: ClusterRef, name: str, method: Declared, others: Sequence[Declared]) -> Plan:
    """The plan of a native backup; other declared methods are listed."""
    notes = ["nothing is written to the restic repository, and the operator handles retention"]
    if others:
        methods = ", ".join(str(one) for one in others)
        notes.append(f"the Cluster also declares {methods}: choose with --native-method")
    return Plan(
        title=f"back {cluster.namespace}/{cluster.name} up by its operator ({method})",
        steps=(
            Step(f"create Backup {name} with method {method}; it is kept even if this run fails"),
            Step("wait until the operator reports that it is completed or failed"),
        ),
        notes=tuple(notes),
    )
