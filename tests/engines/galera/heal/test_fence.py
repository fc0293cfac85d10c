"""Stopped servers stay stopped under a busy operator, and a rollback loses nothing. In memory."""

from __future__ import annotations

import contextlib
import copy
from collections.abc import Callable
from functools import partial

import pytest
import sweeps
from worst_moment import Point, play, points, sweep

from hasteward import PODS, Depth, Held, Overtaken, PhaseStarted, Refused, RepairRequest, testing
from hasteward_commands.undo.pipeline import undo
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.heal.gate import Gate, ungated
from hasteward_testing.conformance.heal import HealConformance

from tests.engines.galera.support import galera_busy, galera_heal
from tests.engines.galera.support.galera_busy import REPAIRS, SET, Busy
from tests.engines.galera.support.galera_heal import SHOP, WithADump
from tests.engines.galera.support.galera_kit import OTHER, found


class _Addressed(HealConformance):
    engine = WithADump()


ENGINE = _Addressed().addressed()
PROMOTE = RepairRequest(promote=1, force=True)
REPAIR = "hasteward repair -e galera -c db -n db"


def at(world: testing.World, words: str, move: Callable[[], object], *, once: bool = True) -> None:
    """Make the move at the first call after the run has announced a step with these words."""

    def watch(_call: str) -> None:
        if any(isinstance(event, PhaseStarted) and words in event.text for event in world.reporter.events):
            if once:
                world.on_call = lambda _call: None
            move()

    world.on_call = watch


def killed_at(words: str, repair: str = "job fails") -> tuple[Busy, testing.World]:
    def die() -> None:
        raise testing.Killed

    truth, world = galera_busy.make(repair)
    at(world, words, die, once=False)
    with contextlib.suppress(testing.Killed):
        world.repair(ENGINE, PROMOTE)
    world.next_run()
    return truth, world


def captures(world: testing.World) -> bytes:
    return b"".join(world.repository.files[one.id] for one in world.repository.listed if ".tar" in one.path)


@pytest.mark.parametrize("by_a_person", [False, True])
def test_a_pass_that_times_out_starts_no_server_and_an_old_suspended_is_no_proof(by_a_person: bool) -> None:
    truth, world = galera_busy.make("job fails")
    next(row for row in truth.mariadb["status"]["conditions"] if row["type"] == "Ready")["reason"] = (
        "Suspended"
    )
    truth.mariadb["spec"]["suspend"] = by_a_person
    seen = []
    at(world, "read the position", lambda: seen.append((truth.pass_left, truth.starts)))

    assert world.repair(ENGINE, PROMOTE).well
    assert seen == [(0, 0)]
    assert b"jug" in captures(world)
    assert truth.mariadb["spec"]["suspend"] is by_a_person


def test_a_pod_that_is_only_named_like_a_member_is_not_deleted() -> None:
    truth, world = galera_busy.make("job fails")
    truth.api.add(PODS, {"metadata": {"name": "db-24567", "namespace": "db"}, "spec": {}})

    assert world.repair(ENGINE, PROMOTE).well
    assert truth.has_pod("db-24567")


def test_a_donor_stays_in_service_until_all_have_joined() -> None:
    truth, world = galera_busy.make("job fails")
    seen = []
    at(world, "wait until db-2", lambda: seen.append(truth.mariadb["spec"]["galera"]["availableWhenDonor"]))

    world.repair(ENGINE, PROMOTE)

    assert seen == [True]
    assert "availableWhenDonor" not in truth.mariadb["spec"]["galera"]


def test_the_fence_outlasts_a_resume_and_the_run_says_so() -> None:
    truth, world = galera_busy.make("job fails")
    at(world, "capture the files", lambda: (truth.resume(), truth.tick()))

    assert world.repair(ENGINE, PROMOTE).well
    assert "heal.fence_broken" in world.reporter.warnings()
    assert b"jug" in captures(world)


def test_a_resume_while_positions_are_read_is_named_before_any_file_is_changed() -> None:
    truth, world = galera_busy.make("job fails")

    def recover() -> None:
        truth.resume()
        truth.pass_left = 40
        truth.api.objects[SET] = ungated(truth.api.objects[SET])
        truth.scale(0)
        for name in truth.servers:
            truth.evict(name)

    def from_here() -> None:
        world.reporter.events.clear()
        at(world, "storage-db-0", recover)

    at(world, "read the position", from_here)
    with pytest.raises(Overtaken, match=r"somebody has resumed .* stays suspended"):
        world.repair(ENGINE, PROMOTE)

    assert truth.ran == []


def test_a_resume_is_named_as_the_cause_of_an_outage_while_a_member_joins() -> None:
    truth, world = galera_busy.make("healthy primary")

    def recover() -> None:
        truth.resume()
        truth.pass_left = 1000
        truth.scale(0)
        truth.tick()

    at(world, "wait until db-0 is Synced", recover)
    with pytest.raises(Overtaken):
        world.repair(ENGINE, RepairRequest(instance=0, force=True))

    assert "any more; somebody has resumed the MariaDB" in str(world.reporter.events)


def test_files_on_which_a_server_was_started_meanwhile_are_no_capture() -> None:
    truth, world = galera_busy.make("job fails")
    at(world, "capturing the files", partial(truth.start_by_hand, "db-0"))

    with pytest.raises(Overtaken, match=r"db-0 got a pod .* stays suspended"):
        world.repair(ENGINE, PROMOTE)

    assert captures(world) == b""
    assert truth.main == {"db-0"}


def test_undo_keeps_the_fence_and_the_next_repair_lifts_it() -> None:
    truth, world = killed_at("read the position")

    with pytest.raises(Held, match="stays suspended") as caught:
        world.undo(ENGINE)

    assert (caught.value.hint, truth.starts) == (REPAIR, 0)
    assert world.repair(ENGINE, PROMOTE).well
    assert b"jug" in captures(world)
    assert (world.unfinished, "suspend" in truth.mariadb["spec"]) == (False, False)


def test_a_forced_undo_hands_the_cluster_back() -> None:
    truth, world = killed_at("read the position")

    undo(ENGINE, world.context(), world.cluster, force=True)

    assert all(map(truth.has_pod, truth.servers))
    assert (world.unfinished, "suspend" in truth.mariadb["spec"]) == (False, False)


def test_undo_leaves_a_cluster_that_serves_again_running_and_safe_from_its_operator() -> None:
    truth, world = killed_at("write 1-bootstrap.cnf")
    truth.start_by_hand("db-1", "db-0", "db-2")
    processes = [server.node for server in truth.servers.values()]

    world.undo(ENGINE)

    assert [server.node for server in truth.servers.values()] == processes
    assert "the operator stopped all members" not in truth.ran
    assert world.triage(ENGINE).healthy
    assert list(truth.residue().values()) == [([], [])] * 3


def test_a_member_that_shows_more_data_once_it_is_stopped_is_not_let_join() -> None:
    truth, world = galera_heal.make("crashing")

    def differ() -> None:
        truth.servers["db-2"].recovered, truth.rows["db-2"] = (OTHER, 500), SHOP | {"jug"}
        truth.broken.clear()

    at(world, "read the position", differ)
    with pytest.raises(Refused, match="more data than the plan gives up") as caught:
        world.repair(ENGINE, RepairRequest())
    world.next_run()

    assert caught.value.hint.endswith(f"{REPAIR} -i 2 --force")
    assert world.repair(ENGINE, RepairRequest(instance=2, force=True)).well
    assert b"jug" in captures(world)
    assert not world.unfinished


def test_a_gate_that_no_journal_names_is_found_and_removed_only_after_a_look() -> None:
    truth, world = galera_heal.make()
    Gate(ClusterClient(world.cluster)).set(world.context())
    truth.api.objects.pop(("pods", "db", "db-2"))
    truth.tick()

    assert found(world.triage(ENGINE), "galera-gated").remedy.endswith(" --deep")
    assert found(world.triage(ENGINE, Depth.DEEP), "galera-gated").remedy.endswith("delete pod db-2 -n db")


def test_among_equals_the_most_advanced_member_is_the_one_that_is_offered() -> None:
    truth, world = galera_busy.make("job fails")
    truth.servers["db-0"].recovered = truth.servers["db-1"].recovered
    truth.fail_over()

    with pytest.raises(Refused, match="db-0 is the most advanced") as caught:
        world.repair(ENGINE, RepairRequest())

    assert "--promote 0" in caught.value.hint
    assert [one.role for one in world.triage(ENGINE, Depth.DEEP).assessments[:2]] == ["furthest"] * 2


@pytest.mark.parametrize(
    ("repair", "point"),
    [
        ("waiting", Point("start db-0", "in start")),
        ("split", Point("resume", "in hold")),
        ("split", Point("crash", "before clear")),
    ],
)
def test_a_step_past_the_point_of_no_return_looks_again(repair: str, point: Point) -> None:
    assert play(partial(galera_busy.broken, repair), point)


def test_the_stop_does_not_end_while_a_pod_whose_containers_have_ended_is_left() -> None:
    truth, world = galera_heal.make()
    client = ClusterClient(world.cluster)
    ended = copy.deepcopy(truth.api.objects["pods", "db", "db-0"])
    ended["metadata"]["name"], ended["status"]["phase"] = "db-3", "Failed"
    ended["status"]["containerStatuses"] = []
    ended["spec"]["volumes"] = [{"persistentVolumeClaim": {"claimName": "storage-db-3"}}]
    truth.api.objects["pods", "db", "db-3"] = ended

    Gate(client).stop_servers(world.context())

    assert client.pod(world.context(), "db-3") is None


def test_a_rolling_update_pauses_for_the_gate_and_the_gates_of_others_stay() -> None:
    truth, world = galera_heal.make()
    spec = truth.api.objects[SET]["spec"]
    spec["updateStrategy"] = {"type": "RollingUpdate", "rollingUpdate": {"partition": 1}}
    spec["template"]["spec"]["schedulingGates"] = [{"name": "example.com/quota"}]
    before, gate = copy.deepcopy(spec), Gate(ClusterClient(world.cluster))

    gate.set(world.context())
    gate.set(world.context())
    assert truth.api.objects[SET]["spec"]["updateStrategy"] == {"type": "OnDelete"}
    gate.lift(world.context())

    assert truth.api.objects[SET]["spec"] == before


@pytest.mark.long
@pytest.mark.timeout(3600)
@pytest.mark.parametrize("repair", REPAIRS)
def test_others_act_before_each_step_of_a_repair_and_of_its_rollback(repair: str) -> None:
    broken = partial(galera_busy.broken, repair)

    sweep(broken, sweeps.some(points(broken), 40))
