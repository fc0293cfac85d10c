"""A container's probes: startup first, then readiness and liveness, by command, HTTP(S) or TCP."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import socket
import ssl
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from hasteward_lab.kubelet.network import enter

if TYPE_CHECKING:
    from hasteward_lab.kubelet.container import RunningContainer

Object = dict[str, Any]
# Records an Event: type, reason, message.
Tell = Callable[[str, str, str], None]

# Lower bounds in seconds for a probe's period and timeout, after the lab's time scale is applied.
_LEAST_PERIOD = 0.5
_LEAST_TIMEOUT = 2.0
# Shorter probe periods, so that readiness is noticed at once while the lab starts.
_FIRST_START_PERIOD, _RESTART_PERIOD = 0.1, 1.0
#: Dedicated threads, because they switch network namespaces.
WANDERERS = ThreadPoolExecutor(max_workers=8, thread_name_prefix="probe")


class Prober:
    """Probes one run of one container."""

    def __init__(
        self,
        spec: Object,
        running: RunningContainer,
        namespace: str,
        scale: float,
        tell: Tell,
        *,
        hurried: Callable[[], bool],
    ) -> None:
        self._spec = spec
        self._running = running
        self._namespace = namespace
        self._scale = scale
        self._record_event = tell
        self._hurried = hurried

    async def follow(self, ready: Callable[[bool], None]) -> None:
        """Report each change of readiness; returns when the container must be killed."""
        if not await self._wait_for_startup():
            self._record_restart("startup")
            return
        ready(False)  # noqa: FBT003 - its only argument
        watching = [
            asyncio.create_task(self._follow_readiness(ready)),
            asyncio.create_task(self._wait_for_liveness_failure()),
        ]
        try:
            done, _ = await asyncio.wait(watching, return_when=asyncio.FIRST_COMPLETED)
            for task in done:
                task.result()
            # Graceful shutdown can take 30 minutes; mark the pod not ready now.
            ready(False)  # noqa: FBT003 - its only argument
            self._record_restart("liveness")
        finally:
            for task in watching:
                task.cancel()

    def _record_restart(self, kind: str) -> None:
        text = f"Container {self._spec['name']} failed {kind} probe, will be restarted"
        self._record_event("Normal", "Killing", text)

    def _record_failure(self, kind: str, why: str) -> None:
        self._record_event("Warning", "Unhealthy", f"{kind} probe failed: {why}")

    async def _wait_for_startup(self) -> bool:
        """After its initial delay, repeat the startup probe until it passes; False if its time runs out."""
        probe = self._spec.get("startupProbe")
        if not probe:
            return True
        await asyncio.sleep(float(probe.get("initialDelaySeconds", 0)) * self._scale)
        budget = self._period(probe) * int(probe.get("failureThreshold", 3))
        deadline = time.monotonic() + budget
        # Record only the last failure: a starting lab probes ten times as often as a kubelet.
        while error := await self._run_probe(probe):
            if time.monotonic() > deadline:
                self._record_failure("Startup", error)
                return False
            await asyncio.sleep(_FIRST_START_PERIOD if self._hurried() else self._period(probe))
        return True

    async def _follow_readiness(self, ready: Callable[[bool], None]) -> None:
        """Run the readiness probe until cancelled, and call `ready` with each change.

        One success makes the container ready, and `failureThreshold` failures in a row make it not ready. A
        container without a probe is always ready.
        """
        probe = self._spec.get("readinessProbe")
        was_ever_ready = False
        is_ready = not probe
        failures = 0
        if not probe:
            ready(is_ready)
            await asyncio.Event().wait()
            return
        while True:
            error = await self._run_probe(probe)
            failures = failures + 1 if error else 0
            if not error and not is_ready:
                is_ready = was_ever_ready = True
                ready(is_ready)
            elif error and is_ready:
                self._record_failure("Readiness", error)
                is_ready = failures < int(probe.get("failureThreshold", 3))
                if not is_ready:
                    ready(is_ready)
            period = self._period(probe)
            if self._hurried() and not is_ready:
                period = min(period, _RESTART_PERIOD if was_ever_ready else _FIRST_START_PERIOD)
            await asyncio.sleep(period)

    async def _wait_for_liveness_failure(self) -> None:
        """Wait until the liveness probe has failed `failureThreshold` times in a row.

        Without a liveness probe, this waits until it is cancelled.
        """
        probe = self._spec.get("livenessProbe")
        if not probe:
            await asyncio.Event().wait()
            return
        failures = 0
        while failures < int(probe.get("failureThreshold", 3)):
            await asyncio.sleep(self._period(probe))
            error = await self._run_probe(probe)
            failures = failures + 1 if error else 0
            if error:
                self._record_failure("Liveness", error)

    def _period(self, probe: Object) -> float:
        """Return the seconds between two runs of a probe, at the lab's time scale."""
        return max(float(probe.get("periodSeconds", 10)) * self._scale, _LEAST_PERIOD)

    async def _run_probe(self, probe: Object) -> str:
        """Run a probe; returns why it failed, or "" if it passed."""
        timeout = max(float(probe.get("timeoutSeconds", 1)) * self._scale, _LEAST_TIMEOUT)
        if "exec" not in probe:
            # Use the socket's timeout. An event loop timeout would include the lab's own delays on a busy
            # machine, and kill a server that had answered.
            return await asyncio.get_running_loop().run_in_executor(
                WANDERERS, self._probe_port, probe, timeout
            )
        command = probe["exec"]["command"]
        try:
            async with asyncio.timeout(timeout + 1.0):
                done = await self._running.run(command)
        except TimeoutError:
            return f"command timed out: {command!r} timed out after {timeout:g}s"
        if not done.returncode:
            return ""
        return (done.stdout + done.stderr).decode(errors="replace") or "no output"

    def _probe_port(self, probe: Object, timeout: float) -> str:
        """Run an HTTP or TCP probe; return why it failed, or "" if it passed.

        It connects from inside the pod's network: a kubelet runs on the same node, so a partition does not
        affect its probes.
        """
        enter(self._namespace)
        action = probe.get("httpGet") or probe.get("tcpSocket") or {}
        port = action.get("port")
        if isinstance(port, str):
            port = next(row["containerPort"] for row in self._spec["ports"] if row["name"] == port)
        try:
            with socket.create_connection(("127.0.0.1", port), timeout=timeout) as connection:
                return "" if "tcpSocket" in probe else _http_get(connection, action)
        except OSError as error:
            return f"{action.get('path', '')}:{port}: {error}"


def _http_get(connection: socket.socket, action: Object) -> str:
    """Send an `httpGet` probe's request; return "" for a 2xx or 3xx status, otherwise the failure message."""
    stream = connection
    if action.get("scheme", "HTTP").upper() == "HTTPS":
        stream = _tls().wrap_socket(connection)
    with stream:
        stream.sendall(f"GET {action.get('path', '/')} HTTP/1.0\r\nHost: pod\r\n\r\n".encode())
        status_line = stream.recv(64).split(b" ", 2)
        # Read to EOF, so that the server does not see a connection reset.
        with contextlib.suppress(OSError):
            while stream.recv(4096):
                pass
    code = int(status_line[1]) if len(status_line) > 1 and status_line[1].isdigit() else 0
    return "" if 200 <= code < 400 else f"HTTP probe failed with statuscode: {code}"


@functools.cache
def _tls() -> ssl.SSLContext:
    """Return a TLS context without verification, as a kubelet uses; cached because it is slow to create."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.verify_mode = ssl.CERT_NONE
    return context
