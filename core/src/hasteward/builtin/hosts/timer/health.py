"""Whether an installed timer starts the jobs, for ``timer status`` and for the verdict."""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward.builtin.hosts.alarm.folder import DEATHS, Alarm
from hasteward.builtin.hosts.timer.schedulers import SystemScheduler, schedulers
from hasteward.builtin.hosts.timer.units import Call, installed_call
from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.scheduling.evidence import Evidence, Obstacle

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

#: after these the timer is alive: a job has failed, a hook has refused, or somebody has stopped the run
_ALIVE = frozenset({ExitCode.OK, ExitCode.PARTIAL, ExitCode.REFUSED, ExitCode.INTERRUPTED})
#: what the alarm has found, and the next command
_PROBLEMS = {
    "broken": ("the timer's last run has failed before any job", "run --due --dry-run"),
    "stuck": ("a job has been running for a day, so no other starts", "get runs"),
    "killed": ("a run of the timer was killed", "run --failed"),
}


def timer_evidence(inputs: Inputs) -> Iterator[Evidence]:
    """Of this user's timer, if it is for this configuration file."""
    file = inputs.settings.file.path
    for scheduler in schedulers(inputs.environment()) if file else ():
        with suppress(HastewardError):  # as for a user who may not use cron
            call = installed_call(scheduler.installed().values())
            is_for_file = call and os.path.realpath(call.config) == os.path.realpath(str(file))
            if is_for_file and (problem := problem_of(scheduler, call, with_jobs=False)):
                text, command = problem[0], "hasteward timer status"
                summary = DEATHS.get(_death(call), "timer does not work")
                yield Evidence("", (Obstacle("timer", "timer.dead", summary, text, command),))


def problem_of(scheduler: SystemScheduler, call: Call | None, *, with_jobs: bool) -> tuple[str, str] | None:
    """What is wrong with an installed timer, and the remedy. `call` is None if it is not ours.
    `with_jobs` counts a unit that has failed only because a job did.
    """
    if call and not os.access(call.argv[0], os.X_OK):
        return f"the timer's program {call.argv[0]} is gone", command_for("timer install", call)
    if obstacle := scheduler.obstacle():
        return obstacle
    if call and (death := _death(call)):
        text, words = _PROBLEMS[death]
        return text, command_for(words, call)
    if (failure := scheduler.failure()) and (with_jobs or failure.status not in _ALIVE):
        return failure.text, failure.log
    return None


def _death(call: Call | None) -> str:
    return Alarm(Path(call.alarm).parent).death() if call and call.alarm else ""


def command_for(words: str, call: Call) -> str:
    """A command with the timer's configuration file."""
    return f"hasteward {words} --config {shlex.quote(call.config)}"
