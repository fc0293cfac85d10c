"""After a bootstrap, clients write as soon as the first member serves. In memory."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

import pytest

from hasteward import Refused, RepairRequest, testing
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.gate import Gate
from hasteward_galera.resources import MARIADBS, POD_NAME_LABEL
from hasteward_testing.conformance.heal import HealConformance

from tests.engines.galera.support.galera_heal import SERVICE, Ticking, WithADump
from tests.engines.galera.support.galera_kit import CLUSTER
from tests.engines.galera.support.galera_start import DEAD, Dead


class _Addressed(HealConformance):
    engine = WithADump()


ENGINE = _Addressed().addressed()
MARIADB = (MARIADBS.title, "db", "db")
PROBE_TICKS = 30


@dataclass
class SlowProbes(Dead):
    """The pods become ready long after the first server has started."""

    ticks_to_probe: int = PROBE_TICKS
    #: db-1 sends a state transfer until the pods are probed
    donates: bool = False
    #: each member that clients have reached, in order
    reached: tuple[str, ...] = ()
    #: ticks in which a server served and no client reached it
    wasted: int = 0

    def tick(self) -> None:
        self.ticks_to_probe -= bool(self.main)
        is_early = self.ticks_to_probe > 0
        for server in self.servers.values():
            server.unprobed = is_early
        self.servers["db-1"].state = "Donor/Desynced" if self.donates and is_early else "Synced"
        super().tick()
        endpoint = self.endpoint()
        self.wasted += bool(self.main) and not endpoint
        if endpoint and self.reached[-1:] != (endpoint,):
            self.reached += (endpoint,)


def outage(truth: SlowProbes) -> testing.World:
    """All servers were killed, and db-1 has the latest data."""
    DEAD["killed"](truth)
    api = truth.kubernetes()
    return testing.World(
        CLUSTER, api, content=truth.content, damage=lambda: None, residue=truth.residue, clock=Ticking(truth)
    )


def service_spec(truth: Dead) -> object:
    return truth.api.objects[SERVICE]["spec"]


@pytest.mark.parametrize("donates", [False, True])
@pytest.mark.parametrize("primary", ["db-0", "db-1"])
def test_clients_reach_the_first_member_before_its_probe_and_stay_there(primary: str, donates: bool) -> None:
    truth = SlowProbes(primary=primary, donates=donates)

    assert outage(truth).repair(ENGINE, RepairRequest()).well

    assert truth.wasted < PROBE_TICKS / 4
    assert truth.reached == ("db-1",)
    assert truth.api.objects[MARIADB]["spec"]["galera"]["primary"]["podIndex"] == 1
    assert service_spec(truth) == {"selector": {POD_NAME_LABEL: "db-1"}}


def test_an_update_that_the_operator_reports_does_not_keep_the_clients_waiting() -> None:
    """The real operator may report one while the pods are replaced, and keeps that while it is suspended."""
    truth = SlowProbes(primary="db-0", conditions={"Updated": ("False", "Updating")})

    outage(truth).repair(ENGINE, RepairRequest())

    assert truth.reached == ("db-1",)


@pytest.mark.parametrize(
    "settings",
    [
        {"fails_over": False},
        {"fails_over": False, "failover_field": "automaticFailover"},
        {"spec": {"maxScaleRef": {"name": "proxy"}}},
    ],
)
def test_a_primary_that_may_not_fail_over_is_kept(settings: dict[str, Any]) -> None:
    truth = SlowProbes(primary="db-0", **settings)

    assert outage(truth).repair(ENGINE, RepairRequest()).well

    assert truth.reached == ("db-0",)


def test_a_primary_that_is_ready_already_is_kept() -> None:
    truth = SlowProbes(primary="db-0", ticks_to_probe=0)
    world = outage(truth)
    assert kill_when(world, lambda _call: bool(truth.main))
    Gate(ClusterClient(CLUSTER)).lift(world.context())  # somebody starts the others by hand

    assert world.repair(ENGINE, RepairRequest()).well

    assert truth.reached == ("db-0",)


@pytest.mark.parametrize("verb", ["get", "patch"])
def test_the_role_of_an_earlier_release_still_repairs(verb: str) -> None:
    truth = SlowProbes(primary="db-0")
    world = outage(truth)
    truth.api.denied = {(verb, "services")}

    assert world.repair(ENGINE, RepairRequest()).well

    assert truth.reached == ("db-0",)


def test_a_service_that_its_owner_publishes_stays_published() -> None:
    truth = SlowProbes(primary="db-1")
    world = outage(truth)
    truth.api.objects[SERVICE]["spec"]["publishNotReadyAddresses"] = True

    assert world.repair(ENGINE, RepairRequest()).well

    assert service_spec(truth) == {"selector": {POD_NAME_LABEL: "db-1"}, "publishNotReadyAddresses": True}


def kill_when(world: testing.World, is_due: Callable[[str], bool]) -> bool:
    """Run a repair that is killed before the first call for which `is_due` holds; False if there is none."""

    def die(call: str) -> None:
        if is_due(call):
            raise testing.Killed

    world.on_call = die
    with contextlib.suppress(testing.Killed):
        world.repair(ENGINE, RepairRequest())
        return False
    world.next_run()
    return True


@pytest.mark.parametrize("call", ["patch mariadbs", "patch mariadbs/status", "patch services", "exec"])
def test_a_repair_that_is_killed_while_it_moves_the_clients_is_finished(call: str) -> None:
    truth = SlowProbes(primary="db-0")
    world = outage(truth)

    assert kill_when(
        world, lambda made: made == call and bool(truth.endpoint() if call == "exec" else truth.main)
    )

    assert world.repair(ENGINE, RepairRequest()).well
    primary = truth.api.objects[MARIADB]["status"]["currentPrimary"]
    assert truth.reached == (primary,)
    assert service_spec(truth) == {"selector": {POD_NAME_LABEL: primary}}


def test_a_resumed_repair_sends_no_client_to_one_side_of_a_split() -> None:
    truth = SlowProbes(primary="db-0", ticks_to_probe=10_000)
    world = outage(truth)
    assert kill_when(world, lambda call: call == "get services")
    Gate(ClusterClient(CLUSTER)).lift(world.context())
    truth.among("db-0", "db-2")
    truth.among("db-1")

    with contextlib.suppress(Refused):
        world.repair(ENGINE, RepairRequest())

    assert truth.reached == ()
