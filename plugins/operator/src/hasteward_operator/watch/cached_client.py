"""A client of the API server that answers `list` and `get` from a cache."""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Any

from hasteward.ports.context import Clock
from hasteward.ports.kubernetes import Json, Kubernetes, Resource
from hasteward_operator.watch.cache import WATCH_SECONDS, Cache, CacheScope, OnChange

#: seconds between two watches
_WATCH_INTERVAL = 1.0
#: the maximum number of caches for one kind: an engine may list with a different selector for each cluster
_MAX_SCOPES = 50


class CachedClient:
    """Implements `Kubernetes`. All methods except `list` and `get` are passed on to `api`.

    The first `list` with a kind, namespace and label selector sends a request. After that, a watch updates
    the cache, which answers `list` and `get`. The objects can be slightly outdated, and lack managedFields
    and the annotation of `kubectl apply`. Use it for the hook `discover` and for the operator's own objects;
    runs use `api`.

    `changed` is called in a background thread with the objects that were created, changed or deleted after
    the first list. It must not raise, and must return quickly.

    With a virtual `clock`, use a `FakeKubernetes` without a clock, so that a watch takes no time.
    """

    def __init__(
        self,
        api: Kubernetes,
        clock: Clock,
        changed: OnChange = lambda _: None,
        *,
        watch_seconds: int = WATCH_SECONDS,
    ) -> None:
        """Wrap `api`. Caches are started later, by the first `list` of each kind.

        `changed` is called with the keys of created, changed and deleted objects. `watch_seconds` limits each
        watch request, so that a dead connection is noticed.
        """
        self._api = api
        self._clock = clock
        self._changed = changed
        self._watch_seconds = watch_seconds
        self._caches: dict[CacheScope, Cache] = {}
        self._stops: list[Callable[[], None]] = []
        self._lock = threading.Lock()

    # -- state -------------------------------------------------------------------------------------------

    @property
    def synced(self) -> bool:
        """Whether there is a cache, and each has listed its objects."""
        caches = self._all_caches()
        return bool(caches) and all(cache.synced for cache in caches)

    def silent_for(self, now: float) -> float:
        """Return the seconds since the API server last responded, for the cache that has waited longest.

        Up to 90 seconds are normal. `now` is the time of the monotonic clock.
        """
        return max((now - cache.responded for cache in self._all_caches()), default=0.0)

    @property
    def problems(self) -> tuple[str, ...]:
        """The reasons why caches may be outdated, such as a missing privilege. The oldest comes first."""
        outdated = sorted((cache.responded, cache.problem) for cache in self._all_caches() if cache.problem)
        return tuple(dict.fromkeys(problem for _, problem in outdated))

    def close(self) -> None:
        """Stop the watches. This waits until the server ends them; a process that exits need not do it."""
        with self._lock:
            stops = self._stops
            self._stops = []
        for stop in stops:
            stop()

    # -- answered from the cache -------------------------------------------------------------------------

    def list(self, resource: Resource, namespace: str, *, labels: str = "") -> list[Json]:
        """Return all objects in a namespace ("" for all namespaces) that match a label selector."""
        cache = self._find_or_start_cache(CacheScope(resource, namespace, labels))
        return self._api.list(resource, namespace, labels=labels) if cache is None else cache.list(namespace)

    def get(self, resource: Resource, namespace: str, name: str) -> Json:
        """Read one object, from the cache if its kind was listed without a selector."""
        with self._lock:
            cache = self._find_cache(CacheScope(resource, namespace))
        return self._api.get(resource, namespace, name) if cache is None else cache.get(namespace, name)

    def _all_caches(self) -> tuple[Cache, ...]:
        with self._lock:
            return tuple(self._caches.values())

    def _find_cache(self, scope: CacheScope) -> Cache | None:
        """Return an existing cache that holds the scope, preferably a cluster-wide cache; otherwise None."""
        everywhere = CacheScope(scope.resource, "", scope.labels)
        return self._caches.get(everywhere) or self._caches.get(scope)

    def _find_or_start_cache(self, scope: CacheScope) -> Cache | None:
        """Return the cache for a scope, and start it if necessary; None if the kind has too many caches."""
        with self._lock:
            cache = self._find_cache(scope)
            if cache is not None:
                return cache
            scopes_of_kind = [cached for cached in self._caches if cached.resource == scope.resource]
            if len(scopes_of_kind) >= _MAX_SCOPES:
                return None
            cache = Cache(self._api, self._clock, scope, self._changed, watch_seconds=self._watch_seconds)
            self._caches[scope] = cache
            self._stops.append(self._clock.every(_WATCH_INTERVAL, cache.follow))
            return cache

    def __getattr__(self, name: str) -> Any:
        """Pass everything except `list` and `get` on to the uncached client."""
        return getattr(self._api, name)
