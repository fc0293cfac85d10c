"""Compare a namespace's ResourceQuotas with objects that an operator will create for a run.

``dryRun=All`` cannot answer this: it tries one object at a time, and only objects that we may create.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PODS, Json, Resource
from hasteward_kubernetes.domain.quota import SmallQuota, quotas_without_room

QUOTAS = Resource("", "v1", "resourcequotas")


def small_quotas(
    context: EngineContext, namespace: str, *, pod: Json, claims: Sequence[Json], counts: Mapping[str, int]
) -> list[SmallQuota]:
    """Return the quotas that have no room for a pod and PVCs with these specs, and for other objects.

    `counts` has the number of the other objects by resource, such as ``services`` or ``jobs.batch``. Quotas
    with a scope that may leave the pod out are ignored. Raises ApiForbidden without the permission to list
    quotas.
    """
    quotas = context.kubernetes.list(QUOTAS, namespace)
    if not quotas_without_room(quotas, pod=pod, claims=claims, counts=counts):
        return []
    ending = [other["spec"] for other in context.kubernetes.list(PODS, namespace) if _will_end(other)]
    return quotas_without_room(quotas, pod=pod, claims=claims, counts=counts, ending=ending)


def _will_end(pod: Json) -> bool:
    """Return whether a pod will free its quota by itself: it is being deleted, or runs to completion."""
    if (pod.get("status") or {}).get("phase") in {"Succeeded", "Failed"}:
        return False  # it uses no quota that its end could free
    return "deletionTimestamp" in pod["metadata"] or pod["spec"].get("restartPolicy", "Always") != "Always"
