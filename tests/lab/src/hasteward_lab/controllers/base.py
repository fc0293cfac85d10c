"""The controller loop: reconciles after every relevant change, and periodically."""

from __future__ import annotations

import asyncio
import traceback
from abc import ABC, abstractmethod
from typing import TYPE_CHECKING, Any

from hasteward_lab.api import automount, events
from hasteward_lab.api.errors import ApiError
from hasteward_lab.api.resources import PODS
from hasteward_lab.waking import woken

if TYPE_CHECKING:
    from hasteward_lab.api.resources import Resource
    from hasteward_lab.api.store import Event, Store

Object = dict[str, Any]


class Controller(ABC):
    """Level-triggered: `reconcile` looks at all there is and takes the next steps."""

    # The resources whose changes trigger a reconcile; empty means all.
    watches: tuple[Resource, ...] = ()
    # Seconds between periodic reconciles; lower it if the controller depends on more than objects.
    resync = 10.0

    def __init__(self, store: Store) -> None:
        self.store = store
        self._wake = asyncio.Event()
        store.on_change(self._changed)

    def _changed(self, event: Event) -> None:
        if not self.watches or event.resource in self.watches:
            self.note(event)
            self._wake.set()

    def note(self, event: Event) -> None:  # noqa: B027 - optional hook
        """Handle a single event synchronously, before the next reconcile."""

    @abstractmethod
    def reconcile(self) -> None:
        """Reconcile all objects; must not block."""

    def create_pod(self, owner: Object, pod: Object, component: str) -> bool:
        """Create a pod. A quota rejection is only reported as an Event on the owner."""
        try:
            self.store.create(PODS, automount.mounted(self.store, pod))
        except ApiError as error:
            if error.reason != "Forbidden":
                raise
            said = f"Error creating: {error.message}"
            events.record(self.store, owner, "Warning", "FailedCreate", said, component=component)
            return False
        return True

    async def run(self) -> None:
        """Reconcile until the lab stops."""
        while True:
            try:
                self.reconcile()
            except (ApiError, RuntimeError, OSError, KeyError):
                # A conflict, or damage done by a test: the next reconcile retries.
                traceback.print_exc()
            if not await woken(self._wake, self.resync):
                continue
            self._wake.clear()
            # One round for a burst of changes.
            await asyncio.sleep(0.01)


def owned_by(item: Object, owner: Object) -> bool:
    """Whether `owner` is the object's controller."""
    rows = item["metadata"].get("ownerReferences") or []
    return any(row.get("controller") and row["uid"] == owner["metadata"]["uid"] for row in rows)


def reference(owner: Object) -> list[Object]:
    """The owner reference that names a controller."""
    return [
        {
            "apiVersion": owner["apiVersion"],
            "kind": owner["kind"],
            "name": owner["metadata"]["name"],
            "uid": owner["metadata"]["uid"],
            "controller": True,
            "blockOwnerDeletion": True,
        }
    ]
