"""Choose what a run does: all jobs, those that are due, or those that have failed."""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import replace
from datetime import datetime
from functools import partial

from hasteward.app.execution import Execution
from hasteward.app.state import unwritable
from hasteward.cli.command import Verbosity, Work
from hasteward.cli.inputs import Inputs
from hasteward.cli.shared.output import is_quiet, is_verbose
from hasteward.config.resolve import Settings
from hasteward.domain.errors import HastewardError, InvalidInput, Refused
from hasteward_hosts.jobs.config.skip_rules import has_taken_over
from hasteward_hosts.jobs.config.tables import Jobs, PlannedJob
from hasteward_hosts.jobs.reporting.alarm import alarm_of, update_alarm
from hasteward_hosts.jobs.reporting.configuration import blame_configuration
from hasteward_hosts.jobs.reporting.run_parts import (
    host_parts,
    job_parts,
    notify_of_logs,
    remind,
    standing_keys,
)
from hasteward_hosts.jobs.request import BesideTests, JobsRequest, Shared
from hasteward_hosts.jobs.sessions import SCHEDULE, carry_out
from hasteward_hosts.jobs.state.former_clusters import FormerClusters
from hasteward_hosts.jobs.state.history import KILLED, JobAttempt, JobHistory, next_time
from hasteward_hosts.jobs.state.locks import JobLocks
from hasteward_hosts.jobs.text import jobs_text


def work(inputs: Inputs) -> Work:
    """Select the jobs for ``hasteward run`` (all, named, due or failed), and return the work.

    If no job is selected, no run begins, so no hook runs and no ping is sent. The same holds if only logs
    are saved.
    """
    settings = inputs.settings
    run = inputs.execution
    by_schedule = settings.flag("due")
    only = [*settings.items("only"), *inputs.words("name")]
    run.asked_by = SCHEDULE if by_schedule else ""
    is_log_timer = settings.text("log_jobs") == "only"
    try:
        file, planned = _read_jobs(inputs, only)
        if by_schedule and settings.flag("failed"):
            raise InvalidInput(
                "--due and --failed exclude each other", hint="leave one of them out", code="setting.conflict"
            )
        if not only and (alarm := alarm_of(settings)):
            update_alarm(alarm, settings, planned)
        locks = JobLocks(run.world.host(), file.path)
        planned = entries = _with_log_jobs(planned, settings.text("log_jobs"))
        if by_schedule:
            planned = select_due_jobs(planned, run.begun, dry_run=run.dry_run, run=run)
            if not only_saves_logs(planned):
                planned = _take_schedule(inputs, file, planned, entries, locks)
        elif settings.flag("failed"):
            planned = [entry for entry in planned if JobHistory(entry.key).has_failed()]
        if not (only_saves_logs(planned) or by_schedule or run.dry_run):
            _refuse_if_all_running(inputs, locks, planned)
    except HastewardError:
        if not is_log_timer:  # the other timer reports what is wrong with the file
            _begin(inputs)  # so that the error hook and the notifications report the error
        raise
    if by_schedule and only_saves_logs(planned) and not is_log_timer:
        remind(inputs, file)
    beside_tests = _beside_tests(inputs, file, planned, entries, locks) if by_schedule else None
    return work_on(inputs, file, planned, by_schedule=by_schedule, beside_tests=beside_tests)


def _beside_tests(
    inputs: Inputs, file: Jobs, due: Sequence[PlannedJob], entries: Sequence[PlannedJob], locks: JobLocks
) -> BesideTests | None:
    """Return what makes the backups among the timer's `entries` during a restore test, if one is `due`."""
    run = inputs.execution
    if run.dry_run or not run.world.child_processes or all(entry.job.command != "verify" for entry in due):
        return None
    from hasteward_hosts.jobs.beside_tests import BackupsBesideTests

    def run_due(backups: Sequence[PlannedJob], shared: Shared) -> None:
        if planned := select_due_jobs(backups, run.clock.now(), run=run):
            work = partial(work_on, file=file, planned=planned, by_schedule=True, shared=shared)
            carry_out(run, inputs.settings, work)

    return BackupsBesideTests(inputs, file, entries, locks, run_due)


def _with_log_jobs(planned: Sequence[PlannedJob], choice: str) -> list[PlannedJob]:
    """Return the jobs that the `choice` of ``--log-jobs`` leaves; all if it is ""."""
    return [entry for entry in planned if not choice or entry.job.saves_logs == (choice == "only")]


def only_saves_logs(planned: Iterable[PlannedJob]) -> bool:
    """Return whether all of the jobs, if there are any, save logs."""
    return all(entry.job.saves_logs for entry in planned)


def _read_jobs(inputs: Inputs, only: Sequence[str]) -> tuple[Jobs, list[PlannedJob]]:
    """Read the configuration file's jobs: those named in `only`, or all. Raises if the file is unusable."""
    try:
        file = Jobs(inputs)
        if not file.names:
            # Without jobs, `planned` raises. Let that notification also say which backups have stopped.
            inputs.execution.status_parts = partial(host_parts, inputs, file, is_idle=True)
            inputs.execution.standing = partial(standing_keys, file)
        planned = file.planned(only)
    except HastewardError:
        if not only:
            blame_configuration(inputs)
        raise
    return file, planned


def _begin(inputs: Inputs) -> None:
    """Begin the run, which starts its hooks and observers.

    The timer's alarm is a watchdog for runs that fail without notifying anybody. It is informed that the
    observers will report the end of this run, unless the file has lost or changed their addresses: an emptied
    file has no observers.
    """
    inputs.execution.begin()
    alarm = alarm_of(inputs.settings)
    if alarm and alarm.has_addresses_of(inputs.settings):
        alarm.set_observed()


def _take_schedule(
    inputs: Inputs, file: Jobs, due: Sequence[PlannedJob], entries: Sequence[PlannedJob], locks: JobLocks
) -> list[PlannedJob]:
    """Return the `due` jobs that may start, and lock the file's schedule for them until this run ends.

    While another run is active, only logs are saved, because our hooks could unmount what it still uses. If
    it has only restore tests of `entries`, backups start too.

    The locks of the jobs are not enough: a run takes them only after its `pre_hook`, so two timers that start
    together would both find them free.
    """
    run = inputs.execution
    logs = [entry for entry in due if entry.job.saves_logs]
    with ExitStack() as stack:
        try:
            if not run.dry_run:
                stack.enter_context(locks.schedule_held())
        except Refused:
            return logs
        taken = set(filter(locks.is_taken, file.names_without_logs))
        tests = [entry for entry in entries if entry.job.name in taken and entry.job.command == "verify"]
        if taken != {test.job.name for test in tests}:
            return logs
        run.held_locks.enter_context(stack.pop_all())
    return [entry for entry in due if all(file.runs_beside(test, entry, inputs.settings) for test in tests)]


def _refuse_if_all_running(inputs: Inputs, locks: JobLocks, planned: Sequence[PlannedJob]) -> None:
    """Raise Refused if every planned job is already locked by another process.

    The caller catches the error and still begins the run, so that the error hook and notifications report it.
    Beginning a run also starts its `pre_hook`, which could disturb the other process, for example by
    mounting its disk again. So that hook is removed before raising.
    """
    job_names = dict.fromkeys(entry.job.name for entry in planned if not entry.job.saves_logs)
    refusals = [locks.refusal(name) for name in job_names]
    if refusals[0] and all(refusals):
        run = inputs.execution
        run.world = replace(run.world, settings=_without_pre_hook(inputs.settings))
        raise refusals[0]


def _without_pre_hook(settings: Settings) -> Settings:
    """Return a copy of the settings in which `pre_hook` names no program."""
    values = (
        replace(value, value=()) if value.setting.name == "pre_hook" else value for value in settings.all()
    )
    return Settings(values, settings.file)


def select_due_jobs(
    planned: Sequence[PlannedJob], now: datetime, *, dry_run: bool = False, run: Execution | None = None
) -> list[PlannedJob]:
    """Return the jobs that are due, in the order in which to run them.

    A job whose process keeps getting killed may take the whole run down with it. So only one such job is
    selected, the one that has waited longest, and it runs last.

    If `run` is given, it is used to ask the servers for their role: a backup that this machine skipped as a
    standby is due as soon as it is the primary. Raises DependencyError if the history cannot be written,
    because the jobs would then stay due for ever.
    """
    due_jobs = []
    repeatedly_killed = []
    for entry in planned:
        history = JobHistory(entry.key)
        if not dry_run:
            history.record_death(now)
        last = history.last()
        due_at = next_time(entry.job.schedule, last, now)
        if due_at is None or (due_at > now and not _owes_skipped_backup(entry, last, run)):
            continue
        folder = history.file.path().parent
        if not os.access(folder, os.W_OK):
            raise unwritable(folder, PermissionError(0, "Permission denied"))
        if last and last.error == KILLED and last.failures > 1:
            repeatedly_killed.append((last.begun, entry))
        else:
            due_jobs.append(entry)
    due_jobs = _backups_before_tests(due_jobs)
    if repeatedly_killed:
        _begun, longest_waiting = min(repeatedly_killed, key=lambda death: death[0])
        due_jobs.append(longest_waiting)
    return due_jobs


def _backups_before_tests(planned: Sequence[PlannedJob]) -> list[PlannedJob]:
    """Return the jobs in their order, except that no restore test precedes a backup."""
    ordered: list[PlannedJob] = []
    for entry in planned:
        if entry.job.command == "backup":
            tests = [earlier for earlier in ordered if earlier.job.command == "verify"]
            ordered = [earlier for earlier in ordered if earlier.job.command != "verify"]
            ordered += [entry, *tests]
        else:
            ordered.append(entry)
    return ordered


def _owes_skipped_backup(entry: PlannedJob, last: JobAttempt | None, run: Execution | None) -> bool:
    """Return whether this machine skipped the last backup as a standby, and has been promoted since.

    Around a failover every member may skip a backup, so the new primary does not wait for the next one.
    Without a `run`, the server cannot be asked for its role, and the answer is False.
    """
    if run is None or last is None or not last.skipped:
        return False
    return entry.job.promise == "backup" and has_taken_over(entry.settings, run)


def _record_failed_start(planned: Sequence[PlannedJob], error: HastewardError, run: Execution) -> None:
    """Record a run that could not begin as a failure of each job, so that they are not retried at once."""
    code = "hook.refused" if isinstance(error, Refused) else error.code
    for entry in planned:
        if entry.job.saves_logs:
            continue  # it stays due, and its own run has no hooks
        with suppress(HastewardError):
            JobHistory(entry.key).add(
                entry.job.command,
                error.exit_code,
                code,
                begun=run.begun,
                ended=run.begun,
                message=run.recorder.clean(error.message),
                hint=run.recorder.clean(error.hint),
            )


def _record_cancellation(
    planned: Sequence[PlannedJob], earlier_attempts: Mapping[str, JobAttempt | None], run: Execution
) -> None:
    """If a person has cancelled the run, record that for each job that has not ended in it."""
    for entry in planned:
        history = JobHistory(entry.key)
        if history.last() == earlier_attempts[entry.key]:
            history.record_cancellation(entry.job.command, run)


def work_on(
    inputs: Inputs,
    file: Jobs,
    planned: Sequence[PlannedJob],
    *,
    by_schedule: bool,
    shared: Shared | None = None,
    beside_tests: BesideTests | None = None,
) -> Work:
    """Begin a run for the `planned` jobs, and return the work that carries them out.

    If nothing is planned, or only logs are saved, no run begins. So there is no hook, no ping and no record,
    which would come every few minutes. `by_schedule` says that the jobs were selected because they are due.
    `shared` is given by ``serve --local``, whose runs overlap.
    """
    settings = inputs.settings
    run = inputs.execution
    tables = (entry.job for entry in planned)
    run.jobs = tuple({job.name: job.promise if job.saves_logs else job.command for job in tables}.items())
    run.clusters = tuple(dict.fromkeys(name for entry in planned for name in file.full_names(entry)))
    is_observed = not only_saves_logs(planned)
    if is_observed:
        FormerClusters(file.path, dry_run=run.dry_run).remember(run.clusters)
    # The run can be cancelled as soon as it has begun, long before its first job starts.
    earlier_attempts = {entry.key: JobHistory(entry.key).last() for entry in planned}
    run.on_interruption = partial(_record_cancellation, planned, earlier_attempts, run)
    try:
        if is_observed:
            _begin(inputs)
    except HastewardError as error:
        if not isinstance(error, Refused) and alarm_of(settings):
            # No observer has reported this error, so the timer's alarm will. The jobs must stay due:
            # otherwise the next run would succeed with nothing to do, and look like a recovery.
            raise
        if by_schedule and not run.dry_run:
            _record_failed_start(planned, error, run)
        raise
    views = [file.make_runnable(entry, inputs, by_schedule=by_schedule) for entry in planned]
    # When the run ends, these callbacks supply the content of its notifications.
    jobs = list(zip(planned, views, strict=True))
    run.parts_within = partial(job_parts, inputs, file, jobs)
    run.standing = partial(standing_keys, file)
    run.status_parts = partial(host_parts, inputs, file, is_idle=False)
    parallel = settings.integer("parallel") or 1
    verbose = is_verbose(settings)
    notify = partial(notify_of_logs, inputs, file, jobs) if planned and not is_observed else None
    request = JobsRequest(
        [view.job for view in views],
        file.path,
        parallel,
        verbose,
        shared,
        alarm_of(settings),
        notify,
        beside_tests,
    )
    known_errors = {}
    for entry in planned:
        if by_schedule and entry.job.saves_logs and (last := earlier_attempts[entry.key]):
            known_errors[entry.key] = last.error
    text = jobs_text(views, quiet=is_quiet(settings), known_errors=known_errors)
    return Work(request, text, verbosity=Verbosity.BRIEF)
