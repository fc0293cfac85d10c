"""The operator, the kubelet or a person acts between two steps of a repair or its rollback; in memory."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

import pytest
import sweeps
from made_engines import made_engine
from worst_moment import Point, play, points, sweep

from hasteward import Depth, Held, Known, Refused, RepairRequest, Unread
from hasteward.pipelines.repair.rollback import undo
from hasteward_cnpg.analyse.rewinds import endangered_by_rewind
from hasteward_cnpg.evidence.cluster import Evidence
from hasteward_cnpg.resources import FENCED_INSTANCES, HELD_BY, RECONCILIATION
from hasteward_testing.faults import Killed
from hasteward_testing.kubernetes import Result

from tests.engines.cnpg.support.busy_kit import REPAIRS, Busy, broken
from tests.engines.cnpg.support.heal_kit import CLUSTER, DIVERGED, REPLICA, STUCK, WithADump

ENGINE = made_engine(WithADump().info(), WithADump(), frozenset({"triage", "plan", "heal", "dump"}))
REWIND = RepairRequest(instance=3, force=True)
UNTOUCHED = {FENCED_INSTANCES: '["pg-9"]'}


@pytest.mark.parametrize(
    ("repair", "point", "said"),
    [
        ("rewind", Point("fail over", "before helper"), "the operator would rewind pg-3"),
        ("rewind", Point("fail over", "in rewind"), "has changed: pg-3 may have commits"),
        ("rewind", Point("revert", "before remove"), "Repaired pg-3"),
        ("rewind", Point("fence as diverged", "before release-helper"), "only new PVCs end that"),
        ("clone", Point("fence as diverged", "in adopt"), "only new PVCs end that"),
        ("new volumes", Point("fail over", "in replace"), "has changed: pg-3 may have commits"),
        ("clone without space", Point("evict the primary", "in clone"), "until the cluster has a primary"),
        ("clone", Point("revert", "undo clone", "before adopt"), "undone: clone pg-1"),
        ("clone", Point("revert", "in adopt"), "the fence of pg-3 was lifted, and its server runs"),
        ("clone a healthy member", Point("revert, promote the target", "in adopt"), "has become the primary"),
        ("promote a standby", Point("late pass", "before start-pg-3"), "healthy"),
        ("promote a standby", Point("revert", "in name-pg-3"), "taken back: recover pg-3"),
        ("promote a standby", Point("revert", "before branch-pg-3"), "our fence of pg-1 was lifted"),
    ],
    ids=str,
)
@pytest.mark.always
def test_a_repair_goes_by_the_cluster_as_it_is_now(repair: str, point: Point, said: str) -> None:
    walk = play(partial(broken, repair), point)

    assert walk is not None
    assert said in "".join(walk.transcript)


@pytest.mark.long
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("repair", REPAIRS)
def test_every_move_at_every_moment_ends_healthy(repair: str) -> None:
    case = partial(broken, repair)
    sweep(case, sweeps.some(points(case), 60))


def killed(state: str, request: RepairRequest, *, before: str) -> Busy:
    """A repair that was killed in an act, before this call to the API server."""
    busy, calls = Busy(state), []

    def kill(call: str) -> None:
        if busy.world.unfinished:
            calls.append(call)
        if before in calls:
            raise Killed

    busy.world.on_call = kill
    with pytest.raises(Killed):
        busy.world.repair(ENGINE, request)
    busy.world.next_run()
    return busy


@pytest.fixture
def held() -> Busy:
    busy = killed("diverged", REWIND, before="create pods")
    with pytest.raises(Held, match="there is no failover: the operator would rewind pg-3"):
        busy.world.undo(ENGINE)
    busy.world.next_run()
    assert busy.truth.volumes["pg-3"] == {"pgdata": DIVERGED}
    assert set(busy.truth.annotations(busy.api)) == {FENCED_INSTANCES, RECONCILIATION, HELD_BY}
    return busy


@pytest.mark.parametrize("choice", [REWIND, RepairRequest(promote=3, force=True)], ids=["rewind", "promote"])
def test_the_next_repair_takes_the_pause_over(held: Busy, choice: RepairRequest) -> None:
    content = held.truth.content()

    assert held.world.repair(ENGINE, choice).well

    assert (held.truth.content(), held.world.unfinished) == (content, False)
    assert held.truth.annotations(held.api) == UNTOUCHED


def test_the_repair_of_another_member_does_not_end_the_pause(held: Busy) -> None:
    held.truth.volumes["pg-2"]["pgdata"] = STUCK

    with pytest.raises(Refused, match=r"repair of pg-2 would resume .* rewind pg-3") as caught:
        held.world.repair(ENGINE, replace(REWIND, instance=2))

    assert caught.value.hint.splitlines() == [
        "hasteward backup -e cnpg -c pg -n db -i 3",
        "hasteward undo -e cnpg -c pg -n db --force",
    ]


def test_a_person_may_end_the_pause_all_the_same(held: Busy) -> None:
    undo(ENGINE, held.world.context(), CLUSTER, force=True)

    assert (held.truth.annotations(held.api), held.world.unfinished) == (UNTOUCHED, False)


def test_it_is_said_if_half_a_rewind_precedes_the_capture() -> None:
    busy = Busy("diverged")
    look = busy.truth._look
    halved = Result(b"@@presence\npartial\n@@server\ngone\n@@end\n")
    busy.truth._look = lambda api, pod, words: halved if "-heal-" in pod.name else look(api, pod, words)

    busy.world.repair(ENGINE, REWIND)

    assert "heal.branch_gone" in busy.world.reporter.warnings()


def test_only_a_former_primary_with_commits_of_its_own_is_endangered(held: Busy) -> None:
    evidence = held.world.triage(ENGINE, Depth.DEEP).evidence_as(Evidence)
    *others, third = evidence.members
    assert isinstance(third.files, Known)
    marked = replace(third, files=Known(replace(third.files.value, standby=True), "files"))
    unread = replace(third, files=Unread("no helper pod"))
    names = ("pg-1", "pg-2", "pg-3")

    found = [
        endangered_by_rewind(replace(evidence, members=(*others, member)), names, suspects=suspects)
        for member, suspects in ((third, ()), (marked, names), (unread, names), (unread, ()))
    ]

    assert found == [("pg-3",), (), ("pg-3",), ()]


@pytest.mark.parametrize(("state", "names"), [("diverged", ("pg-3",)), ("stray", ()), ("ahead", ())])
def test_a_running_server_is_judged_by_its_answers(state: str, names: tuple[str, ...]) -> None:
    evidence = Busy(state).world.triage(ENGINE).evidence_as(Evidence)

    assert endangered_by_rewind(evidence, ("pg-1", "pg-3"), suspects=()) == names


@pytest.mark.parametrize(("state", "call"), [("down", "delete pods"), ("empty", "patch pods")])
def test_a_member_that_has_recovered_since_a_kill_keeps_its_pod(state: str, call: str) -> None:
    busy = killed(state, RepairRequest(), before=call)
    busy.truth.crashing.clear()
    busy.truth.volumes["pg-3"]["pgdata"] = REPLICA

    assert busy.world.repair(ENGINE, RepairRequest()).well
    assert f"{call} pg-3" not in busy.api.writes
