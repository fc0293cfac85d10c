"""Check whether an installed timer starts the jobs, for ``timer status`` and ``get status``."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.suggestion import Hint, Placeholder, Suggestion
from hasteward_hosts.alarm.folder import DEATHS, Alarm
from hasteward_hosts.jobs.state.locks import JobLocks
from hasteward_hosts.timer.schedulers import Systemd, SystemScheduler, schedulers
from hasteward_hosts.timer.units import TimerCall, installed_call
from hasteward_monitoring.scheduling.evidence import Evidence, Obstacle, Remark

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs
    from hasteward_monitoring.listings import RepositoryContents

#: after these the timer is alive: a job has failed, a hook has refused, or somebody has stopped the run
_ALIVE = frozenset({ExitCode.OK, ExitCode.PARTIAL, ExitCode.REFUSED, ExitCode.INTERRUPTED})
_WAYS_TO_NOTIFY = ("notify", "ping_url", "backup_ping_url", "notice_url", "error_hook")
#: what the alarm has found, and the next command
_PROBLEMS = {
    "broken": ("the timer's last run has failed before any job", Suggestion("run", due=True, dry_run=True)),
    "stuck": ("a job has been running for a day, so no other starts", Suggestion("get runs")),
    "killed": ("a run of the timer was killed", Suggestion("run", failed=True)),
}


def timer_evidence(inputs: Inputs, listings: Iterable[RepositoryContents] = ()) -> Iterator[Evidence]:
    """Yield the problems of the timer that runs this configuration file, for ``get status``.

    If there is no such timer, report jobs that nothing has ever started. The repositories' `listings` can
    show that something else starts them. A timer whose file is gone is reported whichever file is used.
    """
    file = inputs.settings.file
    has_timer = False
    for scheduler in schedulers(inputs.environment()):
        with suppress(HastewardError):  # as for a user who may not use cron
            call = installed_call(scheduler.installed().values())
            if call is None:
                continue
            if _is_gone(call.config):
                text = f"the timer's configuration file {call.config} does not exist"
                yield _unusable_file("config.missing", text, Suggestion("timer status"))
                continue
            if file.path is None:
                continue
            if os.path.realpath(call.config) != os.path.realpath(file.path):
                _warn_of_other_file(inputs, call)
                continue
            has_timer = True
            problem = problem_of(scheduler, call, with_jobs=False)
            if problem and file.tables.get("jobs"):
                text = problem[0]
                command = Suggestion("timer status")
                summary = DEATHS.get(_recorded_failure(call), "timer does not work")
                yield Evidence("", (Obstacle("timer", "timer.dead", summary, text, command),))
            elif file.tables.get("jobs"):
                yield from _working_timer_evidence(inputs, scheduler, call)
            yield from _log_timer_evidence(inputs, scheduler, call)
    if file.tables.get("jobs") and not has_timer:
        from hasteward_hosts.timer.unstarted_jobs import unstarted_evidence

        is_served = file.path is not None and _is_served(inputs, file.path)
        yield from unstarted_evidence(inputs, listings, is_served=is_served)
    if file.path and not file.tables.get("jobs") and (has_timer or _is_served(inputs, file.path)):
        scheduler_name = "the timer" if has_timer else "serve --local"
        text = f"{file.path} has no jobs, but {scheduler_name} runs it"
        yield _unusable_file("config.no_jobs", text, Suggestion("config show"))


def _working_timer_evidence(
    inputs: Inputs, scheduler: SystemScheduler, call: TimerCall
) -> Iterator[Evidence]:
    """Report that the timer is about to start new jobs, and that it can notify nobody."""
    from hasteward_hosts.timer.unstarted_jobs import first_start_evidence

    yield from first_start_evidence(inputs, [*scheduler.installed(), call.alarm], call.config)
    # The timer gets no variables of this shell, so only the file counts.
    if not any(map(inputs.settings.file.values.get, _WAYS_TO_NOTIFY)) and not _has_own_alerts(inputs):
        text = "nobody is notified if one of the timer's jobs fails"
        hint = Hint("to get an email: ", Suggestion("config init", mail_to=Placeholder("ADDRESS")))
        yield Evidence("", (Remark("timer.silent", "no notifications", text, hint),))


def _has_own_alerts(inputs: Inputs) -> bool:
    """Return whether a table of the file, such as a job's, has a way to notify somebody."""
    groups = (tables for tables in inputs.settings.file.tables.values() if isinstance(tables, dict))
    tables = (table for group in groups for table in group.values() if isinstance(table, dict))
    return any(table.get(key) for table in tables for key in _WAYS_TO_NOTIFY)


def _log_timer_evidence(inputs: Inputs, scheduler: SystemScheduler, call: TimerCall) -> Iterator[Evidence]:
    """Report a log job that was added after the timer was installed.

    The timer starts that job too. But unlike cron, systemd does not while another job runs.
    """
    if call.for_logs or not isinstance(scheduler, Systemd) or not inputs.settings.file.tables.get("jobs"):
        return
    from hasteward_hosts.jobs.config.tables import Jobs

    if any(planned.job.saves_logs and planned.job.schedule for planned in Jobs(inputs).planned()):
        text = "the timer was installed without a log job, so no logs are saved while another job runs"
        command = command_for(Suggestion("timer install"), call)
        yield Evidence("", (Obstacle("timer", "timer.outdated", "logs have no timer", text, command),))


def _is_gone(path: str) -> bool:
    """Return whether the file is known not to exist. A file that this user cannot see may be there."""
    try:
        Path(path).stat()
    except OSError as error:
        return isinstance(error, FileNotFoundError)
    return False


def _is_served(inputs: Inputs, file: Path) -> bool:
    """Return whether ``serve --local`` is known to run the configuration `file`."""
    with suppress(HastewardError):
        return JobLocks(inputs.execution.world.host(), os.path.realpath(file)).is_served()
    return False


def _unusable_file(code: str, text: str, command: str) -> Evidence:
    """Return the evidence that a scheduler finds no jobs in its configuration file."""
    return Evidence("", (Obstacle("configuration", code, DEATHS["broken"], text, command),))


def _warn_of_other_file(inputs: Inputs, call: TimerCall) -> None:
    """Warn that the timer runs another configuration file than the one found by default.

    A user who names no file would take the status for that of the timer's jobs.
    """
    file = inputs.settings.file
    # `file.hidden` is the machine's file if the user's own file hides it; that has its own warning
    if not inputs.settings.text("config") and call.config != str(file.hidden):
        text = Hint(
            f"{file.path} is used, but the timer runs another file: ",
            command_for(Suggestion("get status"), call),
        )
        inputs.execution.warn("config.hidden", text)


def problem_of(
    scheduler: SystemScheduler, call: TimerCall | None, *, with_jobs: bool
) -> tuple[str, str] | None:
    """Return what is wrong with an installed timer, and the remedy; None if it works.

    `call` is None if hasteward has not written the timer. With `with_jobs`, a unit that has failed only
    because a job did counts too.
    """
    if call and not os.access(call.argv[0], os.X_OK):
        return f"the timer's program {call.argv[0]} is gone", command_for(Suggestion("timer install"), call)
    if call and _is_gone(call.config):
        remedy = Hint("put it back; or, if the jobs have ended on purpose: ", Suggestion("timer remove"))
        return f"the timer's configuration file {call.config} does not exist", remedy
    if obstacle := scheduler.obstacle():
        return obstacle
    death = _recorded_failure(call)
    if call and death:
        text, command = _PROBLEMS[death]
        return text, command_for(command, call)
    failure = scheduler.failure()
    if failure and (with_jobs or failure.status not in _ALIVE):
        return failure.text, failure.log
    return None


def _recorded_failure(call: TimerCall | None) -> str:
    """Return the failure that the timer's alarm script has recorded: a key of `DEATHS`, or ""."""
    return Alarm(Path(call.alarm).parent).recorded_failure() if call and call.alarm else ""


def command_for(command: Suggestion, call: TimerCall) -> Suggestion:
    """Return the command with the timer's configuration file, for a hint."""
    return command.with_flags(config=call.config)
