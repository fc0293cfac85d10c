"""The drill conformance tests catch each deliberate engine fault. `test_toy.py` runs the correct engine."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from hasteward import hookimpl
from hasteward.domain.errors import HastewardError
from hasteward.ports.context import DumpProof, EngineContext
from hasteward.ports.kubernetes import PODS, PodRef
from hasteward.testing import ToyEngine, ToyWorld
from hasteward_kit.processes.questions import capture
from hasteward_kit.scratch import pod as scratch_pod
from hasteward_kubernetes.helper_pods import Helper, manifest
from hasteward_testing.conformance import DrillConformance
from hasteward_testing.reporter import Approval
from hasteward_testing.toy.drill import ToyInventory, ToyScratch
from hasteward_testing.toy.triage import pod

Patch = pytest.MonkeyPatch


class OfToy(DrillConformance):
    engine = ToyEngine()
    stride = 3

    def world(self, state: str = "healthy") -> ToyWorld:
        return ToyWorld(state)


def nobody_is_asked(patch: Patch) -> None:
    honest = ToyEngine.drill

    def drill(self: Any, context: EngineContext, cluster: Any, manifest: Any, options: Any) -> Any:
        object.__setattr__(context, "approve", Approval())
        return honest(self, context, cluster, manifest, options)

    patch.setattr(ToyEngine, "drill", hookimpl(drill))


def the_pod_is_left(patch: Patch) -> None:
    @contextmanager
    def helper_pod(context: EngineContext, namespace: str, helper: Helper) -> Iterator[PodRef]:
        context.kubernetes.create(PODS, namespace, manifest(namespace, helper, context.run.id))
        yield PodRef(namespace, helper.name, "helper")

    patch.setattr(scratch_pod, "helper_pod", helper_pod)


def a_member_is_asked(patch: Patch) -> None:
    honest = ToyScratch.restore

    def restore(self: Any, source: Any) -> Any:
        capture(self.context, pod(ToyWorld().cluster, "box-1"), ["toylook"])
        return honest(self, source)

    patch.setattr(ToyScratch, "restore", restore)


def nothing_is_looked_at(patch: Patch) -> None:
    patch.setattr(ToyInventory, "write", lambda *_: None)


def a_dump_that_fails_is_an_empty_one(patch: Patch) -> None:
    honest = ToyScratch.dump

    def dump(self: Any, sink: Any) -> DumpProof | None:
        try:
            return honest(self, sink)
        except HastewardError:
            sink.write(b"nothing\n")
            return DumpProof("", "1", ())

    patch.setattr(ToyScratch, "dump", dump)


MEMBERS = "test_a_backup_that_restores_is_verified_and_no_member_is_touched"
DRY = "test_a_dry_run_of_a_drill_creates_nothing_and_shows_the_plan"
INVENTORY = "test_the_inventory_tells_different_data_apart"
SWEEP = "test_a_drill_that_fails_or_is_killed_touches_no_member_and_calls_no_whole_backup_different"
DEFECTS: list[tuple[Callable[[Patch], None], str, str]] = [
    (nobody_is_asked, DRY, "is None"),
    (the_pod_is_left, MEMBERS, "-drill-"),
    (the_pod_is_left, SWEEP, "was left"),
    (a_member_is_asked, MEMBERS, "box-1"),
    (nothing_is_looked_at, INVENTORY, "[]"),
    (a_dump_that_fails_is_an_empty_one, SWEEP, "it was called differs"),
]


@pytest.mark.parametrize(
    ("defect", "test", "said"), DEFECTS, ids=[f"{s.__name__}-{t[5:15]}" for s, t, _ in DEFECTS]
)
def test_each_faulty_drill_is_caught(
    defect: Callable[[Patch], None], test: str, said: str, monkeypatch: Patch
) -> None:
    defect(monkeypatch)

    with pytest.raises((AssertionError, HastewardError)) as caught:
        getattr(OfToy(), test)()

    assert said in str(caught.value)
