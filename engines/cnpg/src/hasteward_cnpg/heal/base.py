"""The base of the steps, and what they look up in the journal."""

from __future__ import annotations

import json
from dataclasses import dataclass

from hasteward import Act, ClusterRef, Entry, PodRef, Record, StepHandler
from hasteward_cnpg.heal.client import ClusterClient


@dataclass(frozen=True, slots=True)
class Step(StepHandler):
    """A step that needs no preparation and has no undo, unless it says otherwise."""

    client: ClusterClient


def entry_of(record: Record, kind: str) -> Entry:
    """The first step of this kind."""
    return next(entry for entry in record.entries if entry.act.kind == kind)


def helper_of(cluster: ClusterRef, act: Act) -> PodRef:
    """The helper pod that the act starts."""
    body = json.loads(act.args["manifest"])
    container = str(body["spec"]["containers"][0]["name"])
    return PodRef(cluster.namespace, str(body["metadata"]["name"]), container)


def claims_of(act: Act) -> list[str]:
    """The claims of the helper pod that the act starts."""
    volumes = json.loads(act.args["manifest"])["spec"]["volumes"]
    return [
        volume["persistentVolumeClaim"]["claimName"]
        for volume in volumes
        if "persistentVolumeClaim" in volume
    ]
