"""Compare a namespace's ResourceQuotas with objects that an operator will create for a run.

``dryRun=All`` cannot answer this: it tries one object at a time, and only objects that we may create.
"""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from decimal import Decimal

from hasteward.domain.quota import Shortage, parse_quantity, pod_usage
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PODS, Json, Resource

QUOTAS = Resource("", "v1", "resourcequotas")


@dataclass(frozen=True, slots=True)
class SmallQuota:
    """A ResourceQuota that has no room for the objects of a run.

    `text` gives the figures, and `command` raises the limits far enough. `is_temporary` means that there will
    be room once the pods of Jobs and the deleted pods have ended.
    """

    text: str
    command: str
    is_temporary: bool


def small_quotas(
    context: EngineContext, namespace: str, *, pod: Json, claims: Sequence[Json], counts: Mapping[str, int]
) -> list[SmallQuota]:
    """Return the quotas that have no room for a pod and PVCs with these specs, and for other objects.

    `counts` has the number of the other objects by resource, such as ``services`` or ``jobs.batch``. Quotas
    with a scope that may leave the pod out are ignored. Raises ApiForbidden without the permission to list
    quotas.
    """
    demand = _demand(claims, counts)
    too_small = []
    for quota in context.kubernetes.list(QUOTAS, namespace):
        shortages = _shortages(quota, pod, demand)
        if not shortages:
            continue
        ending = [other["spec"] for other in context.kubernetes.list(PODS, namespace) if _will_end(other)]
        name = quota["metadata"]["name"]
        figures = "; ".join(map(_describe, shortages))
        limits = {shortage.key: _quantity(shortage.used + shortage.requested) for shortage in shortages}
        patch = json.dumps({"spec": {"hard": limits}}, separators=(",", ":"))
        too_small.append(
            SmallQuota(
                text=f"ResourceQuota {name} is too small ({figures})",
                command=f"kubectl patch resourcequota {name} -n {namespace} --type merge -p '{patch}'",
                is_temporary=all(shortage.ends_without(ending) for shortage in shortages),
            )
        )
    return too_small


def _demand(claims: Sequence[Json], counts: Mapping[str, int]) -> dict[str, Decimal]:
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


def _shortages(quota: Json, pod: Json, demand: Mapping[str, Decimal]) -> list[Shortage]:
    """Return the keys of a quota that the pod and the other objects (`demand`) would exceed together.

    A quota with a scope that may leave the pod out is ignored.
    """
    spec = quota.get("spec") or {}
    if spec.get("scopeSelector") or set(spec.get("scopes") or ()) - {"NotTerminating"}:
        return []
    used = (quota.get("status") or {}).get("used") or {}
    shortages = []
    for key, limit in sorted((spec.get("hard") or {}).items()):
        requested = pod_usage(pod, key) + demand.get(key, 0)
        in_use = parse_quantity(used.get(key, 0))
        if requested and in_use + requested > parse_quantity(limit):
            shortages.append(Shortage(key, requested, in_use, parse_quantity(limit)))
    return shortages


def _will_end(pod: Json) -> bool:
    """Return whether a pod will free its quota by itself: it is being deleted, or runs to completion."""
    if (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}:
        return False  # it uses no quota that its end could free
    return "deletionTimestamp" in pod["metadata"] or pod["spec"].get("restartPolicy", "Always") != "Always"


def _describe(shortage: Shortage) -> str:
    requested, used, limited = map(_quantity, (shortage.requested, shortage.used, shortage.limited))
    return f"{shortage.key}: {requested} needed, {used} of {limited} used"


def _quantity(value: Decimal) -> str:
    """Format a number as a Kubernetes quantity, with a unit if that is exact: ``2Gi``, ``1.5``."""
    for unit in ("Ti", "Gi", "Mi", "G", "M"):
        factor = parse_quantity(f"1{unit}")
        if value and not value % factor:
            return f"{int(value / factor)}{unit}"
    return f"{value.normalize():f}"
