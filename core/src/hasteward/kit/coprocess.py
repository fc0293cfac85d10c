"""A program that runs beside a hook and answers line by line, such as a client whose session holds a lock."""

from __future__ import annotations

import contextlib
import threading
from collections.abc import Iterator, Sequence

from hasteward.domain.errors import RunFailed
from hasteward.kit.streaming import open_stream, send_feed
from hasteward.ports.context import EngineContext
from hasteward.ports.host import Place
from hasteward.ports.kubernetes import Channel, ExecStream, Output, StreamBroken
from hasteward.streams.wrapper import coprocess_argv

_STDERR_KEPT = 4096


class Coprocess:
    """The running program. Its answers have no digest, so they are for states, and never for data."""

    def __init__(self, stream: ExecStream, what: str) -> None:
        self._stream, self._what = stream, what
        self._stdout = self._stderr = b""
        self._broken = ""
        # `check_lease` is called by the workers of a restore too
        self._turn = threading.Lock()

    def ask(self, text: str) -> str:
        """Send `text` and a newline; returns the next line of its output.

        Raises RunFailed (``coprocess.ended``) if the program has ended, or does not answer.
        """
        with self._turn:
            try:
                if not self._broken:
                    self._stream.send(f"{text}\n".encode("utf-8", "surrogateescape"))
                while not self._broken and b"\n" not in self._stdout:
                    self._receive()
            except StreamBroken as error:
                self._broken = error.message
            if self._broken:
                reason = self._stderr.decode("utf-8", "replace").strip() or self._broken
                raise RunFailed(f"{self._what} has ended: {reason}", code="coprocess.ended")
            line, _, self._stdout = self._stdout.partition(b"\n")
        return line.decode("utf-8", "surrogateescape")

    def _receive(self) -> None:
        match self._stream.receive():
            case Output(Channel.STDOUT, data):
                self._stdout += data
            case Output(_, data):
                self._stderr = (self._stderr + data)[-_STDERR_KEPT:]
            case _:
                self._broken = "its program has exited"

    def end(self) -> None:
        """Close its input and wait until it exits, so that the next run finds free what it has held."""
        with contextlib.suppress(StreamBroken):
            self._stream.finish_input()
            while not self._broken:
                self._receive()


@contextlib.contextmanager
def coprocess(
    context: EngineContext, place: Place, argv: Sequence[str], *, what: str, feed: str = ""
) -> Iterator[Coprocess]:
    """Start a program that exits when its input ends, which it also does if we are killed.

    `what` names it in messages. `feed` is as in `upload`.
    """
    with open_stream(context, place, coprocess_argv(argv, run=context.run.id, fed=bool(feed))) as stream:
        send_feed(stream, feed)
        program = Coprocess(stream, f"{what} in {place}")
        yield program
        program.end()
