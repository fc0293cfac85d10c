"""The second half of a recovery: bootstrap the source, then make the other members join."""

from __future__ import annotations

import asyncio
import time
from typing import TYPE_CHECKING, Any

from hasteward_lab.api.resources import PODS
from hasteward_lab.mariadb.operator.defaults import seconds

if TYPE_CHECKING:
    from hasteward_lab.mariadb.operator.desk import Desk

Object = dict[str, Any]

#: seconds of real time an agent may be silent before its pod is deleted
AGENT_WITHIN = 30.0
#: Not scaled: it races with server startup, which `time_scale` does not speed up.
_SYNCED_WITHIN = 10.0
#: If a pass times out before a joiner has started, the next bootstraps a second cluster.
_MIN_SYNC_SCALE = 0.3
_POLL_INTERVAL = 0.1


class RecoveryError(Exception):
    """A pass of the recovery failed; the message is the operator's."""


async def healthy(desk: Desk, pod: str, patience: float) -> None:
    """Wait until a pod runs and its agent answers; delete the pod if that takes too long."""
    since = time.monotonic()
    while True:
        pod_object = desk.store.find(PODS, desk.names.namespace, pod) or {}
        if pod_object.get("status", {}).get("phase") == "Running":
            try:
                code, _ = await desk.agent(pod, "GET", "/health")
            except OSError:
                code = 0
            if code == 200:
                return
        if time.monotonic() - since > patience:
            desk.delete(PODS, pod)
            since = time.monotonic()
        await asyncio.sleep(_POLL_INTERVAL)


class Restart:
    """Restarts the pods of a cluster in the order of a recovery."""

    def __init__(self, desk: Desk) -> None:
        self._desk = desk

    async def run(self, mariadb: Object, source: tuple[str, Object | None]) -> None:
        """Bootstrap the cluster from `source`, a pod and its position, then make the other pods join.

        After a RecoveryError, the next pass starts again with the source.
        """
        chosen, position = source
        others = [pod for pod in self._desk.names.pods(int(mariadb["spec"]["replicas"])) if pod != chosen]
        limit = seconds(mariadb["spec"]["galera"]["recovery"].get("podSyncTimeout") or "5m")
        limit *= max(self._desk.scale, _MIN_SYNC_SCALE)
        for pod in others:
            await self._run_step(
                limit, self._disable_bootstrap(pod), f"error disabling bootstrap in Pod '{pod}'"
            )
        self._desk.event(
            "Normal", "GaleraClusterBootstrap", f"Bootstrapping Galera cluster in Pod '{chosen}'"
        )
        await self._run_step(
            limit, self._enable_bootstrap(chosen, position), f"error enabling bootstrap in Pod '{chosen}'"
        )
        for pod in (chosen, *others):
            await self._run_step(limit, self._join(pod, mariadb), f"error restarting Pod '{pod}'")

    async def _run_step(self, limit: float, work: Any, context: str) -> None:
        """Await `work` for at most `limit` seconds; turn a timeout or an OSError into a RecoveryError."""
        try:
            async with asyncio.timeout(limit):
                await work
        except TimeoutError:
            raise RecoveryError(f"error restarting Pods: {context}: context deadline exceeded") from None
        except OSError as error:
            raise RecoveryError(f"error restarting Pods: {context}: {error}") from None

    async def _disable_bootstrap(self, pod: str) -> None:
        await healthy(self._desk, pod, AGENT_WITHIN * self._desk.scale)
        code, answer = await self._desk.agent(pod, "DELETE", "/api/galera/bootstrap")
        if code not in {200, 404}:
            raise OSError(str(answer.get("message", code)))

    async def _enable_bootstrap(self, pod: str, position: Object | None) -> None:
        await healthy(self._desk, pod, AGENT_WITHIN * self._desk.scale)
        code, answer = await self._desk.agent(pod, "PUT", "/api/galera/bootstrap", position)
        if code != 200:
            raise OSError(str(answer.get("message", code)))

    async def _join(self, pod: str, mariadb: Object) -> None:
        """Give a pod some time to sync; otherwise delete it and wait until its replacement has synced."""
        deadline = time.monotonic() + _SYNCED_WITHIN
        while time.monotonic() < deadline:
            if await self._is_synced(pod, mariadb):
                return
            await asyncio.sleep(_POLL_INTERVAL)
        self._desk.delete(PODS, pod)
        while not await self._is_synced(pod, mariadb):  # noqa: ASYNC110 - no event to wait on
            await asyncio.sleep(_POLL_INTERVAL * 2)

    async def _is_synced(self, pod: str, mariadb: Object) -> bool:
        wsrep = await self._desk.wsrep(pod, mariadb)
        return wsrep is not None and wsrep.primary and wsrep.synced
