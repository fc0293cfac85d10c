"""What the manager answers on its ports: the kubelet's probes and the operator's status poll."""

from __future__ import annotations

import socket
import time
from typing import TYPE_CHECKING, Any

from . import conf, logs, report, wire
from .door import Door, DoorError
from .fencing import is_fenced
from .settings import STATUS_PORT

if TYPE_CHECKING:
    from .manager import Manager
    from .web import Answer

VERSION_FIELD = "instanceManagerVersion"
# How long a probe waits for the API server, and for each instance.
_ISOLATION_TIMEOUT = 1.0


class Probes:
    """Answers probe and status requests from the manager's state."""

    def __init__(self, manager: Manager) -> None:
        self._manager = manager
        self._session = f"{time.time_ns():x}"
        self._ready = False
        self._door = Door(manager.settings)
        #: The Cluster as a probe has last fetched it. The manager's watch does not renew this copy.
        self._cluster: dict[str, Any] = {}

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
        if self._checks_isolation() and not self._fetch_cluster():
            text = "readiness probe using cached cluster definition"
            logs.emit("instance-manager", text, "warning", apiServerReachable=False)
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
        except OSError, wire.ServerError:
            return False

    def _liveness(self) -> Answer:
        """Fail for a primary that misses the API server and any one address in its copy of the Cluster."""
        if not self._checks_isolation() or self._fetch_cluster():
            return 200, "OK"
        spec = self._cluster.get("spec", {})
        check = spec.get("probes", {}).get("liveness", {}).get("isolationCheck", {})
        if not check.get("enabled", True) or spec.get("instances") == 1:
            return 200, "OK"
        for name, row in self._cluster.get("status", {}).get("instancesReportedState", {}).items():
            if not _is_instance_reachable(row["ip"]):
                logs.error("Instance connectivity error - liveness probe failing", apiServerReachable=False)
                return 500, f"liveness check failed: instance {name} at {row['ip']} cannot be reached"
        return 200, "OK"

    def _checks_isolation(self) -> bool:
        manager = self._manager
        is_primary = manager.server.running and manager.settings.holds_primary()
        return is_primary and bool(manager.level.get("isolation_check"))

    def _fetch_cluster(self) -> bool:
        """Renew the probes' copy of the Cluster, and return whether the API server has answered in time."""
        version = self._cluster.get("metadata", {}).get("resourceVersion", "")
        try:
            context = self._door.cluster(version, patience=_ISOLATION_TIMEOUT)
        except DoorError:
            return False
        if context:
            self._cluster = context["cluster"]
        return True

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
