"""Run a command, and print its answer or error in the requested format."""

from __future__ import annotations

import itertools
import os
import sys
import traceback
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial
from typing import TYPE_CHECKING, Any

from hasteward.adapters.system import SystemClock
from hasteward.app.execution import Finished
from hasteward.app.report import envelope, known
from hasteward.app.results import Envelope
from hasteward.app.world import World
from hasteward.cli.catalog import Catalog
from hasteward.cli.clusters import with_cluster, with_only_cluster
from hasteward.cli.command import Answer, Command, Work, imported
from hasteward.cli.discovered import has_table, with_declared_options, with_namespace, with_policy_repository
from hasteward.cli.missing import require_all
from hasteward.cli.policy_repository import may_be_in_kubernetes
from hasteward.cli.render.console import Console, Log, OutputMode
from hasteward.cli.render.envelope import print_envelope
from hasteward.cli.repositories import RESTIC_VARIABLES, with_default_repository, with_repository
from hasteward.cli.session import Session, hide_environment
from hasteward.cli.suggested import completed, repeated
from hasteward.cli.summary import summarized
from hasteward.cli.typed import TypedCommand
from hasteward.config.file import ConfigFile
from hasteward.config.resolve import Settings, resolve, resolve_job
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput
from hasteward.domain.events import StepDone
from hasteward.plugins import DISABLE_VARIABLE, built_in, switched_off

if TYPE_CHECKING:
    from hasteward.cli.parser import Invocation


def run(asked: Invocation, world: World | None, environ: Mapping[str, str]) -> int:
    """Run the command. Until there is a session, errors are raised to `main`; later ones are printed here."""
    typed = typed_settings(asked, environ)
    session = Session(asked.command, typed, arguments=asked.arguments, world=world)
    command = TypedCommand(asked, session, environ)
    answers: list[Answer] = []

    @_explaining(command)
    def prepare() -> None:
        if switched_off():
            session.execution.plugins.require_known()
        if report := typed.text("report"):
            session.execution.report_to(report)
        for flag in asked.ignored:
            session.execution.warn("option.unused", f"{flag} has no effect on {asked.command}")
        _complete_settings(command)
        _require_metrics(asked, session)
        require_all(asked.verb, session)

    @_explaining(command)
    def act() -> tuple[Any, ExitCode]:
        answers.append(_act(command))
        return answers[0].data, answers[0].exit_code

    finished = session.execution.start(
        act, prepare=prepare, may_idle=asked.verb.may_idle, observed=asked.verb.observed
    )
    told = summarized(finished.answer(), session.console)
    if finished.error is None:
        return _deliver(session, finished, answers[0], asked.verb) or told
    words = [word for one in asked.arguments.values() for word in one]
    _fail(session, finished, finished.error, partial(repeated, [*asked.command.split(), *words], typed))
    return told


def typed_settings(asked: Invocation, environ: Mapping[str, str]) -> Settings:
    """The settings from the flags, the environment and the top of the file."""
    if asked.verb.without_file:
        return resolve_job(asked.settings, {}, environ, ConfigFile(), asked.engines, asked.given)
    return resolve(asked.settings, asked.given, environ, asked.known, asked.engines)


@contextmanager
def _explaining(command: TypedCommand) -> Iterator[None]:
    try:
        yield
    except InvalidInput as error:
        from hasteward.cli.unknown import explain

        with suppress(HastewardError):  # the command's own error matters more
            explain(command, error)
        raise


def _complete_settings(command: TypedCommand) -> None:
    """Add what a snapshot's id and the names of the cluster and the repository stand for."""
    session, console = command.session, command.session.console
    console.complete = partial(completed, session.settings, confirm=not console.interactive)
    without_table = may_be_in_kubernetes(session) and not has_table(session)
    if without_table:
        with_namespace(command)
        with_policy_repository(command)  # first, because a snapshot's id is looked up there
    if command.ids or (command.asked.verb.backups_only and not command.needs_cluster):
        from hasteward.cli.snapshots import with_snapshot

        with_snapshot(command)
    if command.needs_cluster or ("cluster" in session.settings and session.settings.text("cluster")):
        if command.omits("cluster"):
            with_only_cluster(command)
        # a cluster that only its snapshot describes has no table, even if one has its name
        if session.settings.text("cluster") and not all(map(command.assumed.get, ("engine", "cluster"))):
            with_cluster(command.in_full, session, command.environ)
    if without_table and may_be_in_kubernetes(session):
        with_declared_options(command)
    elif may_be_in_kubernetes(session):
        with_policy_repository(command)  # only now has the table said where the cluster is
    # suggested commands repeat the repository's name, not the values of its table
    console.complete = partial(completed, session.settings, confirm=not console.interactive)
    if "backups_path" in session.settings:
        session.use(with_repository(with_default_repository(command)))
        if (location := session.settings.resolved("backups_path")).place in RESTIC_VARIABLES:
            session.journal.emit(StepDone("repository", f"{location.shown}, from {location.place}"))
    session.log_settings()


def _act(command: TypedCommand) -> Answer:
    session = command.session
    work = command.asked.verb.run(session)
    if not isinstance(work, Work):
        return work
    if "watch" in session.settings and session.settings.flag("watch"):
        from hasteward.cli.watch import watched

        return watched(session, work)
    answer = session.perform(work.request, work.text, to_stderr=work.to_stderr)
    if getattr(answer.data, "matches_nothing", False) and session.console.mode is OutputMode.HUMAN:
        from hasteward.cli.nearby import with_nearby

        return with_nearby(command, answer)
    return answer


def _require_metrics(asked: Invocation, session: Session) -> None:
    """Refuse ``--output prometheus`` before the run, if the command has no metrics."""
    if session.console.mode is OutputMode.PROMETHEUS and not asked.verb.metrics:
        commands = Catalog(lambda: session.execution.plugins).commands()
        raise InvalidInput(
            f"{asked.command} has no metrics, so --output prometheus has no meaning for it",
            hint=f"these have: {', '.join(name for name, one in commands.items() if one.metrics)}",
            code="output.no_metrics",
        )


def _deliver(session: Session, finished: Finished, answer: Answer, command: Command) -> int:
    console = session.console
    try:
        if console.mode is OutputMode.HUMAN and answer.to_stderr:
            console.note(answer.human(answer.data, console.paint_notes))
        elif console.mode is OutputMode.HUMAN:
            console.answer(answer.human(answer.data, console.paint))
        elif console.mode is OutputMode.PROMETHEUS:
            console.answer(imported(command.metrics)(answer.data))
        else:
            print_envelope(console, finished.answer())
    except BrokenPipeError:
        # the reader has closed the pipe; redirect it, or the interpreter prints an error at exit
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return answer.exit_code or ExitCode.FAILED
    return answer.exit_code


def _fail(
    session: Session, finished: Finished, error: HastewardError, again_with: Callable[[str], str]
) -> None:
    if session.console.mode.has_envelope:
        print_envelope(session.console, finished.answer())
    if error.code == "gate.yes" and (again := again_with("--yes")):
        error.hint = f"{error.hint}: {again}"
        # as it was typed: with --engine added, the name of a table would be taken for that of a cluster
        session.console.complete = lambda command: command
    _say(session.console, error)


def failed(error: Exception, arguments: Sequence[str]) -> int:
    """Print an error from before the settings were known, in the format that the arguments ask for."""
    told = known(error)
    if told.code in {"usage", "config.unknown_key"} and (off := switched_off()):
        told.message += f" ({DISABLE_VARIABLE} has switched off {', '.join(sorted(off))})"
    mode = OutputMode.HUMAN
    wanted = _peek(arguments, "--output", "HASTEWARD_OUTPUT")
    if wanted in set(OutputMode):
        mode = OutputMode(wanted)
    verbose = not {"-v", "--verbose"}.isdisjoint(arguments)
    log = None
    if _peek(arguments, "--log-format", "HASTEWARD_LOG_FORMAT") == "json":
        log = Log({"command": _command(arguments), "run": ""}, SystemClock().now)
    console = Console(mode, color=not os.environ.get("NO_COLOR"), verbose=verbose, log=log)
    hide_environment(console)
    made = _early_envelope(arguments, told)
    status = summarized(made, console)
    if mode.has_envelope:
        print_envelope(console, made)
    _say(console, told)
    return status


def _peek(arguments: Sequence[str], flag: str, variable: str) -> str:
    for word, following in itertools.pairwise([*arguments, ""]):
        if word == flag:
            return following
        if word.startswith(f"{flag}="):
            return word.partition("=")[2]
    return os.environ.get(variable, "")


def _command(arguments: Sequence[str]) -> str:
    """The command in the arguments. Returns only known words, because any other may be a secret."""
    words = " ".join(arguments).split()
    return next((one.name for one in built_in().commands if set(one.name.split()) <= set(words)), "")


def _say(console: Console, error: HastewardError) -> None:
    hint = error.hint
    if error.code == "internal" and console.verbose and (cause := error.__cause__):
        console.note("".join(traceback.format_exception(cause)).splitlines())
        hint = "report this"
    console.error(error.message, hint)


def _early_envelope(arguments: Sequence[str], error: HastewardError) -> Envelope:
    return envelope(
        command=_command(arguments),
        run="",
        exit_code=error.exit_code,
        begun=SystemClock().now(),
        duration_ms=0,
        warnings=(),
        error=error,
        data=None,
    )
