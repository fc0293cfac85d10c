"""Simulates processes in pods with Python functions.

Their output has the trailer that the real shell wrapper adds, and can be broken in every way a stream can.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum
from functools import partial

from hasteward.ports.kubernetes import Channel, ExitStatus, Output, PodRef, StreamBroken, StreamStalled
from hasteward.streams.marks import READ_MARK, STREAM_MARK
from hasteward.streams.proof import Algorithm, new_digest
from hasteward_kit.streams.wrapper import FED, NO_DIGEST

_FRAME_BYTES = 1000
#: positions in a wrapped command: sh -c SCRIPT MARK:RUN:NONCE ALGORITHM LIMIT COMMAND...
_SCRIPT, _NAME, _ALGORITHM, _COMMAND = 2, 3, 4, 6
#: the exit status of a process that got SIGKILL
_KILLED_STATUS = 137
#: matches only the wrapper of an upload
_TAKES_DATA = re.compile(r'"\$p" <&8|head -c (?P<length>\d+) <&8 |<&8 >&2')


class Loss(StrEnum):
    """Ways in which streams fail on real clusters."""

    CUT = "connection cut"
    STALL = "nothing moves any more"
    FALSE_SUCCESS = "Success after truncated data"
    NO_STATUS = "closed without a Status frame"
    FLIP = "one byte changed on the way"
    DUPLICATE = "one byte twice"
    KILLED = "process killed, exit 137"
    EXIT = "the program does nothing and exits with 1"


@dataclass(frozen=True, slots=True)
class StreamFault:
    """Breaks the streams whose wrapped command contains `match`, after `at` bytes (of data and trailer).

    With `EXIT`, the program fails at once, regardless of `at`. `nth` breaks only that exec, counted from 1; 0
    breaks all that match. Local pipes cannot change bytes, so there `FLIP` and `DUPLICATE` cut the stream off
    like `FALSE_SUCCESS`.
    """

    loss: Loss
    at: int
    match: str = ""
    nth: int = 0


def fault_of(faults: Iterable[StreamFault], argv: Sequence[str], nth: int) -> StreamFault | None:
    """Return the first fault that applies to the `nth` exec, which runs `argv`; None if none does."""
    command = " ".join(argv)
    for fault in faults:
        if fault.match in command and fault.nth in {0, nth}:
            return fault
    return None


@dataclass(frozen=True, slots=True)
class Result:
    """The output and exit status of a fake program.

    ``hasteward.Result`` is another class: the base of a command's result.
    """

    stdout: bytes = b""
    stderr: bytes = b""
    exit_status: int = 0


#: called with the pod, the command without its wrapper, and all of stdin; raises FileNotFoundError if the
#: program does not exist
Program = Callable[[PodRef, Sequence[str], bytes], Result]
Frames = Iterator[Output | ExitStatus | None]


class FakeExec:
    """A process. Its program runs when the whole input has arrived: at once if there is none, otherwise at
    end of file, or after the length that its wrapper names.

    If the client disconnects, the process sees a normal end of file, as on a real cluster: it treats what has
    arrived as its whole input.
    """

    def __init__[PlaceT](
        self,
        program: Callable[[PlaceT, Sequence[str], bytes], Result],
        pod: PlaceT,
        argv: Sequence[str],
        *,
        stdin: bool,
        fault: StreamFault | None,
        on_call: Callable[[str], None],
    ) -> None:
        """Work out from the wrapper in `argv` what input to expect. If there is none, run the program now.

        `program` stands in for the command, and `stdin` says whether the client has opened its input. `fault`
        damages this stream. `on_call` gets the name of each later call, and may raise to inject a failure.
        """
        self._program = partial(program, pod)
        self._argv = argv
        self._fault = fault
        self._on_call = on_call
        self._is_wrapped = len(argv) > _COMMAND and argv[_NAME].startswith((STREAM_MARK, f"{READ_MARK}:"))
        is_local = self._is_wrapped and f"r=$? h={NO_DIGEST}" in argv[_SCRIPT]
        if is_local and fault is not None and fault.loss in {Loss.FLIP, Loss.DUPLICATE}:
            self._fault = replace(fault, loss=Loss.FALSE_SUCCESS)
        upload = _TAKES_DATA.search(argv[_SCRIPT]) if self._is_wrapped else None
        self._is_upload = upload is not None
        self._length = int(upload["length"]) if upload and upload["length"] else None
        #: whether the text for the program is still expected; it comes first, up to a line with a single dot
        self._expects_feed = self._is_wrapped and FED in argv[_SCRIPT]
        self._input = bytearray()
        self._frames: Frames | None = None
        self._lost: StreamBroken | None = None
        if not stdin or (self._is_wrapped and not self._is_upload and not self._expects_feed):
            self._frames = self._run(b"")

    def receive(self) -> Output | ExitStatus | None:
        """Return the next frame of output, then the exit status, then None.

        Raises StreamStalled if the process still waits for input, since nothing would ever arrive.
        """
        self._on_call("exec.receive")
        if self._lost is not None:
            raise self._lost
        if self._frames is None and self._length is not None and len(self._input) >= self._length:
            self._frames = self._run(bytes(self._input))
        if self._frames is None:
            raise StreamStalled("no data was transferred in time: the process waits for its input")
        return next(self._frames, None)

    def send(self, data: bytes | memoryview) -> bool:
        """Add `data` to the process's input. Returns False if it takes no more: it has answered or died."""
        self._on_call("exec.send")
        if self._frames is not None:
            return False
        self._input += data
        if self._expects_feed:
            self._take_feed()
            return True
        fault = self._fault
        if fault is None or len(self._input) <= fault.at:
            return True
        return self._strike(fault)

    def _take_feed(self) -> None:
        """Take the feed off the input, once it is complete: the text before a line with a single dot.

        An upload goes on with the data after that line. Any other program runs now, with the feed as its
        input.
        """
        text, dot, rest = bytes(b"\n" + self._input).partition(b"\n.\n")
        if not dot:
            return
        self._expects_feed = False
        if self._is_upload:
            self._input[:] = rest
        else:
            self._frames = self._run(text[1:] + b"\n")

    def finish_input(self) -> None:
        """Close the process's input, and run the program unless it has run already."""
        self._on_call("exec.finish_input")
        if self._frames is None:
            self._frames = self._run(bytes(self._input))

    def leave(self) -> None:
        """Disconnect the client. A program that has not run yet now runs with the input that has arrived."""
        if self._frames is None:
            self._frames = self._run(bytes(self._input))

    def _strike(self, fault: StreamFault) -> bool:
        """Apply a fault to the data of an upload, and return whether the process takes more input."""
        match fault.loss:
            case Loss.FLIP | Loss.DUPLICATE:
                self._input[:] = _damage(bytes(self._input), fault)
                self._fault = None
                return True
            case Loss.CUT | Loss.STALL:
                del self._input[fault.at :]
                self._lost = _stream_error(fault.loss)
                raise self._lost
            case Loss.FALSE_SUCCESS:
                del self._input[fault.at :]
                self._run(bytes(self._input))
                self._frames = iter([_status_frame(0)])
                return False
            case Loss.KILLED:
                self._frames = iter([_status_frame(_KILLED_STATUS)])
                return False
            case Loss.NO_STATUS | Loss.EXIT:
                return True

    def _run(self, data: bytes) -> Frames:
        """Run the program with `data` as its input, and return the frames of its answer."""
        command = self._argv[_COMMAND:] if self._is_wrapped else self._argv
        fault = self._fault
        data = data[: self._length]
        try:
            if fault is not None and fault.loss is Loss.EXIT:
                fault = None  # The failure itself is delivered intact.
                result = Result(stderr=b"injected: it does not work", exit_status=1)
            else:
                result = self._program(command, data)
        except FileNotFoundError as error:
            return iter([ExitStatus(success=False, exit_code=None, message=f"cannot start {error.filename}")])
        if self._is_upload and fault is not None:
            # The fault's position counts the uploaded bytes first, then those of the answer.
            fault = replace(fault, at=max(0, fault.at - len(data)))
        return self._answer(result, data, fault)

    def _answer(self, result: Result, stdin: bytes, fault: StreamFault | None) -> Frames:
        """Yield the frames of the program's result, with the trailer that the wrapper adds to stdout.

        The trailer has the digest of the output. For an upload it has the digest of the input, and is alone
        on stdout.
        """
        stdout = result.stdout
        stderr = result.stderr
        if self._is_upload:
            stderr += stdout
            stdout = self._trailer(result.exit_status, stdin)
        elif self._is_wrapped:
            stdout += self._trailer(result.exit_status, stdout)
        if stderr:
            yield Output(Channel.STDERR, memoryview(stderr))
        yield from _deliver(stdout, result.exit_status, fault)

    def _trailer(self, exit_status: int, data: bytes) -> bytes:
        """Build the wrapper's last line, which proves a stream complete: nonce, exit status and digest."""
        nonce = self._argv[_NAME].rpartition(":")[2]
        algorithm = self._argv[_ALGORITHM]
        chosen = Algorithm.BLAKE2B_256 if algorithm == "auto" else Algorithm(algorithm)
        digest = new_digest(chosen)
        digest.update(data)
        return f"{nonce} {chosen:<11} {exit_status:>3} {digest.hexdigest():>64}\n".encode()


def _status_frame(code: int) -> ExitStatus:
    """Build the last frame of an exec, as the API server sends it for this exit status."""
    if code == 0:
        return ExitStatus(success=True, exit_code=0, message="")
    message = f"command terminated with non-zero exit code: exit code {code}"
    return ExitStatus(success=False, exit_code=code, message=message)


def _stream_error(loss: Loss) -> StreamBroken:
    if loss is Loss.STALL:
        return StreamStalled("no data was transferred in time")
    return StreamBroken("the connection was lost")


def _damage(data: bytes, fault: StreamFault) -> bytes:
    """Return `data` with the byte at the fault's position changed (`FLIP`) or repeated (`DUPLICATE`)."""
    if fault.at >= len(data):
        return data
    at = fault.at
    if fault.loss is Loss.FLIP:
        return data[:at] + bytes([data[at] ^ 1]) + data[at + 1 :]
    return data[: at + 1] + data[at:]


def _deliver(data: bytes, exit_status: int, fault: StreamFault | None) -> Frames:
    """Yield `data` as stdout frames and then the exit status, damaged or cut short as `fault` says."""
    if fault is not None and fault.loss in {Loss.FLIP, Loss.DUPLICATE}:
        data = _damage(data, fault)
        fault = None
    limit = len(data) if fault is None or fault.loss is Loss.NO_STATUS else min(fault.at, len(data))
    for start in range(0, limit, _FRAME_BYTES):
        yield Output(Channel.STDOUT, memoryview(data[start : min(limit, start + _FRAME_BYTES)]))
    match fault.loss if fault else None:
        case Loss.CUT | Loss.STALL as loss:
            raise _stream_error(loss)
        case Loss.NO_STATUS:
            return
        case Loss.KILLED:
            yield _status_frame(_KILLED_STATUS)
        case Loss.FALSE_SUCCESS:
            yield _status_frame(0)
        case _:
            yield _status_frame(exit_status)
