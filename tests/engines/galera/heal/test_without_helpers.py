"""A repair whose helper pods cannot start holds the cluster only for evidence against the operator."""

from __future__ import annotations

import contextlib
import json
from collections.abc import Callable

import pytest

from hasteward import PODS, HastewardError, Held, PhaseStarted, RepairRequest, testing
from hasteward.ports.kubernetes import CONFIG_MAPS
from hasteward_commands.undo.pipeline import undo
from hasteward_galera.plan.kinds import AGAINST_OPERATOR
from hasteward_testing.conformance.heal import HealConformance

from tests.engines.galera.support import galera_heal, galera_start
from tests.engines.galera.support.galera_heal import WithADump
from tests.engines.galera.support.galera_recovery import MARIADB, SET, Recovering, all_pods_deleted, world_of
from tests.support.workloads import AFTER_THE_TRIAL, NO_ROOM, without_room


class _Addressed(HealConformance):
    engine = WithADump()


ENGINE = _Addressed().addressed()
WHERE = "-e galera -c db -n db"
MAY_LOSE = "which may lose data that only one member has"
MAKE_ROOM = "let a node take this pod, which requests ephemeral-storage 4Gi: kubectl describe nodes"
CHOICES = [
    MAKE_ROOM,
    f"either let the helper pods start and then go on, which gives up nothing: hasteward repair {WHERE}",
    f"or give the cluster back to its operator, {MAY_LOSE}: hasteward undo {WHERE} --force",
]


def outage(flagged: str = "db-1", *, logs: bool = True, latched: bool = False) -> Recovering:
    """All pods were deleted, and db-1 has stopped last. Unless `latched`, no recovery has begun yet."""
    truth = all_pods_deleted(flagged)
    truth.starts_in, truth.pass_left = -1, 0
    if not latched:
        truth.latch, truth.recovery = "True", {}
        truth.conditions = {"Ready": ("False", "StatefulSetNotReady")}
    if not logs:
        for server in truth.servers.values():
            server.running_log = ""
    return truth


def failed_repair(world: testing.World, pattern: str, request: RepairRequest | None = None) -> HastewardError:
    """Repair while the pods that match `pattern` find no node. That has to be reported within a minute."""
    world.on_call = without_room(world.kubernetes, pattern)
    begun = world.clock.monotonic()
    with pytest.raises(HastewardError) as caught:
        world.repair(ENGINE, request or RepairRequest())
    assert world.clock.monotonic() - begun < 60
    assert caught.value.message.count(NO_ROOM) == 1
    assert "delete" not in f"{caught.value.message} {caught.value.hint}"
    assert world.helpers == []
    return caught.value


def is_held(world: testing.World) -> bool:
    """Whether the fence is in place. The suspension, the gate and the journal have to agree."""
    objects = world.kubernetes.objects
    is_suspended = bool(objects[MARIADB]["spec"].get("suspend"))
    is_gated = bool(objects[SET]["spec"]["template"]["spec"].get("schedulingGates"))
    assert is_suspended == is_gated == world.unfinished
    return is_suspended


def stopped_servers(world: testing.World) -> bool:
    return "delete pods db-0" in world.kubernetes.writes


def has_begun(world: testing.World, words: str) -> bool:
    return any(isinstance(event, PhaseStarted) and words in event.text for event in world.reporter.events)


def kill_at(world: testing.World, words: str, meanwhile: Callable[[str], None] = lambda _call: None) -> None:
    def die(call: str) -> None:
        meanwhile(call)
        if has_begun(world, words):
            raise testing.Killed

    world.reporter.events.clear()
    world.on_call = die
    with contextlib.suppress(testing.Killed):
        world.repair(ENGINE, RepairRequest())
    world.next_run()


def test_a_node_without_room_is_found_before_anything_is_changed() -> None:
    world = world_of(outage())

    error = failed_repair(world, "hasteward-")

    assert (error.code, error.hint) == ("helper.would_not_start", MAKE_ROOM)
    assert all(write.endswith("-trial") for write in world.kubernetes.writes)


def test_a_full_quota_is_found_first_because_gated_pods_will_count_too() -> None:
    world = world_of(outage())
    full = "exceeded quota: q, requested: pods=1, used: pods=3, limited: pods=3"
    world.kubernetes.admission = lambda resource, _body: full if resource == PODS else ""

    with pytest.raises(HastewardError) as caught:
        world.repair(ENGINE, RepairRequest())

    assert (caught.value.code, world.kubernetes.writes) == ("helper.not_admitted", [])


def test_in_doubt_the_fence_comes_before_the_trial_and_no_server_is_stopped() -> None:
    world = world_of(outage(logs=False))

    error = failed_repair(world, "hasteward-")

    writes = world.kubernetes.writes
    first_trial = next(index for index, write in enumerate(writes) if write.endswith("-trial"))
    assert {"patch mariadbs db", "patch statefulsets db"} <= set(writes[:first_trial])
    assert (error.code, is_held(world), stopped_servers(world)) == ("helper.would_not_start", False, False)
    assert world.reporter.warnings() == ["undo.unexamined"]


@pytest.mark.parametrize(
    ("truth", "pattern"),
    [
        (outage(), AFTER_THE_TRIAL),
        (outage(), "hasteward-db-2-[0-9]+$"),
        (outage(logs=False, latched=True), "hasteward-"),
    ],
    ids=[
        "the room goes after the trial",
        "one node is full",
        "a recovery is under way, so there is no trial",
    ],
)
def test_a_cluster_that_cannot_be_read_goes_back_to_its_operator(truth: Recovering, pattern: str) -> None:
    world = world_of(truth)

    error = failed_repair(world, pattern)

    assert (error.code, error.hint) == ("gate.undeterminable", MAKE_ROOM)
    assert (stopped_servers(world), is_held(world), truth.ran) == (True, False, [])
    assert world.reporter.warnings() == ["undo.unexamined"]


@pytest.mark.parametrize("latched", [False, True])
def test_evidence_against_the_operator_keeps_the_fence_and_both_choices_work(latched: bool) -> None:
    for choice in ("repair", "undo"):
        truth = outage(flagged="db-0", latched=latched)
        world = world_of(truth)

        error = failed_repair(world, "hasteward-")

        assert not any(write.endswith("-trial") for write in world.kubernetes.writes)
        assert error.message.endswith("MariaDB galera/db/db stays suspended, and no new pod starts")
        assert (error.hint.splitlines(), is_held(world)) == (CHOICES, True)
        assert failed_repair(world, "hasteward-").hint.splitlines() == CHOICES
        with pytest.raises(Held, match="db-0, which has safe_to_bootstrap"):
            world.undo(ENGINE)
        if choice == "undo":
            undo(ENGINE, world.context(), world.cluster, force=True)
        else:
            world.next_run()
            assert world.repair(ENGINE, RepairRequest()).well
            assert all("pot" in rows for rows in truth.rows.values())
        assert not is_held(world)


def test_what_the_readable_members_show_counts_as_evidence() -> None:
    truth, world = galera_start.make("two histories")
    truth.restarting = True

    error = failed_repair(world, "hasteward-db-0-[0-9]+$")

    assert (error.hint.splitlines(), is_held(world)) == (CHOICES, True)


@pytest.mark.parametrize("command", ["repair", "undo"])
def test_the_fence_of_a_killed_run_goes_too(command: str) -> None:
    world = world_of(outage())
    kill_at(world, "reading the files")
    assert is_held(world)

    if command == "repair":
        failed_repair(world, "hasteward-")
    else:
        world.on_call = without_room(world.kubernetes)
        world.undo(ENGINE)

    assert not is_held(world)


def test_the_fence_of_a_killed_run_goes_if_the_volumes_can_be_read_but_not_written() -> None:
    world = world_of(outage())
    kill_at(world, "reading the files")

    assert failed_repair(world, "hasteward-heal").code == "helper.would_not_start"
    assert not is_held(world)


def test_a_fence_stays_if_another_run_may_have_seen_a_reason_for_it() -> None:
    world = world_of(outage())
    kill_at(world, "reading the files")
    kill_at(world, "reading the files")

    assert (failed_repair(world, "hasteward-").hint.splitlines(), is_held(world)) == (CHOICES, True)


def test_a_fence_of_the_last_release_stays_because_its_journal_has_no_evidence() -> None:
    world = world_of(outage())
    kill_at(world, "reading the files")
    data = world.kubernetes.objects[CONFIG_MAPS.title, "db", "hasteward-galera-db"]["data"]
    (key,) = data
    journal = json.loads(data[key])
    del journal["treatments"][0]["preconditions"][AGAINST_OPERATOR]
    data[key] = json.dumps(journal)

    assert (failed_repair(world, "hasteward-").hint.splitlines(), is_held(world)) == (CHOICES, True)
    with pytest.raises(Held, match="the journal does not say whether"):
        world.undo(ENGINE)


@pytest.mark.parametrize(
    ("pattern", "scripts"),
    [
        ("hasteward-start-", []),
        ("hasteward-start-db-1", ["PREPARE db-0", "PREPARE db-2", "RESTORE db-2", "RESTORE db-0"]),
    ],
    ids=["no node has room", "one node has none"],
)
def test_a_member_that_cannot_be_prepared_leaves_all_files_as_they_were(
    pattern: str, scripts: list[str]
) -> None:
    truth = outage()
    world = world_of(truth)

    error = failed_repair(world, pattern)

    assert (error.code, truth.ran, is_held(world)) == ("helper.failed", scripts, False)


def test_changed_files_that_cannot_be_restored_keep_the_fence_unless_it_is_forced() -> None:
    world = world_of(outage())
    kill_at(world, "write 1-bootstrap.cnf")
    world.on_call = without_room(world.kubernetes)

    with pytest.raises(Held, match="were changed, and cannot be restored") as caught:
        world.undo(ENGINE)
    assert (caught.value.hint.splitlines()[1:], is_held(world)) == (CHOICES[1:], True)

    undo(ENGINE, world.context(), world.cluster, force=True)
    assert (is_held(world), world.helpers) == (False, [])
    assert "undo.not_restored" in world.reporter.warnings()


def test_the_helper_pods_that_prepare_the_members_start_side_by_side() -> None:
    world = world_of(outage())

    assert world.repair(ENGINE, RepairRequest()).well

    verbs = [write.split()[0] for write in world.kubernetes.writes if "hasteward-start-" in write]
    assert verbs == ["create"] * 3 + ["delete"] * 3


@pytest.mark.parametrize(
    ("pattern", "code"), [("hasteward-", "gate.undeterminable"), ("hasteward-heal", "helper.would_not_start")]
)
def test_one_member_is_not_stopped_for_a_helper_pod_that_would_not_start(pattern: str, code: str) -> None:
    _, world = galera_heal.make("crashing")
    before = world.essence()

    assert failed_repair(world, pattern).code == code
    assert world.essence() == before


def test_a_serving_cluster_goes_back_to_its_operator_if_the_room_goes_after_the_trial() -> None:
    _, world = galera_heal.make(testing.HEALTHY)

    error = failed_repair(world, AFTER_THE_TRIAL, RepairRequest(instance=2, force=True))

    assert (error.code, is_held(world), world.triage(ENGINE).healthy) == ("helper.failed", False, True)
