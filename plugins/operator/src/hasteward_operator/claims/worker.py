"""The process of the Job. It does nothing without an order, so a second pod would repeat nothing."""

from __future__ import annotations

import contextlib
import hashlib
import os
import queue
import signal
import threading
import time
from collections.abc import Iterator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any, ClassVar

from hasteward import __version__
from hasteward.app.execution import Execution
from hasteward.app.output.document import Result
from hasteward.app.output_file import Writer
from hasteward.app.run import run
from hasteward.domain.errors import DependencyError, ExitCode, HastewardError, Interrupted, RunFailed
from hasteward_commands.relay import Relay, replay
from hasteward_operator.claims.codec import decoded, encoded
from hasteward_operator.claims.messages import (
    FROM_WORKER,
    HEADER,
    TO_WORKER,
    Done,
    Frame,
    Order,
    PlanQuestion,
    Reply,
    Stop,
)

#: how long the follower may take to connect, or be silent
_FOLLOWER_TIMEOUT_SECONDS = 90.0
_ALIVE_SECONDS = 1.0
#: the frames of data that may wait in memory
_MAX_QUEUED_FRAMES = 8


@dataclass(frozen=True, slots=True)
class WorkerData(Result):
    """The `result` of the last command, and its exit status."""

    result: Any
    exit_code: ExitCode

    @property
    def status(self) -> ExitCode:
        """The exit status of the last command."""
        return self.exit_code


@dataclass(frozen=True, slots=True)
class WorkerRequest:
    """Carry out the orders of one follower, until it has gone."""

    command: ClassVar[str] = "worker"

    def perform(self, run: Execution) -> WorkerData:
        """Carry out requests from the user's machine (the follower), until it leaves or interrupts.

        The worker ends with the last request's result or error, so that the Job's status and log show it even
        if the follower has not seen it.
        """
        done = Done()
        with contextlib.closing(_Link()) as link:
            link.wait_for_follower()
            while not isinstance(done.error, Interrupted):
                order = link.receive()
                if not order:
                    break
                # `receive` returns an error for an order that it cannot decode.
                done = _carry_out(order, link, run) if isinstance(order, Order) else Done(error=order)
                link.send(done)
        if done.error:
            raise done.error
        result = done.result if isinstance(done.result, Result) else None
        return WorkerData(result, result.status if result else ExitCode.OK)


def _carry_out(order: Order, link: _Link, outer: Execution) -> Done:
    """Run an order, and send its events, confirmation prompt and output file to the user's machine.

    `outer` is the run of ``hasteward worker`` itself.
    """

    def ask() -> bool | None:
        link.send(PlanQuestion())
        reply = link.receive()
        return reply.confirmed if isinstance(reply, Reply) else False

    def report(message: Any) -> None:
        link.send(message)
        replay(message, outer.recorder)  # the pod's log

    output = _RemoteOutput(link)
    finished = run(
        order,
        world=replace(outer.world, output=output, loaded=outer.plugins),
        confirmation=replace(order.confirmation, ask=ask),
        reporter=Relay(report),
        part_of=outer.command,
        run_id=order.run,
    )
    return Done(finished.data, finished.error, output.digest)


class _Link:
    """The worker's end of the two FIFOs.

    Separate threads use them, so that no signal cuts a frame and no event waits for a reader.
    """

    def __init__(self) -> None:
        """Create the two FIFOs through which the user's machine talks to this pod, and a thread for each."""
        self._frames: queue.SimpleQueue[tuple[Frame, bytes]] = queue.SimpleQueue()
        self._received: queue.SimpleQueue[Any] = queue.SimpleQueue()
        #: limits the data frames in memory, so that a slow reader slows the export down
        self._free_slots = threading.Semaphore(_MAX_QUEUED_FRAMES)
        self._connected = threading.Event()
        self._closed = threading.Event()
        self._last_heard = time.monotonic()
        try:
            for name in (TO_WORKER, FROM_WORKER):
                os.mkfifo(name, 0o600)
        except OSError as error:
            raise RunFailed(f"{error.strerror}: no FIFO can be made in /tmp", code="claim.lost") from error
        for work in (self._read, self._write):
            threading.Thread(target=work, name="link", daemon=True).start()

    def wait_for_follower(self) -> None:
        """Wait until a follower connects. Raise DependencyError after a timeout."""
        if not self._connected.wait(_FOLLOWER_TIMEOUT_SECONDS):
            raise DependencyError("no workstation has connected; nothing was done", code="claim.lost")

    def _is_follower_gone(self) -> bool:
        """Whether the follower has disconnected, or has been silent for too long. Both are final."""
        if time.monotonic() - self._last_heard > _FOLLOWER_TIMEOUT_SECONDS:
            self._closed.set()
        return self._closed.is_set()

    def receive(self) -> Any:
        """Return the next message, or the error why it cannot be read; None once the follower has gone."""
        while True:
            # Wait in short slices, because a signal that arrives just before a wait is handled after it.
            with contextlib.suppress(queue.Empty):
                return self._received.get(timeout=_ALIVE_SECONDS)
            if self._is_follower_gone():
                return None

    def send(self, message: object) -> None:
        """Send a message. Without a follower it is dropped, and the run goes on."""
        if not self._is_follower_gone():
            self._frames.put((Frame.MESSAGE, encoded(message)))

    def write(self, data: memoryview) -> None:
        """Send data of the output file, no faster than it is read."""
        while not self._free_slots.acquire(timeout=_ALIVE_SECONDS):
            if self._is_follower_gone():
                raise RunFailed("the workstation has stopped reading", code="output.closed")
        self._frames.put((Frame.DATA, bytes(data)))

    def close(self) -> None:
        """Send END, wait until the follower has disconnected, and remove the FIFOs.

        If this process exited earlier, it would end the follower's exec before everything was read.
        """
        self._frames.put((Frame.END, b""))
        while self._connected.is_set() and not self._is_follower_gone():
            self._closed.wait(_ALIVE_SECONDS)
        for name in (TO_WORKER, FROM_WORKER):
            Path(name).unlink(missing_ok=True)

    def _read(self) -> None:
        """Queue each message from the user's machine, or the error if it cannot be decoded.

        Empty lines are keepalives. `Stop` is not queued: it interrupts the run by a SIGTERM to the main
        thread.
        """
        # Open the FIFO for writing too, or it would reach EOF when the first exec ends.
        with open(os.open(TO_WORKER, os.O_RDWR), "rb") as lines:  # noqa: PTH123  a descriptor
            for line in lines:
                self._last_heard = time.monotonic()
                try:
                    message = decoded(line, request=True) if line.strip() else None
                except HastewardError as error:
                    message = error
                if isinstance(message, Stop):
                    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)
                elif message:
                    self._received.put(message)

    def _write(self) -> None:
        """Write our version to the follower, and then queued frames or keepalives, until it disconnects.

        Opening the FIFO blocks until the follower has connected.
        """
        with contextlib.suppress(BrokenPipeError), Path(FROM_WORKER).open("wb") as out:
            self._last_heard = time.monotonic()
            self._connected.set()
            kind, body = Frame.ALIVE, __version__.encode()
            while True:
                out.writelines((HEADER.pack(kind, len(body)), body))
                out.flush()
                if kind is Frame.DATA:
                    self._free_slots.release()
                kind, body = Frame.ALIVE, b""
                with contextlib.suppress(queue.Empty):
                    kind, body = self._frames.get(timeout=_ALIVE_SECONDS)
        self._closed.set()


class _RemoteOutput:
    """Implements `hasteward.app.output_file.Files` by sending the data to the follower's file."""

    def __init__(self, link: _Link) -> None:
        self._link = link
        self._digest = hashlib.sha256()
        self.digest = ""

    def check(self, name: str, *, force: bool) -> None:
        """Do nothing: the output file is on the user's machine, and was checked there."""

    @contextlib.contextmanager
    def opened(self, name: str, *, force: bool) -> Iterator[Writer]:
        """Yield a writer that sends the data to the user's machine, which opens the real file.

        So the arguments are not needed here. `digest` is set only if the block ends without an error.
        """
        del name, force
        yield self
        self.digest = self._digest.hexdigest()

    def write(self, data: memoryview, /) -> None:
        self._digest.update(data)
        self._link.write(data)
