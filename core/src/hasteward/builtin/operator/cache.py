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
class Scope:
    """The objects of one kind in a namespace ("" for all) that match a label selector."""

    resource: Resource
    namespace: str
    labels: str = ""


@dataclass(frozen=True, slots=True)
class _Stored:
    """An object as JSON, which takes a tenth of the memory of dicts, and gives each reader a copy."""

    version: str
    text: bytes


OnChange = Callable[[frozenset[ObjectKey]], None]
#: by namespace and name
_Objects = dict[str, dict[str, _Stored]]


class Cache:
    """The objects of a scope. One thread must call `follow` repeatedly.

    That thread also calls `changed`, with the objects that were created, changed or deleted. `changed` must
    not raise, and must return quickly.
    """

    def __init__(
        self, api: Kubernetes, clock: Clock, scope: Scope, changed: OnChange, *, watch_seconds: int
    ) -> None:
        self.scope = scope
        self._api = api
        self._clock = clock
        self._changed = changed
        self._watch_seconds = watch_seconds
        self._objects: _Objects = {}
        self._lock = threading.Lock()
        self._listing = threading.RLock()
        #: why the objects cannot be read
        self._refused: ApiNotFound | ApiForbidden | None = None
        #: the resourceVersion from which to watch; "" if the objects must be listed first
        self._version = ""
        self._listed: float | None = None
        self._failures = 0
        self._retry_at = clock.monotonic()
        #: when the API server last responded, by the monotonic clock
        self.responded = clock.monotonic()
        #: why the cache may be outdated; "" if it is current
        self.problem = ""

    @property
    def synced(self) -> bool:
        """Whether the objects were listed, or cannot be read."""
        return self._listed is not None

    # -- reading -----------------------------------------------------------------------------------------

    def list(self, namespace: str) -> list[Json]:
        """The objects of a namespace ("" for all) in the order of the API server. Only the first call sends a
        request. Raises ApiNotFound or ApiForbidden if the objects cannot be read.
        """
        self._sync()
        with self._lock:
            namespaces = [namespace] if namespace else sorted(self._objects)
            texts = [
                stored.text
                for each in namespaces
                for _, stored in sorted(self._objects.get(each, {}).items())
            ]
        return [json.loads(text) for text in texts]

    def get(self, namespace: str, name: str) -> Json:
        """One object; ApiNotFound if it does not exist."""
        self._sync()
        with self._lock:
            stored = self._objects.get(namespace, {}).get(name)
        if stored is None:
            raise ApiNotFound(f"{self.scope.resource.title} {namespace}/{name} does not exist")
        body: Json = json.loads(stored.text)
        return body

    def _sync(self) -> None:
        with self._listing:
            if not self.synced:
                self._list()
            if self._refused is not None:
                raise self._refused.with_traceback(None)

    # -- updating ----------------------------------------------------------------------------------------

    def follow(self) -> None:
        """List the objects if necessary, then watch them until the server ends the watch. After a failure,
        calls do nothing for a while. Never raises.
        """
        if self._clock.monotonic() < self._retry_at:
            return
        try:
            self._update()
        except HastewardError as error:
            self._failed(error)

    def _update(self) -> None:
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
            self._succeeded()
        self._succeeded()
        if self._listed is None or self._clock.monotonic() - self._listed > _RELIST_SECONDS:
            self._version = ""

    def _list(self) -> frozenset[ObjectKey]:
        """List all objects, and return those that have changed."""
        scope, found, version = self.scope, _Objects(), ""
        try:
            for page in self._api.pages(scope.resource, scope.namespace, labels=scope.labels):
                self.responded = self._clock.monotonic()
                version = page.version
                for body in page.items:
                    namespace, name = _namespace_and_name(body["metadata"])
                    found.setdefault(namespace, {})[name] = _stored(body)
            self._refused = None
            self.problem = ""
        except (ApiNotFound, ApiForbidden) as error:
            found, version = {}, ""
            self._refused = error
            self.problem = error.message
        with self._lock:
            before, self._objects = self._objects, found
        self._version = version
        self.responded = self._listed = self._clock.monotonic()
        old, new = dict(self._versions(before)), dict(self._versions(found))
        return frozenset(key for key in old.keys() | new.keys() if old.get(key) != new.get(key))

    def _versions(self, objects: _Objects) -> Iterator[tuple[ObjectKey, str]]:
        for namespace, rows in objects.items():
            for name, stored in rows.items():
                yield ObjectKey(self.scope.resource, namespace, name), stored.version

    def _apply(self, event: Json) -> frozenset[ObjectKey]:
        """Apply a watch event, and return the object that has changed."""
        body = event.get("object")
        meta = body.get("metadata") if isinstance(body, dict) else None
        if not isinstance(body, dict) or not isinstance(meta, dict) or not meta.get("resourceVersion"):
            raise self._unexpected(event)
        kind, (namespace, name) = event.get("type"), _namespace_and_name(meta)
        if kind != "BOOKMARK":
            if not name or kind not in {"ADDED", "MODIFIED", "DELETED"}:
                raise self._unexpected(event)
            with self._lock:
                rows = self._objects.setdefault(namespace, {})
                if kind == "DELETED":
                    rows.pop(name, None)
                else:
                    rows[name] = _stored(body)
                if not rows:
                    del self._objects[namespace]
        self._version = str(meta["resourceVersion"])
        return (
            frozenset()
            if kind == "BOOKMARK"
            else frozenset({ObjectKey(self.scope.resource, namespace, name)})
        )

    def _unexpected(self, event: Json) -> ApiUnavailable:
        """The error for an invalid event. The objects are listed again, because a change may be lost."""
        self._version = ""
        return ApiUnavailable(f"watch {self.scope.resource.title}: unexpected event {str(event)[:200]!r}")

    def _notify(self, changes: frozenset[ObjectKey]) -> None:
        if changes:
            self._changed(changes)

    def _succeeded(self) -> None:
        self.responded = self._clock.monotonic()
        self._failures = 0
        self.problem = ""

    def _failed(self, error: HastewardError) -> None:
        self.problem = error.message
        self._failures += 1
        refused = isinstance(error, ApiConflict | ApiForbidden | ApiNotFound)
        if refused or self._failures % _RELIST_FAILURES == 0:
            self._version = ""
        delay = min(_MAX_DELAY, 2.0 ** min(self._failures - 1, 10))
        self._retry_at = self._clock.monotonic() + delay * _jitter()


def _jitter() -> float:
    """A random factor, so that many clients do not retry at the same time."""
    return random.SystemRandom().uniform(0.6, 1.0)


def _namespace_and_name(meta: Mapping[str, Any]) -> tuple[str, str]:
    return str(meta.get("namespace") or ""), str(meta.get("name") or "")


def _stored(body: Json) -> _Stored:
    """Convert an object, without the fields that only `kubectl apply` reads. They are often half of it."""
    meta = {name: value for name, value in body["metadata"].items() if name != "managedFields"}
    if _APPLIED in (meta.get("annotations") or {}):
        meta["annotations"] = {key: text for key, text in meta["annotations"].items() if key != _APPLIED}
    text = json.dumps(body | {"metadata": meta}, separators=(",", ":")).encode()
    return _Stored(str(meta.get("resourceVersion") or ""), text)
