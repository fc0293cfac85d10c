"""Check this host as ``get status`` does, so that the absence of notifications means that all is well.

The assessment is that of ``get status``. This module only decides which of its reasons are reported now.
"""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from dataclasses import astuple, replace
from datetime import timedelta
from typing import NamedTuple

from hasteward.app.execution import Execution
from hasteward.app.output.report import as_hasteward_error
from hasteward.cli.inputs import Inputs
from hasteward.cli.shared import BASIC
from hasteward.config.resolve import Settings, resolve_job
from hasteward.domain.run import RunPart
from hasteward.domain.snapshots.gaps import SAVED_WITH_GAP
from hasteward.domain.suggestion import Suggestion
from hasteward.ports.request import Confirmation
from hasteward_commands.inference.repositories import with_repository
from hasteward_commands.status.command import COMMAND as STATUS_COMMAND
from hasteward_commands.status.machine import LocalMachine
from hasteward_commands.status.reasons import ReasonData, reasons_of
from hasteward_commands.status.request import StatusRequest
from hasteward_commands.status.results import StatusData
from hasteward_commands.status.servers import SERVERS
from hasteward_hosts.alarm.folder import DEATHS, Alarm
from hasteward_hosts.jobs.config.tables import Jobs, PlannedJob
from hasteward_hosts.jobs.reporting.configuration import reload_evidence
from hasteward_hosts.jobs.reporting.status_parts import UNREAD, StatusParts
from hasteward_hosts.jobs.state.history import KILLED, JobHistory, next_time
from hasteward_hosts.jobs.state.watch_state import NEXT_START, WatchState, configuration_digest, watch_key
from hasteward_monitoring.hook_programs import HookStage
from hasteward_monitoring.scheduling.attention import RECOVERY, RECOVERY_UNREAD
from hasteward_monitoring.scheduling.evidence import Evidence, Obstacle
from hasteward_monitoring.scheduling.point_in_time import NO_POSITION
from hasteward_monitoring.scheduling.promise import TaskKind

#: how long a reason waits for a job that is running or due; a first backup may take many hours
_WAIT_FOR_JOBS = timedelta(days=1)
_FAILED = "status.failed"
_RECOVERY_SCOPE = "(recovery)"


class HostWatch:
    """One check for a configuration `file`, which has these `jobs`. `inputs` are those of a run."""

    def __init__(self, inputs: Inputs, file: Jobs, jobs: Sequence[PlannedJob]) -> None:
        """Prepare a status check of this host, on behalf of the run of `inputs`, which sends the result."""
        self._settings = inputs.settings
        self._path = file.path
        self._jobs = jobs
        self._reload_error = file.reload_error
        # a run of its own, whose warnings are not printed: cron would mail them every hour
        world = replace(inputs.execution.world, loaded=inputs.execution.plugins)
        self._run = Execution("get status", world, Confirmation())
        self._now = self._run.begun
        self._mask_secrets = inputs.execution.recorder.clean

    def parts(self) -> list[RunPart]:
        """Check the host's status, and return a notification part for each problem to report.

        A problem that a running or due job may fix is held back for up to a day. A final part lists the
        scopes (one for each repository) that were fully checked: earlier alarms in them are resolved unless
        they were found again.
        """
        last_check = WatchState.load(self._path)
        was_busy = self._is_job_running()
        status, archivers = _read_status(self._run, self._settings)
        is_busy = was_busy or self._is_job_running()
        wording = StatusParts(status, self._settings, self._jobs)
        parts = []
        first_seen = {}
        # the scopes in which the lack of a part does not prove that an alarm is over
        undecided = {self._scope(reason.repository) for reason in status.reasons if reason.code == UNREAD}
        if any(reason.code in {UNREAD, NO_POSITION} for reason in status.reasons):
            # The check of recovery may have lacked the backups, or a gap now reports the same problem.
            undecided.add(self._scope(_RECOVERY_SCOPE))
        for reason in self._reasons(status):
            if self._is_reported_elsewhere(reason) or self._is_unmounted(reason):
                undecided.add(self._scope(reason.repository))
                continue
            scope = self._scope(_RECOVERY_SCOPE if reason.about == RECOVERY else reason.repository)
            part = replace(wording.alarm(reason), scope=scope)
            first_seen[part.key] = last_check.since.get(part.key, self._now)
            # a run may be putting it right, or may have stopped a service for its backup; a server restarts
            may_end_soon = is_busy or self._is_about_to_run(reason) or reason.code == RECOVERY_UNREAD
            # Logs wait for no other job. But after a downtime, their timer starts together with this one.
            wait = NEXT_START if reason.about == TaskKind.LOGS else _WAIT_FOR_JOBS
            if (
                may_end_soon
                and not _has_failing_archiver(reason, archivers)
                and self._now - first_seen[part.key] < wait
            ):
                undecided.add(part.scope)
            else:
                parts.append(part)
        notice_scope = self._scope("(uncovered)")
        if any(reason.unread for reason in status.reasons):
            undecided.add(notice_scope)
        else:
            parts += (replace(notice, scope=notice_scope) for notice in wording.notices())
        scopes = {*last_check.scopes, *(part.scope for part in parts)}
        configuration = configuration_digest(self._settings.file.text, self._reload_error)
        WatchState(self._now, first_seen, tuple(sorted(scopes)), configuration, archivers).save(self._path)
        if not any(reason.code == _FAILED for reason in status.reasons):
            covers = tuple(sorted(scopes - undecided))
            parts.append(
                RunPart(key="status", title="status", kind="explained", scope=self._scope(""), covers=covers)
            )
        return [self._ready_to_send(part) for part in parts]

    def _reasons(self, status: StatusData) -> list[ReasonData]:
        """Return the problems that ``get status`` has found, corrected by what this process knows.

        "No timer starts the jobs" is dropped, since something has started this process. A problem is added if
        ``serve --local`` could not reload the configuration file.
        """
        reasons = [reason for reason in status.reasons if reason.code != "timer.missing"]
        if self._reload_error:
            reasons += reasons_of([reload_evidence(self._reload_error)], self._now)
        return reasons

    def _scope(self, repository: str) -> str:
        """Return the scope of this file's alarms about a repository; "" stands for no repository.

        Alarms are resolved scope by scope, so that an unreadable repository keeps only its own alarms open.
        """
        return f"{watch_key(self._path)} {repository}"

    def _ready_to_send(self, part: RunPart) -> RunPart:
        """Return the part ready to be sent: with secrets masked, and marked as a finding of the status check.

        The check and the run that has started it know different secrets, so the text is cleaned by both.
        """
        text = tuple(self._mask_secrets(self._run.recorder.clean(line)) for line in part.text)
        return replace(part, text=text, job=watch_key(self._path))

    def _is_job_running(self) -> bool:
        """Return whether a job runs that may put something right. A log job runs too often to count."""
        jobs = (planned for planned in self._jobs if not planned.job.saves_logs)
        return any(JobHistory(planned.key).is_running() for planned in jobs)

    def _is_about_to_run(self, reason: ReasonData) -> bool:
        """Return whether the reason, such as a late or missing backup, is about to be fixed by a due job."""
        if reason.code not in {f"{reason.about}.late", f"{reason.about}.missing"}:
            return False
        for planned in self._jobs:
            if planned.job.promise == reason.about:
                due = next_time(planned.job.schedule, JobHistory(planned.key).last(), self._now)
                if due and due <= self._now:
                    return True
        return False

    def _is_reported_elsewhere(self, reason: ReasonData) -> bool:
        """Return whether people learn of this problem in another way, so that it must not be sent again.

        The timer's alarm, a watchdog script, reports runs that are broken, stuck or killed. A run itself
        reports its gaps, and its refusal by a hook.
        """
        if reason.code == "timer.dead" and reason.summary in DEATHS.values():
            return True  # by the timer's alarm
        if reason.code == KILLED and reason.about != TaskKind.LOGS:
            alarm = Alarm.own()
            return alarm is not None and alarm.watches(self._settings.file.path) and not alarm.why_silent()
        if reason.code in SAVED_WITH_GAP:
            # Without the id of a gap, this is the job's failure, for which its gaps were reported instead.
            return not reason.gap
        return reason.code in {"hook.refused", "config.no_jobs"}  # such a run fails as a whole

    def _is_unmounted(self, reason: ReasonData) -> bool:
        """Whether the reason is an unreadable repository that a `pre_hook` may mount only during jobs.

        That needs no alarm: if the repository is really gone, its jobs fail.
        """
        if reason.code != UNREAD:
            return False
        if self._settings.items("pre_hook"):
            return True
        for planned in self._jobs:
            targets = planned.settings.items("to") if planned.job.command == "copy" else ()
            if HookStage.PRE in planned.job.programs and reason.repository in {planned.repository, *targets}:
                return True
        return False


def _has_failing_archiver(reason: ReasonData, archivers: Mapping[str, bool]) -> bool:
    """Return whether the reason is a failing archiver, which none of our jobs puts right."""
    name = "/".join(astuple(reason.cluster)) if reason.cluster else ""
    return reason.about == RECOVERY and archivers.get(name, False)


class _HostStatus(NamedTuple):
    """The answer of ``get status``, and `LocalMachine.archivers`."""

    status: StatusData
    archivers: dict[str, bool]


def _read_status(run: Execution, of_run: Settings) -> _HostStatus:
    """Return this machine's status. Never raise: a failure to read it becomes a reason in the status."""
    try:
        settings = resolve_job((*STATUS_COMMAND.settings, *BASIC), {}, os.environ, of_run.file)
        inputs = Inputs(with_repository(settings), run)
        # "first_config" looks for data without a backup, and logs in to servers for that. This is done
        # after backups, not in every status check. A server may be stopped for maintenance, so people
        # are only notified once a job fails for that.
        machine = LocalMachine(inputs, unasked={"first_config", SERVERS})
        return _HostStatus(StatusRequest(inputs.access).of_machine(run, machine), machine.archivers)
    except Exception as error:  # noqa: BLE001  the messages of the run must still be sent
        cause = as_hasteward_error(error).message
        fact = Obstacle("status", _FAILED, "status is unknown", cause, Suggestion("get status"), unread=True)
        reasons = reasons_of([Evidence("", (fact,))], run.begun)
        return _HostStatus(StatusData((), (), run.begun, reasons=reasons), {})
    finally:
        run.release()
