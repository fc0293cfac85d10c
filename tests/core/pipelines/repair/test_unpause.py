"""`repair --unpause` undoes what can be undone, and repairs nothing."""

from __future__ import annotations

from dataclasses import replace

import pytest
from killed_repairs import kill_repair

from hasteward import ActState, Refused, RepairRequest
from hasteward.pipelines.common.journal import load_journal
from hasteward.pipelines.repair.unpause import UnpauseResult, unpause
from hasteward.testing import ToyWorld


def test_without_a_journal_nothing_is_done(world: ToyWorld) -> None:
    assert unpause(world.engine, world.context(), world.cluster) == UnpauseResult()


def test_a_dry_run_changes_nothing(world: ToyWorld) -> None:
    run = kill_repair(world)
    before = world.picture()

    result = unpause(world.engine, replace(world.context(), approve=lambda _plan: False), world.cluster)

    assert (result, world.picture()) == (UnpauseResult(run, dry_run=True), before)


def test_a_treatment_is_undone_and_one_that_had_not_begun_is_dropped(world: ToyWorld) -> None:
    kill_repair(world)
    journal = load_journal(world.context(), world.cluster)
    assert journal
    (begun,) = journal.records
    journal.set((begun, replace(begun, entries=begun.entries[-1:])))

    result = unpause(world.engine, world.context(), world.cluster)

    assert (result.undone, world.unfinished, world.fences) == ((begun.target,), False, "box-9")


def test_an_engine_that_cannot_end_its_pause_refuses_past_the_point_of_no_return(world: ToyWorld) -> None:
    kill_repair(world, past_return=True)

    with pytest.raises(Refused, match="cannot undo any more") as caught:
        unpause(world.engine, world.context(), world.cluster)

    assert (caught.value.hint, world.fences) == ("hasteward repair -e toy -c box -n db", "box-3,box-9")
    assert world.repair(world.engine, RepairRequest()).well


def test_postponed_acts_stay_in_the_journal(world: ToyWorld) -> None:
    kill_repair(world)
    journal = load_journal(world.context(), world.cluster)
    assert journal
    (begun,) = journal.records
    postponed = replace(begun.entries[-1], state=ActState.POSTPONED)
    journal.set((replace(begun, entries=(postponed,)), begun))

    unpause(world.engine, world.context(), world.cluster)

    assert (world.unfinished, world.fences) == (True, "box-9")
