"""A non-blocking socket, plain or TLS. Only one thread at a time may use it, because of TLS."""

from __future__ import annotations

import math
import select
import socket
import ssl

from hasteward.ports.kubernetes import StreamBroken


class Wire:
    """Reads and writes without blocking, and waits until the socket is ready."""

    def __init__(self, sock: socket.socket) -> None:
        sock.setblocking(False)  # noqa: FBT003 - the standard library's own signature
        self._sock = sock
        self._poll = select.poll()
        self._poll.register(sock, select.POLLIN)
        #: the error to raise after the data before it was read
        self._read_error: StreamBroken | None = None
        #: TLS has to send something before it can read on
        self._read_needs_write = False

    def read_into(self, space: memoryview) -> int | None:
        """Read what is available into `space`. Return the number of bytes, or None if there is nothing yet.

        It reads in a loop, because TLS returns only 16 KiB at a time. Raises StreamBroken at the end of the
        connection, but only after all data was returned.
        """
        if self._read_error is not None:
            raise self._read_error
        total = 0
        size = len(space)
        receive = self._sock.recv_into
        self._read_needs_write = False
        try:
            while total < size:
                count = receive(space[total:], size - total)
                if not count:
                    break
                total += count
        except BlockingIOError, ssl.SSLWantReadError:
            return total or None
        except ssl.SSLWantWriteError:
            self._read_needs_write = True
            return total or None
        except OSError as error:
            self._read_error = _connection_lost(error)
        if total:
            return total
        raise self._read_error or StreamBroken("the connection ended without a close frame")

    def write(self, data: memoryview) -> int:
        """Write as much as possible; 0 if nothing can be written now. Raises StreamBroken.

        The next write must begin with the bytes that were left, because TLS may have sent a part of them.
        """
        total = 0
        size = len(data)
        send = self._sock.send
        try:
            while total < size:
                total += send(data[total:])
        except BlockingIOError, ssl.SSLWantWriteError, ssl.SSLWantReadError:
            pass
        except OSError as error:
            raise _connection_lost(error) from error
        return total

    def wait(self, seconds: float, *, to_write: bool) -> None:
        """Wait until the socket is readable (or, with `to_write`, writable), or the time is over."""
        if isinstance(self._sock, ssl.SSLSocket) and self._sock.pending():
            return  # poll does not see the rest of a record that is already decrypted
        events = select.POLLIN
        if to_write or self._read_needs_write:
            events |= select.POLLOUT
        self._poll.modify(self._sock, events)
        self._poll.poll(max(0, math.ceil(seconds * 1000)))

    def close(self, farewell: bytes = b"") -> None:
        """Close the socket. `farewell` is sent if that is possible at once; never blocks or raises."""
        try:
            if farewell:
                self._sock.send(farewell)
            self._sock.shutdown(socket.SHUT_RDWR)
        except OSError:
            pass
        finally:
            self._sock.close()


def _connection_lost(error: OSError) -> StreamBroken:
    reason = getattr(error, "reason", None) or error.strerror or str(error) or type(error).__name__
    return StreamBroken(f"the connection was lost ({reason})")
