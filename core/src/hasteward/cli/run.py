"""Run a command, and print its answer or error in the requested format."""

from __future__ import annotations

import itertools
import os
import sys
import traceback
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.adapters.system import SystemClock
from hasteward.app import traits
from hasteward.app.execution import Finished
from hasteward.app.output.report import as_hasteward_error, envelope
from hasteward.app.output.results import Envelope
from hasteward.app.world import World
from hasteward.cli.catalog import Catalog
from hasteward.cli.command import Answer, Command, Work, import_target
from hasteward.cli.flags import is_masked
from hasteward.cli.missing_settings import require_all
from hasteward.cli.render.console import Console, Log, OutputMode
from hasteward.cli.render.envelope import print_envelope
from hasteward.cli.session import Session, hide_environment
from hasteward.cli.suggestions import Suggester
from hasteward.cli.termination_message import is_kubernetes_job, write_summary
from hasteward.cli.typed_command import TypedCommand
from hasteward.config.file import ConfigFile
from hasteward.config.resolve import Settings, resolve, resolve_job
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput
from hasteward.plugins import DISABLE_VARIABLE, built_in, switched_off
from hasteward.plugins.bundled import absent_groups
from hasteward.ports.optional import provides

if TYPE_CHECKING:
    from hasteward.cli.parsing.parser import Invocation


def run(asked: Invocation, world: World | None, environ: Mapping[str, str]) -> int:
    """Run the command, print its answer or its error, and return the exit status.

    Errors that occur before there is a session are raised, and `main` prints them.
    """
    settings = typed_settings(asked, environ)
    session = Session(asked.command, settings, arguments=asked.arguments, world=world)
    session.console.suggest = Suggester(settings, session)  # until the cluster is known
    command = TypedCommand(asked, session, environ)
    # The heartbeat runs in real time, which the clock of a given `world` need not follow.
    if world is None and _shows_waits(asked, settings):
        session.journal.start_heartbeat()
    try:
        with _explaining(command):
            _prepare(command)
        # A command that may find nothing to do announces its run itself.
        if not asked.verb.may_idle:
            session.execution.begin_if_observed(always=asked.verb.observed)
        with _explaining(command):
            answer = _execute(command)
    except (Exception, KeyboardInterrupt) as failure:  # noqa: BLE001  everything ends as one error
        finished = session.execution.fail(failure)
    else:
        finished = session.execution.finish(answer.data, answer.exit_code)
    status = write_summary(finished.answer(), session.console, finished.error)
    if finished.error is None:
        return _print_answer(session, finished, answer, asked.verb) or status
    if session.console.mode.has_envelope:
        print_envelope(session.console, finished.answer())
    if finished.error.code == "gate.yes":
        from hasteward.cli.confirmation import suggest_confirmation

        suggest_confirmation(session, finished.error, asked.command_words(), settings)
    _print_failure(session, finished.error)
    return status


def _prepare(command: TypedCommand) -> None:
    """Complete and check the settings before the command runs."""
    asked = command.asked
    session = command.session
    if switched_off():
        session.execution.plugins.require_known()
    if report := session.settings.text("report"):
        session.execution.report_to(report)
    for flag in asked.ignored:
        session.execution.warn("option.unused", f"{flag} has no effect on {asked.command}")
    if "via" in session.settings and is_masked(session.settings.resolved("via")):
        text = "--via contains ***, which a printed command has in place of a secret"
        session.execution.warn("option.masked", f"{text}; replace it by the secret")
    if any(name in session.settings for name in ("cluster", "backups_path")):
        # Without the configuration's tables, the name of a cluster could mean another server.
        built_in().ask("inference", "complete_settings", f"the command {asked.command!r}", command=command)
    else:
        built_in().collect("complete_settings", command=command)
    session.log_settings()
    _require_metrics(asked, session)
    require_all(asked.verb, session)


def _shows_waits(asked: Invocation, settings: Settings) -> bool:
    """Return whether to show what a silent command is doing. A plugin's command may use the terminal."""
    is_built_in = built_in().command(asked.command) is not None
    return is_built_in and asked.verb.shows_waits and not _is_watching(settings)


def _is_watching(settings: Settings) -> bool:
    return "watch" in settings and settings.flag("watch")


def typed_settings(asked: Invocation, environ: Mapping[str, str]) -> Settings:
    """Resolve the settings from the flags, the environment and the top level of the configuration file.

    Tables such as ``[clusters.NAME]`` are applied later, once the cluster and the repository are known.
    """
    if asked.verb.without_file:
        return resolve_job(asked.settings, {}, environ, ConfigFile(), asked.engines, asked.given)
    return resolve(asked.settings, asked.given, environ, asked.known, asked.engines)


@contextmanager
def _explaining(command: TypedCommand) -> Iterator[None]:
    """Improve an InvalidInput from the block: name the clusters, repositories or backups that do exist."""
    try:
        yield
    except InvalidInput as error:
        with suppress(HastewardError):  # the command's own error matters more
            built_in().collect("explain_error", command=command, error=error)
        raise


def _execute(command: TypedCommand) -> Answer:
    """Carry out the command, repeatedly with ``--watch``. An empty listing gets hints on similar backups."""
    session = command.session
    work = command.asked.verb.run(session)
    if not isinstance(work, Work):
        return work
    if _is_watching(session.settings):
        from hasteward.cli.watch import watch_request

        return watch_request(session, work)
    if work.to_stderr and sys.stdout.isatty():
        session.journal.close()  # the heartbeat would draw into the data
    # A Job's log keeps every step, because a killed pod leaves nothing else.
    if not (session.console.verbose or is_kubernetes_job()):
        session.journal.verbosity = work.verbosity
    answer = session.perform(work.request, work.text, to_stderr=work.to_stderr)
    is_done = answer.exit_code == ExitCode.OK and not session.execution.dry_run
    if session.journal.quiet and is_done and work.is_all_well(answer.data):
        return replace(answer, human=lambda _data, _paint: ())
    is_empty = provides(answer.data, traits.WithMatches) and answer.data.matches_nothing
    if is_empty and session.console.mode is OutputMode.HUMAN:
        explained: list[Answer] = built_in().collect("explain_empty", command=command, answer=answer)
        return next(iter(explained), answer)
    return answer


def _require_metrics(asked: Invocation, session: Session) -> None:
    """Refuse ``--output prometheus`` before the run, if the command has no metrics."""
    if session.console.mode is OutputMode.PROMETHEUS and not asked.verb.metrics:
        commands = Catalog(lambda: session.execution.plugins).commands()
        raise InvalidInput(
            f"{asked.command} has no metrics, so --output prometheus has no meaning for it",
            hint=f"these have: {', '.join(name for name, command in commands.items() if command.metrics)}",
            code="output.no_metrics",
        )


def _print_answer(session: Session, finished: Finished, answer: Answer, command: Command) -> int:
    """Print the answer in the requested format, and return the exit status."""
    console = session.console
    try:
        if console.mode is OutputMode.HUMAN and answer.to_stderr:
            console.note(answer.human(answer.data, console.paint_notes))
        elif console.mode is OutputMode.HUMAN:
            console.answer(answer.human(answer.data, console.paint))
        elif console.mode is OutputMode.PROMETHEUS:
            console.answer(import_target(command.metrics)(answer.data))
        else:
            print_envelope(console, finished.answer())
    except BrokenPipeError:
        # the reader has closed the pipe; redirect it, or the interpreter prints an error at exit
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return answer.exit_code or ExitCode.FAILED
    return answer.exit_code


def _print_failure(session: Session, error: HastewardError) -> None:
    """Print the error of a run, and its step unless the hint names that."""
    step = session.journal.step.text
    if step not in error.hint:
        session.journal.show_failed_step(session.command, step)
    _print_error(session.console, error)


def report_early_error(error: Exception, arguments: Sequence[str]) -> int:
    """Print an error from before the settings were known, in the format that the arguments ask for."""
    failure = as_hasteward_error(error)
    if failure.code in {"usage", "config.unknown_key"}:
        if off := switched_off():
            failure.message += f" ({DISABLE_VARIABLE} has switched off {', '.join(sorted(off))})"
        if failure.code == "config.unknown_key" and (absent := absent_groups()):
            failure.message += f" (hasteward is installed without {', '.join(sorted(absent))})"
    mode = OutputMode.HUMAN
    wanted = _peek_option(arguments, "--output", "HASTEWARD_OUTPUT")
    if wanted in set(OutputMode):
        mode = OutputMode(wanted)
    verbose = not {"-v", "--verbose"}.isdisjoint(arguments)
    log = None
    if _peek_option(arguments, "--log-format", "HASTEWARD_LOG_FORMAT") == "json":
        log = Log({"command": _command_name(arguments), "run": ""}, SystemClock().now)
    console = Console(mode, color=not os.environ.get("NO_COLOR"), verbose=verbose, log=log)
    hide_environment(console)
    answer = _early_envelope(arguments, failure)
    status = write_summary(answer, console)
    if mode.has_envelope:
        print_envelope(console, answer)
    _print_error(console, failure)
    return status


def _peek_option(arguments: Sequence[str], flag: str, variable: str) -> str:
    """Return the value of `flag` in unparsed arguments, else the value of the environment `variable`."""
    for word, following in itertools.pairwise([*arguments, ""]):
        if word == flag:
            return following
        if word.startswith(f"{flag}="):
            return word.partition("=")[2]
    return os.environ.get(variable, "")


def _command_name(arguments: Sequence[str]) -> str:
    """Return the built-in command in the arguments, or "". Unknown words are not used: they may be secret."""
    words = " ".join(arguments).split()
    return next((spec.name for spec in built_in().commands if set(spec.name.split()) <= set(words)), "")


def _print_error(console: Console, error: HastewardError) -> None:
    """Print an error with its hint. ``--verbose`` adds its code, and an internal error's traceback."""
    cause = error.__cause__
    if error.code == "internal" and console.verbose and cause:
        console.note("".join(traceback.format_exception(cause)).splitlines())
    if console.verbose and not console.structured:
        console.note(f"error code: {error.code}")
    console.error(error.message, error.hint)


def _early_envelope(arguments: Sequence[str], error: HastewardError) -> Envelope:
    """Build the JSON envelope for an error that occurred before the run began."""
    return envelope(
        command=_command_name(arguments),
        run="",
        exit_code=error.exit_code,
        begun=SystemClock().now(),
        duration_ms=0,
        warnings=(),
        error=error,
        data=None,
    )
