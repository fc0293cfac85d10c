"""Run the hook programs that the configuration names: before a run, after it, and after an error."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from hasteward.adapters.programs import run_program
from hasteward.adapters.secrets import Secrets
from hasteward.domain.errors import ExitCode, Refused, RunFailed
from hasteward.domain.hosts.command_secrets import masked_text, secrets_in
from hasteward.domain.run import RunInfo, RunOutcome
from hasteward.hookspecs import ObserverHooks, hookimpl

#: the variables that are passed on; none of them holds a secret
_INHERITED_VARIABLES = ("PATH", "HOME", "USER", "LOGNAME", "SHELL", "LANG", "LC_ALL", "TZ", "TMPDIR")
#: set for every program, so that a hasteward which it starts runs no hooks
MARK = "HASTEWARD_HOOK"
_SHOWN_LINES = 20
#: how much of a failed program's last output is quoted in the error, and so in notifications and the log
_QUOTED_CHARACTERS = 800


class HookStage(StrEnum):
    """When the program runs."""

    PRE = "pre"
    ERROR = "error"
    POST = "post"


def environment(
    moment: HookStage, run: RunInfo, outcome: RunOutcome | None, environ: Mapping[str, str]
) -> dict[str, str]:
    """Build the environment of a hook program: a few inherited variables, and a description of the run."""
    facts = {
        MARK: moment.value,
        "HASTEWARD_RUN_ID": run.id,
        "HASTEWARD_VERB": run.verb,
        "HASTEWARD_ENGINE": run.engine,
        "HASTEWARD_NAMESPACE": run.namespace,
        "HASTEWARD_CLUSTER": run.cluster,
    }
    if outcome is not None:
        facts |= {"HASTEWARD_STATUS": str(int(outcome.status)), "HASTEWARD_ERROR": outcome.error}
    return {name: environ[name] for name in _INHERITED_VARIABLES if name in environ} | facts


@dataclass(frozen=True, slots=True)
class HookPrograms(ObserverHooks):
    """An observer that runs the hook programs of a run, or of one `job`.

    They run only for the commands in `verbs`, each for at most `seconds`. `detail` logs their output.
    """

    whole_runs_only = True
    # A `pre` program that cannot be killed, as on a mount that hangs, has not succeeded.
    must_approve = True
    programs: Mapping[HookStage, tuple[str, ...]]
    verbs: Collection[str]
    seconds: float
    environ: Mapping[str, str]
    detail: Callable[[str], None]
    job: str = ""

    @property
    def patience(self) -> float:
        """The seconds to wait for this observer: enough for the error and the post hook to time out."""
        return 2 * self.seconds + 5

    @hookimpl
    def before_run(self, run: RunInfo) -> None:
        """Run the `pre` program. If it fails, the run is refused."""
        failure = self._run(HookStage.PRE, run, None)
        if failure:
            raise Refused(
                f"{failure}, so the {'job' if self.job else 'run'} was not started",
                hint="fix what makes pre_hook fail, and run this again",
                code="hook.refused",
            )

    @hookimpl
    def run_finished(self, run: RunInfo, outcome: RunOutcome) -> None:
        """Run the `error` program if the run failed, then the `post` program, which may clean up."""
        problems = []
        if outcome.status != ExitCode.OK:
            problems.append(self._run(HookStage.ERROR, run, outcome))
        # If another run has locked the jobs, skip `post`: it could unmount what that run still uses.
        # That run calls `post` itself when it ends.
        is_locked_out = (run.verb, outcome.status, outcome.error) == ("run", ExitCode.REFUSED, "lock.held")
        if not is_locked_out:
            problems.append(self._run(HookStage.POST, run, outcome))
        message = "; ".join(problem for problem in problems if problem)
        if message:
            raise RunFailed(message)

    def _run(self, moment: HookStage, run: RunInfo, outcome: RunOutcome | None) -> str:
        """Run the program for this moment, if any. Returns the reason if it failed, otherwise ""."""
        argv = self.programs.get(moment)
        if not argv or run.dry_run or run.verb not in self.verbs:
            return ""
        report = outcome.report.encode() if outcome else b""
        variables = environment(moment, run, outcome, self.environ)
        if self.job:
            variables["HASTEWARD_JOB"] = self.job
        name = f"the {moment} hook {masked_text(argv[0])!r}"
        return run_hook(name, argv, variables, self.detail, seconds=self.seconds, stdin=report)


def run_hook(
    name: str,
    argv: Sequence[str],
    variables: Mapping[str, str],
    detail: Callable[[str], None],
    *,
    seconds: float,
    stdin: bytes = b"",
    chatty: bool = False,
) -> str:
    """Run a hook program. Return "" if it succeeded, otherwise the reason with the end of its output.

    `name` is what messages call the program, and `detail` logs the last lines of its output. The program is
    killed after `seconds`, and also if it prints too much, unless it is declared `chatty`.
    """
    try:
        done = run_program(argv, variables, seconds=seconds, stdin=stdin, with_stderr=True, chatty=chatty)
    except OSError as error:
        return f"{name} cannot be started: {error.strerror}"
    except ValueError:
        return f"{name} cannot be started: its command contains a NUL character"
    detail(f"{name} {done.ending}")
    hide_secrets = Secrets(secrets_in(argv))
    output = hide_secrets(done.output.decode("utf-8", "replace"))
    lines = output.splitlines()[-_SHOWN_LINES:]
    for line in lines:
        detail(f"  {line}")
    if done.status == 0:
        return ""
    quoted = _in_one_line(lines)
    return f"{name} {done.ending} (output: {quoted})" if quoted else f"{name} {done.ending}"


def _in_one_line(lines: Sequence[str]) -> str:
    """Join a program's output into one line for an error message. Of long output, only the end is kept."""
    text = " | ".join(" ".join(line.split()) for line in lines if line.strip())
    if len(text) <= _QUOTED_CHARACTERS:
        return text
    # cut between words: half of a secret would no longer be recognized and hidden
    return "… " + text[-_QUOTED_CHARACTERS:].partition(" ")[2]
