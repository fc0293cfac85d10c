"""Check before a repair's first change that Kubernetes would run the objects which its plan creates."""

from __future__ import annotations

import json

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.repair import MANIFEST, RECREATED, RepairPlan
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import Json
from hasteward_kubernetes.admission import can_be_tried
from hasteward_kubernetes.recreation import require_recreation
from hasteward_kubernetes.trial_pods import require_helpers


def require_admission(context: EngineContext, cluster: ClusterRef, plan: RepairPlan) -> None:
    """Raise Refused if a pod or a PVC that the plan creates would not be admitted, or a pod would not start.

    The same holds if a pod that it deletes would not be recreated. So the repair is refused before its first
    change, not halfway.
    """
    repaired: list[str] = []
    for treatment in plan.treatments:
        for act in treatment.acts:
            if RECREATED in act.args:
                require_recreation(context, cluster, act.args[RECREATED], repaired=repaired, seconds=0)
        repaired.append(treatment.target.member)
    require_helpers(context, cluster.namespace, _kubernetes_manifests(plan))


def _kubernetes_manifests(plan: RepairPlan) -> list[Json]:
    """Return each pod and PVC that the plan creates, without duplicates.

    An act has their JSON in an argument called ``manifest``, or ``manifest NAME`` if it has several.
    """
    texts = []
    for treatment in plan.treatments:
        for act in treatment.acts:
            texts += [value for name, value in act.args.items() if name.partition(" ")[0] == MANIFEST]
    manifests = []
    for text in dict.fromkeys(texts):
        try:
            body = json.loads(text)
        except ValueError:  # The engine means something else by this argument's name.
            continue
        if can_be_tried(body):
            manifests.append(body)
    return manifests
