"""The kubelet keeps restarting a crashing container, even while a helper pod reads its files."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass
from typing import Any

import pytest
from made_engines import made_engine

from hasteward.domain.errors import Refused
from hasteward.domain.events import StepDone
from hasteward.domain.reading import Unread
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Remediation
from hasteward.ports.context import Depth
from hasteward.ports.kubernetes import PERSISTENT_VOLUME_CLAIMS, PODS, ApiUnavailable, Json, PodRef, Resource
from hasteward.testing import FakeKubernetes
from hasteward_cnpg.evidence.cluster import Evidence
from hasteward_cnpg.facts.shell import END_MANAGER
from hasteward_cnpg.plugin import plugin
from hasteward_testing.kubernetes import Result

from tests.engines.cnpg.support.heal_kit import Truth
from tests.engines.cnpg.support.space_kit import FullTruth, make

ENGINE = made_engine(plugin.info(), plugin, frozenset({"triage", "plan", "heal"}))


@dataclass
class Looping(FullTruth):
    """pg-1's container starts during the file reads numbered in `during`, and runs for `lasts` ticks."""

    during: Collection[int] = ()
    lasts: int = 0
    readings: int = 0
    starts: int = 0
    remaining: int = 0

    def _look(self, api: FakeKubernetes, pod: PodRef, words: list[str]) -> Result:
        if pod.name.startswith("hasteward-pg-1-"):
            self.readings += 1
            if self.readings in self.during:
                self.starts, self.remaining = self.starts + 1, self.lasts
                super().tick(api)
        return super()._look(api, pod, words)

    def tick(self, api: FakeKubernetes) -> None:
        self.remaining = max(0, self.remaining - 1)
        super().tick(api)

    def _status(self, api: FakeKubernetes, name: str) -> Json:
        status = super()._status(api, name)
        if name == "pg-1":
            (row,) = status["containerStatuses"]
            row["restartCount"] += self.starts
            row["state"] = {"running": {}} if self.remaining else row["state"]
        return status


@pytest.mark.parametrize("lasts", [0, 6])
def test_the_files_are_read_again_when_the_container_has_ended(lasts: int) -> None:
    _, world = make(Looping(during={1}, lasts=lasts))

    result = world.repair(ENGINE, RepairRequest(escrow=False))

    assert [(one.member, one.remediation) for one in result.treated] == [("pg-1", Remediation.RELIEF)]


def test_a_slow_read_is_repeated_until_the_back_off_is_at_its_longest() -> None:
    _, world = make(Looping(during=range(1, 8)))

    result = world.repair(ENGINE, RepairRequest(escrow=False))

    assert [(done.member, done.remediation) for done in result.treated] == [("pg-1", Remediation.RELIEF)]


@pytest.mark.parametrize(("during", "lasts"), [(range(100), 0), ({1}, 10_000)], ids=["always", "for good"])
def test_files_do_not_count_if_the_container_ran_meanwhile(during: Collection[int], lasts: int) -> None:
    _, world = make(Looping(during=during, lasts=lasts))

    with pytest.raises(Refused, match="the container of pg-1 was started while its files were read"):
        world.repair(ENGINE, RepairRequest(escrow=False))


def test_files_do_not_count_if_it_is_unknown_whether_the_container_ran(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    _, world = make(Looping(during=range(100)))
    answer = FakeKubernetes.get

    def get(api: FakeKubernetes, resource: Resource, namespace: str, name: str) -> Json:
        if (resource, name) == (PODS, "pg-1"):
            raise ApiUnavailable("no answer")
        return answer(api, resource, namespace, name)

    monkeypatch.setattr(FakeKubernetes, "get", get)

    found = world.triage(ENGINE, Depth.DEEP).evidence_as(Evidence)

    assert found.members[0].files == Unread("whether the container of pg-1 runs: no answer")


def test_files_do_not_count_if_it_is_unknown_whether_the_volume_was_replaced(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    _, world = make()
    answer = FakeKubernetes.list

    def listed(api: FakeKubernetes, resource: Resource, namespace: str, **more: Any) -> list[Json]:
        # Let the first listing succeed, which happens before any exec.
        if resource == PERSISTENT_VOLUME_CLAIMS and api.execs:
            raise ApiUnavailable("no answer")
        return answer(api, resource, namespace, **more)

    monkeypatch.setattr(FakeKubernetes, "list", listed)

    found = world.triage(ENGINE, Depth.DEEP).evidence_as(Evidence)

    assert found.members[0].files == Unread("the PVC of pg-1: no answer")


@dataclass
class BackedOff(FullTruth):
    """The container of pg-1 starts only `back_off` ticks after its volume has free space."""

    back_off: int = 400

    def tick(self, api: FakeKubernetes) -> None:
        self.back_off -= self.left > 0
        (Truth if self.back_off > 0 else FullTruth).tick(self, api)


def test_the_run_says_that_it_waits_for_the_back_off() -> None:
    _, world = make(BackedOff())

    world.repair(ENGINE, RepairRequest(escrow=False))

    said = [one.text for one in world.reporter.events if isinstance(one, StepDone)]
    assert "Kubernetes starts the container of pg-1 after its back-off, within five minutes" in said


@dataclass
class Stuck(FullTruth):
    """The container of pg-1 runs, but its instance manager starts no server until it is ended."""

    running: bool = True
    stuck: bool = True

    def serves(self, api: FakeKubernetes, name: str) -> bool:
        return not (name == "pg-1" and self.stuck) and super().serves(api, name)

    def run(self, api: FakeKubernetes, pod: PodRef, argv: list[str]) -> Result:
        if END_MANAGER not in argv:
            return super().run(api, pod, argv)
        assert (pod.name, self.serves(api, "pg-1")) == ("pg-1", False)
        self.stuck = False
        return Result()


def test_an_instance_manager_that_has_given_up_on_the_full_volume_is_restarted_in_its_pod() -> None:
    """An undone relief leaves the instance manager stuck, so freeing space alone would not start
    the server.
    """
    _, world = make(Stuck())

    world.repair(ENGINE, RepairRequest(escrow=False))

    assert world.triage(ENGINE).healthy
