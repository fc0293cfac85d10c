"""Starts the scale test's API server and an operator, and reads their statistics."""

from __future__ import annotations

import json
import os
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
from hasteward_lab.ports import free_port

_READY_WITHIN = 300.0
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
        settings = {"clusters": clusters, "policies": policies, "spec": dict(spec), "seconds": seconds}
        settings["since"] = since.isoformat() if since else ""
        argv = [sys.executable, "-m", "hasteward_lab.crowd.server", self._folder.name, json.dumps(settings)]
        self._server = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self._operator: subprocess.Popen[str] | None = None
        self.kubeconfig = Path(self._folder.name, "kubeconfig")
        self._metrics_port = self._health_port = 0
        if self._read_server_line() != "ready\n":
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
        self._health_port, self._metrics_port = free_port(), free_port()
        arguments = (
            str(self.kubeconfig),
            NAMESPACE,
            str(runs),
            str(self._health_port),
            str(self._metrics_port),
        )
        begun = time.monotonic()
        argv = [sys.executable, "-m", "hasteward_lab.crowd.operator", *arguments]
        self._operator = subprocess.Popen(argv, stdin=subprocess.PIPE, text=True)
        while not self._is_ready():
            if self._operator.poll() is not None or time.monotonic() - begun > _READY_WITHIN:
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
        statistics = json.loads(self._read_server_line())
        jobs = []
        for kind, about, due_text, created in statistics["jobs"]:
            due = datetime.fromisoformat(due_text)
            jobs.append(Job(kind, about, due, late=created - due.timestamp()))
        return Told(statistics["calls"], tuple(jobs), statistics["most"])

    def scrape(self) -> bytes:
        """Fetch all metrics of the operator."""
        with urllib.request.urlopen(f"http://127.0.0.1:{self._metrics_port}/metrics", timeout=60) as answer:
            return bytes(answer.read())

    def processor_seconds(self) -> float:
        """Return the operator's CPU time so far."""
        fields = self._read_proc_file("stat").rsplit(")", 1)[1].split()
        user_ticks = int(fields[11])
        system_ticks = int(fields[12])
        return (user_ticks + system_ticks) / os.sysconf("SC_CLK_TCK")

    def peak_mib(self) -> float:
        """Return the operator's peak resident memory."""
        return int(self._read_proc_file("status").split("VmHWM:")[1].split()[0]) / 1024

    def _read_proc_file(self, name: str) -> str:
        if self._operator is None:
            raise RuntimeError("no operator was started")
        return Path(f"/proc/{self._operator.pid}/{name}").read_text(encoding="utf-8")

    def _is_ready(self) -> bool:
        try:
            with urllib.request.urlopen(f"http://127.0.0.1:{self._health_port}/readyz", timeout=10) as answer:
                return bool(answer.status == 200)
        except urllib.error.HTTPError as error:
            error.close()
            return False
        except OSError:
            return False

    def _read_server_line(self) -> str:
        return _pipe(self._server.stdout).readline()


def _pipe(stream: IO[str] | None) -> IO[str]:
    """Narrow the type of a subprocess stream that was opened as a pipe."""
    assert stream is not None
    return stream
