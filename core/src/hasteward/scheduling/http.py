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
    """All metrics, in the format that the client prefers."""

    def respond(accept: str) -> Response:
        encode, content_type = choose_encoder(accept)
        return Response(encode(registry), content_type=content_type)

    return respond


class Listener:
    """Answers GET requests until `close` is called. An empty `host` means all addresses, and port 0 a free
    one.
    """

    def __init__(self, port: int, routes: Mapping[str, Route], *, host: str = "") -> None:
        self._server = _Server(_socket(host, port), type("Handler", (_Handler,), {"routes": dict(routes)}))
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


def _socket(host: str, port: int) -> socket.socket:
    """A listening socket, for IPv4 and IPv6 if the machine supports both."""
    both = not host and socket.has_dualstack_ipv6()
    family = socket.AF_INET6 if both or ":" in host else socket.AF_INET
    try:
        return socket.create_server((host, port), family=family, dualstack_ipv6=both, backlog=64)
    except OSError as error:
        raise DependencyError(
            f"cannot listen on port {port}: {error.strerror or error}", code="serve.port"
        ) from error


class _Server(socketserver.ThreadingTCPServer):
    """Unlike the server of `http.server`, it does not look up its own host name in the DNS."""

    daemon_threads = True
    block_on_close = False

    def __init__(self, listening: socket.socket, handler: type[BaseHTTPRequestHandler]) -> None:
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
        """Answer a request."""
        route = self.routes.get(self.path.partition("?")[0])
        missing = Response(b"not found\n", HTTPStatus.NOT_FOUND)
        response = missing if route is None else route(self.headers.get("Accept", ""))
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
        """The Server header, without versions, which could help attackers."""
        return "hasteward"

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002  the base class's name
        """Log nothing, because probes are frequent."""
