"""Cache the objects of one kind: list them once, then watch them.

The server ends each watch after a minute, and the client waits only a little longer. So it notices a dead
connection even if no object changes.
"""

from __future__ import annotations

import json
import random
import threading
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from hasteward.domain.errors import HastewardError
from hasteward.ports.context import Clock
from hasteward.ports.kubernetes import (
    ApiConflict,
    ApiForbidden,
    ApiNotFound,
    ApiUnavailable,
    Json,
    Kubernetes,
    Resource,
)

#: how long the server keeps a watch open; with the client's timeout, a dead connection is noticed within 90 s
WATCH_SECONDS = 55
#: the delay before the next attempt to list a kind that does not exist or may not be read
_MISSING_SECONDS = 30.0
_MAX_DELAY = 30.0
#: after this many consecutive failures, the objects are listed again: the resourceVersion may be invalid
_RELIST_FAILURES = 5
#: the objects are listed again after this time, in case an event was lost
_RELIST_SECONDS = 3600.0
_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


@dataclass(frozen=True, slots=True)
class ObjectKey:
    """Identifies a Kubernetes object."""

    resource: Resource
    namespace: str
    name: str


@dataclass(frozen=True, slots=True)
class CacheScope:
    """The objects of one kind in a namespace ("" for all) that match a label selector."""

    resource: Resource
    namespace: str
    labels: str = ""


@dataclass(frozen=True, slots=True)
class _StoredObject:
    """An object as JSON, which takes a tenth of the memory of dicts, and gives each reader a copy."""

    version: str
    text: bytes


OnChange = Callable[[frozenset[ObjectKey]], None]
#: by namespace and name
_Objects = dict[str, dict[str, _StoredObject]]


class Cache:
    """The objects of a scope. One thread must call `follow` repeatedly.

    That thread also calls `changed`, with the objects that were created, changed or deleted. `changed` must
    not raise, and must return quickly.
    """

    def __init__(
        self, api: Kubernetes, clock: Clock, scope: CacheScope, changed: OnChange, *, watch_seconds: int
    ) -> None:
        """Create an empty cache for the objects in `scope`.

        `changed` is called with the keys of created, changed and deleted objects. `watch_seconds` limits each
        watch request, so that a dead connection is noticed.
        """
        self.scope = scope
        self._api = api
        self._clock = clock
        self._on_change = changed
        self._watch_seconds = watch_seconds
        self._objects: _Objects = {}
        self._lock = threading.Lock()
        self._listing = threading.RLock()
        #: why the objects cannot be read
        self._refused: ApiNotFound | ApiForbidden | None = None
        #: the resourceVersion from which to watch; "" if the objects must be listed first
        self._version = ""
        self._listed_at: float | None = None
        self._failures = 0
        self._retry_at = clock.monotonic()
        #: when the API server last responded, by the monotonic clock
        self.responded = clock.monotonic()
        #: why the cache may be outdated; "" if it is current
        self.problem = ""

    @property
    def synced(self) -> bool:
        """Whether the API server has answered the first list, with the objects or with a refusal."""
        return self._listed_at is not None

    # -- reading -----------------------------------------------------------------------------------------

    def list(self, namespace: str) -> list[Json]:
        """Return the objects of a namespace ("" for all), in the order of the API server.

        Only the first call sends a request. Raises ApiNotFound or ApiForbidden if the objects cannot be read.
        """
        self._ensure_listed()
        with self._lock:
            namespaces = [namespace] if namespace else sorted(self._objects)
            texts = []
            for selected in namespaces:
                objects = self._objects.get(selected, {})
                texts += [objects[name].text for name in sorted(objects)]
        return [json.loads(text) for text in texts]

    def get(self, namespace: str, name: str) -> Json:
        """Return a copy of one object. Raises ApiNotFound if it does not exist."""
        self._ensure_listed()
        with self._lock:
            stored = self._objects.get(namespace, {}).get(name)
        if stored is None:
            raise ApiNotFound(f"{self.scope.resource.title} {namespace}/{name} does not exist")
        body: Json = json.loads(stored.text)
        return body

    def _ensure_listed(self) -> None:
        """List the objects unless they were listed before. Raise the error if the last list was refused."""
        with self._listing:
            if not self.synced:
                self._list()
            if self._refused is not None:
                raise self._refused.with_traceback(None)

    # -- updating ----------------------------------------------------------------------------------------

    def follow(self) -> None:
        """Keep the cache current for the duration of one watch request. Call this in a loop.

        The objects are listed first if necessary. This never raises: after a failure, calls do nothing until
        the back-off delay has passed.
        """
        if self._clock.monotonic() < self._retry_at:
            return
        try:
            self._list_and_watch()
        except HastewardError as error:
            self._record_failure(error)

    def _list_and_watch(self) -> None:
        """List the objects if there is no resourceVersion to resume from, then apply one watch's events."""
        with self._listing:
            changes = frozenset() if self._version else self._list()
        self._notify(changes)
        if self._refused is not None:
            self._retry_at = self._clock.monotonic() + _MISSING_SECONDS * _jitter()
            return
        scope = self.scope
        seconds = max(1, round(self._watch_seconds * _jitter()))
        for event in self._api.watch(
            scope.resource, scope.namespace, since=self._version, seconds=seconds, labels=scope.labels
        ):
            self._notify(self._apply(event))
            self._record_success()
        self._record_success()
        # From time to time, make the next call list all objects again, in case an event was lost.
        if self._listed_at is None or self._clock.monotonic() - self._listed_at > _RELIST_SECONDS:
            self._version = ""

    def _list(self) -> frozenset[ObjectKey]:
        """Replace the cache by a new list, and return the keys of the objects that have changed.

        If the kind does not exist or may not be read, the cache becomes empty and keeps the error.
        """
        scope = self.scope
        objects: _Objects = {}
        version = ""
        try:
            for page in self._api.pages(scope.resource, scope.namespace, labels=scope.labels):
                self.responded = self._clock.monotonic()
                version = page.version
                for body in page.items:
                    namespace, name = _namespace_and_name(body["metadata"])
                    objects.setdefault(namespace, {})[name] = _serialise(body)
            self._refused = None
            self.problem = ""
        except (ApiNotFound, ApiForbidden) as error:
            objects = {}
            version = ""
            self._refused = error
            self.problem = error.message
        with self._lock:
            before = self._objects
            self._objects = objects
        self._version = version
        self.responded = self._listed_at = self._clock.monotonic()
        old = dict(self._versions(before))
        new = dict(self._versions(objects))
        return frozenset(key for key in old.keys() | new.keys() if old.get(key) != new.get(key))

    def _versions(self, objects: _Objects) -> Iterator[tuple[ObjectKey, str]]:
        for namespace, rows in objects.items():
            for name, stored in rows.items():
                yield ObjectKey(self.scope.resource, namespace, name), stored.version

    def _apply(self, event: Json) -> frozenset[ObjectKey]:
        """Apply a watch event, and return the key of the changed object; no key for a bookmark."""
        body = event.get("object")
        meta = body.get("metadata") if isinstance(body, dict) else None
        if not isinstance(body, dict) or not isinstance(meta, dict) or not meta.get("resourceVersion"):
            raise self._unexpected(event)
        event_type = event.get("type")
        version = str(meta["resourceVersion"])
        if event_type == "BOOKMARK":
            self._version = version
            return frozenset()
        namespace, name = _namespace_and_name(meta)
        if not name or event_type not in {"ADDED", "MODIFIED", "DELETED"}:
            raise self._unexpected(event)
        with self._lock:
            objects = self._objects.setdefault(namespace, {})
            if event_type == "DELETED":
                objects.pop(name, None)
            else:
                objects[name] = _serialise(body)
            if not objects:
                del self._objects[namespace]
        self._version = version
        return frozenset({ObjectKey(self.scope.resource, namespace, name)})

    def _unexpected(self, event: Json) -> ApiUnavailable:
        """Return the error for an invalid watch event, and force a new list: a change may have been lost."""
        self._version = ""
        return ApiUnavailable(f"watch {self.scope.resource.title}: unexpected event {str(event)[:200]!r}")

    def _notify(self, changes: frozenset[ObjectKey]) -> None:
        if changes:
            self._on_change(changes)

    def _record_success(self) -> None:
        """Note that the API server has responded, and reset the back-off."""
        self.responded = self._clock.monotonic()
        self._failures = 0
        self.problem = ""

    def _record_failure(self, error: HastewardError) -> None:
        """Back off after a failed list or watch. Force a new list if the resourceVersion may be invalid."""
        self.problem = error.message
        self._failures += 1
        refused = isinstance(error, ApiConflict | ApiForbidden | ApiNotFound)
        if refused or self._failures % _RELIST_FAILURES == 0:
            self._version = ""
        delay = min(_MAX_DELAY, 2.0 ** min(self._failures - 1, 10))
        self._retry_at = self._clock.monotonic() + delay * _jitter()


def _jitter() -> float:
    """Return a random factor, so that many clients do not retry at the same time."""
    return random.SystemRandom().uniform(0.6, 1.0)


def _namespace_and_name(meta: Mapping[str, Any]) -> tuple[str, str]:
    return str(meta.get("namespace") or ""), str(meta.get("name") or "")


def _serialise(body: Json) -> _StoredObject:
    """Serialise an object without the fields that only `kubectl apply` reads, often half of its size."""
    meta = {name: value for name, value in body["metadata"].items() if name != "managedFields"}
    if _APPLIED in (meta.get("annotations") or {}):
        meta["annotations"] = {key: text for key, text in meta["annotations"].items() if key != _APPLIED}
    text = json.dumps(body | {"metadata": meta}, separators=(",", ":")).encode()
    return _StoredObject(str(meta.get("resourceVersion") or ""), text)
