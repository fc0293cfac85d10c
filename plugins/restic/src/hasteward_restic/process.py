"""Start restic, read its output, and make sure that it ends."""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import select
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from pathlib import Path

from hasteward.adapters.descriptors import exit_descriptor, memory_descriptor
from hasteward.adapters.folders import temporary_directory
from hasteward.domain.errors import DependencyError, HastewardError, WrongPassword
from hasteward.domain.restic_options import ResticOptions
from hasteward_restic.environment import cache_usable, child_environment
from hasteward_restic.failures import (
    REJECTED,
    Redactor,
    ResticExit,
    Retries,
    failure,
    skipped_snapshots,
    stalled,
)
from hasteward_restic.lock_holders import HolderRecord, new_record
from hasteward_restic.password import Password, password_descriptor
from hasteward_restic.program import ResticProgram
from hasteward_restic.stores.files import ssh_files_prefix
from hasteward_restic.stores.variables import secrets_in

PIPE_BYTES = 1024 * 1024
#: enough for restic's error message and the retries before it
_STDERR_KEPT = 64 * 1024
#: with less I/O than this until the stall timeout, restic is retrying and makes no progress
_PROGRESS_BYTES = 64 * 1024
#: the commands that delete files, which moves next to no bytes; they count the files in their output
_DELETING = frozenset({"forget", "prune"})
_FILE_COUNTER = re.compile(rb"(\d+ / \d+ [a-z ]+)\s*\Z")
#: what restic prints if the file of its own lock is gone
_LOST_LOCK = re.compile(
    r"(unable to refresh lock|error while unlocking): .*(no such file|does not exist)"
    r"|lock file was removed in the meantime"
)
_UNLOCK_FAILED = "error while unlocking"
#: the statuses of a restic that has neither crashed nor been interrupted
_ORDERLY_EXITS = frozenset({0, 1, 3, 10, 11, 12})
_TERM_SECONDS = 5.0
_POLL_SECONDS = 0.5


class ResticStalled(Exception):
    """Restic makes no progress. Callers convert this to a domain error after they have ended restic."""


def enlarge_pipe(descriptor: int) -> None:
    """Enlarge the buffer of a pipe. Ignored if the user's limit does not allow it."""
    with contextlib.suppress(OSError):
        fcntl.fcntl(descriptor, fcntl.F_SETPIPE_SZ, PIPE_BYTES)


class ResticProcess:
    """A running restic. Its output goes to memory files, so no pipe has to be read. If restic outlives us, it
    can still print while it removes its lock; a broken pipe would kill it there.

    Start it in the thread that uses it until the end, because the kernel sends the parent-death signal when
    the *thread* that forked has ended.
    """

    def __init__(
        self,
        child: subprocess.Popen[bytes],
        launcher: Launcher,
        *,
        stdout: int,
        stderr: int,
        redact: Redactor,
        record: HolderRecord | None = None,
    ) -> None:
        """Start watching `child` in a thread. `stdout` and `stderr` are the memory files that it prints
        to. `record` is that of a command that locks the repository.
        """
        self._child = child
        self._launcher = launcher
        self._stdout = stdout
        self._stderr = stderr
        self.redact = redact
        self.pid = child.pid
        self._record = record
        if record:
            record.identify(child.pid)
        #: whether somebody else is known to have removed its lock; restic's own report counts once it is gone
        self.has_lost_lock = False
        #: its stdout, kept after its exit only if it has lost its lock
        self.output_without_lock = ""
        self._ended = threading.Event()
        #: a descriptor that becomes readable when restic has ended
        self.bell, bell_writer = os.pipe()
        self._waiter = threading.Thread(
            target=self._watch_until_exit, args=(bell_writer,), name=f"restic-{child.pid}", daemon=True
        )
        self._waiter.start()

    def _watch_until_exit(self, bell_writer: int) -> None:
        """Monitor restic in a thread until it exits; then close `bell_writer`, which wakes up any poll."""
        with contextlib.suppress(OSError, RuntimeError):  # no more descriptors, or threads
            self._monitor(exit_descriptor(self.pid))
        # WNOWAIT leaves the reaping to subprocess; ECHILD means that it has already reaped restic
        with contextlib.suppress(ChildProcessError):
            os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOWAIT)
        if _LOST_LOCK.search(self.stderr_text()):
            self.has_lost_lock = True
        if self.has_lost_lock:
            self.output_without_lock = _read_memory_file(self._stdout).decode("utf-8", "replace")
        self._ended.set()
        os.close(bell_writer)

    def _monitor(self, ended: int) -> None:
        """Pass on restic's output and its reasons for retrying, until the descriptor `ended` signals its
        exit.

        Retries can take minutes. Restic is killed if the store rejects the credentials, which no retry
        changes.
        """
        poller = select.poll()
        poller.register(ended, select.POLLIN)
        try:
            while not poller.poll(_POLL_SECONDS * 1000):
                if self._record:
                    self._record.renew()
                so_far = ResticExit(0, b"", self.stderr_end())
                if so_far.last_retry and not REJECTED.search(so_far.last_retry):
                    self._launcher.retries.heard(self.redact(so_far.last_retry))
                if so_far.lasting_rejection:
                    # It cannot remove its lock with these credentials, and would try that for a minute.
                    self._kill_group()
                if self._launcher.listen is not None:
                    self._launcher.listen(_read_memory_file(self._stdout))
        finally:
            os.close(ended)

    @property
    def stdout(self) -> int:
        """The descriptor of restic's stdout pipe. It exists only with `stream_stdout`."""
        assert self._child.stdout is not None  # noqa: S101 (only asked of one started that way)
        return self._child.stdout.fileno()

    @property
    def gone(self) -> bool:
        """Whether restic has ended."""
        return self._ended.is_set()

    def wait_gone(self, seconds: float) -> bool:
        """Wait at most `seconds` for restic to exit, and return whether it has."""
        return self._ended.wait(seconds)

    def wait_finished(self, stall_seconds: float, tell: Callable[[int], None] = lambda _: None) -> ResticExit:
        """Wait for the end as long as restic makes progress; otherwise raise ResticStalled.

        `tell` is called with the number of bytes that were transferred so far.
        """
        if not self.wait_until(self._ended.wait, stall_seconds, tell):
            raise ResticStalled
        return self.outcome()

    def wait_until(
        self,
        ready: Callable[[float], bool],
        stall_seconds: float,
        tell: Callable[[int], None] = lambda _: None,
    ) -> bool:
        """Call `ready(timeout)` until it returns True. Return False if restic stalls before that.

        Progress is measured by restic's I/O and the file counter that it prints, because over a slow
        connection it leaves its pipes alone for minutes while it transfers whole packs. `tell` receives the
        bytes transferred.
        """
        poll_seconds = min(_POLL_SECONDS, stall_seconds / 2)
        last_progress_at = time.monotonic()
        # nearly every wait for a pipe ends here, without the cost of reading /proc
        if ready(poll_seconds):
            return True
        last_transferred = self._bytes_transferred()
        last_counter = b""
        tell(last_transferred)
        while not ready(poll_seconds):
            now = time.monotonic()
            transferred = self._bytes_transferred()
            tell(transferred)
            match = _FILE_COUNTER.search(_read_memory_file(self._stdout, last=256))
            counter = match[1] if match else last_counter
            if transferred - last_transferred >= _PROGRESS_BYTES or counter != last_counter:
                last_transferred = transferred
                last_counter = counter
                last_progress_at = now
            elif now - last_progress_at >= stall_seconds:
                return False
        return True

    def _bytes_transferred(self) -> int:
        """Return the bytes that restic has read and written, on disk and network; 0 if unknown."""
        try:
            lines = Path(f"/proc/{self.pid}/io").read_text("ascii").splitlines()
        except OSError:
            return 0
        return sum(int(line.split()[1]) for line in lines if line.startswith(("rchar:", "wchar:")))

    def outcome(self) -> ResticExit:
        """Return restic's exit status and output. It is killed if it does not exit within a few seconds."""
        try:
            status = self._child.wait(_TERM_SECONDS)
        except subprocess.TimeoutExpired:
            self._kill_group()
            status = self._child.wait()
        return ResticExit(status, _read_memory_file(self._stdout), self.stderr_end())

    def stdout_end(self) -> str:
        """Return the last part of restic's stdout."""
        return _read_memory_file(self._stdout, _STDERR_KEPT).decode("utf-8", "replace")

    def stderr_end(self) -> str:
        """Return the last part of restic's stderr."""
        return _read_memory_file(self._stderr, _STDERR_KEPT).decode("utf-8", "replace")

    def stderr_text(self) -> str:
        """Return all of restic's stderr."""
        return _read_memory_file(self._stderr).decode("utf-8", "replace")

    def failure(self, doing: str, location: str) -> HastewardError:
        """Return the domain error for restic's exit status and messages."""
        named = self._launcher.named
        return failure(self.outcome(), doing=doing, location=location, redact=self.redact, named=named)

    def stall_error(self, doing: str, seconds: float) -> HastewardError:
        """Return the domain error for a restic that has made no progress for `seconds`."""
        so_far = ResticExit(0, b"", self.stderr_end())
        return stalled(
            so_far,
            doing=doing,
            seconds=seconds,
            redact=self.redact,
            location=self._launcher.location,
            named=self._launcher.named,
        )

    def end(self, patience: float) -> None:
        """Stop restic and close its descriptors.

        It gets `patience` seconds to exit by itself, then SIGTERM, which lets it remove its lock, then
        SIGKILL.
        """
        try:
            if patience and self.wait_gone(patience):
                return
            self._child.terminate()
            if not self.wait_gone(_TERM_SECONDS):
                self._kill_group()
        finally:
            self._close()

    def stop_without_lock(self) -> None:
        """Kill a restic whose lock is gone, before it saves a snapshot. Any thread may call this."""
        self.has_lost_lock = True
        self._kill_group()

    def kill(self) -> None:
        """Kill restic at once. Use this only if it holds no lock, because the lock would stay behind."""
        try:
            self._kill_group()
        finally:
            self._close()

    def _kill_group(self) -> None:
        # the whole group: a helper that was stopped or wedged must not outlive restic
        if self._child.poll() is None:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(self.pid, signal.SIGKILL)

    def _close(self) -> None:
        """Reap the process and close our descriptors. Can be repeated."""
        status = self._child.wait()
        self._waiter.join()
        has_unlocked = status in _ORDERLY_EXITS and _UNLOCK_FAILED not in self.stderr_end()
        if self._record and has_unlocked:
            self._record.remove()
        self._record = None
        if self._child.stdout is not None:
            self._child.stdout.close()
        for descriptor in (self.bell, self._stdout, self._stderr):
            if descriptor >= 0:
                os.close(descriptor)
        self.bell = self._stdout = self._stderr = -1


def _read_memory_file(memory_file: int, last: int = 0) -> bytes:
    """Return a memory file's content, or only its `last` bytes, without moving the writer's position."""
    if memory_file < 0:
        return b""
    size = os.fstat(memory_file).st_size
    return os.pread(memory_file, size, max(0, size - last) if last else 0)


@dataclass(frozen=True, slots=True)
class Launcher:
    """Starts restic for one repository."""

    program: ResticProgram
    location: str = field(repr=False)
    password: Password
    environment: Mapping[str, str] = field(repr=False)
    #: stall timeout in seconds of commands without one of their own
    patience: float = 60.0
    retries: Retries = field(default_factory=Retries)
    #: a second repository, for commands that read from one
    source: str = field(default="", repr=False)
    #: more passwords, by the option that takes the file
    passwords: Mapping[str, str] = field(default_factory=dict, repr=False)
    #: called repeatedly with everything that restic has printed so far
    listen: Callable[[bytes], None] | None = None
    #: the flags that lead to the repository, for suggested commands
    named: Sequence[str] = ()
    options: ResticOptions = field(default_factory=ResticOptions)
    #: the descriptors of certificates and keys
    files: tuple[int, ...] = ()
    #: called with each new process that locks the repository
    on_start: Callable[[ResticProcess], None] | None = None
    #: the user's choice for `lock_seconds`
    retry_lock: float | None = None

    @property
    def lock_seconds(self) -> float:
        """For how long a command waits for the lock of another; by default half the stall timeout."""
        return self.patience / 2 if self.retry_lock is None else self.retry_lock

    def start(
        self, arguments: Sequence[str], *, descriptors: Sequence[int] = (), stream_stdout: bool = False
    ) -> ResticProcess:
        """Start restic, passing the passwords through pipes.

        It inherits `descriptors` under their own numbers. With `stream_stdout`, its stdout is a pipe instead
        of a memory file.
        """
        password = self.password.reveal()
        command = arguments[0]
        environment = self._environment_for(command, password)
        options = [] if cache_usable(environment) else ["--no-cache"]
        with ExitStack() as stack:
            password_pipe = stack.enter_context(password_descriptor(password))
            other_pipes = {
                option: stack.enter_context(password_descriptor(text))
                for option, text in self.passwords.items()
            }
            stdin = subprocess.DEVNULL
            if password == password.strip():
                environment["RESTIC_PASSWORD_FILE"] = f"/dev/fd/{password_pipe}"
            else:
                # restic strips spaces from a file, but not from stdin; --quiet hides its notice about stdin
                stdin = password_pipe
                if command not in _DELETING:
                    options.append("--quiet")
            stdout = _memory_file("stdout", stack)
            stderr = _memory_file("stderr", stack)
            argv = [*_death_signal_prefix(), *ssh_files_prefix(self.files), self.program.path]
            argv += [*options, *self.options.flags, *arguments]
            argv += [f"{option}=/dev/fd/{descriptor}" for option, descriptor in other_pipes.items()]
            inherited = [password_pipe, *other_pipes.values(), *self.files, *descriptors]
            record = new_record(self.environment) if _takes_lock(arguments) else None
            if record:
                stack.callback(os.close, record.descriptor)
                inherited.append(record.descriptor)
            try:
                child = subprocess.Popen(
                    argv,
                    stdin=stdin,
                    stdout=subprocess.PIPE if stream_stdout else stdout,
                    stderr=stderr,
                    bufsize=0,
                    env=environment,
                    pass_fds=inherited,
                    # its own process group, so that Ctrl-C reaches only us, and we can stop restic cleanly
                    process_group=0,
                )
            except OSError as error:
                raise DependencyError(
                    f"restic could not be started: {error}", code="restic.missing"
                ) from error
            redact = Redactor([password.strip(), *self.passwords.values(), *secrets_in(self.environment)])
            process = ResticProcess(
                child, self, stdout=os.dup(stdout), stderr=os.dup(stderr), redact=redact, record=record
            )
        if self.on_start and _takes_lock(arguments):
            self.on_start(process)
        return process

    def _environment_for(self, command: str, password: str) -> dict[str, str]:
        """Return the environment for a restic subcommand, without variables that hold `password`."""
        environment = child_environment(self.environment, self.location, password)
        if command == "backup":
            environment["TMPDIR"] = temporary_directory(environment)
        if command == "dump":
            # restic caches 64 MiB of blobs, and by default Go lets as much garbage pile up beside them
            environment.setdefault("GOGC", "30")
        if command in _DELETING:
            # The file counter is the only sign of progress, so it must appear within the stall timeout.
            environment["RESTIC_PROGRESS_FPS"] = f"{max(0.1, 4 / self.patience):.2f}"
        if self.source:
            environment["RESTIC_FROM_REPOSITORY"] = self.source
        return environment

    def run(self, arguments: Sequence[str], *, doing: str) -> bytes:
        """Run a short restic command and return its stdout. `doing` describes it in the error if it fails."""
        with contextlib.closing(Query(self, arguments, doing=doing)) as query:
            return query.answer()


class Query:
    """A short restic command that runs in the background."""

    def __init__(
        self, launcher: Launcher, arguments: Sequence[str], *, doing: str, again: bool = False
    ) -> None:
        """Start the command.

        `doing` describes it in errors. `again` marks the retry after a cache error, which is not retried
        itself.
        """
        self._launcher = launcher
        self._arguments = arguments
        self._doing = doing
        self._is_retry = again
        self._password = launcher.password.reveal()
        self._process = launcher.start(arguments)
        #: after `answer`: the ids of the snapshots that restic could not read, and went on without
        self.skipped_snapshots: list[str] = []

    @property
    def has_ended(self) -> bool:
        """Whether restic has exited."""
        return self._process.gone

    def answer(self) -> bytes:
        """Wait for the command and return its output. Raise a domain error if it fails or stalls.

        It is repeated if the password has another variant (with or without spaces), or the cache was
        unreadable.
        """
        patience = self._launcher.patience
        try:
            outcome = self._process.wait_finished(patience)
        except ResticStalled:
            raise self._process.stall_error(self._doing, patience) from None
        if outcome.wrong_password and self._launcher.password.refused(self._password):
            return self._repeat(again=False)
        if outcome.cache_unread and not self._is_retry:
            # Try once more: if two restic processes create the cache at the same time, one can read the
            # other's version file while it is still empty.
            return self._repeat(again=True)
        if outcome.status != 0:
            error = self._process.failure(self._doing, self._launcher.location)
            if isinstance(error, WrongPassword):
                source = self._launcher.password.source
                error.hint = f"the password was taken from {source}; give this repository's own"
            raise error
        self.skipped_snapshots = skipped_snapshots(self._process.stderr_text())
        return outcome.stdout

    def _repeat(self, *, again: bool) -> bytes:
        """Return the output of a second run of the command."""
        second = Query(self._launcher, self._arguments, doing=self._doing, again=again)
        with contextlib.closing(second):
            output = second.answer()
        self.skipped_snapshots = second.skipped_snapshots
        return output

    def close(self) -> None:
        """End the command."""
        self._process.end(0)


def _takes_lock(arguments: Sequence[str]) -> bool:
    command = arguments[0]
    if command == "copy":
        return True  # its --no-lock applies only to the source
    return command not in {"init", "unlock"} and "--no-lock" not in arguments


def _memory_file(name: str, stack: ExitStack) -> int:
    descriptor = memory_descriptor(f"restic-{name}")
    stack.callback(os.close, descriptor)
    return descriptor


def _death_signal_prefix() -> list[str]:
    """Return the command prefix that makes the kernel terminate restic if we are killed.

    Without util-linux the prefix is empty; nothing incomplete is saved either way.
    """
    setpriv = shutil.which("setpriv")
    if setpriv is None or Path(setpriv).resolve().name != "setpriv":
        # busybox has an applet of this name that does not know the option
        return []
    return [setpriv, "--pdeathsig", "TERM", "--"]
