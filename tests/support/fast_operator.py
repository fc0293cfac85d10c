"""The operator on a virtual clock, with an emulated Kubernetes API and Job controller.

Its metrics are scraped every minute, and `alerts` evaluates the shipped rules on them.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import time
from collections import defaultdict
from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import pytest

from hasteward.app.execution import Execution
from hasteward.app.output.document import stamp
from hasteward.app.output.summary import Summary, text_of
from hasteward.app.world import World
from hasteward.builtin.operator.clusters import Clusters
from hasteward.builtin.operator.controller import Controller
from hasteward.builtin.operator.health.triage_pool import TriagePool
from hasteward.builtin.operator.health.triage_schedule import TriageSchedule
from hasteward.builtin.operator.objects.reconciler import ObjectReconciler
from hasteward.builtin.operator.policies.kinds import OBJECTS, POLICIES, REPOSITORIES
from hasteward.builtin.operator.policies.rules import PREFIX
from hasteward.builtin.operator.publishing.announcer import Announcer
from hasteward.builtin.operator.publishing.events import EventWriter
from hasteward.builtin.operator.publishing.messenger import Messenger
from hasteward.builtin.operator.runners.job_body import JobSettings
from hasteward.builtin.operator.runners.jobs import JOBS, JobRunner
from hasteward.builtin.operator.schedules.repository_status import Repositories
from hasteward.builtin.operator.task_commands import TaskCommands
from hasteward.builtin.operator.watch.cache import ObjectKey
from hasteward.builtin.operator.watch.changes import Changes
from hasteward.builtin.status.request import StatusRequest
from hasteward.builtin.status.results import StatusData
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.plugins import load
from hasteward.ports.kubernetes import EVENTS, PODS, Json, Resource
from hasteward.ports.request import Confirmation
from hasteward.scheduling.metrics import Metrics
from hasteward.scheduling.tasks import TaskKind
from hasteward.testing.clock import VirtualClock
from hasteward.testing.entry import FakeEntryPoint
from hasteward.testing.reporter import RecordingReporter
from hasteward.testing.toy import ToyWorld
from hasteward.testing.toy.engine import BOXES
from hasteward.testing.toy.world import CLUSTER

ALERTS = Path(__file__).parents[2] / "deploy" / "monitoring" / "alerts.yaml"
START = datetime(2026, 3, 1, 12, tzinfo=UTC)
NAMESPACE = "hasteward"
#: the annotation `promises` of a cluster that has backups everywhere, and so waits for its schedule
BACKED_UP = json.dumps(
    [
        promise | {"storedSince": "2026-03-01T11:00:00Z"}
        for promise in (
            {"kind": "backup", "repository": "near"},
            {"kind": "backup", "repository": "far"},
            {"kind": "copy", "repository": "near", "target": "far"},
            {"kind": "copy", "repository": "near", "target": "third"},
            {"kind": "native"},
        )
    ]
)


@dataclass(frozen=True)
class Fate:
    """The outcome of a Job.

    It runs for `minutes` (None: forever) and exits with `status` (None: killed). `pending` keeps its pod in
    that status; `refused` records that Event instead of creating a pod.
    """

    minutes: int | None = 2
    status: ExitCode | None = ExitCode.OK
    error: str = ""
    message: str = ""
    facts: Mapping[str, Any] = field(default_factory=dict)
    pending: Json | None = None
    refused: str = ""
    deleted: bool = False
    hint: str = ""


class _Line:
    """The operator's connection. Calls fail if they are in `errors`: ``patch boxes``, ``create backup``."""

    def __init__(self, api: Any, errors: Mapping[str, HastewardError]) -> None:
        self._api, self._errors = api, errors

    def __getattr__(self, name: str) -> Any:
        def call(resource: Resource, *more: Any, **named: Any) -> Any:
            what = _kind(more[1]) if (name, resource) == ("create", JOBS) else getattr(resource, "plural", "")
            if error := self._errors.get(f"{name} {what}"):
                raise error
            return getattr(self._api, name)(resource, *more, **named)

        return call


class FastOperator:
    """A toy cluster with a policy, the repositories `near` and `far`, and a freshly started operator."""

    def __init__(
        self,
        *,
        limit: int = 10,
        start: datetime = START,
        notify: Path | None = None,
        triages: int = 0,
        backed_up: bool = False,
        fate: Callable[[TaskKind, Json], Fate] = lambda _kind, _job: Fate(),
        **spec: Any,
    ) -> None:
        self.toy, self.clock = ToyWorld(), VirtualClock(start)
        self.api = self.toy.kubernetes
        self.api.clock = None
        self.entries = [FakeEntryPoint("toy", self.toy.toy)]
        self.fate = fate
        self.errors: dict[str, HastewardError] = {}
        #: the Jobs that were created, and the metrics of each minute
        self.jobs: list[Json] = []
        self.scrapes: list[dict[str, float]] = []
        self._limit, self._triages = limit, triages
        #: why messages or pings have failed
        self.unsent: list[str] = []
        self._messenger = Messenger(notify, self.clock, self.unsent.append) if notify else None
        self._running: dict[str, tuple[Fate, datetime]] = {}
        self._seen = 0
        self._operator: tuple[Controller, Changes, Metrics] | None = None
        self._created = stamp(start - timedelta(days=1))
        for name in ("near", "far"):
            self.repository(name)
        self.policy(**spec)
        self.cluster(CLUSTER.name, policy="default")
        if backed_up:
            self.annotate(promises=BACKED_UP)
        self.restart()

    # -- user actions --

    def policy(self, **spec: Any) -> None:
        spec = {"repositories": ["near"], "pruneSchedule": ""} | spec
        self.api.add(POLICIES, {"metadata": {"name": "default"}, "spec": spec})

    def repository(self, name: str, **restic: Any) -> None:
        secret = {"name": "restic", "namespace": NAMESPACE}
        restic = {"repository": f"/srv/{name}", "volumeClaim": name, "passwordSecretRef": secret} | restic
        self.api.add(REPOSITORIES, {"metadata": {"name": name}, "spec": {"restic": restic}})

    def cluster(self, name: str, **annotations: str) -> None:
        """Create a cluster, or replace it together with all its annotations."""
        meta = {"name": name, "namespace": CLUSTER.namespace, "creationTimestamp": self._created}
        self.api.add(BOXES, self._box | {"metadata": meta | {"annotations": _prefixed(annotations)}})

    def annotate(self, **annotations: str | None) -> None:
        change = {"metadata": {"annotations": _prefixed(annotations)}}
        self.api.patch(BOXES, CLUSTER.namespace, CLUSTER.name, change)

    def status(self, *, published: bool = False) -> StatusData:
        """What `hasteward get status` finds."""
        run = Execution("get status", self._world(self.api), Confirmation())
        return StatusRequest(published=published).perform(run)

    def condition(self, name: str) -> Json:
        """A condition of the policy."""
        conditions = self.api.get(POLICIES, "", "default")["status"]["conditions"]
        return next(condition for condition in conditions if condition["type"] == name)

    def events(self, reason: str = "") -> list[str]:
        """The warnings, or the Events with one reason."""
        found = self.api.list(EVENTS, "")
        ours = [one for one in found if one.get("reportingComponent") == "hasteward"]
        wanted = [one for one in ours if one["reason"] == reason or (not reason and one["type"] == "Warning")]
        return [f"{one['reason']}: {one['message']}" for one in wanted]

    def started(self, kind: TaskKind) -> list[str]:
        """When the Jobs of a kind were created."""
        return [one["status"]["startTime"][11:16] for one in self.jobs if _kind(one) is kind]

    def metric(self, name: str) -> dict[str, float]:
        """The last values of a metric, by their labels."""
        found = self.scrapes[-1].items()
        return {
            key.partition("{")[2][:-1]: value for key, value in found if key.startswith(f"hasteward_{name}{{")
        }

    # -- the operator --

    def kill(self) -> None:
        self._operator = None

    def restart(self) -> None:
        line: Any = _Line(self.api, self.errors)
        world, changes = self._world(line), Changes()
        requests, metrics = TaskCommands(load(self.entries)), Metrics(self.clock, leading=lambda: True)
        events = EventWriter(line, self.clock, "one")
        announcer = Announcer(
            line, requests, events, metrics, RecordingReporter(), at_once=1, messenger=self._messenger
        )
        runner = JobRunner(line, requests, JobSettings(NAMESPACE, "hasteward:1"), self.clock)
        controller = Controller(
            clusters=Clusters(Execution("discover", world, Confirmation()), "", {}),
            runner=runner,
            triages=TriageSchedule(line, TriagePool(world, self._triages, changes.wake.set), announcer),
            repositories=Repositories(line, line, metrics),
            objects=ObjectReconciler(line, runner, announcer),
            announcer=announcer,
            clock=self.clock,
            changes=changes,
            limit=self._limit,
            leading=lambda: True,
            task_resource=JOBS,
        )
        self._operator = controller, changes, metrics
        self._step()

    def wait(self, minutes: int) -> None:
        for _ in range(minutes):
            self.clock.sleep(60)
            self._end_jobs()
            self._step()
            self.scrapes.append(self._scrape())

    def wait_for_triage(self) -> None:
        """A minute in which a triage is due; it has a thread of its own."""
        self.wait(1)
        now = (f"{PREFIX}last-triage", stamp(self.clock.now()))
        while (
            now not in self.api.get(BOXES, CLUSTER.namespace, CLUSTER.name)["metadata"]["annotations"].items()
        ):
            time.sleep(0.005)
            self._step()
        self.scrapes[-1] = self._scrape()

    def _scrape(self) -> dict[str, float]:
        families = self._operator[2].registry.collect() if self._operator else ()
        return {_series(one.name, one.labels): one.value for family in families for one in family.samples}

    def _step(self) -> None:
        """Let the operator work until it has seen all changes."""
        while self._operator:
            controller, changes, _ = self._operator
            with suppress(HastewardError):
                controller.step()
            self._start_jobs()
            news, self._seen = self.api.history[self._seen :], len(self.api.history)
            watched = {one.title: one for one in (JOBS, BOXES, POLICIES, REPOSITORIES, *OBJECTS)}
            keys = frozenset(
                ObjectKey(watched[one.key[0]], *one.key[1:]) for one in news if one.key[0] in watched
            )
            if not keys:
                return
            changes(keys)

    def _world(self, api: Any) -> World:
        return World(entry_points=lambda: self.entries, kubernetes=lambda _: api, clock=lambda: self.clock)

    @property
    def _box(self) -> Json:
        return next(one.now for one in self.api.history if one.key[0] == BOXES.title and one.now)

    # -- Kubernetes --

    def _start_jobs(self) -> None:
        for change in self.api.history[self._seen :]:
            if change.key[0] != JOBS.title or change.before or not change.now:
                continue
            name, fate = change.key[2], self.fate(_kind(change.now), change.now)
            status = {"startTime": stamp(self.clock.now()), "ready": int(not (fate.pending or fate.refused))}
            self.jobs.append(self.api.patch(JOBS, NAMESPACE, name, {"status": status}))
            self._running[name] = fate, self.clock.now()
            if fate.refused:
                event = {"type": "Warning", "reason": "FailedCreate", "message": fate.refused}
                meta = {"name": name, "namespace": NAMESPACE}
                self.api.add(EVENTS, event | {"metadata": meta, "involvedObject": {"name": name}})
            else:
                self._pod(name, {"phase": "Pending"} | fate.pending if fate.pending else {"phase": "Running"})

    def _end_jobs(self) -> None:
        now = self.clock.now()
        for name, (fate, begun) in tuple(self._running.items()):
            job = self.api.objects.get((JOBS.title, NAMESPACE, name))
            runs = not (fate.pending or fate.refused)
            if job is None or job["spec"]["activeDeadlineSeconds"] <= (now - begun).total_seconds():
                end = {"type": "Failed", "reason": "DeadlineExceeded"}
                with suppress(KeyError):
                    self.api.remove(PODS, NAMESPACE, name)
            elif runs and fate.minutes is not None and now - begun >= timedelta(minutes=fate.minutes):
                end = {"type": "Complete" if fate.status is ExitCode.OK else "Failed"}
                summary = Summary(
                    "", "", fate.status, begun, now, fate.error, fate.message, fate.facts, fate.hint
                )
                state = {"reason": "OOMKilled"} if fate.status is None else {"message": text_of(summary)}
                self._pod(name, {"phase": "Failed", "containerStatuses": [{"state": {"terminated": state}}]})
            else:
                continue
            del self._running[name]
            if job and fate.deleted:
                self.api.remove(JOBS, NAMESPACE, name)
            elif job:
                row = end | {"status": "True", "lastTransitionTime": stamp(now)}
                self.api.patch(JOBS, NAMESPACE, name, {"status": {"ready": 0, "conditions": [row]}})

    def _pod(self, job: str, status: Json) -> None:
        meta = {"name": job, "namespace": NAMESPACE, "labels": {"job-name": job}}
        self.api.add(PODS, {"metadata": meta, "status": status})


def _prefixed(annotations: Mapping[str, str | None]) -> dict[str, str | None]:
    return {PREFIX + name.replace("_", "-"): text for name, text in annotations.items()}


def _kind(job: Json) -> TaskKind:
    return TaskKind(job["metadata"]["labels"][f"{PREFIX}kind"])


def _series(name: str, labels: Mapping[str, str]) -> str:
    return name + "{" + ",".join(f'{key}="{value}"' for key, value in sorted(labels.items()) if value) + "}"


def alerts(name: str, scrapes: list[dict[str, float]], expected: Mapping[str, Iterable[int]]) -> Json:
    """Build a promtool test: each expression must be true at its listed scrape numbers."""
    values: dict[str, list[str]] = defaultdict(lambda: ["_"] * len(scrapes))
    rules = ALERTS.read_text()
    used = {series for series in set().union(*scrapes) if series.partition("{")[0] in rules}
    for minute, scrape in enumerate(scrapes):
        for series in used:
            if series in scrape:
                values[series][minute] = f"{scrape[series]:.0f}"
            elif minute and series in scrapes[minute - 1]:
                values[series][minute] = "stale"
    return {
        "name": name,
        "interval": "1m",
        "input_series": [{"series": series, "values": " ".join(row)} for series, row in values.items()],
        "promql_expr_test": [
            {
                "expr": f"count({expr}) > bool 0",
                "eval_time": f"{minute}m",
                "exp_samples": [{"labels": "{}", "value": 1}],
            }
            for expr, minutes in expected.items()
            for minute in minutes
        ],
    }


def promtool(folder: Path, tests: list[Json]) -> None:
    """Run tests of `alerts`."""
    program = shutil.which("promtool")
    if program is None:
        pytest.skip("promtool is missing; tools/setup fetches it where Debian has it")
    file = folder / "tests.json"
    file.write_text(json.dumps({"rule_files": [str(ALERTS)], "evaluation_interval": "1m", "tests": tests}))
    done = subprocess.run([program, "test", "rules", str(file)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
