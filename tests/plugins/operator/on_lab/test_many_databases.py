"""Thousands of databases: every task runs once, and the operator needs few resources."""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable
from datetime import UTC, datetime, timedelta

import pytest
import sweeps

from hasteward_lab.crowd.crowd import Crowd, Told

pytestmark = pytest.mark.servers
MANY = sweeps.size(300, 10_000)


def wait(crowd: Crowd, seconds: float, condition: Callable[[Told], bool]) -> Told:
    until = time.monotonic() + seconds
    while not condition(told := crowd.told()):
        assert time.monotonic() < until, (len(told.jobs), told.most)
        time.sleep(0.2 + len(told.jobs) / 2000)  # each answer lists all Jobs
    return told


@pytest.mark.parametrize(
    ("clusters", "policies", "seconds"),
    [
        pytest.param(30, 3, 120, id="short", marks=pytest.mark.timeout(400)),
        pytest.param(MANY, MANY // 10, 3000, id="long", marks=[pytest.mark.long, pytest.mark.timeout(3600)]),
    ],
)
def test_all_tasks_of_one_minute_run_once_by_priority_within_the_limit(
    clusters: int, policies: int, seconds: float
) -> None:
    """After half of the tasks, another operator takes over."""
    now = datetime.now(UTC)
    due = now - timedelta(minutes=1)
    at = f"{due.minute} {due.hour} * * *"
    spec = {"backupSchedule": at, "verifySchedule": at, "pruneSchedule": ""}
    with Crowd(clusters, policies, spec, seconds=0.05, since=now - timedelta(hours=2)) as crowd:
        crowd.serve(runs=8)
        wait(crowd, seconds, lambda told: len(told.jobs) > clusters)
        crowd.stop()
        crowd.serve(runs=8)
        told = wait(crowd, seconds, lambda told: len(told.jobs) > 2 * clusters)

    done = Counter((one.kind, one.about) for one in told.jobs if one.kind != "stats")
    boxes = [f"crowd/team-{number % policies}/box-{number}" for number in range(clusters)]
    assert done == Counter((kind, box) for kind in ("backup", "verify") for box in boxes)
    assert told.most <= 8
    kinds = [one.kind for one in told.jobs]
    assert kinds.index("verify") > clusters - 8
