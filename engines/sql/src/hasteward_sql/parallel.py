"""How many sessions a restore uses, and how much memory each may take."""

from __future__ import annotations

import math
from dataclasses import dataclass

from hasteward import Captured, HastewardError, Place, Question

MIB = 1024 * 1024
#: more sessions wait for the one stream from the repository, and for the server's log
_MOST = 16
#: for a server on another machine, whose cores cannot be counted
_UNKNOWN_CORES = 2
#: what a session, its client and its digest need before anything is sorted
_SESSION_BYTES = 64 * MIB
#: one value on a line, after its name; the limits of a container are those of cgroup v2
_SCRIPT = """trap 'exit 143' TERM
echo cores "$(exec nproc)"; grep MemAvailable: /proc/meminfo
cd /sys/fs/cgroup || exit 0
for f in cpu.max memory.max memory.current; do read -r v <$f && echo $f "$v"; done
grep '^inactive_file ' memory.stat"""


@dataclass(frozen=True, slots=True)
class Machine:
    """The cores and the free bytes of memory where a server runs; None if they are unknown."""

    cores: int | None = None
    memory: int | None = None


def machine_question(place: Place) -> Question:
    """The command whose answer `machine_of` reads. Ask it only if the server runs in `place` itself."""
    return Question(place, ["sh", "-c", _SCRIPT])


def machine_of(answer: Captured | HastewardError) -> Machine:
    """What the machine has, or the container if that has less."""
    text = answer.stdout.decode("utf-8", "replace") if isinstance(answer, Captured) else ""
    lines = [words for line in text.splitlines() if len(words := line.split()) > 1 and words[1].isdigit()]
    found = {name: [int(word) for word in words if word.isdigit()] for name, *words in lines}
    cores = found.get("cores", [])
    memory = [kib * 1024 for kib in found.get("MemAvailable:", [])]
    if share := found.get("cpu.max"):
        cores.append(math.ceil(share[0] / share[-1]))
    if (limit := found.get("memory.max")) and (used := found.get("memory.current")):
        memory.append(max(0, limit[0] - used[0] + sum(found.get("inactive_file", []))))
    return Machine(min(cores, default=None), min(memory, default=None))


def sessions(asked: int, machine: Machine, *, connections: int, busy: bool, sort_bytes: int) -> int:
    """The number that the user has `asked` for, or one that suits the server; never more than it accepts.

    `connections` are the free ones; one is kept for ending the others. It is `busy` if others use it.
    `sort_bytes` is the memory that its settings let a session take for building an index.
    """
    if asked:
        return max(1, min(asked, connections - 1))
    cores = machine.cores or _UNKNOWN_CORES
    limits = [_MOST, math.ceil(cores / 2) if busy else cores, connections // 2]
    if machine.memory is not None:
        limits.append(machine.memory // 2 // (sort_bytes + _SESSION_BYTES))
    return max(1, min(limits))


def sort_memory(machine: Machine, count: int) -> int:
    """The bytes that each of `count` sessions can take for building an index without harm; 0 if unknown."""
    return min(1024 * MIB, (machine.memory or 0) // 4 // count)
