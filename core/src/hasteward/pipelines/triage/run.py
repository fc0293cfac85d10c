"""Triage a cluster with its engine."""

from __future__ import annotations

from collections.abc import Callable

from hasteward.domain.capability import Capability
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import PhaseStarted
from hasteward.domain.report import Authority, TriageReport
from hasteward.pipelines.common.waiting import Wait
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext

#: seconds that a server may need to answer after it was started
_STARTING_SECONDS = 60.0
_PAUSE_SECONDS = 2.0


def triage_once(engine: Engine, context: EngineContext, cluster: ClusterRef) -> TriageReport:
    """Let the engine examine the cluster once, and return its report. Nothing is changed."""
    spec = engine.require(Capability.TRIAGE)
    context.reporter.emit(PhaseStarted("triage", f"reading {cluster}"))
    return spec.triage(context=context, cluster=cluster)


def triage_after_start(
    engine: Engine,
    context: EngineContext,
    cluster: ClusterRef,
    enough: Callable[[TriageReport], bool] = lambda _report: False,
) -> TriageReport:
    """Triage a cluster whose servers were just started, and may not answer yet.

    The triage is repeated for up to a minute while it cannot tell which member has the latest data. It ends
    early if `enough` says that the caller can go on with the report, or if waiting cannot help because a
    member's files do not show how recent its data is (`illegible`).
    """
    wait = Wait(context, "triage", "servers that may still be starting")
    report = triage_once(engine, context, cluster)
    while report.authority is Authority.UNDETERMINABLE and wait.waited < _STARTING_SECONDS:
        if report.illegible or enough(report):
            break
        wait.sleep(_PAUSE_SECONDS, report.authority_reason)
        report = triage_once(engine, context, cluster)
    return report
