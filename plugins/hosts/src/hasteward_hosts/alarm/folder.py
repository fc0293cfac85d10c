"""The alarm's private folder. The script, ``alarm.sh``, describes the files in it."""

from __future__ import annotations

import hashlib
import os
import shlex
import shutil
import sys
import threading
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING

from hasteward.adapters.files import atomic_file
from hasteward.adapters.programs import run_program
from hasteward.app.state import state_folder

if TYPE_CHECKING:
    from hasteward.config.resolve import Settings

SCRIPT = "alarm.sh"
#: where sendmail is
_SBIN = "/usr/sbin"
_WATCH_SECONDS = 3600.0
_SCRIPT_SECONDS = 600.0
#: the failures that the script detects, with the subjects of their notifications
DEATHS = {"broken": "no backups are made", "stuck": "run has not ended for a day", "killed": "run was killed"}


@dataclass(frozen=True, slots=True)
class _Addresses:
    """The values of `notify` and `ping_url`, which are secret."""

    notify: Sequence[str] = field(repr=False)
    ping: str = field(repr=False)

    @classmethod
    def of(cls, settings: Settings) -> _Addresses:
        notify = settings.items("notify") if "notify" in settings else ()
        ping = settings.text("ping_url") if "ping_url" in settings else ""
        return cls(notify, ping)

    @property
    def digest(self) -> str:
        return hashlib.sha256(ascii((self.notify, self.ping)).encode()).hexdigest()


@dataclass(frozen=True, slots=True)
class Alarm:
    """The alarm of a user's timer. Methods that write raise OSError."""

    folder: Path

    @classmethod
    def own(cls) -> Alarm | None:
        """Return the current user's alarm, installed or not; None if the user has no home directory."""
        folder = state_folder("alarm")
        return cls(folder) if folder else None

    @property
    def script(self) -> Path:
        """The path of the script that the timer runs."""
        return self.folder / SCRIPT

    def install(self, config: Path, search_path: str) -> None:
        """Write the alarm script for the configuration file `config`, with `search_path` as its PATH.

        The record of sent notifications is kept, so that the all-clear is still sent.
        """
        (self.folder / "routes").mkdir(parents=True, exist_ok=True)
        self.folder.chmod(0o700)
        variables = {
            "python": sys.executable,
            "config": str(config),
            "flag": shlex.join(["--config", str(config)]),
            "PATH": f"{search_path}:/usr/bin:/bin:{_SBIN}",
        }
        head = "".join(f"{name}={shlex.quote(value)}\n" for name, value in variables.items())
        # shellcheck shell=sh
        # shellcheck disable=SC2154,SC2238  # `head` assigns the variables, and `jobs` is a file
        script = f"{head}\n{Path(__file__).with_name(SCRIPT).read_text(encoding='utf-8')}"
        self._write_if_changed(SCRIPT, script)
        self._write_if_changed("config", str(config))
        # clear the recorded failure, and make `set_addresses` write the routes again
        for name in ("broken", "addresses"):
            (self.folder / name).unlink(missing_ok=True)

    def remove(self) -> None:
        """Delete the alarm's folder, including its copies of the notification addresses."""
        shutil.rmtree(self.folder, ignore_errors=True)

    def watches(self, config: Path | None) -> bool:
        """Whether the alarm is installed for this configuration file."""
        return config is not None and self._read("config") == str(config.absolute())

    def set_addresses(self, settings: Settings) -> None:
        """Save the addresses of `notify` and `ping_url` for the alarm script, if they have changed.

        Each becomes a file of curl options (a route), so that the script can notify without Python. For an
        invalid address, raise InvalidInput and keep the former routes.
        """
        if self.has_addresses_of(settings):
            return
        from hasteward_hosts.alarm.routes import routes

        addresses = _Addresses.of(settings)
        wanted = routes(addresses.notify, addresses.ping)
        for name, text in wanted.items():
            self._write_if_changed(f"routes/{name}", text)
        for route in self.folder.glob("routes/*"):
            if route.name not in wanted:
                route.unlink()
        self._write_if_changed("addresses", addresses.digest)

    def has_addresses_of(self, settings: Settings) -> bool:
        """Whether the alarm's addresses are those of `settings`."""
        return _Addresses.of(settings).digest == self._read("addresses")

    def set_jobs(self, titles: Mapping[str, str]) -> None:
        """Write the list of jobs in which the alarm script looks for killed or stuck runs.

        `titles` maps each job's history file to its name in notifications, which is "" unless it is a backup.
        """
        self._write_if_changed(
            "jobs", "".join(f"{file} {' '.join(title.split())}\n" for file, title in titles.items())
        )

    def set_observed(self) -> None:
        """Leave a mark that hasteward itself reports this run's errors, so that the alarm script does not.

        If the mark cannot be written, an error is merely reported twice.
        """
        with suppress(OSError):
            (self.folder / "observed").touch()

    @contextmanager
    def watching(self) -> Iterator[None]:
        """Run the alarm script each hour during the block, so that it notices a stuck run.

        Otherwise the script would never run then: systemd starts it only after the run has ended.
        """
        ended = threading.Event()
        # the arguments mean: exit status 0 so far, and the run is still going
        argv = ["/bin/sh", str(self.script), "0", "running"]

        def watch() -> None:
            while not ended.wait(_WATCH_SECONDS):
                with suppress(OSError):
                    run_program(argv, os.environ, seconds=_SCRIPT_SECONDS)

        threading.Thread(target=watch, name="alarm", daemon=True).start()
        try:
            yield
        finally:
            ended.set()

    def recorded_failure(self) -> str:
        """Return the failure that the script has recorded: a key of `DEATHS`, or ""."""
        return next((state for state in DEATHS if os.access(self.folder / state, os.F_OK)), "")

    def why_silent(self) -> str:
        """Return why the alarm could notify nobody, or "" if it can.

        A ping needs no curl, because its monitor also notices a ping that does not come.
        """
        kinds = {route.suffix for route in self.folder.glob("routes/*")}
        if not kinds:
            return "notify has no address for mail, ntfy or json://"
        path = os.pathsep.join([*os.get_exec_path(), _SBIN])
        programs = ("curl", "sendmail") if ".localmail" in kinds else ("curl",)
        can_send = any(shutil.which(program, path=path) for program in programs)
        return "" if can_send or ".ping" in kinds else "curl is not installed"

    def _read(self, name: str) -> str | None:
        with suppress(OSError):
            return os.fsdecode((self.folder / name).read_bytes())
        return None

    def _write_if_changed(self, name: str, text: str) -> None:
        if text != self._read(name):
            with atomic_file(self.folder / name) as file:
                file.write(os.fsencode(text))
