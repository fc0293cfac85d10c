"""Backups: one at a time per cluster, oldest first, and `failed` is final."""

from __future__ import annotations

import asyncio
import json
import secrets
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import BACKUPS, CLUSTERS
from hasteward_lab.api.runtime import ContainerNotRunningError
from hasteward_lab.api.store import now
from hasteward_lab.postgres.instance.archive import PLUGIN
from hasteward_lab.postgres.objects import MANAGER
from hasteward_lab.postgres.operator import stores
from hasteward_lab.postgres.operator.status import HEALTHY, set_condition
from hasteward_lab.postgres.operator.view import Object, View, name_of, ready

if TYPE_CHECKING:
    from hasteward_lab.api.store import Event
    from hasteward_lab.kubelet.kubelet import Kubelet
    from hasteward_lab.postgres.operator.desk import Desk
    from hasteward_lab.postgres.operator.loop import Loop

_RETRY = 30.0
_BACKUP_DURATION = 5.0
#: how long a backup to an object store waits for a failing WAL archive, and how often it looks
_ARCHIVE_TIMEOUT, _ARCHIVE_POLL_INTERVAL = 540.0, 5.0
#: a Backup never leaves this phase, and keeps its place as the oldest until it is deleted
_STUCK = "walArchivingFailing"
_FINAL = {"completed", "failed"}


class Backups:
    """Takes one cluster's Backup objects through their phases. Only Barman backups store any data."""

    def __init__(self, desk: Desk, loop: Loop, kubelet: Kubelet, scale: float) -> None:
        self._kubelet = kubelet
        self._desk = desk
        self._loop = loop
        self._scale = scale
        self._wake = asyncio.Event()
        desk.store.on_change(self._on_change)

    def _on_change(self, event: Event) -> None:
        if event.resource == BACKUPS and (event.before is None or event.after is None):
            self._wake.set()

    async def run(self) -> None:
        """Process Backups until the lab stops."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while queue := self._unfinished():
                if not self._loop.is_up:
                    await asyncio.sleep(_RETRY * self._scale)
                elif queue[0].get("status", {}).get("phase") == _STUCK:
                    for backup in queue[1:]:
                        self._write_status(backup, {"phase": "pending"})
                    break
                else:
                    await self._process(queue[0])

    def _unfinished(self) -> list[Object]:
        """Return this cluster's Backups that have neither completed nor failed, oldest first."""
        backups = [
            backup
            for backup in self._desk.store.listing(BACKUPS, self._desk.namespace)
            if backup["spec"].get("cluster", {}).get("name") == self._desk.name
            and backup.get("status", {}).get("phase") not in _FINAL
        ]
        return sorted(backups, key=lambda backup: (backup["metadata"]["creationTimestamp"], name_of(backup)))

    async def _process(self, backup: Object) -> None:
        """Run a Backup, fail it if the Cluster does not allow it, or leave it pending until a pod is
        ready.
        """
        view = self._desk.look()
        if view is None:
            await asyncio.sleep(_RETRY * self._scale)
            return
        method = backup["spec"].get("method", "barmanObjectStore")
        reason, message = _refusal(view, backup["spec"], method)
        if reason:
            self._desk.event(backup, reason, message, "Warning")
            self._write_status(backup, {"phase": "failed", "method": method, "error": message})
            return
        pod = _target_pod(view, backup["spec"].get("target") or _default_target_policy(view))
        if pod is None or view.status.get("phase") != HEALTHY:
            self._desk.event(backup, "BackupPending", "The target pod is not ready", "Warning")
            self._write_status(backup, {"phase": "pending", "method": method})
            await asyncio.sleep(_RETRY * self._scale)
            return
        await self._execute(view.cluster, backup, method, pod)

    async def _execute(self, cluster: Object, backup: Object, method: str, pod: Object) -> None:
        """Run a Backup on `pod`, and record its progress in its status, in Events and on the Cluster."""
        container_id = pod["status"]["containerStatuses"][0]["containerID"]
        started_status: Object = {"phase": "started", "method": method, "startedAt": now()}
        started_status["instanceID"] = {"podName": name_of(pod), "ContainerID": container_id}
        self._desk.event(backup, "Starting", f"Starting backup for cluster {self._desk.name}")
        self._write_status(backup, started_status)
        self._set_last_backup_condition("False", "BackupStarted", "New Backup starting up")
        # A plugin's backup is never `running`; an object store's is.
        if method == "barmanObjectStore":
            self._write_status(backup, {"phase": "running"})
            if not await self._wait_for_archiving():
                self._write_status(backup, {"phase": _STUCK})
                return
        (catalog, error), _ = await asyncio.gather(
            self._base_backup(backup, method, pod), asyncio.sleep(_BACKUP_DURATION * self._scale)
        )
        if not self._is_still_running(name_of(pod), container_id):
            error = "instance manager restarted while the backup was running"
            self._desk.event(backup, "InstanceManagerRestarted", error, "Warning")
        if error:
            self._write_status(backup, {"phase": "failed", "error": error})
            self._set_last_backup_condition("False", "LastBackupFailed", error)
            return
        status = await self._finalize(backup, method)
        if catalog:
            status |= stores.backup_status(cluster, method, catalog[-1])
            stores.publish_window(self._desk.store, cluster, method, catalog)
        self._write_status(backup, status)
        self._desk.event(backup, "Completed", "Backup completed")
        self._set_last_backup_condition("True", "LastBackupSucceeded", "Backup was successful")

    def _is_still_running(self, pod_name: str, container_id: str) -> bool:
        """Return whether the pod is ready and its container has not been replaced."""
        view = self._desk.look()
        pod = view.pod(pod_name) if view else None
        if not pod or not ready(pod):
            return False
        containers = pod.get("status", {}).get("containerStatuses", [])
        return bool(containers[0]["containerID"] == container_id)

    async def _base_backup(self, backup: Object, method: str, pod: Object) -> tuple[list[Object], str]:
        """Take a base backup in the pod, and return the new catalog and an error message.

        One of the two is empty. Both are empty if the Backup does not use Barman.
        """
        plugin = backup["spec"].get("pluginConfiguration", {}).get("name")
        if method != "barmanObjectStore" and plugin != PLUGIN:
            return [], ""
        argv = [MANAGER, "instance", "backup"]
        try:
            process = self._kubelet.spawn(self._desk.namespace, name_of(pod), argv, stdin=False, tty=False)
        except ContainerNotRunningError:
            return [], "container not found"
        out, errors = await asyncio.to_thread(process.communicate)
        if process.returncode:
            return [], f"exit status {process.returncode}: {errors.decode()[-200:]}"
        return json.loads(out), ""

    async def _wait_for_archiving(self) -> bool:
        """Wait while the ContinuousArchiving condition is False. Return False if it stays so for too long."""
        for _ in range(int(_ARCHIVE_TIMEOUT / _ARCHIVE_POLL_INTERVAL)):
            view = self._desk.look()
            rows = view.status.get("conditions", []) if view else []
            if not any(row["type"] == "ContinuousArchiving" and row["status"] == "False" for row in rows):
                return True
            await asyncio.sleep(_ARCHIVE_POLL_INTERVAL * self._scale)
        return False

    async def _finalize(self, backup: Object, method: str) -> Object:
        """Build the completed status. Volume snapshots first pass through `finalizing`."""
        ended: Object = {"phase": "completed", "stoppedAt": now()}
        if method == "volumeSnapshot":
            element = {"name": name_of(backup), "type": "PG_DATA"}
            self._write_status(
                backup, {"phase": "finalizing", "snapshotBackupStatus": {"elements": [element]}}
            )
            await asyncio.sleep(_BACKUP_DURATION * self._scale)
            return ended | {"backupName": name_of(backup)}
        name = f"backup-{secrets.token_hex(6)}"
        return ended | {"backupId": name, "backupName": name}

    def _write_status(self, backup: Object, fields: Object) -> None:
        """Merge fields into the status, unless the Backup has been deleted."""
        stored = self._desk.store.find(BACKUPS, self._desk.namespace, name_of(backup))
        if stored is None:
            return
        stored["status"] = {**stored.get("status", {}), **fields}
        try:
            self._desk.store.update(BACKUPS, stored, status=True)
        except ApiError:
            self._wake.set()

    def _set_last_backup_condition(self, value: str, reason: str, message: str) -> None:
        def change(cluster: Object) -> None:
            set_condition(cluster.setdefault("status", {}), "LastBackupSucceeded", value, reason, message)

        self._desk.store.modify(CLUSTERS, self._desk.namespace, self._desk.name, change)


def _refusal(view: View, spec: Object, method: str) -> tuple[str, str]:
    """Return why a backup cannot start, as Event reason and message. Both are empty if it can start."""
    if view.annotation("cnpg.io/hibernation") == "on":
        return "ClusterIsHibernated", "cannot backup a hibernated cluster"
    configured: dict[str, Any] = view.spec.get("backup") or {}
    if method == "plugin":
        wanted = (spec.get("pluginConfiguration") or {}).get("name", "")
        plugins = [row["name"] for row in view.spec.get("plugins") or [] if row.get("enabled", True)]
        if wanted not in plugins:
            return "ClusterHasNoBackupExecutorPlugin", f"requested plugin is not available: {wanted}"
    elif method == "volumeSnapshot" and not configured.get("volumeSnapshot"):
        return "ClusterHasNoVolumeSnapshotSection", "no volumeSnapshot section defined on the target cluster"
    elif method == "barmanObjectStore" and not configured.get("barmanObjectStore"):
        return "ClusterHasNoBarmanSection", "no barmanObjectStore section defined on the target cluster"
    return "", ""


def _default_target_policy(view: View) -> str:
    return str((view.spec.get("backup") or {}).get("target", "prefer-standby"))


def _target_pod(view: View, policy: str) -> Object | None:
    """Return the pod to back up: a standby with `prefer-standby`, else the primary; None if not ready."""
    primary = view.pod(str(view.status.get("currentPrimary")))
    standbys = [pod for pod in view.pods if pod is not primary and ready(pod)]
    if policy == "prefer-standby" and standbys:
        return standbys[0]
    return primary if primary and ready(primary) else None
