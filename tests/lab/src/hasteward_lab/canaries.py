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
_EVERY_SECONDS = 0.015
#: A process is scanned in each of its first so many rounds, then once in so many.
_EARLY_SCANS = 10
#: Programs that enter a pod for the lab; they have the pod's environment just before they enter.
_POD_ENTRY_PROGRAMS = {"nsenter", "bwrap"}


def processes() -> set[str]:
    """The PIDs of all running processes."""
    with os.scandir("/proc") as found:
        return {entry.name for entry in found if entry.name.isdigit()}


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
        self._thread = threading.Thread(target=self._look, args=(processes(),))
        self._thread.start()
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self._stop.set()
        assert self._thread is not None
        self._thread.join()

    def _look(self, before: set[str]) -> None:
        looks: dict[str, int] = {}
        while not self._stop.wait(_EVERY_SECONDS):
            for pid in processes() - before:
                looks[pid] = looks.get(pid, 0) + 1
                # A new process may still exec another program.
                if looks[pid] <= _EARLY_SCANS or looks[pid] % _EARLY_SCANS == 0:
                    self.look_at(pid)

    def look_at(self, pid: str) -> None:
        """Scan one process, if it still exists."""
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
            if not (name in self.of_pods and (in_pod or program in _POD_ENTRY_PROGRAMS)):
                self.hits.add(f"{name} in the environment of {program}")


def _pid_namespace(pid: str) -> str:
    """The PID namespace of a process; each pod has its own."""
    return str(Path("/proc", pid, "ns", "pid").readlink())


def in_text(canaries: Mapping[str, str], text: str, where: str) -> list[str]:
    """The canaries that occur in a text."""
    return [f"{name} in {where}" for name, value in canaries.items() if value in text]


def in_files(canaries: Mapping[str, str], folder: Path, given: Iterable[Path]) -> list[str]:
    """The files under `folder` that contain a canary, except those in `given`."""
    left = set(given)
    found = []
    for path in folder.rglob("*"):
        if path in left or path.is_symlink() or not path.is_file():
            continue
        content = path.read_bytes()
        where = str(path.relative_to(folder))
        found += [f"{name} in {where}" for name, value in canaries.items() if value.encode() in content]
    return found
