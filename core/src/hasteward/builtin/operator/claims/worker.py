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

from hasteward.app.document import Result
from hasteward.app.execution import Execution
from hasteward.app.output_file import Writer
from hasteward.app.relay import Relay, replay
from hasteward.app.run import run
from hasteward.builtin.operator.claims.codec import decoded, encoded
from hasteward.builtin.operator.claims.messages import (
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
from hasteward.domain.errors import DependencyError, ExitCode, HastewardError, Interrupted, RunFailed

#: how long the follower may take to connect, or be silent
_PATIENCE_SECONDS = 90.0
_ALIVE_SECONDS = 1.0
#: the frames of data that may wait in memory
_AHEAD = 8


@dataclass(frozen=True, slots=True)
class WorkerData(Result):
    """The `result` of the last command, and its exit status."""

    result: Any
    exit_code: ExitCode

    @property
    def status(self) -> ExitCode:
        """That of the command."""
        return self.exit_code


@dataclass(frozen=True, slots=True)
class WorkerRequest:
    """Carry out the orders of one follower, until it has gone."""

    command: ClassVar[str] = "worker"

    def perform(self, run: Execution) -> WorkerData:
        """Ends as the last order did, so that the Job tells it if nobody has seen it."""
        done = Done()
        with contextlib.closing(_Link()) as link:
            link.wait_for_follower()
            while not isinstance(done.error, Interrupted) and (order := link.receive()):
                done = _carry_out(order, link, run) if isinstance(order, Order) else Done(error=order)
                link.say(done)
        if done.error:
            raise done.error
        result = done.result if isinstance(done.result, Result) else None
        return WorkerData(result, result.status if result else ExitCode.OK)


def _carry_out(order: Order, link: _Link, outer: Execution) -> Done:
    def ask() -> bool | None:
        link.say(PlanQuestion())
        reply = link.receive()
        return reply.confirmed if isinstance(reply, Reply) else False

    def tell(message: Any) -> None:
        link.say(message)
        replay(message, outer.recorder)  # the pod's log

    output = _RemoteOutput(link)
    finished = run(
        order,
        world=replace(outer.world, output=output, loaded=outer.plugins),
        confirmation=replace(order.confirmation, ask=ask),
        reporter=Relay(tell),
        part_of=outer.command,
        run_id=order.run,
    )
    return Done(finished.data, finished.error, output.digest)


class _Link:
    """The two FIFOs. Threads use them, so that no signal cuts a frame and no event waits for a reader."""

    def __init__(self) -> None:
        self._frames: queue.SimpleQueue[tuple[Frame, bytes]] = queue.SimpleQueue()
        self._received: queue.SimpleQueue[Any] = queue.SimpleQueue()
        self._room = threading.Semaphore(_AHEAD)
        self._connected, self._closed = threading.Event(), threading.Event()
        self._heard = time.monotonic()
        try:
            for name in (TO_WORKER, FROM_WORKER):
                os.mkfifo(name, 0o600)
        except OSError as error:
            raise RunFailed(f"{error.strerror}: no FIFO can be made in /tmp", code="claim.lost") from error
        for work in (self._read, self._write):
            threading.Thread(target=work, name="link", daemon=True).start()

    def wait_for_follower(self) -> None:
        """Raises DependencyError if none comes."""
        if not self._connected.wait(_PATIENCE_SECONDS):
            raise DependencyError("no workstation has connected; nothing was done", code="claim.lost")

    def _is_gone(self) -> bool:
        if time.monotonic() - self._heard > _PATIENCE_SECONDS:
            self._closed.set()
        return self._closed.is_set()

    def receive(self) -> Any:
        """The next message, or the error why it cannot be read; None once the follower has gone."""
        while True:
            # for short times only, because a signal just before a wait is handled after it
            with contextlib.suppress(queue.Empty):
                return self._received.get(timeout=_ALIVE_SECONDS)
            if self._is_gone():
                return None

    def say(self, message: object) -> None:
        """Send a message. Without a follower it is dropped, and the run goes on."""
        if not self._is_gone():
            self._frames.put((Frame.MESSAGE, encoded(message)))

    def write(self, data: memoryview) -> None:
        """Send data of the output file, no faster than it is read."""
        while not self._room.acquire(timeout=_ALIVE_SECONDS):
            if self._is_gone():
                raise RunFailed("the workstation has stopped reading", code="output.closed")
        self._frames.put((Frame.DATA, bytes(data)))

    def close(self) -> None:
        """Wait until the follower has read everything: the end of this process ends its exec."""
        self._frames.put((Frame.END, b""))
        while self._connected.is_set() and not self._is_gone():
            self._closed.wait(_ALIVE_SECONDS)
        for name in (TO_WORKER, FROM_WORKER):
            Path(name).unlink(missing_ok=True)

    def _read(self) -> None:
        # also open for writing, or it would end with the first exec
        with open(os.open(TO_WORKER, os.O_RDWR), "rb") as lines:  # noqa: PTH123  a descriptor
            for line in lines:
                self._heard = time.monotonic()
                try:
                    message = decoded(line, request=True) if line.strip() else None
                except HastewardError as error:
                    message = error
                if isinstance(message, Stop):
                    signal.pthread_kill(threading.main_thread().ident or 0, signal.SIGTERM)
                elif message:
                    self._received.put(message)

    def _write(self) -> None:
        with contextlib.suppress(BrokenPipeError), Path(FROM_WORKER).open("wb") as out:
            self._heard = time.monotonic()
            self._connected.set()
            kind, body = Frame.ALIVE, b""
            while True:
                out.writelines((HEADER.pack(kind, len(body)), body))
                out.flush()
                if kind is Frame.DATA:
                    self._room.release()
                kind, body = Frame.ALIVE, b""
                with contextlib.suppress(queue.Empty):
                    kind, body = self._frames.get(timeout=_ALIVE_SECONDS)
        self._closed.set()


class _RemoteOutput:
    """Implements `hasteward.app.output_file.Files`: the file is the follower's."""

    def __init__(self, link: _Link) -> None:
        self._link, self._digest = link, hashlib.sha256()
        self.digest = ""

    def check(self, name: str, *, force: bool) -> None:
        """The follower has checked it."""

    @contextlib.contextmanager
    def opened(self, name: str, run: str, *, force: bool) -> Iterator[Writer]:
        del name, run, force
        yield self
        self.digest = self._digest.hexdigest()

    def write(self, data: memoryview, /) -> None:
        self._digest.update(data)
        self._link.write(data)
