"""Start processes behind a command prefix, and lock the host that it leads to."""

from __future__ import annotations

import contextlib
import hashlib
import os
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path

from hasteward.adapters.files import try_lock
from hasteward.domain.errors import DependencyError, InvalidInput, ProgramMissing, Refused
from hasteward.domain.hosts.command_secrets import masked_text
from hasteward.domain.hosts.prefix import command_line, has_ssh, has_sudo_shell
from hasteward.domain.hosts.quoting import as_lines
from hasteward.domain.lock_holder import describe_holder
from hasteward.ports.host import HostRef
from hasteward_via.login import gated_argv, pass_gate
from hasteward_via.shared_logins import Master, SharedLogins
from hasteward_via.stream import ProcessStream

__all__ = ["child_environment", "command_line"]

#: variables that docker, podman, ssh, sudo and kubectl need; no others are passed on
_INHERITED_NAMES = frozenset(
    {
        "PATH",
        "HOME",
        "USER",
        "LOGNAME",
        "SHELL",
        "LANG",
        "TZ",
        "TMPDIR",
        "XDG_RUNTIME_DIR",
        "XDG_CONFIG_HOME",
        "XDG_DATA_HOME",
        "SSH_AUTH_SOCK",
        "SSH_AGENT_PID",
        "CONTAINER_HOST",
        "CONTAINER_SSHKEY",
        "CONTAINER_CONNECTION",
        "CONTAINERS_CONF",
        "CONTAINERS_CONF_OVERRIDE",
        "CONTAINERS_STORAGE_CONF",
        "PODMAN_CONNECTIONS_CONF",
        "KUBECONFIG",
    }
)
_INHERITED_PREFIXES = ("LC_", "DOCKER_")
#: more than a run writes about itself into a lock file
_HOLDER_BYTES = 1024


class HostProcesses:
    """Implements `hasteward.ports.host.Host`. Lock files are in the folder `locks` and are never deleted."""

    runs_shells = True

    def __init__(self, environment: Mapping[str, str], locks: Path) -> None:
        self._environment = child_environment(environment)
        self.locks = locks
        #: the prefixes that were seen to work, and to neither read nor print
        self._quiet_logins: set[tuple[str, ...]] = set()
        self._logins = SharedLogins(self._environment)

    @contextlib.contextmanager
    def run(self, host: HostRef, argv: Sequence[str], *, stall_seconds: float) -> Iterator[ProcessStream]:
        """Run `argv` behind the host's command prefix, and yield its stream.

        Raises InvalidInput if the prefix cannot run a script, before that script has started.
        """
        # Other arguments continue a prefix such as ``ssh db1 docker``, which can start no shell.
        is_script = argv[0] == "sh"
        if is_script and has_sudo_shell(host.prefix):
            raise InvalidInput(
                "the command prefix has sudo with -i or -s, whose shell garbles the commands",
                hint="omit that option, as in --via 'sudo -u postgres'; if the programs are then not found,"
                " append env PATH=FOLDER:/usr/bin:/bin to the prefix",
                code="via.sudo_shell",
            )
        is_gated = is_script and bool(host.prefix) and host.prefix not in self._quiet_logins
        if is_gated:
            argv = gated_argv(host.prefix, argv)
        elif is_script and has_ssh(host.prefix):
            argv = as_lines(argv)
        command = command_line(host.prefix, argv)
        with (
            self._logins.master(host, stall_seconds) as master,
            contextlib.closing(self._start(command, stall_seconds, master)) as stream,
        ):
            if is_gated and pass_gate(stream, host):
                self._quiet_logins.add(host.prefix)
            yield stream

    def log_out(self) -> None:
        """End each shared login as soon as no command uses it. A later command logs in again."""
        self._logins.close()

    def _start(self, command: Sequence[str], stall_seconds: float, master: Master | None) -> ProcessStream:
        """Start a process in a session of its own, because its wrapper may kill the whole process group."""
        if master:
            command = [command[0], "-S", str(master.socket), *command[1:]]
        stdin_reader, stdin_writer = os.pipe()
        stdout_reader, stdout_writer = os.pipe()
        # open to all: the process may run as another user, and open them by name (/dev/stdin, /dev/stdout)
        os.fchmod(stdin_reader, 0o644)
        os.fchmod(stdout_writer, 0o622)
        try:
            child = subprocess.Popen(
                command,
                stdin=stdin_reader,
                stdout=stdout_writer,
                stderr=subprocess.PIPE,
                bufsize=0,
                env=self._environment,
                start_new_session=True,
            )
        except OSError as error:
            os.close(stdin_writer)
            os.close(stdout_reader)
            raise ProgramMissing(
                f"{masked_text(command[0])} cannot be started: {error.strerror}",
                hint="check the value of --via",
                code="via.program",
            ) from error
        finally:
            os.close(stdin_reader)
            os.close(stdout_writer)
        return ProcessStream(child, stdin_writer, stdout_reader, stall_seconds=stall_seconds, master=master)

    @contextlib.contextmanager
    def lock(self, host: HostRef) -> Iterator[None]:
        """Lock the host against other runs on this machine, or raise Refused. The kernel unlocks it if we
        die.

        The lock is exclusive, unless the run only reads; it then has a name in `host.reader`. Readers share
        the host's lock, and a second lock keeps out only readers with the same name.
        """
        with contextlib.ExitStack() as stack:
            stack.enter_context(self._hold_lock_file(host, host.prefix, shared=bool(host.reader)))
            if host.reader:
                stack.enter_context(self._hold_lock_file(host, (*host.prefix, "", host.reader), shared=False))
            yield

    @contextlib.contextmanager
    def _hold_lock_file(self, host: HostRef, key: Sequence[str], *, shared: bool) -> Iterator[None]:
        """Hold the lock file for `key` during the block. Raise Refused if another run holds it."""
        name = hashlib.sha256("\0".join(key).encode()).hexdigest()[:32]
        try:
            self.locks.mkdir(parents=True, exist_ok=True, mode=0o700)
            descriptor = os.open(self.locks / name, os.O_RDWR | os.O_CREAT | os.O_CLOEXEC, 0o600)
        except OSError as error:
            raise DependencyError(
                f"cannot create a lock file in {self.locks}: {error.strerror}",
                hint="make that directory writable for this user",
                code="lock.unavailable",
            ) from error
        try:
            if not try_lock(descriptor, shared=shared):
                holder = describe_holder(os.read(descriptor, _HOLDER_BYTES).decode(errors="replace"))
                raise Refused(
                    f"another run of hasteward is working on {host}{f': {holder}' if holder else ''}",
                    hint="wait until it has ended",
                    code="lock.held",
                )
            # A shared lock names nobody, because its last taker may be the first to end.
            with contextlib.suppress(OSError):  # on a full disk the lock works without a name
                os.ftruncate(descriptor, 0)
                os.write(descriptor, b"" if shared else host.holder.encode())
            yield
        finally:
            os.close(descriptor)


def child_environment(given: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that a child may inherit: no settings of hasteward, restic or the repository."""
    kept = {
        name: value
        for name, value in given.items()
        if name in _INHERITED_NAMES or name.startswith(_INHERITED_PREFIXES)
    }
    return {"PATH": os.defpath} | kept
