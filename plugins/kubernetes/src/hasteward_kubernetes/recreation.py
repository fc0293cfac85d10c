"""Delete a member's pod only if its StatefulSet creates it again."""

from __future__ import annotations

import contextlib
from collections.abc import Collection

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.suggestion import Suggestion, kubectl
from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import PODS, STATEFUL_SETS, ApiNotFound, Json
from hasteward_kubernetes.domain.recreation import NotRecreated, why_not_recreated

#: A pod becomes ready some probes after its server, which an earlier step may just have started.
_READY_SECONDS = 30.0


def delete_pod(
    context: EngineContext, cluster: ClusterRef, name: str, uid: str, *, grace: int | None = None
) -> None:
    """Delete a member's pod so that its StatefulSet recreates it. Raises Refused if it would not.

    Nothing happens unless the pod has this `uid`, so a replacement is never deleted. `grace` is the grace
    period in seconds. Name the pod in the act's `RECREATED` argument too, to have the plan checked.
    """
    if not uid or _uid_of(context, cluster, name) != uid:
        return
    require_recreation(context, cluster, name)
    if _uid_of(context, cluster, name) != uid:
        return
    context.check_lease()
    with contextlib.suppress(ApiNotFound):
        context.kubernetes.delete(PODS, cluster.namespace, name, grace=grace)


def require_recreation(
    context: EngineContext,
    cluster: ClusterRef,
    name: str,
    *,
    repaired: Collection[str] = (),
    seconds: float = _READY_SECONDS,
) -> None:
    """Raise Refused if the pod `name` exists, and its StatefulSet would not recreate it.

    The pods in `repaired` count as ready. Other pods before it get `seconds` to become so. Call this
    before an irreversible step that only a later `delete_pod` completes.
    """
    wait = Wait(context, "heal", f"the pods before {name} to be ready")
    while obstacle := _read_obstacle(context, cluster.namespace, name, repaired):
        if not obstacle.awaited or wait.waited >= seconds:
            look = kubectl(f"get statefulsets,pods -n {cluster.namespace}")
            raise Refused(
                f"pod {name} is not deleted, because nothing would recreate it: {obstacle.reason}",
                hint=Suggestion("triage", cluster.flags) if obstacle.awaited else look,
                code="plan.not_recreated",
            )
        wait.sleep(1, obstacle.reason)


def _read_obstacle(
    context: EngineContext, namespace: str, name: str, repaired: Collection[str]
) -> NotRecreated | None:
    pods = _by_name(context.kubernetes.list(PODS, namespace))
    if name not in pods or "deletionTimestamp" in pods[name]["metadata"]:
        return None  # a deletion changes nothing any more
    stateful_set = _by_name(context.kubernetes.list(STATEFUL_SETS, namespace)).get(name.rpartition("-")[0])
    return why_not_recreated(stateful_set, pods, name, context.clock.now(), repaired=repaired)


def _by_name(bodies: list[Json]) -> dict[str, Json]:
    return {body["metadata"]["name"]: body for body in bodies}


def _uid_of(context: EngineContext, cluster: ClusterRef, name: str) -> str:
    try:
        return str(context.kubernetes.get(PODS, cluster.namespace, name)["metadata"].get("uid", ""))
    except ApiNotFound:
        return ""
