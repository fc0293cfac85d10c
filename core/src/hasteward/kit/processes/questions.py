"""Short commands in a pod or on a host, whose whole output is proven and kept in memory."""

from __future__ import annotations

import contextlib
import secrets
from collections.abc import Sequence
from dataclasses import dataclass

from hasteward.domain.errors import HastewardError, Unproven
from hasteward.kit.processes.streaming import (
    Ending,
    Receiver,
    WrapperArguments,
    drain,
    is_scratch,
    open_stream,
    require_same_digest,
    require_trailer,
    send_feed,
)
from hasteward.ports.context import EngineContext
from hasteward.ports.host import Place
from hasteward.ports.kubernetes import ExecStream
from hasteward.streams.proof import NONCE_BYTES, Algorithm, new_digest
from hasteward.streams.wrapper import READ_MARK, download_argv, local_argv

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
    """Collects the output of one short command, and proves it complete. `wrapped` is the command to start."""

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
        if is_scratch(question.place):
            self.wrapped = local_argv(question.argv, "download", **arguments)
        else:
            self.wrapped = download_argv(question.argv, **arguments, mark=READ_MARK, short=True, held=True)

    def _append(self, data: bytes | memoryview) -> None:
        """Append output to the buffer. Raise Unproven if the output exceeds the size limit."""
        if len(self._stdout) + len(data) > self._limit:
            question = self._question
            raise Unproven(
                f"{question.argv[0]} in {question.place} answered with more than {self._limit} bytes"
            )
        self._stdout.extend(data)

    def begin(self, stream: ExecStream) -> None:
        """Send the question's `feed`, if it has one, to the command's standard input."""
        send_feed(stream, self._question.feed)

    def take(self, stream: ExecStream) -> None:
        """Read the command's output until the connection ends."""
        drain(stream, self._ending, self._receiver.take)

    def proven(self) -> Captured:
        """Return the collected output. Raise Unproven unless trailer and digest show that it is complete."""
        tail = self._receiver.end()
        program = self._question.argv[0]
        place = self._question.place
        trailer = require_trailer(
            program, place, length=self._receiver.length, tail=tail, nonce=self._nonce, ending=self._ending
        )
        stdout = bytes(self._stdout)
        if not is_scratch(place):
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
    answer = _OutputCollector(context, Question(pod, argv, feed), limit)
    with open_stream(context, pod, answer.wrapped) as stream:
        answer.begin(stream)
        answer.take(stream)
    return answer.proven()


def capture_each(
    context: EngineContext, questions: Sequence[Question], *, limit: int = _CAPTURE_LIMIT
) -> list[Captured | HastewardError]:
    """Run `capture` in several places at the same time. If one fails, its error is in the result.

    All commands are started before the first output is read, in one thread. So the outputs must be short, or
    the last command has to wait.
    """
    answers: list[Captured | HastewardError] = []
    with contextlib.ExitStack() as streams:
        attempts = [_start_capture(streams, context, question, limit) for question in questions]
        for attempt in attempts:
            if isinstance(attempt, HastewardError):
                answers.append(attempt)
                continue
            answer, stream = attempt
            try:
                answer.take(stream)
                answers.append(answer.proven())
            except HastewardError as error:
                answers.append(error)
    return answers


def _start_capture(
    streams: contextlib.ExitStack, context: EngineContext, question: Question, limit: int
) -> tuple[_OutputCollector, ExecStream] | HastewardError:
    """Start a short command, and return its output collector and its stream, or the error if it cannot start.

    The stream stays open until `streams` is closed.
    """
    answer = _OutputCollector(context, question, limit)
    try:
        stream = streams.enter_context(open_stream(context, question.place, answer.wrapped))
        answer.begin(stream)
    except HastewardError as error:
        return error
    return answer, stream
