"""Commands and checks for repairs of the in-memory cluster of `heal_kit`."""

from __future__ import annotations

import re
from typing import Any

from made_engines import made_engine

from hasteward import testing
from hasteward.domain.repair import RepairRequest
from hasteward.pipelines.repair.run import RepairResult
from hasteward.ports.kubernetes import CONFIG_MAPS, LEASES, Json
from hasteward_cnpg.plugin import plugin
from hasteward_cnpg.resources import CLUSTERS

from tests.engines.cnpg.support.heal_kit import WithADump

ENGINE = made_engine(plugin.info(), WithADump(), frozenset({"triage", "plan", "plan_stop", "heal", "dump"}))
REPAIR = "hasteward repair -e cnpg -c pg -n db"


def repair(world: testing.World, **request: Any) -> RepairResult:
    return world.repair(ENGINE, RepairRequest(escrow=False, **request))


def touched(world: testing.World) -> list[str]:
    """The API writes, apart from the Lease, the journal, triage's helper pods and trial pods."""
    ours = (LEASES.plural, CONFIG_MAPS.plural)
    return [
        write
        for write in world.kubernetes.writes
        if write.split()[1] not in ours and not re.search(" pods hasteward-0|hasteward-pg|-trial$", write)
    ]


def annotate(world: testing.World, name: str, value: str) -> None:
    body: Json = world.kubernetes.objects[CLUSTERS.title, "db", "pg"]
    annotations = body["metadata"].get("annotations", {}) | {name: value}
    world.kubernetes.add(CLUSTERS, body | {"metadata": body["metadata"] | {"annotations": annotations}})
