"""An undo goes back through the tries of an interrupted restore, and a discard spares the first copy."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import hookimpl
from hasteward.domain.errors import Refused, RunFailed
from hasteward.domain.plan import EarlierRestores
from hasteward.testing import ToyEngine, ToyWorld, load_engine
from hasteward_commands.kept.pipeline import discard
from hasteward_commands.undo.pipeline import undo
from hasteward_kit.domain.kept_data import Unwanted
from hasteward_kit.processes.shells import ResidentShells
from hasteward_testing.reporter import Approval
from hasteward_testing.toy.heal import tell
from hasteward_testing.toy.kept_data import read_restores

ENGINE = load_engine(ToyEngine())


class Tried:
    """A restore that has not recorded its end, a write, and a second try."""

    def __init__(self) -> None:
        world = self.world = ToyWorld().on_a_host()
        world.backup(ENGINE)
        world.servers.live = b"order 1\n" + world.servers.live
        self.before = world.content()
        world.restore(ENGINE)
        context = world.context()
        assert context.via
        restores = read_restores(context, context.via)
        self.first = restores.last
        unended = restores.swapped(self.first, context.run.job, ends_later=True)
        tell(context, context.via, "toyrecord", unended.text)
        world.servers.live = b"order 2\n" + world.servers.live
        world.restore(ENGINE)
        self.second = read_restores(context, context.via).last


class LosesItsPlace(ToyEngine):
    """An engine that plans another run's undo in the second step."""

    calls = 0

    @hookimpl
    def put_back(self, context: Any, cluster: Any, run: str) -> Any:
        self.calls += 1
        approve = context.approve
        if self.calls == 2:
            context = replace(
                context, approve=lambda plan: approve(replace(plan, earlier=EarlierRestores("x")))
            )
        return super().put_back(context, cluster, run)


def test_one_confirmation_undoes_both_tries_and_keeps_the_writes_between_them() -> None:
    tried = Tried()
    world = tried.world
    approval = Approval()
    context = replace(world.context(), approve=approval, shells=ResidentShells())

    result = undo(ENGINE, context, world.cluster, tried.second)

    assert world.content() == tried.before
    assert (result.run, result.tries, result.further) == (tried.second, (tried.first,), "")
    assert ["between the tries" in name for name in result.kept] == [False, True]
    (plan,) = approval.plans
    assert plan.steps[-1].text == f"undo run {tried.first} too, an unfinished try before it"


def test_a_dry_run_undoes_no_try() -> None:
    world = Tried().world
    before = world.picture()

    assert undo(ENGINE, replace(world.context(), approve=Approval(answer=False)), world.cluster).dry_run
    assert world.picture() == before


@pytest.mark.parametrize("named", [False, True])
def test_an_undo_that_stops_between_the_tries_fails_and_the_same_command_finishes_it(named: bool) -> None:
    tried = Tried()
    world = tried.world
    run = tried.second if named else ""

    with pytest.raises(RunFailed, match=f"is undone, but not its earlier try {tried.first}"):
        undo(load_engine(LosesItsPlace()), world.context(), world.cluster, run)

    assert undo(ENGINE, world.context(), world.cluster, run).run == tried.first
    assert world.content() == tried.before


def test_the_copy_of_the_first_try_is_discarded_only_by_name() -> None:
    tried = Tried()
    world = tried.world

    result = discard(ENGINE, world.context(), world.cluster, Unwanted())

    assert [data.run for data in result.removed] == [tried.second]
    assert list(result.skipped) == [f"kept.{tried.first}.restore"]
    with pytest.raises(Refused, match="interrupted and run again"):
        discard(ENGINE, world.context(), world.cluster, Unwanted())
    assert discard(ENGINE, world.context(), world.cluster, Unwanted((tried.first,))).removed
    assert "interrupted and run again" in world.approval.plans[-1].gives_up[0]
