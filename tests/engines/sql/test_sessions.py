"""The number of sessions of a restore suits the server."""

from __future__ import annotations

import pytest

from hasteward import Absent, Algorithm, Captured, Known, Reading, RunFailed, Unread
from hasteward_sql.parallel import (
    MIB,
    Machine,
    choose_session_count,
    machine_of,
    sort_memory,
    with_likely_cause,
)

HOST = "cores 8\nMemAvailable:   4096 kB\n"


@pytest.mark.parametrize(
    ("said", "machine"),
    [
        ("cores \n", Machine()),
        (f"{HOST}cpu.max max 100000\nmemory.max max\nmemory.current 5\n", Machine(8, 4 * MIB)),
        (
            f"{HOST}cpu.max 150000 100000\nmemory.max 900\nmemory.current 500\ninactive_file 7",
            Machine(2, 407),
        ),
    ],
)
def test_the_limits_of_a_container_count(said: str, machine: Machine) -> None:
    assert machine_of(Captured(said.encode(), "", 0, Algorithm.SHA256)) == machine


def test_a_machine_that_does_not_answer_is_unknown_and_gets_no_more_memory() -> None:
    assert sort_memory(machine_of(RunFailed("gone")), 2) == 0


@pytest.mark.parametrize(
    ("asked", "machine", "connections", "busy", "count"),
    [
        (0, Machine(8), 90, False, 8),
        (0, Machine(8), 90, True, 4),
        (0, Machine(1), 90, True, 1),
        (0, Machine(64), 90, False, 16),
        (0, Machine(), 90, False, 2),
        (0, Machine(8), 6, False, 3),
        (0, Machine(8, 800 * MIB), 90, False, 3),
        (0, Machine(8, 0), 0, False, 1),
        (12, Machine(2, 0), 90, True, 12),
        (12, Machine(2), 5, False, 4),
    ],
)
def test_sessions(asked: int, machine: Machine, connections: int, busy: bool, count: int) -> None:
    assert (
        choose_session_count(asked, machine, connections=connections, busy=busy, sort_bytes=64 * MIB) == count
    )


def _cgroup_v1(limit: int, *, shared: int = 0) -> str:
    used = (40 + shared) * MIB
    return (
        f"\nmemory.limit_in_bytes {limit * MIB}\nmemory.usage_in_bytes {used}\ntotal_shmem {shared * MIB}\n"
    )


@pytest.mark.parametrize(
    ("cgroups", "pod_limit", "count"),
    [
        ("", Unread("forbidden"), 1),
        ("", Absent("no limit"), 8),
        ("", Known(256 * MIB, "spec"), 1),
        ("\nmemory.max max\nmemory.current 5\n", Unread("no pod"), 8),
        ("\ncpu.cfs_quota_us 300\ncpu.cfs_period_us 100\n", Absent("no limit"), 3),
        (_cgroup_v1(2**40), Known(256 * MIB, "spec"), 1),
        (_cgroup_v1(2**40) + _cgroup_v1(256), Unread("no pod"), 1),
        (_cgroup_v1(640), Unread("no pod"), 1),
        (_cgroup_v1(700, shared=128), Known(700 * MIB, "spec"), 2),
    ],
)
def test_the_sessions_fit_into_a_container_beside_full_buffers(
    cgroups: str, pod_limit: Reading[int], count: int
) -> None:
    answer = Captured(
        f"cores 8\nMemAvailable: {2**26} kB\ncontainer\n{cgroups}".encode(), "", 0, Algorithm.SHA256
    )

    machine = machine_of(answer, buffers=128 * MIB, pod_limit=pod_limit)

    assert choose_session_count(0, machine, connections=90, busy=False, sort_bytes=64 * MIB) == count


@pytest.mark.parametrize(
    ("message", "status", "killed"),
    [
        ("exited with 137: ", 137, True),
        ("in other words", 137, True),
        ("failed: exit code 137", None, True),
        ("exited with 3: line 137", 3, False),
    ],
)
def test_an_oom_kill_is_named(message: str, status: int | None, killed: bool) -> None:
    error = RunFailed(message).of_program("the load", status, "")

    assert ("OOM kill" in with_likely_cause(error).message) == killed
