"""Garbage collection of objects whose owners are gone, following the propagation policy."""

from __future__ import annotations

from typing import Any

from hasteward_lab.api.resources import Resource
from hasteward_lab.api.store import Event
from hasteward_lab.controllers.base import Controller

Object = dict[str, Any]
Row = tuple[Resource, Object]

ORPHAN, FOREGROUND = "orphan", "foregroundDeletion"


class GarbageCollector(Controller):
    """Follows owner references through all kinds."""

    def __init__(self, store: Any) -> None:
        super().__init__(store)
        self._dirty = True

    def note(self, event: Event) -> None:
        """Request a collection after a deletion or a new owned object; no other event makes garbage."""
        after = event.after
        is_deletion = after is None or "deletionTimestamp" in after["metadata"]
        is_new_dependent = event.before is None and after and after["metadata"].get("ownerReferences")
        self._dirty |= bool(is_deletion or is_new_dependent)

    def reconcile(self) -> None:
        """Advance orphaning and foreground deletions, and delete objects whose owners are gone."""
        if not self._dirty:
            return
        self._dirty = False
        all_objects = list(self.store.everything())
        uids = {item["metadata"]["uid"]: item for _, item in all_objects}
        for resource, item in all_objects:
            finalizers = item["metadata"].get("finalizers") or []
            if "deletionTimestamp" in item["metadata"] and ORPHAN in finalizers:
                self._orphan_dependents(resource, item, all_objects)
            elif "deletionTimestamp" in item["metadata"] and FOREGROUND in finalizers:
                self._delete_in_foreground(resource, item, all_objects)
            else:
                self._collect(resource, item, uids)

    def _collect(self, resource: Resource, item: Object, uids: dict[str, Object]) -> None:
        """Delete an object if it has owners and none of them is among the existing `uids`."""
        owners = item["metadata"].get("ownerReferences") or []
        if not owners or "deletionTimestamp" in item["metadata"]:
            return
        if all(owner["uid"] not in uids for owner in owners):
            self._delete_if_present(resource, item, "Background")

    def _orphan_dependents(self, resource: Resource, item: Object, all_objects: list[Row]) -> None:
        """Remove a terminating object from its dependents' owners, so that it is deleted without them."""
        uid = item["metadata"]["uid"]
        for kind, dependent in _dependents(uid, all_objects):

            def remove_owner(stored: Object) -> None:
                kept = [owner for owner in stored["metadata"]["ownerReferences"] if owner["uid"] != uid]
                stored["metadata"]["ownerReferences"] = kept
                if not kept:
                    del stored["metadata"]["ownerReferences"]

            self._modify(kind, dependent, remove_owner)
        self._remove_finalizer(resource, item, ORPHAN)

    def _delete_in_foreground(self, resource: Resource, item: Object, all_objects: list[Row]) -> None:
        """Delete a terminating object's dependents, and release the object once none of them blocks it."""
        uid = item["metadata"]["uid"]
        is_blocked = False
        for kind, dependent in _dependents(uid, all_objects):
            owners = dependent["metadata"]["ownerReferences"]
            is_blocked |= any(owner["uid"] == uid and owner.get("blockOwnerDeletion") for owner in owners)
            if "deletionTimestamp" not in dependent["metadata"]:
                propagation = "Foreground" if _has_dependents(dependent, all_objects) else "Background"
                self._delete_if_present(kind, dependent, propagation)
        if is_blocked:
            # Retried when one of the dependents is deleted.
            return
        self._remove_finalizer(resource, item, FOREGROUND)

    def _delete_if_present(self, resource: Resource, item: Object, propagation: str) -> None:
        meta = item["metadata"]
        namespace = meta.get("namespace", "")
        if self.store.find(resource, namespace, meta["name"]):
            self.store.delete(resource, namespace, meta["name"], propagation=propagation)

    def _modify(self, resource: Resource, item: Object, change: Any) -> None:
        meta = item["metadata"]
        self.store.modify(resource, meta.get("namespace", ""), meta["name"], change)

    def _remove_finalizer(self, resource: Resource, item: Object, finalizer: str) -> None:
        def change(stored: Object) -> None:
            stored["metadata"]["finalizers"] = [
                name for name in stored["metadata"].get("finalizers", []) if name != finalizer
            ]

        self._modify(resource, item, change)


def _dependents(uid: str, rows: list[Row]) -> list[Row]:
    """Return the objects that have an owner with this UID."""
    return [
        (resource, item)
        for resource, item in rows
        if any(owner["uid"] == uid for owner in item["metadata"].get("ownerReferences") or [])
    ]


def _has_dependents(item: Object, rows: list[Row]) -> bool:
    return bool(_dependents(item["metadata"]["uid"], rows))
