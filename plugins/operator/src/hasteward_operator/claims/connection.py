"""The connection from the user's machine to the two FIFOs in the worker's pod."""

from __future__ import annotations

import contextlib
import queue
import threading
from collections.abc import Iterator

from hasteward.domain.errors import HastewardError
from hasteward.ports.kubernetes import Channel, ExecStream, ExitStatus, Kubernetes, Output, PodRef
from hasteward_operator.claims.messages import FROM_WORKER, HEADER, TO_WORKER, Frame

#: Prints the FIFO until stdin ends. An exec outlives its client, so the script then kills its reader, by
#: which the worker notices that the client has gone.
_READ_SCRIPT = 'until [ -p "$0" ]; do sleep .1; done; cat "$0" & cat >/dev/null; kill $!'
_WRITE_SCRIPT = '[ -p "$0" ] && head -n 1 >"$0"'
_STALL_SECONDS = 120.0
_SLICE_SECONDS = 0.5
_ALIVE_SECONDS = 15.0
#: the frames that may wait in memory
_MAX_QUEUED_FRAMES = 16


class Connection:
    """The workstation's connection to a worker, through execs in its pod.

    `send` and `receive` raise ConnectionError. A separate thread reads, so that a signal never cuts a frame.
    """

    def __init__(self, api: Kubernetes, pod: PodRef) -> None:
        """Start the threads that read the frames of the worker in `pod`, and send it keepalives."""
        self._api = api
        self._pod = pod
        self._frames: queue.Queue[tuple[Frame, bytes]] = queue.Queue(_MAX_QUEUED_FRAMES)
        self._closed = threading.Event()
        #: a long line is written in pieces, and no other may come between them
        self._sending = threading.Lock()
        self._end_reason = "the worker has ended"
        self._reader = threading.Thread(target=self._read, name="follow", daemon=True)
        self._reader.start()
        threading.Thread(target=self._send_keepalives, name="alive", daemon=True).start()

    def send(self, line: bytes) -> None:
        """Write one line to the worker's FIFO, through a new exec. Raise ConnectionError if that fails."""
        argv = ["sh", "-c", _WRITE_SCRIPT, TO_WORKER]
        try:
            with (
                self._sending,
                self._api.exec(self._pod, argv, stdin=True, stall_seconds=_STALL_SECONDS) as stream,
            ):
                stream.send(line)
                status = stream.receive()
                while isinstance(status, Output):
                    status = stream.receive()
        except HastewardError as error:
            raise ConnectionError(error.message) from error
        if status is None or not status.success:
            raise ConnectionError(status.message if status else "the connection was closed")

    def receive(self) -> tuple[Frame, bytes]:
        """Wait for the next frame. Raise ConnectionError once the reader has ended and no frame is left."""
        while True:
            reading = self._reader.is_alive()
            # Wait in short slices, because a signal that arrives just before a wait is handled after it.
            with contextlib.suppress(queue.Empty):
                return self._frames.get(timeout=_SLICE_SECONDS)
            if not reading:
                raise ConnectionError(self._end_reason)

    def close(self) -> None:
        """Tell the threads to stop, without waiting. The reader ends its exec when the next frame arrives."""
        self._closed.set()

    def _send_keepalives(self) -> None:
        """Send empty lines while the connection is open, so that the worker knows that we are still there."""
        while not self._closed.wait(_ALIVE_SECONDS) and self._reader.is_alive():
            with contextlib.suppress(ConnectionError):
                self.send(b"\n")

    def _read(self) -> None:
        """Queue the worker's frames until it ends or the connection fails, and record why it failed.

        Keepalives are dropped, except as the first frame, which shows that the worker is listening.
        """
        argv = ["sh", "-c", _READ_SCRIPT, FROM_WORKER]
        try:
            with self._api.exec(self._pod, argv, stdin=True, stall_seconds=_STALL_SECONDS) as stream:
                for number, (kind, body) in enumerate(_frames(stream)):
                    if kind is Frame.END or self._closed.is_set():
                        return
                    if kind is not Frame.ALIVE or number == 0:
                        self._enqueue(kind, body)
        except HastewardError as error:
            self._end_reason = error.message
        except ValueError:
            self._end_reason = "its data was damaged"

    def _enqueue(self, kind: Frame, body: bytes) -> None:
        """Queue a frame as soon as there is room. Drop it if the connection is closed meanwhile."""
        while not self._closed.is_set():
            with contextlib.suppress(queue.Full):
                self._frames.put((kind, body), timeout=_SLICE_SECONDS)
                return


def _frames(stream: ExecStream) -> Iterator[tuple[Frame, bytes]]:
    """Split an exec's stdout into frames: a `HEADER` with the kind and the length, then the body."""
    buffer = bytearray()
    while True:
        item = stream.receive()
        if item is None or isinstance(item, ExitStatus):
            return
        if item.channel is Channel.STDOUT:
            buffer += item.data
        while len(buffer) >= HEADER.size:
            kind_number, length = HEADER.unpack_from(buffer)
            kind = Frame(kind_number)
            end = HEADER.size + length
            if len(buffer) < end:
                break
            yield kind, bytes(buffer[HEADER.size : end])
            del buffer[:end]
