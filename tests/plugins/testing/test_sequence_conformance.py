"""The toy engine passes the tests of restores in sequence, and they catch engines that break a rule."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import EarlierRestores, hookimpl
from hasteward.testing import HEALTHY, ToyEngine, ToyWorld
from hasteward_testing.conformance import SequenceConformance
from hasteward_testing.toy.heal import tell
from hasteward_testing.toy.kept_data import read_restores, undoable


class TestToy(SequenceConformance):
    engine = ToyEngine()

    def world(self, state: str = HEALTHY) -> ToyWorld:
        return ToyWorld(state)

    def write(self, world: Any) -> None:
        world.servers.live = f"order {world.runs}\n".encode() + world.servers.live


class TestToyOnAHost(TestToy):
    def world(self, state: str = HEALTHY) -> ToyWorld:
        return ToyWorld(state).on_a_host()


class UndoesTheNewestKept(ToyEngine):
    @hookimpl
    def put_back(self, context: Any, cluster: Any, run: str) -> Any:
        kept, entries = undoable(context, context.via), read_restores(context, context.via).entries
        _, newest = max((entry.when, entry.run) for entry in entries if entry.run in kept)
        return super().put_back(context, cluster, newest)


class KeepsNoRecord(ToyEngine):
    @hookimpl
    def restore(self, context: Any, cluster: Any, source: Any, options: Any) -> Any:
        outcome = super().restore(context, cluster, source, replace(options, keep_old=False))
        tell(context, context.via, "toyrecord", "")
        return outcome


class UndoesOnlyTheLastTry(ToyEngine):
    @hookimpl
    def put_back(self, context: Any, cluster: Any, run: str) -> Any:
        forgetful = replace(
            context, approve=lambda plan: context.approve(replace(plan, earlier=EarlierRestores()))
        )
        return super().put_back(forgetful, cluster, run)


class ClaimsToLock(ToyEngine):
    @hookimpl
    def info(self) -> Any:
        return replace(super().info(), locks=True)


class DropsTheUsersData(ToyEngine):
    def clear(self, context: Any, place: Any) -> Any:
        tell(context, place, "toywipe")
        return super().clear(context, place)


class DiscardsTheLiveData(ToyEngine):
    @hookimpl
    def discard(self, context: Any, cluster: Any, chosen: Any) -> None:
        tell(context, context.via, "toywipe")


@pytest.mark.parametrize(
    ("faulty", "test"),
    [
        (UndoesTheNewestKept, "undo_never_takes_an_older_restore_for_the_last"),
        (UndoesTheNewestKept, "the_last_restore_is_the_last_whatever_its_clock_said"),
        (UndoesOnlyTheLastTry, "undo_goes_back_to_before_the_first_try"),
        (KeepsNoRecord, "a_token_dies_with_the_next_restore"),
        (KeepsNoRecord, "a_plan_is_not_carried_out_after_another_restore"),
        (ClaimsToLock, "a_running_restore_is_not_taken_for_a_dead_one"),
        (DropsTheUsersData, "what_is_written_after_a_kill_is_live_or_kept"),
        (DiscardsTheLiveData, "kept_data_is_listed_until_it_is_discarded"),
        (DiscardsTheLiveData, "what_an_undo_has_put_back_is_not_discarded"),
    ],
)
def test_each_rule_catches_an_engine_that_breaks_it(faulty: type[ToyEngine], test: str) -> None:
    tests = TestToyOnAHost()
    tests.engine = faulty()

    with pytest.raises((AssertionError, pytest.fail.Exception)):
        getattr(tests, f"test_{test}")()
