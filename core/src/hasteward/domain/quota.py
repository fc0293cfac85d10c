"""What a pod may use, and what the API server says if a ResourceQuota does not allow it. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

_QUANTITY = re.compile(r"(\d*\.?\d+(?:[eE][-+]?\d+)?)([numkMGTPE]|[KMGTPE]i|)")
_FACTORS = {
    **{unit: Decimal(1000) ** power for power, unit in enumerate(("n", "u", "m", "", *"kMGTPE"), -3)},
    **{f"{unit}i": Decimal(1024) ** power for power, unit in enumerate("KMGTPE", 1)},
}
_EXCEEDED = re.compile(r"exceeded quota: [^,]+, requested: (\S+), used: (\S+), limited: (\S+)")


def amount(quantity: object) -> Decimal:
    """The value of a Kubernetes quantity such as ``250m`` or ``1.5Gi``. Raises ValueError if it is none."""
    found = _QUANTITY.fullmatch(str(quantity))
    if found is None:
        raise ValueError(f"{quantity!r} is not a quantity")
    return Decimal(found[1]) * _FACTORS[found[2]]


def side_and_resource(key: str) -> tuple[str, str]:
    """A quota's key in the words of a container: ``limits.cpu`` is (limits, cpu), ``cpu`` (requests, cpu)."""
    side, _, resource = key.partition(".")
    return (side, resource) if side in {"requests", "limits"} else ("requests", key)


def usage(spec: Mapping[str, Any], key: str) -> Decimal:
    """How much of a quota's `key` a pod with this spec uses."""
    if key in {"pods", "count/pods"}:
        return Decimal(1)
    side, resource = side_and_resource(key)

    def of(container: Mapping[str, Any]) -> Decimal:
        stated = container.get("resources") or {}
        # a request that is left out equals the limit
        return amount({**(stated.get("limits") or {}), **(stated.get(side) or {})}.get(resource, 0))

    first = spec.get("initContainers") or ()
    sidecars = [one for one in first if one.get("restartPolicy") == "Always"]
    return max([sum(map(of, (*spec["containers"], *sidecars)), Decimal()), *map(of, first)])


@dataclass(frozen=True, slots=True)
class Shortage:
    """A key of a quota that a new object would exceed."""

    key: str
    requested: Decimal
    used: Decimal
    limited: Decimal

    def ends_without(self, specs: Iterable[Mapping[str, Any]]) -> bool:
        """Whether there is room once the pods with these specs are gone."""
        freed = sum((usage(spec, self.key) for spec in specs), Decimal())
        # if they use more than the quota has counted, it has a scope that leaves them out
        return freed <= self.used and self.used - freed + self.requested <= self.limited


def shortages(message: str) -> tuple[Shortage, ...]:
    """What a refusal of the API server says is short; nothing if it is about something else."""
    found = _EXCEEDED.search(message)
    if found is None:
        return ()
    try:
        requested, used, limited = (
            {key: amount(value) for key, _, value in (pair.partition("=") for pair in part.split(","))}
            for part in found.groups()
        )
        return tuple(Shortage(key, requested[key], used[key], limited[key]) for key in requested)
    except (KeyError, ValueError):  # the message was cut off
        return ()
