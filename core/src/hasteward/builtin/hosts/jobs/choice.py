"""Choose what a run does: all jobs, those that are due, or those that have failed."""

from __future__ import annotations

import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from datetime import datetime
from functools import partial

from hasteward.app.execution import Execution
from hasteward.app.state import unwritable
from hasteward.builtin.hosts.jobs.alarm import alarm_of, update_alarm
from hasteward.builtin.hosts.jobs.history import KILLED, JobAttempt, JobHistory, next_time
from hasteward.builtin.hosts.jobs.locks import JobLocks
from hasteward.builtin.hosts.jobs.parts import host_parts, job_parts, remind, standing
from hasteward.builtin.hosts.jobs.request import JobsRequest, Shared
from hasteward.builtin.hosts.jobs.scope import FormerClusters
from hasteward.builtin.hosts.jobs.skipping import has_taken_over
from hasteward.builtin.hosts.jobs.tables import Jobs, PlannedJob
from hasteward.builtin.hosts.jobs.text import jobs
from hasteward.cli.command import Work
from hasteward.cli.inputs import Inputs
from hasteward.config.resolve import Settings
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
        if not file.names:
            # the run fails below, and its message also says which backups have stopped
            run.status_parts = partial(host_parts, inputs, file, is_idle=True)
            run.standing = partial(standing, file)
        planned = file.planned(only)
        if by_schedule and chosen.flag("failed"):
            raise InvalidInput(
                "--due and --failed exclude each other", hint="leave one of them out", code="setting.conflict"
            )
        if not only and (alarm := alarm_of(chosen)):
            update_alarm(alarm, chosen, planned)
        locks = JobLocks(run.world.host(), file.path)
        if by_schedule:
            planned = due(planned, run.begun, dry_run=run.dry_run, run=run)
            # the hooks of this run could take away what the other one works with
            planned = [] if planned and any(map(locks.taken, file.names)) else planned
        elif chosen.flag("failed"):
            planned = [one for one in planned if (last := JobHistory(one.key).last()) and last.failures]
        if planned and not (by_schedule or run.dry_run):
            _require_any_free(inputs, locks, planned)
    except HastewardError:
        _begin(inputs)  # so that the error hook and the messages tell of a wrong file
        raise
    if by_schedule and not planned:
        remind(inputs, file)
    return work_on(inputs, file, planned, by_schedule=by_schedule)


def _begin(inputs: Inputs) -> None:
    inputs.execution.begin()
    if alarm := alarm_of(inputs.settings):
        alarm.set_observed()


def _require_any_free(inputs: Inputs, locks: JobLocks, planned: Sequence[PlannedJob]) -> None:
    """Raise Refused if another run has all these jobs. What its `pre_hook` has prepared is left alone."""
    refusals = [locks.refusal(name) for name in dict.fromkeys(entry.job.name for entry in planned)]
    if refusals[0] and all(refusals):
        run, given = inputs.execution, inputs.settings
        values = (
            replace(value, value=()) if value.setting.name == "pre_hook" else value for value in given.all()
        )
        run.world = replace(run.world, settings=Settings(values, given.file))
        raise refusals[0]


def due(
    planned: Sequence[PlannedJob], now: datetime, *, dry_run: bool = False, run: Execution | None = None
) -> list[PlannedJob]:
    """Those whose time has come. Raises DependencyError if they would stay due however often they ran.

    Those that were killed again take turns at the end, so that they take no other job with them.
    With a `run` to ask the servers, a promoted member also makes up for the backups that it has skipped.
    """
    found, dying = [], []
    for entry in planned:
        history = JobHistory(entry.key)
        if not dry_run:
            history.record_death(now)
        last = history.last()
        time = next_time(entry.job.schedule, last, now)
        if time and (time <= now or _is_owed(entry, last, run)):
            if not os.access(folder := history.file.path().parent, os.W_OK):
                raise unwritable(folder, PermissionError(0, "Permission denied"))
            if last and last.error == KILLED and last.failures > 1:
                dying.append((last.begun, entry))
            else:
                found.append(entry)
    return [*found, min(dying, key=lambda death: death[0])[1]] if dying else found


def _is_owed(entry: PlannedJob, last: JobAttempt | None, run: Execution | None) -> bool:
    """Around a failover every member may skip a backup, so the new primary does not wait for the next."""
    if run is None or last is None or not last.skipped:
        return False
    return entry.job.command == "backup" and has_taken_over(entry.settings, run)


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
    run.jobs = tuple(dict.fromkeys((entry.job.name, entry.job.command) for entry in planned))
    run.clusters = tuple(dict.fromkeys(name for entry in planned for name in file.full_names(entry)))
    FormerClusters(file.path, dry_run=run.dry_run).remember(run.clusters)
    try:
        if planned:
            _begin(inputs)
    except KeyboardInterrupt:
        for entry in planned:
            JobHistory(entry.key).record_cancellation(entry.job.command, run)
        raise
    except HastewardError as error:
        if not isinstance(error, Refused) and alarm_of(chosen):
            raise  # no observer has heard of it, and the alarm would take an idle run for its end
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
    run.status_parts = partial(host_parts, inputs, file, is_idle=False)
    parallel, verbose = chosen.integer("parallel") or 1, chosen.flag("verbose")
    request = JobsRequest(
        [one.job for one in entries], file.path, parallel, verbose, shared, alarm_of(chosen)
    )
    return Work(request, jobs(entries, quiet=chosen.flag("quiet")))
