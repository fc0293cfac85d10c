"""Gather the facts about what dead runs have left on a cluster, for ``get status`` and for the operator."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import HastewardError
from hasteward.domain.suggestion import Suggestion
from hasteward.pipelines.common.journal import load_journal
from hasteward.pipelines.common.site import site_of
from hasteward.ports.context import EngineContext
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import CONFIG_MAPS, LEASES, Kubernetes
from hasteward_kubernetes.interrupted_runs import OpenRepair, abandoned_scratch, open_repair
from hasteward_monitoring.scheduling.attention import REPAIR
from hasteward_monitoring.scheduling.evidence import AbandonedScratch, Fact, InterruptedRepair, Obstacle

#: the operator's annotations, for roles that may read neither journals nor Leases
_REPAIR_ANNOTATION = "interrupted-repair"
_SCRATCH_ANNOTATION = "abandoned-scratch"


@dataclass(frozen=True, slots=True)
class DeadRuns:
    """What interrupted runs have left on a cluster.

    `repair` is the run id of an interrupted repair, and `held` the reason why its fence has to stay.
    `scratch` are the names of the scratch clusters whose runs are dead.
    """

    repair: str = ""
    held: str = ""
    scratch: tuple[str, ...] = ()

    @classmethod
    def of(cls, repair: OpenRepair | None, scratch: tuple[str, ...]) -> DeadRuns:
        """Combine an open repair and abandoned scratch clusters. A repair that is still running is left
        out.
        """
        if repair is None or not repair.is_interrupted:
            return cls(scratch=scratch)
        return cls(repair.journal.run, repair.journal.held, scratch)

    @classmethod
    def published(cls, cluster: FoundCluster) -> DeadRuns:
        """Read the leftovers from the annotations that hasteward's operator has put on the cluster.

        This serves roles that may not read journals and Leases. A repair is annotated as ``RUN-ID [why its
        fence has to stay]``.
        """
        run, _, held = cluster.annotation(_REPAIR_ANNOTATION).partition(" ")
        return cls(run, held, tuple(cluster.annotation(_SCRATCH_ANNOTATION).split()))

    @property
    def annotations(self) -> dict[str, str | None]:
        """The annotations with which the operator publishes these leftovers; None removes an annotation."""
        repair = f"{self.repair} {self.held}".strip()
        return {_REPAIR_ANNOTATION: repair or None, _SCRATCH_ANNOTATION: " ".join(self.scratch) or None}

    def facts(self, cluster: FoundCluster, flags: str) -> list[Fact]:
        """Return a fact for the interrupted repair, and for each scratch cluster that still exists.

        `flags` select the cluster in a suggested command.
        """
        facts: list[Fact] = []
        if self.repair:
            facts.append(InterruptedRepair(self.repair, flags, cluster.failover_off, self.held))
        facts += [AbandonedScratch(name, flags) for name in self.scratch if name in cluster.scratch_clusters]
        return facts


def has_traces(cluster: FoundCluster) -> bool:
    """Return whether the cluster's object suggests that a run is working on it, or has died doing so.

    The signs are a paused operator, scratch clusters, or annotated leftovers. The test needs no API call, and
    shows whether the cluster's journal and Leases are worth reading.
    """
    return cluster.failover_off or bool(cluster.scratch_clusters) or DeadRuns.published(cluster) != DeadRuns()


def host_repair_facts(context: EngineContext, cluster: ClusterRef, flags: str) -> list[Fact]:
    """Return the interrupted repair of a cluster on a host, or why one cannot be ruled out."""
    try:
        journal = load_journal(context, cluster)
        if journal is None or not site_of(context).is_repair_interrupted(context, cluster):
            return []
    except HastewardError as error:
        summary = "repair may be unfinished"
        return [Obstacle(REPAIR, "repair.unread", summary, error.message, error.hint, unread=True)]
    return [InterruptedRepair(journal.run, flags, held=journal.held)]


def leftover_facts(api: Kubernetes, cluster: FoundCluster, flags: str, now: datetime) -> list[Fact]:
    """Return the cluster's interrupted repair and abandoned scratch clusters, from its journal and Leases.

    If these cannot be read, the annotations of hasteward's operator are used. If that does not manage the
    cluster either, and failover is off, report that an interrupted repair cannot be ruled out. `flags` select
    the cluster in suggested commands.
    """
    dead_runs = DeadRuns.published(cluster)
    namespace = cluster.cluster.namespace
    why_unread = "this role may not read ConfigMaps and Leases"
    try:
        if api.may("get", LEASES, namespace):
            dead_runs = replace(dead_runs, scratch=abandoned_scratch(api, cluster, now))
            if api.may("get", CONFIG_MAPS, namespace):
                repair = open_repair(api, cluster.cluster, now)
                return DeadRuns.of(repair, dead_runs.scratch).facts(cluster, flags)
    except HastewardError as error:
        why_unread = error.message
    facts = dead_runs.facts(cluster, flags)
    is_watched = cluster.annotation("managed") == "true"
    if cluster.failover_off and not (dead_runs.repair or is_watched):
        text = f"cannot tell whether an interrupted repair has paused the database's operator: {why_unread}"
        command = Suggestion("triage", flags)
        facts.append(Obstacle(REPAIR, "repair.unread", "failover is off", text, command, unread=True))
    return facts
