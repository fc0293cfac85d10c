"""Asks every instance for its status, live, and puts the most advanced first."""

from __future__ import annotations

import asyncio
import json
import ssl
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

from hasteward_lab.postgres.operator.view import Object, name_of, ready

if TYPE_CHECKING:
    from hasteward_lab.postgres.config import Certificates

_PORT = 8000
_TIMEOUT = 3.0


@dataclass(frozen=True)
class Report:
    """The status of one instance; `said` is None if the poll failed."""

    name: str
    pod_ready: bool
    said: Object | None
    error: str = ""

    @property
    def primary(self) -> bool:
        """Whether the instance reports that it is a primary."""
        return bool(self.said and self.said.get("isPrimary"))

    @property
    def unavailable(self) -> bool:
        """Whether the instance is down on purpose, for example because it is fenced."""
        return bool(self.said and self.said.get("mightBeUnavailable"))

    @property
    def receiving(self) -> bool:
        """Whether the instance's WAL receiver is active."""
        return bool(self.said and self.said.get("isWalReceiverActive"))

    def lsn(self, field: str) -> int:
        """Return an LSN field of the report as a number, or -1 if it is missing."""
        return parse_lsn(str((self.said or {}).get(field, "")))


def parse_lsn(text: str) -> int:
    """Convert an LSN such as `0/3000060` to a number, or to -1 if it is invalid."""
    high, _, low = text.partition("/")
    try:
        return (int(high, 16) << 32) + int(low, 16)
    except ValueError:
        return -1


def order(reports: list[Report]) -> list[Report]:
    """Sort: responding instances first, then primaries, then by received and replayed LSN, then by name."""
    return sorted(
        reports,
        key=lambda row: (
            row.said is None,
            not row.primary,
            -row.lsn("receivedLsn"),
            -row.lsn("replayLsn"),
            row.name,
        ),
    )


class Poller:
    """The operator's HTTPS client, with its own certificate."""

    def __init__(self, certificates: Certificates) -> None:
        self._tls = ssl.create_default_context(cadata=certificates.authority.certificate.decode())
        # Pods are reached by address; the certificate names the service.
        self._tls.check_hostname = False
        with tempfile.TemporaryDirectory() as folder:
            path = Path(folder) / "operator.pem"
            path.touch(mode=0o600)
            path.write_bytes(certificates.operator.certificate + certificates.operator.key)
            self._tls.load_cert_chain(path)

    async def ask(self, pods: tuple[Object, ...]) -> list[Report]:
        """Poll all pods concurrently, and return their reports with the most advanced instance first."""
        return order(list(await asyncio.gather(*(self._poll_pod(pod) for pod in pods))))

    async def _poll_pod(self, pod: Object) -> Report:
        """Poll one pod's status. If the request fails, return a Report that holds the error."""
        name = name_of(pod)
        is_ready = ready(pod)
        address = pod.get("status", {}).get("podIP", "")
        try:
            async with asyncio.timeout(_TIMEOUT):
                code, body = await self._get(address, "/pg/status")
        except (OSError, TimeoutError, ValueError, IndexError) as error:
            return Report(name, is_ready, None, str(error) or type(error).__name__)
        if code != 200:
            return Report(name, is_ready, None, body.decode(errors="replace"))
        status: dict[str, Any] = json.loads(body)
        return Report(name, is_ready, status)

    async def _get(self, address: str, path: str) -> tuple[int, bytes]:
        if not address:
            raise OSError("the pod has no address yet")
        reader, writer = await asyncio.open_connection(address, _PORT, ssl=self._tls)
        try:
            writer.write(f"GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n".encode())
            data = await reader.read()
        finally:
            writer.close()
        head, _, body = data.partition(b"\r\n\r\n")
        return int(head.split(b" ", 2)[1]), body
