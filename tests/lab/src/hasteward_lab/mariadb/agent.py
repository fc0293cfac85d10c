"""The agent sidecar of each server: serves Galera's files over HTTP and answers the kubelet's probes."""

from __future__ import annotations

import asyncio
import contextlib
from typing import TYPE_CHECKING, Any

from aiohttp import web

from hasteward_lab.api import automount
from hasteward_lab.mariadb import files, sql, tls, trust
from hasteward_lab.mariadb.init import condition
from hasteward_lab.mariadb.kinds import MARIADBS
from hasteward_lab.mariadb.names import AGENT_PORT, AUTH, CONFIG, DATA, PROBE_PORT

if TYPE_CHECKING:
    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.native import Place

Object = dict[str, Any]


class Agent:
    """`mariadb-operator agent galera`, for every pod."""

    def __init__(self, store: Store) -> None:
        self._store = store

    async def __call__(self, place: Place) -> None:
        """Serve one pod's API port and probe port until cancelled."""
        agent = _PodAgent(self._store, place)
        runners = []
        try:
            for port, app in ((AGENT_PORT, agent.api()), (PROBE_PORT, agent.probes())):
                runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.1)
                runners.append(runner)
                await runner.setup()
                # The probe port never uses TLS.
                uses_tls = tls.FOLDER in place.mounts and port == AGENT_PORT
                context = tls.of_agent(place.mounts[tls.FOLDER]) if uses_tls else None
                await web.SockSite(runner, await place.listen(port), ssl_context=context).start()
            place.say(f"listening on :{AGENT_PORT} and :{PROBE_PORT}")
            await asyncio.Event().wait()
        finally:
            for runner in runners:
                with contextlib.suppress(OSError):
                    await runner.cleanup()


class _PodAgent:
    """The HTTP handlers of one pod's agent."""

    def __init__(self, store: Store, place: Place) -> None:
        self._store = store
        self._place = place
        self._data = place.mounts[DATA]
        self._config = place.mounts[CONFIG]
        self._env = dict(place.env)

    def api(self) -> web.Application:
        """Build the application that the operator calls."""
        app = web.Application(middlewares=[self._authenticate])
        app.router.add_get("/health", _health)
        app.router.add_get("/api/galera/state", self._get_state)
        app.router.add_get("/api/galera/bootstrap", self._get_bootstrap)
        app.router.add_put("/api/galera/bootstrap", self._enable_bootstrap)
        app.router.add_delete("/api/galera/bootstrap", self._disable_bootstrap)
        app.router.add_put("/api/environment", self._set_environment)
        return app

    def probes(self) -> web.Application:
        """Build the application that answers the kubelet's probes."""
        app = web.Application()
        app.router.add_get("/health", _health)
        app.router.add_get("/liveness", self._liveness)
        app.router.add_get("/readiness", self._readiness)
        return app

    @web.middleware
    async def _authenticate(self, request: web.Request, handler: Any) -> web.StreamResponse:
        """Reject a request without valid credentials, unless it is for `/health`."""
        if request.path != "/health":
            status = await self._check_credentials(request.headers.get("Authorization", ""))
            if status != 200:
                return _error_response(status, "forbidden" if status == 403 else "unauthorized")
        response: web.StreamResponse = await handler(request)
        return response

    async def _check_credentials(self, header: str) -> int:
        """Return the HTTP status for an Authorization header: a password if the pod mounts one, else a
        token.
        """
        mounts = self._place.mounts
        if AUTH in mounts:
            return trust.by_password(header, (mounts[AUTH] / "password").read_text(encoding="utf-8"))
        return await self._place.inside(lambda: trust.by_token(header, mounts[automount.FOLDER]))

    async def _get_state(self, _request: web.Request) -> web.Response:
        try:
            state = files.read_state(self._data)
        except files.CorruptError as error:
            return _error_response(500, f"error unmarshalling galera state: {error}")
        return web.json_response(state.to_json()) if state else _error_response(404, "galera state not found")

    async def _get_bootstrap(self, _request: web.Request) -> web.Response:
        is_enabled = (self._config / files.BOOTSTRAP_CNF).exists()
        return web.Response() if is_enabled else _error_response(404, "bootstrap not enabled")

    async def _enable_bootstrap(self, request: web.Request) -> web.Response:
        """Make the server bootstrap a new cluster at its next start.

        A `uuid` and `seqno` in the request replace the position in grastate.dat.
        """
        body: Object = await request.json() if request.can_read_body else {}
        try:
            state = files.read_state(self._data)
        except files.CorruptError as error:
            return _error_response(500, f"error unmarshalling galera state: {error}")
        if state is None:
            return _error_response(500, "galera state does not exist")
        uuid = body.get("uuid", state.uuid)
        seqno = int(body.get("seqno", state.seqno))
        new_state = files.GaleraState(state.version, uuid, seqno, safe_to_bootstrap=True)
        (self._data / files.GRASTATE).write_text(new_state.render(), encoding="ascii")
        files.write_bootstrap(self._config)
        self._place.say(f"bootstrap enabled at {uuid}:{seqno}")
        return web.Response()

    async def _disable_bootstrap(self, _request: web.Request) -> web.Response:
        path = self._config / files.BOOTSTRAP_CNF
        if not path.exists():
            return _error_response(404, "bootstrap not enabled")
        path.unlink()
        self._place.say("bootstrap disabled")
        return web.Response()

    async def _set_environment(self, request: web.Request) -> web.Response:
        body: Object = await request.json()
        self._env[body["key"]] = body["value"]
        return web.Response()

    async def _liveness(self, _request: web.Request) -> web.Response:
        """Pass if the member is in the Primary Component, or the cluster is in recovery
        (GaleraReady=False).
        """
        mariadb = self._store.find(MARIADBS, self._place.namespace, self._env["MARIADB_NAME"])
        is_recovering = mariadb is not None and condition(mariadb, "GaleraReady") == "False"
        if is_recovering and await self._place.reaches_api():
            return web.Response()
        wsrep = await self._wsrep_status()
        return web.Response(status=200 if wsrep and wsrep.primary else 500)

    async def _readiness(self, _request: web.Request) -> web.Response:
        """Pass if the member is in the Primary Component and is Synced, or is a donor that may serve
        clients.
        """
        wsrep = await self._wsrep_status()
        mariadb = self._store.find(MARIADBS, self._place.namespace, self._env["MARIADB_NAME"]) or {}
        donor_may_serve = mariadb.get("spec", {}).get("galera", {}).get("availableWhenDonor", False)
        is_ready = wsrep is not None and wsrep.primary and (wsrep.synced or (donor_may_serve and wsrep.donor))
        return web.Response(status=200 if is_ready else 500)

    async def _wsrep_status(self) -> sql.Wsrep | None:
        """Return the wsrep status of the pod's own server, or None if the query fails."""
        password = self._env.get("MARIADB_ROOT_PASSWORD", "")
        try:
            return await self._place.inside(lambda: sql.wsrep("127.0.0.1", password))
        except OSError:
            return None


async def _health(_request: web.Request) -> web.Response:
    return web.Response()


def _error_response(status: int, text: str) -> web.Response:
    return web.json_response({"message": text}, status=status)
