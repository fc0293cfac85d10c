"""Short commands in a pod or on a host, whose whole output is proven and kept in memory."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from hasteward.domain.errors import HastewardError, Unproven
from hasteward.ports.context import EngineContext
from hasteward.ports.host import Place, is_local, located
from hasteward.ports.kubernetes import ExecStream
from hasteward.ports.shells import ShellReply, ShortCommand
from hasteward.streams.marks import READ_MARK
from hasteward.streams.proof import NONCE_BYTES, Algorithm, new_digest
from hasteward_kit.processes.streaming import (
    Ending,
    Receiver,
    WrapperArguments,
    drain,
    fed_text,
    open_stream,
    require_same_digest,
    require_trailer,
    send_feed,
)
from hasteward_kit.streams.wrapper import download_argv, local_argv

_CAPTURE_LIMIT = 64 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class Captured:
    """The complete output of a short command. `algorithm` is the digest that its pod or host offers."""

    stdout: bytes
    stderr: str
    exit_status: int
    algorithm: Algorithm


@dataclass(frozen=True, slots=True)
class Question:
    """A short command for `capture_each`. `feed` is as in `download`."""

    place: Place
    argv: Sequence[str]
    feed: str = ""


class _OutputCollector:
    """Collects and proves the output of a short command that has a wrapper of its own."""

    def __init__(self, context: EngineContext, question: Question, limit: int) -> None:
        """Prepare to collect at most `limit` bytes of output, and build the command line to start.

        `wrapped` runs the command and appends a trailer with our nonce, the exit status and a digest.
        """
        self._question = question
        self._limit = limit
        self._stdout = bytearray()
        self._ending = Ending()
        self._nonce = secrets.token_hex(NONCE_BYTES)
        # no digest yet: only the trailer says which algorithm the other side has
        self._receiver = Receiver(self._append, None, self._nonce)
        arguments: WrapperArguments = {
            "run": context.run.id,
            "nonce": self._nonce,
            "fed": bool(question.feed),
        }
        if is_local(question.place):
            self.wrapped = local_argv(question.argv, "download", **arguments, short=True)
        else:
            self.wrapped = download_argv(question.argv, **arguments, mark=READ_MARK, short=True, held=True)

    def _append(self, data: bytes | memoryview) -> None:
        """Append output to the buffer. Raise Unproven if the output exceeds the size limit."""
        if len(self._stdout) + len(data) > self._limit:
            question = self._question
            raise Unproven(
                f"{question.argv[0]} {located(question.place)} answered with more than {self._limit} bytes"
            )
        self._stdout.extend(data)

    def read(self, stream: ExecStream) -> Captured:
        """Read the command's output. Raise Unproven unless trailer and digest show that it is complete."""
        drain(stream, self._ending, self._receiver.take)
        tail = self._receiver.end()
        program = self._question.argv[0]
        place = self._question.place
        trailer = require_trailer(
            program, place, length=self._receiver.length, tail=tail, nonce=self._nonce, ending=self._ending
        )
        stdout = bytes(self._stdout)
        if not is_local(place):
            digest = new_digest(trailer.algorithm)
            digest.update(stdout)
            require_same_digest(program, place, trailer.digest, digest.hexdigest())
        return Captured(stdout, self._ending.stderr_tail(), trailer.exit_status, trailer.algorithm)


def capture(
    context: EngineContext, pod: Place, argv: Sequence[str], *, limit: int = _CAPTURE_LIMIT, feed: str = ""
) -> Captured:
    """Run a short command in `pod` and return its proven output, whatever its exit status.

    Raises Unproven for an incomplete answer (which must become Unread, never a fact) and for one of more
    than `limit` bytes. `feed` is text for the command's standard input, such as a password.
    """
    with _start(context, Question(pod, argv, feed), limit) as wait_for_answer:
        return wait_for_answer()


def capture_each(
    context: EngineContext, questions: Sequence[Question], *, limit: int = _CAPTURE_LIMIT
) -> list[Captured | HastewardError]:
    """Run `capture` in several places at the same time. If one fails, its error is in the result.

    All commands are started before the first output is read, in one thread. So the outputs must be short, or
    the last command has to wait.
    """
    with contextlib.ExitStack() as running:
        attempts = [
            _or_error(partial(running.enter_context, _start(context, question, limit)))
            for question in questions
        ]
        return [
            attempt if isinstance(attempt, HastewardError) else _or_error(attempt) for attempt in attempts
        ]


def _or_error[T](act: Callable[[], T]) -> T | HastewardError:
    try:
        return act()
    except HastewardError as error:
        return error


@contextlib.contextmanager
def _start(context: EngineContext, question: Question, limit: int) -> Iterator[Callable[[], Captured]]:
    """Start a short command, and yield the function that waits for its answer. Leaving the block ends it.

    It runs in a resident shell if one can take it, and otherwise under a wrapper of its own.
    """
    if context.shells is not None:
        command = ShortCommand(question.argv, fed_text(question.feed))
        program = question.argv[0]
        with context.shells.start(context, question.place, command, what=program, mark=READ_MARK) as reply:
            if reply is not None:
                yield lambda: _captured(reply(limit))
                return
    collector = _OutputCollector(context, question, limit)
    with open_stream(context, question.place, collector.wrapped) as stream:
        send_feed(stream, question.feed)
        yield partial(collector.read, stream)


def _captured(reply: ShellReply) -> Captured:
    stderr = Ending(stderr=bytearray(reply.stderr)).stderr_tail()
    return Captured(reply.stdout, stderr, reply.exit_status, reply.algorithm)
