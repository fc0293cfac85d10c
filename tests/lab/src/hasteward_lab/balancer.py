"""A TCP relay before the API server that cuts idle connections, as HAProxy and cloud load balancers do."""

from __future__ import annotations

import contextlib
import select
import socket
import socketserver
import threading
from typing import Self

_BLOCK = 256 * 1024


class Balancer(socketserver.ThreadingTCPServer):
    """Relays to a port of 127.0.0.1, and closes a connection without traffic for `idle_seconds`.

    It runs in threads of the calling process, for the duration of a `with` block.
    """

    request_queue_size = 128

    def __init__(self, port: int, *, idle_seconds: float) -> None:
        super().__init__(("127.0.0.1", 0), _Connection)
        self.upstream = ("127.0.0.1", port)
        self.idle_seconds = idle_seconds
        #: the number of connections that were closed because they were idle
        self.idle_cuts = 0
        self.clients: set[socket.socket] = set()
        self._thread = threading.Thread(target=self.serve_forever, args=(0.02,))

    @property
    def port(self) -> int:
        """The port on which it listens."""
        return self.server_address[1]

    def cut(self) -> None:
        """Close all connections, as a reload of the balancer does. New connections are still accepted."""
        for client in list(self.clients):
            with contextlib.suppress(OSError):
                client.shutdown(socket.SHUT_RDWR)

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self._thread.join()
        self.cut()
        self.server_close()


class _Connection(socketserver.BaseRequestHandler):
    server: Balancer
    request: socket.socket

    def handle(self) -> None:
        self.server.clients.add(self.request)
        with contextlib.suppress(OSError), socket.create_connection(self.server.upstream) as upstream:
            self._relay(self.request, upstream)
        self.server.clients.discard(self.request)

    def _relay(self, client: socket.socket, upstream: socket.socket) -> None:
        """Copy both ways until a side closes or nothing moves. A full direction does not block the other."""
        peers = {client: upstream, upstream: client}
        unsent = {client: b"", upstream: b""}
        for side in peers:
            side.settimeout(0)
            side.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while True:
            sources = [side for side, peer in peers.items() if not unsent[peer]]
            targets = [side for side in peers if unsent[side]]
            readable, writable, _ = select.select(sources, targets, [], self.server.idle_seconds)
            if not readable and not writable:
                self.server.idle_cuts += 1
                return
            for side in writable:
                count = side.send(unsent[side])
                unsent[side] = unsent[side][count:]
            for side in readable:
                data = side.recv(_BLOCK)
                if not data:
                    return
                unsent[peers[side]] = data
