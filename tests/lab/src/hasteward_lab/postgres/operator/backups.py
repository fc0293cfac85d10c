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

_RETRY, _TAKES = 30.0, 5.0
#: how long a backup to an object store waits for a failing WAL archive, and how often it looks
_ARCHIVE_PATIENCE, _ARCHIVE_LOOK = 540.0, 5.0
#: a Backup never leaves this phase, and keeps its place as the oldest until it is deleted
_STUCK = "walArchivingFailing"
_FINAL = {"completed", "failed"}


class Backups:
    """Takes the Backup objects of one cluster through their phases; only those of Barman store anything."""

    def __init__(self, desk: Desk, loop: Loop, kubelet: Kubelet, scale: float) -> None:
        self._kubelet = kubelet
        self._desk = desk
        self._loop = loop
        self._scale = scale
        self._wake = asyncio.Event()
        desk.store.on_change(self._changed)

    def _changed(self, event: Event) -> None:
        if event.resource == BACKUPS and (event.before is None or event.after is None):
            self._wake.set()

    async def run(self) -> None:
        """Process Backups until the lab stops."""
        while True:
            await self._wake.wait()
            self._wake.clear()
            while rows := self._unfinished():
                if not self._loop.is_up:
                    await asyncio.sleep(_RETRY * self._scale)
                elif rows[0].get("status", {}).get("phase") == _STUCK:
                    for backup in rows[1:]:
                        self._write(backup, {"phase": "pending"})
                    break
                else:
                    await self._take(rows[0])

    def _unfinished(self) -> list[Object]:
        rows = [
            row
            for row in self._desk.store.listing(BACKUPS, self._desk.namespace)
            if row["spec"].get("cluster", {}).get("name") == self._desk.name
            and row.get("status", {}).get("phase") not in _FINAL
        ]
        return sorted(rows, key=lambda row: (row["metadata"]["creationTimestamp"], name_of(row)))

    async def _take(self, backup: Object) -> None:
        view = self._desk.look()
        if view is None:
            return
        method = backup["spec"].get("method", "barmanObjectStore")
        reason, message = _refusal(view, backup["spec"], method)
        if reason:
            self._desk.event(backup, reason, message, "Warning")
            self._write(backup, {"phase": "failed", "method": method, "error": message})
            return
        pod = _target(view, backup["spec"].get("target") or _preferred(view))
        if pod is None or view.status.get("phase") != HEALTHY:
            self._desk.event(backup, "BackupPending", "The target pod is not ready", "Warning")
            self._write(backup, {"phase": "pending", "method": method})
            await asyncio.sleep(_RETRY * self._scale)
            return
        await self._execute(view.cluster, backup, method, pod)

    async def _execute(self, cluster: Object, backup: Object, method: str, pod: Object) -> None:
        container = pod["status"]["containerStatuses"][0]["containerID"]
        begun: Object = {"phase": "started", "method": method, "startedAt": now()}
        begun["instanceID"] = {"podName": name_of(pod), "ContainerID": container}
        self._desk.event(backup, "Starting", f"Starting backup for cluster {self._desk.name}")
        self._write(backup, begun)
        self._condition("False", "BackupStarted", "New Backup starting up")
        # A plugin's backup is never `running`; an object store's is.
        if method == "barmanObjectStore":
            self._write(backup, {"phase": "running"})
            if not await self._archive_works():
                self._write(backup, {"phase": _STUCK})
                return
        (catalog, text), _ = await asyncio.gather(
            self._base_backup(backup, method, pod), asyncio.sleep(_TAKES * self._scale)
        )
        there = (self._desk.look() or View({}, (), (), ())).pod(name_of(pod))
        rows = (there or {}).get("status", {}).get("containerStatuses", [])
        if not there or not ready(there) or rows[0]["containerID"] != container:
            text = "instance manager restarted while the backup was running"
            self._desk.event(backup, "InstanceManagerRestarted", text, "Warning")
        if text:
            self._write(backup, {"phase": "failed", "error": text})
            self._condition("False", "LastBackupFailed", text)
            return
        status = await self._done(backup, method)
        if catalog:
            status |= stores.backup_status(cluster, method, catalog[-1])
            stores.publish_window(self._desk.store, cluster, method, catalog)
        self._write(backup, status)
        self._desk.event(backup, "Completed", "Backup completed")
        self._condition("True", "LastBackupSucceeded", "Backup was successful")

    async def _base_backup(self, backup: Object, method: str, pod: Object) -> tuple[list[Object], str]:
        """The catalog after a base backup in that pod, or the error; neither if Barman is not asked."""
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

    async def _archive_works(self) -> bool:
        for _ in range(int(_ARCHIVE_PATIENCE / _ARCHIVE_LOOK)):
            view = self._desk.look()
            rows = view.status.get("conditions", []) if view else []
            if not any(row["type"] == "ContinuousArchiving" and row["status"] == "False" for row in rows):
                return True
            await asyncio.sleep(_ARCHIVE_LOOK * self._scale)
        return False

    async def _done(self, backup: Object, method: str) -> Object:
        """Build the completed status. Volume snapshots first pass through `finalizing`."""
        ended: Object = {"phase": "completed", "stoppedAt": now()}
        if method == "volumeSnapshot":
            element = {"name": name_of(backup), "type": "PG_DATA"}
            self._write(backup, {"phase": "finalizing", "snapshotBackupStatus": {"elements": [element]}})
            await asyncio.sleep(_TAKES * self._scale)
            return ended | {"backupName": name_of(backup)}
        name = f"backup-{secrets.token_hex(6)}"
        return ended | {"backupId": name, "backupName": name}

    def _write(self, backup: Object, fields: Object) -> None:
        """Merge fields into the status, unless the Backup has been deleted."""
        found = self._desk.store.find(BACKUPS, self._desk.namespace, name_of(backup))
        if found is None:
            return
        found["status"] = {**found.get("status", {}), **fields}
        try:
            self._desk.store.update(BACKUPS, found, status=True)
        except ApiError:
            self._wake.set()

    def _condition(self, value: str, reason: str, message: str) -> None:
        def change(cluster: Object) -> None:
            set_condition(cluster.setdefault("status", {}), "LastBackupSucceeded", value, reason, message)

        self._desk.store.modify(CLUSTERS, self._desk.namespace, self._desk.name, change)


def _refusal(view: View, spec: Object, method: str) -> tuple[str, str]:
    """Why a backup cannot start, as Event reason and message; both are empty if it can."""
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


def _preferred(view: View) -> str:
    return str((view.spec.get("backup") or {}).get("target", "prefer-standby"))


def _target(view: View, wish: str) -> Object | None:
    """The pod that takes a backup: a ready standby with `prefer-standby`, otherwise the primary."""
    primary = view.pod(str(view.status.get("currentPrimary")))
    standbys = [pod for pod in view.pods if pod is not primary and ready(pod)]
    if wish == "prefer-standby" and standbys:
        return standbys[0]
    return primary if primary and ready(primary) else None
