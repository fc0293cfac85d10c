"""systemd and cron: where each keeps our timer, and how it is turned on and off."""

from __future__ import annotations

import contextlib
import getpass
import os
import shlex
import shutil
import signal
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import product
from pathlib import Path
from typing import Protocol

from hasteward.adapters.programs import ProgramExit, run_program
from hasteward.app import output_file
from hasteward.domain.errors import DependencyError, ExitCode, RunFailed
from hasteward.domain.suggestion import ShellCommand
from hasteward_hosts.timer import units

_TIMEOUT = 120
_SERVICE = "hasteward.service"
_TIMER = "hasteward.timer"
#: systemd starts no service that is still running, so logs need units of their own
_LOG_SERVICE = "hasteward-logs.service"
_LOG_TIMER = "hasteward-logs.timer"


@dataclass(frozen=True, slots=True)
class UnitFailure:
    """How the last run has ended. `status` is its exit status, and `log` the command that shows more."""

    status: int
    text: str
    log: str


class SystemScheduler(Protocol):
    """systemd or cron. The texts of a timer are keyed by their place: a path, or ``crontab``."""

    name: str

    def is_running(self) -> bool:
        """Whether the scheduler is running for this user."""

    def texts(self, call: units.TimerCall) -> dict[str, str]:
        """Return the texts of a timer that starts `call`, by place. Nothing is written."""

    def installed(self) -> dict[str, str]:
        """Return the texts that are in the timer's places now, by place."""

    def install(self, texts: Mapping[str, str]) -> None:
        """Write the timer, and turn it on."""

    def remove(self) -> None:
        """Turn the timer off and remove it. A job that is running continues."""

    def obstacle(self) -> tuple[str, str] | None:
        """Return why an installed timer would not start, and the remedy; None if it would."""

    def failure(self) -> UnitFailure | None:
        """Return the last run, if the scheduler knows that it has failed."""


def schedulers(environment: Mapping[str, str]) -> tuple[SystemScheduler, ...]:
    """Return this user's schedulers in order of preference: systemd, then cron."""
    cron = CronFile() if os.geteuid() == 0 else Crontab(environment)
    return Systemd(environment), cron


class Systemd:
    """The timer as systemd units: system units for root, user units for everybody else."""

    name = "systemd"

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment
        self._is_root = os.geteuid() == 0
        # under sudo or cron the variable is missing, though the user's manager may be running
        runtime = f"/run/user/{os.geteuid()}/systemd"
        if not self._is_root and os.access(runtime, os.F_OK):
            self._environment = {"XDG_RUNTIME_DIR": str(Path(runtime).parent), **environment}
        user_folder = Path(environment.get("XDG_CONFIG_HOME") or Path.home() / ".config", "systemd", "user")
        folder = Path("/etc/systemd/system") if self._is_root else user_folder
        self._service = folder / _SERVICE
        self._timer = folder / _TIMER
        self._log_service = folder / _LOG_SERVICE
        self._log_timer = folder / _LOG_TIMER
        self._systemctl = ["systemctl"] if self._is_root else ["systemctl", "--user"]

    def is_running(self) -> bool:
        """Whether systemd runs and can be reached. A user's manager is reached through a login session."""
        reachable = self._is_root or "XDG_RUNTIME_DIR" in self._environment
        return reachable and Path("/run/systemd/system").is_dir()

    def texts(self, call: units.TimerCall) -> dict[str, str]:
        """Return the service unit and the timer unit by path, and those for the logs if `call` has them."""
        texts = {self._service: units.service(call, system=self._is_root), self._timer: units.TIMER}
        if call.for_logs:
            texts[self._log_service] = units.service(call.for_logs, system=self._is_root)
            texts[self._log_timer] = units.LOG_TIMER
        return {str(path): text for path, text in texts.items()}

    def installed(self) -> dict[str, str]:
        """Return the text of each of our units that exists, by path."""
        return _read_existing(self._service, self._timer, self._log_service, self._log_timer)

    def install(self, texts: Mapping[str, str]) -> None:
        """Write the units, and enable and start the timer.

        Where systemd is not running, as in the root of an image, the timer starts with the next boot.
        """
        _require_program("systemctl", "systemd")
        _write(texts)
        timers = [_TIMER]
        if str(self._log_timer) in texts:
            timers.append(_LOG_TIMER)
        else:
            self._remove_units(self._log_timer, self._log_service)
        self._run_checked("enable", *timers)
        if self.is_running():
            self._run_checked("daemon-reload")
            self._run_unchecked("reset-failed", _SERVICE)
            self._run_checked("restart", *timers)

    def remove(self) -> None:
        """Disable the timers and delete all units."""
        self._remove_units(self._log_timer, self._log_service)
        self._remove_units(self._timer, self._service)
        if self.is_running():
            self._run_checked("daemon-reload")

    def _remove_units(self, timer: Path, service: Path) -> None:
        """Disable a timer and delete it with its service. It goes first, so it never lacks the service."""
        had_service = service.exists()
        if timer.exists():
            flags = ["--now"] if self.is_running() else []
            self._run_checked("disable", *flags, timer.name)
        _unlink(timer, service)
        if had_service and self.is_running():
            self._run_unchecked("reset-failed", service.name)

    def obstacle(self) -> tuple[str, str] | None:
        """Return why the timer would not start, and the remedy, or None. A user's timer needs lingering."""
        if not self.is_running():
            return "systemd is not running, or not for this user", "the timer starts with systemd"
        timers = (_TIMER, _LOG_TIMER) if self._log_timer.exists() else (_TIMER,)
        for timer, state in product(timers, ("enabled", "active")):
            if self._run_unchecked(f"is-{state}", timer).status != 0:
                return f"{timer} is not {state}", ShellCommand(*self._systemctl, "enable", "--now", timer)
        if not self._is_root and not Path("/var/lib/systemd/linger", getpass.getuser()).exists():
            return "the timer runs only while this user is logged in", ShellCommand(
                "loginctl", "enable-linger"
            )
        return None

    def failure(self) -> UnitFailure | None:
        """Return how the last run failed, or None. A run that was stopped gets the status INTERRUPTED.

        systemd keeps the state ``failed`` until the next start.
        """
        shown = self._run_unchecked("show", "--property=ActiveState,Result,ExecMainStatus", _SERVICE).output
        unit = {}
        for line in shown.decode(errors="replace").splitlines():
            name, _, value = line.partition("=")
            unit[name] = value
        if unit.get("ActiveState") != "failed":
            return None
        status = int(unit["ExecMainStatus"])
        result = unit["Result"]
        text = f"the last run of {_SERVICE} has failed ({result}, {status})"
        log = ShellCommand("journalctl", *self._systemctl[1:], "--unit", _SERVICE, "--lines", "20")
        is_stopped = result == "timeout" or (result, status) == ("signal", signal.SIGTERM)
        return UnitFailure(ExitCode.INTERRUPTED if is_stopped else status, text, log)

    def _run_unchecked(self, *words: str) -> ProgramExit:
        """Run systemctl and return its result, whatever its exit status."""
        return _run([*self._systemctl, *words], self._environment)

    def _run_checked(self, *words: str) -> None:
        """Run systemctl, and raise RunFailed if it fails."""
        _run_checked([*self._systemctl, *words], self._environment)


class _Cron:
    name = "cron"

    def is_running(self) -> bool:
        """Whether a process is called cron or crond."""
        return not {"cron", "crond"}.isdisjoint(_process_names())

    def obstacle(self) -> tuple[str, str] | None:
        """Return a problem and its remedy if cron is not running, else None.

        If /proc hides other users' processes (``hidepid``), cron cannot be seen, and is assumed to run.
        """
        if self.is_running() or not os.access("/proc/1/comm", os.R_OK):
            return None
        return "cron is not running", "start it"

    def failure(self) -> UnitFailure | None:
        """Return None, because cron keeps no record of failed runs."""
        return None


class CronFile(_Cron):
    """Root's file in /etc/cron.d."""

    _FILE = Path("/etc/cron.d/hasteward")

    def texts(self, call: units.TimerCall) -> dict[str, str]:
        """Return the text of the cron file that runs `call` as root, by path."""
        return {str(self._FILE): units.cron_lines(call, "root")}

    def installed(self) -> dict[str, str]:
        """Return the text of the cron file by path; nothing if it does not exist."""
        return _read_existing(self._FILE)

    def install(self, texts: Mapping[str, str]) -> None:
        """Write the cron file. Cron notices it without a reload."""
        _write(texts)

    def remove(self) -> None:
        """Delete the file."""
        _unlink(self._FILE)


class Crontab(_Cron):
    """Our lines of a user's crontab. The other lines stay as they are."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = {**environment, "LC_ALL": "C"}

    def texts(self, call: units.TimerCall) -> dict[str, str]:
        """Return the line that starts `call`, under the place ``crontab``."""
        return {"crontab": units.cron_lines(call)}

    def installed(self) -> dict[str, str]:
        """Return hasteward's line in the crontab; nothing if it is missing or commented out."""
        ours = [line for line in self.lines() if units.MARK.encode() in line and not line.startswith(b"#")]
        return {"crontab": b"".join(ours).decode(errors="replace")} if ours else {}

    def install(self, texts: Mapping[str, str]) -> None:
        """Replace hasteward's line in the user's crontab with `texts`, and keep all other lines."""
        _require_program("crontab", "cron")
        kept = [line for line in self.lines() if units.MARK.encode() not in line]
        _run_checked(["crontab", "-"], self._environment, b"".join([*kept, *map(str.encode, texts.values())]))

    def remove(self) -> None:
        """Remove hasteward's line from the user's crontab."""
        self.install({})

    def lines(self) -> list[bytes]:
        """Return the lines of the user's crontab; none if there is no crontab.

        A crontab that cannot be read is an error: if it were taken for empty, it would be overwritten.
        """
        if not shutil.which("crontab"):
            return []
        done = _run(["crontab", "-l"], self._environment)
        if done.status != 0 and not done.output.startswith(b"no crontab for "):
            raise _program_error(["crontab", "-l"], done)
        return [line + b"\n" for line in done.output.splitlines()] if done.status == 0 else []


def _process_names() -> Iterator[str]:
    for file in Path("/proc").glob("[0-9]*/comm"):
        with contextlib.suppress(OSError):  # it has ended
            yield file.read_text(encoding="utf-8", errors="replace").strip()


def _require_program(program: str, scheduler: str) -> None:
    if not shutil.which(program):
        raise DependencyError(f"{program} was not found", hint=f"install {scheduler}", code="timer.scheduler")


def _run(argv: list[str], environment: Mapping[str, str], stdin: bytes = b"") -> ProgramExit:
    try:
        return run_program(argv, environment, seconds=_TIMEOUT, stdin=stdin, with_stderr=True)
    except OSError as error:
        raise DependencyError(f"{argv[0]} cannot start: {error.strerror}", code="timer.scheduler") from error


def _run_checked(argv: list[str], environment: Mapping[str, str], stdin: bytes = b"") -> None:
    done = _run(argv, environment, stdin)
    if done.status != 0:
        raise _program_error(argv, done)


def _program_error(argv: list[str], done: ProgramExit) -> RunFailed:
    last_lines = " ".join(done.output.decode(errors="replace").splitlines()[-2:])
    #: A command of systemd or cron failed, or a file of the timer cannot be written.
    return RunFailed(f"{shlex.join(argv)} {done.ending}: {last_lines}", code="timer.failed")


@contextlib.contextmanager
def _reporting_file_errors() -> Iterator[None]:
    """Turn an OSError in the block into RunFailed, with the name of the file."""
    try:
        yield
    except OSError as error:
        raise RunFailed(f"{error.filename}: {error.strerror}", code="timer.failed") from error


def _read_existing(*paths: Path) -> dict[str, str]:
    with _reporting_file_errors():
        return {
            str(path): path.read_text(encoding="utf-8", errors="replace") for path in paths if path.exists()
        }


def _write(texts: Mapping[str, str]) -> None:
    """Write each text atomically to its path, readable by all."""
    for name, text in texts.items():
        with _reporting_file_errors():
            Path(name).parent.mkdir(parents=True, exist_ok=True)
            # a masked unit is a link to /dev/null, which must not be written through
            if Path(name).is_symlink():
                Path(name).unlink()
            with output_file.opened(name, force=True) as file:
                file.write(memoryview(text.encode()))
            Path(name).chmod(0o644)


def _unlink(*paths: Path) -> None:
    with _reporting_file_errors():
        for path in paths:
            path.unlink(missing_ok=True)
