"""The follower's end of the two FIFOs."""

from __future__ import annotations

import contextlib
import queue
import threading
from collections.abc import Iterator

from hasteward.builtin.operator.claims.messages import FROM_WORKER, HEADER, TO_WORKER, Frame
from hasteward.domain.errors import HastewardError
from hasteward.ports.kubernetes import Channel, ExecStream, ExitStatus, Kubernetes, Output, PodRef

#: An exec outlives its client, but its input ends. Then the reader is killed, which the worker notices.
_READ = 'until [ -p "$0" ]; do sleep .1; done; cat "$0" & cat >/dev/null; kill $!'
_WRITE = '[ -p "$0" ] && head -n 1 >"$0"'
_STALL_SECONDS = 120.0
_SLICE_SECONDS = 0.5
_ALIVE_SECONDS = 15.0
#: the frames that may wait in memory
_AHEAD = 16


class Connection:
    """`send` and `receive` raise ConnectionError. A thread reads, so that a signal never cuts a frame."""

    def __init__(self, api: Kubernetes, pod: PodRef) -> None:
        self._api, self._pod = api, pod
        self._frames: queue.Queue[tuple[Frame, bytes]] = queue.Queue(_AHEAD)
        self._closed = threading.Event()
        #: a long line is written in pieces, and no other may come between them
        self._sending = threading.Lock()
        self._ending = "the worker has ended"
        self._reader = threading.Thread(target=self._read, name="follow", daemon=True)
        self._reader.start()
        threading.Thread(target=self._stay, name="alive", daemon=True).start()

    def send(self, line: bytes) -> None:
        """Send a message."""
        argv = ["sh", "-c", _WRITE, TO_WORKER]
        try:
            with (
                self._sending,
                self._api.exec(self._pod, argv, stdin=True, stall_seconds=_STALL_SECONDS) as stream,
            ):
                stream.send(line)
                while isinstance(status := stream.receive(), Output):
                    pass
        except HastewardError as error:
            raise ConnectionError(error.message) from error
        if status is None or not status.success:
            raise ConnectionError(status.message if status else "the connection was closed")

    def receive(self) -> tuple[Frame, bytes]:
        """The next frame."""
        while True:
            reading = self._reader.is_alive()
            # for short times only, because a signal just before a wait is handled after it
            with contextlib.suppress(queue.Empty):
                return self._frames.get(timeout=_SLICE_SECONDS)
            if not reading:
                raise ConnectionError(self._ending)

    def close(self) -> None:
        """End the exec, at its next frame."""
        self._closed.set()

    def _stay(self) -> None:
        while not self._closed.wait(_ALIVE_SECONDS) and self._reader.is_alive():
            with contextlib.suppress(ConnectionError):
                self.send(b"\n")

    def _read(self) -> None:
        argv = ["sh", "-c", _READ, FROM_WORKER]
        try:
            with self._api.exec(self._pod, argv, stdin=True, stall_seconds=_STALL_SECONDS) as stream:
                for number, (kind, body) in enumerate(_frames(stream)):
                    if kind is Frame.END or self._closed.is_set():
                        return
                    if kind is not Frame.ALIVE or not number:
                        self._keep(kind, body)
        except HastewardError as error:
            self._ending = error.message
        except ValueError:
            self._ending = "its data was damaged"

    def _keep(self, kind: Frame, body: bytes) -> None:
        while not self._closed.is_set():
            with contextlib.suppress(queue.Full):
                return self._frames.put((kind, body), timeout=_SLICE_SECONDS)
        return None


def _frames(stream: ExecStream) -> Iterator[tuple[Frame, bytes]]:
    read = bytearray()
    while (item := stream.receive()) is not None and not isinstance(item, ExitStatus):
        if item.channel is Channel.STDOUT:
            read += item.data
        while len(read) >= HEADER.size:
            number, length = HEADER.unpack_from(read)
            kind, end = Frame(number), HEADER.size + length
            if len(read) < end:
                break
            yield kind, bytes(read[HEADER.size : end])
            del read[:end]
