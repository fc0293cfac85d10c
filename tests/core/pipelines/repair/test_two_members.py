"""A run that treats two members is one run: one journal, and one command that ends it wherever it stopped."""

from __future__ import annotations

import contextlib
import itertools
from typing import Any

import pytest

from hasteward.domain.errors import DependencyError, HastewardError, Refused, RunFailed
from hasteward.domain.events import Warned
from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair.rollback import undo
from hasteward.pipelines.repair.run import repair
from hasteward.testing import ToyEngine, ToyWorld

ENDS_IT = "hasteward repair -e toy -c box -n db"


def run(world: Any, cluster: Any, **request: Any) -> Any:
    return repair(world.engine, world.context(), cluster, None, RepairRequest(escrow=False, **request))


def sick() -> ToyWorld:
    """Two members lack data; their old data is kept until both are healthy."""
    world = ToyWorld(engine=ToyEngine(keeps_old=True))
    world.harm("torn", "box-2", "box-3")
    return world


def state(world: Any) -> tuple[Any, ...]:
    """The members that lack data, keep old data or are fenced, and whether a journal exists."""
    files = world.servers.files.items()
    lacking = [name for name, held in files if held["live"] != world.servers.live]
    return lacking, [name for name, held in files if "old" in held], world.fences, world.unfinished


WELL: tuple[Any, ...] = ([], [], "box-9", False)
AS_IT_WAS: tuple[Any, ...] = (["box-2", "box-3"], [], "box-9", False)


def fail_at(world: Any, k: int, error: BaseException) -> list[str]:
    """Raise at the k-th API call, skipping the calls inside a short command's stream."""
    calls = itertools.count()
    fired: list[str] = []

    def on_call(name: str) -> None:
        if not name.startswith("exec.") and next(calls) == k:
            fired.append(name)
            raise error

    world.kubernetes.on_call = on_call
    return fired


def undisturbed(_name: str) -> None:
    """Every call succeeds."""


def test_acts_that_wait_for_the_other_member_run_at_the_end(cluster: Any) -> None:
    world = sick()

    result = run(world, cluster)

    assert [target.member for target in result.treated] == ["box-2", "box-3"]
    assert state(world) == WELL
    warned = [event.text for event in world.reporter.events if isinstance(event, Warned)]
    assert "postponed: tidy up on box-2 (box-3 is not well)" in warned


def test_a_repair_that_continues_another_run_names_that_run_and_not_itself(cluster: Any) -> None:
    world = sick()
    run(world, cluster, instance=2)
    assert world.unfinished
    world.next_run()

    result = run(world, cluster)

    assert result.settled == "0000000000000001"
    assert state(world) == WELL


@pytest.mark.always
def test_a_call_that_fails_between_two_members_leaves_a_journal_and_names_what_ends_it(cluster: Any) -> None:
    """The first member is repaired and the second is not; `repair` continues from there."""
    between = 0
    for k in itertools.count():
        world = sick()
        fired = fail_at(world, k, DependencyError(f"injected at call {k}"))
        error: HastewardError | None = None
        try:
            run(world, cluster)
        except HastewardError as caught:
            error = caught
        world.kubernetes.on_call = undisturbed
        if not fired:
            break
        if state(world) not in (WELL, AS_IT_WAS):
            assert world.unfinished, (k, fired)
            if error is not None and state(world)[0] == ["box-3"] and "box-3" not in world.fences:
                assert isinstance(error, RunFailed)
                assert error.hint == ENDS_IT
                between += 1
        run(world, cluster)
        assert state(world) == WELL, (k, fired)
    assert between > 5


@pytest.mark.parametrize("asked", [None, 2, 3], ids=["all", "the first", "the second"])
@pytest.mark.always
def test_killed_at_every_call_the_next_repair_ends_it(cluster: Any, killed: Any, asked: int | None) -> None:
    for k in itertools.count():
        world = sick()
        fired = fail_at(world, k, killed(f"call {k}"))
        with contextlib.suppress(killed):
            run(world, cluster)
        world.kubernetes.on_call = undisturbed
        world.next_run()
        if not fired:
            break
        assert world.unfinished or state(world) in (WELL, AS_IT_WAS), (k, fired)
        run(world, cluster, instance=asked)
        if asked is not None:
            run(world, cluster)
        assert state(world) == WELL, (k, fired)


def test_killed_at_every_call_undo_takes_back_or_names_what_ends_it(cluster: Any, killed: Any) -> None:
    for k in itertools.count():
        world = sick()
        fired = fail_at(world, k, killed(f"call {k}"))
        with contextlib.suppress(killed):
            run(world, cluster)
        world.kubernetes.on_call = undisturbed
        world.next_run()
        if not fired:
            break
        refused = None
        try:
            undo(world.engine, world.context(), cluster)
        except Refused as refusal:
            refused = (refusal.code, refusal.hint)
        assert refused in {None, ("undo.forward_only", ENDS_IT)}
        if refused is None:
            assert state(world) in (WELL, AS_IT_WAS), (k, fired)


def test_acts_that_still_cannot_run_stay_in_the_journal(cluster: Any) -> None:
    world = sick()

    run(world, cluster, instance=2)

    assert state(world) == (["box-3"], ["box-2"], "box-9", True)
    warned = [event.text for event in world.reporter.events if isinstance(event, Warned)]
    assert warned[-1] == (
        "still to be done: tidy up on box-2; finish it with: hasteward repair -e toy -c box -n db"
    )
    with pytest.raises(Refused):
        undo(world.engine, world.context(), cluster)
    world.servers.files["box-3"]["live"] = world.servers.live
    world.approval.answer = False
    assert run(world, cluster).dry_run
    assert [step.text for step in world.approval.plans[-1].steps] == ["tidy up on box-2"]
    world.approval.answer = True

    assert run(world, cluster).after.healthy
    assert state(world) == WELL
