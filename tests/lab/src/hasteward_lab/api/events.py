"""Events: stored once, served as `v1` and `events.k8s.io/v1`; and a recorder for the lab's controllers."""

from __future__ import annotations

from typing import Any

from hasteward_lab.api.resources import EVENTS, NEW_EVENTS, Resource
from hasteward_lab.api.store import Store, now

Object = dict[str, Any]

#: Maps the field names of a `v1` Event to their names in `events.k8s.io/v1`.
_NEW_FIELD_NAMES = {
    "involvedObject": "regarding",
    "message": "note",
    "count": "deprecatedCount",
    "firstTimestamp": "deprecatedFirstTimestamp",
    "lastTimestamp": "deprecatedLastTimestamp",
    "source": "deprecatedSource",
    "reportingComponent": "reportingController",
}


def stored(resource: Resource) -> Resource:
    """Return the resource under which objects are stored: both Event APIs share the `v1` objects."""
    return EVENTS if resource == NEW_EVENTS else resource


def shown(resource: Resource, item: Object) -> Object:
    """Convert a stored Event to `events.k8s.io/v1` if that is requested; other objects are unchanged."""
    if resource != NEW_EVENTS:
        return item
    return {
        **{_NEW_FIELD_NAMES.get(key, key): value for key, value in item.items()},
        "apiVersion": resource.api_version,
    }


def taken(resource: Resource, item: Object) -> Object:
    """Convert an incoming `events.k8s.io/v1` Event to the stored `v1` form; other objects are unchanged."""
    if resource != NEW_EVENTS:
        return item
    stored_names = {new: old for old, new in _NEW_FIELD_NAMES.items()}
    return {**{stored_names.get(key, key): value for key, value in item.items()}, "apiVersion": "v1"}


def record(
    store: Store, about: Object, kind: str, reason: str, message: str, *, component: str = "lab"
) -> None:
    """Record an Event of `kind` Normal or Warning; a repeated event increments its count."""
    meta = about["metadata"]
    namespace = meta.get("namespace", "default")
    reference = {
        "kind": about["kind"],
        "apiVersion": about["apiVersion"],
        "name": meta["name"],
        "namespace": meta.get("namespace", ""),
        "uid": meta["uid"],
        "resourceVersion": meta["resourceVersion"],
    }
    for old in store.listing(EVENTS, namespace):
        content = (old.get("reason"), old.get("message"), old.get("source", {}).get("component"))
        if old["involvedObject"].get("uid") == meta["uid"] and content == (reason, message, component):

            def count_repeat(item: Object) -> None:
                item["count"] = item.get("count", 1) + 1
                item["lastTimestamp"] = now()

            store.modify(EVENTS, namespace, old["metadata"]["name"], count_repeat)
            return
    store.create(
        EVENTS,
        {
            "metadata": {"name": f"{meta['name']}.{store.version:016x}", "namespace": namespace},
            "involvedObject": reference,
            "reason": reason,
            "message": message,
            "type": kind,
            "source": {"component": component},
            "reportingComponent": component,
            "reportingInstance": "",
            "firstTimestamp": now(),
            "lastTimestamp": now(),
            "eventTime": None,
            "count": 1,
        },
    )
