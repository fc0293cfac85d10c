"""There are never two leaders, and there is soon a new one."""

from __future__ import annotations

import random
from collections.abc import Callable, Mapping
from datetime import datetime, timedelta
from typing import Any

import pytest

from hasteward.ports.kubernetes import LEASES, ApiUnavailable, Json, Resource
from hasteward.testing import FakeKubernetes, VirtualClock
from hasteward_operator.leader import (
    DEADLINE_SECONDS,
    DURATION_SECONDS,
    RENEW_SECONDS,
    LeaderElection,
)


def spec(api: FakeKubernetes) -> dict[str, Any]:
    found: dict[str, Any] = api.objects[LEASES.title, "ops", "hasteward"]["spec"]
    return found


def replica(api: FakeKubernetes, clock: VirtualClock, identity: str) -> LeaderElection:
    return LeaderElection(api, clock, namespace="ops", identity=identity)


def test_the_first_replica_leads_and_the_second_waits() -> None:
    api, clock = FakeKubernetes(), VirtualClock()
    one, two = replica(api, clock, "one"), replica(api, clock, "two")
    assert not one.leading()

    one.start()
    two.start()
    clock.sleep(600)

    assert (one.leading(), two.leading()) == (True, False)
    assert spec(api) == {
        "holderIdentity": "one",
        "leaseDurationSeconds": DURATION_SECONDS,
        "acquireTime": "2026-01-02T03:04:05.000000Z",
        "renewTime": "2026-01-02T03:14:05.000000Z",
        "leaseTransitions": 0,
    }


def test_a_leader_that_stops_releases_the_lease() -> None:
    api, clock = FakeKubernetes(), VirtualClock()
    one, two = replica(api, clock, "one"), replica(api, clock, "two")
    one.start()
    two.start()

    one.stop()
    assert not one.leading()
    clock.sleep(RENEW_SECONDS)

    assert two.leading()
    assert (spec(api)["holderIdentity"], spec(api)["leaseTransitions"]) == ("two", 1)
    one.stop()
    assert spec(api)["holderIdentity"] == "two", (
        "stopping twice does not release the Lease of another replica"
    )


def test_a_leader_stops_leading_in_time_if_the_api_server_hangs() -> None:
    clock = VirtualClock()

    def hang(_call: str) -> None:
        clock.sleep(3600)
        raise ApiUnavailable("no answer")

    api = FakeKubernetes()
    one = replica(api, clock, "one")
    one.start()
    api.on_call = hang
    seen: list[bool] = []
    clock.after(DEADLINE_SECONDS - 1, lambda: seen.append(one.leading()))
    clock.after(DEADLINE_SECONDS, lambda: seen.append(one.leading()))

    clock.sleep(60)

    assert seen == [True, False]
    assert one.problem == "no answer"


def test_a_leader_stops_leading_if_its_process_was_frozen() -> None:
    api, clock = FakeKubernetes(), VirtualClock()
    one = replica(api, clock, "one")
    one.start()

    clock.freeze(DEADLINE_SECONDS)

    assert not one.leading()


def test_a_dead_leader_is_replaced_whatever_the_clocks_show() -> None:
    for jump in (0, -86400 * 365, 86400 * 365):
        api, clock = FakeKubernetes(), VirtualClock()
        one, two = replica(api, clock, "one"), replica(api, clock, "two")
        one.start()
        two.start()
        assert one._stop_renewing is not None
        one._stop_renewing()
        clock.step(jump)

        clock.sleep(DURATION_SECONDS - 1)
        assert not two.leading()
        clock.sleep(RENEW_SECONDS + 1)
        assert two.leading()


@pytest.mark.parametrize("wrong", [None, {}, {"holderIdentity": "x", "leaseDurationSeconds": "soon"}])
def test_an_invalid_lease_is_taken_over_after_a_while(wrong: Any) -> None:
    api, clock = FakeKubernetes(), VirtualClock()
    api.add(LEASES, {"metadata": {"name": "hasteward", "namespace": "ops"}, "spec": wrong})
    one = replica(api, clock, "one")
    one.start()

    clock.sleep(DURATION_SECONDS + RENEW_SECONDS)

    assert one.leading()


def test_a_leader_keeps_leading_if_its_lease_is_changed_or_deleted() -> None:
    api, clock = FakeKubernetes(), VirtualClock()
    one = replica(api, clock, "one")
    one.start()
    api.patch(LEASES, "ops", "hasteward", {"metadata": {"labels": {"touched": "yes"}}})
    clock.sleep(RENEW_SECONDS)
    assert spec(api)["renewTime"] == "2026-01-02T03:04:10.000000Z"

    api.remove(LEASES, "ops", "hasteward")
    clock.sleep(RENEW_SECONDS)

    assert one.leading()
    assert spec(api)["holderIdentity"] == "one"


def test_without_the_right_there_is_no_leader_and_the_reason_is_known() -> None:
    api, clock = FakeKubernetes(denied={("create", "leases")}), VirtualClock()
    one = replica(api, clock, "one")

    one.start()

    assert not one.leading()
    assert one.problem == "not allowed to create leases"


class Skewed:
    """The clock of another machine, with a different time and start."""

    def __init__(self, clock: VirtualClock, wall: float, counted: float) -> None:
        self._clock = clock
        self.wall = wall
        self._counted = counted

    def now(self) -> datetime:
        return self._clock.now() + timedelta(seconds=self.wall)

    def monotonic(self) -> float:
        return self._clock.monotonic() + self._counted

    def sleep(self, seconds: float) -> None:
        self._clock.sleep(seconds)

    def every(self, seconds: float, act: Callable[[], None]) -> Callable[[], None]:
        return self._clock.every(seconds, act)


class Race(FakeKubernetes):
    """An API server for two replicas: it is slow or unavailable, and responses are lost."""

    def __init__(self, seed: int) -> None:
        super().__init__(on_call=self._before)
        self.dice = random.Random(seed)  # noqa: S311 - repeatable, and no secret
        self.time = VirtualClock()
        self.calm = False
        self.clocks = [Skewed(self.time, self.dice.uniform(-1e6, 1e6), n * 1e5) for n in range(2)]
        self.replicas = [
            LeaderElection(self, clock, namespace="ops", identity=f"r{n}")
            for n, clock in enumerate(self.clocks)
        ]

    def check(self) -> None:
        assert [one.leading() for one in self.replicas].count(True) <= 1

    def _before(self, _call: str) -> None:
        self.check()
        if self.calm:
            return
        match self.dice.randrange(8):
            case 0:
                self.time.sleep(self.dice.choice([1, 5, 30, 90]))
            case 1:
                raise ApiUnavailable("away")
            case 2:
                self.dice.choice(self.clocks).wall += self.dice.uniform(-1e6, 1e6)
            case 3:
                self.dice.choice(self.replicas).renew()
        self.check()

    def replace(self, resource: Resource, namespace: str, name: str, body: Mapping[str, Any]) -> Json:
        return self._answer(super().replace(resource, namespace, name, body))

    def create(self, resource: Resource, namespace: str, body: Mapping[str, Any]) -> Json:
        return self._answer(super().create(resource, namespace, body))

    def _answer(self, body: Json) -> Json:
        if not self.calm and self.dice.randrange(8) == 0:
            raise ApiUnavailable("the response was lost")
        return body


@pytest.mark.parametrize("races", [200, pytest.param(1000, marks=pytest.mark.long)])
def test_many_races_have_one_leader_each(races: int) -> None:
    for seed in range(races):
        race = Race(seed)
        for one in race.replicas:
            race.time.after(race.dice.choice([0, 0, 1, 4]), one.start)
        for _ in range(12):
            race.time.sleep(race.dice.uniform(1, 9))
            race.check()
        race.calm = True

        race.time.sleep(DURATION_SECONDS + 3 * RENEW_SECONDS)

        assert [one.leading() for one in race.replicas].count(True) == 1, seed
