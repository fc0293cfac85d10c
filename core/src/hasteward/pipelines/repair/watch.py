"""Watch the database's operator end an outage, where stepping in would only make it longer."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.capability import Capability
from hasteward.domain.events import PhaseStarted
from hasteward.domain.plan import Plan, Step
from hasteward.domain.report import TriageReport
from hasteward.pipelines.common.waiting import Wait
from hasteward.pipelines.repair.executor import RepairRun
from hasteward.ports.context import Depth

_PAUSE_SECONDS = 3.0


def watch_plan(report: TriageReport) -> Plan:
    """Return the plan of a repair that at first only watches the database's operator end the outage."""
    return Plan(
        f"repair {report.cluster.namespace}/{report.cluster.name}",
        (Step("watch the operator's recovery"), Step("if it gets stuck, take over with a new plan")),
        notes=(report.recovering,),
    )


def watch_recovery(run: RepairRun, report: TriageReport) -> TriageReport:
    """Repeat the triage while the database's operator recovers the cluster, and return the last report.

    This ends when the recovery is over, needs help, or outlasts ``--heal-timeout``. Nothing is changed, and
    no Lease is held.
    """
    context = run.context
    triage = run.engine.require(Capability.TRIAGE).triage
    if report.recovering:
        context.reporter.emit(PhaseStarted("triage", f"watching: {report.recovering}"))
    wait = Wait(context, "triage", "the operator to end the outage")
    while report.recovering and wait.waited < context.tuning.heal_seconds:
        wait.sleep(_PAUSE_SECONDS, report.recovering)
        # A plain triage, because the helper pods of a deep one would hold volumes that the operator needs.
        report = triage(context=replace(context, depth=Depth.PLAIN), cluster=run.cluster)
        if not report.recovering and not report.healthy:
            # The operator seems to be stuck: get the deep report that a repair needs.
            report = triage(context=context, cluster=run.cluster)
    return report
