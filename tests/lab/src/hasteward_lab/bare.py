"""A lab without a database: only nodes, and the pods that a test creates."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from typing import TYPE_CHECKING, Any

from hasteward_lab.nodes import add_nodes

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.api.store import Store
    from hasteward_lab.kubelet.kubelet import Kubelet
    from hasteward_lab.kubelet.volumes import Volumes
    from hasteward_lab.parts import Say, Webhook
    from hasteward_lab.state import LabConfig

Object = dict[str, Any]


class Bare:
    """A lab part with one node for each requested member, and no operator."""

    def __init__(self, lab: LabConfig, store: Store, _kubelet: Kubelet, _volumes: Volumes) -> None:
        self._lab = lab
        self._store = store

    def endpoints(self) -> dict[str, Callable[[Object], Awaitable[Any]]]:
        """Return no control endpoints."""
        return {}

    def webhooks(self) -> dict[Resource, Webhook]:
        """Return no admission webhooks."""
        return {}

    async def create(self, say: Say) -> None:
        """Create the nodes."""
        add_nodes(self._store, self._lab.members)
        say("no database: its pods are yours to make")

    async def settled(self) -> None:
        """Return at once: there is nothing to wait for."""

    async def follow(self) -> None:
        """Block forever: there is nothing to reconcile."""
        await asyncio.Event().wait()
