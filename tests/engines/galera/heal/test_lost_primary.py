"""The primary dies while the repair of a member has suspended the operator; in memory."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

import pytest

from hasteward import ApiForbidden, RepairRequest, RunFailed, Warned, testing
from hasteward.ports.kubernetes import PODS, PodRef
from hasteward_galera.facts import volumes
from hasteward_galera.resources import MARIADBS
from hasteward_testing.kubernetes import Result

from tests.engines.galera.heal.test_repair import UNSAVED, engine
from tests.engines.galera.support.galera_heal import SICK, Ticking, Truth, crashes
from tests.engines.galera.support.galera_kit import CLUSTER

MARIADB = (MARIADBS.title, "db", "db")
SPLIT = RepairRequest(instance=2, force=True)


@dataclass
class SlowTransfer(Truth):
    """The primary db-0 crashes as db-2 begins to receive its data, which takes `ticks`."""

    ticks: int = 60
    is_transferring: bool = False
    #: the endpoint of the primary Service, the suspension and GaleraReady at the end of the transfer
    at_the_end: tuple[str, bool, str] | None = None

    def _start(self, name: str) -> None:
        self.api.add(PODS, self._pod(self.servers[name]))
        self.is_transferring = True
        crashes(self, "db-0")

    def _operate(self) -> None:
        super()._operate()
        mariadb = self.api.objects[MARIADB]
        is_suspended = bool(mariadb["spec"].get("suspend"))
        self.ticks -= self.is_transferring
        if self.is_transferring and not self.ticks:
            conditions = {row["type"]: row["status"] for row in mariadb["status"]["conditions"]}
            self.at_the_end = (self.endpoint(), is_suspended, conditions["GaleraReady"])
            self.is_transferring = False
            super()._start("db-2")


@dataclass
class SlowCapture(Truth):
    """The pod of the primary db-0 is deleted as the capture of db-2 begins; `fails` names a script."""

    fails: str = "nothing"
    #: the endpoint of the primary Service when the capture is over
    afterwards: str = ""

    def _clear(self, name: str, words: list[str]) -> Result:
        self.afterwards = self.endpoint()
        return super()._clear(name, words)

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        if self.fails in argv:
            return Result(b"", b"Input/output error", 1)
        if volumes.SIZE in argv and self.has_pod("db-0"):
            self.api.remove(PODS, "db", "db-0")
            self.tick()
        return super().__call__(pod, argv, stdin)


def world_of(truth: Truth, state: str) -> testing.World:
    SICK[state](truth)
    api = truth.kubernetes()
    return testing.World(CLUSTER, api, content=truth.content, damage=lambda: None, clock=Ticking(truth))


def warning(world: testing.World, code: str) -> str:
    return next(
        event.text for event in world.reporter.events if isinstance(event, Warned) and event.code == code
    )


@pytest.mark.parametrize(("fails_over", "service"), [(True, "db-1"), (False, "")])
def test_the_service_moves_during_a_transfer_which_stays_protected(*, fails_over: bool, service: str) -> None:
    truth = SlowTransfer(fails_over=fails_over)

    world_of(truth, "crashing").repair(engine(), UNSAVED)

    assert truth.at_the_end == (service, True, "False")


def test_the_service_moves_during_a_capture() -> None:
    truth = SlowCapture()

    world_of(truth, "diverged").repair(engine(), SPLIT)

    assert (truth.afterwards, truth.endpoint()) == ("db-1", "db-1")


def test_an_older_role_gets_the_command_that_moves_the_service() -> None:
    def forbid(call: str) -> None:
        if call == "patch services":
            raise ApiForbidden("services is forbidden")

    world = world_of(SlowCapture(), "diverged")
    world.on_call = forbid

    world.repair(engine(), SPLIT)

    text = warning(world, "heal.failover_off")
    assert text.startswith("failover is off although the primary db-0 is down")
    assert "to use db-1 now, run: kubectl patch service db-primary -n db" in text


def test_a_repair_that_fails_past_its_point_of_no_return_says_that_failover_is_off() -> None:
    world = world_of(SlowCapture(fails=volumes.CLEAR), "crashing")

    with pytest.raises(RunFailed):
        world.repair(engine(), UNSAVED)

    assert warning(world, "heal.failover_off").endswith("hasteward repair -e galera -c db -n db")
