"""Stop and continue every process of a pod at once."""

from __future__ import annotations

import contextlib
import os
import signal
import time
from pathlib import Path

_SETTLES_WITHIN = 5.0
#: Results of `state`: stopped, stopped by a tracer, zombie, dead, gone.
_NOT_RUNNING = {"T", "t", "Z", "X", ""}


def in_same_pod(pid: int) -> list[int]:
    """Return all processes in the PID namespace of `pid`, starting with `pid`."""
    namespace = Path(f"/proc/{pid}/ns/pid").stat().st_ino
    pids = []
    for folder in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if (folder / "ns/pid").stat().st_ino == namespace:
                pids.append(int(folder.name))
    return sorted(pids, key=lambda other: (other != pid, other))


def state(pid: int) -> str:
    """Return the process state letter from /proc, or "" if the process is gone."""
    with contextlib.suppress(OSError, IndexError):
        return Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rsplit(")", 1)[1].split()[0]
    return ""


def freeze(pid: int) -> int:
    """Stop all processes of a pod, wait until they have stopped, and return their number."""
    deadline = time.monotonic() + _SETTLES_WITHIN
    while True:
        # A process may fork between the scan and the signal, so repeat until all have stopped.
        pids = in_same_pod(pid)
        running = [process for process in pids if state(process) not in _NOT_RUNNING]
        if not running:
            return len(pids)
        if time.monotonic() > deadline:
            raise RuntimeError(f"{len(running)} processes do not stop")
        _signal(running, signal.SIGSTOP)
        time.sleep(0.005)


def thaw(pid: int) -> int:
    """Resume all processes of a pod and return their number."""
    pids = in_same_pod(pid)
    _signal(pids, signal.SIGCONT)
    return len(pids)


def frozen(pid: int) -> bool:
    """Return whether `pid`, the first process of a pod, is stopped."""
    return state(pid) in {"T", "t"}


def _signal(pids: list[int], number: signal.Signals) -> None:
    for pid in pids:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, number)
