"""Install, inspect and remove the timer. A machine has one for each user, of systemd or of cron."""

from __future__ import annotations

import os
import stat
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, ClassVar

from hasteward.app.output.document import Result
from hasteward.domain.errors import DependencyError, ExitCode, Refused
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward_hosts.alarm.folder import Alarm
from hasteward_hosts.timer.health import command_for, problem_of
from hasteward_hosts.timer.schedulers import SystemScheduler
from hasteward_hosts.timer.units import MARK, TimerCall, installed_call

if TYPE_CHECKING:
    from hasteward.app.execution import Execution


@dataclass(frozen=True, slots=True)
class TimerFile(Result):
    """A unit, a file of cron, or the line in a crontab. `place` is a path, or ``crontab``."""

    scheduler: str
    place: str
    text: str


@dataclass(frozen=True, slots=True)
class TimerData(Result):
    """The timer as it is now, or after the run that was planned. `problem` is why it would not start the
    jobs, or has failed; else "". `removed` are the places that this run has emptied.
    """

    files: tuple[TimerFile, ...]
    removed: tuple[str, ...] = ()
    problem: str = ""
    hint: str = ""
    dry_run: bool = False

    @property
    def status(self) -> ExitCode:
        """Unhealthy if there is a problem."""
        return ExitCode.UNHEALTHY if self.problem else ExitCode.OK


@dataclass(frozen=True, slots=True)
class InstallTimerRequest:
    """Install the timer for `call` with the scheduler called `name`; if that is "", with one that is running.

    `trusted` are the files and folders whose owners could make the timer run anything. `update` gives the
    alarm its addresses and jobs.
    """

    command: ClassVar[str] = "timer install"
    schedulers: Sequence[SystemScheduler]
    name: str
    call: TimerCall
    trusted: Sequence[Path]
    force: bool
    update: Callable[[Alarm], None] = lambda _: None

    def perform(self, run: Execution) -> TimerData:
        """Install the timer, and the alarm script that notifies if hasteward itself cannot.

        A timer of the other scheduler is removed last, so that there is never a moment without a timer.
        """
        chosen = self._choose_scheduler()
        texts = chosen.texts(self.call)
        before = _installed_files(self.schedulers)
        if not self.force:
            _require_ours(before)
            _require_only_root_can_write(self.trusted)
        if not self._install_alarm(run, installed_call(texts.values())):
            texts = chosen.texts(replace(self.call, alarm=""))
        files = tuple(TimerFile(chosen.name, place, text) for place, text in texts.items())
        others = [file for file in before if file.scheduler != chosen.name]
        removed = tuple(file.place for file in others)
        if run.dry_run:
            return TimerData(files, removed, dry_run=True)
        chosen.install(texts)
        _remove(self.schedulers, others)
        problem, hint = chosen.obstacle() or ("", "")
        return TimerData(files, removed, problem, hint)

    def _install_alarm(self, run: Execution, written: TimerCall | None) -> bool:
        """Install the alarm script, and return whether the timer can use it. A failure is only a warning.

        The script notifies if hasteward cannot start or is killed. `written` is the command as parsed back
        from the new units or cron line. It lacks the alarm if the line was too long for cron, or if there is
        no home directory for the script.
        """
        if written is None or not written.alarm:
            _warn_silent(run, "the line for cron is too long" if self.call.alarm else "HOME is not set")
            return False
        alarm = Alarm(Path(written.alarm).parent)
        try:
            if not self.force:
                _require_only_root_can_write([folder for folder in alarm.script.parents if folder.exists()])
            if not run.dry_run:
                alarm.install(Path(self.call.config), self.call.environment["PATH"])
                self.update(alarm)
                _warn_silent(run, alarm.why_silent())
        except Refused as error:
            _warn_silent(run, error.message)
        except OSError as error:
            _warn_silent(run, f"cannot write to {alarm.folder}: {error.strerror}")
        else:
            return True
        return False

    def _choose_scheduler(self) -> SystemScheduler:
        """Return the requested scheduler, or else the first that is running. Raises DependencyError."""
        for scheduler in self.schedulers:
            if scheduler.name == self.name or (not self.name and scheduler.is_running()):
                return scheduler
        raise DependencyError(
            "neither systemd nor cron is running here",
            hint=Hint("install and start cron; or keep a process running: ", Suggestion("serve", local=True)),
            code="timer.scheduler",
        )


@dataclass(frozen=True, slots=True)
class TimerStatusRequest:
    """Find the timer, and whether it would start."""

    command: ClassVar[str] = "timer status"
    schedulers: Sequence[SystemScheduler]

    def perform(self, run: Execution) -> TimerData:
        """Return the installed timer's files and its first problem. Warn if its alarm would notify nobody."""
        files = _installed_files(self.schedulers)
        used = [
            scheduler for scheduler in self.schedulers if scheduler.name in {file.scheduler for file in files}
        ]
        if not used:
            return TimerData(
                (), problem="no timer is installed for this user", hint=Suggestion("timer install")
            )
        call = installed_call(file.text for file in files)
        problems = (problem_of(scheduler, call, with_jobs=True) for scheduler in used)
        problem, hint = next((problem for problem in problems if problem), ("", ""))
        if call and os.access(call.alarm, os.R_OK):
            _warn_silent(run, Alarm(Path(call.alarm).parent).why_silent())
        elif call:
            text = Hint(
                "this timer sends no notification if hasteward crashes; install it again: ",
                command_for(Suggestion("timer install"), call),
            )
            run.warn("timer.outdated", text)
        # a file that somebody else wrote may hold a password
        shown = (file if MARK in file.text else replace(file, text="") for file in files)
        return TimerData(tuple(shown), problem=problem, hint=hint)


@dataclass(frozen=True, slots=True)
class RemoveTimerRequest:
    """Remove the timer, if there is one."""

    command: ClassVar[str] = "timer remove"
    schedulers: Sequence[SystemScheduler]
    force: bool

    def perform(self, run: Execution) -> TimerData:
        """Remove the timer and its alarm. The configuration and the backups stay."""
        files = _installed_files(self.schedulers)
        if not self.force:
            _require_ours(files)
        if not run.dry_run:
            _remove(self.schedulers, files)
            if alarm := Alarm.own():
                alarm.remove()
        return TimerData((), tuple(file.place for file in files), dry_run=run.dry_run)


def _warn_silent(run: Execution, why: str) -> None:
    """Warn that the alarm cannot notify anybody, unless `why` is empty."""
    if why:
        ping = "set ping_url in the configuration file, so that a monitor detects missed runs"
        run.warn(
            "timer.silent", f"no notification is sent if hasteward cannot start or is killed: {why}; {ping}"
        )


def _installed_files(schedulers: Sequence[SystemScheduler]) -> list[TimerFile]:
    files = []
    for scheduler in schedulers:
        files += [TimerFile(scheduler.name, place, text) for place, text in scheduler.installed().items()]
    return files


def _remove(schedulers: Sequence[SystemScheduler], files: Sequence[TimerFile]) -> None:
    """Remove the timer from each scheduler that has one of the `files`."""
    for scheduler in schedulers:
        if any(file.scheduler == scheduler.name for file in files):
            scheduler.remove()


def _require_ours(files: Sequence[TimerFile]) -> None:
    """Raise Refused if hasteward has not written one of the files: the user's settings would be lost."""
    if foreign := [file.place for file in files if MARK not in file.text]:
        raise Refused(
            f"hasteward has not written {', '.join(foreign)}, so it may hold settings of yours",
            hint="move them into the configuration file, then add --force",
            code="timer.foreign",
        )


def _require_only_root_can_write(paths: Sequence[Path]) -> None:
    """As root, raise Refused if another user can change one of the paths or a folder above it.

    Whoever can change what root's timer runs becomes root.
    """
    if os.geteuid() != 0:
        return
    for path in paths:
        for place in dict.fromkeys((path, *path.parents, path.resolve(), *path.resolve().parents)):
            status = place.stat()
            # in a sticky folder such as /tmp, nobody can replace a file of root
            is_open_to_all = status.st_mode & stat.S_IWOTH and not status.st_mode & stat.S_ISVTX
            if status.st_uid != 0 or is_open_to_all:
                raise Refused(
                    f"a user other than root can change {place}, and so controls what the timer runs as root",
                    hint="let only root write to hasteward, its configuration and PATH, or add --force",
                    code="timer.writable",
                )
