"""Read conditions, PVCs and timestamps from Kubernetes objects. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any


def find_condition(status: Mapping[str, Any] | None, kind: str) -> Mapping[str, Any]:
    """Return the condition of the type `kind` in an object's `status`, or ``{}`` if there is none."""
    for condition in (status or {}).get("conditions") or ():
        if isinstance(condition, Mapping) and condition.get("type") == kind:
            return condition
    return {}


def claims_of(pod: Mapping[str, Any]) -> list[str]:
    """Return the names of the PVCs in a pod's spec, whatever the pod's state is."""
    volumes = (pod.get("spec") or {}).get("volumes") or ()
    return [row["persistentVolumeClaim"]["claimName"] for row in volumes if row.get("persistentVolumeClaim")]


def claims_in_use(pod: Mapping[str, Any]) -> frozenset[str]:
    """Return the names of the PVCs that a pod uses or will use. A pod that has ended uses none."""
    has_ended = (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}
    return frozenset() if has_ended else frozenset(claims_of(pod))


def parse_timestamp(timestamp: object) -> datetime | None:
    """Parse an RFC 3339 timestamp. Return None if it is missing or invalid, or has no time zone."""
    try:
        time = datetime.fromisoformat(str(timestamp))
    except ValueError:
        return None
    return time if time.tzinfo else None


def seconds_since(timestamp: object, now: datetime | None) -> float | None:
    """Return the age of an RFC 3339 timestamp, or None if `parse_timestamp` gives no time or `now` is None.

    The age is negative if the timestamp is later than `now`, as it can be from another machine's clock.
    """
    time = parse_timestamp(timestamp)
    if time is None or now is None:
        return None
    return (now - time).total_seconds()
