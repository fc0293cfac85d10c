"""The health monitor: sets GaleraReady=False on a broken cluster, even while it is suspended."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Any

from hasteward_lab.kubelet.status import is_ready
from hasteward_lab.mariadb.init import condition, configured
from hasteward_lab.mariadb.names import GALERA, MARIADB
from hasteward_lab.mariadb.operator import conditions
from hasteward_lab.mariadb.operator.defaults import least_size, seconds

if TYPE_CHECKING:
    from hasteward_lab.mariadb.operator.desk import Desk

Object = dict[str, Any]

_MIN_INTERVAL = 0.2
# A cluster needs a few seconds to re-form by itself, regardless of `time_scale`.
_MIN_HEALTHY_TIMEOUT = 5.0


class Monitor:
    """Periodically checks the health of one StatefulSet."""

    def __init__(self, desk: Desk) -> None:
        self._desk = desk

    async def run(self) -> None:
        """Monitor until the operator stops."""
        while True:
            mariadb = self._desk.mariadb()
            interval = 10.0
            if mariadb is not None and self._should_monitor(mariadb):
                interval = seconds(mariadb["spec"]["galera"]["recovery"].get("clusterMonitorInterval", "10s"))
                await self._check(mariadb)
            await asyncio.sleep(max(interval * self._desk.scale, _MIN_INTERVAL))

    def _should_monitor(self, mariadb: Object) -> bool:
        """Return whether the cluster has formed, has recovery enabled, and is not already in recovery."""
        stateful_set = self._desk.stateful_set() or {"metadata": {}}
        annotations = stateful_set["metadata"].get("annotations") or {}
        galera = mariadb["spec"].get("galera", {})
        return bool(
            {MARIADB, GALERA} <= set(annotations)
            and galera.get("enabled")
            and galera.get("recovery", {}).get("enabled")
            and configured(mariadb)
            and condition(mariadb, "GaleraReady") != "False"
        )

    async def _check(self, mariadb: Object) -> None:
        """Set GaleraReady=False unless one check passes before the deadline.

        A ready pod that refuses the login ends the check and leaves the status unchanged.
        """
        timeout = seconds(mariadb["spec"]["galera"]["recovery"].get("clusterHealthyTimeout", "30s"))
        deadline = time.monotonic() + max(timeout * self._desk.scale, _MIN_HEALTHY_TIMEOUT)
        while True:
            is_healthy = await self._is_healthy(mariadb)
            if is_healthy is not False:
                return
            if time.monotonic() > deadline:
                break
            await asyncio.sleep(max(self._desk.scale, _MIN_INTERVAL))
        self._desk.event("Warning", "GaleraClusterNotHealthy", "Galera cluster is not healthy")

        def change(status: Object) -> None:
            status.pop("galeraRecovery", None)
            conditions.latch(status)

        self._desk.status(change)

    async def _is_healthy(self, mariadb: Object) -> bool | None:
        """Return whether the cluster has `minClusterSize` members, or None if that cannot be determined.

        The first ready pod that answers decides. A cluster without ready pods is unhealthy.
        """
        stateful_set = self._desk.stateful_set()
        if stateful_set is None:
            return None
        if not stateful_set.get("status", {}).get("readyReplicas"):
            return False
        try:
            ready = [pod["metadata"]["name"] for pod in self._desk.pods() if is_ready(pod)]
        except ValueError:
            return None
        min_size = least_size(mariadb["spec"]["galera"]["recovery"], int(mariadb["spec"]["replicas"]))
        for pod in ready:
            wsrep = await self._desk.wsrep(pod, mariadb)
            if wsrep is not None:
                return wsrep.size >= min_size
        return None
