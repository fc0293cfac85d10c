"""The number of sessions of a restore suits the server."""

from __future__ import annotations

import pytest

from hasteward import Algorithm, Captured, RunFailed
from hasteward_sql.parallel import MIB, Machine, machine_of, sessions, sort_memory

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
    assert sessions(asked, machine, connections=connections, busy=busy, sort_bytes=64 * MIB) == count
