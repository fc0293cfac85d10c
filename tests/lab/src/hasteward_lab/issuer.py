"""An OIDC issuer on 127.0.0.1, with what a client needs to refresh its token."""

from __future__ import annotations

import base64
import json
import secrets
import ssl
import threading
from collections.abc import Callable
from http.server import BaseHTTPRequestHandler, HTTPServer
from typing import Any, Self
from urllib.parse import parse_qs

from hasteward_lab.state import StateDir


class Issuer(HTTPServer):
    """Exchanges a refresh token, once only, for a new one and an ID token from `new_token`.

    It has the certificate of the lab's API server, and runs for the duration of a `with` block.
    """

    def __init__(self, state: StateDir, new_token: Callable[[], str]) -> None:
        super().__init__(("127.0.0.1", 0), _Request)
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        tls.load_cert_chain(state.root / "api.crt", state.root / "api.key")
        self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.url = f"https://127.0.0.1:{self.server_port}"
        self.new_token = new_token
        #: the only one that is valid
        self.refresh_token = secrets.token_hex(8)
        self.refreshes = 0
        #: how often it was asked for its token endpoint
        self.discoveries = 0
        self._authority = state.ca.read_bytes()
        self._thread = threading.Thread(target=self.serve_forever, args=(0.02,))

    def log_in(self) -> dict[str, Any]:
        """Return the kubeconfig user of somebody who has just logged in."""
        config = {
            "client-id": "lab",
            "client-secret": "lab",
            "idp-issuer-url": self.url,
            "idp-certificate-authority-data": base64.b64encode(self._authority).decode(),
            "id-token": self.new_token(),
            "refresh-token": self.refresh_token,
        }
        return {"auth-provider": {"name": "oidc", "config": config}}

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.shutdown()
        self._thread.join()
        self.server_close()


class _Request(BaseHTTPRequestHandler):
    server: Issuer

    def do_GET(self) -> None:
        self.server.discoveries += 1
        self._answer(200, {"issuer": self.server.url, "token_endpoint": f"{self.server.url}/token"})

    def do_POST(self) -> None:
        issuer = self.server
        form = parse_qs(self.rfile.read(int(self.headers["Content-Length"])).decode())
        if form.get("refresh_token") != [issuer.refresh_token]:
            self._answer(400, {"error": "invalid_grant"})
            return
        issuer.refresh_token = secrets.token_hex(8)
        issuer.refreshes += 1
        tokens = {"id_token": issuer.new_token(), "refresh_token": issuer.refresh_token}
        self._answer(200, {"access_token": "unused", **tokens})

    def _answer(self, code: int, document: dict[str, str]) -> None:
        body = json.dumps(document).encode()
        self.send_response(code)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_: Any) -> None:
        """Keep requests out of the tests' output."""
