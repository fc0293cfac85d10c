"""Proven streams to and from a place: a pod over exec, or a host behind a command prefix.

A stream is complete only if the server sent a Status frame, the trailer carries our nonce, both report exit
status 0, and the digest computed in the pod equals the one computed here. Otherwise an error says which of
these is missing. Local pipes lose nothing, so a local stream has only the digest that is computed here.
"""

from __future__ import annotations

import contextlib
import hashlib
import os
import platform
import re
import secrets
import sys
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Required, TypedDict

from hasteward.domain.errors import ExecLost, InvalidInput, RunFailed, Unproven
from hasteward.ports.context import EngineContext
from hasteward.ports.host import Host, HostRef, HostWithLockFiles, Place, is_local, located
from hasteward.ports.kubernetes import (
    ApiNotFound,
    Channel,
    ExecStream,
    ExitStatus,
    Output,
    StreamBroken,
)
from hasteward.ports.optional import provides
from hasteward.ports.shells import ShellReply, ShortCommand
from hasteward.streams.marks import READ_MARK, STREAM_MARK
from hasteward.streams.proof import (
    NONCE_BYTES,
    TRAILER_LENGTH,
    Algorithm,
    Digest,
    StreamProof,
    Tail,
    TailDigest,
    Trailer,
    TrailerHold,
    has_ended,
    new_digest,
    parse_trailer,
)
from hasteward_kit.streams.wrapper import UNREAD, download_argv, local_argv, upload_argv

_Write = Callable[[bytes | memoryview], None]
_STDERR_KEPT = 4096
#: The proof of an upload holds this many of the last bytes that its command printed. One command may report
#: the skipped objects of dozens of databases.
OUTPUT_KEPT = 4 * 1024 * 1024
#: the hint of an exec that was cut
LOST_HINT = "check the API server, the pod's node and any proxy on the way; then run the same command again"
#: what a client prints before it reads the password that we feed it
_PROMPT = re.compile(r"^(?:Enter password|Password(?: for user .*)?):\s*$", re.MULTILINE)


class WrapperArguments(TypedDict, total=False):
    """Arguments that all wrappers take."""

    run: Required[str]
    nonce: Required[str]
    algorithm: str
    fed: bool


@dataclass(slots=True)
class Ending:
    """What is known of a stream's end: its Status frame, the connection error, and the end of its stderr."""

    status: ExitStatus | None = None
    broken: StreamBroken | None = None
    stderr: bytearray = field(default_factory=bytearray)

    def stderr_tail(self) -> str:
        """Return the end of what the command wrote to stderr. A line that is too long loses its middle."""
        lines = [_shortened(line) for line in self.stderr.split(b"\n")]
        return b"\n".join(lines)[-_STDERR_KEPT:].decode("utf-8", "replace")

    def stderr_quote(self) -> str:
        """Return the end of stderr as an error message quotes it, without a prompt for a password."""
        return _PROMPT.sub("", self.stderr_tail()).strip()

    def stderr_suffix(self) -> str:
        """Return the end of stderr after a colon, to append to an error message; "" if it says nothing."""
        text = self.stderr_quote()
        return f": {text}" if text else ""

    def is_lost_exec(self, place: Place) -> bool:
        """Return whether the connection to a pod was lost. A stall does not show that: it may be a lock."""
        if isinstance(place, HostRef):
            return False
        if self.broken is not None:
            return self.broken.code == StreamBroken.code
        return self.status is None


def _shortened(line: bytearray) -> bytearray:
    """Cut a line, such as a quoted statement, that would push the error before it out of a message."""
    if len(line) <= _STDERR_KEPT // 2:
        return line
    end_length = _STDERR_KEPT // 4
    return line[:end_length] + b" ... " + line[-end_length:]


def stream_mark(place: Place, host: Host | None = None, via: HostRef | None = None) -> str:
    """Return the word that marks the command lines of all processes started under one Lease or host lock.

    The next holder of that Lease or lock kills the processes that still have the mark. So the mark is a
    digest of what identifies the lock:

    * In Kubernetes: the pod, which belongs to one Lease. Other pods' processes may be visible from it.
    * On a host: the machine, the user, the folder of the lock files, and the command prefix.
    * If runs for several clusters share the host's lock, as backups do: also this run's target, `via.reader`.
    """
    if isinstance(place, HostRef):
        folder = str(host.locks) if provides(host, HostWithLockFiles) else ""
        parts = (platform.node(), str(os.getuid()), folder, *place.prefix)
    else:
        parts = (place.namespace, place.name)
    digest = hashlib.sha256("\0".join(parts).encode()).hexdigest()
    mark = f"{STREAM_MARK}-{digest[:16]}"
    if via and via.reader:
        reader_digest = hashlib.sha256(via.reader.encode()).hexdigest()
        mark += f"-{reader_digest[:16]}"
    return mark


def _mark_for_run(context: EngineContext, place: Place) -> str:
    """Return the mark for this run's streams in `place`.

    A run without a lock marks them as reads, so that the lock's holder does not kill them as orphans.
    """
    return READ_MARK if context.is_unlocked else stream_mark(place, context.host, context.via)


def is_scratch(place: Place) -> bool:
    """Return whether `place` is a scratch server's folder that this run made on this machine."""
    return isinstance(place, HostRef) and place.scratch


@contextlib.contextmanager
def open_stream(context: EngineContext, pod: Place, wrapped: Sequence[str]) -> Iterator[ExecStream]:
    """Start the command `wrapped` in a pod or on a host, and yield its stream.

    If the pod has disappeared since it was chosen, RunFailed is raised, because the user's input was not at
    fault.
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
    except StreamBroken as error:
        if not Ending(broken=error).is_lost_exec(pod):
            raise
        raise ExecLost(
            f"the exec {located(pod)} was cut: {error.message}", hint=LOST_HINT, code="stream.broken"
        ) from error


def send_feed(stream: ExecStream, feed: str) -> None:
    """Send the text `feed`, such as a password, as the first input of a stream, unless it is empty."""
    if feed:
        stream.send(_encode_feed(feed))


def _encode_feed(feed: str) -> bytes:
    """Return the bytes that are sent for a feed. A line with a single dot ends it."""
    return fed_text(feed) + b".\n"


def fed_text(feed: str) -> bytes:
    """Return the bytes that a command reads for `feed`, which must not have a line with a single dot."""
    lines = feed.splitlines()
    if "." in lines:
        raise InvalidInput(
            "text for a program's standard input cannot contain a line with a single dot", code="feed.dot"
        )
    return "".join(f"{line}\n" for line in lines).encode("utf-8", "surrogateescape")


def drain(stream: ExecStream, ending: Ending, on_stdout: Callable[[memoryview], bool | None]) -> None:
    """Read a stream to its end. Pass stdout to `on_stdout`, and record stderr and the outcome in `ending`.

    `on_stdout` returns True when it has received everything. The process's input is then closed, which the
    process waits for before it exits.
    """
    for _ in _drain_in_steps(stream, ending, on_stdout):
        pass


def _drain_in_steps(
    stream: ExecStream, ending: Ending, on_stdout: Callable[[memoryview], bool | None]
) -> Iterator[None]:
    """Do what `drain` does, but pause after each call of `on_stdout`."""
    try:
        while (frame := stream.receive()) is not None:
            match frame:
                case Output(Channel.STDOUT, data):
                    if on_stdout(data):
                        # output can still be read if the input is broken
                        with contextlib.suppress(StreamBroken):
                            stream.finish_input()
                    yield
                case Output(Channel.STDERR, data):
                    ending.stderr += data
                    del ending.stderr[:-OUTPUT_KEPT]
                case ExitStatus():
                    ending.status = frame
                    return
                case Output():
                    raise Unproven(f"the server sent data on channel {frame.channel}, which is not defined")
    except StreamBroken as error:
        ending.broken = error


class Receiver:
    """Separates the data from the trailer, and computes the digest of the data."""

    def __init__(
        self, write: _Write, digest: Digest | TailDigest | None, nonce: str, prompt: int = 0
    ) -> None:
        """Pass a stream's data to `write`, and to `digest` unless that is None.

        `nonce` identifies the trailer at the stream's end. The first `prompt` bytes are passed on promptly;
        later ones are collected into large pieces.
        """
        self._hold = TrailerHold(prompt=prompt)
        self._write = write
        self._digest = digest
        self._nonce = nonce
        self.length = 0

    def take(self, chunk: memoryview) -> bool:
        """Pass on a chunk, holding back bytes that may be the trailer. Return whether the trailer has
        arrived.
        """
        for piece in self._hold.feed(chunk):
            self._pass_on(piece)
        return has_ended(self._hold.tail(), self._nonce)

    def end(self) -> bytes:
        """Pass on the remaining data; returns the bytes that may be the trailer."""
        piece, tail = self._hold.end()
        if len(piece):
            self._pass_on(piece)
        return tail

    def _pass_on(self, piece: bytes | memoryview) -> None:
        """Write a piece of data, and add it to the digest and the length."""
        if self._digest is not None:
            self._digest.update(piece)
        self.length += len(piece)
        self._write(piece)


def require_trailer(
    what: str, where: Place, *, length: int, tail: bytes, nonce: str, ending: Ending
) -> Trailer:
    """Return the trailer (the command's exit status and digest) from `tail`, the last bytes of a stream.

    Raises RunFailed if the exec failed without a trailer, and Unproven if the trailer or a successful Status
    frame is missing. If a lost connection to a pod is the cause, that error is an ExecLost. A trailer with a
    non-zero exit status is returned for the caller to judge.
    """
    trailer = parse_trailer(tail, nonce)
    status = ending.status
    if trailer is None:
        if status is not None and not status.success:
            raise RunFailed(
                f"{what} {located(where)} failed: {status.message}{ending.stderr_suffix()}",
                code="exec.failed",
            ).of_program(what, status.exit_code, ending.stderr_quote())
        if ending.is_lost_exec(where):
            raise _lost_before_trailer(what, where, length, ending) from ending.broken
        reason = ending.broken.message if ending.broken else "the server reported success"
        hint = "nothing was kept; run the same command again"
        if isinstance(where, HostRef) and where.prefix and status is not None:
            hint += (
                "; if a script in --via or a login's EXIT trap prints after the command, send that to stderr"
            )
        raise Unproven(
            f"{what} from {where} stopped after {length} bytes, before the program reported its exit status"
            f" ({reason}){ending.stderr_suffix()}",
            hint=hint,
            code="proof.no_trailer",
        ) from ending.broken
    if trailer.exit_status != 0:
        return trailer
    if ending.broken is not None or status is None:
        reason = ending.broken.message if ending.broken else "the connection closed"
        if ending.is_lost_exec(where):
            raise ExecLost(
                f"{what} from {where} ended without a Status frame ({reason})",
                hint=LOST_HINT,
                code="proof.no_status",
            ) from ending.broken
        raise Unproven(f"{what} from {where} ended without a Status frame ({reason})", code="proof.no_status")
    if not status.success:
        raise Unproven(f"{what} from {where} reported {status.message}", code="proof.status")
    return trailer


def _lost_before_trailer(what: str, pod: Place, length: int, ending: Ending) -> ExecLost:
    """Return the error for a cut exec. Its hint does not say that nothing was kept: a script may have run."""
    reason = ending.broken.message if ending.broken else "the connection closed"
    return ExecLost(
        f"{what} from {pod} stopped after {length} bytes, before the program reported its exit status"
        f" ({reason}){ending.stderr_suffix()}",
        hint=LOST_HINT,
        code="proof.no_trailer",
    )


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
    with_digest: bool = True,
) -> StreamProof:
    """Run a command in `pod` and pass its output to `write`; returns the proof.

    `what` names the stream in error messages. `feed` is text for the command's standard input. Use it for
    secrets: they are then in no argument, environment variable or file. `digest` replaces the default one,
    for callers that need more than the digest; it must be new and use `algorithm`. Raises RunFailed if the
    command failed, Unproven if the output is not provably complete, and whatever `write` raises.

    Output is collected into large pieces, except its first `prompt` bytes. Without `with_digest`, the proof's
    digest may be "": it is then computed only if it has to be compared, which a local stream does not need.
    """
    if digest is None:
        digest = TailDigest(algorithm) if with_digest or not is_local(pod) else Tail()
    with start_download(
        context, pod, argv, what=what, algorithm=algorithm, memory_limit=memory_limit, feed=feed
    ) as started:
        return started.finish(write, digest, prompt=prompt)


class Download:
    """A command that `start_download` has started. Until `finish` reads it, it blocks on full pipes."""

    def __init__(self, stream: ExecStream, place: Place, what: str, nonce: str) -> None:
        """Wrap a started stream. `what` names it in errors, and `nonce` identifies its trailer."""
        self.place = place
        self.what = what
        self._stream = stream
        self._nonce = nonce
        #: the end of what the command wrote to stderr, once its output is proven
        self.said = ""

    def finish(self, write: _Write, digest: TailDigest, *, prompt: int = 0) -> StreamProof:
        """Pass the command's whole output to `write`, and return the proof that it is complete.

        Raises RunFailed if the command failed, and Unproven if the output is cut off or its digest differs.
        The first `prompt` bytes are passed on promptly; later ones are collected into large pieces.
        """
        receiver = Receiver(write, digest, self._nonce, prompt)
        ending = Ending()
        drain(self._stream, ending, receiver.take)
        return self._prove(receiver, ending, digest)

    def pieces(self, algorithm: Algorithm) -> Iterator[bytes]:
        """Yield the output as it arrives, in place of `finish`, so that several can be read in turn.

        The output is proven only when the iterator ends; otherwise it raises as `finish` does. `algorithm` is
        that of `start_download`.
        """
        arrived: list[bytes] = []
        digest = Tail() if is_local(self.place) else TailDigest(algorithm)
        receiver = Receiver(lambda data: arrived.append(bytes(data)), digest, self._nonce, prompt=sys.maxsize)
        ending = Ending()
        for _ in _drain_in_steps(self._stream, ending, receiver.take):
            yield from arrived
            arrived.clear()
        self._prove(receiver, ending, digest)

    def _prove(self, receiver: Receiver, ending: Ending, digest: TailDigest) -> StreamProof:
        """Return the proof of a stream that was read to its end, or raise."""
        tail = receiver.end()
        trailer = require_trailer(
            self.what, self.place, length=receiver.length, tail=tail, nonce=self._nonce, ending=ending
        )
        if trailer.exit_status != 0:
            message = (
                f"{self.what} {located(self.place)} exited with {trailer.exit_status}{ending.stderr_suffix()}"
            )
            error = RunFailed(message, code="dump.failed")
            raise error.of_program(self.what, trailer.exit_status, ending.stderr_quote())
        our_digest = digest.hexdigest()
        if not is_local(self.place):
            require_same_digest(self.what, self.place, trailer.digest, our_digest)
        self.said = ending.stderr_tail()
        return StreamProof(receiver.length, trailer.algorithm, our_digest, self.said)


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
    """Start the command of a `download` without reading its output yet. Leaving the block ends the command.

    This lets several commands run side by side, in one thread and without a buffer. `what` names the stream
    in errors, `feed` is text for its standard input, and `memory_limit` is in bytes (0: no limit).
    """
    nonce = secrets.token_hex(NONCE_BYTES)
    arguments: WrapperArguments = {
        "run": context.run.id,
        "nonce": nonce,
        "algorithm": algorithm,
        "fed": bool(feed),
    }
    mark = _mark_for_run(context, pod)
    feed_bytes = len(_encode_feed(feed))
    if is_local(pod):
        wrapped = local_argv(
            argv, "download", **arguments, mark=mark, memory_limit=memory_limit, feed_bytes=feed_bytes
        )
    else:
        # held: after its output, the process waits until we have read everything and close its input
        wrapped = download_argv(
            argv, **arguments, mark=mark, memory_limit=memory_limit, feed_bytes=feed_bytes, held=True
        )
    with open_stream(context, pod, wrapped) as stream:
        send_feed(stream, feed)
        yield Download(stream, pod, what, nonce)


def require_same_digest(what: str, pod: Place, theirs: str, ours: str) -> None:
    """Raise Unproven if the digest computed in `pod` differs from the digest computed here."""
    if theirs != ours:
        raise Unproven(
            f"{what}: the digest made {located(pod)} ({theirs[:12]}) is not the one here ({ours[:12]})",
            hint="nothing was kept; run the same command again. If this repeats, check that the command"
            " prefix prints nothing and allocates no terminal",
            code="proof.digest",
        )


def _gather_trailer(answer: bytearray, piece: memoryview) -> bool:
    """Append an upload's output, which is only its trailer, to `answer`. Return whether all has arrived."""
    answer += piece
    return len(answer) >= TRAILER_LENGTH


class _Sender:
    """Sends the data of an upload, and collects the command's trailer.

    The data is added to `digest`, unless that is None. `has_sent_all` stays False if the command stops
    reading early.
    """

    def __init__(self, digest: Digest | None) -> None:
        self._digest = digest
        self.length = 0
        self.has_sent_all = False
        self.stdout = bytearray()
        self.ending = Ending()

    def run(
        self, stream: ExecStream, feed: str, chunks: Iterable[bytes | memoryview], *, has_known_length: bool
    ) -> None:
        """Send `feed` and `chunks`, then read the stream to its end. A lost connection goes into `ending`.

        If the command knows the length of its input, the input stays open until the trailer has arrived.
        """
        try:
            send_feed(stream, feed)
            self.has_sent_all = self._send_chunks(stream, chunks)
            if self.has_sent_all and not has_known_length:
                stream.finish_input()
        except StreamBroken as error:
            self.ending.broken = error
            return
        if has_known_length:
            drain(stream, self.ending, partial(_gather_trailer, self.stdout))
        else:
            drain(stream, self.ending, self.stdout.extend)

    def _send_chunks(self, stream: ExecStream, chunks: Iterable[bytes | memoryview]) -> bool:
        """Send, count and digest the chunks. Return False if the command stops reading before their end."""
        for chunk in chunks:
            if self._digest is not None:
                self._digest.update(chunk)
            self.length += len(chunk)
            if not stream.send(chunk):
                return False
        return True

    def require_success(self, what: str, pod: Place, nonce: str) -> Trailer:
        """Return the upload's trailer if the command has read all data and succeeded.

        Raises RunFailed if the command failed, and Unproven if the stream or the data was cut off.
        """
        tail = bytes(self.stdout)
        trailer = parse_trailer(tail, nonce)
        if trailer is not None and trailer.exit_status != 0:
            message = f"{what} {located(pod)} exited with {trailer.exit_status}{self.ending.stderr_suffix()}"
            error = RunFailed(message, code="load.failed")
            raise error.of_program(what, trailer.exit_status, self.ending.stderr_quote())
        trailer = require_trailer(what, pod, length=self.length, tail=tail, nonce=nonce, ending=self.ending)
        if not self.has_sent_all or trailer.digest == UNREAD:
            raise Unproven(f"{what} {located(pod)} ended before it had read all data", code="proof.digest")
        return trailer


def _hex_digest(algorithm: Algorithm, data: bytes) -> str:
    digest = new_digest(algorithm)
    digest.update(data)
    return digest.hexdigest()


def _prove_arrival(
    what: str, pod: Place, reply: ShellReply, *, length: int, algorithm: Algorithm, expected: str
) -> StreamProof:
    """Return the proof of an upload to a resident shell, whose `reply` repeats the data that has arrived.

    Raises RunFailed if the command failed, and Unproven unless it took `length` bytes of digest `expected`.
    """
    if reply.exit_status != 0:
        ending = Ending(stderr=bytearray(reply.stderr))
        reason = ending.stderr_suffix()
        error = RunFailed(
            f"{what} {located(pod)} exited with {reply.exit_status}{reason}", code="load.failed"
        )
        raise error.of_program(what, reply.exit_status, ending.stderr_quote())
    if len(reply.stdout) < length:
        raise Unproven(f"{what} {located(pod)} ended before it had read all data", code="proof.digest")
    require_same_digest(what, pod, theirs=_hex_digest(algorithm, reply.stdout), ours=expected)
    return StreamProof(len(reply.stdout), algorithm, expected, reply.stderr.decode("utf-8", "replace"))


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
    with_digest: bool = True,
) -> StreamProof:
    """Pass `chunks` to the standard input of a command in `pod`, and return the proof of what arrived there.

    If hasteward dies, the command sees a normal end of file, so it must not make anything final: first
    compare the proof, then commit in a separate command. Raises RunFailed if the command failed, and Unproven
    if what arrived is not provably what was sent.

    `feed` is as in `download`, but the command reads it from `FED_DESCRIPTOR`. Set `short` for a script that
    fits into memory: it starts and ends sooner, and leaves more space for arguments.

    If the digest of `chunks` is `known`, what arrives is compared with it. Without `with_digest`, the proof's
    digest may be "": it is then computed only if it has to be compared, which a local stream does not need.
    """
    if short and context.shells is not None:
        script = b"".join(map(bytes, chunks))
        chunks = [script]
        command = ShortCommand(argv, fed_text(feed), script)
        mark = _mark_for_run(context, pod)
        with context.shells.start(context, pod, command, what=what, mark=mark) as wait_for_reply:
            if wait_for_reply is not None:
                expected = known or _hex_digest(algorithm, script)
                reply = wait_for_reply(len(script))
                return _prove_arrival(
                    what, pod, reply, length=len(script), algorithm=algorithm, expected=expected
                )
    nonce = secrets.token_hex(NONCE_BYTES)
    digest = new_digest(algorithm)
    arguments: WrapperArguments = {
        "run": context.run.id,
        "nonce": nonce,
        "algorithm": algorithm,
        "fed": bool(feed),
    }
    mark = _mark_for_run(context, pod)
    length = None
    if is_local(pod):
        # What we write to a local pipe is what arrives, so our own digest is compared with `known`.
        needs_digest = bool(known) or with_digest
        wrapped = local_argv(argv, "upload", **arguments, mark=mark, short=short)
    else:
        needs_digest = not known
        if short:
            # A process that knows the length of its input can end without a fixed delay; see `upload_argv`.
            script = b"".join(map(bytes, chunks))
            chunks = [script]
            length = len(script)
        wrapped = upload_argv(argv, **arguments, mark=mark, short=short, length=length)
    sender = _Sender(digest if needs_digest else None)
    with open_stream(context, pod, wrapped) as stream:
        sender.run(stream, feed, chunks, has_known_length=length is not None)
    trailer = sender.require_success(what, pod, nonce)
    computed = digest.hexdigest() if needs_digest else ""
    expected = known or computed
    arrived = computed if is_local(pod) else trailer.digest
    require_same_digest(what, pod, theirs=arrived, ours=expected)
    stderr = sender.ending.stderr.decode("utf-8", "replace")
    return StreamProof(sender.length, trailer.algorithm, expected, stderr)
