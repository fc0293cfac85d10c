"""Run a program that the user configured, without a shell. After a timeout, its process group is killed."""

from __future__ import annotations

import contextlib
import os
import select
import signal
import subprocess
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field

from hasteward.adapters.descriptors import exit_descriptor, memory_descriptor

#: a program that prints more than this is killed
OUTPUT_LIMIT = 64 * 1024
_CHUNK = 64 * 1024


@dataclass(frozen=True, slots=True)
class ProgramExit:
    """How a program has ended. `status` is None if it was killed by us, and `why` is the reason."""

    status: int | None
    output: bytes = field(default=b"", repr=False)
    why: str = ""

    @property
    def ending(self) -> str:
        """The outcome for messages, such as ``ended with 3`` or ``was ended by SIGSEGV``."""
        if self.status is None:
            return self.why
        if self.status < 0:
            with contextlib.suppress(ValueError):
                return f"was ended by {signal.Signals(-self.status).name}"
        return f"exited with status {self.status}"


def run_program(
    argv: Sequence[str],
    environment: Mapping[str, str],
    *,
    seconds: float,
    stdin: bytes = b"",
    with_stderr: bool = False,
    chatty: bool = False,
) -> ProgramExit:
    """Run a program for at most `seconds`. Raise OSError if it cannot be started.

    Its stderr is discarded unless `with_stderr` is set. A program that prints more than OUTPUT_LIMIT is
    killed; with `chatty` it may print any amount, and the end of the output is kept.
    """
    stdin_file = memory_descriptor("stdin")
    try:
        os.write(stdin_file, stdin)
        os.lseek(stdin_file, 0, os.SEEK_SET)
        child = subprocess.Popen(
            list(argv),
            stdin=stdin_file,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT if with_stderr else subprocess.DEVNULL,
            env=dict(environment),
            bufsize=0,
            # its own process group, so that its children can be killed with it
            process_group=0,
        )
    finally:
        os.close(stdin_file)
    kill_reason = "was given up"  # stays set if the reading is interrupted, so that the child is killed
    try:
        kill_reason, output = _read_output(child, seconds, chatty=chatty)
    finally:
        if kill_reason:
            # the child is not reaped yet, so its process group id cannot have been reused
            with contextlib.suppress(ProcessLookupError, PermissionError):
                os.killpg(child.pid, signal.SIGKILL)
        status = child.wait()
        if child.stdout is not None:
            child.stdout.close()
    return ProgramExit(None if kill_reason else status, output, kill_reason)


def _read_output(child: subprocess.Popen[bytes], seconds: float, *, chatty: bool) -> tuple[str, bytes]:
    """Collect the child's output until it exits, times out or prints too much.

    Return the reason to kill the child ("" if it has exited by itself) and the output. A `chatty` child may
    print any amount, of which only the end is kept.
    """
    assert child.stdout is not None  # noqa: S101 (it was started with a pipe)
    pipe = child.stdout.fileno()
    os.set_blocking(pipe, False)
    exit_notifier = exit_descriptor(child.pid)
    poller = select.poll()
    poller.register(pipe, select.POLLIN)
    poller.register(exit_notifier, select.POLLIN)
    deadline = time.monotonic() + seconds
    output = bytearray()
    try:
        while (seconds_left := deadline - time.monotonic()) > 0:
            events = dict(poller.poll(seconds_left * 1000))
            with contextlib.suppress(BlockingIOError):
                # read before checking the exit, so that the last output is not lost
                while chunk := os.read(pipe, _CHUNK):
                    output += chunk
                    if chatty:
                        del output[:-OUTPUT_LIMIT]
                        if time.monotonic() >= deadline:
                            break
                    elif len(output) > OUTPUT_LIMIT:
                        return f"printed more than {OUTPUT_LIMIT // 1024} KiB", b""
                if pipe in events:
                    poller.unregister(pipe)
            if exit_notifier in events:
                return "", bytes(output)
        return f"did not end within {seconds:g} s", bytes(output)
    finally:
        os.close(exit_notifier)
