"""Choose what a run does: all jobs, those that are due, or those that have failed."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from functools import partial

from hasteward.app.state import unwritable
from hasteward.builtin.hosts.jobs.history import JobHistory, next_time
from hasteward.builtin.hosts.jobs.locks import JobLocks
from hasteward.builtin.hosts.jobs.parts import job_parts, remind, standing
from hasteward.builtin.hosts.jobs.request import JobsRequest, Shared
from hasteward.builtin.hosts.jobs.tables import Jobs, PlannedJob
from hasteward.builtin.hosts.jobs.text import jobs
from hasteward.cli.command import Work
from hasteward.cli.inputs import Inputs
from hasteward.domain.errors import HastewardError, InvalidInput, Refused

#: who has asked for a run that was due
SCHEDULE = "schedule"


def work(inputs: Inputs) -> Work:
    """The work of ``hasteward run``. If nothing is due or has failed, no run begins: no hook, no ping."""
    chosen, run = inputs.settings, inputs.execution
    by_schedule, only = chosen.flag("due"), [*chosen.items("only"), *inputs.words("name")]
    run.asked_by = SCHEDULE if by_schedule else ""
    try:
        file = Jobs(inputs)
        planned = file.planned(only)
        if by_schedule and chosen.flag("failed"):
            raise InvalidInput(
                "--due and --failed exclude each other", hint="leave one of them out", code="setting.conflict"
            )
        if by_schedule:
            locks = JobLocks(run.world.host(), file.path)
            planned = due(planned, run.begun)
            # the hooks of this run could take away what the other one works with
            planned = [] if planned and any(map(locks.taken, file.names)) else planned
        elif chosen.flag("failed"):
            planned = [one for one in planned if (last := JobHistory(one.key).last()) and last.failures]
    except HastewardError:
        run.begin()  # so that the error hook and the messages tell of a wrong file
        raise
    if by_schedule and not planned:
        remind(inputs, file)
    return work_on(inputs, file, planned, by_schedule=by_schedule)


def due(planned: Sequence[PlannedJob], now: datetime) -> list[PlannedJob]:
    """Those whose time has come. Raises DependencyError if they would stay due however often they ran."""
    found = []
    for one in planned:
        history = JobHistory(one.key)
        if (time := next_time(one.job.schedule, history.last(), now)) and time <= now:
            if not os.access(folder := history.file.path().parent, os.W_OK):
                raise unwritable(folder, PermissionError(0, "Permission denied"))
            found.append(one)
    return found


def work_on(
    inputs: Inputs,
    file: Jobs,
    planned: Sequence[PlannedJob],
    *,
    by_schedule: bool,
    shared: Shared | None = None,
) -> Work:
    """Begin the run of `inputs`, unless nothing is planned, and make its requests."""
    chosen, run = inputs.settings, inputs.execution
    try:
        if planned:
            run.begin()
    except HastewardError as error:
        # a failure of each job, so that the next try is not at once
        for one in planned if by_schedule and not run.dry_run else ():
            with suppress(HastewardError):
                code = "hook.refused" if isinstance(error, Refused) else error.code
                JobHistory(one.key).add(
                    one.job.command,
                    error.exit_code,
                    code,
                    begun=run.begun,
                    ended=run.begun,
                    message=run.recorder.clean(error.message),
                    hint=run.recorder.clean(error.hint),
                )
        raise
    entries = [file.entry(one, inputs, by_schedule=by_schedule) for one in planned]
    run.parts_within = partial(job_parts, inputs, file, list(zip(planned, entries, strict=True)))
    run.standing = partial(standing, file)
    parallel = chosen.integer("parallel") or 1
    request = JobsRequest([one.job for one in entries], file.path, parallel, chosen.flag("verbose"), shared)
    return Work(request, jobs(entries, quiet=chosen.flag("quiet")))
