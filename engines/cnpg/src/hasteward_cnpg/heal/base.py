"""The base class of the step handlers, and their look-ups in the journal."""

from __future__ import annotations

import json
from dataclasses import dataclass

from hasteward import Act, ClusterRef, Entry, PodRef, Record, StepHandler, claims_of
from hasteward_cnpg.heal.client import ClusterClient


@dataclass(frozen=True, slots=True)
class BaseStep(StepHandler):
    """Base of the step handlers. By default a step needs no preparation and has nothing to undo."""

    client: ClusterClient


def entry_of(record: Record, kind: str) -> Entry:
    """Return the journal's entry for the first step of this kind, which must exist."""
    return next(entry for entry in record.entries if entry.act.kind == kind)


def helper_of(cluster: ClusterRef, act: Act) -> PodRef:
    """Return a reference to the helper pod whose manifest is stored in `act`."""
    body = json.loads(act.args["manifest"])
    container = str(body["spec"]["containers"][0]["name"])
    return PodRef(cluster.namespace, str(body["metadata"]["name"]), container)


def helper_claims(act: Act) -> list[str]:
    """Return the names of the PVCs mounted by the helper pod whose manifest is stored in `act`."""
    return claims_of(json.loads(act.args["manifest"]))
