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
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.plugins import load
from hasteward.ports.kubernetes import EVENTS, PODS, Json, Resource
from hasteward.ports.request import Confirmation
from hasteward_commands.status.request import StatusRequest
from hasteward_commands.status.results import StatusData
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.clusters import Clusters
from hasteward_operator.controller import Controller
from hasteward_operator.health.triage_pool import TriagePool
from hasteward_operator.health.triage_schedule import TriageSchedule
from hasteward_operator.objects.reconciler import ObjectReconciler
from hasteward_operator.policies.kinds import OBJECTS, POLICIES, REPOSITORIES
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.publishing.announcer import Announcer
from hasteward_operator.publishing.events import EventWriter
from hasteward_operator.publishing.messenger import Messenger
from hasteward_operator.runners.job_body import JobSettings
from hasteward_operator.runners.jobs import JOBS, JobRunner
from hasteward_operator.schedules.repository_status import Repositories
from hasteward_operator.task_commands import TaskCommands
from hasteward_operator.watch.cache import ObjectKey
from hasteward_operator.watch.changes import Changes
from hasteward_testing.clock import VirtualClock
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.reporter import RecordingReporter
from hasteward_testing.toy import ToyWorld
from hasteward_testing.toy.engine import BOXES
from hasteward_testing.toy.world import CLUSTER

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

    @property
    def pod_starts(self) -> bool:
        return not self.pending and not self.refused


class _FailingApi:
    """The operator's API client. A call fails if `errors` names it: ``patch boxes``, ``create backup``."""

    def __init__(self, api: Any, errors: Mapping[str, HastewardError]) -> None:
        self._api = api
        self._errors = errors

    def __getattr__(self, name: str) -> Any:
        method = getattr(self._api, name)

        def call(resource: Resource, *args: Any, **kwargs: Any) -> Any:
            if name == "create" and resource == JOBS:
                job = args[1]
                subject = _job_kind(job)
            else:
                subject = getattr(resource, "plural", "")
            if error := self._errors.get(f"{name} {subject}"):
                raise error
            return method(resource, *args, **kwargs)

        return call


@dataclass(frozen=True)
class _RunningOperator:
    """The state that is lost when the operator is killed."""

    controller: Controller
    changes: Changes
    metrics: Metrics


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
        has_logs: bool = False,
        fate: Callable[[TaskKind, Json], Fate] = lambda _kind, _job: Fate(),
        **spec: Any,
    ) -> None:
        self.toy = ToyWorld()
        self.clock = VirtualClock(start)
        if has_logs:
            self.toy.clock = self.clock
            self.toy.with_logs()
        self.api = self.toy.kubernetes
        self.api.clock = None
        self.entries = [FakeEntryPoint("toy", self.toy.toy)]
        self.fate = fate
        self.errors: dict[str, HastewardError] = {}
        #: the Jobs that were created
        self.jobs: list[Json] = []
        #: the metrics of each minute
        self.scrapes: list[dict[str, float]] = []
        self._limit = limit
        self._triages = triages
        #: why messages or pings have failed
        self.unsent: list[str] = []
        self._messenger = Messenger(notify, self.clock, self.unsent.append) if notify else None
        self._running: dict[str, tuple[Fate, datetime]] = {}
        self._seen_changes = 0
        self._operator: _RunningOperator | None = None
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
        """Create or replace the BackupPolicy `default`."""
        spec = {"repositories": ["near"], "pruneSchedule": ""} | spec
        self.api.add(POLICIES, {"metadata": {"name": "default"}, "spec": spec})

    def repository(self, name: str, **restic: Any) -> None:
        """Create or replace a BackupRepository, by default on a PVC of the same name."""
        secret = {"name": "restic", "namespace": NAMESPACE}
        restic = {"repository": f"/srv/{name}", "volumeClaim": name, "passwordSecretRef": secret} | restic
        self.api.add(REPOSITORIES, {"metadata": {"name": name}, "spec": {"restic": restic}})

    def cluster(self, name: str, **annotations: str) -> None:
        """Create a cluster, or replace it together with all its annotations."""
        metadata = {
            "name": name,
            "namespace": CLUSTER.namespace,
            "creationTimestamp": self._created,
            "annotations": _prefixed(annotations),
        }
        self.api.add(BOXES, self._original_cluster | {"metadata": metadata})

    def annotate(self, **annotations: str | None) -> None:
        change = {"metadata": {"annotations": _prefixed(annotations)}}
        self.api.patch(BOXES, CLUSTER.namespace, CLUSTER.name, change)

    def status(self, *, published: bool = False) -> StatusData:
        """Return the result of `hasteward get status`."""
        run = Execution("get status", self._world(self.api), Confirmation())
        return StatusRequest(published=published).perform(run)

    def condition(self, name: str) -> Json:
        """Return the policy's status condition of this type."""
        conditions = self.api.get(POLICIES, "", "default")["status"]["conditions"]
        return next(condition for condition in conditions if condition["type"] == name)

    def events(self, reason: str = "") -> list[str]:
        """Return the operator's Events with this reason, by default its warnings, as ``Reason: message``."""
        lines = []
        for event in self.api.list(EVENTS, ""):
            if event.get("reportingComponent") != "hasteward":
                continue
            if event["reason"] == reason or (not reason and event["type"] == "Warning"):
                lines.append(f"{event['reason']}: {event['message']}")
        return lines

    def started(self, kind: TaskKind) -> list[str]:
        """Return the start times of the Jobs of this kind, as ``HH:MM``."""
        timestamps = [job["status"]["startTime"] for job in self.jobs if _job_kind(job) is kind]
        return [timestamp[11:16] for timestamp in timestamps]

    def metric(self, name: str) -> dict[str, float]:
        """Return a metric's values in the last scrape, by their labels."""
        values = {}
        for series, value in self.scrapes[-1].items():
            if series.startswith(f"hasteward_{name}{{"):
                labels = series.partition("{")[2].removesuffix("}")
                values[labels] = value
        return values

    # -- the operator --

    def kill(self) -> None:
        self._operator = None

    def restart(self) -> None:
        api: Any = _FailingApi(self.api, self.errors)
        world = self._world(api)
        changes = Changes()
        commands = TaskCommands(load(self.entries))
        metrics = Metrics(self.clock, leading=lambda: True)
        events = EventWriter(api, self.clock, "one")
        announcer = Announcer(
            api, commands, events, metrics, RecordingReporter(), at_once=1, messenger=self._messenger
        )
        runner = JobRunner(api, commands, JobSettings(NAMESPACE, "hasteward:1"), self.clock)
        controller = Controller(
            clusters=Clusters(Execution("discover", world, Confirmation()), "", {}),
            runner=runner,
            triages=TriageSchedule(api, TriagePool(world, self._triages, changes.wake.set), announcer),
            repositories=Repositories(api, api, metrics),
            objects=ObjectReconciler(api, runner, announcer),
            announcer=announcer,
            clock=self.clock,
            changes=changes,
            limit=self._limit,
            leading=lambda: True,
            task_resource=JOBS,
        )
        self._operator = _RunningOperator(controller, changes, metrics)
        self._step()

    def wait(self, minutes: int) -> None:
        """Advance the clock. In each minute, Jobs end, the operator works, and its metrics are scraped."""
        for _ in range(minutes):
            self.clock.sleep(60)
            self._end_jobs()
            self._step()
            self.scrapes.append(self._scrape())

    def wait_for_triage(self) -> None:
        """Advance by a minute in which a triage is due, and wait for the result from the triage's thread."""
        self.wait(1)
        now = stamp(self.clock.now())
        while self._last_triage_time() != now:
            time.sleep(0.005)
            self._step()
        self.scrapes[-1] = self._scrape()

    def _last_triage_time(self) -> str | None:
        cluster = self.api.get(BOXES, CLUSTER.namespace, CLUSTER.name)
        return cluster["metadata"]["annotations"].get(f"{PREFIX}last-triage")

    def _scrape(self) -> dict[str, float]:
        if self._operator is None:
            return {}
        values = {}
        for family in self._operator.metrics.registry.collect():
            for sample in family.samples:
                values[_series_name(sample.name, sample.labels)] = sample.value
        return values

    def _step(self) -> None:
        """Let the operator work until it has seen all changes."""
        while operator := self._operator:
            with suppress(HastewardError):
                operator.controller.step()
            self._start_jobs()
            changed_keys = self._take_changed_keys()
            if not changed_keys:
                return
            operator.changes(changed_keys)

    def _take_changed_keys(self) -> frozenset[ObjectKey]:
        """Return the keys of the watched objects that have changed since the last call."""
        new_changes = self.api.history[self._seen_changes :]
        self._seen_changes = len(self.api.history)
        watched = {resource.title: resource for resource in (JOBS, BOXES, POLICIES, REPOSITORIES, *OBJECTS)}
        keys = []
        for change in new_changes:
            title, namespace, name = change.key
            if title in watched:
                keys.append(ObjectKey(watched[title], namespace, name))
        return frozenset(keys)

    def _world(self, api: Any) -> World:
        return World(entry_points=lambda: self.entries, kubernetes=lambda _: api, clock=lambda: self.clock)

    @property
    def _original_cluster(self) -> Json:
        return next(change.now for change in self.api.history if change.key[0] == BOXES.title and change.now)

    # -- Kubernetes --

    def _start_jobs(self) -> None:
        """Start the Jobs that the operator has just created, as the Job controller would."""
        for change in self.api.history[self._seen_changes :]:
            title, _namespace, name = change.key
            if title == JOBS.title and change.now and not change.before:
                self._start_job(name, change.now)

    def _start_job(self, name: str, job: Json) -> None:
        fate = self.fate(_job_kind(job), job)
        status = {"startTime": stamp(self.clock.now()), "ready": int(fate.pod_starts)}
        started_job = self.api.patch(JOBS, NAMESPACE, name, {"status": status})
        self.jobs.append(started_job)
        self._running[name] = fate, self.clock.now()
        if fate.refused:
            event = {
                "type": "Warning",
                "reason": "FailedCreate",
                "message": fate.refused,
                "metadata": {"name": name, "namespace": NAMESPACE},
                "involvedObject": {"name": name},
            }
            self.api.add(EVENTS, event)
        elif fate.pending:
            self._add_pod(name, {"phase": "Pending"} | fate.pending)
        else:
            self._add_pod(name, {"phase": "Running"})

    def _end_jobs(self) -> None:
        """End the Jobs that were deleted, have passed their deadline, or have run for their `minutes`."""
        now = self.clock.now()
        for name, (fate, started) in tuple(self._running.items()):
            job = self.api.objects.get((JOBS.title, NAMESPACE, name))
            elapsed = now - started
            if job is None or job["spec"]["activeDeadlineSeconds"] <= elapsed.total_seconds():
                condition = {"type": "Failed", "reason": "DeadlineExceeded"}
                with suppress(KeyError):
                    self.api.remove(PODS, NAMESPACE, name)
            elif fate.pod_starts and fate.minutes is not None and elapsed >= timedelta(minutes=fate.minutes):
                condition = {"type": "Complete" if fate.status is ExitCode.OK else "Failed"}
                self._terminate_pod(name, fate, started=started, ended=now)
            else:
                continue
            del self._running[name]
            if job and fate.deleted:
                self.api.remove(JOBS, NAMESPACE, name)
            elif job:
                condition |= {"status": "True", "lastTransitionTime": stamp(now)}
                self.api.patch(JOBS, NAMESPACE, name, {"status": {"ready": 0, "conditions": [condition]}})

    def _terminate_pod(self, job: str, fate: Fate, *, started: datetime, ended: datetime) -> None:
        """End a Job's pod. Unless the run was killed, its summary is the termination message."""
        if fate.status is None:
            state = {"reason": "OOMKilled"}
        else:
            summary = Summary(
                "", "", fate.status, started, ended, fate.error, fate.message, fate.facts, fate.hint
            )
            state = {"message": text_of(summary)}
        self._add_pod(job, {"phase": "Failed", "containerStatuses": [{"state": {"terminated": state}}]})

    def _add_pod(self, job: str, status: Json) -> None:
        metadata = {"name": job, "namespace": NAMESPACE, "labels": {"job-name": job}}
        self.api.add(PODS, {"metadata": metadata, "status": status})


def _prefixed(annotations: Mapping[str, str | None]) -> dict[str, str | None]:
    return {PREFIX + name.replace("_", "-"): text for name, text in annotations.items()}


def _job_kind(job: Json) -> TaskKind:
    return TaskKind(job["metadata"]["labels"][f"{PREFIX}kind"])


def _series_name(name: str, labels: Mapping[str, str]) -> str:
    """Return ``name{label="value",...}``. As in Prometheus, empty labels are left out."""
    pairs = [f'{label}="{value}"' for label, value in sorted(labels.items()) if value]
    return name + "{" + ",".join(pairs) + "}"


def alerts(name: str, scrapes: list[dict[str, float]], expected: Mapping[str, Iterable[int]]) -> Json:
    """Build a promtool test: each expression must be true at its listed scrape numbers."""
    checks = []
    for expression, minutes in expected.items():
        for minute in minutes:
            check = {
                "expr": f"count({expression}) > bool 0",
                "eval_time": f"{minute}m",
                "exp_samples": [{"labels": "{}", "value": 1}],
            }
            checks.append(check)
    return {
        "name": name,
        "interval": "1m",
        "input_series": _input_series(scrapes),
        "promql_expr_test": checks,
    }


def _input_series(scrapes: list[dict[str, float]]) -> list[Json]:
    """Return the series that the alert rules use, in promtool's notation: ``_`` is a missing sample."""
    rules = ALERTS.read_text()
    all_series = set().union(*scrapes)
    used_series = {series for series in all_series if series.partition("{")[0] in rules}
    samples: dict[str, list[str]] = defaultdict(lambda: ["_"] * len(scrapes))
    for minute, scrape in enumerate(scrapes):
        for series in used_series:
            if series in scrape:
                samples[series][minute] = f"{scrape[series]:.0f}"
            elif minute and series in scrapes[minute - 1]:
                samples[series][minute] = "stale"
    return [{"series": series, "values": " ".join(values)} for series, values in samples.items()]


def promtool(folder: Path, tests: list[Json]) -> None:
    """Assert that the tests built by `alerts` pass. Skip if promtool is not installed."""
    program = shutil.which("promtool")
    if program is None:
        pytest.skip("promtool is missing; tools/setup fetches it where Debian has it")
    file = folder / "tests.json"
    file.write_text(json.dumps({"rule_files": [str(ALERTS)], "evaluation_interval": "1m", "tests": tests}))
    result = subprocess.run(
        [program, "test", "rules", str(file)], capture_output=True, text=True, check=False
    )
    assert result.returncode == 0, result.stdout + result.stderr
