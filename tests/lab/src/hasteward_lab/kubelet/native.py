"""Containers that run as coroutines of the lab's process, on a pod's volumes and in its network.

The kubelet uses them for init containers and sidecars whose image has a registered program. They do not
support exec.
"""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Awaitable, Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from hasteward_lab.api.store import now
from hasteward_lab.kubelet.network import GATEWAY, enter
from hasteward_lab.kubelet.status import ContainerState

Object = dict[str, Any]

_THREADS = ThreadPoolExecutor(max_workers=12, thread_name_prefix="native")
_RETRY_SECONDS = 0.5
_CONNECT_TIMEOUT = 1.0


@dataclass(frozen=True)
class Place:
    """Where a program runs: its pod, its volumes by path in the pod, its network and its log."""

    pod: Object
    address: str
    network: str
    mounts: dict[str, Path]
    env: dict[str, str]
    log: Path
    args: tuple[str, ...] = ()

    @property
    def program(self) -> str:
        """The first argument, which selects the subcommand of the image."""
        return self.args[0] if self.args else ""

    @property
    def name(self) -> str:
        """The pod's name."""
        return str(self.pod["metadata"]["name"])

    @property
    def namespace(self) -> str:
        """The pod's namespace."""
        return str(self.pod["metadata"]["namespace"])

    def say(self, text: str) -> None:
        """Write a line to the container's log."""
        with self.log.open("a", encoding="utf-8") as stream:
            stream.write(f"{now()} {text}\n")

    async def listen(self, port: int) -> socket.socket:
        """Return a socket that listens on all addresses of the pod."""

        def bind() -> socket.socket:
            return socket.create_server(("0.0.0.0", port), reuse_port=True)

        return await self.inside(bind)

    async def reaches_api(self) -> bool:
        """Return whether the pod can reach the API.

        In-process programs read the store directly, so they would not otherwise notice a partition.
        """

        def connect() -> None:
            socket.create_connection((GATEWAY, 443), timeout=_CONNECT_TIMEOUT).close()

        try:
            await self.inside(connect)
        except OSError:
            return False
        return True

    async def inside[T](self, work: Callable[[], T]) -> T:
        """Run `work` in the pod's network namespace; OSError if the namespace is gone."""

        def there() -> T:
            enter(self.network)
            return work()

        return await asyncio.get_running_loop().run_in_executor(_THREADS, there)


Program = Callable[[Place], Awaitable[None]]


class Native:
    """One in-process container of a pod."""

    def __init__(self, row: Object, program: Program, place: Place) -> None:
        self.state = ContainerState(row["name"], row["image"])
        self.log = place.log
        self._program = program
        self._place = place

    async def prepare(self, publish_status: Callable[[], None]) -> None:
        """Run the program as an init container, retrying until it succeeds."""
        while True:
            self.state.started()
            publish_status()
            try:
                await self._program(self._place)
            except (OSError, ValueError, RuntimeError) as error:
                self._record_crash(error)
                publish_status()
                await asyncio.sleep(_RETRY_SECONDS)
                continue
            self.state.ended(0)
            self.state.ready = True
            publish_status()
            return

    async def serve(self, publish_status: Callable[[], None]) -> None:
        """Run the program as a sidecar, restarting it until cancelled."""
        while True:
            self.state.started()
            self.state.ready = True
            publish_status()
            try:
                await self._program(self._place)
            except (OSError, ValueError, RuntimeError) as error:
                self._record_crash(error)
                publish_status()
            await asyncio.sleep(_RETRY_SECONDS)

    def _record_crash(self, error: Exception) -> None:
        self._place.say(f"error: {error}")
        self.state.ended(1)
        self.state.restarts += 1
