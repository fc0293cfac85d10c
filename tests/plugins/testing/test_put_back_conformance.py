"""The undo conformance tests catch each deliberate engine fault. `test_toy.py` runs the correct engine."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from hasteward import hookimpl
from hasteward.domain.errors import HastewardError
from hasteward.domain.plan import Plan, Step
from hasteward.ports.context import EngineContext, PutBack
from hasteward.testing import HEALTHY, ToyEngine, ToyWorld
from hasteward_testing.conformance import RestoreConformance
from hasteward_testing.toy.heal import tell
from hasteward_testing.toy.triage import pod

Patch = pytest.MonkeyPatch


class OfToy(RestoreConformance):
    engine = ToyEngine()

    def world(self, state: str = HEALTHY) -> ToyWorld:
        return ToyWorld(state)


def kept(context: EngineContext, place: Any) -> list[str]:
    return [name for name in tell(context, place, "toylist").split() if name.endswith("restore")]


def what_was_live_is_thrown_away(patch: Patch) -> None:
    def put_back(self: Any, context: EngineContext, cluster: Any, run: str) -> PutBack:
        place = pod(cluster, "box-1")
        found = kept(context, place)
        if not found or not context.approve(Plan("back", (Step("move"),), ("what is live",))):
            return PutBack("r" if found else "", planned_only=bool(found))
        context.check_lease()
        tell(context, place, "toymove", found[0], "live")
        return PutBack("r", ("it is what it was",))

    patch.setattr(ToyEngine, "put_back", hookimpl(put_back))


def it_is_done_in_two_acts_that_nobody_can_finish(patch: Patch) -> None:
    def swap(_self: Any, context: EngineContext, place: Any, chosen: str, stays: str) -> None:
        tell(context, place, "toymove", "live", stays)
        tell(context, place, "toymove", chosen, "live")

    patch.setattr(ToyEngine, "swap", swap)


def nobody_is_asked(patch: Patch) -> None:
    def put_back(self: Any, context: EngineContext, cluster: Any, run: str) -> PutBack:
        place = pod(cluster, "box-1")
        self.swap(context, place, kept(context, place)[0], "kept.x.undo")
        return PutBack("r", ("it is what it was",), ("kept.x.undo",))

    patch.setattr(ToyEngine, "put_back", hookimpl(put_back))


def a_half_load_is_taken_for_none(patch: Patch) -> None:
    patch.setattr(ToyEngine, "clear", lambda *_: PutBack())


def a_second_undo_undoes_the_first(patch: Patch) -> None:
    honest = ToyEngine.swap

    def swap(self: Any, context: EngineContext, place: Any, chosen: str, stays: str) -> None:
        honest(self, context, place, chosen, "kept.again.restore")

    patch.setattr(ToyEngine, "swap", swap)


BACK = "test_a_restore_is_taken_back"
DRY = "test_an_undo_that_is_dry_or_not_agreed_to_touches_nothing"
KILLED = "test_a_restore_that_was_killed_is_taken_back"
EITHER = "test_an_undo_that_fails_or_is_killed_leaves_one_of_both_and_is_ended_by_the_next"
DEFECTS: list[tuple[Callable[[Patch], None], str, str]] = [
    (what_was_live_is_thrown_away, BACK, "kept"),
    (it_is_done_in_two_acts_that_nobody_can_finish, EITHER, "no such thing"),
    (nobody_is_asked, DRY, "dry_run"),
    (a_half_load_is_taken_for_none, KILLED, "left behind"),
    (a_second_undo_undoes_the_first, BACK, "== ('', ())"),
]


@pytest.mark.parametrize(("defect", "test", "said"), DEFECTS, ids=[s.__name__ for s, _, _ in DEFECTS])
def test_each_faulty_undo_is_caught(
    defect: Callable[[Patch], None], test: str, said: str, monkeypatch: Patch
) -> None:
    defect(monkeypatch)

    with pytest.raises((AssertionError, HastewardError)) as caught:
        getattr(OfToy(), test)()

    assert said in str(caught.value)
