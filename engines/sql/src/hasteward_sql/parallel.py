"""How many sessions a restore uses, and how much memory each may take. `load_order` orders their work."""

from __future__ import annotations

import math
import re
from dataclasses import dataclass

from hasteward import (
    PODS,
    Absent,
    Captured,
    EngineContext,
    HastewardError,
    Known,
    Place,
    PodRef,
    Question,
    Reading,
    RunFailed,
    Unread,
)
from hasteward_sql.formatting import size_of
from hasteward_sql.shutdowns import with_shutdown

#: the bytes of a mebibyte
MIB = 1024 * 1024
#: more sessions wait for the one stream from the repository, and for the server's log
_MAX_SESSIONS = 16
#: for a server on another machine, whose cores cannot be counted
_UNKNOWN_CORES = 2
#: what a session, its client and its digest need before anything is sorted
_SESSION_BYTES = 64 * MIB
#: $1 is set if this is known to be a container. A plain host's cgroup would be ours and not the server's.
#: Prints values after their names, and an empty line before each cgroup, from our own up to the root.
_SCRIPT = """trap 'exit 143' TERM PIPE
echo cores "$(exec nproc)"; grep MemAvailable: /proc/meminfo
r=/sys/fs/cgroup
[ "$1$container" ] || [ -e /.dockerenv ] || [ -e /run/.containerenv ] || [ -e $r/memory.max ] || exit 0
echo container
{ echo 0::; echo 0:memory:; exec cat /proc/self/cgroup; } | while IFS=: read -r n c p; do
  trap 'exit 143' TERM
  case ,$c, in ,,) d=$r ;; *,memory,*) d=$r/memory ;; *,cpu,*) d=$r/cpu ;; *) continue ;; esac
  while echo; do
    for f in cpu.max cpu.cfs_quota_us cpu.cfs_period_us memory.max memory.current \\
        memory.limit_in_bytes memory.usage_in_bytes; do read -r v <"$d$p/$f" && echo $f "$v"; done
    grep -E '^(total_)?(inactive_file|shmem) ' "$d$p/memory.stat"
    case $p in /?*) p=${p%/*} ;; *) break ;; esac
  done
done 2>/dev/null"""
#: cgroup v1 in the words of v2
_V2_NAMES = {
    "memory.limit_in_bytes": "memory.max",
    "memory.usage_in_bytes": "memory.current",
    "total_inactive_file": "inactive_file",
    "total_shmem": "shmem",
}
#: the exit status of a shell for a program that got SIGKILL
_KILLED = 137
#: how a container runtime says so; its words may be all that an exec reports
_RUNTIME_KILLED = re.compile(r"exit (?:code:?|status) 137\b")
_NO_POD = Unread("it is not a pod")


@dataclass(frozen=True, slots=True)
class Machine:
    """The cores and the free bytes of memory where a server runs; None if they are unknown.

    `contained` is set in a pod or container, whose `memory` is unknown unless its limit could be read.
    """

    cores: int | None = None
    memory: int | None = None
    contained: bool = False


def machine_question(place: Place) -> Question:
    """Return the command that prints the cores, memory and cgroup limits of `place` for `read_machine`."""
    return Question(place, ["sh", "-c", _SCRIPT, "sh", "container" if _is_container(place) else ""])


def _is_container(place: Place) -> bool:
    """Return whether `place` is a pod, or is reached by a command such as ``docker exec``."""
    return isinstance(place, PodRef) or "exec" in place.prefix


def read_machine(
    context: EngineContext, place: Place, answer: Captured | HastewardError, *, buffers: int
) -> Machine:
    """Return the cores and free memory from the `answer` to `machine_question` and the pod's memory limit.

    Valid only for a server that runs in `place` itself. `buffers` is the size of its cache in bytes.
    """
    limit = _pod_limit(context, place) if isinstance(place, PodRef) else _NO_POD
    return machine_of(answer, buffers=buffers, pod_limit=limit, contained=_is_container(place))


def _pod_limit(context: EngineContext, pod: PodRef) -> Reading[int]:
    """Read the smallest memory limit, in bytes, that the pod's spec sets for the pod or its container."""
    try:
        # a restore may list pods, but need not be allowed to get one
        listed = context.kubernetes.list(PODS, pod.namespace)
    except HastewardError as error:
        return Unread(error.message)
    for resource in listed:
        if resource["metadata"]["name"] != pod.name:
            continue
        spec = resource.get("spec", {})
        containers = [item for item in spec.get("containers", ()) if pod.container in {item["name"], ""}]
        limits = [holder.get("resources", {}).get("limits", {}) for holder in (spec, *containers)]
        sizes = [int(size_of(str(limit["memory"]))) for limit in limits if "memory" in limit]
        return Known(min(sizes), f"the spec of {pod}") if sizes else Absent(f"{pod} has no memory limit")
    return Unread(f"{pod} is not listed")


def machine_of(
    answer: Captured | HastewardError,
    *,
    buffers: int = 0,
    pod_limit: Reading[int] = _NO_POD,
    contained: bool = False,
) -> Machine:
    """Parse the answer to `machine_question` into cores and free memory: the least of host, cgroups and pod.

    `buffers` is the size of the server's cache in bytes, which a load will fill.
    """
    text = answer.stdout.decode("utf-8", "replace") if isinstance(answer, Captured) else ""
    groups = [_numbers(group) for group in text.split("\n\n")]
    contained |= "container" in groups[0]
    memory = _free_memory(groups, buffers, pod_limit, contained=contained)
    return Machine(_usable_cores(groups), memory, contained)


def _usable_cores(groups: list[dict[str, list[int]]]) -> int | None:
    """Return the cores of the host (the first group), capped by each cgroup's CPU quota; None if unknown."""
    cores = list(groups[0].get("cores", []))
    for group in groups:
        v1_share = group.get("cpu.cfs_quota_us", []) + group.get("cpu.cfs_period_us", [])
        share = group.get("cpu.max") or v1_share
        if len(share) > 1:
            quota, period = share[:2]
            cores.append(math.ceil(quota / period))
    return min(cores, default=None)


def _free_memory(
    groups: list[dict[str, list[int]]], buffers: int, pod_limit: Reading[int], *, contained: bool
) -> int | None:
    """Return the least free memory of the host (the first group), the cgroups and the pod; None if unknown.

    `groups` are the parsed memory figures, and `contained` is set in a container. `buffers` is the size of
    the server's cache. A load will fill it, so the part that is not in use yet (estimated as `buffers` minus
    the shared memory) does not count as free.
    """
    free = [kib * 1024 for kib in groups[0].get("MemAvailable:", [])]
    cgroup_limits = []
    for group in groups:
        maximum = group.get("memory.max")
        used = group.get("memory.current")
        if maximum and used:
            untouched = max(0, buffers - sum(group.get("shmem", [])))
            reclaimable = sum(group.get("inactive_file", []))
            free.append(maximum[0] - used[0] + reclaimable - untouched)
            cgroup_limits += maximum
    if isinstance(pod_limit, Known) and all(pod_limit.value < limit for limit in cgroup_limits):
        # no cgroup tells what is in use, so half of what the buffers leave counts as free
        free.append((pod_limit.value - buffers) // 2)
    # "memory.max max" was parsed into an empty list.
    is_unlimited = any(group.get("memory.max") == [] for group in groups)
    if contained and isinstance(pod_limit, Unread) and not (cgroup_limits or is_unlimited):
        return None  # the container may have a limit that could not be read
    return max(0, min(free)) if free else None


def _numbers(text: str) -> dict[str, list[int]]:
    """Parse lines such as ``cpu.max 200000 100000``, under cgroup v2's names. Skip ``max`` and ``-1``."""
    numbers = {}
    for line in text.splitlines():
        if line.strip():
            name, *words = line.split()
            numbers[_V2_NAMES.get(name, name)] = [int(word) for word in words if word.isdigit()]
    return numbers


def choose_session_count(
    asked: int, machine: Machine, *, connections: int, busy: bool, sort_bytes: int
) -> int:
    """Return how many sessions a restore uses: as `asked`, or if that is 0, as cores and memory allow.

    `connections` is the number of free connections; one is reserved for ending the sessions. The server is
    `busy` if others use it. `sort_bytes` is the memory that a session may take for building an index.
    """
    if asked:
        return max(1, min(asked, connections - 1))
    # Leave half of the free connections and memory to others, and on a busy server half of the cores.
    cores = machine.cores or _UNKNOWN_CORES
    limits = [_MAX_SESSIONS, math.ceil(cores / 2) if busy else cores, connections // 2]
    if machine.memory is not None:
        limits.append(machine.memory // 2 // (sort_bytes + _SESSION_BYTES))
    elif machine.contained:
        # The container's memory limit is unknown, and more sessions could exceed it.
        limits.append(1)
    return max(1, min(limits))


def sort_memory(machine: Machine, count: int) -> int:
    """Return the bytes that each of `count` sessions can safely use to build an index; 0 if unknown.

    The sessions share a quarter of the free memory, and none gets more than 1 GiB.
    """
    return min(1024 * MIB, (machine.memory or 0) // 4 // count)


def with_likely_cause(error: HastewardError) -> HastewardError:
    """Return a load's `error` with its cause: a shutdown, or else lack of memory if a program got SIGKILL.

    The shutdown comes first, because a container that stops kills the programs in it.
    """
    shut_down = with_shutdown(error)
    if shut_down is not error:
        return shut_down
    if not isinstance(error, RunFailed):
        return error
    if error.program_status != _KILLED and not _RUNTIME_KILLED.search(error.message):
        return error
    return RunFailed(
        f"{error.message.rstrip(': ')}; it was killed, most likely for lack of memory (OOM kill)",
        hint="raise the memory limit where the server runs, or use fewer sessions: --parallel 1",
        code=error.code,
    )
