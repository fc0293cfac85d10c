"""The lab's HTTP client for OpenBao servers, which connects directly to pod addresses."""

from __future__ import annotations

import ssl
from typing import Any

import aiohttp

from hasteward_lab.openbao.objects import PORT

Object = dict[str, Any]

_TIMEOUT = aiohttp.ClientTimeout(total=5)


class RefusedError(Exception):
    """The server answered with an error status; the message includes its response."""


class Servers:
    """An HTTPS client for the members of one cluster, which it reaches by IP address."""

    def __init__(self, authority: bytes) -> None:
        self._tls = ssl.create_default_context(cadata=authority.decode())
        # Pod addresses change, so verify only the cluster's CA.
        self._tls.check_hostname = False

    async def call(
        self, address: str, method: str, path: str, body: Object | None = None, token: str = ""
    ) -> Object:
        """Call a path under `/v1/`; RefusedError for an error response, a connection error if unreachable."""
        headers = {"X-Vault-Token": token} if token else {}
        url = f"https://{address}:{PORT}/v1/{path}"
        async with (
            aiohttp.ClientSession(timeout=_TIMEOUT) as session,
            session.request(method, url, json=body, headers=headers, ssl=self._tls) as response,
        ):
            text = await response.text()
            if response.status >= 400 and not path.startswith("sys/health"):
                raise RefusedError(f"{method} {path}: {response.status} {text.strip()}")
            document: Object = await response.json(content_type=None) if text else {}
            return document
