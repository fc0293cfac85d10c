"""A repair ends healed, as it was, or with a journal that the next run ends, wherever it stops."""

from __future__ import annotations

import contextlib
import itertools
from typing import Any

import pytest

from hasteward.domain.errors import DependencyError, HastewardError, InvalidInput, Refused, RunFailed
from hasteward.domain.plan import Reversal
from hasteward.domain.repair import CAPTURE, Act, RepairPlan, RepairRequest, Treatment
from hasteward.domain.snapshots.listing import entries
from hasteward.pipelines.repair.rollback import undo
from hasteward.pipelines.repair.run import repair

GOOD = b"row\n" * 10 + b"-- the end\n"
MINE = b"a row that only box-3 has\n-- the end\n"


def run(world: Any, cluster: Any, **request: Any) -> Any:
    return repair(world.engine, world.context(), cluster, world.repository, RepairRequest(**request))


def paths(world: Any) -> list[str]:
    """What is proven in the repository, oldest first."""
    proven = {entry.snapshot.id for entry in entries(world.repository.snapshots()) if entry.proven}
    return [snapshot.path for snapshot in world.repository.listed if snapshot.id in proven]


def test_a_broken_member_is_saved_fenced_rebuilt_and_released(world: Any, cluster: Any) -> None:
    world.harm("torn", "box-2")

    result = run(world, cluster)

    assert [target.member for target in result.treated] == ["box-2"]
    assert result.after.healthy
    assert result.skipped == ("box-1 needs no repair", "box-3 needs no repair")
    assert paths(world) == ["db/box/toy.txt"]
    assert world.repository.listed[-1].tags.reason == "escrow"
    assert world.fences == "box-9"
    assert not world.unfinished


def test_an_empty_plan_does_nothing(world: Any, cluster: Any) -> None:
    before = world.essence()

    result = run(world, cluster)

    assert result.treated == ()
    assert result.well
    assert world.essence() == before
    assert world.approval.plans == []
    assert world.kubernetes.writes == []


def test_a_dry_run_shows_the_plan_of_the_real_run_and_changes_nothing(world: Any, cluster: Any) -> None:
    world.harm("torn", "box-2")
    before = world.essence()
    world.approval.answer = False
    assert run(world, cluster).dry_run
    assert world.essence() == before
    assert world.kubernetes.writes == []

    world.approval.answer = True
    run(world, cluster)

    dry, real = world.approval.plans
    assert dry == real
    assert [step.text for step in real.steps] == [
        "back up db/box as escrow (type=backup, reason=escrow)",
        "fence box-2",
        "empty box-2",
        "build box-2 from box-1",
        "unfence box-2",
    ]


def test_a_restart_overwrites_nothing_and_saves_nothing(world: Any, cluster: Any) -> None:
    world.harm("stopped", "box-2")

    assert run(world, cluster).after.healthy

    assert paths(world) == []
    assert world.servers.files["box-2"]["live"] == GOOD


def test_two_members_are_treated_one_after_the_other(world: Any, cluster: Any) -> None:
    world.harm("torn", "box-2", "box-3")

    result = run(world, cluster)

    assert [target.member for target in result.treated] == ["box-2", "box-3"]
    assert result.after.healthy
    assert not world.unfinished


def test_a_diverged_member_is_captured_after_its_fence_and_under_its_own_number(
    world: Any, cluster: Any
) -> None:
    world.harm("diverged", "box-3")

    result = run(world, cluster, instance=3, force=True)

    assert result.after.healthy
    assert paths(world) == ["db/box/toy.txt", "db/box/3-toy.txt", "db/box/3-toy.tar"]
    captured = next(s for s in world.repository.listed if s.path == "db/box/3-toy.tar")
    assert world.repository.files[captured.id] == MINE
    assert {s.tags.job for s in world.repository.listed} == {captured.tags.job}
    assert {s.time for s in world.repository.listed} == {captured.time}
    assert world.approval.plans[0].gives_up == ("the branch of box-3, rows of its own: 1; captured first",)


def test_the_escrow_is_not_dumped_from_a_healthy_member_that_the_user_gives_up(
    world: Any, cluster: Any
) -> None:
    """The user may know of damage that triage does not see, and on which a dump would fail."""
    run(world, cluster, instance=3, force=True)

    assert world.engine.hooks.given[0].instance == 1


def test_a_diverged_member_that_is_down_is_captured_by_its_files(world: Any, cluster: Any) -> None:
    world.harm("diverged", "box-3")
    world.servers.stopped.add("box-3")

    run(world, cluster, instance=3, force=True)

    assert paths(world) == ["db/box/toy.txt", "db/box/3-toy.tar"]
    assert world.reporter.warnings() == ["escrow.no_dump"]


def test_a_branch_that_cannot_be_captured_is_not_overwritten(world: Any, cluster: Any) -> None:
    world.harm("diverged", "box-3")
    before = world.essence()
    world.repository.on_call = lambda name: _refuse_second_save(world, name)

    with pytest.raises(DependencyError):
        run(world, cluster, instance=3, force=True)

    assert world.servers.files["box-3"]["live"] == MINE
    assert world.essence() == before


def _refuse_second_save(world: Any, name: str) -> None:
    if name == "save" and "box-3" in world.fences:
        raise DependencyError("the repository is full")


def test_without_escrow_nothing_is_saved_and_that_is_said(world: Any, cluster: Any) -> None:
    world.harm("torn", "box-2")

    result = repair(world.engine, world.context(), cluster, None, RepairRequest(escrow=False))

    assert result.after.healthy
    assert paths(world) == []
    assert world.reporter.warnings() == ["escrow.none"]


@pytest.mark.parametrize(
    ("state", "code"),
    [("hanging", "gate.undeterminable"), ("diverged", "gate.diverged"), ("newer", "gate.leader_not_primary")],
)
def test_a_refused_repair_touches_nothing(world: Any, cluster: Any, state: str, code: str) -> None:
    world.harm("torn", "box-2")
    world.harm(state, "box-3")
    before = world.essence()

    with pytest.raises(Refused) as refusal:
        run(world, cluster)

    assert refusal.value.code == code
    assert "hasteward " in refusal.value.hint
    assert world.essence() == before
    assert world.kubernetes.writes == []


def test_a_member_that_is_not_there_is_the_users_error(world: Any, cluster: Any) -> None:
    with pytest.raises(InvalidInput) as error:
        run(world, cluster, instance=7)

    assert error.value.code == "gate.unknown_member"
    assert "1 (box-1), 2 (box-2), 3 (box-3)" in error.value.message


# --- an engine's plan is checked against the gates ---


def test_a_plan_for_another_member_is_rejected(world: Any, cluster: Any, monkeypatch: Any) -> None:
    world.harm("torn", "box-2")
    before = world.essence()
    monkeypatch.setattr(world.engine.hooks, "plan", lambda **_: RepairPlan(()))

    with pytest.raises(RunFailed) as error:
        run(world, cluster)

    assert error.value.code == "plan.other"
    assert world.essence() == before


@pytest.mark.parametrize("order", [("wipe", CAPTURE), ("wipe",)])
def test_a_plan_that_destroys_before_the_capture_is_not_followed(
    world: Any, cluster: Any, monkeypatch: Any, order: tuple[str, ...]
) -> None:
    world.harm("diverged", "box-3")
    before = world.essence()
    acts = tuple(
        Act(kind, kind, "box-3", kind, Reversal.READ_ONLY if kind == CAPTURE else Reversal.FORWARD_ONLY)
        for kind in order
    )
    monkeypatch.setattr(
        world.engine.hooks,
        "plan",
        lambda targets, **_: RepairPlan(tuple(Treatment(t, acts) for t in targets)),
    )

    with pytest.raises(RunFailed) as error:
        run(world, cluster, instance=3, force=True)

    assert error.value.code == "plan.no_capture"
    assert world.essence() == before


def test_an_engine_that_stops_half_way_without_an_error_has_failed(
    world: Any, cluster: Any, monkeypatch: Any
) -> None:
    world.harm("torn", "box-2")
    monkeypatch.setattr(world.engine.hooks, "heal", lambda **_: None)

    with pytest.raises(RunFailed) as error:
        run(world, cluster)

    assert error.value.code == "heal.short"
    assert not world.unfinished


# --- interruptions ---


def _third_state(world: Any, before: Any) -> str:
    """What is wrong with a world in which no journal is left; "" if it is healed or as it was."""
    if world.fences != "box-9":
        return f"fenced: {world.fences}"
    if world.essence() == before or world.triage(world.engine).healthy:
        return ""
    return "half done"


def _stop_at(world: Any, k: int, error: BaseException) -> Any:
    """Raise at the k-th call of the API, an act or the repository."""
    calls = itertools.count()
    fired: list[str] = []

    def on_call(name: str) -> None:
        if next(calls) == k:
            fired.append(name)
            raise error

    world.kubernetes.on_call = on_call
    world.repository.on_call = on_call
    return fired


def _undo(world: Any, cluster: Any) -> Refused | None:
    try:
        undo(world.engine, world.context(), cluster)
    except Refused as refusal:
        return refusal
    return None


def _undisturbed(_name: str) -> None:
    """Every call succeeds."""


def _heal_world(world: Any) -> None:
    world.next_run()
    world.servers.on_run = _undisturbed


def test_every_call_failing_once_leaves_no_third_state(fresh_world: Any, cluster: Any) -> None:
    """The k-th call fails, for every k; the suggested command then finishes the repair."""
    for k in itertools.count():
        world = fresh_world()
        world.harm("diverged", "box-3")
        before = world.essence()
        fired = _stop_at(world, k, DependencyError(f"injected at call {k}"))
        error: HastewardError | None = None
        try:
            run(world, cluster, instance=3, force=True)
        except HastewardError as caught:
            error = caught
        _heal_world(world)
        if not fired:
            assert error is None
            assert k > 30
            break
        if not world.unfinished:
            assert _third_state(world, before) == "", (k, fired)
        elif error is not None and "hasteward" in (error.hint or ""):
            _end_by(world, cluster, error.hint)
        else:
            _end_by(world, cluster, "hasteward repair")
        assert _third_state(world, before) == "", (k, fired)
        if world.servers.files["box-3"]["live"] != MINE:
            assert "db/box/3-toy.tar" in paths(world), (k, fired)


def _end_by(world: Any, cluster: Any, hint: str) -> None:
    """Run the command that the error named."""
    if "hasteward undo" in hint:
        undo(world.engine, world.context(), cluster)
    else:
        world.approval.answer = True
        run(world, cluster, instance=3, force=True)
    assert not world.unfinished


@pytest.mark.parametrize("command", ["undo", "repair"])
@pytest.mark.always
def test_killed_at_every_call_the_next_command_ends_it(
    fresh_world: Any, cluster: Any, killed: Any, command: str
) -> None:
    """Simulates SIGKILL.

    `undo` refuses past the point of no return. `repair` finishes the interrupted run without starting it
    again, although --force names that member.
    """
    refused = finished = 0
    for k in itertools.count():
        world = fresh_world()
        world.harm("diverged", "box-3")
        before = world.essence()
        fired = _stop_at(world, k, killed(f"call {k}"))
        with contextlib.suppress(killed):
            run(world, cluster, instance=3, force=True)
        _heal_world(world)
        world.next_run()
        if not fired:
            break
        if command == "undo":
            refusal = _undo(world, cluster)
            if refusal is not None:
                assert refusal.code == "undo.forward_only"
                assert "hasteward repair" in refusal.hint
                assert "db/box/3-toy.tar" in paths(world)
                refused += 1
                continue
            assert not world.unfinished
            assert _third_state(world, before) == "", (k, fired)
        else:
            result = run(world, cluster, instance=3, force=True)
            assert not world.unfinished
            assert world.servers.files["box-3"]["live"] == GOOD, (k, fired, result)
            assert world.fences == "box-9"
            assert "db/box/3-toy.tar" in paths(world)
            assert [target.member for target in result.treated] == ["box-3"]
            finished += result.before is None
    assert (finished > 0) == (command == "repair")
    assert (refused > 0) == (command == "undo")


def test_an_interrupted_repair_is_taken_back(fresh_world: Any, cluster: Any) -> None:
    for k in itertools.count():
        world = fresh_world()
        world.harm("diverged", "box-3")
        before = world.essence()
        fired = _stop_at(world, k, KeyboardInterrupt())
        with contextlib.suppress(KeyboardInterrupt, RunFailed):
            run(world, cluster, instance=3, force=True)
        _heal_world(world)
        if not fired:
            return
        if world.unfinished:
            run(world, cluster, instance=3, force=True)
        assert _third_state(world, before) == "", (k, fired)


def test_a_repair_that_failed_past_the_point_of_no_return_names_the_command_that_ends_it(
    world: Any, cluster: Any
) -> None:
    world.harm("diverged", "box-3")
    world.servers.on_run = _fail_clone

    with pytest.raises(RunFailed) as error:
        run(world, cluster, instance=3, force=True)

    assert error.value.code == "repair.unfinished"
    assert error.value.hint == "hasteward repair -e toy -c box -n db"
    assert world.fences == "box-3,box-9"
    _heal_world(world)
    world.approval.answer = False
    assert run(world, cluster, instance=3, force=True).dry_run
    assert [step.text for step in world.approval.plans[-1].steps] == [
        "build box-3 from box-1",
        "unfence box-3",
    ]

    world.approval.answer = True
    result = run(world, cluster)

    assert result.settled == "0000000000000001"
    assert result.before.healthy
    assert not world.unfinished
    assert world.fences == "box-9"


def _fail_clone(name: str) -> None:
    if name == "toyclone":
        raise DependencyError("the donor is away")


def test_what_others_fenced_stays_fenced(world: Any, cluster: Any) -> None:
    world.harm("diverged", "box-3")
    world.kubernetes.objects["configmaps", "db", "fences"]["data"]["names"] = "box-3,box-9"

    run(world, cluster, instance=3, force=True)

    assert world.fences == "box-3,box-9"


def test_a_live_run_is_not_disturbed(world: Any, cluster: Any) -> None:
    """Its journal is there and its Lease is held: neither repair nor undo touches anything."""
    world.harm("diverged", "box-3")
    seen: list[str] = []

    def look(name: str) -> None:
        if name == "toywipe" and not seen:
            for command in (
                lambda: run(world, cluster, instance=3, force=True),
                lambda: undo(world.engine, world.context(), cluster),
            ):
                try:
                    command()
                except Refused as refusal:
                    seen.append(refusal.code)

    world.servers.on_run = look

    assert run(world, cluster, instance=3, force=True).after.healthy
    assert seen == ["lease.held", "undo.forward_only"]


def test_a_second_branch_that_is_empty_needs_no_capture(world: Any, cluster: Any) -> None:
    """WAL without any commit holds nothing that could be lost."""
    world.servers.files["box-2"]["live"] = b"-- a remark of its own\nrow\n"

    run(world, cluster)

    assert paths(world) == ["db/box/toy.txt"]
