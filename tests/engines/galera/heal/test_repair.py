"""Repairing one member of an in-memory cluster, by the least invasive means while the others serve."""

from __future__ import annotations

from dataclasses import replace

import pytest

from hasteward import testing
from hasteward.domain.errors import HastewardError, Refused, RunFailed
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Remediation
from hasteward.pipelines.repair.run import RepairResult
from hasteward.plugins import Engine
from hasteward.ports.kubernetes import ApiConflict
from hasteward_galera.heal.client import ClusterClient, manifest_of
from hasteward_galera.resources import MARIADBS, STATEFUL_SETS
from hasteward_testing.conformance.heal import HealConformance
from hasteward_testing.streams import Loss, StreamFault

from tests.engines.galera.support import galera_heal
from tests.engines.galera.support.galera_heal import SHOP, Truth, WithADump
from tests.engines.galera.support.galera_kit import CLUSTER, Server, grastate

UNSAVED = RepairRequest(escrow=False)


class _Addressed(HealConformance):
    engine = WithADump()


def engine() -> Engine:
    return _Addressed().addressed()


def repair(state: str, request: RepairRequest = UNSAVED) -> tuple[Truth, testing.World, RepairResult]:
    truth, world = galera_heal.make(state)
    return truth, world, world.repair(engine(), request)


@pytest.mark.parametrize("state", [state for state in galera_heal.SICK if state != "diverged"])
def test_a_member_is_brought_back_and_nothing_of_ours_is_left(state: str) -> None:
    truth, world, result = repair(state)

    assert [target.member for target in result.treated]
    assert result.well, state
    assert truth.main == {"db-0", "db-1", "db-2"}
    assert set(truth.rows.values()) == {SHOP}
    assert list(truth.residue().values()) == [([], [])] * 3
    assert (world.unfinished, world.helpers) == (False, [])
    assert world.kubernetes.objects[MARIADBS.title, "db", "db"]["metadata"]["annotations"] == {"team": "shop"}


def test_the_others_go_on_serving_and_the_donor_is_not_the_primary() -> None:
    truth, world = galera_heal.make("crashing")
    served: list[int] = []
    world.on_call = lambda _call: served.append(len(truth.main))

    world.repair(engine(), UNSAVED)

    assert min(served) == 2
    assert "wsrep_sst_donor=db-1," in truth.sources["db-2"]


def test_the_primary_is_switched_before_its_member_is_touched_and_ordinal_0_is_like_any_other() -> None:
    truth, world, result = repair("the primary, number 0")

    assert [target.member for target in result.treated] == ["db-0"]
    assert truth.api.objects[MARIADBS.title, "db", "db"]["status"]["currentPrimary"] == "db-1"
    first = next(write for write in world.kubernetes.writes if " pods hasteward-" not in write)
    assert first.startswith(("create leases", "patch mariadbs"))
    assert "wsrep_sst_donor=db-2," in truth.sources["db-0"]


def test_a_suspension_by_someone_else_is_left_in_place() -> None:
    truth, _, _ = repair("suspended by somebody")

    assert truth.api.objects[MARIADBS.title, "db", "db"]["spec"]["suspend"] is True
    assert truth.ran.count("the operator made a new StatefulSet") == 0


def test_a_set_that_could_not_be_recreated_is_not_left_to_a_suspended_operator() -> None:
    _, world = galera_heal.make("suspended by somebody")

    def conflict(call: str) -> None:
        if call == "create statefulsets":
            raise ApiConflict("object is being deleted")

    world.on_call = conflict
    with pytest.raises(HastewardError):
        world.repair(engine(), UNSAVED)
    world.next_run()

    assert world.unfinished
    world.repair(engine(), UNSAVED)
    assert world.triage(engine()).healthy


def test_a_set_that_is_still_being_deleted_is_recreated_once_it_is_gone() -> None:
    truth, world = galera_heal.make()
    body = truth.api.objects[STATEFUL_SETS.title, "db", "db"]
    body["metadata"]["deletionTimestamp"] = "2026-01-01T00:00:00Z"
    world.clock.after(3, lambda: truth.api.remove(STATEFUL_SETS, "db", "db"))

    ClusterClient(CLUSTER).adopt(world.context(), manifest_of(body))

    assert "deletionTimestamp" not in truth.api.get(STATEFUL_SETS, "db", "db")["metadata"]


def test_a_suspension_after_the_plan_stops_the_repair() -> None:
    truth, world = galera_heal.make("crashing")

    def somebody(plan: object) -> bool:
        del plan
        truth.api.objects[MARIADBS.title, "db", "db"]["spec"]["suspend"] = True
        return True

    world.approval = somebody  # type: ignore[assignment]
    with pytest.raises(Refused, match="was suspended since the plan was made"):
        world.repair(engine(), UNSAVED)

    assert truth.api.objects[MARIADBS.title, "db", "db"]["spec"]["suspend"] is True
    assert not world.unfinished


def test_galera_ready_is_set_before_the_operator_is_resumed() -> None:
    """mariadb-operator #1863: it would stop all members."""
    truth, _, _ = repair("latched")

    rows = truth.api.objects[MARIADBS.title, "db", "db"]["status"]["conditions"]
    assert next(row["status"] for row in rows if row["type"] == "GaleraReady") == "True"


def test_old_data_stays_until_the_member_is_synced_where_there_is_room() -> None:
    truth, world = galera_heal.make("crashing, with room")
    kept: list[object] = []
    world.on_call = lambda _call: kept.append(bool(truth.aside["db-2"]) and "db-2" in truth.main)

    world.repair(engine(), UNSAVED)

    assert any(kept)
    assert truth.aside["db-2"] == {}


def test_an_own_branch_is_captured_before_it_is_given_up() -> None:
    truth, world, _ = repair("diverged", RepairRequest(instance=2, force=True))

    store = world.repository
    (saved,) = [one for one in store.listed if one.path == "db/db/2-datadir.tar"]
    assert b"pot" in store.files[saved.id]
    assert truth.ran.index("TAR") < truth.ran.index("CLEAR")
    assert truth.rows["db-2"] == SHOP


def test_a_capture_that_fails_keeps_the_member_down_because_a_restart_could_lose_its_branch() -> None:
    truth, world = galera_heal.make("diverged")
    world.kubernetes.faults.append(StreamFault(Loss.CUT, 9, match="exec tar"))
    request = RepairRequest(instance=2, force=True)

    with pytest.raises(RunFailed, match="it stays down until its data is captured"):
        world.repair(engine(), request)
    held = truth.rows["db-2"]
    with pytest.raises(Refused, match="cannot undo any more: an irreversible step has begun"):
        world.undo(engine())
    world.next_run()
    world.repair(engine(), request)

    assert held == SHOP | {"pot"}
    assert truth.main == {"db-0", "db-1", "db-2"}
    assert any(one.path == "db/db/2-datadir.tar" for one in world.repository.listed)


def test_a_member_that_does_not_come_back_keeps_its_old_data_and_the_command_is_named() -> None:
    truth, world = galera_heal.make("crashing, with room")
    start = truth._start

    def stuck(name: str) -> None:
        start(name)
        truth.servers[name].answers = False

    truth._start = stuck  # type: ignore[method-assign]
    result = world.repair(engine(), UNSAVED)

    assert not result.well
    assert {"heal.not_synced", "repair.unfinished"} <= set(world.reporter.warnings())
    assert truth.aside["db-2"]
    truth.servers["db-2"].answers = True
    world.next_run()
    assert world.repair(engine(), UNSAVED).well
    assert list(truth.residue().values()) == [([], [])] * 3


@pytest.mark.parametrize("restarted", [False, True])
@pytest.mark.always
def test_a_transfer_may_take_hours_unless_it_begins_again_and_again(restarted: bool) -> None:
    truth, world = galera_heal.make("crashing")
    begun = world.clock.monotonic()

    def receives(server: Server) -> None:
        if server.name == "db-2":
            truth.received += 1
            server.restarts += restarted
            server.answers = world.clock.monotonic() - begun > 3600

    truth.on_ask = receives

    assert world.repair(engine(), UNSAVED).well is not restarted


@pytest.mark.parametrize("failures", [1, 5])
def test_a_joiner_whose_ist_failed_is_restarted_once(failures: int) -> None:
    """With two joiners at once the server can log "Receiving IST failed, node restart required" and
    hang on.
    """
    truth, world = galera_heal.make("crashing")
    start = truth._start

    def fails(name: str) -> None:
        start(name)
        server = truth.servers[name]
        server.size = None
        if server.start <= 1 + failures:
            server.primary, server.size = False, 0
            truth.among("db-0", "db-1")

    truth._start = fails  # type: ignore[method-assign]
    result = world.repair(engine(), UNSAVED)

    assert result.well is (failures == 1)
    assert truth.servers["db-2"].start == 3


def test_a_member_that_refuses_to_bootstrap_keeps_its_data() -> None:
    """mariadb-operator #1626: a file on another volume is what keeps it from joining."""
    truth, _, result = repair("refuses to bootstrap")

    assert [target.remediation for target in result.treated] == [Remediation.RESTART]
    assert truth.ran == ["SAVE_STATE", "CONFIGURE", "TIDY"]
    assert truth.servers["db-2"].grastate == grastate(seqno=90)
    assert truth.main == {"db-0", "db-1", "db-2"}


def test_the_primary_is_made_anew_if_it_is_named_because_every_member_can_take_its_role() -> None:
    truth, _, result = repair(testing.HEALTHY, replace(UNSAVED, instance=0, force=True))

    assert result.well
    assert truth.api.objects[MARIADBS.title, "db", "db"]["status"]["currentPrimary"] == "db-1"
    assert truth.ran == ["CLEAR", "CONFIGURE", "TIDY"]


def test_the_primary_is_not_touched_while_somebody_has_suspended_its_operator() -> None:
    truth, world = galera_heal.make()
    truth.api.objects[MARIADBS.title, "db", "db"]["spec"]["suspend"] = True

    with pytest.raises(Refused, match="db-0 is the primary"):
        world.repair(engine(), replace(UNSAVED, instance=0, force=True))
