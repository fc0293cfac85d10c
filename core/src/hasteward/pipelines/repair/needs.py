"""Try what a plan needs before its first change."""

from __future__ import annotations

import json

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.repair import MANIFEST, RepairPlan
from hasteward.kit.admission import can_be_tried, try_creating
from hasteward.ports.context import EngineContext


def try_needs(context: EngineContext, cluster: ClusterRef, plan: RepairPlan) -> None:
    """Raise Refused if a quota or a policy would not admit a pod or a claim that an act creates."""
    manifests = dict.fromkeys(
        value
        for treatment in plan.treatments
        for act in treatment.acts
        for name, value in act.args.items()
        if name.partition(" ")[0] == MANIFEST
    )
    for text in manifests:
        try:
            body = json.loads(text)
        except ValueError:  # the engine means something else by this name
            continue
        if can_be_tried(body):
            try_creating(context, cluster.namespace, body)
