"""The object store: optimistic concurrency, a watch history, graceful deletion."""

from __future__ import annotations

import asyncio
import datetime as dt
import pickle
import secrets
import uuid
from collections import deque
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from hasteward_lab.api import quota
from hasteward_lab.api.errors import already_exists, conflict, expired, not_found, too_large, unnamed
from hasteward_lab.api.resources import CLAIMS, PODS, QUOTAS, Resource

Object = dict[str, Any]
Key = tuple[str, str]

# Deleted gracefully: the kubelet removes a pod once its processes have exited.
_GRACEFUL = {"pods"}
# Only marked for deletion: a controller empties and then removes them.
_EMPTIED_FIRST = {"namespaces"}
_PROPAGATION_FINALIZERS = {"Orphan": "orphan", "Foreground": "foregroundDeletion"}
# The initial status of a new object.
_INITIAL_STATUS = {
    "pods": {"phase": "Pending", "qosClass": "BestEffort"},
    "persistentvolumeclaims": {"phase": "Pending"},
}
_SERVER_FIELDS = ("uid", "creationTimestamp", "resourceVersion", "generation", "deletionTimestamp")
_ALPHABET = "bcdfghjklmnpqrstvwxz2456789"


@dataclass(frozen=True)
class Event:
    """One change: what it was before (None when new) and what it is now (None when gone)."""

    version: int
    resource: Resource
    before: Object | None
    after: Object | None


def now(later: int = 0) -> str:
    """Return the current time plus `later` seconds, as a Kubernetes timestamp."""
    return (dt.datetime.now(dt.UTC) + dt.timedelta(seconds=later)).strftime("%Y-%m-%dT%H:%M:%SZ")


def generated() -> str:
    """Return a random five-character suffix for `generateName`."""
    return "".join(secrets.choice(_ALPHABET) for _ in range(5))


def copied(item: Object) -> Object:
    """Return a deep copy. `copy.deepcopy` is several times slower, and controllers copy on every pass."""
    duplicate: Object = pickle.loads(pickle.dumps(item))  # noqa: S301  the bytes never leave this line
    return duplicate


class Store:
    """All objects of one lab. Objects that go in or come out are copies."""

    def __init__(self, history: int = 2048) -> None:
        self._objects: dict[Resource, dict[Key, Object]] = {}
        self._version = 1000
        self._history: deque[Event] = deque(maxlen=history)
        self._oldest = self._version
        self._listeners: set[asyncio.Queue[Event]] = set()
        self._hooks: list[Callable[[Event], None]] = []

    @property
    def version(self) -> int:
        """The newest resourceVersion."""
        return self._version

    def get(self, resource: Resource, namespace: str, name: str) -> Object:
        """Return a copy of an object; raise 404 if it does not exist."""
        return copied(self._stored_object(resource, namespace, name))

    def find(self, resource: Resource, namespace: str, name: str) -> Object | None:
        """Return a copy of an object, or None if it does not exist."""
        item = self._objects.get(resource, {}).get((namespace, name))
        return None if item is None else copied(item)

    def listing(self, resource: Resource, namespace: str | None = None) -> list[Object]:
        """Return copies of all objects of a kind, sorted by namespace and name. None means all namespaces."""
        rows = sorted(self._objects.get(resource, {}).items())
        return [copied(item) for (ns, _), item in rows if namespace in {None, ns}]

    def everything(self) -> list[tuple[Resource, Object]]:
        """Return every object with its resource. The objects are not copies: do not modify them."""
        return [(resource, item) for resource, rows in self._objects.items() for item in rows.values()]

    def listing_at(self, resource: Resource, namespace: str | None, version: int) -> list[Object]:
        """Return all objects of a kind as they were at a resourceVersion, by undoing the later changes.

        Raises 410 if the version is too old. The objects are not copies: do not modify them.
        """
        if version > self._version:
            raise too_large(version, self._version)
        if version < self._oldest:
            raise expired(version, self._oldest)
        rows = dict(self._objects.get(resource, {}))
        for event in reversed(self._history):
            if event.version <= version:
                break
            changed = event.before or event.after
            if event.resource != resource or changed is None:
                continue
            meta = changed["metadata"]
            key = (meta.get("namespace", "") if resource.namespaced else "", meta["name"])
            if event.before is None:
                rows.pop(key, None)
            else:
                rows[key] = event.before
        return [item for (ns, _), item in sorted(rows.items()) if namespace in {None, ns}]

    def create(self, resource: Resource, body: Object, *, status: bool = False, dry: bool = False) -> Object:
        """Add an object. Its status is kept only with `status`, which the lab's own code passes."""
        item = copied(body)
        meta = item.setdefault("metadata", {})
        if not meta.get("name") and meta.get("generateName"):
            meta["name"] = meta["generateName"] + generated()
        if not meta.get("name"):
            raise unnamed(resource.kind, resource.group)
        key = (meta.get("namespace", "") if resource.namespaced else "", meta["name"])
        if key in self._objects.get(resource, {}):
            raise already_exists(resource.plural, resource.group, key[1])
        self._check_quotas(resource, item, namespace=key[0])
        item["apiVersion"], item["kind"] = resource.api_version, resource.kind
        meta.update({"uid": str(uuid.uuid4()), "creationTimestamp": now()})
        for field in ("resourceVersion", "deletionTimestamp", "deletionGracePeriodSeconds", "generation"):
            meta.pop(field, None)
        if "spec" in item:
            meta["generation"] = 1
        if resource.has_status and not status:
            item.pop("status", None)
            if resource.plural in _INITIAL_STATUS:
                item["status"] = dict(_INITIAL_STATUS[resource.plural])
        if resource.plural == "secrets" and "stringData" in item:
            item = _encode_secret(item)
        if not dry:
            self._commit(resource, key, None, item)
        return copied(item)

    def _check_quotas(self, resource: Resource, item: Object, namespace: str) -> None:
        """Raise 403 if a new pod or PVC violates a ResourceQuota of its namespace."""
        if resource not in {PODS, CLAIMS}:
            return
        quotas = self.listing(QUOTAS, namespace)
        if quotas:
            quota.admit(resource.plural, item, quotas, self.listing(resource, namespace))

    def update(self, resource: Resource, body: Object, *, status: bool = False, dry: bool = False) -> Object:
        """Replace an object; 409 if its resourceVersion is stale.

        With `status` only the status is written; without it, everything else.
        """
        meta = body.get("metadata", {})
        key = (meta.get("namespace", "") if resource.namespaced else "", meta.get("name", ""))
        old = self._stored_object(resource, *key)
        based_on = meta.get("resourceVersion")
        if based_on and based_on != old["metadata"]["resourceVersion"]:
            raise conflict(resource.plural, resource.group, key[1])
        new = copied(old if status else body)
        if status:
            new["status"] = copied(body.get("status", {}))
            if "managedFields" in meta:
                new["metadata"]["managedFields"] = copied(meta["managedFields"])
        elif resource.has_status:
            new.pop("status", None)
            if "status" in old:
                new["status"] = copied(old["status"])
        if resource.plural == "secrets" and "stringData" in new:
            new = _encode_secret(new)
        self._keep_identity(resource, old, new)
        if dry:
            return new
        if _is_unchanged(new, old):
            return copied(old)
        if self._is_removable(resource, new):
            self._commit(resource, key, old, None)
            return new
        self._commit(resource, key, old, new)
        return copied(new)

    def modify(
        self, resource: Resource, namespace: str, name: str, change: Callable[[Object], None]
    ) -> Object | None:
        """Apply `change` to an object, status included; None if it is gone. For the lab's own code."""
        old = self._objects.get(resource, {}).get((namespace, name))
        if old is None:
            return None
        new = copied(old)
        change(new)
        self._keep_identity(resource, old, new)
        if new != old:
            self._commit(resource, (namespace, name), old, None if self._is_removable(resource, new) else new)
        return copied(new)

    def delete(
        self,
        resource: Resource,
        namespace: str,
        name: str,
        *,
        grace: int | None = None,
        propagation: str = "Background",
        dry: bool = False,
    ) -> Object:
        """Delete an object, or mark it as terminating if it has finalizers or a grace period."""
        old = self._stored_object(resource, namespace, name)
        new = copied(old)
        meta = new["metadata"]
        finalizer = _PROPAGATION_FINALIZERS.get(propagation)
        if finalizer and finalizer not in meta.get("finalizers", []):
            meta["finalizers"] = [*meta.get("finalizers", []), finalizer]
        seconds = self._grace_seconds(resource, old, grace)
        if dry:
            return new
        if seconds == 0 and resource.plural not in _EMPTIED_FIRST and not meta.get("finalizers"):
            self._commit(resource, (namespace, name), old, None)
            return new
        if "deletionTimestamp" not in meta:
            meta["deletionTimestamp"] = now(seconds)
            if "generation" in meta:
                meta["generation"] += 1
        meta["deletionGracePeriodSeconds"] = min(seconds, meta.get("deletionGracePeriodSeconds", seconds))
        if new != old:
            self._commit(resource, (namespace, name), old, new)
        return copied(new)

    @staticmethod
    def _grace_seconds(resource: Resource, item: Object, requested: int | None) -> int:
        """Return the grace period of a deletion in seconds. Only scheduled, unfinished pods have one."""
        if resource.plural not in _GRACEFUL:
            return 0
        if not item["spec"].get("nodeName") or item.get("status", {}).get("phase") in {"Succeeded", "Failed"}:
            return 0
        default = item["spec"].get("terminationGracePeriodSeconds", 30)
        return int(default if requested is None or requested < 0 else requested)

    @staticmethod
    def _is_removable(resource: Resource, item: Object) -> bool:
        """Return whether an object is terminating and nothing delays its removal any more."""
        meta = item["metadata"]
        if "deletionTimestamp" not in meta or meta.get("finalizers") or resource.plural in _EMPTIED_FIRST:
            return False
        return resource.plural not in _GRACEFUL or meta.get("deletionGracePeriodSeconds") == 0

    def ended(self, resource: Resource, namespace: str, name: str) -> None:
        """End the grace period: the object is removed unless it has finalizers."""

        def change(item: Object) -> None:
            item["metadata"]["deletionGracePeriodSeconds"] = 0

        self.modify(resource, namespace, name, change)
        left = self._objects.get(resource, {}).get((namespace, name))
        if left is not None and not left["metadata"].get("finalizers"):
            self.finish(resource, namespace, name)

    def finish(self, resource: Resource, namespace: str, name: str) -> None:
        """Remove an object regardless of finalizers, if it exists."""
        old = self._objects.get(resource, {}).get((namespace, name))
        if old is not None:
            self._commit(resource, (namespace, name), old, None)

    def compact(self) -> None:
        """Forget the watch history: a watch from any older version is answered with 410."""
        self._history.clear()
        self._version += 1
        self._oldest = self._version

    def on_change(self, hook: Callable[[Event], None]) -> None:
        """Register a hook that is called synchronously with every change."""
        self._hooks.append(hook)

    def subscribe(self, since: int) -> tuple[list[Event], asyncio.Queue[Event]]:
        """Return the changes after `since` and a queue of future ones; 410 if `since` is too old."""
        if since < self._oldest:
            raise expired(since, self._oldest)
        queue: asyncio.Queue[Event] = asyncio.Queue()
        self._listeners.add(queue)
        return [event for event in self._history if event.version > since], queue

    def unsubscribe(self, queue: asyncio.Queue[Event]) -> None:
        """End a subscription."""
        self._listeners.discard(queue)

    def _stored_object(self, resource: Resource, namespace: str, name: str) -> Object:
        """Return the stored object itself, not a copy; raise 404 if it does not exist."""
        item = self._objects.get(resource, {}).get((namespace, name))
        if item is None:
            raise not_found(resource.plural, resource.group, name)
        return item

    @staticmethod
    def _keep_identity(resource: Resource, old: Object, new: Object) -> None:
        """Restore the immutable metadata, and increment the generation if the spec changed."""
        new["apiVersion"], new["kind"] = resource.api_version, resource.kind
        meta, kept = new["metadata"], old["metadata"]
        for field in _SERVER_FIELDS:
            if field in kept:
                meta[field] = kept[field]
            else:
                meta.pop(field, None)
        if new.get("spec") != old.get("spec") and "spec" in new:
            meta["generation"] = kept.get("generation", 0) + 1

    def _commit(self, resource: Resource, key: Key, old: Object | None, new: Object | None) -> None:
        """Store a change under the next resourceVersion, and notify watches and hooks.

        `old` is None for a creation, and `new` is None for a deletion.
        """
        self._version += 1
        table = self._objects.setdefault(resource, {})
        if new is None:
            before = copied(old) if old else None
            if before:
                before["metadata"]["resourceVersion"] = str(self._version)
            old = before
            table.pop(key, None)
        else:
            new["metadata"]["resourceVersion"] = str(self._version)
            table[key] = new
        if len(self._history) == self._history.maxlen:
            self._oldest = self._history[0].version
        event = Event(self._version, resource, old, new)
        self._history.append(event)
        for queue in self._listeners:
            queue.put_nowait(event)
        for hook in self._hooks:
            hook(event)


def _is_unchanged(new: Object, old: Object) -> bool:
    """Return whether a write changed nothing; the times of managed fields do not count."""

    def plain(item: Object) -> Object:
        meta = {key: value for key, value in item["metadata"].items() if key != "managedFields"}
        rows = item["metadata"].get("managedFields") or []
        meta["managedFields"] = [{k: v for k, v in row.items() if k != "time"} for row in rows]
        return {**item, "metadata": meta}

    return plain(new) == plain(old)


def _encode_secret(item: Object) -> Object:
    """Return the Secret with its `stringData` moved into `data` as base64, as the API server does."""
    import base64

    data = {key: base64.b64encode(value.encode()).decode() for key, value in item["stringData"].items()}
    rest = {key: value for key, value in item.items() if key != "stringData"}
    return {**rest, "data": {**item.get("data", {}), **data}}
