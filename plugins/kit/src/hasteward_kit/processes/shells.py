"""The resident shells of a run, through which short commands share an exec, a login or a sudo.

A shell runs one command at a time, so commands that overlap get a shell each. Before each command the shell
must answer a ping. One that does not is replaced, which is safe because nothing has run. A command that was
sent is never sent again.

Whatever a shell cannot do is left to the caller, who starts a process for that one command.
"""

from __future__ import annotations

import contextlib
import os
import secrets
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import NoReturn

from hasteward.domain.errors import HastewardError, Unproven
from hasteward.ports.context import EngineContext
from hasteward.ports.host import HostRef, HostWithShells, Place, is_local, located
from hasteward.ports.kubernetes import (
    AdjustableStream,
    ApiForbidden,
    Channel,
    ExitStatus,
    KubernetesWithShells,
    Output,
    PodRef,
    StreamBroken,
)
from hasteward.ports.optional import provides
from hasteward.ports.shells import ShellReply, ShortCommand
from hasteward.streams.proof import NONCE_BYTES, new_digest
from hasteward_kit.processes.streaming import (
    OUTPUT_KEPT,
    Ending,
    open_stream,
    require_same_digest,
    require_trailer,
)
from hasteward_kit.streams.resident import (
    ANSWER_OVERHEAD,
    PING,
    encode_ping,
    encode_request,
    ending_algorithm,
    parse_answer,
    resident_argv,
)

#: A shell that was idle for longer is about to exit by itself.
_MAX_IDLE_SECONDS = 5.0
#: A name such as that of ``ssh db`` may lead to another machine by now, and new streams would go there.
_MAX_AGE_SECONDS = 30.0
#: how long a shell that is known to have started may take for a ping, or to exit
_PATIENCE_SECONDS = 5.0


@dataclass(frozen=True, slots=True)
class _Address:
    """What a shell must have been started for, to take a command.

    `uid` tells pods of one name apart. `folder` is our own working directory: a local process inherits that
    even after it was moved, whereas a shell returns to it by its former path.
    """

    place: Place
    uid: str
    is_local: bool
    mark: str
    run: str
    folder: str


class _Shell:
    """One resident shell, used by one thread at a time."""

    def __init__(self, context: EngineContext, address: _Address) -> None:
        """Start the shell, without waiting for it."""
        self.address = address
        self._name = secrets.token_hex(NONCE_BYTES)
        argv = resident_argv(mark=address.mark, run=address.run, name=self._name, is_local=address.is_local)
        self._connection = contextlib.ExitStack()
        self._stream = self._connection.enter_context(open_stream(context, address.place, argv))
        self._started_at = self._answered_at = time.monotonic()
        self._stdout = bytearray()
        self._ending = Ending()
        self.is_idle = True

    def is_stale(self) -> bool:
        """Return whether the shell has been idle, or alive, for too long to get another command."""
        now = time.monotonic()
        return now - self._answered_at > _MAX_IDLE_SECONDS or now - self._started_at > _MAX_AGE_SECONDS

    def greet(self, program: str, stall_seconds: float) -> bool:
        """Wait for a new shell to start, and ping it. Return False if its place cannot have one.

        That is so if a command prefix drops stderr, or if a program that the shell needs is missing. If the
        shell could not be started, the error is that of a wrapper for `program`. Nothing is sent before the
        shell has spoken, because a frame for a failed exec can make the server drop the reason.
        """
        if not provides(self._stream, AdjustableStream):
            return False
        if self._says_ready():
            return self.ping(PING, stall_seconds)
        status = self._ending.status
        if not self._stdout and (status is None or not status.success):
            self._raise_cut_off(program)
        return False

    def ping(self, ping: bytes, stall_seconds: float) -> bool:
        """Return whether the shell is still there, and can do what a new one could. This runs nothing."""
        self._send(ping, stall_seconds)
        return self._says_ready()

    def _says_ready(self) -> bool:
        """Return whether the shell speaks on both of its outputs, and says nothing else on stdout."""
        while b"\n" not in self._stdout and self._receive():
            pass
        if self._stdout != f"{self._name} ready\n".encode():
            return False
        self._set_stall_timeout(_PATIENCE_SECONDS)
        while f"{self._name} clear\n".encode() not in self._ending.stderr:
            if not self._receive():
                return False
        return True

    def begin(self, request: bytes, stall_seconds: float) -> None:
        """Send a command to a shell that has just answered a ping."""
        self.is_idle = False
        self._send(request, stall_seconds)

    def finish(self, what: str, nonce: str, limit: int) -> ShellReply:
        """Read the answer to the command `what`. Raise Unproven unless it is provably complete."""
        place = self.address.place
        stderr_end = f"{nonce} end\n".encode()
        too_long = Unproven(f"{what} {located(place)} answered with more than {limit} bytes")
        while (
            not (algorithm := ending_algorithm(self._stdout, nonce)) or stderr_end not in self._ending.stderr
        ):
            if not self._receive():
                self._ending.stderr = self._ending.stderr.partition(stderr_end)[0]
                self._raise_cut_off(what)
            if len(self._stdout) > limit + ANSWER_OVERHEAD:
                raise too_long
        self._ending.stderr = self._ending.stderr.partition(stderr_end)[0]
        output, self._stdout = bytes(self._stdout), bytearray()
        answer = parse_answer(output, nonce, is_local=self.address.is_local)
        if answer is None:
            self._ending.broken = StreamBroken(
                "a process that passes on its output has failed", code="stream.garbled"
            )
            self._raise_cut_off(what)
        if not self.address.is_local:
            digest = new_digest(algorithm)
            digest.update(answer.digested)
            require_same_digest(what, place, answer.digest, digest.hexdigest())
        if len(answer.stdout) > limit:
            raise too_long
        self.is_idle = True
        self._answered_at = time.monotonic()
        return ShellReply(answer.stdout, bytes(self._ending.stderr), answer.exit_status, algorithm)

    def close(self) -> None:
        """Let an idle shell exit, and close the connection, which ends a command that is still running."""
        with self._connection:
            if self.is_idle and not self._has_ended():
                # The ping makes the shell wait for its last job, instead of killing its process group.
                self._send(PING, _PATIENCE_SECONDS)
                with contextlib.suppress(StreamBroken):
                    self._stream.finish_input()
                while self._receive():
                    pass

    def drop(self) -> None:
        """Close the connection of a shell that has not answered as it should."""
        self._connection.close()

    def _send(self, data: bytes, stall_seconds: float) -> None:
        """Begin an exchange. If the connection is lost, `_receive` finds that out too."""
        self._stdout.clear()
        self._ending.stderr.clear()
        self._set_stall_timeout(stall_seconds)
        try:
            self._stream.send(data)
        except StreamBroken as error:
            self._ending.broken = error

    def _set_stall_timeout(self, seconds: float) -> None:
        if provides(self._stream, AdjustableStream):
            self._stream.set_stall_timeout(seconds)

    def _has_ended(self) -> bool:
        return self._ending.status is not None or self._ending.broken is not None

    def _receive(self) -> bool:
        """Wait for the next output and keep it. Return False if the shell or its connection has ended."""
        if self._has_ended():
            return False
        try:
            match self._stream.receive():
                case Output(Channel.STDOUT, data):
                    self._stdout += data
                case Output(_, data):
                    del self._ending.stderr[:-OUTPUT_KEPT]
                    self._ending.stderr += data
                case ExitStatus() as status:
                    self._ending.status = status
                case None:
                    self._ending.broken = StreamBroken("the connection closed")
        except StreamBroken as error:
            self._ending.broken = error
        return not self._has_ended()

    def _raise_cut_off(self, what: str) -> NoReturn:
        """Raise the error of a stream that has ended without its trailer."""
        place = self.address.place
        require_trailer(what, place, length=len(self._stdout), tail=b"", nonce="", ending=self._ending)
        raise AssertionError("no bytes are no trailer")


class _PodUids:
    """Reads the uids of pods, except in a namespace where that was denied. Several threads may use it."""

    def __init__(self) -> None:
        self._first_read = threading.Lock()
        #: for each namespace where a read was tried, whether it was denied
        self._is_denied: dict[str, bool] = {}

    def read(self, kubernetes: KubernetesWithShells, pod: PodRef) -> str | None:
        """Return the uid of the pod that has this name now, or None if it cannot be read."""
        # Members are queried side by side. They wait for the first answer, so that only one is denied.
        with self._first_read:
            if pod.namespace not in self._is_denied:
                uid = self._try(kubernetes, pod)
                self._is_denied.setdefault(pod.namespace, False)
                return uid
        return None if self._is_denied[pod.namespace] else self._try(kubernetes, pod)

    def _try(self, kubernetes: KubernetesWithShells, pod: PodRef) -> str | None:
        try:
            return kubernetes.pod_uid(pod) or None
        except ApiForbidden:  # the roles before 0.2.3 may only list pods
            self._is_denied[pod.namespace] = True
            return None
        except HastewardError:
            return None  # An exec may work all the same, and otherwise has the error that callers know.


class ResidentShells:
    """Implements `hasteward.ports.context.Shells`. Several threads may use it."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._idle: list[_Shell] = []
        self._unsuitable: set[Place] = set()
        self._pod_uids = _PodUids()
        #: counts the calls of `close`, after which a shell that was busy is not kept either
        self._generation = 0

    @contextlib.contextmanager
    def start(
        self, context: EngineContext, place: Place, command: ShortCommand, *, what: str, mark: str
    ) -> Iterator[Callable[[int], ShellReply] | None]:
        """Start `command` in a shell, and yield the function that waits for its reply; None if none can."""
        generation = self._generation
        nonce = secrets.token_hex(NONCE_BYTES)
        request = encode_request(command, nonce, is_local=is_local(place))
        shell = self._ready_shell(context, place, command, what, mark) if request else None
        if request is None or shell is None:
            yield None
            return
        try:
            shell.begin(request, context.tuning.stall_seconds)
            yield partial(shell.finish, what, nonce)
        finally:
            with self._lock:
                is_kept = shell.is_idle and generation == self._generation
                if is_kept:
                    self._idle.append(shell)
            if not is_kept:
                shell.close()

    def close(self) -> None:
        """End the idle shells now, and each busy one after its command."""
        with self._lock:
            shells, self._idle = self._idle, []
            self._generation += 1
        with contextlib.ExitStack() as closing:
            for shell in shells:
                closing.callback(shell.close)

    def _ready_shell(
        self, context: EngineContext, place: Place, command: ShortCommand, what: str, mark: str
    ) -> _Shell | None:
        """Return a shell in `place` that has just answered a ping, or None if it cannot have one."""
        uid = None if place in self._unsuitable else self._uid_of(context, place)
        if uid is None:
            return None
        address = _Address(place, uid, is_local(place), mark, context.run.id, _working_directory())
        stall_seconds = context.tuning.stall_seconds
        with contextlib.ExitStack() as unless_ready:
            if shell := self._take_idle(address):
                unless_ready.callback(shell.drop)
                if shell.ping(encode_ping(command.argv[0]), min(stall_seconds, _PATIENCE_SECONDS)):
                    unless_ready.pop_all()
                    return shell
        with contextlib.ExitStack() as unless_ready:
            shell = _Shell(context, address)
            unless_ready.callback(shell.drop)
            if shell.greet(what, stall_seconds):
                unless_ready.pop_all()
                return shell
        self._unsuitable.add(place)
        return None

    def _uid_of(self, context: EngineContext, place: Place) -> str | None:
        """Return the uid of the pod that has the name of `place` now, "" for a host, and None for no shell.

        A pod that was deleted by force may still run, and answer, while another has its name. The uid is read
        before a shell starts, so a shell is never older than its uid says.
        """
        if isinstance(place, HostRef):
            return "" if provides(context.host, HostWithShells) else None
        if not provides(context.kubernetes, KubernetesWithShells):
            return None
        return self._pod_uids.read(context.kubernetes, place)

    def _take_idle(self, address: _Address) -> _Shell | None:
        """Take the idle shell for `address` that was used last, if there is one. Close all stale shells."""
        with self._lock:
            stale = [shell for shell in self._idle if shell.is_stale()]
            fitting = [shell for shell in self._idle if shell.address == address and shell not in stale]
            taken = fitting[-1] if fitting else None
            self._idle = [shell for shell in self._idle if shell not in stale and shell is not taken]
        for shell in stale:
            shell.close()
        return taken


def _working_directory() -> str:
    """Return the path that our working directory has now, or "" if it was deleted."""
    try:
        return os.getcwd()  # noqa: PTH109 - only compared
    except OSError:
        return ""
