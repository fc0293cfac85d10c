"""Check before a repair's first change that Kubernetes would admit the objects which its plan creates."""

from __future__ import annotations

import json

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.repair import MANIFEST, RepairPlan
from hasteward.kit.kubernetes.admission import can_be_tried, try_creating
from hasteward.ports.context import EngineContext


def require_admission(context: EngineContext, cluster: ClusterRef, plan: RepairPlan) -> None:
    """Raise Refused if a quota or a policy would not admit a pod or a PVC that the plan creates.

    Each object is tried in a dry run, so that the repair is refused before its first change, not halfway.
    """
    for text in _kubernetes_manifests(plan):
        try:
            body = json.loads(text)
        except ValueError:  # The engine means something else by this argument's name.
            continue
        if can_be_tried(body):
            try_creating(context, cluster.namespace, body)


def _kubernetes_manifests(plan: RepairPlan) -> list[str]:
    """Return the JSON of each pod and PVC that the plan creates, without duplicates.

    An act has such JSON in an argument called ``manifest``, or ``manifest NAME`` if it has several.
    """
    manifests = []
    for treatment in plan.treatments:
        for act in treatment.acts:
            manifests += [value for name, value in act.args.items() if name.partition(" ")[0] == MANIFEST]
    return list(dict.fromkeys(manifests))
