"""Keeps the clients of the secondary Service away from members that do not serve.

That Service has no selector: the operator lists its endpoints, and stops doing so while it is suspended. The
address of a deleted pod would get its share of the connections until the repair ends. The resumed operator
writes the whole list anew, so nothing has to be undone.
"""

from __future__ import annotations

import contextlib

from hasteward import ApiConflict, ApiForbidden, ApiNotFound, EngineContext, Known, Unread, Warned
from hasteward_galera.analyse.components import server_of
from hasteward_galera.evidence import Evidence, MemberEvidence
from hasteward_galera.facts.objects import mapping
from hasteward_galera.heal.client import ClusterClient
from hasteward_galera.resources import ENDPOINT_SLICES


def update_secondaries(
    context: EngineContext, client: ClusterClient, evidence: Evidence, *, leaving: str = ""
) -> None:
    """Mark each listed endpoint as ready or not, in place of the suspended operator.

    `leaving` is a member whose pod is about to be deleted. If its endpoint has to stay, that is reported.
    """
    if not evidence.cluster.suspended:
        return
    namespace, name = client.cluster.namespace, f"{client.cluster.name}-secondary"
    kubernetes = context.kubernetes
    if not all(kubernetes.may(verb, ENDPOINT_SLICES, namespace) for verb in ("get", "patch")):
        if leaving:
            text = (
                f"Service {name} may lead to the stopped {leaving} until the repair ends: this run may not"
                " get and patch EndpointSlices"
            )
            context.reporter.emit(Warned("heal.failover_off", text))
        return
    # After a conflict, the operator is at work on the list.
    with contextlib.suppress(ApiConflict, ApiForbidden, ApiNotFound):
        body = kubernetes.get(ENDPOINT_SLICES, namespace, name)
        listed = body.get("endpoints") or []
        endpoints = []
        for endpoint in listed:
            target, conditions = mapping(endpoint.get("targetRef")), mapping(endpoint.get("conditions"))
            member = evidence.member(str(target.get("name")))
            if member is None or isinstance(member.pod, Unread):
                endpoints.append(endpoint)
                continue
            was_ready = bool(conditions.get("ready"))
            is_ready = member.name != leaving and _serves(member, target.get("uid"), was_ready=was_ready)
            endpoints.append(endpoint | {"conditions": {**conditions, "ready": is_ready}})
        if endpoints != listed:
            version = body["metadata"].get("resourceVersion")
            context.check_lease()
            patch = {"metadata": {"resourceVersion": version}, "endpoints": endpoints}
            kubernetes.patch(ENDPOINT_SLICES, namespace, name, patch)


def _serves(member: MemberEvidence, uid: object, *, was_ready: bool) -> bool:
    """Tell whether the pod with this UID still exists and serves. A donor stays, for it may be the last."""
    if not isinstance(member.pod, Known) or member.pod.value.uid != uid or not member.pod.value.alive:
        return False
    server = server_of(member)
    still_serves = server is not None and server.primary and server.ready
    return member.pod.value.ready or (still_serves and was_ready)
