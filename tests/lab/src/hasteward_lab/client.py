"""A minimal client for the lab: API calls, control endpoints and exec."""

from __future__ import annotations

import asyncio
import contextlib
import json
import socket
import ssl
import subprocess
import urllib.error
import urllib.request
from typing import TYPE_CHECKING, Any
from urllib.parse import urlencode

from hasteward_lab.state import LabError

if TYPE_CHECKING:
    from collections.abc import AsyncIterator

    import aiohttp

    from hasteward_lab.state import StateDir

_CLOSE_TIMEOUT_SECONDS = 2.0
# The channels of an exec, as given by the first byte of each message.
_STDOUT = 1
_STDERR = 2
_STATUS = 3
_STDIN_PREFIX = b"\x00"
_CLOSE_STDIN = b"\xff\x00"


class Client:
    """Talks to one lab."""

    def __init__(self, state: StateDir) -> None:
        self._config = state.load_config()
        self._base = f"https://127.0.0.1:{self._config.port}"
        self._tls = ssl.create_default_context(cafile=str(state.ca))

    def call(self, method: str, path: str, body: Any = None, *, token: str | None = None) -> Any:
        """Call the API; raises LabError with the server's message on an error status."""
        headers = {"Authorization": f"Bearer {token or self._config.tokens['admin']}"}
        data = None if body is None else json.dumps(body).encode()
        if data is not None:
            content_type = "application/merge-patch+json" if method == "PATCH" else "application/json"
            headers["Content-Type"] = content_type
        request = urllib.request.Request(self._base + path, data, headers, method=method)  # noqa: S310  https to our own server
        try:
            with urllib.request.urlopen(request, context=self._tls, timeout=60) as answer:  # noqa: S310  https to our own server
                return json.load(answer)
        except urllib.error.HTTPError as error:
            with error:
                message = error.read().decode(errors="replace")
            with contextlib.suppress(ValueError, KeyError, TypeError):
                message = json.loads(message)["message"]
            raise LabError(message or str(error)) from None
        except OSError as error:
            raise LabError(f"lab {self._config.name!r} does not answer: {error}") from None

    def lab(self, method: str, action: str, body: Any = None) -> Any:
        """Call a control endpoint."""
        return self.call(method, f"/lab/{action}", body, token=self._config.lab_token)

    def exec(
        self, pod: str, argv: list[str], stdin: bytes | None = None
    ) -> subprocess.CompletedProcess[bytes]:
        """Run a command in a pod over the API's exec, as any client would."""
        return asyncio.run(self._exec(pod, argv, stdin))

    @contextlib.asynccontextmanager
    async def open_exec(
        self,
        pod: str,
        argv: list[str],
        *,
        protocols: tuple[str, ...] = ("v5.channel.k8s.io",),
        stdin: bool = False,
        identity: str = "admin",
        container: str = "",
    ) -> AsyncIterator[aiohttp.ClientWebSocketResponse]:
        """Open the raw WebSocket of an exec; each message starts with its channel byte."""
        import aiohttp

        query = [("command", part) for part in argv] + [("stdout", "true"), ("stderr", "true")]
        if stdin:
            query.append(("stdin", "true"))
        if container:
            query.append(("container", container))
        path = f"/api/v1/namespaces/{self._config.namespace}/pods/{pod}/exec?{urlencode(query)}"
        headers = {"Authorization": f"Bearer {self._config.tokens[identity]}"}
        sockets: list[socket.socket] = []

        def factory(address: Any) -> socket.socket:
            sockets.append(socket.socket(*address[:3]))
            return sockets[-1]

        connector = aiohttp.TCPConnector(ssl=self._tls, socket_factory=factory)
        timeout = aiohttp.ClientWSTimeout(ws_close=_CLOSE_TIMEOUT_SECONDS)
        try:
            async with (
                aiohttp.ClientSession(headers=headers, connector=connector) as session,
                session.ws_connect(
                    self._base + path, protocols=protocols, max_msg_size=0, timeout=timeout
                ) as stream,
            ):
                yield stream
        finally:
            await _wait_until_closed(sockets)

    async def _exec(
        self, pod: str, argv: list[str], stdin: bytes | None
    ) -> subprocess.CompletedProcess[bytes]:
        import aiohttp

        chunks: dict[int, list[bytes]] = {_STDOUT: [], _STDERR: [], _STATUS: []}
        try:
            async with self.open_exec(pod, argv, stdin=stdin is not None) as stream:
                sending = asyncio.create_task(_send_stdin(stream, stdin))
                async for message in stream:
                    chunks[message.data[0]].append(message.data[1:])
                sending.cancel()
                await asyncio.gather(sending, return_exceptions=True)
        except aiohttp.ClientError as error:
            raise LabError(f"exec in {pod}: {error}") from None
        status = json.loads(b"".join(chunks[_STATUS]) or b"{}")
        stdout = b"".join(chunks[_STDOUT])
        stderr = b"".join(chunks[_STDERR])
        return subprocess.CompletedProcess(argv, _exit_status(status), stdout, stderr)


async def _wait_until_closed(sockets: list[socket.socket]) -> None:
    """Wait up to a second for the event loop to close the sockets, forcing a shutdown halfway.

    An event loop that ends while they are still open prints warnings.
    """
    for attempt in range(200):
        still_open = [connection for connection in sockets if connection.fileno() >= 0]
        if not still_open:
            return
        if attempt == 100:
            for connection in still_open:
                with contextlib.suppress(OSError):
                    connection.shutdown(socket.SHUT_RDWR)
        await asyncio.sleep(0.005)


async def _send_stdin(stream: Any, stdin: bytes | None) -> None:
    """Send an exec's input in chunks and then close its stdin. None means that stdin is not open."""
    if stdin is None:
        return
    chunk_size = 128 << 10
    for start in range(0, len(stdin), chunk_size):
        await stream.send_bytes(_STDIN_PREFIX + stdin[start : start + chunk_size])
    await stream.send_bytes(_CLOSE_STDIN)


def _exit_status(status: dict[str, Any]) -> int:
    """Return the exit status in an exec's final Status object; raise LabError if it has none."""
    if status.get("status") == "Success":
        return 0
    for cause in status.get("details", {}).get("causes", []):
        if cause.get("reason") == "ExitCode":
            return int(cause["message"])
    raise LabError(status.get("message", "exec: the stream ended without a status"))
