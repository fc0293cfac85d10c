"""A wait says what it is for, and asks for help once if only a person can end it."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from hasteward import PODS, EngineContext, PodRef, Resource, StepDone, Wait, Warned
from hasteward.cli.render.console import Console, OutputMode
from hasteward.cli.render.heartbeat import Heartbeat
from hasteward.cli.render.progress import LineMeter
from hasteward.ports.context import Run
from hasteward_kubernetes.quota import QUOTAS
from hasteward_testing.clock import VirtualClock
from hasteward_testing.kubernetes import FakeKubernetes
from hasteward_testing.reporter import Approval, RecordingReporter

from tests.support.workloads import waiting

POD = PodRef("db", "box-1", "server")
STATEFUL_SETS = Resource("apps", "v1", "statefulsets")


class Stage:
    def __init__(self) -> None:
        self.api = FakeKubernetes()
        self.clock = VirtualClock()
        self.reporter = RecordingReporter()
        context = EngineContext(self.api, self.clock, self.reporter, Run("r", self.clock.now()), Approval())
        self.wait = Wait(context, "heal", "box-1 to join", 40)

    def polls(self) -> Iterator[None]:
        while not self.wait.is_over:
            yield

    def warnings(self) -> list[str]:
        return [event.text for event in self.reporter.events if isinstance(event, Warned)]


def test_a_short_wait_is_silent_and_a_long_one_is_reported_while_it_lasts() -> None:
    stage = Stage()
    stage.wait.sleep(4)
    assert stage.reporter.events == []

    stage.wait.sleep(40, "it copies")

    assert stage.reporter.events == [StepDone("heal", "waiting for box-1 to join: it copies")] * 3
    assert stage.wait.waited == 44


def test_a_remedy_is_told_before_the_first_pause_and_only_once() -> None:
    stage = Stage()
    stage.wait.sleep(0, "it is locked", remedy="unlock box-1")
    told_at_once = stage.warnings()
    for _ in stage.polls():
        stage.wait.sleep(1, "it is locked", remedy="unlock box-1")

    expected = ["waiting for box-1 to join, which needs your help: it is locked; unlock box-1"]
    assert (told_at_once, stage.warnings()) == (expected, expected)


@pytest.mark.parametrize(
    ("reason", "cause"),
    [("ContainerCreating", ""), ("ErrImagePull", "the image of pod box-1 cannot be pulled")],
)
def test_only_a_pod_that_cannot_start_needs_help(reason: str, cause: str) -> None:
    stage = Stage()
    status = {"phase": "Pending", **waiting(reason, "no such tag", name="server")}
    stage.api.add(PODS, {"metadata": {"name": "box-1", "namespace": "db"}, "status": status})

    for _ in stage.polls():
        stage.wait.sleep(1, "it is down", pod=POD)

    warning = f"waiting for box-1 to join, which needs your help: {cause}; kubectl describe pod box-1 -n db"
    assert stage.warnings() == ([warning] if cause else [])
    assert stage.wait.explain("down") == (f"down; {cause}: ErrImagePull: no such tag" if cause else "down")


def test_a_quota_that_keeps_a_pod_from_being_created_is_named() -> None:
    stage = Stage()
    template = {"spec": {"containers": [{"name": "server"}]}}
    stage.api.add(
        STATEFUL_SETS, {"metadata": {"name": "box", "namespace": "db"}, "spec": {"template": template}}
    )
    usage = {"hard": {"pods": "1"}, "used": {"pods": "1"}}
    stage.api.add(QUOTAS, {"metadata": {"name": "tight", "namespace": "db"}, "spec": usage, "status": usage})

    stage.wait.sleep(10, pod=POD)

    (warning,) = stage.warnings()
    assert "ResourceQuota tight is too small (pods: 1 needed, 1 of 1 used); kubectl " in warning


def test_the_heartbeat_names_a_wait_for_as_long_as_it_is_reported(capsys: pytest.CaptureFixture[str]) -> None:
    clock = VirtualClock()
    console = Console(OutputMode.HUMAN)
    heartbeat = Heartbeat(console, LineMeter(console.note, clock.monotonic), "repair", clock.monotonic)
    step = StepDone("heal", "waiting for box-1 to join", waiting=True)
    repeated = []
    for second in range(151):
        if second % 15 == 0 and second <= 90:
            repeated.append(heartbeat.is_repeated(step))
            heartbeat.follow(step)
        heartbeat.beat()
        clock.sleep(1)

    assert repeated == [False] + [True] * 6
    assert capsys.readouterr().err.splitlines() == [
        "heal: waiting for box-1 to join, 30.0 s",
        "heal: waiting for box-1 to join, 1 min 30 s",
        "repair: still working, 2 min 30 s",
    ]
