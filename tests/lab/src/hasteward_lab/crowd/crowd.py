"""Starts the scale test's API server and an operator, and reads their statistics."""

from __future__ import annotations

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from pathlib import Path
from types import TracebackType
from typing import IO, Any, Self

from hasteward_lab.crowd.server import NAMESPACE

_PATIENCE = 300.0
_ENDS_WITHIN = 60.0


@dataclass(frozen=True, slots=True)
class Job:
    """A Job that the operator created, `late` seconds after it was due."""

    kind: str
    about: str
    due: datetime
    late: float


@dataclass(frozen=True, slots=True)
class Told:
    """API server statistics: calls since the last query, all Jobs, and their peak concurrency (`most`)."""

    calls: Mapping[str, int]
    jobs: tuple[Job, ...]
    most: int


class Crowd:
    """Simulates `clusters` databases under `policies` policies with this `spec`.

    Each Job takes `seconds`. If `since` is given, all runs due after it count as missed. Use it as a context
    manager, which stops the processes.
    """

    def __init__(
        self,
        clusters: int,
        policies: int,
        spec: Mapping[str, Any],
        *,
        seconds: float = 0,
        since: datetime | None = None,
    ) -> None:
        self._folder = tempfile.TemporaryDirectory(prefix="hasteward-crowd-")
        asked = {"clusters": clusters, "policies": policies, "spec": dict(spec), "seconds": seconds}
        asked["since"] = since.isoformat() if since else ""
        argv = [sys.executable, "-m", "hasteward_lab.crowd.server", self._folder.name, json.dumps(asked)]
        self._server = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self._operator: subprocess.Popen[str] | None = None
        self.kubeconfig = Path(self._folder.name, "kubeconfig")
        self._metrics = self._health = 0
        if self._line() != "ready\n":
            raise RuntimeError("the API server of the crowd has not started")

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.stop()
        _pipe(self._server.stdin).close()
        self._server.kill()  # a clean exit would take long to free 20,000 Jobs
        self._server.wait()
        _pipe(self._server.stdout).close()
        self._folder.cleanup()

    def serve(self, runs: int = 10) -> float:
        """Start an operator; returns the seconds until it says that it is ready."""
        self._health, self._metrics = _free_port(), _free_port()
        words = (str(self.kubeconfig), NAMESPACE, str(runs), str(self._health), str(self._metrics))
        begun = time.monotonic()
        argv = [sys.executable, "-m", "hasteward_lab.crowd.operator", *words]
        self._operator = subprocess.Popen(argv, stdin=subprocess.PIPE, text=True)
        while not self._is_ready():
            if self._operator.poll() is not None or time.monotonic() - begun > _PATIENCE:
                raise RuntimeError("the operator of the crowd does not get ready")
            time.sleep(0.1)
        return time.monotonic() - begun

    def stop(self) -> None:
        """Stop the operator gracefully, so that the next one can take the Lease at once."""
        if self._operator is not None:
            self._operator.terminate()
            try:
                self._operator.wait(_ENDS_WITHIN)
            except subprocess.TimeoutExpired:
                self._operator.kill()
                self._operator.wait()
            _pipe(self._operator.stdin).close()
            self._operator = None

    def told(self) -> Told:
        """Fetch the API server's statistics."""
        _pipe(self._server.stdin).write("\n")
        _pipe(self._server.stdin).flush()
        found = json.loads(self._line())
        jobs = [
            Job(kind, about, moment := datetime.fromisoformat(due), created - moment.timestamp())
            for kind, about, due, created in found["jobs"]
        ]
        return Told(found["calls"], tuple(jobs), found["most"])

    def scrape(self) -> bytes:
        """All metrics of the operator."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self._metrics}/metrics", timeout=60) as answer:
            return bytes(answer.read())

    def processor_seconds(self) -> float:
        """The operator's CPU time so far."""
        fields = self._proc("stat").rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def peak_mib(self) -> float:
        """The operator's peak resident memory."""
        return int(self._proc("status").split("VmHWM:")[1].split()[0]) / 1024

    def _proc(self, name: str) -> str:
        if self._operator is None:
            raise RuntimeError("no operator was started")
        return Path(f"/proc/{self._operator.pid}/{name}").read_text(encoding="utf-8")

    def _is_ready(self) -> bool:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self._health}/readyz", timeout=10) as answer:
                return bool(answer.status == 200)
        except (urllib.error.URLError, OSError):
            return False

    def _line(self) -> str:
        return _pipe(self._server.stdout).readline()


def _pipe(stream: IO[str] | None) -> IO[str]:
    assert stream is not None
    return stream


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as found:
        return int(found.getsockname()[1])
