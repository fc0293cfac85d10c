"""Bootstrapping a dead in-memory cluster: the source, the steps, and what an interruption leaves."""

from __future__ import annotations

from dataclasses import replace
from types import MappingProxyType
from typing import ClassVar

import pytest
import sweeps

from hasteward import testing
from hasteward.domain.errors import Refused, RunFailed
from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair import run as operation
from hasteward.pipelines.repair.run import RepairResult
from hasteward.pipelines.snapshots.manifests import manifest_of
from hasteward.ports.context import Depth
from hasteward_galera.resources import MARIADBS, STATEFUL_SETS
from hasteward_testing.conformance.base import kills
from hasteward_testing.conformance.heal import HealConformance

from tests.engines.galera.support import galera_start
from tests.engines.galera.support.galera_heal import SHOP, WithADump
from tests.engines.galera.support.galera_kit import OTHER, U, found
from tests.engines.galera.support.galera_start import Dead


class _Addressed(HealConformance):
    engine = WithADump()


def repair(state: str, request: RepairRequest | None = None) -> tuple[Dead, testing.World, RepairResult]:
    truth, world = galera_start.make(state)
    return truth, world, world.repair(_Addressed().addressed(), request or RepairRequest())


@pytest.mark.parametrize("state", ["killed", "aborted transfers", "stale files"])
def test_the_member_with_the_latest_data_starts_and_all_others_have_it_afterwards(state: str) -> None:
    truth, world, result = repair(state)

    assert [one.member for one in result.treated] == ["db-1"]
    assert result.well, state
    assert set(truth.rows.values()) == {SHOP | {"pot"}}
    assert list(truth.residue().values()) == [([], [])] * 3
    assert (world.unfinished, world.helpers) == (False, [])
    body = truth.api.objects[MARIADBS.title, "db", "db"]
    assert (body["spec"].get("suspend"), truth.is_latched) == (None, False)
    assert "the operator stopped all members" not in truth.ran


def test_a_member_whose_data_is_a_prefix_needs_no_sst() -> None:
    truth, _, _ = repair("killed")

    assert truth.sources == {"db-0": "IST", "db-2": "IST"}


def test_op1108_what_an_aborted_transfer_left_is_captured_and_replaced() -> None:
    truth, world, _ = repair("aborted transfers")

    assert truth.sources == {"db-0": "SST", "db-2": "SST"}
    saved = sorted(one.path for one in world.repository.listed if one.path.endswith(".tar"))
    assert saved == ["db/db/0-datadir.tar", "db/db/2-datadir.tar"]


def test_op1082_a_pod_without_a_node_keeps_nobody_down() -> None:
    truth, world, result = repair("no node")

    assert truth.main == {"db-0", "db-1"}
    assert (world.unfinished, truth.is_latched, result.well) == (False, False, False)
    assert "heal.not_joined" in world.reporter.warnings()


def test_a_cluster_that_goes_down_as_its_members_join_can_be_repaired_again() -> None:
    truth, world = galera_start.make("killed")

    def fail(_call: str) -> None:
        if len(truth.main) > 1 and not truth.fell:
            truth.fall()

    world.on_call = fail
    result = world.repair(_Addressed().addressed(), RepairRequest())

    assert not result.well
    assert "heal.down_again" in world.reporter.warnings()
    assert (world.unfinished, truth.is_latched) == (False, True), "the operator may recover it"
    world.next_run()
    assert world.repair(_Addressed().addressed(), RepairRequest()).well
    assert set(truth.rows.values()) == {SHOP | {"pot"}}


def test_a_first_member_that_never_serves_does_not_block_the_next_repair() -> None:
    truth, world = galera_start.make("killed")
    truth.damaged = {"db-1"}

    with pytest.raises(RunFailed, match="db-1 has not started the cluster") as caught:
        world.repair(_Addressed().addressed(), RepairRequest())
    assert caught.value.hint == "hasteward repair -e galera -c db -n db"
    truth.damaged = set()
    world.next_run()

    assert world.repair(_Addressed().addressed(), RepairRequest()).well
    assert not world.unfinished


def test_two_histories_are_never_mixed_although_their_numbers_fit() -> None:
    """db-2 is at 90 of the same UUID, so Galera would let it join with a row that nobody else has."""
    with pytest.raises(Refused, match="none accepts writes"):
        repair("two histories")

    truth, world, result = repair("two histories", RepairRequest(promote=1, force=True))

    assert result.well
    assert set(truth.rows.values()) == {SHOP | {"pot"}}
    assert truth.sources["db-2"] == "SST"
    kept = next(one for one in world.repository.listed if one.path == "db/db/2-datadir.tar")
    assert b"vase" in world.repository.files[kept.id]


def test_the_manifest_of_a_captured_member_has_the_position_that_was_read() -> None:
    _, world, _ = repair("two histories", RepairRequest(promote=1, force=True))

    catalogs = [manifest_of(world.repository, one).catalog for one in world.proven()]

    assert [one["position"] for one in catalogs if one.get("member") == "db-2"] == [f"{U}:90"]


def test_a_member_that_turns_out_to_have_more_stops_the_start_and_everything_is_as_before() -> None:
    truth, world = galera_start.make("killed")
    before = world.essence()

    def meanwhile(call: str) -> None:
        if call == "patch statefulsets":
            truth.servers["db-0"].recovered = (truth.servers["db-0"].uuid, 500)

    world.on_call = meanwhile
    with pytest.raises(Refused, match="now that all servers are stopped, the cluster is not"):
        world.repair(_Addressed().addressed(), RepairRequest())

    assert world.essence() == before


def test_a_cluster_that_came_back_by_itself_is_not_stopped() -> None:
    truth, world = galera_start.make("killed")

    def back(plan: object) -> bool:
        del plan
        for name in ("db-1", "db-0", "db-2"):
            truth._serve(name, truth.servers["db-1"].uuid, 101)
        truth.tick()
        return True

    world.approval = back  # type: ignore[assignment]
    with pytest.raises(Refused, match="accepts writes again"):
        world.repair(_Addressed().addressed(), RepairRequest())

    assert truth.main == {"db-0", "db-1", "db-2"}
    assert truth.api.objects[STATEFUL_SETS.title, "db", "db"]["spec"]["replicas"] == 3


def test_op1863_a_healthy_cluster_is_protected_from_its_operator_before_it_is_resumed() -> None:
    truth, _, result = repair("latched")

    assert [(one.member, one.remediation.value) for one in result.treated] == [("db-0", "relief")]
    assert (truth.is_latched, truth.main) == (False, {"db-0", "db-1", "db-2"})
    assert truth.api.objects[MARIADBS.title, "db", "db"]["spec"]["suspend"] is True


def test_what_an_earlier_recovery_left_is_removed_while_the_cluster_serves() -> None:
    truth, _, result = repair("forced")

    spec = truth.api.objects[MARIADBS.title, "db", "db"]["spec"]
    assert spec["galera"]["recovery"] == {"enabled": True}
    assert truth.config["db-1"] == {}
    assert result.well


def repair_now(
    world: testing.World, request: RepairRequest | None = None, depth: Depth = Depth.PLAIN
) -> RepairResult:
    """``hasteward repair``."""
    context = replace(world.context(), depth=depth)
    engine, asked = _Addressed().addressed(), request or RepairRequest()
    return operation.repair(engine, context, world.cluster, world.repository, asked)


@pytest.mark.parametrize("depth", [Depth.PLAIN, Depth.STOP])
def test_servers_that_wait_for_each_other_are_stopped_read_and_started_in_one_go(depth: Depth) -> None:
    truth, world = galera_start.make("waiting")
    finding = found(world.triage(_Addressed().addressed()), "galera-not-primary")

    result = repair_now(world, depth=depth)

    assert finding.remedy == "hasteward repair -e galera -c db -n db"
    assert result.well
    assert set(truth.rows.values()) == {SHOP | {"pot"}}
    assert (world.unfinished, truth.is_latched) == (False, False)
    assert truth.api.objects[MARIADBS.title, "db", "db"]["spec"].get("suspend") is None
    gate_changes = truth.api.writes.count("patch statefulsets db")
    assert gate_changes == 4, "set, lifted for the first member, set, and lifted for the others"
    assert len(world.approval.plans) == 2


def test_approving_the_stop_but_not_the_start_leaves_everything_as_before() -> None:
    _, world = galera_start.make("waiting")
    before = world.essence()
    answers = iter((True, False))
    world.approval = lambda _plan: next(answers)  # type: ignore[assignment]

    assert repair_now(world).dry_run
    assert world.essence() == before


def test_a_history_that_shows_once_all_are_stopped_is_not_given_up_without_its_capture() -> None:
    truth, world = galera_start.make("waiting")
    truth.servers["db-2"].recovered = (OTHER, 5000)

    with pytest.raises(Refused, match="stays suspended") as caught:
        repair_now(world, RepairRequest(promote=1, force=True, escrow=False))

    assert caught.value.hint.startswith("omit --no-escrow")
    assert not any(map(truth.has_pod, truth.servers))


def test_a_set_that_the_operator_had_just_scaled_to_zero_is_not_scaled_back_once_the_cluster_serves() -> None:
    """A stuck recovery scales from 3 pods to 0 and back, and finishes its pass although suspended."""
    truth, world = galera_start.make("waiting")

    def meanwhile(plan: object) -> bool:
        del plan
        truth.api.objects[STATEFUL_SETS.title, "db", "db"]["spec"]["replicas"] = 0
        return True

    world.approval = meanwhile  # type: ignore[assignment]

    assert repair_now(world).well
    assert truth.api.objects[STATEFUL_SETS.title, "db", "db"]["spec"]["replicas"] == 3


def test_a_recovery_from_the_wrong_member_is_halted_and_not_waited_out() -> None:
    """The operator confirms a suspension only after its pass, which would have overwritten the others."""
    truth, world = galera_start.make("killed")
    status = truth.api.objects[MARIADBS.title, "db", "db"]["status"]
    next(row for row in status["conditions"] if row["type"] == "GaleraReady")["status"] = "False"
    flagged = {"db-2": {"uuid": U, "seqno": 1, "safeToBootstrap": True}}
    status["galeraRecovery"] = {"state": flagged, "bootstrap": {"pod": "db-2"}}
    truth.busy, busy_when_down, tick = 20, [], truth.tick

    def watch() -> None:
        tick()
        if not truth.has_pod("db-2"):
            busy_when_down.append(truth.busy > 0)

    truth.tick = watch  # type: ignore[method-assign]

    assert repair_now(world).well
    assert busy_when_down[0]
    assert set(truth.rows.values()) == {SHOP | {"pot"}}


def test_a_server_that_ends_while_it_is_queried_does_not_count_as_one_that_may_serve() -> None:
    """Without a Primary component, each ends after half a minute; its pod says so a second later."""
    truth, world = galera_start.make("waiting")
    truth.ending = {"db-0", "db-1"}

    assert repair_now(world).well
    assert set(truth.rows.values()) == {SHOP | {"pot"}}


def test_servers_that_are_started_while_their_files_are_read_are_stopped_first() -> None:
    """With mariadb-operator 26.6, such healthy members would otherwise look unreadable."""
    truth, world = galera_start.make("restarting")
    report = world.triage(_Addressed().addressed(), Depth.DEEP)

    assert "delete PVC" not in report.authority_reason
    assert repair_now(world).well
    assert set(truth.rows.values()) == {SHOP | {"pot"}}
    assert (world.unfinished, world.helpers) == (False, [])


def test_a_server_that_does_not_answer_but_may_serve_is_not_stopped() -> None:
    truth, world = galera_start.make("waiting")
    truth.servers["db-2"].said = "ERROR 1045 (28000): Access denied"
    before = world.picture()

    with pytest.raises(Refused, match="cannot tell which member has the latest data"):
        repair_now(world)

    assert "triage.not_stopped" in world.reporter.warnings()
    assert world.picture() == before


def test_what_could_not_be_read_although_all_were_stopped_is_named() -> None:
    truth, world = galera_start.make("waiting")
    truth.servers["db-2"].recovered = None

    with pytest.raises(Refused, match="its position was not recovered") as caught:
        repair_now(world)

    assert caught.value.hint.splitlines()[0].endswith(" -n db --promote 1 --force")
    assert not any(map(truth.has_pod, truth.servers))


def test_two_histories_that_show_once_all_are_stopped_are_named_and_stay_stopped() -> None:
    truth, world = galera_start.make("waiting")
    truth.servers["db-2"].recovered = (OTHER, 5000)

    with pytest.raises(Refused, match="db-2 has another history") as caught:
        repair_now(world)

    assert [line.rpartition("-n db ")[2] for line in caught.value.hint.splitlines()] == [
        "--promote 1 --force",
        "--promote 2 --force",
    ]
    assert not any(map(truth.has_pod, truth.servers))
    assert repair_now(world, RepairRequest(promote=1, force=True)).well
    assert not world.unfinished


@pytest.mark.always
def test_a_stop_that_is_killed_anywhere_is_ended_by_the_next_repair() -> None:
    wrong = []
    for each in kills(lambda: galera_start.make("waiting")[1], repair_now, 40):
        each.world.next_run()
        result = repair_now(each.world)
        suspended = (result.after or result.before).maintenance
        if not result.well or suspended or each.world.unfinished or each.world.helpers:
            wrong.append(str(each.fault))

    assert wrong == []


@pytest.mark.timeout(900)
class TestStart(HealConformance):
    """Killed before every call, and every call failing once, in every way."""

    engine = WithADump()
    repairs = MappingProxyType({"killed": RepairRequest(escrow=False)})
    stride: ClassVar[int] = 40

    def world(self, state: str = testing.HEALTHY) -> testing.World:
        return galera_start.make(state)[1]


@pytest.mark.long
@pytest.mark.timeout(3600)
class TestEveryStart(TestStart):
    """The same at every call, also where data has to be captured first."""

    repairs = MappingProxyType(
        {
            "killed": RepairRequest(),
            "aborted transfers": RepairRequest(),
            "two histories": RepairRequest(promote=1, force=True),
        }
    )
    stride = sweeps.stride(50)


def test_the_operator_is_resumed_only_when_the_pods_are_ready() -> None:
    """Readiness lags behind the servers, and without a ready pod the operator stops them all again."""
    truth, world = galera_start.make("killed")
    latched: list[bool] = []

    def probe() -> None:
        latched.append(truth.is_latched)
        for server in truth.servers.values():
            server.unprobed = False

    for server in truth.servers.values():
        server.unprobed = True
    world.clock.after(90, probe)

    result = world.repair(_Addressed().addressed(), RepairRequest())

    assert latched == [True]
    assert result.well
    assert result.skipped[0] == "db-0 joins the cluster that db-1 starts"


def test_the_plan_after_a_stop_ends_with_resuming_the_operator() -> None:
    _, world, _ = repair("waiting")

    last = [step.text for step in world.approval.plans[-1].steps[-2:]]
    assert last == ["leave all members running", "resume the MariaDB"]
