"""The real operator with a stub engine whose triage makes one API request.

usage: operator.py KUBECONFIG NAMESPACE RUNS HEALTH-PORT METRICS-PORT
"""

from __future__ import annotations

import os
import signal
import sys
import threading
from pathlib import Path

from hasteward.app.run import run
from hasteward.app.world import World
from hasteward.domain.capability import Capability, EngineInfo, Right, Supported, Unsupported
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.reading import Reading
from hasteward.domain.report import Assessment, Authority, Health, TriageReport
from hasteward.hookspecs import hookimpl
from hasteward.ports.context import EngineContext
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.request import Access
from hasteward_kit.contract import EngineSpec
from hasteward_kubernetes.discovery import list_clusters
from hasteward_operator.runners.job_body import JobSettings
from hasteward_operator.serve import ServeRequest
from hasteward_testing.entry import FakeEntryPoint
from hasteward_testing.toy.engine import BOXES


class Crowd(EngineSpec):
    """An engine whose databases all have one healthy member."""

    @hookimpl
    def info(self) -> EngineInfo:
        """Describe the engine. It declares restore tests only to get them scheduled: no Job really runs."""
        supported = (Capability.DISCOVER, Capability.TRIAGE, Capability.DRILL)
        return EngineInfo(
            name="crowd",
            title="one of many",
            capabilities={
                capability: Supported() if capability in supported else Unsupported("nobody asks for it")
                for capability in Capability
            },
            rights={Capability.TRIAGE: (Right("get", BOXES.group, BOXES.plural),)},
        )

    @hookimpl
    def discover(self, context: EngineContext, namespace: str) -> Reading[tuple[FoundCluster, ...]]:
        """List one cluster for each Box."""
        return list_clusters(context, BOXES, namespace, lambda body: FoundCluster.of("crowd", BOXES, body))

    @hookimpl
    def triage(self, context: EngineContext, cluster: ClusterRef) -> TriageReport:
        """Report healthy after one API request."""
        context.kubernetes.get(BOXES, cluster.namespace, cluster.name)
        member = Assessment(f"{cluster.name}-1", "primary", Health.HEALTHY, ("it is there",))
        return TriageReport(cluster, Authority.PROVABLE, "there is one", (member,), ())


def _end_with_parent() -> None:
    """Exit when stdin closes, which means that the parent is gone."""
    sys.stdin.read()
    os._exit(1)


def main(kubeconfig: str, namespace: str, runs: str, health: str, metrics: str) -> None:
    """Run the operator until SIGTERM arrives or the parent process exits."""
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    threading.Thread(target=_end_with_parent, daemon=True).start()
    request = ServeRequest(
        JobSettings(namespace, "hasteward:1"),
        Access(Path(kubeconfig)),
        runs=int(runs),
        health=int(health),
        metrics=int(metrics),
    )
    run(request, world=World(entry_points=lambda: [FakeEntryPoint("crowd", Crowd())])).result()


if __name__ == "__main__":
    main(*sys.argv[1:])
