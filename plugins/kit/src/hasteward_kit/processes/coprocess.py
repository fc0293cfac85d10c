"""A program that runs beside a hook and answers line by line, such as a client whose session holds a lock."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator, Sequence

from hasteward.domain.errors import DependencyError, RunFailed
from hasteward.ports.context import EngineContext
from hasteward.ports.host import Place, located
from hasteward.ports.kubernetes import Channel, ExecStream, Output, StreamBroken
from hasteward_kit.processes.streaming import LOST_HINT, Ending, open_stream, send_feed
from hasteward_kit.streams.wrapper import coprocess_argv

_STDERR_KEPT = 4096


class _ConnectionEnded(DependencyError, RunFailed):
    """The exec of a coprocess was cut. Callers expect a RunFailed, whatever has ended the program."""


class Coprocess:
    """A running program that answers each line of input with a line of output.

    The answers are not protected by a digest, so use them for status information, never for data.
    """

    def __init__(self, stream: ExecStream, what: str, place: Place | None = None) -> None:
        """Talk to the program behind `stream`, which runs in `place`. `what` names it in error messages."""
        self._place = place
        self._is_lost = False
        self._stream = stream
        self._what = what
        self._stdout = b""
        self._stderr = b""
        self._end_reason = ""
        # Several threads may ask, because the workers of a restore call `check_lease` too.
        self._lock = threading.Lock()

    def ask(self, text: str) -> str:
        """Send `text` and a newline to the program, and return the next line of its output.

        Raises RunFailed (``coprocess.ended``) if the program has ended, or does not answer.
        """
        with self._lock:
            try:
                if not self._end_reason:
                    self._stream.send(f"{text}\n".encode("utf-8", "surrogateescape"))
                while not self._end_reason and b"\n" not in self._stdout:
                    self._receive()
            except StreamBroken as error:
                self._end_reason = error.message
                self._is_lost = self._place is not None and Ending(broken=error).is_lost_exec(self._place)
            if self._is_lost:
                raise _ConnectionEnded(
                    f"{self._what} was cut: {self._end_reason}", hint=LOST_HINT, code="coprocess.ended"
                )
            if self._end_reason:
                reason = self._stderr.decode("utf-8", "replace").strip() or self._end_reason
                raise RunFailed(f"{self._what} has ended: {reason}", code="coprocess.ended")
            line, _, self._stdout = self._stdout.partition(b"\n")
        return line.decode("utf-8", "surrogateescape")

    def _receive(self) -> None:
        """Wait for the program's next output and buffer it, or record that the program has exited."""
        match self._stream.receive():
            case Output(Channel.STDOUT, data):
                self._stdout += data
            case Output(_, data):
                self._stderr = (self._stderr + data)[-_STDERR_KEPT:]
            case _:
                self._end_reason = "its program has exited"

    def end(self) -> None:
        """Close the program's input and wait until it exits, so that its locks are free for the next run."""
        with contextlib.suppress(StreamBroken):
            self._stream.finish_input()
            while not self._end_reason:
                self._receive()


@contextlib.contextmanager
def coprocess(
    context: EngineContext, place: Place, argv: Sequence[str], *, what: str, feed: str = ""
) -> Iterator[Coprocess]:
    """Run a program for the duration of the block, and yield a `Coprocess` to talk to it.

    The program must exit when its input ends, which also happens if hasteward is killed. `what` names the
    program in messages. `feed` is secret text, such as a password, that it reads from `FED_DESCRIPTOR`.
    """
    with open_stream(context, place, coprocess_argv(argv, run=context.run.id, fed=bool(feed))) as stream:
        send_feed(stream, feed)
        program = Coprocess(stream, f"{what} {located(place)}", place)
        yield program
        program.end()
