"""Two replicas that both act as the leader start every due task exactly once.

Each can act between any two requests of the other. Requests fail, or are executed and their response is lost,
and replicas are killed during a step and replaced.
"""

from __future__ import annotations

import random
import threading
from collections import Counter
from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
import sweeps
from fast_operator import BACKED_UP

from hasteward.app.execution import Execution
from hasteward.app.world import World
from hasteward.domain.errors import HastewardError
from hasteward.plugins import load
from hasteward.ports.kubernetes import ApiUnavailable, Resource
from hasteward.ports.request import Confirmation
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_operator.clusters import Clusters
from hasteward_operator.controller import Controller
from hasteward_operator.health.triage_pool import TriagePool
from hasteward_operator.health.triage_schedule import TriageSchedule
from hasteward_operator.objects.reconciler import ObjectReconciler
from hasteward_operator.policies.kinds import BACKUPS, POLICIES, REPOSITORIES
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.publishing.announcer import Announcer
from hasteward_operator.publishing.events import EventWriter
from hasteward_operator.runners.job_body import JobSettings
from hasteward_operator.runners.jobs import JOBS, JobRunner
from hasteward_operator.schedules.repository_status import Repositories
from hasteward_operator.task_commands import TaskCommands
from hasteward_operator.watch.changes import Changes
from hasteward_testing.clock import VirtualClock
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.reporter import RecordingReporter
from hasteward_testing.toy import ToyWorld
from hasteward_testing.toy.engine import BOXES
from hasteward_testing.toy.world import CLUSTER

pytestmark = pytest.mark.no_cover

START = datetime(2026, 3, 1, 12, tzinfo=UTC)
SPEC = {
    "backupSchedule": "*/10 * * * *",
    "triageSchedule": "",
    "pruneSchedule": "25 * * * *",
    "checkSchedule": "15 * * * *",
    "repositories": ["near", "far"],
    "copyTo": ["third"],
}
#: how many runs of each kind are due within the race
DUE = {"backup": 6, "copy": 3, "prune": 3, "check": 3}
NAMESPACE = "hasteward"


class Killed(BaseException):
    """The replica dies immediately, as after ``kill -9``."""


class Line:
    """The connection of a replica to the API server."""

    def __init__(self, race: Race) -> None:
        self._race = race

    def __getattr__(self, name: str) -> Any:
        act = getattr(self._race.api, name)

        def call(*where: Any, **more: Any) -> Any:
            self._race.meanwhile()
            answer = act(*where, **more)
            lost = self._race.loses and name == "create" and where[0] == JOBS
            if lost or (name in {"create", "patch", "delete"} and self._race.fails(0.03)):
                raise ApiUnavailable("the response was lost")
            return answer

        return call


class Race:
    """A cluster with a policy for 39 minutes. `seed` determines everything that happens."""

    def __init__(self, seed: int) -> None:
        self.dice = random.Random(seed)  # noqa: S311  not a secret
        self.toy = ToyWorld()
        self.api = self.toy.kubernetes
        self.clock = VirtualClock(START)
        self.quiet, self.thread = True, threading.get_ident()
        for name in ("near", "far", "third"):
            secret = {"name": "restic", "namespace": "db"}
            spec = {"restic": {"repository": f"/srv/{name}", "passwordSecretRef": secret}}
            self.api.add(REPOSITORIES, {"metadata": {"name": name}, "spec": spec})
        self.api.add(POLICIES, {"metadata": {"name": "default"}, "spec": SPEC})
        named = {"metadata": {"annotations": {f"{PREFIX}policy": "default", f"{PREFIX}promises": BACKED_UP}}}
        self.api.patch(BOXES, CLUSTER.namespace, CLUSTER.name, named)
        #: the replicas that are in the middle of a step
        self.acting: list[int] = []
        #: when each replica ended its last step
        self.stepped = [0.0, 0.0]
        #: whether the response is lost whenever a Job is created
        self.loses = False
        self.replicas = [self.replica(), self.replica()]

    def replica(self, namespace: str = NAMESPACE) -> tuple[Controller, Changes]:
        entries = [FakeEntryPoint("toy", self.toy.toy)]
        line: Any = Line(self)
        world = World(entry_points=lambda: entries, kubernetes=lambda _: line, clock=lambda: self.clock)
        requests, metrics, changes = TaskCommands(load(entries)), Metrics(self.clock), Changes()
        events = EventWriter(line, self.clock, "one")
        announcer = Announcer(line, requests, events, metrics, RecordingReporter(), at_once=1)
        runner = JobRunner(line, requests, JobSettings(namespace, "hasteward:1"))
        controller = Controller(
            clusters=Clusters(Execution("discover", world, Confirmation()), "", {}, namespace),
            runner=runner,
            triages=TriageSchedule(line, TriagePool(world, 0, changes.wake.set), announcer),
            repositories=Repositories(line, line, metrics, namespace),
            objects=ObjectReconciler(line, runner, announcer),
            announcer=announcer,
            clock=self.clock,
            changes=changes,
            limit=10,
            leading=lambda: True,
            task_resource=JOBS,
        )
        return controller, changes

    def happens(self, chance: float) -> bool:
        # Only in this thread, because the order of events in others is not reproducible.
        return not self.quiet and threading.get_ident() == self.thread and self.dice.random() < chance

    def fails(self, chance: float) -> bool:
        # Not after a long pause: two failures around it look like an outage, after which a retry is right.
        return self.happens(chance) and self.clock.monotonic() - self.stepped[self.acting[-1]] < 60

    def meanwhile(self) -> None:
        """What happens before a request is executed."""
        if self.happens(0.01):
            raise Killed
        if self.fails(0.02):
            raise ApiUnavailable("too many requests")
        if self.happens(0.1) and len(self.acting) == 1:
            self.step(1 - self.acting[0])

    def step(self, number: int) -> None:
        controller, changes = self.replicas[number]
        if self.happens(0.8):
            changes.mark(JOBS)
        self.acting.append(number)
        try:
            controller.step()
        except HastewardError:
            pass
        except Killed:
            self.replicas[number] = self.replica()
        finally:
            self.acting.pop()
            self.stepped[number] = self.clock.monotonic()

    def end_jobs(self) -> None:
        """End some of the running Jobs."""
        now = f"{self.clock.now():%Y-%m-%dT%H:%M:%SZ}"
        end = {"type": "Complete", "status": "True", "lastTransitionTime": now}
        for body in self.api.list(JOBS, NAMESPACE):
            if "status" not in body and self.happens(0.6):
                self.api.add(JOBS, body | {"status": {"startTime": now, "conditions": [end]}})

    def run(self) -> list[str]:
        """Return the names of all tasks that were started."""
        for number in range(2):
            self.step(number)
        self.quiet = False
        while self.clock.now() < START + timedelta(minutes=39):
            self.clock.sleep(self.dice.uniform(5, 55))
            self.end_jobs()
            self.step(self.dice.randrange(2))
        return sorted(line.removeprefix("create jobs ") for line in self.api.writes if "create jobs " in line)


def test_an_operator_leaves_the_objects_of_another_installation_and_their_databases_alone() -> None:
    race = Race(0)
    for resource, name in ((POLICIES, "default"), (REPOSITORIES, "near"), (REPOSITORIES, "far")):
        race.api.patch(resource, "", name, {"metadata": {"labels": {f"{PREFIX}operator": NAMESPACE}}})
    meta = {"name": "now", "namespace": CLUSTER.namespace, "creationTimestamp": START.isoformat()}
    race.api.add(BACKUPS, {"metadata": meta, "spec": {"cluster": CLUSTER.name}})
    race.replicas[1] = race.replica("other")

    for _ in range(12):
        race.clock.sleep(60)
        race.step(0)
        race.api.writes.clear()
        race.step(1)
        assert [line for line in race.api.writes if "third" not in line] == []

    def kinds(namespace: str) -> list[str]:
        return sorted(one["metadata"]["name"].rsplit("-", 2)[0] for one in race.api.list(JOBS, namespace))

    assert f"backup-{CLUSTER.name}" in kinds(NAMESPACE)
    assert race.api.get(BACKUPS, CLUSTER.namespace, "now")["status"]["phase"]
    # this one has no label
    assert kinds("other") == ["stats-third"]


def test_a_repository_of_the_chart_is_first_opened_when_its_own_job_has_had_time_to_create_it() -> None:
    race = Race(0)
    meta = {"labels": {"app.kubernetes.io/managed-by": "Helm"}, "creationTimestamp": START.isoformat()}
    near = race.api.get(REPOSITORIES, "", "near")
    race.api.add(REPOSITORIES, near | {"metadata": near["metadata"] | meta})

    def opened() -> bool:
        race.step(0)
        return any(line.startswith("create jobs stats-near") for line in race.api.writes)

    assert not opened()
    race.clock.sleep(60)
    assert opened()


def test_a_lost_response_does_not_count_against_the_start_of_the_next_backup() -> None:
    race = Race(0)
    race.step(0)
    race.clock.sleep(600)
    race.loses = True
    race.step(0)
    race.loses = False
    end = {"type": "Complete", "status": "True", "lastTransitionTime": "2026-03-01T12:10:00Z"}
    for _ in range(10):
        for body in race.api.list(JOBS, NAMESPACE):
            race.api.add(JOBS, body | {"status": {"conditions": [end]}})
        race.replicas[0][1].mark(JOBS)
        race.step(0)

    race.clock.sleep(600)
    race.loses = True
    race.step(0)

    assert any(line.startswith("create jobs backup") and line.endswith("1220") for line in race.api.writes)
    assert "kubernetes.unavailable" not in str(race.api.objects)


def test_a_copy_that_another_leader_has_finished_unseen_is_owed_no_longer() -> None:
    race = Race(0)

    def step(number: int, *, ending: bool = False) -> None:
        end = {"type": "Complete", "status": "True", "lastTransitionTime": f"{race.clock.now():%FT%TZ}"}
        for body in race.api.list(JOBS, NAMESPACE) if ending else ():
            race.api.add(JOBS, {"status": {"conditions": [end]}} | body)
        race.replicas[number][1].mark(JOBS)
        race.step(number)

    def show(jobs: Iterable[Any]) -> None:
        for body in race.api.list(JOBS, NAMESPACE):
            race.api.remove(JOBS, NAMESPACE, body["metadata"]["name"])
        for body in jobs:
            race.api.add(JOBS, body)

    def copies() -> list[str]:
        return [line for line in race.api.writes if line.startswith("create jobs copy")]

    step(0)
    race.clock.sleep(600)
    while not copies():
        earlier = race.api.list(JOBS, NAMESPACE)
        step(0, ending=True)
    # The second one reads in the annotations that the copy is owed, while its view of the Jobs lags behind.
    jobs = race.api.list(JOBS, NAMESPACE)
    show(earlier)
    step(1)
    show(jobs)
    for _ in range(8):
        race.clock.sleep(60)
        step(0, ending=True)
        step(1)

    assert len(copies()) == 1


class Chaos(Race):
    """A `Race` after an hour in which the clock, the API server and the objects were disturbed."""

    def __init__(self, seed: int) -> None:
        super().__init__(seed)
        self.refuses = False
        self.declared = self.api.get(BOXES, CLUSTER.namespace, CLUSTER.name)

    def meanwhile(self) -> None:
        """While `refuses` is set, every request fails."""
        if self.refuses:
            raise ApiUnavailable("too many requests")
        super().meanwhile()

    def disturb(self) -> None:
        """A random disturbance."""
        minutes = self.dice.choice((-300, -60, -1, 1, 60, 300))
        match self.dice.randrange(6):
            case 0:
                self.clock.step(minutes * 60)
            case 1:
                self.refuses = not self.refuses
            case 2:
                spec = self.dice.choice(
                    ({"backupSchedule": 7}, {"backupSchedule": "soon"}, None, {"mode": []})
                )
                self.change(POLICIES, {"metadata": {"name": "default"}, "spec": spec})
            case 3:
                if (POLICIES.title, "", "default") in self.api.objects:
                    self.api.remove(POLICIES, "", "default")
                    self.mark(POLICIES)
            case 4:
                texts = {f"{PREFIX}backup-schedule": "\N{BELL}", f"{PREFIX}managed-since": "yesterday"}
                named = self.declared["metadata"] | {"annotations": {f"{PREFIX}policy": "default", **texts}}
                self.change(BOXES, self.declared | {"metadata": named})
            case _:
                if (BOXES.title, CLUSTER.namespace, CLUSTER.name) in self.api.objects:
                    self.api.remove(BOXES, CLUSTER.namespace, CLUSTER.name)
                    self.mark(BOXES)

    def change(self, resource: Resource, body: Any) -> None:
        self.api.add(resource, body)
        self.mark(resource)

    def mark(self, resource: Resource) -> None:
        for _, changes in self.replicas:
            changes.mark(resource)

    def pass_time(self, minutes: int) -> None:
        end = self.clock.monotonic() + 60 * minutes
        while self.clock.monotonic() < end:
            self.clock.sleep(self.dice.uniform(5, 55))
            self.end_jobs()
            self.step(self.dice.randrange(2))

    def run(self) -> list[str]:
        """Return the names of the backups that were started after the disturbances."""
        self.quiet = False
        for _ in range(12):
            self.disturb()
            self.pass_time(5)
        self.refuses = False
        self.change(BOXES, self.declared)
        self.change(POLICIES, {"metadata": {"name": "default"}, "spec": SPEC})
        self.pass_time(12)
        before = len(self.api.writes)
        self.pass_time(20)
        return [line for line in self.api.writes[before:] if line.startswith("create jobs backup")]


def recoveries(seeds: Iterable[int]) -> None:
    for seed in seeds:
        begun = Chaos(seed).run()
        series = Counter(name.rpartition("-")[0] for name in begun)
        assert len(series) == 2, (seed, begun)
        assert set(series.values()) <= {1, 2, 3}, (seed, begun)


def races(seeds: Iterable[int]) -> None:
    for seed in seeds:
        begun = [name for name in Race(seed).run() if not name.startswith("stats")]
        assert Counter(name.partition("-")[0] for name in begun) == DUE, (seed, begun)
        assert len(set(begun)) == len(begun), (seed, begun)


def test_two_leaders_start_every_task_once() -> None:
    races(range(6))


def test_after_an_hour_of_disturbances_backups_are_made_again() -> None:
    recoveries(range(3))


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_many_races() -> None:
    races(sweeps.some(range(6, 1020), 60))


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_many_hours_of_disturbances() -> None:
    recoveries(sweeps.some(range(5, 105), 10))
