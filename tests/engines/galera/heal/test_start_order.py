"""The order in which a dead cluster starts, and a bootstrap member that fails its joiners; in memory."""

from __future__ import annotations

import contextlib
from dataclasses import dataclass, field, replace

import pytest

from hasteward import PODS, Overtaken, RepairRequest, testing
from hasteward.pipelines.repair import run as operation
from hasteward_galera.facts.volumes import BOOTSTRAP_FILE
from hasteward_galera.resources import MARIADBS

from tests.engines.galera.heal.test_fence import ENGINE, REPAIR, at
from tests.engines.galera.heal.test_lost_primary import warning
from tests.engines.galera.heal.test_primary_service import kill_when
from tests.engines.galera.support.galera_heal import SHOP, Ticking
from tests.engines.galera.support.galera_kit import CLUSTER, U, grastate
from tests.engines.galera.support.galera_start import DEAD, Dead

EVERYTHING = {SHOP | {"pot"}}


@dataclass
class Watched(Dead):
    """Notes the members that were started too early. The bootstrap member is db-1."""

    too_early: list[str] = field(default_factory=list)
    #: how many of its next starts leave db-1 a donor that sends nothing, and how that donor looks
    hangs: int = 0
    donor: dict[str, object] = field(default_factory=lambda: {"ready": False})
    bootstraps: int = 0

    def _start(self, name: str) -> None:
        first = self.servers["db-1"]
        if name != "db-1" and (not self.main or first.cached_address is not None):
            self.too_early.append(name)
        super()._start(name)
        if name == "db-1" and self.main:
            first.state = "Synced"
            self.bootstraps += 1

    def _join(self, name: str) -> None:
        if not self.main or self.bootstraps > self.hangs:
            super()._join(name)
            return
        for what, value in {"state": "Donor/Desynced", **self.donor}.items():
            setattr(self.servers["db-1"], what, value)


def outage(truth: Watched, state: str = "killed") -> testing.World:
    DEAD[state](truth)
    api = truth.kubernetes()
    return testing.World(
        CLUSTER, api, content=truth.content, damage=lambda: None, residue=truth.residue, clock=Ticking(truth)
    )


@pytest.mark.parametrize("cached", ["", "10.9.9.9"])
def test_the_others_start_only_when_dns_knows_the_first_member_which_serves_meanwhile(cached: str) -> None:
    truth = Watched()
    world = outage(truth)
    truth.servers["db-1"].cached_address = cached
    reached = []

    def expire() -> None:
        reached.append(truth.endpoint())
        truth.servers["db-1"].cached_address = None

    at(world, "remove the scheduling gate", lambda: world.clock.after(30, expire))

    assert world.repair(ENGINE, RepairRequest()).well
    assert (truth.too_early, reached, world.reporter.warnings()) == ([], ["db-1"], [])


@pytest.mark.parametrize("deleted", ["db-0", "db-1"])
def test_a_pod_that_is_deleted_while_the_first_member_starts_keeps_its_turn(deleted: str) -> None:
    truth = Watched(damaged={"db-1"})
    world = outage(truth)

    def delete() -> None:
        truth.api.remove(PODS, "db", deleted)
        truth.tick()
        truth.damaged = set()
        if deleted != "db-1":
            truth._start("db-1")

    at(world, "accepts writes in a Primary component", delete)

    assert world.repair(ENGINE, RepairRequest()).well
    assert truth.too_early == []


def test_a_resumed_repair_keeps_the_order() -> None:
    truth = Watched()
    world = outage(truth)
    truth.servers["db-1"].cached_address = ""
    assert kill_when(world, lambda _call: bool(truth.main))
    world.clock.after(30, lambda: setattr(truth.servers["db-1"], "cached_address", None))

    assert world.repair(ENGINE, RepairRequest()).well
    assert truth.too_early == []


def test_a_start_that_is_finished_at_the_third_attempt_is_not_also_called_taken_back() -> None:
    truth = Watched()
    world = outage(truth)
    assert kill_when(world, lambda _call: BOOTSTRAP_FILE in truth.config["db-1"])
    assert kill_when(world, lambda _call: bool(truth.main))

    result = world.repair(ENGINE, RepairRequest())

    assert (result.well, [target.member for target in result.finished], result.undone) == (True, ["db-1"], ())


def test_an_undo_starts_the_member_that_the_operator_has_chosen_first() -> None:
    truth = Watched()
    world = outage(truth)
    truth.config["db-1"][BOOTSTRAP_FILE], truth.servers["db-1"].grastate = "theirs", grastate(U, 101, 1)
    assert kill_when(world, lambda _call: not any(map(truth.has_pod, truth.servers)))
    truth.api.objects[MARIADBS.title, "db", "db"]["status"]["galeraRecovery"] = {"bootstrap": {"pod": "db-1"}}

    world.undo(ENGINE)

    assert (truth.too_early, truth.main) == ([], {"db-0", "db-1", "db-2"})


def test_a_first_member_that_dies_alone_is_bootstrapped_again() -> None:
    truth = Watched()
    world = outage(truth)
    at(world, "start the other members", truth.fall)

    assert world.repair(ENGINE, RepairRequest()).well
    assert (truth.too_early, set(truth.rows.values())) == ([], EVERYTHING)
    assert truth.sources == {"db-0": "IST", "db-2": "IST"}


@pytest.mark.parametrize(
    ("state", "asked", "second"),
    [("killed", RepairRequest(), "IST"), ("two histories", RepairRequest(promote=1, force=True), "SST")],
)
def test_a_donor_that_neither_serves_nor_sends_is_bootstrapped_again(
    state: str, asked: RepairRequest, second: str
) -> None:
    truth = Watched(hangs=1)
    world = outage(truth, state)

    assert world.repair(ENGINE, asked).well
    assert warning(world, "heal.donor_stuck").endswith("db-1 is bootstrapped again")
    assert (set(truth.rows.values()), truth.sources) == (EVERYTHING, {"db-0": "IST", "db-2": second})
    assert list(truth.residue().values()) == [([], [])] * 3


@pytest.mark.parametrize(
    "calls", [1, 70, 120, *(pytest.param(n, marks=pytest.mark.long) for n in range(5, 260, 9))]
)
def test_a_second_bootstrap_that_is_killed_is_finished(calls: int) -> None:
    truth = Watched(hangs=1)
    world = outage(truth)
    seen: list[str] = []

    def is_due(call: str) -> bool:
        if "heal.donor_stuck" in world.reporter.warnings():
            seen.append(call)
        return len(seen) >= calls

    assert kill_when(world, is_due)

    assert world.repair(ENGINE, RepairRequest()).well
    assert set(truth.rows.values()) == EVERYTHING


@pytest.mark.parametrize(
    ("member", "position", "why"),
    [
        ("db-2", (U, 500), "db-2 may have data that db-1 lacks"),
        ("db-2", None, "db-2 may have data that db-1 lacks"),
        ("db-1", (U, 99), "db-1 is at 67a44ea9:99, but was started at 67a44ea9:101"),
        ("db-1", None, "the position of db-1 is unknown"),
    ],
)
def test_there_is_no_second_bootstrap_if_a_member_has_changed(
    member: str, position: tuple[str, int] | None, why: str
) -> None:
    truth = Watched()
    world = outage(truth)

    def fall() -> None:
        truth.fall()
        truth.servers[member].recovered, truth.servers[member].grastate = position, grastate()

    at(world, "start the other members", fall)
    with pytest.raises(Overtaken, match=why) as caught:
        world.repair(ENGINE, RepairRequest())

    assert caught.value.hint.startswith(REPAIR)
    assert not any(map(truth.has_pod, truth.servers))


def test_a_donor_that_hangs_twice_ends_the_repair() -> None:
    truth = Watched(hangs=2)

    with pytest.raises(Overtaken, match="db-1 sends nothing to db-0"):
        outage(truth).repair(ENGINE, RepairRequest())


@pytest.mark.parametrize(
    ("donor", "because"),
    [
        ({}, "it still serves clients"),
        ({"ready": False, "queue": 3}, "may have their only copy"),
        ({"ready": False, "sending": True}, "its transfer has not ended"),
        ({"sending": True}, ""),
    ],
)
def test_a_donor_whose_stop_has_a_cost_is_only_named_with_its_restart(
    donor: dict[str, object], because: str
) -> None:
    truth = Watched(hangs=1, donor=donor)
    world = outage(truth)
    context = world.context()
    context = replace(context, tuning=replace(context.tuning, heal_seconds=40))

    with contextlib.suppress(Overtaken):
        operation.repair(ENGINE, context, world.cluster, world.repository, RepairRequest())

    assert (truth.bootstraps, truth.main) == (1, {"db-1"})
    assert ("heal.donor_stuck" in world.reporter.warnings()) is bool(because)
    if because:
        assert because in warning(world, "heal.donor_stuck")
        assert warning(world, "heal.donor_stuck").endswith("kubectl delete pod db-1 -n db")
