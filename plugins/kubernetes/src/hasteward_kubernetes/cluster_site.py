"""Kubernetes behind the port `Site`. A backup needs only the lock, so the rest is imported late."""

from __future__ import annotations

from contextlib import contextmanager
from typing import TYPE_CHECKING

from hasteward_kubernetes.lease import hold_lease

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from hasteward.domain.cluster import ClusterRef
    from hasteward.domain.repair import RepairPlan
    from hasteward.ports.context import EngineContext
    from hasteward.ports.kubernetes import PodRef
    from hasteward.ports.site import JournalStore, PodHoldup


class KubernetesSite:
    """Implements `hasteward.ports.site.Site`."""

    @contextmanager
    def lock(self, context: EngineContext, cluster: ClusterRef) -> Iterator[Callable[[], None]]:
        """Hold the cluster's Lease."""
        with hold_lease(context, cluster) as lease:
            yield lease.check

    def journal(self, context: EngineContext, cluster: ClusterRef) -> JournalStore:
        """Return the journal's ConfigMap."""
        from hasteward_kubernetes.journal import ConfigMapStore

        del context
        return ConfigMapStore(cluster)

    def is_repair_interrupted(self, context: EngineContext, cluster: ClusterRef) -> bool:
        """Return whether none of the journal's runs holds the Lease, which outlasts a kill by a minute."""
        from hasteward_kubernetes.interrupted_runs import open_repair

        repair = open_repair(context.kubernetes, cluster, context.clock.now())
        return repair is not None and repair.is_interrupted

    def require_admission(self, context: EngineContext, cluster: ClusterRef, plan: RepairPlan) -> None:
        """Raise Refused if Kubernetes would not run the objects that the plan creates."""
        from hasteward_kubernetes.plan_admission import require_admission

        require_admission(context, cluster, plan)

    def abandoned_helpers(self, context: EngineContext, cluster: ClusterRef) -> list[str]:
        """Return the names of the helper pods that dead runs have left."""
        from hasteward_kubernetes.helper_pods import abandoned_helpers

        return abandoned_helpers(context, cluster)

    def end_helper(self, context: EngineContext, cluster: ClusterRef, name: str) -> None:
        """Delete a helper pod."""
        from hasteward_kubernetes.helper_pods import end_helper

        end_helper(context, cluster.namespace, name)

    def holdup(self, context: EngineContext, pod: PodRef) -> PodHoldup | None:
        """Return the known cause that keeps a pod from starting."""
        from hasteward_kubernetes.workload import lasting_holdup

        return lasting_holdup(context, pod)
