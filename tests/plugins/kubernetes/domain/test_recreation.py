"""Whether a StatefulSet creates a deleted pod again."""

from __future__ import annotations

import pytest

from hasteward import Json, NotRecreated, why_not_recreated

from tests.support.workloads import NOW, ago, running, stateful_set

IN_ORDER = "StatefulSet db creates its pods in order, and"


def verdict(body: Json | None, name: str, *pods: Json, repaired: tuple[str, ...] = ()) -> NotRecreated | None:
    by_name = {pod["metadata"]["name"]: pod for pod in pods}
    return why_not_recreated(body, by_name, name, NOW, repaired=repaired)


def with_metadata(body: Json, **metadata: object) -> Json:
    return body | {"metadata": body["metadata"] | metadata}


@pytest.mark.parametrize(
    ("second", "state"),
    [
        ([], "is missing"),
        ([running("db-1", ready=False)], "is not ready"),
        ([running("db-1") | {"status": {}}], "is not ready"),
        ([running("db-1", phase="Failed")], "is not ready"),
        ([with_metadata(running("db-1"), deletionTimestamp=ago(0))], "is being deleted"),
    ],
)
def test_a_pod_waits_for_the_pods_before_it_unless_the_policy_is_parallel(
    second: list[Json], state: str
) -> None:
    pods = [running("db-0"), *second, running("db-2", ready=False)]

    assert verdict(stateful_set(), "db-2", *pods) == NotRecreated(f"{IN_ORDER} db-1 {state}", "db-1")
    assert verdict(stateful_set(), "db-2", *pods, repaired=("db-1",)) is None
    assert verdict(stateful_set(), "db-1", *pods) is None
    assert verdict(stateful_set(podManagementPolicy="Parallel"), "db-2", *pods) is None


def test_a_pod_before_it_counts_when_it_has_been_ready_for_long_enough() -> None:
    body = stateful_set(minReadySeconds=60)
    too_young = NotRecreated(f"{IN_ORDER} db-0 has not been ready for 60 s yet (minReadySeconds)", "db-0")

    assert verdict(body, "db-1", running("db-0", since=59)) == too_young
    assert verdict(body, "db-1", running("db-0", since=None)) == too_young
    assert verdict(body, "db-1", running("db-0", since=60)) is None
    assert verdict(stateful_set(), "db-1", running("db-0", since=None)) is None


def test_only_the_declared_ordinals_come_back() -> None:
    body = stateful_set(replicas=2, ordinals={"start": 3})
    surplus = NotRecreated("it is not among the replicas of StatefulSet db, which is scaled to 2")

    verdicts = [verdict(body, f"db-{number}", running("db-3")) for number in (2, 3, 4, 5)]

    assert verdicts == [surplus, None, None, surplus]


def test_a_set_without_a_count_has_one_replica() -> None:
    body = {"metadata": {"name": "db"}, "spec": {}}

    assert verdict(body, "db-0", running("db-0")) is None
    assert verdict(body, "db-1", running("db-0")) is not None


def test_a_set_that_is_gone_or_going_creates_nothing() -> None:
    going = with_metadata(stateful_set(), deletionTimestamp=ago(0))

    assert verdict(None, "db-0", running("db-0")) == NotRecreated("it has no StatefulSet")
    assert verdict(going, "db-0", running("db-0")) == NotRecreated("StatefulSet db is being deleted")


@pytest.mark.parametrize(
    ("metadata", "is_owned"),
    [
        ({"ownerReferences": [{"uid": "set-1", "controller": True}]}, True),
        ({"ownerReferences": [{"uid": "other", "controller": True}]}, False),
        ({"ownerReferences": [{"uid": "other"}]}, True),
        ({"labels": {"app": "db", "more": "labels"}}, True),
        ({"labels": None}, False),
    ],
)
def test_the_set_must_own_the_pod_or_be_about_to_adopt_it(metadata: Json, is_owned: bool) -> None:
    foreign = None if is_owned else NotRecreated("StatefulSet db does not own it")

    assert verdict(stateful_set(), "db-0", with_metadata(running("db-0"), **metadata)) == foreign
