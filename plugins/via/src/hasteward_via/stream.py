"""A local process as an exec stream, with the same frames as a process in a pod."""

from __future__ import annotations

import contextlib
import fcntl
import os
import re
import select
import signal
import subprocess
import threading
import time
from typing import Protocol

from hasteward.ports.kubernetes import Channel, ExitStatus, Output, StreamBroken, StreamStalled

_CHUNK = 256 * 1024
_PIPE_BYTES = 1024 * 1024
#: Programs read and write a pipe a page at a time, and each page would wake us. So after such a small step we
#: pause, while the pipe takes up the difference. It holds more than a database program moves in that time.
_PAUSE_SECONDS = 0.003
_PAGE = 4096
_STDERR_KEPT = 256 * 1024
_SIGNAL_EXIT_BASE = 128
#: longer than a wrapper takes to end its own processes
_KILL_AFTER_SECONDS = 7.0
#: Most processes end at once. runuser sleeps for two seconds after its command has ended.
_CLOSE_WAIT_SECONDS = 0.25
#: the exit status of ssh for a failure of its own
_SSH_FAILED = 255
#: what ssh says when it cannot use the shared login, and so logs in by itself
_NOT_SHARED = re.compile(rb"^(mux_client_\w+|Control socket connect\(.*\)): .*\r\n", re.MULTILINE)


class SharedConnection(Protocol):
    """What a stream needs of the master whose login it uses."""

    #: set when a command has stalled
    is_in_doubt: bool

    def last_words(self) -> str:
        """Return what ssh has said about the end of the connection; "" if it has not ended."""


def _enlarge(pipe: int) -> bool:
    """Enlarge the buffer of a pipe. Return False if the user's limit does not allow it."""
    try:
        fcntl.fcntl(pipe, fcntl.F_SETPIPE_SZ, _PIPE_BYTES)
    except OSError:
        return False
    return True


def _signal_group(child: subprocess.Popen[bytes], how: signal.Signals) -> None:
    """Signal the child's process group. If it is another user's, only its closed input can end it."""
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(child.pid, how)


def reap(child: subprocess.Popen[bytes]) -> None:
    """Wait a moment for a child that was told to end. A thread waits on, and kills it if it does not."""
    reaper = threading.Thread(target=_wait_or_kill, args=(child,), name="reaper", daemon=True)
    reaper.start()
    reaper.join(_CLOSE_WAIT_SECONDS)


def _wait_or_kill(child: subprocess.Popen[bytes]) -> None:
    try:
        child.wait(_KILL_AFTER_SECONDS)
    except subprocess.TimeoutExpired:
        _signal_group(child, signal.SIGKILL)
        child.wait()


class ProcessStream:
    """Implements `hasteward.ports.kubernetes.ExecStream`. Use it from one thread.

    The descriptors `stdin` and `stdout` are our ends of the child's pipes; the stream closes them. `master`
    holds the login of a child that is an ssh with a shared connection.
    """

    def __init__(
        self,
        child: subprocess.Popen[bytes],
        stdin: int,
        stdout: int,
        *,
        stall_seconds: float,
        master: SharedConnection | None = None,
    ) -> None:
        assert child.stderr is not None  # noqa: S101 - started with a pipe
        self._child = child
        self._master = master
        self._stall_seconds = stall_seconds
        self._stdin: int | None = stdin
        self._stdout: int | None = stdout
        self._open_pipes = {stdout: Channel.STDOUT, child.stderr.fileno(): Channel.STDERR}
        for descriptor in (stdin, *self._open_pipes):
            os.set_blocking(descriptor, False)
        self._may_pause = _enlarge(stdout) and _enlarge(stdin)
        #: whether the last read has emptied the pipe of a program that is in the middle of its output
        self._is_ahead = False
        self._buffer = bytearray(_CHUNK)
        self._stderr = bytearray()
        self._pending_stdout: Output | None = None
        self._status_returned = False

    # -- the port -------------------------------------------------------------------------------------------

    def receive(self) -> Output | ExitStatus | None:
        """Return the next output; after the last output the exit status; and from then on None."""
        if self._stderr:
            kept, self._stderr = self._stderr, bytearray()
            return Output(Channel.STDERR, memoryview(kept))
        if self._pending_stdout is not None:
            waiting = self._pending_stdout
            self._pending_stdout = None
            return waiting
        if self._is_ahead:
            self._pause()
        deadline = self._stall_deadline()
        while self._open_pipes:
            for descriptor, _ in self._poll(deadline, to_write=False):
                output = self._read(descriptor)
                if output is not None:
                    return output
        if self._status_returned:
            return None
        self._status_returned = True
        return self._wait_for_exit()

    def send(self, data: bytes | memoryview) -> bool:
        """Write `data` to the process's standard input, and return whether all of it was written.

        Stop early if the process writes to stdout or closes its input; `receive` then gives its answer.
        """
        rest = memoryview(data).cast("B")
        deadline = self._stall_deadline()
        while len(rest):
            if self._pending_stdout is not None or self._stdin is None or not self._open_pipes:
                return False
            for descriptor, _ in self._poll(deadline, to_write=True):
                if descriptor != self._stdin:
                    self._buffer_output(descriptor)
                    deadline = self._stall_deadline()
                    continue
                try:
                    count = os.write(descriptor, rest[:_CHUNK])
                except BlockingIOError:
                    continue
                except BrokenPipeError:
                    return False
                rest = rest[count:]
                if len(rest) and count < _CHUNK:
                    self._pause()  # The pipe is full.
                deadline = self._stall_deadline()
        return True

    def finish_input(self) -> None:
        """Close the process's standard input."""
        stdin, self._stdin = self._stdin, None
        if stdin is not None:
            os.close(stdin)

    def set_stall_timeout(self, seconds: float) -> None:
        """Change the stall timeout of all later waits."""
        self._stall_seconds = seconds

    def close(self) -> None:
        """End the process. With docker and ssh, the remote process ends because its input is closed.

        TERM lets a wrapper reap its children. KILL would leave them to process 1, which may be a database.
        """
        is_running = self._child.poll() is None
        if is_running:
            _signal_group(self._child, signal.SIGTERM)
        self.finish_input()
        stdout, self._stdout = self._stdout, None
        if stdout is not None:
            os.close(stdout)
        if self._child.stderr is not None:
            self._child.stderr.close()
        if is_running:
            reap(self._child)

    # -- before the command has started ---------------------------------------------------------------------

    def send_line(self, line: str) -> None:
        """Write a short line, for which the pipe has room, whatever the process has printed."""
        if self._stdin is not None:
            with contextlib.suppress(BrokenPipeError):
                os.write(self._stdin, f"{line}\n".encode())

    def receive_line(self) -> str | None:
        """Return the next line of stdout, or None at its end. All other output is left for `receive`."""
        line = bytearray()
        deadline = self._stall_deadline()
        while self._stdout in self._open_pipes:
            for descriptor, _ in self._poll(deadline, to_write=False):
                if descriptor != self._stdout:
                    self._buffer_output(descriptor)
                    continue
                byte = os.read(descriptor, 1)
                if not byte and not line:
                    return None
                if byte in {b"", b"\n"}:
                    return line.decode(errors="replace").rstrip()
                line += byte
        return None

    def preview_failure(self, stdout: str) -> tuple[ExitStatus, str]:
        """Wait for the end of a process that has closed its stdout, and return its status and its stderr.

        `receive` still returns both. `stdout` is added to stderr, because docker prints some errors there.
        """
        while self._open_pipes:
            for descriptor, _ in self._poll(self._stall_deadline(), to_write=False):
                self._buffer_output(descriptor)
        self._stderr += stdout.encode()
        return self._wait_for_exit(), self._stderr.decode(errors="replace")

    # -- internals -------------------------------------------------------------------------------------------

    def _pause(self) -> None:
        if self._may_pause:
            time.sleep(_PAUSE_SECONDS)

    def _stall_deadline(self) -> float:
        return time.monotonic() + self._stall_seconds

    def _poll(self, deadline: float, *, to_write: bool) -> list[tuple[int, int]]:
        """Wait for output or, with `to_write`, for room in stdin, and return the poll events.

        Raises StreamStalled at the deadline.
        """
        poll = select.poll()
        for descriptor in self._open_pipes:
            poll.register(descriptor, select.POLLIN)
        if to_write and self._stdin is not None:
            poll.register(self._stdin, select.POLLOUT)
        ready = poll.poll(max(0.0, deadline - time.monotonic()) * 1000)
        if not ready:
            if self._master:
                self._master.is_in_doubt = True
            raise StreamStalled(
                f"no data was transferred for {self._stall_seconds:g} s",
                hint="check the server and the network; if they are only slow, raise --stall-timeout",
            )
        return ready

    def _read(self, descriptor: int) -> Output | None:
        """Return the output available on a pipe, or None. A pipe that has ended is no longer polled."""
        try:
            count = os.readv(descriptor, [self._buffer])
        except BlockingIOError:
            return None
        # Whole pages come from a full output buffer. An answer that somebody waits for has any length.
        self._is_ahead = 0 < count < _CHUNK and count % _PAGE == 0
        if count == 0:
            del self._open_pipes[descriptor]
            return None
        channel = self._open_pipes[descriptor]
        data = memoryview(self._buffer)[:count]
        if self._master and channel is Channel.STDERR:
            data = memoryview(_NOT_SHARED.sub(b"", data))
        return Output(channel, data) if data else None

    def _buffer_output(self, descriptor: int) -> None:
        """Keep output that arrives during `send` for a later `receive`. Of stderr, only the end is kept."""
        output = self._read(descriptor)
        if output is None:
            return
        if output.channel is Channel.STDERR:
            self._stderr += output.data
            del self._stderr[:-_STDERR_KEPT]
        else:
            self._pending_stdout = Output(output.channel, memoryview(bytes(output.data)))

    def _wait_for_exit(self) -> ExitStatus:
        """Wait for the process to exit and return its status. As in a shell, signal N gives 128 + N."""
        try:
            code = self._child.wait(self._stall_seconds)
        except subprocess.TimeoutExpired as error:
            raise StreamBroken("the process closed its output, but did not exit") from error
        if code == 0:
            return ExitStatus(success=True, exit_code=0, message="")
        if code < 0:
            message = f"command was ended by signal {-code}"
            return ExitStatus(success=False, exit_code=_SIGNAL_EXIT_BASE - code, message=message)
        message = f"command exited with {code}"
        if self._master and code == _SSH_FAILED and (reason := self._master.last_words()):
            message += f": {reason}"
        return ExitStatus(success=False, exit_code=code, message=message)
