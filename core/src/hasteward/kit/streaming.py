"""Proven streams to and from a place: a pod over exec, or a host behind a command prefix.

A stream is complete only if the server sent a Status frame, the trailer carries our nonce, both report exit
status 0, and the digest computed in the pod equals the one computed here. Otherwise an error says which of
these is missing.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import platform
import secrets
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Required, TypedDict

from hasteward.domain.errors import HastewardError, InvalidInput, RunFailed, Unproven
from hasteward.ports.context import EngineContext
from hasteward.ports.host import Host, HostRef, Place
from hasteward.ports.kubernetes import (
    ApiNotFound,
    Channel,
    ExecStream,
    ExitStatus,
    Output,
    StreamBroken,
)
from hasteward.streams.proof import (
    NONCE_BYTES,
    TRAILER_LENGTH,
    Algorithm,
    Digest,
    StreamProof,
    TailDigest,
    Trailer,
    TrailerHold,
    has_ended,
    new_digest,
    parse_trailer,
)
from hasteward.streams.wrapper import READ_MARK, STREAM_MARK, download_argv, local_argv, upload_argv

_Write = Callable[[bytes | memoryview], None]
_STDERR_KEPT = 4096
#: of what the command of an upload prints, its proof has so much
_OUTPUT_KEPT = 64 * 1024
_CAPTURE_LIMIT = 64 * 1024 * 1024


class _Asked(TypedDict, total=False):
    """Arguments that all wrappers take."""

    run: Required[str]
    nonce: Required[str]
    algorithm: str
    fed: bool


@dataclass(frozen=True, slots=True)
class Captured:
    """The complete output of a short command. `algorithm` is the digest that its pod or host offers."""

    stdout: bytes
    stderr: str
    exit_status: int
    algorithm: Algorithm


@dataclass(slots=True)
class _Ending:
    """How a stream ended, as far as known."""

    status: ExitStatus | None = None
    broken: StreamBroken | None = None
    stderr: bytearray = field(default_factory=bytearray)

    def said(self) -> str:
        """The last of what the producer wrote to stderr."""
        return self.stderr[-_STDERR_KEPT:].decode("utf-8", "replace")

    def stderr_suffix(self) -> str:
        """The same, to append to an error message."""
        text = self.said().strip()
        return f": {text}" if text else ""


def stream_mark(place: Place, host: Host | None = None, via: HostRef | None = None) -> str:
    """A mark for the streams of one Lease, or of one lock on a host.

    A pod belongs to one cluster, and so to one Lease. If the containers of a node share a PID namespace, the
    marks tell their streams apart. The lock of a host depends on the machine, the user, the folder of the
    locks (one per ``$HOME``) and the prefix, so the mark is a digest of these. A backup shares that lock with
    those of other clusters (`via` has a reader), so its mark goes on with a digest of its cluster.
    """
    if isinstance(place, HostRef):
        folder = str(getattr(host, "locks", ""))
        parts = (platform.node(), str(os.getuid()), folder, *place.prefix)
    else:
        parts = (place.namespace, place.name)
    digest = hashlib.sha256("\0".join(parts).encode()).hexdigest()
    reader = f"-{hashlib.sha256(via.reader.encode()).hexdigest()[:16]}" if via and via.reader else ""
    return f"{STREAM_MARK}-{digest[:16]}{reader}"


def is_scratch(place: Place) -> bool:
    """Whether it is a folder that this run made on this machine; see `HostRef.scratch`."""
    return isinstance(place, HostRef) and place.scratch


@contextlib.contextmanager
def open_stream(context: EngineContext, pod: Place, wrapped: Sequence[str]) -> Iterator[ExecStream]:
    """Start the process. If the pod has disappeared since it was chosen, that is a failure of the run, not
    invalid input.
    """
    if isinstance(pod, HostRef):
        with context.host.run(pod, wrapped, stall_seconds=context.tuning.stall_seconds) as stream:
            yield stream
        return
    try:
        with context.kubernetes.exec(
            pod, wrapped, stdin=True, stall_seconds=context.tuning.stall_seconds
        ) as stream:
            yield stream
    except ApiNotFound as error:
        raise RunFailed(error.message, hint="run the same command again", code="pod.gone") from error


def send_feed(stream: ExecStream, feed: str) -> None:
    """Send `feed`, if any, before everything else: its lines, then a line with a single dot."""
    if not feed:
        return
    lines = feed.splitlines()
    if "." in lines:
        raise InvalidInput(
            "text for a program's standard input cannot contain a line with a single dot", code="feed.dot"
        )
    stream.send("".join(f"{line}\n" for line in [*lines, "."]).encode("utf-8", "surrogateescape"))


def _drain(stream: ExecStream, ending: _Ending, stdout: Callable[[memoryview], bool | None]) -> None:
    """Read frames until the connection ends. `stdout` returns True when it has received everything. Then we
    close the process's input, which it waits for before it exits.
    """
    try:
        while (frame := stream.receive()) is not None:
            match frame:
                case Output(Channel.STDOUT, data):
                    if stdout(data):
                        # output can still be read if the input is broken
                        with contextlib.suppress(StreamBroken):
                            stream.finish_input()
                case Output(Channel.STDERR, data):
                    ending.stderr += data
                    del ending.stderr[:-_OUTPUT_KEPT]
                case ExitStatus():
                    ending.status = frame
                    return
                case Output():
                    raise Unproven(f"the server sent data on channel {frame.channel}, which is not defined")
    except StreamBroken as error:
        ending.broken = error


class _Receiver:
    """Separates the data from the trailer, and computes the digest of the data."""

    def __init__(
        self, write: _Write, digest: Digest | TailDigest | None, nonce: str, prompt: int = 0
    ) -> None:
        self._hold = TrailerHold(prompt=prompt)
        self._write = write
        self._digest = digest
        self._nonce = nonce
        self.length = 0

    def take(self, chunk: memoryview) -> bool:
        """Process a chunk; returns whether the stream now ends with a trailer."""
        for piece in self._hold.feed(chunk):
            self._pass_on(piece)
        return has_ended(self._hold.tail(), self._nonce)

    def end(self) -> bytes:
        """Pass on the remaining data; returns the bytes that may be the trailer."""
        piece, tail = self._hold.end()
        if len(piece):
            self._pass_on(piece)
        return tail

    def _pass_on(self, piece: memoryview) -> None:
        if self._digest is not None:
            self._digest.update(piece)
        self.length += len(piece)
        self._write(piece)


def _conclude(what: str, where: Place, *, length: int, tail: bytes, nonce: str, ending: _Ending) -> Trailer:
    """The trailer; raises if the stream did not end as a complete one does."""
    trailer = parse_trailer(tail, nonce)
    status = ending.status
    if trailer is None:
        if status is not None and not status.success:
            raise RunFailed(
                f"{what} in {where} failed: {status.message}{ending.stderr_suffix()}", code="exec.failed"
            )
        why = ending.broken.message if ending.broken else "the server reported success"
        raise Unproven(
            f"{what} from {where} stopped after {length} bytes without the producer's trailer ({why})"
            f"{ending.stderr_suffix()}",
            hint="nothing was kept; run the same command again",
            code="proof.no_trailer",
        ) from ending.broken
    if trailer.exit_status != 0:
        return trailer
    if ending.broken is not None or status is None:
        why = ending.broken.message if ending.broken else "the connection closed"
        raise Unproven(f"{what} from {where} ended without a Status frame ({why})", code="proof.no_status")
    if not status.success:
        raise Unproven(f"{what} from {where} reported {status.message}", code="proof.status")
    return trailer


def download(
    context: EngineContext,
    pod: Place,
    argv: Sequence[str],
    write: _Write,
    *,
    what: str,
    algorithm: Algorithm,
    memory_limit: int = 0,
    feed: str = "",
    digest: TailDigest | None = None,
    prompt: int = 0,
) -> StreamProof:
    """Run a command in `pod` and pass its output to `write`; returns the proof.

    `what` names the stream in error messages. `feed` is text for the command's standard input. Use it for
    secrets: they are then in no argument, environment variable or file. `digest` replaces the default one,
    for callers that need more than the digest; it must be new and use `algorithm`. Raises RunFailed if the
    command failed, Unproven if the output is not provably complete, and whatever `write` raises.

    Output is collected into large pieces, except its first `prompt` bytes.
    """
    with start_download(
        context, pod, argv, what=what, algorithm=algorithm, memory_limit=memory_limit, feed=feed
    ) as started:
        return started.finish(write, digest or TailDigest(algorithm), prompt=prompt)


class Download:
    """A command that `start_download` has started. It runs until its pipes are full."""

    def __init__(self, stream: ExecStream, place: Place, what: str, nonce: str) -> None:
        self.place, self.what = place, what
        self._stream, self._nonce = stream, nonce

    def finish(self, write: _Write, digest: TailDigest, *, prompt: int = 0) -> StreamProof:
        """Pass all its output to `write`. Returns and raises as `download` does."""
        what, pod = self.what, self.place
        receiver, ending = _Receiver(write, digest, self._nonce, prompt), _Ending()
        _drain(self._stream, ending, receiver.take)
        tail = receiver.end()
        trailer = _conclude(what, pod, length=receiver.length, tail=tail, nonce=self._nonce, ending=ending)
        if trailer.exit_status != 0:
            said = f"{what} in {pod} exited with {trailer.exit_status}{ending.stderr_suffix()}"
            raise RunFailed(said, code="dump.failed")
        ours = digest.hexdigest()
        if not is_scratch(pod):
            _compare(what, pod, trailer.digest, ours)
        return StreamProof(receiver.length, trailer.algorithm, ours, ending.said())


@contextlib.contextmanager
def start_download(
    context: EngineContext,
    pod: Place,
    argv: Sequence[str],
    *,
    what: str,
    algorithm: Algorithm,
    memory_limit: int = 0,
    feed: str = "",
) -> Iterator[Download]:
    """Start a `download` without reading it yet, so that several run side by side, in one thread and without
    a buffer. The end of the block ends the command.
    """
    nonce = secrets.token_hex(NONCE_BYTES)
    asked: _Asked = {"run": context.run.id, "nonce": nonce, "algorithm": algorithm, "fed": bool(feed)}
    if is_scratch(pod):
        wrapped = local_argv(argv, "download", **asked, memory_limit=memory_limit)
    else:
        mark = READ_MARK if context.is_unlocked else stream_mark(pod, context.host, context.via)
        wrapped = download_argv(argv, **asked, mark=mark, memory_limit=memory_limit, held=True)
    with open_stream(context, pod, wrapped) as stream:
        send_feed(stream, feed)
        yield Download(stream, pod, what, nonce)


def _compare(what: str, pod: Place, theirs: str, ours: str) -> None:
    if theirs != ours:
        raise Unproven(
            f"{what}: the digest made in {pod} ({theirs[:12]}) is not the one here ({ours[:12]})",
            hint="nothing was kept; run the same command again",
            code="proof.digest",
        )


@dataclass(frozen=True, slots=True)
class Question:
    """A short command for `capture_each`. `feed` is as in `download`."""

    place: Place
    argv: Sequence[str]
    feed: str = ""


class _Answer:
    """The output of a `Question` while it arrives."""

    def __init__(self, context: EngineContext, question: Question, limit: int) -> None:
        self._question = question
        self._limit = limit
        self._parts = bytearray()
        self._ending = _Ending()
        self._nonce = secrets.token_hex(NONCE_BYTES)
        self._receiver = _Receiver(self._keep, None, self._nonce)
        asked: _Asked = {"run": context.run.id, "nonce": self._nonce, "fed": bool(question.feed)}
        if is_scratch(question.place):
            self.wrapped = local_argv(question.argv, "download", **asked)
        else:
            self.wrapped = download_argv(question.argv, **asked, mark=READ_MARK, short=True, held=True)

    def _keep(self, data: bytes | memoryview) -> None:
        if len(self._parts) + len(data) > self._limit:
            question = self._question
            raise Unproven(
                f"{question.argv[0]} in {question.place} answered with more than {self._limit} bytes"
            )
        self._parts.extend(data)

    def begin(self, stream: ExecStream) -> None:
        """Send `feed`."""
        send_feed(stream, self._question.feed)

    def take(self, stream: ExecStream) -> None:
        """Read everything until the connection ends."""
        _drain(stream, self._ending, self._receiver.take)

    def proven(self) -> Captured:
        """The output, if it is provably complete."""
        tail, asked, ending = self._receiver.end(), self._question, self._ending
        trailer = _conclude(
            asked.argv[0],
            asked.place,
            length=self._receiver.length,
            tail=tail,
            nonce=self._nonce,
            ending=ending,
        )
        if not is_scratch(asked.place):
            digest = new_digest(trailer.algorithm)
            digest.update(bytes(self._parts))
            _compare(asked.argv[0], asked.place, trailer.digest, digest.hexdigest())
        return Captured(bytes(self._parts), ending.said(), trailer.exit_status, trailer.algorithm)


def capture(
    context: EngineContext, pod: Place, argv: Sequence[str], *, limit: int = _CAPTURE_LIMIT, feed: str = ""
) -> Captured:
    """Run a short command in `pod` and return its proven output, whatever its exit status.

    Raises Unproven for an incomplete answer (which must become Unread, never a fact) and for one of more
    than `limit` bytes.
    """
    answer = _Answer(context, Question(pod, argv, feed), limit)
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
    with contextlib.ExitStack() as opened:
        asked = [_start(opened, context, question, limit) for question in questions]
        for each in asked:
            if isinstance(each, HastewardError):
                answers.append(each)
                continue
            answer, stream = each
            try:
                answer.take(stream)
                answers.append(answer.proven())
            except HastewardError as error:
                answers.append(error)
    return answers


def _start(
    opened: contextlib.ExitStack, context: EngineContext, question: Question, limit: int
) -> tuple[_Answer, ExecStream] | HastewardError:
    answer = _Answer(context, question, limit)
    try:
        stream = opened.enter_context(open_stream(context, question.place, answer.wrapped))
        answer.begin(stream)
    except HastewardError as error:
        return error
    return answer, stream


def _gather_trailer(answer: bytearray, piece: memoryview) -> bool:
    """The only output of an upload is its trailer; returns whether all of it has arrived."""
    answer += piece
    return len(answer) >= TRAILER_LENGTH


def upload(
    context: EngineContext,
    pod: Place,
    argv: Sequence[str],
    chunks: Iterable[bytes | memoryview],
    *,
    what: str,
    algorithm: Algorithm,
    feed: str = "",
    short: bool = False,
    known: str = "",
) -> StreamProof:
    """Pass `chunks` to the standard input of a command in `pod`; returns the proof of what arrived there.

    If we die, the command sees a normal end of file, so it must not make anything final: first compare the
    proof, then commit in a separate command. Raises RunFailed if the command failed, Unproven if what arrived
    is not provably what was sent. `feed` is as in `download`, but the command reads it from `FED_DESCRIPTOR`.
    Set `short` for a script that fits into memory: it starts and ends sooner, and leaves more space for
    arguments. If the digest of `chunks` is `known` already, it is not computed again, unless `pod` is a
    scratch folder, where nothing else computes it.
    """
    local = is_scratch(pod)
    digested = local == bool(known)
    nonce, digest = secrets.token_hex(NONCE_BYTES), new_digest(algorithm)
    answer, ending, sent, whole = bytearray(), _Ending(), 0, False
    asked: _Asked = {"run": context.run.id, "nonce": nonce, "algorithm": algorithm, "fed": bool(feed)}
    # a process that knows the length of its input waits for us, instead of for a moment; see `upload_argv`
    held = short and not local
    script = b"".join(map(bytes, chunks)) if held else b""
    if local:
        wrapped = local_argv(argv, "upload", **asked)
    else:
        mark = READ_MARK if context.is_unlocked else stream_mark(pod, context.host, context.via)
        wrapped = upload_argv(argv, **asked, mark=mark, short=short, length=len(script) if held else None)
    with open_stream(context, pod, wrapped) as stream:
        try:
            send_feed(stream, feed)
            for chunk in [script] if held else chunks:
                if digested:
                    digest.update(chunk)
                sent += len(chunk)
                if not stream.send(chunk):
                    break
            else:
                whole = True
                if not held:
                    stream.finish_input()
        except StreamBroken as error:
            ending.broken = error
        else:
            _drain(stream, ending, partial(_gather_trailer, answer) if held else answer.extend)
    trailer = parse_trailer(bytes(answer), nonce)
    if trailer is not None and trailer.exit_status != 0:
        said = f"{what} in {pod} exited with {trailer.exit_status}{ending.stderr_suffix()}"
        raise RunFailed(said, code="load.failed")
    trailer = _conclude(what, pod, length=sent, tail=bytes(answer), nonce=nonce, ending=ending)
    if not whole:
        raise Unproven(f"{what} in {pod} ended before it had read all data", code="proof.digest")
    made = digest.hexdigest()
    theirs, ours = (made, known or made) if local else (trailer.digest, known or made)
    _compare(what, pod, theirs, ours)
    return StreamProof(sent, trailer.algorithm, ours, ending.stderr.decode("utf-8", "replace"))
