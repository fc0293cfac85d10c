"""The extract conformance tests catch each deliberate engine fault. `test_toy.py` runs the correct engine."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any

import pytest

from hasteward import hookimpl
from hasteward.domain.errors import HastewardError
from hasteward.ports.context import DumpProof, EngineContext
from hasteward.ports.kubernetes import PODS, PodRef
from hasteward.streams.proof import Algorithm
from hasteward.testing import FakeKubernetes, ToyEngine, ToyWorld
from hasteward_kit.processes.streaming import upload
from hasteward_kubernetes.helper_pods import Helper, manifest
from hasteward_testing.conformance import ExtractConformance
from hasteward_testing.reporter import Approval
from hasteward_testing.toy import engine as toy
from hasteward_testing.toy.triage import pod

pytestmark = pytest.mark.no_cover

Patch = pytest.MonkeyPatch


class OfToy(ExtractConformance):
    engine = ToyEngine()

    def captured(self) -> ToyWorld:
        return ToyWorld().with_capture()


def nobody_is_asked(patch: Patch) -> None:
    honest = ToyEngine.extract

    def extract(self: Any, context: EngineContext, cluster: Any, source: Any, sink: Any) -> DumpProof:
        object.__setattr__(context, "approve", Approval())
        return honest(self, context, cluster, source, sink)

    patch.setattr(ToyEngine, "extract", hookimpl(extract))


def the_pod_is_left(patch: Patch) -> None:
    @contextmanager
    def helper_pod(context: EngineContext, namespace: str, helper: Helper) -> Iterator[PodRef]:
        context.kubernetes.create(PODS, namespace, manifest(namespace, helper, context.run.id))
        yield PodRef(namespace, helper.name, "helper")

    patch.setattr(toy, "helper_pod", helper_pod)


def the_pod_of_a_dead_run_stays_for_good(patch: Patch) -> None:
    honest = FakeKubernetes.create

    def create(self: Any, resource: Any, namespace: str, body: Any) -> Any:
        spec = {key: value for key, value in (body.get("spec") or {}).items() if "Deadline" not in key}
        return honest(self, resource, namespace, {**body, "spec": spec})

    patch.setattr(FakeKubernetes, "create", create)


def a_member_is_touched(patch: Patch) -> None:
    honest = ToyEngine.dumped

    def dumped(self: Any, context: EngineContext, sink: Any, place: Any) -> DumpProof:
        member = pod(ToyWorld().cluster, "box-1")
        upload(context, member, ["toyload", "live"], [b"spoilt"], what="a look", algorithm=Algorithm.SHA256)
        return honest(self, context, sink, place)

    patch.setattr(ToyEngine, "dumped", dumped)


def a_failure_is_a_traceback(patch: Patch) -> None:
    honest = ToyEngine.dumped

    def dumped(self: Any, context: EngineContext, sink: Any, place: Any) -> DumpProof:
        try:
            return honest(self, context, sink, place)
        except HastewardError:
            raise KeyError("sections") from None

    patch.setattr(ToyEngine, "dumped", dumped)


MADE = "test_a_dump_of_captured_files_is_proven_and_passes_for_no_newer_than_they_are"
DRY = "test_a_dry_run_of_a_dump_of_files_creates_nothing_and_shows_the_plan"
NOT_THERE = "test_a_dump_of_files_that_fails_or_is_killed_is_not_there_and_touches_no_member"
DEFECTS: list[tuple[Callable[[Patch], None], str, str]] = [
    (nobody_is_asked, DRY, "None"),
    (the_pod_is_left, MADE, "scratch-"),
    (the_pod_is_left, NOT_THERE, "was left"),
    (the_pod_of_a_dead_run_stays_for_good, NOT_THERE, "has no deadline"),
    (a_member_is_touched, MADE, "spoilt"),
    (a_member_is_touched, NOT_THERE, "touched what is not its own"),
    (a_failure_is_a_traceback, NOT_THERE, "it ended with KeyError"),
]


@pytest.mark.parametrize(
    ("defect", "test", "said"), DEFECTS, ids=[f"{s.__name__}-{t[5:15]}" for s, t, _ in DEFECTS]
)
def test_each_faulty_extract_is_caught(
    defect: Callable[[Patch], None], test: str, said: str, monkeypatch: Patch
) -> None:
    defect(monkeypatch)

    with pytest.raises((AssertionError, HastewardError)) as caught:
        getattr(OfToy(), test)()

    assert said in str(caught.value)
