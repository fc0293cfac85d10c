"""Lifts a fence that the repair did not set. Only a confirmed plan does that, and never a rollback."""

from __future__ import annotations

import json

from hasteward import Act, EngineContext, Json, Memo, Record
from hasteward_cnpg.facts.objects import parse_cluster
from hasteward_cnpg.heal.base import BaseStep
from hasteward_cnpg.heal.client import ClusterClient
from hasteward_cnpg.heal.cluster_updates import update_cluster
from hasteward_cnpg.resources import FENCED_INSTANCES


def lift_fence(context: EngineContext, client: ClusterClient, member: str) -> None:
    """Lift the fence of one member, whoever set it. ``*`` is replaced by the names of the others."""

    def change(body: Json) -> Json | None:
        facts = parse_cluster(body)
        if not facts.is_fenced(member):
            return None
        fenced = set(facts.fenced) | {name for name in facts.instance_names if facts.is_fenced(name)}
        remaining = fenced - {"*", member}
        value = json.dumps(sorted(remaining)) if remaining else None
        return {"metadata": {"annotations": {FENCED_INSTANCES: value}}}

    update_cluster(context, client, change)


class Unfence(BaseStep):
    """Lets a member start once the data that was fenced has been replaced."""

    def do(self, context: EngineContext, act: Act, record: Record, memo: Memo) -> None:
        """Lift the member's fence, whoever set it, and keep the fences of the other members."""
        del record, memo
        lift_fence(context, self.client, act.member)
