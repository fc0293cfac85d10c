"""From 1.31 on, a replica that reports a divergence stays fenced until its data PVC is replaced."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

from hasteward_lab.api.resources import CLUSTERS
from hasteward_lab.postgres.instance.fencing import ANNOTATION, fenced_names, is_fenced
from hasteward_lab.postgres.operator.status import micro, set_condition
from hasteward_lab.postgres.operator.view import Object, View, name_of

if TYPE_CHECKING:
    from hasteward_lab.postgres.operator.desk import Desk
    from hasteward_lab.postgres.operator.poll import Report

FIELD = "divergedInstances"
_SOON = 1.0


def record(desk: Desk, view: View, reports: list[Report]) -> View:
    """Record in the status the divergences that unfenced instances report, and return the updated view.

    The entry of a parked replica (see `contain`) stays even if the replica no longer reports a divergence.
    """
    entries = dict(view.status.get(FIELD, {}))
    for report in reports:
        if report.said is None or is_fenced(view.cluster, report.name):
            continue
        divergence = report.said.get("divergence")
        parked = entries.get(report.name, {}).get("parked")
        if divergence:
            entries.setdefault(report.name, {**divergence, "detectedAt": micro()})
        elif report.primary or not (parked or report.unavailable):
            entries.pop(report.name, None)
    return _write(desk, view, entries)


def contain(desk: Desk, view: View) -> float | None:
    """Take one step to isolate a diverged replica. Return the requeue delay, or None if none is needed.

    The replica is first marked as parked, with the UID of its data PVC, and then fenced. Once the PVC has
    been replaced, the replica is unfenced, and then its entry is removed. A primary is never parked.
    """
    entries = dict(view.status.get(FIELD, {}))
    pvc_uids = {name_of(claim): claim["metadata"]["uid"] for claim in view.claims}
    fenced = fenced_names(view.cluster)
    for name, entry in entries.items():
        replaced = pvc_uids[name] != entry.get("pvcUID") if name in pvc_uids else view.pod(name) is None
        if entry.get("parked") and replaced:
            if name in fenced:
                _set_fences(desk, view, fenced - {name})
            else:
                del entries[name]
                _write(desk, view, entries)
            return _SOON
        primaries = {view.status.get("currentPrimary"), view.status.get("targetPrimary")}
        if name not in pvc_uids or name in primaries:
            continue
        if not entry.get("parked"):
            _write(desk, view, entries | {name: {**entry, "parked": True, "pvcUID": pvc_uids[name]}})
            return _SOON
        if not is_fenced(view.cluster, name):
            _set_fences(desk, view, fenced | {name})
            desk.event(view.cluster, "ReplicaDiverged", f"Fenced instance {name}", "Warning")
            return _SOON
    return None


def _write(desk: Desk, view: View, entries: Object) -> View:
    """Write the diverged instances and the ReplicasHealthy condition to the status."""

    def change(status: Object) -> None:
        if entries:
            status[FIELD] = entries
            set_condition(status, "ReplicasHealthy", "False", "ReplicasDiverged", ", ".join(sorted(entries)))
        else:
            status.pop(FIELD, None)
            set_condition(status, "ReplicasHealthy", "True", "AllReplicasHealthy", "No replica has diverged")

    return desk.write_status(view, change)


def _set_fences(desk: Desk, view: View, names: frozenset[str]) -> None:
    def change(cluster: Object) -> None:
        annotations = cluster["metadata"].setdefault("annotations", {})
        annotations[ANNOTATION] = json.dumps(sorted(names))
        if not names:
            del annotations[ANNOTATION]

    desk.change(CLUSTERS, view.cluster, change)
