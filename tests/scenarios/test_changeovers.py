"""Triage and repair during routine changes of a healthy cluster, when members are in transition.

No run may advise a promotion, offer a repair, or report health while all writes fail.
"""

from __future__ import annotations

import random
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
import sweeps
from fault_sweep.lab import Forks
from random_moments import Look, Watched, Writes, faults, rounds

from hasteward_lab.conformance import Hasteward, copied
from hasteward_lab.lab import Lab

pytestmark = pytest.mark.servers

LOOKS = sweeps.size(12, 300)
#: Changes mostly wait, so run several clusters in parallel.
CLUSTERS = sweeps.size(1, 3)
#: maximum runs per change
MOST = 12


@contextmanager
def forking() -> Iterator[Forks]:
    forks = Forks()
    try:
        yield forks
    finally:
        forks.stop()


def watched(seed: int, looks: int, folder: Path, template: Path) -> tuple[list[str], Counter[str]]:
    """Run `looks` commands on one cluster; returns the problems, and the run count by change."""
    folder.mkdir()
    wrong: list[str] = []
    seen = Counter[str]()
    rolls = random.Random(seed)  # noqa: S311  not for security
    # By default a connected client delays shutdown for three minutes; shorten that. Keep the operator's
    # default wal_keep_size, because with less WAL an old primary could not be rewound.
    spec = {"smartShutdownTimeout": 10, "postgresql": {"parameters": {"wal_keep_size": "512MB"}}}
    with (
        Lab.up(time_scale=1.0, volume_size="2Gi", spec=spec) as lab,
        Hasteward.on(lab, folder) as hasteward,
        forking() as forks,
    ):
        cluster = Watched(lab, copied(template, hasteward), forks, rolls)
        cluster.begin()
        for change in rounds(rolls):
            found = list(cluster.through(change, min(MOST, looks - seen.total())))
            writes = cluster.writes()
            for look in found:
                wrong += [f"seed {seed}: {fault}: {look}" for fault in faults(look, writes)]
            seen[change.name] += len(found)
            if seen.total() == looks:
                return wrong, seen
            cluster.settles(change)
    raise AssertionError("changes never end")


PROMOTE = {"summary": "the latest data is elsewhere", "remedy": "kubectl cnpg promote pg pg-4"}
DELETE = {"text": "delete pod pg-1", "reversal": "forward-only"}


@pytest.mark.parametrize(
    ("code", "data", "wanted"),
    [
        (0, {"healthy": True}, ["says healthy while every write failed"]),
        (20, {"healthy": False}, []),
        (20, {"healthy": False, "members": [], "diagnoses": [PROMOTE]}, ["advises a promotion"]),
        (0, {"plan": {"steps": [DELETE]}}, ["would treat: delete pod pg-1"]),
        (0, {"plan": {"steps": [DELETE | {"reversal": "read-only"}]}}, []),
        (1, None, ["fails"]),
    ],
)
def test_misleading_reports_are_recognized(code: int, data: dict[str, Any] | None, wanted: list[str]) -> None:
    look = Look("failover", 1.0, ("triage",), 10.0, 12.0, code, {"data": data}, "")
    assert faults(look, Writes(succeeded=(9.9, 12.1), failed=(11.0,))) == wanted
    assert "healthy" not in " ".join(faults(look, Writes(succeeded=(11.5,), failed=(11.0,))))


@pytest.mark.long
@pytest.mark.timeout(600)
def test_no_run_at_a_random_moment_of_a_change_misleads(tmp_path: Path, template: Path) -> None:
    wrong, seen = watched(1, 3, tmp_path / "one", template)
    assert not wrong, "\n".join(wrong)
    assert seen.total() == 3


@pytest.mark.long
@pytest.mark.timeout(7200)
def test_none_of_many_runs_misleads(tmp_path: Path, template: Path) -> None:
    shares = [len(range(number, LOOKS, CLUSTERS)) for number in range(CLUSTERS)]
    with ThreadPoolExecutor(CLUSTERS) as pool:
        ends = list(
            pool.map(
                lambda number: watched(
                    sweeps.SEED + number, shares[number], tmp_path / str(number), template
                ),
                [number for number, share in enumerate(shares) if share],
            )
        )
    seen = sum((one for _, one in ends), Counter[str]())
    print(dict(seen))
    wrong = [line for lines, _ in ends for line in lines]
    assert not wrong, "\n".join(wrong)
    assert seen.total() == LOOKS
