"""A small HTTP server for metrics and probes."""

from __future__ import annotations

import io
import socket
import socketserver
import threading
from collections.abc import Iterable, Mapping
from http import HTTPStatus
from typing import Any
from wsgiref.simple_server import WSGIRequestHandler, WSGIServer
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from prometheus_client import CollectorRegistry, make_wsgi_app

from hasteward.domain.errors import DependencyError

_CLIENT_TIMEOUT_SECONDS = 10.0


def metrics(registry: CollectorRegistry) -> WSGIApplication:
    """Return a route that serves all metrics of the registry, in the format that the client prefers."""
    return make_wsgi_app(registry)


def plain_text(start_response: StartResponse, status: HTTPStatus, line: str) -> list[bytes]:
    """Start a response that is one line of text, and return its body."""
    start_response(f"{status.value} {status.phrase}", [("Content-Type", "text/plain; charset=utf-8")])
    return [f"{line}\n".encode(errors="replace")]


class Listener:
    """An HTTP server that answers GET requests in the background until `close` is called.

    An empty `host` means all addresses. Port 0 picks a free port.
    """

    def __init__(self, port: int, routes: Mapping[str, WSGIApplication], *, host: str = "") -> None:
        self._server = _Server(_listening_socket(host, port), routes)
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


class _Server(socketserver.ThreadingMixIn, WSGIServer):
    """A threaded server on a given socket. Unlike its base class, it does not look up its own host name."""

    daemon_threads = True
    block_on_close = False

    def __init__(self, listening: socket.socket, routes: Mapping[str, WSGIApplication]) -> None:
        """Serve on the open socket `listening`, in place of the socket that the base class creates."""
        super().__init__(listening.getsockname(), _Handler, bind_and_activate=False)
        self.socket.close()
        self.socket = listening
        self.server_name, self.server_port = listening.getsockname()[:2]
        self.setup_environ()
        self._routes = routes
        self.set_app(self._respond)

    def _respond(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        def start(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Any:
            # The default has version numbers, which could help attackers.
            return start_response(status, [*headers, ("Server", "hasteward")], exc_info)

        route = self._routes.get(environ["PATH_INFO"])
        if route is None:
            return plain_text(start, HTTPStatus.NOT_FOUND, "not found")
        return route(environ, start)

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore clients that close the connection."""


class _Handler(WSGIRequestHandler):
    """Handles one connection."""

    timeout = _CLIENT_TIMEOUT_SECONDS

    def version_string(self) -> str:
        """Return the Server header for a malformed request."""
        return "hasteward"

    def get_stderr(self) -> io.StringIO:
        """Keep tracebacks out of the log, whose lines may be JSON."""
        return io.StringIO()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002  the base class's name
        """Log nothing, because probes are frequent."""
