"""Kubernetes Events on the objects of clusters."""

from __future__ import annotations

import pytest

from hasteward.domain.errors import HastewardError
from hasteward.ports.discovery import ClusterObject
from hasteward.ports.kubernetes import EVENTS, ApiConflict, ApiForbidden, ApiNotFound, ApiUnavailable, Json
from hasteward.testing import FailNth, FakeKubernetes, VirtualClock
from hasteward_operator.publishing.events import EventWriter
from hasteward_testing.toy.engine import BOXES

BOX = ClusterObject(BOXES, "db", "pg", uid="u-1", version="7")


def world() -> tuple[EventWriter, FakeKubernetes, VirtualClock]:
    api, clock = FakeKubernetes(), VirtualClock()
    api.add(BOXES, {"kind": "Box", "metadata": {"name": "pg", "namespace": "db"}})
    return EventWriter(api, clock, "pod-1"), api, clock


def written(api: FakeKubernetes, namespace: str = "db") -> list[Json]:
    return api.list(EVENTS, namespace)


def test_an_event_is_about_its_object() -> None:
    events, api, _ = world()

    events.record(BOX, "BackupDone", "hasteward backup -e toy -c pg")

    (event,) = written(api)
    meta = event.pop("metadata")
    assert meta["name"].startswith("pg.")
    assert event == {
        "apiVersion": "v1",
        "kind": "Event",
        "type": "Normal",
        "reason": "BackupDone",
        "message": "hasteward backup -e toy -c pg",
        "involvedObject": {
            "apiVersion": f"{BOXES.group}/{BOXES.version}",
            "kind": "Box",
            "namespace": "db",
            "name": "pg",
            "uid": "u-1",
            "resourceVersion": "7",
        },
        "source": {"component": "hasteward"},
        "reportingComponent": "hasteward",
        "reportingInstance": "pod-1",
        "firstTimestamp": "2026-01-02T03:04:05Z",
        "lastTimestamp": "2026-01-02T03:04:05Z",
        "count": 1,
    }


def test_the_same_event_increases_the_count_also_from_another_replica() -> None:
    events, api, clock = world()
    events.record(BOX, "BackupFailed", "no space", warning=True)
    clock.sleep(60)
    events.record(BOX, "BackupFailed", "no space", warning=True)
    EventWriter(api, clock, "pod-2").record(BOX, "BackupFailed", "no space", warning=True)
    events.record(BOX, "BackupFailed", "no right", warning=True)

    rows = {row["message"]: row for row in written(api)}

    assert {message: row["count"] for message, row in rows.items()} == {"no space": 3, "no right": 1}
    assert rows["no space"]["type"] == "Warning"
    assert rows["no space"]["lastTimestamp"] == "2026-01-02T03:05:05Z"
    assert rows["no space"]["firstTimestamp"] == "2026-01-02T03:04:05Z"


def test_control_characters_are_replaced_and_the_length_is_limited() -> None:
    events, api, _ = world()

    events.record(BOX, "Odd", "a\n\tb \x1b[31mred\x00 \u202egnirts {{.}} $(id) \ud800" + "x" * 5000)

    (event,) = written(api)
    assert event["message"].startswith("a b \ufffd[31mred\ufffd \ufffdgnirts {{.}} $(id) \ufffdxxx")
    assert len(event["message"]) == 1024


def test_events_of_an_object_without_a_namespace_are_in_default() -> None:
    events, api, _ = world()
    api.add(BOXES, {"kind": "Box", "metadata": {"name": "wide"}})

    events.record(ClusterObject(BOXES, "", "wide"), "Seen", "yes")

    assert [row["involvedObject"]["name"] for row in written(api, "default")] == ["wide"]


@pytest.mark.parametrize(
    ("error", "problem"),
    [
        (ApiNotFound("namespaces db does not exist"), ""),
        (ApiForbidden("the API server's policy does not allow it: db is being terminated"), ""),
        (ApiForbidden("not allowed to create events"), "not allowed to create events"),
        (ApiUnavailable("away"), "away"),
    ],
)
def test_an_event_that_cannot_be_written_raises_no_error(error: HastewardError, problem: str) -> None:
    events, api, _ = world()
    api.on_call = FailNth(1, error, "create events")

    events.record(BOX, "Seen", "yes")
    assert events.problem == problem

    events.record(BOX, "Seen", "yes")
    assert events.problem == ""
    assert len(written(api)) == 1


def test_two_replicas_can_increase_the_count_at_the_same_time() -> None:
    events, api, _ = world()
    events.record(BOX, "Seen", "yes")
    api.on_call = FailNth(1, ApiConflict("changed"), "patch events")

    events.record(BOX, "Seen", "yes")

    assert written(api)[0]["count"] == 2
