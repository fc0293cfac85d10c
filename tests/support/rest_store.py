"""A restic REST server with injectable network failures; `stores` has the real servers.

It implements version 1 of https://restic.readthedocs.io/en/stable/REST_backend.html.
"""

from __future__ import annotations

import json
import re
import ssl
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import ClassVar

#: A `Trouble` returns 0 to serve a request, an HTTP status to fail it, or CUT to drop the connection.
CUT = -1
Trouble = Callable[[str, str], int]


def no_trouble(_method: str, _path: str) -> int:
    """Inject no failure."""
    return 0


class Store(ThreadingHTTPServer):
    """Serves the repository in `folder` on a free port of 127.0.0.1."""

    daemon_threads = True

    def __init__(self, folder: Path) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.folder = folder
        self.trouble: Trouble = no_trouble

    @property
    def location(self) -> str:
        """The repository location for restic."""
        return f"rest:http://127.0.0.1:{self.server_port}/"

    def handle_error(self, request: object, client_address: object) -> None:
        """Ignore errors from killed clients."""


class _Handler(BaseHTTPRequestHandler):
    server: Store
    protocol_version = "HTTP/1.1"
    error_content_type: ClassVar[str] = "text/plain"

    def _answer(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
        match self.server.trouble(self.command, self.path):
            case 0:
                self._serve(body)
            case status if status == CUT:
                self.close_connection = True
            case status:
                self._respond(status)

    do_GET = do_HEAD = do_POST = do_DELETE = _answer  # noqa: N815 (what http.server calls them)

    def _serve(self, body: bytes) -> None:
        kind, _, name = self.path.strip("/").partition("/")
        folder = self.server.folder / kind
        if folder.is_dir() and not name:
            names = [file.name for file in folder.rglob("*") if file.is_file()]
            self._respond(200, json.dumps(names).encode())
            return
        if kind == "data":
            file = folder / name[:2] / name
        else:
            file = folder / name  # `name` is empty for /config
        if self.command == "POST":
            # Write atomically.
            file.with_suffix(".part").write_bytes(body)
            file.with_suffix(".part").rename(file)
            self._respond(200)
        elif not file.is_file():
            self._respond(404)
        elif self.command == "DELETE":
            file.unlink()
            self._respond(200)
        else:
            self._send_file(file.read_bytes())

    def _send_file(self, content: bytes) -> None:
        byte_range = re.fullmatch(r"bytes=(\d+)-(\d*)", self.headers.get("Range", ""))
        if byte_range is None:
            self._respond(200, content)
            return
        first, last = byte_range.groups()
        end = int(last) + 1 if last else None
        self._respond(206, content[int(first) : end])

    def _respond(self, status: int, content: bytes = b"") -> None:
        self.send_response(status)
        self.send_header("Content-Length", str(len(content)))
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(content)

    def log_message(self, *_arguments: object) -> None:
        """Suppress request logging."""


@contextmanager
def serving(folder: Path, tls: ssl.SSLContext | None = None) -> Iterator[Store]:
    """Serve the repository in `folder`."""
    with Store(folder) as store:
        if tls:
            store.socket = tls.wrap_socket(store.socket, server_side=True)
        thread = threading.Thread(target=store.serve_forever, args=(0.05,))
        thread.start()
        try:
            yield store
        finally:
            store.shutdown()
            thread.join()
