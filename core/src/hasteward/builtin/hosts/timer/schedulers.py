"""systemd and cron: where each keeps our timer, and how it is turned on and off."""

from __future__ import annotations

import contextlib
import getpass
import os
import secrets
import shlex
import shutil
import signal
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Protocol

from hasteward.adapters.programs import ProgramExit, run_program
from hasteward.app import output_file
from hasteward.builtin.hosts.timer import units
from hasteward.domain.errors import DependencyError, ExitCode, RunFailed

_SECONDS = 120
_SERVICE, _TIMER = "hasteward.service", "hasteward.timer"


@dataclass(frozen=True, slots=True)
class UnitFailure:
    """How the last run has ended. `status` is its exit status, and `log` the command that shows more."""

    status: int
    text: str
    log: str


class SystemScheduler(Protocol):
    """Texts are given by their place: a path, or ``crontab``."""

    name: str

    def is_running(self) -> bool:
        """Whether it is at work for this user."""

    def texts(self, call: units.Call) -> dict[str, str]:
        """The timer for `call`."""

    def installed(self) -> dict[str, str]:
        """What is in those places now."""

    def install(self, texts: Mapping[str, str]) -> None:
        """Write the timer, and turn it on."""

    def remove(self) -> None:
        """Turn it off and remove it. A job that is running goes on."""

    def obstacle(self) -> tuple[str, str] | None:
        """Why an installed timer would not start, and the remedy."""

    def failure(self) -> UnitFailure | None:
        """The last run, if the scheduler knows that it has failed."""


def schedulers(environment: Mapping[str, str]) -> tuple[SystemScheduler, ...]:
    """Those of this user, the preferred one first."""
    return Systemd(environment), CronFile() if os.geteuid() == 0 else Crontab(environment)


class Systemd:
    """Units of the system for root; for others, of their own service manager."""

    name = "systemd"

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment, self._system = environment, os.geteuid() == 0
        # under sudo or cron the variable is missing, though the user's manager may be running
        if not self._system and os.access(runtime := f"/run/user/{os.geteuid()}/systemd", os.F_OK):
            self._environment = {"XDG_RUNTIME_DIR": str(Path(runtime).parent), **environment}
        own = Path(environment.get("XDG_CONFIG_HOME") or Path.home() / ".config", "systemd", "user")
        folder = Path("/etc/systemd/system") if self._system else own
        self._service, self._timer = folder / _SERVICE, folder / _TIMER
        self._systemctl = ["systemctl"] if self._system else ["systemctl", "--user"]

    def is_running(self) -> bool:
        """A user's manager is reached through a login session."""
        reachable = self._system or "XDG_RUNTIME_DIR" in self._environment
        return reachable and Path("/run/systemd/system").is_dir()

    def texts(self, call: units.Call) -> dict[str, str]:
        """The service and its timer."""
        return {str(self._service): units.service(call, system=self._system), str(self._timer): units.TIMER}

    def installed(self) -> dict[str, str]:
        """The units that exist."""
        return _read(self._service, self._timer)

    def install(self, texts: Mapping[str, str]) -> None:
        """Where systemd is not running, as in the root of an image, the timer starts with the next boot."""
        _require("systemctl", "systemd")
        _write(texts)
        self._must("enable", _TIMER)
        if self.is_running():
            self._must("daemon-reload")
            self._ask("reset-failed", _SERVICE)
            self._must("restart", _TIMER)

    def remove(self) -> None:
        """The timer goes first, so that it never lacks its service."""
        if self._timer.exists():
            self._must("disable", *(["--now"] if self.is_running() else []), _TIMER)
        _unlink(self._timer, self._service)
        if self.is_running():
            self._ask("reset-failed", _SERVICE)
            self._must("daemon-reload")

    def obstacle(self) -> tuple[str, str] | None:
        """A user's timer also needs lingering."""
        if not self.is_running():
            return "systemd is not running, or not for this user", "the timer starts with systemd"
        for state in ("enabled", "active"):
            if self._ask(f"is-{state}", _TIMER).status != 0:
                return f"{_TIMER} is not {state}", shlex.join([*self._systemctl, "enable", "--now", _TIMER])
        if not self._system and not Path("/var/lib/systemd/linger", getpass.getuser()).exists():
            return "the timer runs only while this user is logged in", "loginctl enable-linger"
        return None

    def failure(self) -> UnitFailure | None:
        """As long as the service is in the state ``failed``, which is until its next start."""
        shown = self._ask("show", "--property=ActiveState,Result,ExecMainStatus", _SERVICE).output
        unit = dict(line.partition("=")[::2] for line in shown.decode(errors="replace").splitlines())
        if unit.get("ActiveState") != "failed":
            return None
        status, result = int(unit["ExecMainStatus"]), unit["Result"]
        text = f"the last run of {_SERVICE} has failed ({result}, {status})"
        log = shlex.join(["journalctl", *self._systemctl[1:], "--unit", _SERVICE, "--lines", "20"])
        is_stopped = result == "timeout" or (result, status) == ("signal", signal.SIGTERM)
        return UnitFailure(ExitCode.INTERRUPTED if is_stopped else status, text, log)

    def _ask(self, *words: str) -> ProgramExit:
        return _run([*self._systemctl, *words], self._environment)

    def _must(self, *words: str) -> None:
        _must([*self._systemctl, *words], self._environment)


class _Cron:
    name = "cron"

    def is_running(self) -> bool:
        """Whether a process is called cron or crond."""
        return not {"cron", "crond"}.isdisjoint(_process_names())

    def obstacle(self) -> tuple[str, str] | None:
        """Only the daemon can be missing. With ``hidepid``, a user cannot tell."""
        if self.is_running() or not os.access("/proc/1/comm", os.R_OK):
            return None
        return "cron is not running", "start it"

    def failure(self) -> UnitFailure | None:
        """Cron keeps no record."""
        return None


class CronFile(_Cron):
    """Root's file in /etc/cron.d."""

    _FILE = Path("/etc/cron.d/hasteward")

    def texts(self, call: units.Call) -> dict[str, str]:
        """The file."""
        return {str(self._FILE): units.cron_line(call, "root")}

    def installed(self) -> dict[str, str]:
        """The file, if it exists."""
        return _read(self._FILE)

    def install(self, texts: Mapping[str, str]) -> None:
        """Cron notices the file by itself."""
        _write(texts)

    def remove(self) -> None:
        """Delete the file."""
        _unlink(self._FILE)


class Crontab(_Cron):
    """One line of a user's crontab. The other lines stay as they are."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = {**environment, "LC_ALL": "C"}

    def texts(self, call: units.Call) -> dict[str, str]:
        """The line."""
        return {"crontab": units.cron_line(call)}

    def installed(self) -> dict[str, str]:
        """Our line, if it is there."""
        ours = [line for line in self.lines() if units.MARK.encode() in line and not line.startswith(b"#")]
        return {"crontab": b"".join(ours).decode(errors="replace")} if ours else {}

    def install(self, texts: Mapping[str, str]) -> None:
        """Replace our line."""
        _require("crontab", "cron")
        kept = [line for line in self.lines() if units.MARK.encode() not in line]
        _must(["crontab", "-"], self._environment, b"".join([*kept, *map(str.encode, texts.values())]))

    def remove(self) -> None:
        """Take our line out."""
        self.install({})

    def lines(self) -> list[bytes]:
        """A crontab that cannot be read is an error: taken for empty, it would be overwritten."""
        if not shutil.which("crontab"):
            return []
        done = _run(["crontab", "-l"], self._environment)
        if done.status != 0 and not done.output.startswith(b"no crontab for "):
            raise _failed(["crontab", "-l"], done)
        return [line + b"\n" for line in done.output.splitlines()] if done.status == 0 else []


def _process_names() -> Iterator[str]:
    for file in Path("/proc").glob("[0-9]*/comm"):
        with contextlib.suppress(OSError):  # it has ended
            yield file.read_text(encoding="utf-8", errors="replace").strip()


def _require(program: str, scheduler: str) -> None:
    if not shutil.which(program):
        raise DependencyError(f"{program} was not found", hint=f"install {scheduler}", code="timer.scheduler")


def _run(argv: list[str], environment: Mapping[str, str], stdin: bytes = b"") -> ProgramExit:
    try:
        return run_program(argv, environment, seconds=_SECONDS, stdin=stdin, with_stderr=True)
    except OSError as error:
        raise DependencyError(f"{argv[0]} cannot start: {error.strerror}", code="timer.scheduler") from error


def _must(argv: list[str], environment: Mapping[str, str], stdin: bytes = b"") -> None:
    if (done := _run(argv, environment, stdin)).status != 0:
        raise _failed(argv, done)


def _failed(argv: list[str], done: ProgramExit) -> RunFailed:
    said = " ".join(done.output.decode(errors="replace").splitlines()[-2:])
    return RunFailed(f"{shlex.join(argv)} {done.ending}: {said}", code="timer.failed")


@contextlib.contextmanager
def _on_files() -> Iterator[None]:
    try:
        yield
    except OSError as error:
        raise RunFailed(f"{error.filename}: {error.strerror}", code="timer.failed") from error


def _read(*paths: Path) -> dict[str, str]:
    with _on_files():
        return {str(one): one.read_text(encoding="utf-8", errors="replace") for one in paths if one.exists()}


def _write(texts: Mapping[str, str]) -> None:
    for name, text in texts.items():
        with _on_files():
            Path(name).parent.mkdir(parents=True, exist_ok=True)
            # a masked unit is a link to /dev/null, which must not be written through
            if Path(name).is_symlink():
                Path(name).unlink()
            with output_file.opened(name, secrets.token_hex(8), force=True) as file:
                file.write(memoryview(text.encode()))
            Path(name).chmod(0o644)


def _unlink(*paths: Path) -> None:
    with _on_files():
        for one in paths:
            one.unlink(missing_ok=True)
