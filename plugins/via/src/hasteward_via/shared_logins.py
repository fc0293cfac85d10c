"""Let the commands of a run share one login to each host, with OpenSSH's connection sharing.

A master, ``ssh -M -N``, logs in and runs nothing. Each command is then an ``ssh -S SOCKET`` with all the
words of the user's prefix. If the server allows no further session, or the master is gone, that ssh logs in
by itself. So sharing only saves time, and no command depends on it.
"""

from __future__ import annotations

import contextlib
import os
import re
import secrets
import select
import subprocess
import threading
import time
import weakref
from collections.abc import Iterator, Mapping
from pathlib import Path

from hasteward.adapters.descriptors import memory_descriptor
from hasteward.domain.errors import RunFailed
from hasteward.ports.host import HostRef
from hasteward.ports.kubernetes import StreamStalled
from hasteward_via.ssh_settings import SshSettings, shareable_settings
from hasteward_via.stream import reap

#: Runs the master until its input ends, which also happens if we are killed. It prints an empty line when it
#: has made the folder, and the master's exit status. The folder stays until we let go of it, so that nobody
#: else can put a socket under its name. A master that has just been forked can miss the TERM, but then it
#: exits for lack of the folder.
# shellcheck shell=sh
_GUARD = """trap : TERM HUP PIPE
folder=$1; shift
mkdir -m 700 "$folder" || exit
echo
{ trap : TERM; "$@" </dev/null >&2; echo "$?"; } &
read -r _
trap '' TERM
rm -rf "$folder"
kill 0
wait
"""
#: The path of a socket has at most 107 bytes, and ssh expands some characters in it.
_SUITABLE_FOLDER = re.compile(r"/[\w./-]{0,50}", re.ASCII)
#: Firewalls drop a connection that is idle, as while a plan waits for its confirmation. When to give up on a
#: silent host is left to the stall timeout.
_KEEP_ALIVE = ("-o", "ServerAliveInterval=30", "-o", "ServerAliveCountMax=1000")
_POLL_SECONDS = 0.005
#: A master closes its sessions just before it says why.
_LAST_WORDS_SECONDS = 0.25
_STDERR_KEPT = 4096


class Master:
    """The ssh that holds a login. It runs until all that hold it have called `release`."""

    def __init__(self, host: HostRef, settings: SshSettings, environment: Mapping[str, str]) -> None:
        """Start to log in. The caller holds the master."""
        temporary = environment.get("TMPDIR", "")
        parent = temporary if _SUITABLE_FOLDER.fullmatch(temporary) else "/tmp"  # noqa: S108 - a private folder in it
        self._folder = Path(parent, f"hasteward-ssh-{secrets.token_hex(8)}")
        self.socket = self._folder / "socket"
        #: set when a command has stalled, because the connection may be dead without ssh knowing
        self.is_in_doubt = False
        self._holders = 1
        self._lock = threading.Lock()
        program, *words = host.prefix
        options = ["-M", "-N", "-S", str(self.socket), "-o", "ControlPersist=no"]
        if not settings.keeps_alive:
            options += _KEEP_ALIVE
        # A pipe would fill up, because nobody reads it while the master runs.
        self._stderr = os.fdopen(memory_descriptor("ssh"), "rb")
        self._guard = subprocess.Popen(
            ["/bin/sh", "-c", _GUARD, "hasteward-login", self._folder, program, *options, *words],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=self._stderr,
            bufsize=0,
            env=environment,
            start_new_session=True,
        )
        assert self._guard.stdout is not None  # noqa: S101 - started with a pipe
        self._reports = self._guard.stdout

    def await_login(self, host: HostRef, stall_seconds: float) -> bool:
        """Wait until commands can use the socket. Return False if only the sharing has failed.

        Raises RunFailed if the login has failed: a second try would count against the account.
        """
        if not self._reports.readline():
            return False
        deadline = time.monotonic() + stall_seconds
        while not self.socket.exists():
            if self._has_ended(_POLL_SECONDS):
                status = int(self._reports.readline() or 0)
                said = self._said()
                if status == 0 or str(self._folder) in said:
                    return False
                error = RunFailed(f"ssh to {host} exited with {status}: {said}", code="exec.failed")
                raise error.of_program("ssh", status, said)
            if time.monotonic() > deadline:
                raise StreamStalled(
                    f"the login to {host} has not finished in {stall_seconds:g} s",
                    hint="check the server and the network",
                    code="via.login_stalled",
                )
        return True

    def is_usable(self) -> bool:
        """Return whether further commands should use this login."""
        return not self.is_in_doubt and not self._has_ended(0) and self.socket.exists()

    def last_words(self) -> str:
        """Return what ssh has said about the end of the connection; "" if it has not ended."""
        return self._said().rpartition("\n")[2] if self._has_ended(_LAST_WORDS_SECONDS) else ""

    def hold(self) -> None:
        """Keep the master running until a further call of `release`."""
        with self._lock:
            self._holders += 1

    def release(self) -> None:
        """Let go of the master. The last holder ends it."""
        with self._lock:
            self._holders -= 1
            if self._holders:
                return
        for file in (self._guard.stdin, self._reports, self._stderr):
            if file is not None:
                file.close()
        reap(self._guard)

    def _has_ended(self, wait_seconds: float) -> bool:
        poll = select.poll()
        poll.register(self._reports, select.POLLIN)
        return bool(poll.poll(wait_seconds * 1000))

    def _said(self) -> str:
        descriptor = self._stderr.fileno()
        start = max(0, os.fstat(descriptor).st_size - _STDERR_KEPT)
        return os.pread(descriptor, _STDERR_KEPT, start).decode(errors="replace").strip()


class SharedLogins:
    """The masters of one run. Several threads may use it."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._environment = environment
        #: by prefix; None where we share nothing
        self._settings: dict[tuple[str, ...], SshSettings | None] = {}
        #: Prefixes share a master only if ssh finds the same settings for them, host and user included.
        self._masters: dict[SshSettings, Master] = {}
        #: Threads wait for each other's login, but `close` does not.
        self._logging_in = threading.Lock()
        weakref.finalize(self, _release_all, self._masters)

    @contextlib.contextmanager
    def master(self, host: HostRef, stall_seconds: float) -> Iterator[Master | None]:
        """Yield a master that is logged in to `host`, or None if its commands must log in by themselves."""
        if not host.prefix or Path(host.prefix[0]).name != "ssh":
            yield None
            return
        with self._logging_in:
            master = self._hold_master(host, stall_seconds)
        try:
            yield master
        finally:
            if master:
                master.release()

    def close(self) -> None:
        """End each login as soon as no command uses it. A later command logs in again."""
        _release_all(self._masters)

    def _hold_master(self, host: HostRef, stall_seconds: float) -> Master | None:
        if host.prefix not in self._settings:
            self._settings[host.prefix] = shareable_settings(host.prefix, self._environment)
        settings = self._settings[host.prefix]
        if settings is None:
            return None
        # While it is out of the dictionary, `close` cannot end it.
        master = self._masters.pop(settings, None)
        if master and not master.is_usable():
            master.release()
            master = None
        master = master or self._log_in(host, settings, stall_seconds)
        if master:
            master.hold()
            self._masters[settings] = master
        return master

    def _log_in(self, host: HostRef, settings: SshSettings, stall_seconds: float) -> Master | None:
        master = Master(host, settings, self._environment)
        with contextlib.ExitStack() as unless_ready:
            unless_ready.callback(master.release)
            if master.await_login(host, stall_seconds):
                unless_ready.pop_all()
                return master
        self._settings[host.prefix] = None
        return None


def _release_all(masters: dict[SshSettings, Master]) -> None:
    for settings in list(masters):
        if master := masters.pop(settings, None):
            master.release()
