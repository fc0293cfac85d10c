"""Calculate a pod's use of a ResourceQuota, and parse the API server's "exceeded quota" errors."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

_QUANTITY = re.compile(r"(\d*\.?\d+(?:[eE][-+]?\d+)?)([numkMGTPE]|[KMGTPE]i|)")
_DECIMAL_UNITS = ("n", "u", "m", "", "k", "M", "G", "T", "P", "E")
_BINARY_UNITS = ("Ki", "Mi", "Gi", "Ti", "Pi", "Ei")
_DECIMAL_FACTORS = {unit: Decimal(1000) ** power for power, unit in enumerate(_DECIMAL_UNITS, start=-3)}
_BINARY_FACTORS = {unit: Decimal(1024) ** power for power, unit in enumerate(_BINARY_UNITS, start=1)}
_FACTORS = _DECIMAL_FACTORS | _BINARY_FACTORS
_EXCEEDED = re.compile(r"exceeded quota: [^,]+, requested: (\S+), used: (\S+), limited: (\S+)")


def parse_quantity(quantity: object) -> Decimal:
    """Parse a Kubernetes quantity such as ``250m`` or ``1.5Gi``. Raises ValueError if it is invalid."""
    match = _QUANTITY.fullmatch(str(quantity))
    if match is None:
        raise ValueError(f"{quantity!r} is not a quantity")
    return Decimal(match[1]) * _FACTORS[match[2]]


def side_and_resource(key: str) -> tuple[str, str]:
    """Split a quota's key into the two keys under which a container's ``resources`` state the value.

    ``limits.cpu`` gives (limits, cpu), and a plain ``cpu`` gives (requests, cpu).
    """
    side, _, resource = key.partition(".")
    return (side, resource) if side in {"requests", "limits"} else ("requests", key)


def pod_usage(spec: Mapping[str, Any], key: str) -> Decimal:
    """Return how much of a quota's `key`, such as ``limits.cpu``, a pod with this spec uses.

    Containers and sidecars run together, so they are added up. Init containers run one at a time, so only
    the largest counts, and only if it exceeds that sum.
    """
    if key in {"pods", "count/pods"}:
        return Decimal(1)
    init_containers = spec.get("initContainers") or ()
    sidecars = [container for container in init_containers if container.get("restartPolicy") == "Always"]
    running = [_container_usage(container, key) for container in (*spec["containers"], *sidecars)]
    initializing = [_container_usage(container, key) for container in init_containers]
    return max([sum(running, Decimal()), *initializing])


def _container_usage(container: Mapping[str, Any], key: str) -> Decimal:
    """Return how much of a quota's `key` a container uses. A request that is left out equals the limit."""
    side, resource = side_and_resource(key)
    resources = container.get("resources") or {}
    limits = resources.get("limits") or {}
    stated = resources.get(side) or {}
    return parse_quantity(stated.get(resource, limits.get(resource, 0)))


@dataclass(frozen=True, slots=True)
class Shortage:
    """A key of a quota that a new object would exceed."""

    key: str
    requested: Decimal
    used: Decimal
    limited: Decimal

    def ends_without(self, specs: Iterable[Mapping[str, Any]]) -> bool:
        """Return whether the new object fits into the quota once the pods with these specs are gone."""
        freed = sum((pod_usage(spec, self.key) for spec in specs), Decimal())
        # if they use more than the quota has counted, it has a scope that leaves them out
        return freed <= self.used and self.used - freed + self.requested <= self.limited


def parse_shortages(message: str) -> tuple[Shortage, ...]:
    """Parse the exceeded quota keys from an error of the API server. Return () for any other error.

    Sample: ``exceeded quota: q, requested: limits.cpu=1, used: limits.cpu=4, limited: limits.cpu=4``
    """
    match = _EXCEEDED.search(message)
    if match is None:
        return ()
    try:
        requested, used, limited = map(_parse_amounts, match.groups())
        return tuple(Shortage(key, requested[key], used[key], limited[key]) for key in requested)
    except (KeyError, ValueError):  # the message was cut off
        return ()


def _parse_amounts(text: str) -> dict[str, Decimal]:
    """Parse quantities by quota key: ``limits.cpu=500m,limits.memory=1Gi``."""
    amounts = {}
    for pair in text.split(","):
        key, _, quantity = pair.partition("=")
        amounts[key] = parse_quantity(quantity)
    return amounts
