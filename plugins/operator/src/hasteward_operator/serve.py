"""The process of the operator."""

from __future__ import annotations

import gc
import platform
import threading
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from pathlib import Path
from typing import ClassVar

from hasteward.app.execution import Execution
from hasteward.app.observing.loader import check_own_observers, options_of
from hasteward.app.output.results import ServeData
from hasteward.app.world import World
from hasteward.config.resolve import Origin
from hasteward.domain.errors import HastewardError, InvalidInput
from hasteward.domain.events import PhaseStarted, StepDone
from hasteward.domain.option import Value
from hasteward.ports.interruption import signal_name
from hasteward.ports.kubernetes import CONFIG_MAPS, PODS, ApiForbidden, ApiNotFound
from hasteward.ports.request import Access, Confirmation
from hasteward_monitoring.scheduling.http import Listener, metrics
from hasteward_monitoring.scheduling.metrics import Metrics
from hasteward_operator.clusters import Clusters
from hasteward_operator.controller import Controller
from hasteward_operator.health.triage_pool import TriagePool
from hasteward_operator.health.triage_schedule import TriageSchedule
from hasteward_operator.leader import LeaderElection
from hasteward_operator.objects.reconciler import ObjectReconciler
from hasteward_operator.probes import probes
from hasteward_operator.publishing.announcer import Announcer
from hasteward_operator.publishing.events import EventWriter
from hasteward_operator.publishing.messenger import Messenger
from hasteward_operator.runners.job_body import JobSettings
from hasteward_operator.runners.jobs import JOBS, JobRunner
from hasteward_operator.runners.threads import InsideRunner
from hasteward_operator.schedules.repository_status import Repositories
from hasteward_operator.task_commands import TaskCommands
from hasteward_operator.watch.cached_client import CachedClient
from hasteward_operator.watch.changes import Changes

#: how long to wait for tasks in this process when it is stopped; the pod has 120 s in `deploy/operator`
_GRACE_SECONDS = 100.0
#: the number of new objects after which Python's garbage collector runs
_GC_THRESHOLD = 50_000


@dataclass(frozen=True, slots=True)
class ServeRequest:
    """Run the operator until the process is interrupted.

    It manages the clusters in `namespace`, "" for all. Its own objects are in `jobs.namespace`. With
    `inside`, tasks are threads of this process instead of Jobs. `runs` and `triages` are the maximum numbers
    at the same time. `metrics` and `health` are ports; 0 selects a free one. `pace` is the time between two
    steps in seconds. `object_history` limits the finished DatabaseBackups and DatabaseRestores of a cluster.
    `url_dir` has the URLs for messages and pings.
    """

    command: ClassVar[str] = "serve"
    jobs: JobSettings
    access: Access = field(default_factory=Access)
    namespace: str = ""
    options: Mapping[str, Mapping[str, Value]] = field(default_factory=dict)
    inside: bool = False
    runs: int = 10
    triages: int = 4
    metrics: int = 8080
    health: int = 8081
    pace: float = 1.0
    object_history: int = 10
    url_dir: str = ""

    def perform(self, run: Execution) -> ServeData:
        """Run the operator."""
        run.plugins.require("policies", "the operator")
        check_own_observers(run.world, run.plugins)
        for broken in run.plugins.broken:
            run.warn("plugin.broken", f"the plugin {broken.name} cannot be loaded: {broken.reason}")
        # ten thousand clusters are a million objects; by default, the garbage collector took half of the time
        gc.set_threshold(_GC_THRESHOLD)
        run.recorder.keep_last()
        operator = _Operator(self, run)
        try:
            operator.run()
        except KeyboardInterrupt as interrupt:
            signal = signal_name(interrupt)
            run.recorder.emit(StepDone("stop", f"stopped by {signal}"))
        finally:
            operator.close()
        return ServeData()


class _Operator:
    """Creates all parts of the operator, and connects them."""

    def __init__(self, request: ServeRequest, run: Execution) -> None:
        """Create the parts that every replica needs. Only the leader creates a controller, later."""
        self._request = request
        self._run = run
        self._clock = run.clock
        self._api = run.kubernetes(request.access)
        self._changes = Changes()
        self._client = CachedClient(self._api, self._clock, self._changes)
        plugins = run.plugins
        entries = tuple(run.world.entry_points())
        # all runs in this process use the same client and the same loaded plugins
        world = replace(
            run.world, entry_points=lambda: entries, kubernetes=lambda _: self._api, loaded=plugins
        )
        self._requests = TaskCommands(plugins, request.options, request.namespace, self._plugin_flags())
        self._runner = self._create_runner(self._requests, world)
        self._triage_pool = TriagePool(world, request.triages, self._changes.wake.set)
        self._leader = LeaderElection(self._api, self._clock, namespace=request.jobs.namespace)
        self._metrics = Metrics(
            self._clock,
            leading=self._leader.leading,
            silent_for=lambda: self._client.silent_for(self._clock.monotonic()),
        )
        self._events = EventWriter(self._api, self._clock, self._leader.identity)
        self._messenger = None
        if request.url_dir:
            self._messenger = Messenger(
                Path(request.url_dir), self._clock, partial(run.warn, "notify.failed"), plugins
            )
        self._announcer = self._create_announcer()
        # clusters are discovered through the cached client, so that this sends no requests
        discovery = Execution("discover", replace(world, kubernetes=lambda _: self._client), Confirmation())
        self._create_clusters = partial(
            Clusters, discovery, request.namespace, request.options, request.jobs.namespace
        )
        self._listeners: list[Listener] = []
        self._controller: Controller | None = None
        self._problems: set[str] = set()

    def run(self) -> None:
        """Work while this replica is the leader, and wait while another one is."""
        self._listeners.append(Listener(self._request.metrics, {"/metrics": metrics(self._metrics.registry)}))
        self._listeners.append(Listener(self._request.health, probes(self._client, self._clock)))
        self._create_clusters().refresh()  # fills the caches, also of a replica that is not the leader
        self._leader.start()
        while True:
            if self._leader.leading():
                self._lead()
            elif self._controller is not None:
                self._controller = None
                self._metrics.reset()
                if self._messenger:
                    self._messenger.reset()
                self._run.warn("operator.follows", "this replica is no longer the leader")
            self._log_problems()
            self._changes.wake.wait(self._request.pace)
            self._changes.wake.clear()

    def close(self) -> None:
        """Wait for the tasks in this process, then let another replica lead."""
        if isinstance(self._runner, InsideRunner):
            self._runner.wait(_GRACE_SECONDS)
        self._leader.stop()
        if self._messenger:
            self._messenger.close()
        for listener in self._listeners:
            listener.close()
        # tasks and watches can take minutes to end, which must not delay a process that exits
        threading.Thread(target=self._stop_threads, name="close", daemon=True).start()

    def _stop_threads(self) -> None:
        self._triage_pool.close()
        if isinstance(self._runner, InsideRunner):
            self._runner.close()
        self._client.close()

    def _log_problems(self) -> None:
        """Log once for each reason why the Lease or an Event could not be written."""
        problems = {text for text in (self._leader.problem, self._events.problem) if text}
        for text in problems - self._problems:
            self._announcer.writer.problem(text)
        self._problems = problems

    def _plugin_flags(self) -> dict[str, Value]:
        """Return the plugin options that are set for the operator, to pass them on to its Jobs as flags.

        An option that is secret or has no flag cannot be passed. It causes a warning, unless there is a
        ``--job-secret`` that may supply it. With ``--inside`` there are no Jobs.
        """
        if self._request.inside:
            return {}
        flags = {}
        for plugin in self._run.plugins.loaded:
            if plugin.is_engine:
                continue
            for option in options_of(plugin, self._run.world):
                if option.origin is Origin.DEFAULT:
                    continue
                if option.setting.has_flag and not option.setting.secret:
                    flags[option.setting.name] = option.value
                elif not self._request.jobs.secret:
                    text = f"the Jobs do not get {option.setting.name}; set it in the Secret of --job-secret"
                    self._run.warn("operator.not_in_jobs", text)
        return flags

    def _create_announcer(self) -> Announcer:
        return Announcer(
            self._api,
            self._requests,
            self._events,
            self._metrics,
            self._run.recorder,
            messenger=self._messenger,
        )

    def _create_runner(self, requests: TaskCommands, world: World) -> InsideRunner | JobRunner:
        """Return what carries out the tasks: Jobs, or with ``--inside`` threads of this process."""
        jobs = self._request.jobs
        if not self._request.inside:
            return JobRunner(self._client, requests, self._complete_from_own_pod(jobs), self._clock)
        return InsideRunner(
            self._client,
            requests,
            world,
            namespace=jobs.namespace,
            limits=jobs.history,
            # this runner keeps its tasks in ConfigMaps, so the mark makes the controller read them again
            notify=lambda: self._changes.mark(CONFIG_MAPS),
            log=self._run.recorder.emit,
        )

    def _complete_from_own_pod(self, jobs: JobSettings) -> JobSettings:
        """Return the Job settings, completed with the image, user and placement of the operator's own pod.

        If that pod cannot be read, the settings are used as they are, provided that they name an image.
        """
        name = platform.node()
        try:
            pod = self._api.get(PODS, jobs.namespace, name)
        except (ApiNotFound, ApiForbidden) as error:
            if jobs.image:
                return jobs
            if isinstance(error, ApiForbidden):
                raise
            raise InvalidInput(
                f"the image for the Jobs is not known: pod {jobs.namespace}/{name} does not exist",
                hint="add --image, or --inside to run without Jobs",
                code="serve.image",
            ) from None
        return jobs.like(pod)

    def _lead(self) -> None:
        """Run one step of the controller. A new leader first creates a new controller, with no old state."""
        if self._controller is None:
            self._run.recorder.emit(PhaseStarted("leader", f"{self._leader.identity} is the leader"))
            self._announcer = self._create_announcer()
            self._controller = Controller(
                clusters=self._create_clusters(),
                runner=self._runner,
                triages=TriageSchedule(self._api, self._triage_pool, self._announcer),
                repositories=Repositories(
                    self._client, self._api, self._metrics, self._request.jobs.namespace
                ),
                objects=ObjectReconciler(
                    self._client,
                    self._runner,
                    self._announcer,
                    namespace=self._request.namespace,
                    history=self._request.object_history,
                ),
                announcer=self._announcer,
                clock=self._clock,
                changes=self._changes,
                limit=self._request.runs,
                leading=self._leader.leading,
                task_resource=CONFIG_MAPS if self._request.inside else JOBS,
            )
        try:
            self._controller.step()
        except HastewardError as error:
            self._announcer.writer.problem(error.message)
