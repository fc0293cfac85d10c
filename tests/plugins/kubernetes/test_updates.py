"""A change by compare-and-swap keeps what others have changed."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest

from hasteward import ApiConflict, EngineContext, Json, Refused, Wait, compare_and_swap
from hasteward.ports.context import Run
from hasteward.ports.kubernetes import CONFIG_MAPS
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes
from hasteward_testing.reporter import Approval, RecordingReporter


class Stage:
    """A ConfigMap with a list of words. Another writer adds one between our first reads and our writes."""

    def __init__(self, *, conflicts: int = 0) -> None:
        self.conflicts = conflicts
        self.api = FakeKubernetes()
        self.api.create(CONFIG_MAPS, "db", {"metadata": {"name": "list"}, "data": {"words": "first"}})
        clock = VirtualClock()
        self.context = EngineContext(self.api, clock, RecordingReporter(), Run("r", clock.now()), Approval())
        self.wait = Wait(self.context, "heal", "others to stop changing the list")

    def stored(self) -> Json:
        return self.api.get(CONFIG_MAPS, "db", "list")

    def read(self) -> Json | None:
        body = self.stored()
        if self.conflicts:
            self.conflicts -= 1
            self.api.patch(CONFIG_MAPS, "db", "list", {"data": {"words": body["data"]["words"] + " theirs"}})
        return body

    def update(self, change: Callable[[Json], Json | None]) -> bool:
        return compare_and_swap(
            self.context, CONFIG_MAPS, "db", "list", read=self.read, change=change, wait=self.wait
        )


def add_ours(body: Json) -> Json:
    return {"metadata": {"labels": {"by": "us"}}, "data": {"words": body["data"]["words"] + " ours"}}


def test_after_a_conflict_the_change_is_made_on_what_the_other_writer_has_left() -> None:
    stage = Stage(conflicts=1)

    assert stage.update(add_ours)

    body = stage.stored()
    assert (body["data"], body["metadata"]["labels"]) == ({"words": "first theirs ours"}, {"by": "us"})
    assert stage.wait.waited == 0.5


def test_the_twentieth_conflict_is_raised() -> None:
    assert Stage(conflicts=19).update(add_ours)
    with pytest.raises(ApiConflict):
        Stage(conflicts=20).update(add_ours)


def test_nothing_is_written_without_a_change_or_without_the_object() -> None:
    stage = Stage()
    before = stage.stored()

    assert not stage.update(lambda _: None)
    assert not compare_and_swap(
        stage.context, CONFIG_MAPS, "db", "list", read=lambda: None, change=add_ours, wait=stage.wait
    )
    assert stage.stored() == before


def test_nothing_is_written_after_the_lease_was_lost() -> None:
    def lost() -> None:
        raise Refused("the Lease is lost")

    stage = Stage()
    stage.context = replace(stage.context, check_lease=lost)

    with pytest.raises(Refused, match="the Lease is lost"):
        stage.update(add_ours)
    assert stage.stored()["data"] == {"words": "first"}
