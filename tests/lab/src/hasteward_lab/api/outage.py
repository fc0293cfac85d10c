"""Simulates an API server restart: drops all connections and refuses requests for a while."""

from __future__ import annotations

import asyncio
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Awaitable, Callable

    from aiohttp import web

    from hasteward_lab.api.context import ApiContext

Json = dict[str, Any]

#: Delay before the outage, so that the request for it still gets its response.
_DELAY = 0.05


def endpoint(context: ApiContext, runner: web.AppRunner) -> Callable[[Json], Awaitable[Json]]:
    """Return the handler of `/lab/restart`; `seconds` in the request is the length of the outage."""
    tasks: set[asyncio.Task[None]] = set()

    async def simulate_outage(seconds: float) -> None:
        await asyncio.sleep(_DELAY)
        connections = runner.server.connections if runner.server else []
        for connection in connections:
            if connection.transport:
                connection.transport.abort()
        await asyncio.sleep(seconds)
        context.away = False

    async def restart(body: Json) -> Json:
        context.away = True
        task = asyncio.create_task(simulate_outage(float(body.get("seconds", 1.0))))
        tasks.add(task)
        task.add_done_callback(tasks.discard)
        return {}

    return restart
