"""Run a command, and print its answer or error in the requested format."""

from __future__ import annotations

import itertools
import os
import sys
import traceback
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import TYPE_CHECKING, Any

from hasteward.cli.summary import summarized
from hasteward.domain.errors import ExitCode, HastewardError, InvalidInput

if TYPE_CHECKING:
    from hasteward.app.execution import Finished
    from hasteward.app.results import Envelope
    from hasteward.app.world import World
    from hasteward.cli.parser import Invocation
    from hasteward.cli.render.console import Console
    from hasteward.cli.session import Session
    from hasteward.cli.verb import Answer


def run(asked: Invocation, world: World | None, environ: Mapping[str, str]) -> int:
    """Run the command. Until there is a session, errors are raised to `main`; later ones are printed here."""
    from hasteward.cli.session import Session
    from hasteward.cli.suggested import completed, repeated
    from hasteward.cli.verb import settings_of
    from hasteward.config.resolve import resolve

    typed = settings = resolve(settings_of(asked.verb), asked.given, environ, asked.known, asked.engines)
    if settings.file.tables:
        from hasteward.cli.repositories import with_repository

        settings = with_repository(typed)
    session = Session(asked.command, settings, arguments=asked.arguments, world=world)
    session.console.complete = partial(completed, typed, confirm=not session.console.interactive)
    answers: list[Answer] = []

    def act() -> tuple[Any, ExitCode]:
        answers.append(_act(asked, session))
        return answers[0].data, answers[0].exit_code

    finished = session.execution.carry_out(act)
    told = summarized(finished.answer(), session.console)
    if finished.error is None:
        return _deliver(session, finished, answers[0], asked.verb.metrics) or told
    words = [word for one in asked.arguments.values() for word in one]
    _fail(session, finished, finished.error, partial(repeated, [*asked.command.split(), *words], typed))
    return told


def _act(asked: Invocation, session: Session) -> Answer:
    from hasteward.cli.missing import require_all

    _require_metrics(asked, session)
    require_all(asked.verb, session)
    if report := session.settings.text("report"):
        session.execution.report_to(report)
    if asked.verb.observed:
        session.execution.begin()
    return asked.verb.run(session)


def _require_metrics(asked: Invocation, session: Session) -> None:
    """Refuse ``--output prometheus`` before the run, if the command has no metrics."""
    from hasteward.cli.render.console import Mode
    from hasteward.cli.verb import VERBS, load_verb

    if session.console.mode is Mode.PROMETHEUS and not asked.verb.metrics:
        able = ", ".join(name for name in VERBS if load_verb(name).metrics)
        raise InvalidInput(
            f"{asked.command} has no metrics, so --output prometheus has no meaning for it",
            hint=f"these have: {able}",
            code="output.no_metrics",
        )


def _deliver(session: Session, finished: Finished, answer: Answer, metrics: str) -> int:
    from hasteward.cli.render.console import Mode

    console = session.console
    try:
        if console.mode is Mode.HUMAN and answer.to_stderr:
            console.note(answer.human(answer.data, console.paint_notes))
        elif console.mode is Mode.HUMAN:
            console.answer(answer.human(answer.data, console.paint))
        elif console.mode is Mode.PROMETHEUS:
            from pkgutil import resolve_name

            console.answer(resolve_name(metrics)(answer.data))
        else:
            _print(session, finished)
    except BrokenPipeError:
        # the reader has closed the pipe; redirect it, or the interpreter prints an error at exit
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return answer.exit_code or ExitCode.FAILED
    return answer.exit_code


def _fail(
    session: Session, finished: Finished, error: HastewardError, again_with: Callable[[str], str]
) -> None:
    if session.console.mode.has_envelope:
        _print(session, finished)
    if error.code == "gate.yes" and (again := again_with("--yes")):
        error.hint = f"{error.hint}: {again}"
    _say(session.console, error)


def _print(session: Session, finished: Finished) -> None:
    from hasteward.cli.render.envelope import print_envelope

    print_envelope(session.console, session.execution.envelope(finished))


def failed(error: Exception, arguments: Sequence[str]) -> int:
    """Print an error from before the settings were known, in the format that the arguments ask for."""
    from hasteward.app.report import known
    from hasteward.cli.render.console import Console, Log, Mode
    from hasteward.cli.session import hide_environment

    told = known(error)
    mode = Mode.HUMAN
    wanted = _peek(arguments, "--output", "HASTEWARD_OUTPUT")
    if wanted in set(Mode):
        mode = Mode(wanted)
    verbose = not {"-v", "--verbose"}.isdisjoint(arguments)
    log = None
    if _peek(arguments, "--log-format", "HASTEWARD_LOG_FORMAT") == "json":
        from hasteward.adapters.system import SystemClock

        log = Log({"command": _command(arguments), "run": ""}, SystemClock().now)
    console = Console(mode, color=not os.environ.get("NO_COLOR"), verbose=verbose, log=log)
    hide_environment(console)
    made = _early_envelope(arguments, told)
    status = summarized(made, console)
    if mode.has_envelope:
        from hasteward.cli.render.envelope import print_envelope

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
    from hasteward.cli.verb import VERBS

    words = " ".join(arguments).split()
    return next((verb for verb in VERBS if set(verb.split()) <= set(words)), "")


def _say(console: Console, error: HastewardError) -> None:
    hint = error.hint
    if error.code == "internal" and console.verbose and (cause := error.__cause__):
        console.note("".join(traceback.format_exception(cause)).splitlines())
        hint = "report this"
    console.error(error.message, hint)


def _early_envelope(arguments: Sequence[str], error: HastewardError) -> Envelope:
    from hasteward.adapters.system import SystemClock
    from hasteward.app.report import envelope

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
