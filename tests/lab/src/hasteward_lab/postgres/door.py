"""A private API for the instance managers, served on the bridge directly from the store.

It is separate from the public API server so that injected faults and the audit log concern only the tool
under test. Optimistic concurrency and network partitions still apply.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable
from typing import TYPE_CHECKING, Any

from aiohttp import web

from hasteward_lab.api.errors import ApiError, conflict
from hasteward_lab.api.resources import CLUSTERS, LEASES, QUORUMS
from hasteward_lab.controllers.base import reference
from hasteward_lab.kubelet.network import GATEWAY
from hasteward_lab.postgres.operator.status import set_condition, set_phase
from hasteward_lab.postgres.operator.stores import locations

if TYPE_CHECKING:
    from hasteward_lab.api.store import Event, Store

Object = dict[str, Any]


class Door:
    """The private API server for one cluster's instance managers."""

    def __init__(
        self, store: Store, namespace: str, cluster: str, token: str, manager_settings: Object
    ) -> None:
        self._store = store
        self._key = (namespace, cluster)
        self._token = token
        self._manager_settings = manager_settings
        self._long_polls: set[asyncio.Event] = set()
        self.initial_sql: list[str] = []
        self.port = 0
        store.on_change(self._on_change)

    async def open(self) -> None:
        """Start serving."""
        application = web.Application()
        application.router.add_get("/v1/cluster", self._wrap(self._get_cluster))
        application.router.add_get("/v1/lease", self._wrap(self._get_lease))
        application.router.add_put("/v1/lease", self._wrap(self._put_lease))
        application.router.add_post("/v1/status", self._wrap(self._patch_status))
        application.router.add_post("/v1/condition", self._wrap(self._set_condition))
        application.router.add_post("/v1/phase", self._wrap(self._set_phase))
        application.router.add_put("/v1/quorum", self._wrap(self._put_quorum))
        application.router.add_get("/v1/initial-sql", self._wrap(self._get_initial_sql))
        runner = web.AppRunner(application, access_log=None, shutdown_timeout=0.1)
        await runner.setup()
        await web.TCPSite(runner, GATEWAY, 0).start()
        self.port = runner.addresses[0][1]

    def _wrap(self, serve: Callable[[web.Request], Any]) -> Callable[[web.Request], Any]:
        """Wrap `serve` in a handler that checks `Bearer TOKEN/POD` and sends JSON, or 204 for None."""

        async def handle(request: web.Request) -> web.Response:
            token = request.headers.get("Authorization", "").removeprefix("Bearer ").split("/")[0]
            if token != self._token:
                return web.json_response({"message": "Unauthorized"}, status=401)
            try:
                result = await serve(request)
            except ApiError as error:
                return web.json_response({"message": str(error)}, status=error.code)
            return web.Response(status=204) if result is None else web.json_response(result)

        return handle

    def _on_change(self, event: Event) -> None:
        if event.resource == CLUSTERS:
            for waiting in self._long_polls:
                waiting.set()

    async def _get_cluster(self, request: web.Request) -> Object | None:
        """Return the Cluster with the lab's settings and the archive locations.

        This is a long poll: if the resourceVersion still equals `since` after `wait` seconds, return None.
        """
        since = request.query.get("since", "")
        seconds = float(request.query.get("wait", "0"))
        changed = asyncio.Event()
        self._long_polls.add(changed)
        try:
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(seconds):
                    while self._store.get(CLUSTERS, *self._key)["metadata"]["resourceVersion"] == since:
                        await changed.wait()
                        changed.clear()
        finally:
            self._long_polls.discard(changed)
        cluster = self._store.get(CLUSTERS, *self._key)
        if since and cluster["metadata"]["resourceVersion"] == since:
            return None
        return {**self._manager_settings, **locations(self._store, cluster), "cluster": cluster}

    async def _patch_status(self, request: web.Request) -> Object:
        """Merge fields into the Cluster's status; raise a conflict if the resourceVersion is stale."""
        body = await request.json()
        cluster = self._store.get(CLUSTERS, *self._key)
        if cluster["metadata"]["resourceVersion"] != body["resourceVersion"]:
            raise conflict("clusters", CLUSTERS.group, cluster["metadata"]["name"])
        cluster.setdefault("status", {}).update(body["status"])
        return self._store.update(CLUSTERS, cluster, status=True)

    async def _set_condition(self, request: web.Request) -> Object:
        body = await request.json()
        cluster = self._store.get(CLUSTERS, *self._key)
        set_condition(
            cluster.setdefault("status", {}), body["type"], body["status"], body["reason"], body["message"]
        )
        return self._store.update(CLUSTERS, cluster, status=True)

    async def _set_phase(self, request: web.Request) -> Object:
        body = await request.json()
        cluster = self._store.get(CLUSTERS, *self._key)
        set_phase(cluster.setdefault("status", {}), body["phase"], body["reason"])
        return self._store.update(CLUSTERS, cluster, status=True)

    async def _get_lease(self, _request: web.Request) -> Object:
        return self._store.get(LEASES, *self._key)

    async def _put_lease(self, request: web.Request) -> Object:
        """Update the primary Lease, or create it if the request has no resourceVersion."""
        body = await request.json()
        namespace, name = self._key
        body["metadata"].update({"namespace": namespace, "name": name})
        if "resourceVersion" in body["metadata"]:
            return self._store.update(LEASES, body)
        body["metadata"]["ownerReferences"] = reference(self._store.get(CLUSTERS, *self._key))
        return self._store.create(LEASES, body)

    async def _put_quorum(self, request: web.Request) -> None:
        status = await request.json()
        self._store.modify(QUORUMS, *self._key, lambda item: item.update(status=status))

    async def _get_initial_sql(self, _request: web.Request) -> list[str]:
        return self.initial_sql
