"""The evidence of a healthy cluster, which decision tests modify one field at a time."""

from __future__ import annotations

from hasteward_cnpg.evidence.cluster import ClusterFacts, ContainerState, Fork, PodFacts, ServerFacts
from hasteward_cnpg.evidence.lsn import Lsn

UP = PodFacts(
    "Running", terminating=False, container=ContainerState.RUNNING, reason="", ready=True, restarts=0
)


def cluster_of(*names: str) -> ClusterFacts:
    """The facts of a cluster whose primary is the first name."""
    return ClusterFacts(
        instances=len(names),
        instance_names=names,
        current_primary=names[0],
        target_primary=names[0],
        phase="Cluster in healthy state",
        fenced=frozenset(),
        fence_note="",
        hibernated=False,
    )


def primary_at(current: Lsn, *ancestors: Fork) -> ServerFacts:
    """A primary on the timeline that follows its `ancestors`."""
    timeline = len(ancestors) + 1
    return ServerFacts(
        version="17.4",
        version_number=170004,
        system_id="7",
        in_recovery=False,
        timeline=timeline,
        checkpoint_timeline=timeline,
        current=current,
        received=None,
        replayed=None,
        last_replay="",
        receiver=None,
        standbys=(),
        slots=(),
        databases=(),
        ancestors=ancestors,
    )
