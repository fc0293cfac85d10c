"""Gates that hold a run at a known point until the test releases it."""

from __future__ import annotations

import contextlib
import socket
import threading
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any, Protocol

from fault_sweep.rest_server import Sender
from hasteward_lab.state import LabError

_TIMEOUT_SECONDS = 30.0


def wait_for(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + _TIMEOUT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"it never came to this: {what}"
        time.sleep(0.02)


class Gate(Protocol):
    """Starts closed; `reached` waits until the run is blocked at the gate."""

    def reached(self) -> None: ...

    def release(self) -> None: ...


class StoreGate:
    """Holds a restic request without answering it."""

    def __init__(self, backend: Any, *steps: tuple[str, str, int], sender: Sender | None = None) -> None:
        self._backend = backend
        self._accident = backend.strike(*steps, sender=sender)

    def reached(self) -> None:
        assert self._accident.reached.wait(_TIMEOUT_SECONDS), "restic never asked for it"

    def release(self) -> None:
        self._backend.calm()


class StreamGate:
    """Stalls an exec after some bytes."""

    def __init__(self, lab: Any, **fault: Any) -> None:
        self._lab = lab
        lab.add_fault("stall", **fault)

    def reached(self) -> None:
        wait_for(lambda: any(fault["met"] for fault in self._lab.faults()), "the stream that stalls")
        time.sleep(0.3)

    def release(self) -> None:
        self._lab.clear_faults()


class LockGate:
    """Locks a table, so that the dump has to wait."""

    LOCK = "BEGIN; LOCK TABLE t IN ACCESS EXCLUSIVE MODE; SELECT pg_sleep(50);"
    WAITING = "SELECT count(*) FROM pg_locks WHERE NOT granted"
    END = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query = 'SELECT pg_sleep(50);'"

    def __init__(self, lab: Any) -> None:
        self._lab = lab
        self._pod = lab.primary
        self._thread = threading.Thread(target=self._hold, daemon=True)
        self._thread.start()
        held = "SELECT count(*) FROM pg_locks WHERE mode = 'AccessExclusiveLock' AND relation IS NOT NULL"
        wait_for(lambda: lab.psql(self._pod, held) != "0", "the lock on the table")

    def _hold(self) -> None:
        with contextlib.suppress(LabError):
            self._lab.psql(self._pod, self.LOCK, "app")

    def reached(self) -> None:
        wait_for(lambda: self._lab.psql(self._pod, self.WAITING) != "0", "a dump that waits for the lock")

    def release(self) -> None:
        # If the pod was deleted, the lock is gone already.
        with contextlib.suppress(LabError):
            self._lab.psql(self._pod, self.END)
        self._thread.join(_TIMEOUT_SECONDS)


class ApiProxy:
    """A TCP proxy to the API. Closing it drops all connections and refuses new ones."""

    def __init__(self, port: int) -> None:
        self._api_port = port
        self._listener = socket.create_server(("127.0.0.1", 0))
        self.port: int = self._listener.getsockname()[1]
        self._connections: list[socket.socket] = []
        self._open = True
        threading.Thread(target=self._accept, daemon=True).start()

    def _accept(self) -> None:
        while self._open:
            try:
                client, _ = self._listener.accept()
            except OSError:
                return
            server = socket.create_connection(("127.0.0.1", self._api_port))
            self._connections += [client, server]
            for source, target in ((client, server), (server, client)):
                threading.Thread(target=self._forward, args=(source, target), daemon=True).start()

    def _forward(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            while data := source.recv(65536):
                target.sendall(data)
        for connection in (source, target):
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def shut(self) -> None:
        self._open = False
        with contextlib.suppress(OSError):
            self._listener.shutdown(socket.SHUT_RDWR)
        self._listener.close()
        for connection in self._connections:
            with contextlib.suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)
            connection.close()


def has_port(pid: int, port: int) -> bool:
    """Whether a process has a TCP connection with this local port."""
    rows = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines()[1:])
    sockets = {f"socket:[{row[9]}]" for row in rows if row[1].endswith(f":{port:04X}")}
    with contextlib.suppress(OSError):  # the process has ended
        for descriptor in Path(f"/proc/{pid}/fd").iterdir():
            with contextlib.suppress(OSError):  # the descriptor was closed
                if str(descriptor.readlink()) in sockets:
                    return True
    return False


def processes(url: str) -> dict[int, list[str]]:
    """The restic processes for this repository URL and their helpers, as argv by PID."""
    restics: dict[int, list[str]] = {}
    children: dict[int, dict[int, list[str]]] = {}
    for entry in Path("/proc").glob("[0-9]*"):
        try:
            argv = (entry / "cmdline").read_bytes().decode(errors="replace").split("\0")
            environment = (entry / "environ").read_bytes()
            fields = (entry / "stat").read_text().rpartition(")")[2].split()
        except OSError:
            continue
        state, parent = fields[:2]
        if state == "Z":
            continue
        pid = int(entry.name)
        if f"RESTIC_REPOSITORY={url}".encode() in environment and argv[0].endswith("restic"):
            restics[pid] = argv
        children.setdefault(int(parent), {})[pid] = argv
    helpers: dict[int, list[str]] = {}
    for pid in restics:
        helpers |= children.get(pid, {})
    return restics | helpers
