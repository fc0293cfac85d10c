"""A real SMTP server and an HTTP server on loopback, which keep what they receive."""

from __future__ import annotations

import email
import email.policy
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import pytest
from aiosmtpd.controller import Controller
from local_servers import free_port


class Mailbox:
    """`received` has the subject and the text of each mail. While `refusing`, the server answers 451."""

    def __init__(self, port: int) -> None:
        self.url = f"mailto://127.0.0.1:{port}?from=db@example.org&to=ada@example.org"
        self.received: list[tuple[str, str]] = []
        self.messages: list[Any] = []
        self.refusing = False

    async def handle_RCPT(self, _server: Any, _session: Any, envelope: Any, address: str, _: Any) -> str:  # noqa: N802  aiosmtpd's name
        if address.startswith("gone@"):
            return "550 no such user"
        envelope.rcpt_tos.append(address)
        return "250 OK"

    async def handle_DATA(self, _server: Any, _session: Any, envelope: Any) -> str:  # noqa: N802  aiosmtpd's name
        if self.refusing:
            return "451 try later"
        message: Any = email.message_from_bytes(envelope.content, policy=email.policy.default)
        self.messages.append(message)
        text = message.get_body().get_content().replace("\r\n", "\n")
        self.received.append((message["Subject"], text))
        return "250 OK"


@pytest.fixture
def mailbox() -> Iterator[Mailbox]:
    port = free_port()
    box = Mailbox(port)
    server = Controller(box, "127.0.0.1", port, server_hostname="localhost", ready_timeout=60)
    server.start()
    yield box
    server.stop()


class Inbox(ThreadingHTTPServer):
    """`received` has the path and the body of each POST, which is answered with `status`."""

    received: list[tuple[str, bytes]]
    status = 200

    @property
    def address(self) -> str:
        return f"127.0.0.1:{self.server_port}"


class _Handler(BaseHTTPRequestHandler):
    server: Inbox

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        self.server.received.append((self.path, body))
        self.send_response(self.server.status)
        self.end_headers()

    def log_message(self, *_: Any) -> None:
        pass


@pytest.fixture
def inbox(monkeypatch: pytest.MonkeyPatch) -> Iterator[Inbox]:
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with Inbox(("127.0.0.1", 0), _Handler) as server:
        server.received = []
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()
