"""Calculate what new objects use of a ResourceQuota, and parse the API server's "exceeded quota" errors."""

from __future__ import annotations

import json
import re
from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal
from typing import Any

from hasteward.domain.suggestion import kubectl

_QUANTITY = re.compile(r"(\d*\.?\d+(?:[eE][-+]?\d\d?)?)([numkMGTPE]|[KMGTPE]i|)")
_DECIMAL_UNITS = ("n", "u", "m", "", "k", "M", "G", "T", "P", "E")
_BINARY_UNITS = ("Ki", "Mi", "Gi", "Ti", "Pi", "Ei")
_DECIMAL_FACTORS = {unit: Decimal(1000) ** power for power, unit in enumerate(_DECIMAL_UNITS, start=-3)}
_BINARY_FACTORS = {unit: Decimal(1024) ** power for power, unit in enumerate(_BINARY_UNITS, start=1)}
_FACTORS = _DECIMAL_FACTORS | _BINARY_FACTORS
_EXCEEDED = re.compile(r"exceeded quota: [^,]+, requested: (\S+), used: (\S+), limited: (\S+)")


def parse_quantity(quantity: object) -> Decimal:
    """Parse a Kubernetes quantity such as ``250m`` or ``1.5Gi``. Raises ValueError if it is invalid."""
    number, unit = _number_and_unit(quantity)
    return number * _FACTORS[unit]


def scale_quantity(quantity: object, factor: int) -> str:
    """Multiply a Kubernetes quantity, and keep its unit. Raises ValueError if it is invalid."""
    number, unit = _number_and_unit(quantity)
    return f"{(number * factor).normalize():f}{unit}"


def _number_and_unit(quantity: object) -> tuple[Decimal, str]:
    match = _QUANTITY.fullmatch(str(quantity))
    if match is None:
        raise ValueError(f"{quantity!r} is not a quantity")
    return Decimal(match[1]), match[2]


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
    containers = spec.get("containers") or ()
    running = [_container_usage(container, key) for container in (*containers, *sidecars)]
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
    except KeyError, ValueError:  # the message was cut off
        return ()


def _parse_amounts(text: str) -> dict[str, Decimal]:
    """Parse quantities by quota key: ``limits.cpu=500m,limits.memory=1Gi``."""
    amounts = {}
    for pair in text.split(","):
        key, _, quantity = pair.partition("=")
        amounts[key] = parse_quantity(quantity)
    return amounts


@dataclass(frozen=True, slots=True)
class SmallQuota:
    """A ResourceQuota that has no room for new objects.

    `text` gives the figures, and `command` raises the limits far enough. `is_temporary` means that there will
    be room once the pods of Jobs and the deleted pods have ended.
    """

    text: str
    command: str
    is_temporary: bool


def quotas_without_room(
    quotas: Iterable[Mapping[str, Any]],
    *,
    pod: Mapping[str, Any] | None,
    claims: Sequence[Mapping[str, Any]],
    counts: Mapping[str, int],
    ending: Sequence[Mapping[str, Any]] = (),
) -> list[SmallQuota]:
    """Return the quotas that have no room for a pod and PVCs with these specs, and for other objects.

    `counts` has the number of the other objects by resource. `ending` are the specs of the pods that will
    free their share by themselves.
    """
    demand = _demand(claims, counts)
    too_small = []
    for quota in quotas:
        shortages = _shortages(quota, pod, demand)
        if not shortages:
            continue
        name = quota["metadata"]["name"]
        namespace = quota["metadata"]["namespace"]
        figures = "; ".join(map(_describe, shortages))
        limits = {shortage.key: format_quantity(shortage.used + shortage.requested) for shortage in shortages}
        patch = json.dumps({"spec": {"hard": limits}}, separators=(",", ":"))
        too_small.append(
            SmallQuota(
                text=f"ResourceQuota {name} is too small ({figures})",
                command=kubectl(f"patch resourcequota {name} -n {namespace} --type merge -p '{patch}'"),
                is_temporary=all(shortage.ends_without(ending) for shortage in shortages),
            )
        )
    return too_small


def _demand(claims: Sequence[Mapping[str, Any]], counts: Mapping[str, int]) -> dict[str, Decimal]:
    """Return how much of each quota key the PVCs and the other counted objects use."""
    demand: dict[str, Decimal] = defaultdict(Decimal)
    for resource, count in {**counts, "persistentvolumeclaims": len(claims)}.items():
        demand[resource] = demand[f"count/{resource}"] = Decimal(count)
    for claim in claims:
        size = parse_quantity(claim["resources"]["requests"]["storage"])
        demand["requests.storage"] += size
        if storage_class := claim.get("storageClassName"):
            demand[f"{storage_class}.storageclass.storage.k8s.io/requests.storage"] += size
            demand[f"{storage_class}.storageclass.storage.k8s.io/persistentvolumeclaims"] += 1
    return demand


def _shortages(
    quota: Mapping[str, Any], pod: Mapping[str, Any] | None, demand: Mapping[str, Decimal]
) -> list[Shortage]:
    """Return the keys of a quota that the pod and the other objects (`demand`) would exceed together.

    A quota with a scope that may leave the pod out is ignored.
    """
    spec = quota.get("spec") or {}
    if spec.get("scopeSelector") or set(spec.get("scopes") or ()) - {"NotTerminating"}:
        return []
    used = (quota.get("status") or {}).get("used") or {}
    shortages = []
    for key, limit in sorted((spec.get("hard") or {}).items()):
        requested = demand.get(key, Decimal()) + (pod_usage(pod, key) if pod else 0)
        in_use = parse_quantity(used.get(key, 0))
        if requested and in_use + requested > parse_quantity(limit):
            shortages.append(Shortage(key, requested, in_use, parse_quantity(limit)))
    return shortages


def _describe(shortage: Shortage) -> str:
    requested, used, limited = map(format_quantity, (shortage.requested, shortage.used, shortage.limited))
    return f"{shortage.key}: {requested} needed, {used} of {limited} used"


def format_quantity(value: Decimal) -> str:
    """Format a number as a Kubernetes quantity, with a unit if that is exact: ``2Gi``, ``1.5``."""
    for unit in ("Ti", "Gi", "Mi", "G", "M"):
        factor = parse_quantity(f"1{unit}")
        if value and not value % factor:
            return f"{int(value / factor)}{unit}"
    return f"{value.normalize():f}"
