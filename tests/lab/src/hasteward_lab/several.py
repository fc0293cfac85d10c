"""Several databases in one lab: each is a cluster with the name of its part, all in one namespace."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.parts import Part, Say, Webhook

Object = dict[str, Any]


class Several:
    """Combines several parts. The control endpoints of all but the first are prefixed: `mariadb/operator`."""

    def __init__(self, first: Part, others: Mapping[str, Part]) -> None:
        self._first = first
        self._others = others
        self._all = (first, *others.values())

    def endpoints(self) -> dict[str, Callable[[Object], Awaitable[Any]]]:
        """Return the control endpoints of all parts; only the first part's paths have no prefix."""
        prefixed = {}
        for name, part in self._others.items():
            for path, handler in part.endpoints().items():
                prefixed[f"{name}/{path}"] = handler
        return prefixed | self._first.endpoints()

    def webhooks(self) -> dict[Resource, Webhook]:
        """Return the admission webhooks of all parts."""
        webhooks: dict[Resource, Webhook] = {}
        for part in self._all:
            webhooks.update(part.webhooks())
        return webhooks

    async def create(self, say: Say) -> None:
        """Create the clusters one after the other."""
        for part in self._all:
            await part.create(say)

    async def settled(self) -> None:
        """Wait until every cluster has reached a steady state."""
        for part in self._all:
            await part.settled()

    async def follow(self) -> None:
        """Run all operators."""
        await asyncio.gather(*(part.follow() for part in self._all))
