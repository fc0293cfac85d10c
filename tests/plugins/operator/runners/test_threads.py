"""Tasks in threads of the operator, with the same protocol as Jobs."""

from __future__ import annotations

import base64
import threading
from collections.abc import Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from hasteward import ConnectionLost
from hasteward.app.world import World
from hasteward.domain.errors import ExitCode
from hasteward.plugins import load
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import CONFIG_MAPS, PODS, SECRETS, ApiUnavailable, Json, Resource
from hasteward_monitoring.scheduling.schedule import Schedule
from hasteward_monitoring.scheduling.tasks import Outcome, Task, TaskKind
from hasteward_operator.policies.kinds import REPOSITORIES
from hasteward_operator.policies.rules import ClusterPolicy
from hasteward_operator.runners.task_records import HistoryLimits
from hasteward_operator.runners.threads import InsideRunner
from hasteward_operator.task_commands import TaskCommands
from hasteward_testing.clock import VirtualClock
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.kubernetes import FakeKubernetes
from hasteward_testing.toy import ToyWorld
from hasteward_testing.toy.world import CLUSTER

NOON = datetime(2026, 3, 1, 12, tzinfo=UTC)
FOUND, POLICY = FoundCluster(CLUSTER), ClusterPolicy("default")
BACKUP = Task(TaskKind.BACKUP, NOON, CLUSTER, "near")


def declare_near(api: FakeKubernetes) -> None:
    """The BackupRepository of the tasks, and its password."""
    secret = {"name": "near", "namespace": "steward"}
    spec = {"restic": {"repository": "/srv/near", "passwordSecretRef": secret | {"key": "password"}}}
    api.add(REPOSITORIES, {"metadata": {"name": "near"}, "spec": spec})
    api.add(SECRETS, {"metadata": secret, "data": {"password": base64.b64encode(b"sesame").decode()}})


class Api(FakeKubernetes):
    """While `loses` is set, objects are created, but the response is lost."""

    loses = False

    def create(self, resource: Resource, namespace: str, body: Mapping[str, Any]) -> Json:
        made = super().create(resource, namespace, body)
        if self.loses:
            raise ApiUnavailable("the response was lost")
        return made


class Stage:
    """A toy cluster, and a separate API server for the objects of the operator."""

    def __init__(self) -> None:
        self.toy = ToyWorld()
        declare_near(self.toy.kubernetes)
        self.api = Api()
        self.ended = threading.Event()
        self.clocks: list[VirtualClock] = []
        self.world = World(
            entry_points=lambda: [FakeEntryPoint("toy", self.toy.toy)],
            kubernetes=lambda _: self.toy.kubernetes,
            repository=lambda *_: self.toy.repository,
            clock=self.clock,
        )

    def clock(self) -> VirtualClock:
        self.clocks.append(VirtualClock(NOON))
        return self.clocks[-1]

    def runner(self) -> InsideRunner:
        requests = TaskCommands(load([FakeEntryPoint("toy", self.toy.toy)]))
        return InsideRunner(
            self.api,
            requests,
            self.world,
            namespace="steward",
            limits=HistoryLimits(),
            notify=self.ended.set,
        )

    def done(self, runner: InsideRunner, task: Task) -> Any:
        assert runner.start(task, FOUND if task.cluster else None, POLICY if task.cluster else None)
        assert self.ended.wait(30)
        self.ended.clear()
        return runner.tasks()[task]


@pytest.fixture
def stage() -> Stage:
    return Stage()


def test_a_backup_is_made_once_and_its_outcome_is_saved(stage: Stage) -> None:
    runner = stage.runner()

    outcome = stage.done(runner, BACKUP)

    (snapshot,) = [one for one in stage.toy.repository.snapshots() if one.tags.type == "backup"]
    assert (outcome.status, outcome.facts["snapshot"]) == (ExitCode.OK, snapshot.id)
    assert not runner.start(BACKUP, FOUND, POLICY)
    assert not stage.runner().start(BACKUP, FOUND, POLICY)
    runner.mark_published(BACKUP)
    assert runner.tasks() == stage.runner().tasks() == {BACKUP: outcome}


def test_a_backup_blames_the_table_that_an_earlier_outcome_has_named(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", "/dev/null")  # a pod keeps no state
    runner = stage.runner()

    def lost_backup(task: Task) -> Outcome:
        stage.toy.toy.trouble = ConnectionLost("table orders", reason="end of file", remedy="leave it out")
        return stage.done(runner, task)

    first = lost_backup(BACKUP)
    values = {"lost_at": (first.facts["lostAt"],)}
    second = lost_backup(replace(BACKUP, due=NOON + timedelta(minutes=10), values=values))

    assert (first.error, first.hint) == (
        "dump.connection_lost",
        "run the backup again when the server answers",
    )
    assert (second.error, second.hint) == ("dump.server_gone", "leave it out")


def test_a_task_that_cannot_start_also_has_an_outcome(stage: Stage) -> None:
    outcome = stage.done(stage.runner(), Task(TaskKind.CHECK, NOON, None, "far"))

    assert (outcome.status, outcome.message) == (ExitCode.INVALID, "there is no BackupRepository far")


class Replicas:
    """Two operators, the first of which runs a backup that hangs until `go` is set."""

    def __init__(self, stage: Stage) -> None:
        self.go, entered = threading.Event(), threading.Event()
        self.first, self.clock = stage.runner(), stage.clocks[-1]

        def hang(call: str) -> None:
            if call.startswith("exec"):
                entered.set()
                assert self.go.wait(30)

        stage.toy.kubernetes.on_call = hang
        assert self.first.start(BACKUP, FOUND, POLICY)
        assert entered.wait(30)
        self.second, self.other_clock = stage.runner(), stage.clocks[-1]

    def outcome(self) -> Outcome | None:
        """How the task has ended, as the second replica knows it."""
        return self.second.tasks()[BACKUP]

    def wait(self, *, alive: bool) -> None:
        for _ in range(12):
            if alive:
                self.clock.sleep(10)
            self.other_clock.sleep(10)


def test_a_task_ends_with_its_operator(stage: Stage) -> None:
    replicas = Replicas(stage)
    assert replicas.outcome() is None

    replicas.wait(alive=False)

    outcome = replicas.outcome()
    replicas.go.set()
    assert outcome is not None
    assert (outcome.status, outcome.error) == (None, "operator.ended")
    replicas.first.wait(30)


def test_a_task_continues_when_another_replica_becomes_the_leader(stage: Stage) -> None:
    replicas = Replicas(stage)
    for _ in range(2):
        assert replicas.outcome() is None
        replicas.wait(alive=True)
    quiet, stage.api.on_call = stage.api.on_call, refuse
    replicas.go.set()
    replicas.first.wait(30)
    stage.api.on_call = quiet

    replicas.wait(alive=True)

    outcome = replicas.outcome()
    assert outcome is not None
    assert outcome.status is ExitCode.OK, "the result was saved when the API server responded again"
    replicas.second.mark_published(BACKUP)
    stage.api.remove(CONFIG_MAPS, "steward", BACKUP.name)
    assert replicas.first.tasks() == {}


def refuse(_call: str) -> None:
    raise ApiUnavailable("no response")


def test_a_task_starts_once_although_the_response_was_lost(stage: Stage) -> None:
    runner = stage.runner()
    stage.api.loses = True
    with pytest.raises(ApiUnavailable):
        runner.start(BACKUP, FOUND, POLICY)
    stage.api.loses = False
    assert not stage.runner().start(BACKUP, FOUND, POLICY)

    assert stage.done(runner, BACKUP).status is ExitCode.OK
    assert not runner.start(BACKUP, FOUND, POLICY)


def test_the_next_operator_reads_an_outcome_that_was_not_published(stage: Stage) -> None:
    outcome = stage.done(stage.runner(), BACKUP)

    found = stage.runner().tasks()[BACKUP]

    assert (found, found.published) == (outcome, False)


def test_wait_returns_when_all_tasks_have_ended(stage: Stage) -> None:
    runner, entered, go = stage.runner(), threading.Event(), threading.Event()

    def hold(call: str) -> None:
        if call.startswith("exec"):
            entered.set()
            assert go.wait(30)

    stage.toy.kubernetes.on_call = hold
    runner.start(BACKUP, FOUND, POLICY)
    assert entered.wait(30)
    assert runner.tasks() == {BACKUP: None}
    go.set()

    runner.wait(30)

    assert runner.tasks()[BACKUP] is not None


def test_a_restore_test_that_is_due_again_is_stopped_and_has_failed(stage: Stage) -> None:
    runner = stage.runner()
    stage.done(runner, BACKUP)
    policy = ClusterPolicy(
        "default", repositories=("near",), verify=Schedule.parse("@hourly"), verify_namespace="x"
    )
    test = Task(TaskKind.VERIFY, NOON, CLUSTER, "near")

    def pass_the_hour(_call: str) -> None:
        stage.toy.kubernetes.on_call = lambda _: None
        stage.clocks[0].sleep(3600)

    stage.toy.kubernetes.on_call = pass_the_hour
    runner.start(test, FOUND, policy)
    runner.wait(60)

    outcome = runner.tasks()[test]
    assert outcome is not None
    assert (outcome.status, outcome.error) == (None, "job.deadline")
    assert stage.toy.kubernetes.list(PODS, "x") == []
