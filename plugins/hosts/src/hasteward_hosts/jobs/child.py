"""Carry out a job for one cluster in a process of its own.

A thread cannot be interrupted while it waits for a server, and a process can: it then cleans up as a command
does after Ctrl-C. The request arrives through a socket, so its secrets are in no argument. Events and the
answer go back the same way. If the socket is closed, also by the death of the parent, the child stops.
"""

from __future__ import annotations

import contextlib
import os
import pickle
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable
from dataclasses import replace
from multiprocessing.connection import Connection
from types import FrameType
from typing import TYPE_CHECKING, NamedTuple

from hasteward.adapters.programs import ProgramExit
from hasteward.adapters.system import SystemClock, leave_no_core_dump
from hasteward.app.output.results import Envelope
from hasteward.app.world import World
from hasteward.domain.errors import ExitCode, Interrupted, RunFailed
from hasteward.domain.units import duration
from hasteward.ports.interruption import Stopped
from hasteward_commands.relay import Relay, replay

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward_hosts.jobs.results import Job

#: how long a child may clean up before it is killed
_GRACE_SECONDS = 120.0
_POLL_SECONDS = 0.2
#: how a child ends that is stopped before its job has begun: after and before it has set its signal handler
_STOPPED_STATUSES = {0, -signal.SIGTERM}


class TimeLimit(NamedTuple):
    """After how many `seconds` a child is stopped, and the `error` that it then ends with."""

    seconds: float
    error: RunFailed

    @classmethod
    def of_timeout(cls, seconds: float) -> TimeLimit:
        """Return the limit of a job's `timeout`."""
        error = RunFailed(
            f"it did not end within the job's timeout of {duration(seconds)}, and was stopped",
            hint="its log shows where it waited; if it only needs longer, raise timeout",
            code="job.timeout",
        )
        return cls(seconds, error)


def pickle_job(job: Job, outer: Execution, *, verbose: bool) -> bytes | None:
    """Pickle a job for a child process; return None if a plugin's request cannot be pickled.

    The job's callbacks are left out, because only the parent calls them. The child also gets the settings of
    the `outer` run, to which the job belongs.
    """
    bare = replace(job, hooks=None, explain=None, reason_to_skip=None)
    world = outer.world
    try:
        return pickle.dumps((bare, set(world.reserved), world.settings, outer.asked_by, verbose))
    except pickle.PicklingError, AttributeError, TypeError:
        return None


def run_in_child(
    order: bytes, reporter: object, limit: TimeLimit | None, stop: Callable[[], bool]
) -> Envelope:
    """Run the pickled job `order` in a child process, and return its answer.

    The child is stopped at its `limit` or when `stop` returns True, and killed if its cleanup takes too
    long. Its calls of `emit`, `hide` and `detail` go to `reporter`. Raises RunFailed if it times out or gives
    no answer, and Interrupted if it is stopped before the job has begun.
    """
    if limit and limit.seconds <= 0:  # other clusters have used up the time
        raise limit.error
    ours, theirs = socket.socketpair()
    with ours, Connection(socket.dup(ours.fileno())) as link:
        with theirs:
            # a process group of its own: the signal comes from us alone, and only once
            child = subprocess.Popen(
                [sys.executable, "-P", "-m", __name__, str(theirs.fileno())],
                pass_fds=[theirs.fileno(), *filter(_is_inherited, range(3, 256))],
                process_group=0,
            )
        deadline = time.monotonic() + (limit.seconds if limit else float("inf"))
        answer = None
        stopped = False
        timed_out = False
        try:
            link.send_bytes(order)
            while answer is None:
                expired = time.monotonic() >= deadline
                if stopped and expired:
                    break  # the time for its cleanup is over too
                if not stopped and (expired or stop()):
                    stopped = True
                    timed_out = expired
                    deadline = time.monotonic() + _GRACE_SECONDS
                    ours.shutdown(socket.SHUT_WR)  # this asks the child to stop
                answer = _receive(link, reporter)
        except EOFError, OSError:
            pass
        finally:
            grace_left = max(0, deadline - time.monotonic())
            status = _wait_or_kill(child, grace_left if stopped and answer is None else _GRACE_SECONDS)
    if limit and timed_out and (answer is None or answer.exit_code == ExitCode.INTERRUPTED):
        raise limit.error
    if answer is None and status in _STOPPED_STATUSES and stop():
        raise Interrupted("stopped while its process was starting")
    if answer is None:
        raise RunFailed(
            f"its process {ProgramExit(status).ending}, without an answer",
            hint="look for an out-of-memory kill in the kernel log",
            code="job.killed",
        )
    return answer


def _is_inherited(descriptor: int) -> bool:
    """Return whether this process has inherited the file descriptor, which its child then needs too.

    For example, the user may have given ``/dev/fd/3`` as a password file.
    """
    with contextlib.suppress(OSError):
        return os.get_inheritable(descriptor)
    return False


def _receive(link: Connection, reporter: object) -> Envelope | None:
    """Wait briefly for a message of the child. Return its final answer, or forward an event and return
    None.
    """
    if link.poll(_POLL_SECONDS):
        message = link.recv()
        if isinstance(message, Envelope):
            return message
        replay(message, reporter)
    return None


def _wait_or_kill(child: subprocess.Popen[bytes], patience: float) -> int:
    """Wait up to `patience` seconds for the child, kill it if it still runs, and return its exit status."""
    with contextlib.suppress(subprocess.TimeoutExpired):
        child.wait(patience)
    child.kill()
    return child.wait()


def _stop(number: int, _frame: FrameType | None) -> None:
    """Raise Stopped on the first signal and ignore later ones: systemd and the parent may both send one."""
    signal.signal(number, lambda *_: None)
    raise Stopped(number)


def _stop_when_closed(link: Connection) -> None:
    """Wait until the parent closes the link or dies, then interrupt the main thread with SIGTERM.

    A cleanup can hang on a frozen server, and a dead parent kills nobody. So the child then kills itself,
    which lets restic and the guard of a scratch folder clean up.
    """
    with contextlib.suppress(EOFError, OSError):
        link.recv_bytes()
    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)
    time.sleep(_GRACE_SECONDS)
    os.kill(os.getpid(), signal.SIGKILL)


def _main() -> None:
    """As the child: receive a job on the socket named in argv, run it, and send back events and the
    answer.
    """
    leave_no_core_dump()
    link = Connection(int(sys.argv[1]))
    lock = threading.Lock()

    def send(message: object) -> None:
        with lock, contextlib.suppress(OSError):
            link.send(message)

    job, reserved, settings, asked_by, verbose = link.recv()
    parent = Relay(send)
    world = World(reserved=reserved, settings=settings)
    if verbose:
        from hasteward.cli.trace import traced

        world = traced(world, parent.detail, SystemClock())
    signal.signal(signal.SIGTERM, _stop)
    threading.Thread(target=_stop_when_closed, args=(link,), daemon=True).start()
    answer = job.start(world, parent, asked_by=asked_by)
    signal.signal(signal.SIGTERM, signal.SIG_IGN)
    try:
        send(answer)
    except pickle.PicklingError, AttributeError, TypeError:
        # The data of a plugin's command may not be picklable. The exit status and errors still are.
        send(replace(answer, data=None))


if __name__ == "__main__":
    with contextlib.suppress(KeyboardInterrupt, EOFError):
        _main()
