"""Searches running processes and files for canaries: unique values that stand in for secrets."""

from __future__ import annotations

import os
import threading
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from types import TracebackType
from typing import Self

#: Identifies hasteward by its command line, which its children share between fork and exec.
OURS = b"hasteward.cli.main"
_SCAN_INTERVAL_SECONDS = 0.015
#: A new process is scanned in each of its first N rounds, and afterwards in every Nth round.
_EARLY_SCANS = 10
#: Programs that enter a pod for the lab; they have the pod's environment just before they enter.
_POD_ENTRY_PROGRAMS = {"nsenter", "bwrap"}


def processes() -> set[str]:
    """Return the PIDs of all running processes."""
    with os.scandir("/proc") as entries:
        return {entry.name for entry in entries if entry.name.isdigit()}


@dataclass(slots=True)
class Watch:
    """Repeatedly scans the arguments and environment of every new process.

    hasteward's own environment may hold the canaries it was given. `allowed` lists further exceptions as
    (program, canary name). `of_pods` are the canaries in the environment of the database's containers, which
    every process in them inherits.
    """

    canaries: Mapping[str, str]
    allowed: set[tuple[str, str]] = field(default_factory=set)
    of_pods: set[str] = field(default_factory=set)
    hits: set[str] = field(default_factory=set)
    programs: set[str] = field(default_factory=set)
    _stop: threading.Event = field(default_factory=threading.Event)
    _thread: threading.Thread | None = None

    def __enter__(self) -> Self:
        self._thread = threading.Thread(target=self._scan_until_stopped, args=(processes(),))
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._stop.set()
        assert self._thread is not None
        self._thread.join()

    def _scan_until_stopped(self, existing_pids: set[str]) -> None:
        """Scan all processes except `existing_pids` until the watch is stopped."""
        rounds_seen: dict[str, int] = {}
        while not self._stop.wait(_SCAN_INTERVAL_SECONDS):
            for pid in processes() - existing_pids:
                rounds_seen[pid] = rounds_seen.get(pid, 0) + 1
                # A new process may still exec another program.
                if rounds_seen[pid] <= _EARLY_SCANS or rounds_seen[pid] % _EARLY_SCANS == 0:
                    self.look_at(pid)

    def look_at(self, pid: str) -> None:
        """Scan one process, if it still exists, and add each leaked canary to `hits`."""
        try:
            argv = Path("/proc", pid, "cmdline").read_bytes()
            environment = Path("/proc", pid, "environ").read_bytes()
            in_pod = _pid_namespace(pid) != _pid_namespace("self")
            # During an exec, argv and environment may belong to different programs; a later scan retries.
            if not argv or argv != Path("/proc", pid, "cmdline").read_bytes():
                return
        except OSError:
            return
        words = argv.split(b"\0")
        program = os.fsdecode(words[0].rpartition(b"/")[2])
        self.programs.add(program)
        for name, value in self.canaries.items():
            if value.encode() in argv:
                self.hits.add(f"{name} in the arguments of {program}")
            if value.encode() not in environment or OURS in words or (program, name) in self.allowed:
                continue
            is_inherited = name in self.of_pods and (in_pod or program in _POD_ENTRY_PROGRAMS)
            if not is_inherited:
                self.hits.add(f"{name} in the environment of {program}")


def _pid_namespace(pid: str) -> str:
    """Return the PID namespace of a process; each pod has its own."""
    return str(Path("/proc", pid, "ns", "pid").readlink())


def in_text(canaries: Mapping[str, str], text: str, where: str) -> list[str]:
    """Return a line "NAME in WHERE" for each canary that occurs in `text`."""
    return [f"{name} in {where}" for name, value in canaries.items() if value in text]


def in_files(canaries: Mapping[str, str], folder: Path, given: Iterable[Path]) -> list[str]:
    """Return a line "NAME in FILE" for each canary in a file under `folder`, skipping the `given` files."""
    skipped = set(given)
    hits = []
    for path in folder.rglob("*"):
        if path in skipped or path.is_symlink() or not path.is_file():
            continue
        content = path.read_bytes()
        where = str(path.relative_to(folder))
        hits += [f"{name} in {where}" for name, value in canaries.items() if value.encode() in content]
    return hits
