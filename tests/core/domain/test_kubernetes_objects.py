"""Conditions, PVCs and timestamps of Kubernetes objects."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest

from hasteward import claims_in_use, claims_of, find_condition, parse_timestamp, seconds_since

NOW = datetime(2026, 12, 1, 3, 0, tzinfo=UTC)
READY = {"type": "Ready", "status": "True"}
VOLUMES = [
    {"name": "wal", "persistentVolumeClaim": {"claimName": "pg-1-wal"}},
    {"name": "scratch", "emptyDir": {}},
    {"name": "data", "persistentVolumeClaim": {"claimName": "pg-1"}},
]


def test_a_condition_is_found_by_its_type() -> None:
    assert find_condition({"conditions": [{"type": "PodScheduled"}, None, READY]}, "Ready") == READY


@pytest.mark.parametrize("status", [None, {}, {"conditions": None}, {"conditions": [READY]}])
def test_a_missing_condition_is_empty(status: dict[str, Any] | None) -> None:
    assert find_condition(status, "PodScheduled") == {}


def test_the_claims_of_a_pod_are_in_the_order_of_its_volumes() -> None:
    assert claims_of({"spec": {"volumes": VOLUMES}}) == ["pg-1-wal", "pg-1"]
    assert (claims_of({}), claims_of({"spec": {}})) == ([], [])


@pytest.mark.parametrize("status", [None, {"phase": "Pending"}, {"phase": "Running"}, {"phase": "Unknown"}])
def test_a_pod_that_may_run_uses_its_claims(status: dict[str, Any] | None) -> None:
    assert claims_in_use({"spec": {"volumes": VOLUMES}, "status": status}) == {"pg-1", "pg-1-wal"}


@pytest.mark.parametrize("phase", ["Succeeded", "Failed"])
def test_a_pod_that_has_ended_uses_no_claim(phase: str) -> None:
    assert claims_in_use({"spec": {"volumes": VOLUMES}, "status": {"phase": phase}}) == frozenset()


@pytest.mark.parametrize(
    ("timestamp", "age"),
    [("2026-12-01T02:59:00Z", 60), ("2026-12-01T04:00:00+01:00", 0), ("2026-12-01T03:00:01.500000Z", -1.5)],
)
def test_the_age_of_a_timestamp(timestamp: str, age: float) -> None:
    assert seconds_since(timestamp, NOW) == age


@pytest.mark.parametrize("timestamp", [None, "", "yesterday", "2026-12-01T02:59:00"])
def test_a_missing_or_invalid_timestamp_has_no_time_and_no_age(timestamp: str | None) -> None:
    assert (parse_timestamp(timestamp), seconds_since(timestamp, NOW)) == (None, None)


def test_without_the_current_time_there_is_no_age() -> None:
    assert seconds_since("2026-12-01T02:59:00Z", None) is None
