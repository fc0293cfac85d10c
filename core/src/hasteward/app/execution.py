"""The state of one run: its identity, the ports it works with, and its observers.

Every port is created on first use, so a run that does not need the API server never reads a kubeconfig.
"""

from __future__ import annotations

import os
import secrets
from collections.abc import Callable, Iterable, Mapping
from contextlib import AbstractContextManager, ExitStack
from dataclasses import dataclass, fields, is_dataclass, replace
from functools import cached_property, partial
from itertools import chain
from pathlib import Path
from typing import TYPE_CHECKING, Any, cast

from hasteward.adapters.system import zone_tag
from hasteward.app import output_file, traits
from hasteward.app.observing.assignment import Assignment
from hasteward.app.observing.loader import observers_of
from hasteward.app.output.document import dumps
from hasteward.app.output.event_lines import Line, ProgressLine, WarningLine
from hasteward.app.output.report import as_hasteward_error, envelope, errors_of, locate_failure, report
from hasteward.app.output.results import Envelope, PlanData
from hasteward.app.own_paths import own_paths
from hasteward.app.prefix_secrets import HidingHost
from hasteward.app.recorder import Recorder
from hasteward.app.world import Lazy, World, is_created, is_out_of_reach, storage
from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    ExitCode,
    HastewardError,
    Interrupted,
    InvalidInput,
    Refused,
    WrongPassword,
)
from hasteward.domain.events import Planned, StepDone, Warned
from hasteward.domain.option import Value
from hasteward.domain.plan import Plan
from hasteward.domain.restore.server_share import ServerShare
from hasteward.domain.run import RunInfo, RunOutcome, RunPart
from hasteward.domain.suggestion import Suggestion
from hasteward.domain.text import others_may_read
from hasteward.pipelines.common.observers import Observers
from hasteward.plugins import Engine, Observer, Plugins, built_in
from hasteward.ports.context import Depth, EngineContext, Run, Shells
from hasteward.ports.host import Host, HostWithLogins
from hasteward.ports.interruption import signal_name
from hasteward.ports.kubernetes import Kubernetes
from hasteward.ports.optional import provides
from hasteward.ports.repository import SharedRepository
from hasteward.ports.request import (
    Access,
    ClusterRequest,
    Confirmation,
    Password,
    PasswordCommand,
    PasswordFile,
    PasswordSecret,
    PasswordText,
    RepositoryRequest,
    Worker,
)
from hasteward.ports.storage import Secret

if TYPE_CHECKING:
    from hasteward.ports.repository import Repository
    from hasteward.ports.storage import ResticCommands


@dataclass(frozen=True, slots=True)
class Finished:
    """The outcome of a run: its result or its error.

    `report` returns the run report, and `answer` the JSON envelope for scripts.
    """

    status: ExitCode
    data: Any
    error: HastewardError | None
    report: Callable[[], str]
    answer: Callable[[], Envelope]

    def result(self) -> Any:
        """Return the run's result, or raise its error."""
        if self.error is not None:
            raise self.error
        return self.data


def _repositories_of(request: Any) -> tuple[RepositoryRequest, ...]:
    """Return the repositories in the fields of a request, including fields that are tuples."""
    if not is_dataclass(request):
        return ()
    repositories: list[RepositoryRequest] = []
    for field in fields(request):
        value = getattr(request, field.name)
        items = value if isinstance(value, tuple) else (value,)
        repositories.extend(item for item in items if isinstance(item, RepositoryRequest))
    return tuple(repositories)


def _run_parts(data: Any) -> Iterable[RunPart] | None:
    """Return the parts of a result that succeed or fail separately, such as jobs; None if it has none."""
    return data.run_parts if provides(data, traits.WithParts) else None


class Execution:
    """The state of one run, which is passed to `perform` of its request. Several runs can be active at
    once.
    """

    def __init__(
        self,
        command: str,
        world: World,
        confirmation: Confirmation,
        *,
        recorder: Callable[[Execution], Recorder] | None = None,
        observers: Callable[[], Iterable[Observer]] | None = None,
        about: Callable[[], tuple[str, str, str]] = lambda: ("", "", ""),
        run_id: str = "",
    ) -> None:
        """Set up a run of `command`, with the adapters that `world` creates.

        `recorder` builds a front end's own recorder of events. `observers` returns observers in addition to
        the installed plugins. `about` returns engine, namespace and cluster, as far as they are known before
        the run. An empty `run_id` is generated.
        """
        self.command = command
        self.world = world
        self.confirmation = confirmation
        self.clock = world.clock()
        self.begun = self.clock.now()
        self._begun_monotonic = self.clock.monotonic()
        self.run = Run(run_id or secrets.token_hex(8), self.begun.replace(microsecond=0), command=command)
        self._observers: Observers | None = None
        self._extra_observers = observers
        self._about = about
        self._info = RunInfo(self.run.id, command, self.begun)
        self._progress_sent_at = float("-inf")
        #: who requested the run, for observers; "" means the user of this process
        self.asked_by = ""
        #: for observers; see `RunInfo`
        self.part_of = ""
        self.method = ""
        self.jobs: tuple[tuple[str, str], ...] = ()
        self.clusters: tuple[str, ...] = ()
        #: for the observers of an engine: the options of the cluster, if the run is not the process's command
        self.engine_options: Mapping[str, Value] = {}
        #: callbacks by which a front end adds names, jobs and their history to the `RunOutcome`
        self.describe: Callable[[Assignment, Envelope], Assignment] = lambda work, _answer: work
        self.parts_within: Callable[[Any], Iterable[RunPart] | None] = _run_parts
        self.standing: Callable[[], frozenset[str]] = frozenset
        #: for `RunOutcome`: what else is wrong with this host when the run has ended
        self.status_parts: Callable[[], Iterable[RunPart]] = tuple
        #: the file for the run report; "" if there is none
        self.report_file = ""
        #: where the repository's password came from; "" if there are several repositories
        self.password_source = ""
        #: notes for every plan of this run
        self.notes: tuple[str, ...] = ()
        #: a password that was read before is not read again: it may come from a pipe or a prompt
        self.reuses_secrets = False
        #: locks that are released only after the run's last hook
        self.held_locks = ExitStack()
        #: called if the run was interrupted, before observers hear of its end
        self.on_interruption: Callable[[], None] = lambda: None
        self._secrets: dict[str, Secret] = {}
        self._kubernetes: dict[Access, Kubernetes] = {}
        self._warned: set[tuple[str, str]] = set()
        self._clusters: set[ClusterRef] = set()
        self._repositories: list[Repository] = []
        self._opened: list[RepositoryRequest] = []
        self._shells: Shells | None = next(iter(built_in().collect("shells")), None)
        self._host = Lazy(world.host)
        self._workers: dict[tuple[str, ...], Worker] = {}
        self.recorder = recorder(self) if recorder else Recorder(command, self.run.id, now=self.clock.now)

    def perform(self, request: Any) -> Any:
        """Carry out a request: here, or by a worker if its repository is on a PVC that is not mounted here.

        A request that sets `on_this_machine` always runs here, and delegates the parts that need the
        repository.
        """
        stays_here = provides(request, traits.WithLocation) and request.on_this_machine
        repositories = () if stays_here else _repositories_of(request)
        if any(map(is_out_of_reach, repositories)):
            # Take the first worker that a plugin offers, unless these repositories already have one.
            # If none is offered, `require` raises if the plugin for PVCs is not available.
            for worker in self.plugins.collect("worker", run=self, repositories=repositories):
                names = tuple(repository.name for repository in repositories)
                return self._workers.setdefault(names, worker).perform(request)
            self.plugins.require("claims", "a repository on a PersistentVolumeClaim")
        return request.perform(self)

    # -- plugins and ports ---------------------------------------------------------------------------------

    @cached_property
    def plugins(self) -> Plugins:
        """All installed engines and plugins, including broken ones."""
        return self.world.plugins()

    def engine(self, request: ClusterRequest, *capabilities: Capability) -> Engine:
        """Return the cluster's engine. Raises InvalidInput if it lacks a capability or cannot use
        ``--via``.
        """
        engine = self.plugins.engine(request.cluster.engine)
        for capability in capabilities:
            engine.require(capability)
        for option in engine.options:
            if option.secret and (value := request.options.get(option.name)):
                self.recorder.hide(str(value))
                self.recorder.hide(str(value).replace("'", r"'\''"))  # as a shell's trace quotes it
        if request.via is not None and not engine.info.via:
            raise InvalidInput(
                f"engine {engine.info.name} works through Kubernetes only, so --via has no meaning for it",
                hint="omit --via",
                code="via.unsupported",
            )
        return engine

    def kubernetes(self, access: Access) -> Kubernetes:
        """Return a client of the API server, which connects on first use."""
        if access not in self._kubernetes:
            lazy = Lazy(lambda: self.world.kubernetes(access))
            self._kubernetes[access] = cast("Kubernetes", lazy)
        return self._kubernetes[access]

    def repository(
        self, request: RepositoryRequest, *, beside: RepositoryRequest | None = None, for_backup: bool = False
    ) -> Repository:
        """Return the repository, and start to open it in the background, which takes half a second.

        `beside` is a second repository of the same operation. Raises InvalidInput if this repository's server
        would receive the credentials of that second repository. With `for_backup`, the opening also finds out
        whether a backup has to wait for another command.
        """
        if beside is not None and request.credentials is beside.credentials:
            credentials = os.environ if request.credentials is None else request.credentials
            storage().require_separate_credentials(beside.location, request.location, credentials)
        secret = self.secret(request.password, request.access)
        # if there are several, only restic's adapter knows whose password was rejected
        self.password_source = "" if self._repositories else secret.source
        repository = self.world.repository(request, secret)
        self._report_waits(repository, request, is_new=self.command == "init" and beside is None)
        if provides(repository, traits.RecoverableRepository):
            repository.on_missing(lambda: self._recovery_hint(request))
        if for_backup and provides(repository, SharedRepository):
            repository.probe_lock()
        repository.prefetch("open")
        self._repositories.append(repository)
        self._opened.append(request)
        return repository

    def _report_waits(self, repository: Repository, request: RepositoryRequest, *, is_new: bool) -> None:
        """Let a repository say why it takes long. `is_new` means that this run creates it."""

        def retrying(reason: str) -> None:
            if is_new and "bucket does not exist" in reason:
                return  # `init` creates the bucket; only its source is opened `beside` another repository
            # restic retries until the stall timeout, and the user should know why it takes so long
            text = "the repository does not answer, restic is retrying"
            self.warn("repository.retrying", f"{text} (for up to {request.stall_seconds:g} s): {reason}")

        if provides(repository, traits.RetryingRepository):
            repository.on_retry(retrying)
        if provides(repository, traits.WaitingRepository):
            repository.on_lock_wait(lambda text: self.recorder.emit(StepDone("lock", text, waiting=True)))
        if provides(repository, traits.QueriedRepository):
            repository.on_query(self.recorder.show_repository_wait)
        if provides(repository, traits.WarningRepository):
            repository.on_warning(self.warn)

    def _recovery_hint(self, request: RepositoryRequest) -> str:
        """Return the first plugin's hint on how to recover a deleted repository; "" if there is none."""
        for plugin in self.plugins.loaded:
            if hint := plugin.repository_missing(request):
                return hint
        return ""

    def launcher(self, request: RepositoryRequest) -> ResticCommands:
        """Open the repository, check that its id is the pinned id, and return its restic launcher."""
        repository = self.repository(request)
        repository.open()
        return cast("ResticCommands", cast("Any", repository).launcher)

    def secret(self, password: Password, access: Access) -> Secret:
        """Read a password, and hide it in all output from now on. Raises InvalidInput, RunFailed and the Api*
        errors.
        """
        key = repr((password, access))
        if isinstance(password, PasswordText) or not (self.reuses_secrets and key in self._secrets):
            secret = self._secrets[key] = self._read_secret(password, access)
        else:
            secret = self._secrets[key]
        self.recorder.hide(secret.value.strip())
        return secret

    def _read_secret(self, password: Password, access: Access) -> Secret:
        """Read a password from its file, command or Secret. Warn if other users can read the file."""
        from hasteward.adapters import passwords as ways

        match password:
            case PasswordFile(name, source):
                secret = Secret(ways.from_file(name, source), name)
                file = Path(name).expanduser()
                if file.is_file() and others_may_read(file.stat().st_mode):
                    text = f"group or others may read the password file {name}; chmod 600 {name}"
                    self.warn("password.mode", text)
                return secret
            case PasswordCommand(argv, source, environment):
                return Secret(ways.from_command(argv, source, environment), f"the command of {source}")
            case PasswordSecret(reference, source):
                api = self.kubernetes(access)
                return Secret(ways.from_secret(api, reference, source), f"the Secret {reference}")
            case text:
                return Secret(text.value, text.source, exact=text.exact)

    def context(self, request: ClusterRequest, depth: Depth = Depth.PLAIN) -> EngineContext:
        """Build the context for engine hooks that work on one cluster."""
        self._clusters.add(request.cluster)
        context = self.reading(request.access, request.options)
        zone = zone_tag(self.run.started, request.time_zone)
        return replace(
            context,
            run=replace(self.run, zone=zone, host=os.uname().nodename),
            tuning=request.tuning,
            depth=depth,
            via=request.via,
            own_paths=partial(own_paths, request.own_paths, self._opened),
            share=ServerShare(f"{request.cluster.namespace}/{request.cluster.name}", request.selection),
            shells=self._shells,
        )

    def leased(self, request: ClusterRequest) -> AbstractContextManager[EngineContext]:
        """Build the context for a command that changes a cluster.

        The context's `approve` also takes the cluster's Lease, and holds it until the end of the ``with``
        block.
        """
        from hasteward.pipelines.common.approval import guarded

        self.engine(request)
        return guarded(self.context(request), lock=request.cluster)

    def reading(self, access: Access, options: Mapping[str, Value]) -> EngineContext:
        """Build a context for engine hooks that is not tied to one cluster, as discovery needs it."""
        return EngineContext(
            kubernetes=self.kubernetes(access),
            clock=self.clock,
            reporter=self.recorder,
            run=self.run,
            approve=self.approve,
            options=options,
            host=self.host(),
        )

    def host(self) -> Host:
        """Return the port that runs commands behind a prefix, and hides the prefix's passwords."""
        return HidingHost(cast("Host", self._host), self.recorder.hide)

    # -- confirmation --------------------------------------------------------------------------------------

    @property
    def dry_run(self) -> bool:
        """Whether only the plan is wanted."""
        return self.confirmation.dry_run

    @property
    def plan(self) -> PlanData | None:
        """The last plan that was given to `approve`. A dry run must put it into its result to show it."""
        return self.recorder.plan

    def approve(self, plan: Plan) -> bool:
        """Show the plan, and return whether to carry it out, which is False in a dry run.

        Raises Refused if the plan replaces something and was not confirmed, or if another plan was confirmed.
        """
        self.recorder.emit(Planned(replace(plan, notes=(*plan.notes, *self.notes))))
        confirmation = self.confirmation
        if confirmation.dry_run:
            return False
        if confirmation.token and confirmation.token != plan.token:
            raise Refused(
                f"the plan does not have the token {confirmation.token} and was not carried out: its target,"
                " its snapshot or what it replaces is not what was confirmed, or another restore has run"
                " since",
                hint="run it with --dry-run to see the plan and its token",
                code="gate.token",
            )
        if not plan.gives_up or confirmation.agreed or confirmation.token:
            return True
        answer = confirmation.ask()
        if answer:
            return True
        if answer is not None:
            raise Refused(
                "not confirmed; nothing was changed",
                hint='answer "yes", or add --yes',
                code="gate.yes",
            )
        raise Refused(
            f"confirmation required: this {self.command} {plan.verb} {', '.join(plan.replaced)}",
            hint="add --yes",
            code="gate.yes",
        )

    # -- observers and report ------------------------------------------------------------------------------

    def elapsed(self) -> float:
        """Return the seconds since the run has begun."""
        return self.clock.monotonic() - self._begun_monotonic

    def warn(self, code: str, text: str) -> None:
        """Emit a warning, unless it was emitted before: a run that polls would repeat it."""
        if (code, text) not in self._warned:
            self._warned.add((code, text))
            self.recorder.emit(Warned(code, text))

    def may_warn_again(self, code: str, text: str) -> None:
        """Forget a warning whose cause has ended, so that it is emitted again if the cause returns."""
        self._warned.discard((code, text))

    def begin_if_observed(self, *, always: bool = False) -> None:
        """Call `begin` if the run has observers. With `always`, even if its command usually has none."""
        if always or self._is_observed() or self._extra_observers:
            self.begin()

    def _is_observed(self) -> bool:
        """Return whether observers (hooks, notifications) hear of this command's runs.

        The command's declaration decides. A command that no plugin declares is always observed.
        """
        # built-in commands first: the search for other plugins takes longer than a quick command
        spec = built_in().command(self.command) or self.plugins.command(self.command)
        return spec is None or spec.observed

    def begin(self) -> None:
        """Load the run's observers, and announce the run to them. Raise Refused if one of them vetoes it."""
        engine, namespace, cluster = self._about()
        self._info = RunInfo(
            id=self.run.id,
            verb=self.command,
            started=self.begun,
            engine=engine,
            namespace=namespace,
            cluster=cluster,
            dry_run=self.dry_run,
            asked_by=self.asked_by,
            part_of=self.part_of,
            jobs=self.jobs,
            method=self.method,
            clusters=self.clusters,
        )
        plugin_observers = observers_of(
            self._info, self.world, self.plugins, self.recorder, self.engine_options
        )
        observers = list(plugin_observers)
        if self._extra_observers:
            observers.extend(self._extra_observers())
        self._observers = Observers(observers, self._info, self.warn)
        self.recorder.on_phase = self._observers.phase
        self._observers.before_run()
        self.recorder.on_line = self._notify_observers

    def _notify_observers(self, line: Line) -> None:
        """Pass an event on to the observers, without secrets. Progress is passed at most once a second."""
        if isinstance(line, ProgressLine):
            now = self.clock.monotonic()
            if now - self._progress_sent_at < 1:
                return
            self._progress_sent_at = now
        # an observer that fails on every event would also fail on the warning about that, endlessly
        is_about_observer = isinstance(line, WarningLine) and line.code.startswith("observer.")
        if self._observers is not None and not is_about_observer:
            self._observers.event(self.recorder.clean(dumps(line)))

    def finish(self, data: Any, status: ExitCode) -> Finished:
        """End the run with its result. A front end calls `begin_if_observed`, `perform`, and then this."""
        return self._end(status, data, None)

    def fail(self, failure: Exception | KeyboardInterrupt) -> Finished:
        """End the run with what it has raised. A front end calls this in place of `finish`."""
        if isinstance(failure, KeyboardInterrupt):
            error: HastewardError = Interrupted(f"stopped by {signal_name(failure)}")
            # The interrupted frames may hold generators with open streams, which end when they are dropped.
            failure.__traceback__ = None
        else:
            error = as_hasteward_error(failure)
        if isinstance(error, WrongPassword) and self.password_source:
            error.hint = f"the password was taken from {self.password_source}; give this repository's own"
        only_cluster = next(iter(self._clusters)) if len(self._clusters) == 1 else None
        locate_failure(error, step=self.recorder.step.text, cluster=only_cluster)
        return self._end(error.exit_code, None, error)

    def _end(self, status: ExitCode, data: Any, error: HastewardError | None) -> Finished:
        """Close the repositories, and report the outcome."""
        self.release()
        finished = Finished(
            status, data, error, report=lambda: self._report(finished), answer=lambda: self.envelope(finished)
        )
        # Commands that follow an interruption, or release a lock, start shells again.
        with ExitStack() as ending:
            ending.callback(self._close_shells)
            ending.enter_context(self.held_locks)
            if status == ExitCode.INTERRUPTED:
                self.on_interruption()
            self.recorder.close()
            self._report_outcome(finished)
        return finished

    def _report_outcome(self, finished: Finished) -> None:
        """Inform the observers, then write the report file. Does not change the result."""
        error = next(iter(errors_of(finished.error, finished.data)), None)
        try:
            if self._observers is not None:
                outcome = RunOutcome(
                    status=finished.status,
                    seconds=self.elapsed(),
                    error=error.code if error else "",
                    message=error.message if error else "",
                    report=finished.report(),
                    parts=self._outcome_parts(finished),
                    standing=self.standing(),
                )
                self._observers.finished(outcome)
        except KeyboardInterrupt:
            text = "the run was stopped while observers were being notified; it does not wait for them"
            self.warn("observer.silent", text)
        if self.report_file:
            self._write_report(finished.report())

    def _outcome_parts(self, finished: Finished) -> tuple[RunPart, ...]:
        """Split the outcome into the parts that observers report separately, with secrets removed.

        These are the run itself and its findings, any nested work such as jobs, and the status of the host.
        """
        info = self._info
        answer = finished.answer()
        cluster = (info.engine, info.namespace, info.cluster)
        work = Assignment(
            key=dumps((info.verb, *cluster)),
            cluster=cluster,
            name=info.cluster,
            again=Suggestion("get runs", arguments=[info.id]),
            task="logs" if (info.verb, self.method) == ("backup", "logs") else "",
        )
        nested_parts = None if finished.data is None else self.parts_within(finished.data)
        if nested_parts is not None:
            # the nested parts already report the failures and findings
            answer = replace(answer, success=True, warnings=())
        own_parts = built_in().collect("run_parts", work=self.describe(work, answer), answer=answer)
        parts: list[RunPart] = list(chain.from_iterable(own_parts))
        parts.extend(nested_parts or ())
        if finished.status != ExitCode.INTERRUPTED:
            parts.extend(self.status_parts())
        clean = self.recorder.clean
        return tuple(
            replace(part, title=clean(part.title), topic=clean(part.topic), text=tuple(map(clean, part.text)))
            for part in parts
        )

    def release(self) -> None:
        """Close the repositories that were used so far, their workers, the resident shells and the logins."""
        for repository in self._repositories:
            repository.close()
        self._repositories.clear()
        self._opened.clear()
        while self._workers:
            _names, worker = self._workers.popitem()
            worker.close()
        self._close_shells()

    def _close_shells(self) -> None:
        if self._shells is not None:
            self._shells.close()
        if is_created(self._host) and provides(self._host, HostWithLogins):
            self._host.log_out()

    def envelope(self, finished: Finished) -> Envelope:
        """Build the JSON envelope of the finished run, with the warnings so far."""
        return self._envelope(finished.status, finished.data, finished.error)

    def interim(self, data: Any) -> Envelope:
        """Build the JSON envelope of an intermediate result, for ``--watch``."""
        return self._envelope(data.status, data, None)

    def _envelope(self, status: ExitCode, data: Any, error: HastewardError | None) -> Envelope:
        return envelope(
            command=self.command,
            run=self.run.id,
            exit_code=status,
            begun=self.begun,
            duration_ms=round((self.clock.monotonic() - self._begun_monotonic) * 1000),
            warnings=self.recorder.warnings,
            error=error,
            data=data,
        )

    def _report(self, finished: Finished) -> str:
        """Return the run report as JSON text, with secrets removed."""
        return self.recorder.clean(report(self.envelope(finished), self.recorder.record.lines))

    def report_to(self, name: str) -> None:
        """Write the report to this file at the end. Raises InvalidInput if the file cannot be written."""
        if name == output_file.STDOUT:
            raise InvalidInput(
                "--report cannot be standard output",
                hint="name a file, or use --output jsonl",
                code="output.exists",
            )
        output_file.check(name, force=True)
        self.report_file = name

    def _write_report(self, text: str) -> None:
        """Write the report file. A failure is only a warning."""
        try:
            with output_file.opened(self.report_file, force=True) as file:
                file.write(memoryview(text.encode()))
        except HastewardError as error:
            self.warn("report.failed", f"there is no run report: {error.message}")

    # -- older forms ---------------------------------------------------------------------------------------

    def start(
        self,
        act: Callable[[], tuple[Any, ExitCode]],
        *,
        prepare: Callable[[], None] = lambda: None,
        may_idle: bool = False,
        observed: bool = False,
    ) -> Finished:
        """Call `prepare`, `begin_if_observed` unless `may_idle`, `act`, and then `finish` or `fail`."""
        try:
            prepare()
            if not may_idle:
                self.begin_if_observed(always=observed)
            data, status = act()
        except (Exception, KeyboardInterrupt) as failure:  # noqa: BLE001  everything ends as one error
            return self.fail(failure)
        return self.finish(data, status)

    def carry_out(self, act: Callable[[], tuple[Any, ExitCode]]) -> Finished:
        """Like `start`, but observers hear of the run only if `act` calls `begin`."""
        return self.start(act, may_idle=True)
