"""The PostgreSQL server as a child of the instance manager."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import threading
import time
from pathlib import Path

from . import logs, wire
from .settings import SOCKETS, Settings

_lock = threading.Lock()
_spawned_pids: set[int] = set()


def spawn(argv: list[str], *, merged: bool = True) -> subprocess.Popen[bytes]:
    """Start a child that is waited for explicitly, so `bury_orphans` must not reap it."""
    with _lock:
        process = subprocess.Popen(
            argv,
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT if merged else subprocess.DEVNULL,
            start_new_session=True,
        )
        _spawned_pids.add(process.pid)
    return process


def run(argv: list[str], logger: str) -> int:
    """Run a program, log its output under the name `logger`, and return its exit status."""
    process = spawn(argv)
    assert process.stdout is not None
    logs.follow_raw(process.stdout, logger).join()
    code = process.wait()
    _spawned_pids.discard(process.pid)
    return code


def bury_orphans() -> None:
    """Reap orphaned zombies, as PID 1 must."""
    own_pid = os.getpid()
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError, IndexError, ValueError):
            fields = (folder / "stat").read_text(encoding="utf-8").rsplit(")", 1)[1].split()
            pid = int(folder.name)
            state, parent_pid = fields[:2]  # the file reads `PID (NAME) STATE PPID ...`
            if state == "Z" and int(parent_pid) == own_pid:
                with _lock:
                    if pid not in _spawned_pids:
                        os.waitpid(pid, os.WNOHANG)


class Server:
    """The postmaster process. Only one thread may start and stop it."""

    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._process: subprocess.Popen[bytes] | None = None
        self.stopping = False

    @property
    def running(self) -> bool:
        """Whether the postmaster is running."""
        return self._process is not None and self._process.poll() is None

    def ended_code(self) -> int | None:
        """Return the exit status if the server has exited unexpectedly, otherwise None."""
        if self._process is None or self.stopping:
            return None
        return self._process.poll()

    def forget_stale_files(self) -> None:
        """Remove the PID file and sockets of a killed server; none can be running in a new container."""
        with contextlib.suppress(OSError):
            (self._settings.pgdata / "postmaster.pid").unlink()
        for path in SOCKETS.glob(".s.PGSQL.*"):
            path.unlink(missing_ok=True)

    def start(self) -> None:
        """Start the server without waiting for it to accept connections."""
        self.forget_stale_files()
        self.stopping = False
        self._process = spawn(["postgres", "-D", str(self._settings.pgdata)])
        assert self._process.stdout is not None
        logs.follow_raw(self._process.stdout, "postgres", source="/controller/log/postgres")
        logs.info("postmaster started", postMasterPID=self._process.pid)

    def wait_accepting(self, seconds: float) -> bool:
        """Wait until the server accepts connections. Return False if it exits or `seconds` pass first."""
        deadline = time.monotonic() + seconds
        while self.running and time.monotonic() < deadline:
            if wire.ping() == "accepting":
                return True
            time.sleep(0.05)
        return False

    def reload(self) -> None:
        """Make a running server reload its configuration."""
        if self._process and self.running:
            self._process.send_signal(signal.SIGHUP)

    def stop(self, stages: tuple[tuple[signal.Signals, float], ...]) -> None:
        """Stop the server by sending each stage's signal and waiting for its number of seconds."""
        process = self._process
        if process is None:
            return
        self.stopping = True
        for number, seconds in stages:
            if process.poll() is not None:
                break
            process.send_signal(number)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(max(seconds, 0.2))
        if process.poll() is None:
            process.kill()
            process.wait()
        logs.info("postmaster exited", postMasterPID=process.pid, code=process.returncode)
        self._process = None

    def sql(self, statement: str, timeout: float = 5.0) -> list[wire.Row]:
        """Run SQL in a session of its own."""
        with wire.Connection(timeout=timeout) as connection:
            return connection.query(statement)

    def checkpoint(self) -> None:
        """Checkpoint to shorten the following shutdown; failure is ignored."""
        with contextlib.suppress(OSError, wire.ServerError):
            self.sql("CHECKPOINT", timeout=60.0)


def smart(smart_seconds: float, fast_seconds: float) -> tuple[tuple[signal.Signals, float], ...]:
    """Return the stages for `Server.stop` that try a smart, then a fast, then an immediate shutdown."""
    return ((signal.SIGTERM, smart_seconds), *fast(fast_seconds))


def fast(seconds: float) -> tuple[tuple[signal.Signals, float], ...]:
    """Return the stages for `Server.stop` that try a fast, then an immediate shutdown."""
    return ((signal.SIGINT, seconds), (signal.SIGQUIT, 10.0))
