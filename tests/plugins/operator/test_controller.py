"""The controller with all its parts, on fakes. Only the tasks themselves are simulated."""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Collection, Mapping
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from fast_operator import BACKED_UP

from hasteward import ClusterRef, EngineContext, TriageReport, hookimpl, with_changes
from hasteward.app.execution import Execution
from hasteward.app.world import World
from hasteward.domain.capability import Capability
from hasteward.domain.errors import ExitCode
from hasteward.domain.reading import Known
from hasteward.plugins import load
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import CONFIG_MAPS, EVENTS, LEASES
from hasteward.ports.request import Confirmation
from hasteward_kubernetes.lease import lease_name
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_monitoring.scheduling.tasks import Outcome, Task, TaskKind
from hasteward_operator.clusters import Clusters
from hasteward_operator.controller import Controller
from hasteward_operator.health.triage_pool import TriagePool
from hasteward_operator.health.triage_schedule import TriageSchedule
from hasteward_operator.objects.reconciler import ObjectReconciler
from hasteward_operator.policies.effective_policy import policy_in_effect
from hasteward_operator.policies.kinds import POLICIES, REPOSITORIES
from hasteward_operator.policies.rules import PREFIX, ClusterPolicy, Mode, PolicySpec
from hasteward_operator.publishing.announcer import Announcer
from hasteward_operator.publishing.events import EventWriter
from hasteward_operator.schedules.repository_status import Repositories
from hasteward_operator.task_commands import TaskCommands
from hasteward_operator.watch.cache import ObjectKey
from hasteward_operator.watch.changes import Changes
from hasteward_testing.clock import VirtualClock
from hasteward_testing.entry import FakeEntryPoint, load_engine
from hasteward_testing.reporter import RecordingReporter
from hasteward_testing.toy import ToyWorld
from hasteward_testing.toy.engine import BOXES, ToyEngine
from hasteward_testing.toy.world import CLUSTER

START = datetime(2026, 3, 1, 12, tzinfo=UTC)
SPEC = {"backupSchedule": "0 * * * *", "repositories": ["near"], "pruneSchedule": ""}


class Runs:
    """A `Runner`. `ends` returns the exit code of a task, or None if it keeps running."""

    def __init__(self, clock: VirtualClock) -> None:
        self.clock = clock
        self.found: dict[Task, Outcome | None] = {}
        self.begun: list[Task] = []
        self.facts: dict[str, Any] = {"snapshot": "abcdef0123", "size": 7}
        self.ends: Callable[[Task], ExitCode | None] = lambda _task: ExitCode.OK

    def start(self, task: Task, cluster: FoundCluster | None, policy: ClusterPolicy | None) -> bool:
        assert (cluster is None) == (policy is None) == (task.cluster is None)
        if task in self.found:
            return False
        self.begun.append(task)
        self.found[task] = None
        if (status := self.ends(task)) is not None:
            self.end(task, status)
        return True

    def end(self, task: Task, status: ExitCode) -> None:
        now = self.clock.now()
        facts = dict(self.facts)
        self.found[task] = Outcome(status, now, now, "", "" if status is ExitCode.OK else "no room", facts)

    def tasks(self, names: Collection[str] | None = None) -> Mapping[Task, Outcome | None]:
        return {task: one for task, one in self.found.items() if names is None or task.name in names}

    def mark_published(self, task: Task) -> None:
        outcome = self.found[task]
        assert outcome is not None
        self.found[task] = replace(outcome, published=True)


class Stage:
    """A toy cluster with a policy, and a leader. `begin` replaces the leader."""

    def __init__(self, **spec: Any) -> None:
        self.toy = ToyWorld()
        self.clock = VirtualClock(START)
        self.api = self.toy.kubernetes
        self.api.clock = None
        self.runs = Runs(self.clock)
        self.reporter = RecordingReporter()
        self.changes = Changes()
        self.leads = True
        self.repository("near")
        self.policy(**spec)
        self.annotate(policy="default", promises=BACKED_UP)
        self.begin()

    def policy(self, **spec: Any) -> None:
        body = {"metadata": {"name": "default"}, "spec": SPEC | spec}
        self.api.add(POLICIES, body)
        self.changes.mark(POLICIES)

    def repository(self, name: str) -> None:
        secret = {"name": "restic", "namespace": "db"}
        restic = {"repository": f"/srv/{name}", "passwordSecretRef": secret}
        self.api.add(REPOSITORIES, {"metadata": {"name": name}, "spec": {"restic": restic}})

    def annotate(self, **values: str) -> None:
        annotations = {PREFIX + name.replace("_", "-"): text for name, text in values.items()}
        self.api.patch(BOXES, CLUSTER.namespace, CLUSTER.name, {"metadata": {"annotations": annotations}})
        self.changes(frozenset({ObjectKey(BOXES, CLUSTER.namespace, CLUSTER.name)}))

    @property
    def annotations(self) -> Mapping[str, str]:
        meta = self.api.get(BOXES, CLUSTER.namespace, CLUSTER.name)["metadata"]
        return {name.removeprefix(PREFIX): text for name, text in meta["annotations"].items()}

    @property
    def events(self) -> list[str]:
        return [one["reason"] for one in self.api.list(EVENTS, "")]

    def begin(self) -> None:
        """Another replica becomes the leader."""
        entries = [FakeEntryPoint("toy", self.toy.toy)]
        world = World(entry_points=lambda: entries, kubernetes=lambda _: self.api, clock=lambda: self.clock)
        requests, metrics = TaskCommands(load(entries)), Metrics(self.clock)
        self.metrics = metrics.registry
        announcer = Announcer(
            self.api, requests, EventWriter(self.api, self.clock, "one"), metrics, self.reporter
        )
        self.ended = threading.Event()
        self.pool = TriagePool(world, 1, self.ended.set)
        self.controller = Controller(
            clusters=Clusters(Execution("discover", world, Confirmation()), "", {}),
            runner=self.runs,
            triages=TriageSchedule(self.api, self.pool, announcer),
            repositories=Repositories(self.api, self.api, metrics),
            objects=ObjectReconciler(self.api, self.runs, announcer),
            announcer=announcer,
            clock=self.clock,
            changes=self.changes,
            limit=10,
            leading=lambda: self.leads,
            task_resource=CONFIG_MAPS,
        )
        self.controller.step()

    def wait(self, **span: float) -> None:
        """Let time pass. Each minute has two steps: the first starts tasks, the second handles their end."""
        for _ in range(int(timedelta(**span).total_seconds() // 60)):
            self.clock.sleep(60)
            for _ in range(2):
                self.changes.mark(CONFIG_MAPS)
                self.controller.step()
                while self.pool._running and self.pool._ended.qsize() < len(self.pool._running):
                    time.sleep(0.001)

    def begun(self, kind: TaskKind) -> list[str]:
        return [f"{one.due:%d %H:%M}" for one in self.runs.begun if one.kind is kind]


def test_every_due_backup_is_made_once_and_published() -> None:
    stage = Stage()
    assert stage.annotations["managed"] == "true"

    stage.wait(hours=3)

    assert stage.begun(TaskKind.BACKUP) == ["01 13:00", "01 14:00", "01 15:00"]
    assert stage.annotations["last-backup"] == "2026-03-01T15:00:00Z"
    assert stage.annotations["next-backup"] == "2026-03-01T16:00:00Z"
    assert set(stage.events) == {"BackupSucceeded"}
    status = stage.api.get(POLICIES, "", "default")["status"]
    assert (status["clusters"], status["conditions"][0]["status"]) == (1, "True")
    assert stage.api.get(REPOSITORIES, "", "near")["status"]["ready"] is True


def test_the_outcomes_of_several_clusters_are_published_at_the_same_time() -> None:
    """Each takes some requests, and whatever is due has to wait until all are published."""
    stage = Stage()
    declared = stage.api.get(BOXES, CLUSTER.namespace, CLUSTER.name)
    annotations = declared["metadata"]["annotations"] | {f"{PREFIX}promises": BACKED_UP}
    second = declared["metadata"] | {"name": "second", "uid": "2", "annotations": annotations}
    stage.api.add(BOXES, declared | {"metadata": second})
    stage.changes.mark(BOXES)
    both, publish = threading.Barrier(2, timeout=60), stage.runs.mark_published

    def together(task: Task) -> None:
        if task.kind is TaskKind.BACKUP:
            both.wait()
        publish(task)

    stage.runs.mark_published = together  # type: ignore[method-assign]
    stage.wait(hours=1)

    backups = [task.cluster for task in stage.runs.begun if task.kind is TaskKind.BACKUP]
    assert sorted(one.name for one in backups if one) == [CLUSTER.name, "second"]
    assert all(outcome and outcome.published for outcome in stage.runs.found.values())


def test_a_new_leader_continues_the_work_of_the_last_one() -> None:
    stage = Stage()
    stage.runs.ends = lambda task: None if task.kind is TaskKind.BACKUP else ExitCode.OK
    stage.wait(hours=1)
    events = len(stage.events)

    stage.begin()
    stage.wait(minutes=5)
    assert stage.begun(TaskKind.BACKUP) == ["01 13:00"]
    assert len(stage.events) == events

    (backup,) = [one for one in stage.runs.begun if one.kind is TaskKind.BACKUP]
    stage.runs.end(backup, ExitCode.OK)
    stage.begin()
    stage.begin()
    assert stage.events.count("BackupSucceeded") == 1


def test_a_new_leader_starts_no_second_task_on_a_cluster() -> None:
    stage = Stage(method="both")
    stage.wait(hours=1, minutes=30)
    stage.runs.ends = lambda task: None if task.kind is TaskKind.BACKUP else ExitCode.OK
    stage.wait(minutes=30)
    assert stage.begun(TaskKind.BACKUP) == ["01 13:00", "01 14:00"]

    stage.begin()
    stage.wait(minutes=5)

    assert stage.begun(TaskKind.NATIVE) == ["01 13:00"]


def test_after_several_missed_backups_one_is_made() -> None:
    stage = Stage()
    stage.wait(hours=1)
    stage.clock.sleep(5 * 3600 + 600)

    stage.begin()
    stage.wait(minutes=10)

    assert stage.begun(TaskKind.BACKUP) == ["01 13:00", "01 18:00"]


def test_a_replica_without_the_lease_starts_nothing() -> None:
    stage = Stage()
    stage.leads = False

    stage.wait(hours=2)

    assert not stage.begun(TaskKind.BACKUP)


def test_a_failed_backup_is_published_and_retried() -> None:
    stage = Stage()
    stage.runs.ends = lambda task: (
        ExitCode.FAILED
        if task.kind is TaskKind.BACKUP and len(stage.begun(TaskKind.BACKUP)) < 2
        else ExitCode.OK
    )
    stage.wait(hours=1, minutes=30)

    assert stage.begun(TaskKind.BACKUP) == ["01 13:00", "01 13:10"]
    assert sorted(stage.events) == ["BackupFailed", "BackupSucceeded"]
    assert stage.annotations["last-backup"] == "2026-03-01T13:10:00Z"


@pytest.mark.parametrize("new_leader", [False, True])
@pytest.mark.parametrize("status", [ExitCode.OK, ExitCode.FAILED])
def test_a_run_that_is_dated_in_the_future_does_not_cancel_a_retry(
    status: ExitCode, new_leader: bool
) -> None:
    stage = Stage()
    stage.wait(hours=1, minutes=59)
    ahead = START + timedelta(days=365)
    misdated = Task(TaskKind.BACKUP, ahead, CLUSTER, "near")
    stage.runs.found[misdated] = Outcome(status, ahead, ahead, facts=stage.runs.facts, published=True)
    stage.runs.ends = lambda _task: ExitCode.FAILED
    stage.wait(minutes=2)
    stage.runs.ends = lambda _task: ExitCode.OK

    if new_leader:
        stage.begin()
    stage.wait(minutes=30)

    assert stage.begun(TaskKind.BACKUP) == ["01 13:00", "01 14:00", "01 14:10"]
    assert stage.annotations["last-backup"] == "2026-03-01T14:10:00Z"


def test_a_repository_that_is_created_later_becomes_ready() -> None:
    stage = Stage()
    stats: list[Task] = []

    def ends(task: Task) -> ExitCode:
        stats.extend([task] if task.repository == "far" else [])
        return ExitCode.FAILED if len(stats) == 1 else ExitCode.OK

    stage.runs.ends = ends
    stage.repository("far")
    stage.changes.mark(REPOSITORIES)
    stage.wait(minutes=1)
    status = stage.api.get(REPOSITORIES, "", "far")["status"]
    assert (status["ready"], status["lastError"]) == (False, "no room")

    stage.wait(minutes=2)

    assert stage.api.get(REPOSITORIES, "", "far")["status"]["ready"] is True
    assert [task.kind for task in stats] == [TaskKind.STATS, TaskKind.STATS]


def test_a_failed_copy_does_not_blame_the_repository_that_it_reads() -> None:
    stage = Stage(copyTo=["far"])
    stage.repository("far")
    stage.runs.ends = lambda task: None if task.kind is TaskKind.COPY else ExitCode.OK
    stage.wait(hours=1, minutes=2)
    (copy,) = [one for one in stage.runs.begun if one.kind is TaskKind.COPY]
    now = stage.clock.now()
    stage.runs.found[copy] = Outcome(ExitCode.DEPENDENCY, now, now, "repository.missing", "far is missing")

    stage.wait(minutes=1)

    assert "CopyFailed" in stage.events
    assert stage.api.get(REPOSITORIES, "", "near")["status"]["ready"] is True


def test_a_new_repository_is_counted_again_after_its_first_backup() -> None:
    stage = Stage()
    stage.runs.facts["backups"] = 0
    stage.repository("far")
    stage.changes.mark(REPOSITORIES)
    stage.policy(repositories=["far"])
    stage.wait(minutes=1)
    stage.runs.facts["backups"] = 3

    stage.wait(minutes=5)

    assert stage.api.get(REPOSITORIES, "", "far")["status"]["snapshotCount"] == 3
    assert [task.repository for task in stage.runs.begun if task.kind is TaskKind.STATS] == [
        "near",
        "far",
        "far",
    ]


def test_a_task_whose_job_was_deleted_does_not_block_its_cluster() -> None:
    stage = Stage()
    stage.runs.ends = lambda _task: None
    stage.wait(hours=1)
    stage.runs.found.clear()
    stage.runs.ends = lambda _task: ExitCode.OK

    stage.wait(hours=1)

    assert stage.begun(TaskKind.BACKUP)[-1] == "01 14:00"
    assert "BackupFailed" in stage.events


def test_a_changed_policy_applies_at_once_and_a_suspended_one_stops() -> None:
    stage = Stage()
    stage.policy(backupSchedule="*/10 * * * *")
    stage.wait(minutes=20)
    assert stage.begun(TaskKind.BACKUP) == ["01 12:10", "01 12:20"]

    stage.annotate(suspend="true")
    stage.wait(hours=1)
    assert len(stage.begun(TaskKind.BACKUP)) == 2

    stage.annotate(suspend="false", mode="disabled")
    stage.wait(hours=1)
    assert len(stage.begun(TaskKind.BACKUP)) == 2


@pytest.mark.parametrize(("mode", "repairs"), [("repair", 1), ("triage", 0)])
def test_a_member_that_stays_unhealthy_is_repaired_if_the_policy_allows_it(mode: str, repairs: int) -> None:
    stage = Stage(backupSchedule="", triageSchedule="*/15 * * * *", mode=mode)
    stage.wait(minutes=15)
    assert stage.annotations["last-triage-result"] == "healthy"
    labels = {"engine": "toy", "status": "success"}
    assert stage.metrics.get_sample_value("hasteward_controller_reconcile_total", labels) == 1
    stage.toy.harm("torn", "box-3")

    def heal(task: Task) -> ExitCode:
        if task.kind is TaskKind.REPAIR:
            stage.toy.servers.files["box-3"]["live"] = stage.toy.servers.live
        return ExitCode.OK

    stage.runs.ends = heal
    stage.wait(minutes=15)
    assert stage.annotations["last-triage-result"] == "unhealthy"
    assert "box-3" in stage.annotations["last-triage-reason"]
    assert json.loads(stage.annotations["last-triage-report"])["members"][2]["health"] == "down"
    assert not stage.begun(TaskKind.REPAIR)
    stage.wait(minutes=60)

    assert len(stage.begun(TaskKind.REPAIR)) == repairs
    assert stage.annotations["last-triage-result"] == ("healthy" if repairs else "unhealthy")
    assert len({"last-triage-reason", "last-triage-report"} & stage.annotations.keys()) == (
        0 if repairs else 2
    )
    assert stage.events.count("Unhealthy") == 1
    assert ("Repairing" in stage.events) == bool(repairs)
    assert stage.events.count("NotRepairedYet") == repairs


class RollingToy(ToyEngine):
    """A toy for which each member that is down is only being replaced, while `rolls` is set."""

    rolls = True

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        report = super().triage(context, cluster)
        if not self.rolls:
            return report
        return with_changes(replace(report, diagnoses=()), {"box-3": "pod box-3 is starting"})


def test_a_member_that_is_being_replaced_neither_raises_an_alert_nor_ends_one() -> None:
    stage = Stage(backupSchedule="", triageSchedule="* * * * *")
    engine = stage.toy.toy = RollingToy()
    stage.begin()
    stage.toy.harm("stopped", "box-3")

    stage.wait(minutes=3)
    assert stage.annotations["last-triage-result"] == "changing"
    events = {event["reason"]: event["type"] for event in stage.api.list(EVENTS, "")}
    assert (events["Changing"], "Unhealthy" in events) == ("Normal", False)

    for rolls in (False, True):
        engine.rolls = rolls
        stage.wait(minutes=3)
        assert stage.annotations["last-triage-result"] == "unhealthy"


def test_a_cluster_is_not_said_to_wait_for_a_repair_while_the_operators_own_runs() -> None:
    stage = Stage(backupSchedule="", triageSchedule="* * * * *", mode="repair")
    stage.toy.harm("torn", "box-3")
    stage.runs.ends = lambda task: None if task.kind is TaskKind.REPAIR else ExitCode.OK
    stage.wait(minutes=10)
    before = stage.events.count("NotRepairedYet")
    spec = {"holderIdentity": "our repair", "renewTime": f"{stage.clock.now():%Y-%m-%dT%H:%M:%S.%fZ}"}
    metadata = {"name": lease_name(CLUSTER), "namespace": CLUSTER.namespace}
    stage.api.add(LEASES, {"metadata": metadata, "spec": spec | {"leaseDurationSeconds": 90}})

    stage.wait(minutes=5)

    assert (stage.events.count("NotRepairedYet"), stage.events.count("Repairing")) == (before, 1)


def test_without_the_capability_triage_there_are_no_triages() -> None:
    stage = Stage(triageSchedule="*/15 * * * *")
    stage.toy.toy.lacks = frozenset({Capability.TRIAGE})
    stage.begin()

    stage.wait(hours=1)

    assert "last-triage" not in stage.annotations
    assert stage.events == ["BackupSucceeded"]


def test_a_cluster_that_its_engine_does_not_triage_is_only_backed_up() -> None:
    annotations = {f"{PREFIX}policy": "default"}
    found = FoundCluster.of(
        "toy", BOXES, {"metadata": {"namespace": "db", "name": "box", "annotations": annotations}}
    )
    spec = PolicySpec("0 2 * * *", "* * * * *", mode=Mode.REPAIR, repositories=("near",))

    policy = policy_in_effect(
        load_engine(ToyEngine()), replace(found, untriaged="no members"), {"default": spec}
    )

    assert policy is not None
    assert policy.backup is not None
    assert (policy.triage, policy.mode, policy.problems) == (None, Mode.TRIAGE, ())


def test_frequent_backups_do_not_keep_a_member_from_being_repaired() -> None:
    """Each backup holds the Lease; a triage that sees it must not restart the five-minute wait."""
    stage = Stage(backupSchedule="*/3 * * * *", triageSchedule="* * * * *", mode="repair")
    stage.toy.harm("torn", "box-3")
    stage.runs.ends = lambda task: None if task.kind is TaskKind.BACKUP else ExitCode.OK

    for _ in range(12):
        running = [task for task, outcome in stage.runs.found.items() if outcome is None]
        spec = {
            "holderIdentity": "a backup" if running else "",
            "renewTime": f"{stage.clock.now():%Y-%m-%dT%H:%M:%S.%fZ}",
        }
        metadata = {"name": lease_name(CLUSTER), "namespace": CLUSTER.namespace}
        stage.api.add(LEASES, {"metadata": metadata, "spec": spec | {"leaseDurationSeconds": 600}})
        stage.wait(minutes=1)
        for task in running:
            stage.runs.end(task, ExitCode.OK)

    assert len(stage.begun(TaskKind.REPAIR)) == 1


def test_without_the_capability_to_repair_the_policy_is_reported_and_nothing_started() -> None:
    stage = Stage(mode="repair", triageSchedule="*/10 * * * *", verifySchedule="30 * * * *")
    stage.toy.toy.lacks = frozenset({Capability.HEAL, Capability.DRILL})
    stage.begin()
    stage.toy.harm("torn", "box-3")

    stage.wait(minutes=90)

    assert {task.kind for task in stage.runs.begun} == {TaskKind.BACKUP, TaskKind.STATS}
    messages = [one["message"] for one in stage.api.list(EVENTS, "") if one["reason"] == "PolicyProblem"]
    assert messages == ["mode: toy clusters are only triaged: not written yet"]


def test_an_invalid_annotation_is_published_and_stops_nothing() -> None:
    stage = Stage()
    stage.annotate(backup_schedule="soon")

    stage.wait(hours=1)

    assert "PolicyProblem" in stage.events
    assert stage.begun(TaskKind.BACKUP) == ["01 13:00"]


def overdue(stage: Stage) -> float | None:
    labels = {"engine": CLUSTER.engine, "namespace": CLUSTER.namespace, "cluster": CLUSTER.name}
    return stage.metrics.get_sample_value("hasteward_backup_overdue_seconds", labels)


@pytest.mark.parametrize("change", [{"repositories": "far"}, {"suspend": "true"}], ids=str)
def test_a_backup_that_the_policy_no_longer_asks_for_is_not_overdue(change: dict[str, str]) -> None:
    stage = Stage()
    stage.repository("far")
    stage.runs.ends = lambda task: ExitCode.FAILED if task.repository == "near" else ExitCode.OK
    stage.wait(hours=1, minutes=5)
    assert overdue(stage) == 300

    stage.annotate(**change)
    stage.wait(minutes=2)

    assert overdue(stage) is None


def test_a_cluster_whose_object_becomes_invalid_is_reported_and_its_backups_fail_until_it_is_mended() -> None:
    stage = Stage(triageSchedule="*/15 * * * *", verifySchedule="30 * * * *", mode="repair")
    found = FoundCluster.of("toy", BOXES, stage.api.get(BOXES, CLUSTER.namespace, CLUSTER.name))
    stage.toy.toy.clusters = Known((replace(found, problem="spec.size: no number"),), "the test")
    stage.changes.mark(BOXES)

    stage.wait(hours=1, minutes=5)

    events = [(one["reason"], one["message"].partition(" [")[0]) for one in stage.api.list(EVENTS, "")]
    assert events == [("PolicyProblem", "spec.size: no number"), ("BackupFailed", "spec.size: no number")]
    assert overdue(stage) == 300
    assert {task.kind for task in stage.runs.begun} == {TaskKind.STATS}
    assert "last-triage" not in stage.annotations

    stage.toy.toy.clusters = None
    stage.changes.mark(BOXES)
    stage.wait(minutes=10)

    assert (stage.begun(TaskKind.BACKUP), overdue(stage)) == (["01 13:10"], None)


def test_an_invalid_object_does_not_stop_the_backups_of_a_valid_one_for_the_same_cluster() -> None:
    stage = Stage()
    found = FoundCluster.of("toy", BOXES, stage.api.get(BOXES, CLUSTER.namespace, CLUSTER.name))
    invalid = replace(found, problem="spec.size: no number")
    stage.toy.toy.clusters = Known((invalid, found, invalid), "the test")
    stage.changes.mark(BOXES)

    stage.wait(hours=1)

    assert stage.events == ["BackupSucceeded"]


def test_without_policies_nothing_is_started() -> None:
    stage = Stage()
    stage.api.remove(POLICIES, "", "default")
    stage.changes.mark(POLICIES)
    stage.wait(hours=1)
    assert not stage.begun(TaskKind.BACKUP)


def test_a_new_leader_retries_no_backup_that_was_made_since_or_has_no_policy() -> None:
    stage = Stage()
    first = START + timedelta(hours=1)
    stage.runs.ends = lambda task: ExitCode.FAILED if task.due == first else ExitCode.OK
    stage.wait(hours=1, minutes=20)
    assert stage.begun(TaskKind.BACKUP) == ["01 13:00", "01 13:10"]

    stage.begin()
    stage.wait(minutes=30)
    assert len(stage.begun(TaskKind.BACKUP)) == 2

    stage.runs.ends = lambda _task: ExitCode.FAILED
    stage.wait(minutes=15)
    stage.annotate(exclude="true")
    stage.begin()
    stage.wait(hours=2)
    assert stage.begun(TaskKind.BACKUP)[2:] == ["01 14:00"]
