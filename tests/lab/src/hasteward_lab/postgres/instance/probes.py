"""What the manager answers on its ports: the kubelet's probes and the operator's status poll."""

from __future__ import annotations

import socket
import time
from typing import TYPE_CHECKING, Any

from . import conf, report, wire
from .fencing import is_fenced
from .settings import STATUS_PORT

if TYPE_CHECKING:
    from .manager import Manager
    from .web import Answer

VERSION_FIELD = "instanceManagerVersion"
_API_SILENCE = 5.0
# Both timeouts of spec.probes.liveness.isolationCheck. A slow API must not get a primary killed, so the other
# instances are contacted before the kubelet's probe times out.
_ISOLATION_TIMEOUT = 1.0


class Probes:
    """Answers probe and status requests from the manager's state."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        self._session = f"{time.time_ns():x}"
        self._ready = False

    def answer(self, path: str, certified: bool) -> Answer:
        """Return the status and body for a path. `certified` means a client certificate or the local port."""
        handlers = {
            "/startupz": self._startup,
            "/readyz": self._readiness,
            "/healthz": self._liveness,
            "/pg/status": self._status,
        }
        if path in handlers:
            return handlers[path]()
        if path == "/failsafe":
            return 200, "OK"
        if path not in {"/pg/controldata", "/cache/cluster"}:
            return 404, "404 page not found"
        if not certified and (path == "/cache/cluster" or self._manager.level.get("client_certificate")):
            return 401, "client certificate required"
        if path == "/cache/cluster":
            return 200, self._manager.cluster
        control_data = conf.control_data(self._manager.settings.pgdata)
        return 200, {"data": "".join(f"{key}: {value}\n" for key, value in control_data.items())}

    def _startup(self) -> Answer:
        """Pass once the server accepts connections; some versions also pass while it rejects them."""
        if self._manager.fenced or self._manager.rewinding:
            return 200, "Skipped"
        state = wire.ping()
        if state == "accepting":
            return 200, "OK"
        if state == "rejecting" and self._manager.level.get("startup_ok_rejecting"):
            return 200, "OK"
        return 500, f"server is not ready: {state}"

    def _readiness(self) -> Answer:
        self._ready = self._manager.server.running and not self._manager.fenced and self._is_ready()
        return (200, "OK") if self._ready else (500, "instance is not ready yet")

    def _is_ready(self) -> bool:
        """Return whether the server accepts connections and, on a standby, passes the spec's probe type."""
        probe = self._manager.cluster.get("spec", {}).get("probes", {}).get("readiness", {})
        kind = probe.get("type", "pg_isready")
        if wire.ping() != "accepting":
            return False
        if kind == "pg_isready" or self._manager.settings.holds_primary():
            return True
        try:
            with wire.Connection() as connection:
                if kind == "query":
                    return bool(connection.query("SELECT 1"))
                rows = connection.query("SELECT 1 FROM pg_stat_wal_receiver WHERE status = 'streaming'")
                return bool(rows)
        except (OSError, wire.ServerError):
            return False

    def _liveness(self) -> Answer:
        """Fail only for an isolated primary, which reaches neither the API nor any other instance."""
        manager = self._manager
        if not manager.level.get("isolation_check") or not manager.server.running:
            return 200, "OK"
        is_api_silent = time.monotonic() - manager.api_seen > max(_API_SILENCE * manager.scale, 1.0)
        if (
            not is_api_silent
            or not manager.settings.holds_primary()
            or manager.api_answers(_ISOLATION_TIMEOUT)
        ):
            return 200, "OK"
        states = manager.cluster.get("status", {}).get("instancesReportedState", {})
        others = [row["ip"] for name, row in states.items() if name != manager.settings.pod]
        if not others or any(map(_is_instance_reachable, others)):
            return 200, "OK"
        return 500, "liveness check failed: neither the API server nor any other instance can be reached"

    def _status(self) -> Answer:
        """Answer the operator's status poll. A fenced instance answers 200 although its server is down."""
        manager = self._manager
        settings = self._manager.settings
        was_fenced = manager.fenced
        base: dict[str, Any] = {
            "pod": {"metadata": {"name": settings.pod, "namespace": settings.namespace}},
            "isPodReady": self._ready,
            "isPrimary": settings.holds_primary(),
            "isPgRewindRunning": manager.rewinding,
            "mightBeUnavailable": was_fenced or is_fenced(manager.cluster, settings.pod),
            "sessionID": self._session,
            "executableHash": manager.told.get("hash", ""),
            VERSION_FIELD: manager.told.get("version", ""),
            "instanceArch": "amd64",
        }
        if manager.rewinding:
            return 200, {**base, "isPrimary": False}
        try:
            return 200, {**base, **report.ask(settings)}
        except (OSError, wire.ServerError, ValueError) as error:
            # The fence may have begun or ended during the query.
            if not was_fenced and not manager.fenced:
                return 500, f"error while getting the instance status: {error}"
            return 200, {**base, "mightBeUnavailableMaskedError": str(error)}


def _is_instance_reachable(address: str) -> bool:
    try:
        socket.create_connection((address, STATUS_PORT), timeout=_ISOLATION_TIMEOUT).close()
    except OSError:
        return False
    return True
