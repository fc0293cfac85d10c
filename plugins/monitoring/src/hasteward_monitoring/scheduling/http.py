"""A small HTTP server for metrics and probes."""

from __future__ import annotations

import gzip
import socket
import socketserver
import threading
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from typing import ClassVar

from prometheus_client import CollectorRegistry
from prometheus_client.exposition import choose_encoder

from hasteward.domain.errors import DependencyError

_CLIENT_TIMEOUT_SECONDS = 10.0


@dataclass(frozen=True, slots=True)
class Response:
    """An HTTP response."""

    body: bytes
    status: HTTPStatus = HTTPStatus.OK
    content_type: str = "text/plain; charset=utf-8"


#: called with the Accept header of a request
Route = Callable[[str], Response]


def metrics(registry: CollectorRegistry) -> Route:
    """Return a route that serves all metrics of the registry, in the format that the client prefers."""

    def respond(accept: str) -> Response:
        encode, content_type = choose_encoder(accept)
        return Response(encode(registry), content_type=content_type)

    return respond


class Listener:
    """An HTTP server that answers GET requests in the background until `close` is called.

    An empty `host` means all addresses. Port 0 picks a free port.
    """

    def __init__(self, port: int, routes: Mapping[str, Route], *, host: str = "") -> None:
        # The server creates a handler for each connection, so the routes have to be a class attribute.
        handler_class = type("Handler", (_Handler,), {"routes": dict(routes)})
        self._server = _Server(_listening_socket(host, port), handler_class)
        self.port = int(self._server.socket.getsockname()[1])
        self._thread = threading.Thread(
            target=self._server.serve_forever, name=f"http {self.port}", daemon=True
        )
        self._thread.start()

    def close(self) -> None:
        """Stop listening."""
        self._server.shutdown()
        self._thread.join()
        self._server.server_close()


def _listening_socket(host: str, port: int) -> socket.socket:
    """Open a listening socket. Without a `host`, it takes IPv4 and IPv6 if the machine supports both."""
    is_dual_stack = not host and socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if is_dual_stack or ":" in host else socket.AF_INET
    try:
        return socket.create_server((host, port), family=family, dualstack_ipv6=is_dual_stack, backlog=64)
    except OSError as error:
        raise DependencyError(
            f"cannot listen on port {port}: {error.strerror or error}",
            hint="free the port, or choose another",
            code="serve.port",
        ) from error


class _Server(socketserver.ThreadingTCPServer):
    """A threaded server on a given socket. Unlike `http.server`, it does not look up its own host name."""

    daemon_threads = True
    block_on_close = False

    def __init__(self, listening: socket.socket, handler: type[BaseHTTPRequestHandler]) -> None:
        """Serve on the open socket `listening`, in place of the socket that the base class creates."""
        super().__init__(listening.getsockname(), handler, bind_and_activate=False)
        self.socket.close()
        self.socket = listening

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore clients that close the connection."""


class _Handler(BaseHTTPRequestHandler):
    """Handles one connection."""

    routes: ClassVar[Mapping[str, Route]] = {}
    protocol_version = "HTTP/1.1"
    timeout = _CLIENT_TIMEOUT_SECONDS

    def do_GET(self) -> None:
        """Send the response of the path's route, compressed if the client accepts gzip, or else a 404."""
        route = self.routes.get(self.path.partition("?")[0])
        if route is None:
            response = Response(b"not found\n", HTTPStatus.NOT_FOUND)
        else:
            response = route(self.headers.get("Accept", ""))
        body = response.body
        self.send_response(response.status)
        self.send_header("Content-Type", response.content_type)
        if "gzip" in self.headers.get("Accept-Encoding", "") and route is not None:
            body = gzip.compress(body, compresslevel=1)
            self.send_header("Content-Encoding", "gzip")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def version_string(self) -> str:
        """Return the Server header. It has no version numbers, because they could help attackers."""
        return "hasteward"

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002  the base class's name
        """Log nothing, because probes are frequent."""
