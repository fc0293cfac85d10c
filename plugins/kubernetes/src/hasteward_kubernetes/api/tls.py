"""A TLS socket that reads and writes large blocks.

The standard library's TLS socket makes two system calls for every record of 16 KiB. This one reads many
records at once, which saves 5 to 10 % of the CPU time of receiving, most with a fast sender.
"""

from __future__ import annotations

import contextlib
import socket
import ssl
from typing import TYPE_CHECKING, Any

from hasteward.domain.errors import InvalidInput

if TYPE_CHECKING:
    from kubernetes.client import Configuration

#: bytes to read in one system call
_BLOCK = 512 * 1024


def client_context(configuration: Configuration) -> ssl.SSLContext:
    """Build the TLS context for connections to the API server.

    Python rejects certificates that all other clients accept, for example of cluster authorities without
    a key identifier; this check is disabled. The authority may be an intermediate one.
    """
    authority = configuration.ssl_ca_cert or None
    being_loaded = f"the certificate authority {authority}" if authority else "the certificate authority"
    try:
        context = ssl.create_default_context(cafile=authority)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        if not configuration.verify_ssl:
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
        if configuration.cert_file:
            being_loaded = "the client certificate, with its key,"
            # with a password, an encrypted key is an error instead of a prompt on the terminal
            key = configuration.key_file or None
            context.load_cert_chain(configuration.cert_file, key, password="-")  # noqa: S106 - none
    except OSError as error:
        why = getattr(error, "reason", None) or error.strerror or "it is not PEM"
        raise InvalidInput(f"{being_loaded} cannot be used: {why}", code="kubeconfig.broken") from None
    return context


class TlsSocket:
    """The subset of a socket that the WebSocket handshake and `Wire` need. The constructor makes the TLS
    handshake.

    Raises the same errors as a plain socket: BlockingIOError (never SSLWantReadError) or TimeoutError, and
    ssl.SSLError, which is an OSError.
    """

    def __init__(self, sock: socket.socket, context: ssl.SSLContext, server_hostname: str | None) -> None:
        self._sock = sock
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_hostname=server_hostname)
        self._read_buffer = memoryview(bytearray(_BLOCK))
        #: encrypted, but not yet sent
        self._unsent = memoryview(b"")
        try:
            self._handshake()
        except OSError:
            # send the TLS alert with the reason
            with contextlib.suppress(OSError):
                self._flush()
            raise

    @property
    def unsent(self) -> bool:
        """Whether encrypted bytes are waiting to be sent. The next read or write sends them."""
        return bool(self._unsent)

    def recv(self, size: int) -> bytes:
        """Return at most `size` decrypted bytes; the result is empty at the end of the connection."""
        space = bytearray(size)
        return bytes(space[: self.recv_into(memoryview(space), size)])

    def recv_into(self, space: memoryview, size: int) -> int:
        """Decrypt at most one record into `space`, and return the number of bytes.

        Return 0 at the end of the connection, even if it was not closed properly.
        """
        while True:
            try:
                # with a buffer, it returns the count
                return self._tls.read(size, space)  # type: ignore[return-value]
            except ssl.SSLWantReadError:
                # TLS may have to send something first. If that fails, the next read raises the error.
                with contextlib.suppress(OSError):
                    self._flush()
                self._fetch()
            except ssl.SSLEOFError, ssl.SSLZeroReturnError:
                return 0

    def send(self, data: bytes | memoryview) -> int:
        """Encrypt all of `data`, send what the socket accepts, and return the length of `data`.

        Bytes left over from an earlier call must be sent first.
        """
        self._flush()
        view = memoryview(data)
        total = 0
        while total < len(view):
            total += self._tls.write(view[total:])
        with contextlib.suppress(BlockingIOError):
            self._flush()
        return total

    def fileno(self) -> int:
        """Return the descriptor of the underlying socket."""
        return self._sock.fileno()

    def gettimeout(self) -> float | None:
        """Return the timeout of the underlying socket."""
        return self._sock.gettimeout()

    def settimeout(self, seconds: float | None) -> None:
        """Set the timeout of the underlying socket."""
        self._sock.settimeout(seconds)

    def setblocking(self, flag: bool) -> None:
        """Set the blocking mode of the underlying socket."""
        self._sock.setblocking(flag)

    def shutdown(self, how: int) -> None:
        """Shut down the underlying socket. No TLS close alert is sent, because that could block."""
        self._sock.shutdown(how)

    def close(self) -> None:
        """Close the underlying socket."""
        self._sock.close()

    def _handshake(self) -> None:
        while True:
            try:
                self._tls.do_handshake()
            except ssl.SSLWantReadError:
                self._flush()
                self._fetch()
            else:
                self._flush()
                return

    def _fetch(self) -> None:
        """Pass one block of encrypted bytes, or the end of the connection, from the socket to the TLS
        layer.
        """
        if count := self._sock.recv_into(self._read_buffer):
            self._incoming.write(self._read_buffer[:count])
        else:
            self._incoming.write_eof()

    def _flush(self) -> None:
        """Send all pending encrypted bytes. If the socket raises, the rest is kept for the next call."""
        while self._unsent or self._outgoing.pending:
            if not self._unsent:
                self._unsent = memoryview(self._outgoing.read())
            count = self._sock.send(self._unsent)
            self._unsent = self._unsent[count:]


class TlsContext:
    """Stands in for SSLContext, so that websocket-client makes a TlsSocket when it connects by a proxy."""

    def __init__(self, context: ssl.SSLContext) -> None:
        self._context = context

    def wrap_socket(self, sock: socket.socket, *, server_hostname: str | None, **_: Any) -> TlsSocket:
        """Start TLS on a socket, like `SSLContext.wrap_socket`, but return a TlsSocket."""
        return TlsSocket(sock, self._context, server_hostname)
