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
    """A level-triggered controller: `reconcile` examines all objects, not single events."""

    # The resources whose changes trigger a reconcile; empty means all.
    watches: tuple[Resource, ...] = ()
    # Seconds between periodic reconciles; lower it if the controller depends on more than objects.
    resync = 10.0

    def __init__(self, store: Store) -> None:
        self.store = store
        self._wake = asyncio.Event()
        store.on_change(self._on_change)

    def _on_change(self, event: Event) -> None:
        """Trigger a reconcile if the changed object is of a watched kind."""
        if not self.watches or event.resource in self.watches:
            self.note(event)
            self._wake.set()

    def note(self, event: Event) -> None:  # noqa: B027 - optional hook
        """Handle a single event synchronously, before the next reconcile."""

    @abstractmethod
    def reconcile(self) -> None:
        """Reconcile all objects; must not block."""

    def create_pod(self, owner: Object, pod: Object, component: str) -> bool:
        """Create a pod. If that is forbidden, as by a quota, record an Event on `owner` and return False."""
        return self.create_for(owner, PODS, automount.mounted(self.store, pod), component)

    def create_for(self, owner: Object, resource: Resource, item: Object, component: str) -> bool:
        """Create an object. If that is forbidden, record an Event on `owner` and return False."""
        try:
            self.store.create(resource, item)
        except ApiError as error:
            if error.reason != "Forbidden":
                raise
            message = f"Error creating: {error.message}"
            events.record(self.store, owner, "Warning", "FailedCreate", message, component=component)
            return False
        return True

    async def run(self) -> None:
        """Reconcile until the lab stops."""
        while True:
            try:
                self.reconcile()
            except ApiError, RuntimeError, OSError, KeyError:
                # A conflict, or damage done by a test: the next reconcile retries.
                traceback.print_exc()
            if not await woken(self._wake, self.resync):
                continue
            self._wake.clear()
            # One round for a burst of changes.
            await asyncio.sleep(0.01)


def owned_by(item: Object, owner: Object) -> bool:
    """Return whether `owner` is the object's controller."""
    references = item["metadata"].get("ownerReferences") or []
    return any(ref.get("controller") and ref["uid"] == owner["metadata"]["uid"] for ref in references)


def reference(owner: Object) -> list[Object]:
    """Return the `ownerReferences` that make `owner` an object's controller."""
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
