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
    """The endpoint `/lab/restart`; `seconds` is the length of the outage."""
    under_way: set[asyncio.Task[None]] = set()

    async def go(seconds: float) -> None:
        await asyncio.sleep(_DELAY)
        context.away = True
        for connection in runner.server.connections if runner.server else []:
            if connection.transport:
                connection.transport.abort()
        await asyncio.sleep(seconds)
        context.away = False

    async def restart(body: Json) -> Json:
        task = asyncio.create_task(go(float(body.get("seconds", 1.0))))
        under_way.add(task)
        task.add_done_callback(under_way.discard)
        return {}

    return restart
