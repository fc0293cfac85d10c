"""Tells whoever triages a cluster that its fences and pauses may be those of an unfinished repair."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.errors import HastewardError
from hasteward.domain.report import Diagnosis, Severity, TriageReport
from hasteward.kit.interrupted import open_repair
from hasteward.kit.journal import journal_name, unfinished
from hasteward.ports.context import EngineContext


def with_unfinished_repair(context: EngineContext, report: TriageReport) -> TriageReport:
    """The report with a first finding if a repair has left its journal; as it is if that cannot be read.

    The other findings then name no command: lifting a fence or a pause of the repair by hand can lose data.
    """
    if report.healthy and not report.maintenance:
        return report
    cluster = report.cluster
    try:
        journal = unfinished(context, cluster)
    except HastewardError:  # triage does not need the right to read it
        return report
    if journal is None:
        return report
    fenced = not all(record.forward and record.over for record in journal.records)
    is_interrupted = _is_interrupted(context, report)
    summary = "a repair was interrupted" if is_interrupted else "a repair is running, or was interrupted"
    is_critical = not report.healthy
    if report.failover_off and fenced:
        summary = f"failover is off: {summary}"
        is_critical = is_critical or is_interrupted
    evidence = [f"ConfigMap {journal_name(cluster)} has the journal of run {journal.run}"]
    if journal.held:
        evidence.append(journal.held)
    if report.maintenance and fenced:
        evidence.append(f"do not change this by hand: {report.maintenance}")
    finding = Diagnosis(
        "repair-unfinished",
        Severity.CRITICAL if is_critical else Severity.WARNING,
        summary,
        tuple(evidence),
        f"hasteward repair {cluster.flags}",
    )
    if not fenced:  # only postponed acts are left, and they may wait for what the other findings name
        return replace(report, diagnoses=(*report.diagnoses, finding))
    others = (replace(diagnosis, remedy="") for diagnosis in report.diagnoses)
    return replace(report, diagnoses=(finding, *others))


def _is_interrupted(context: EngineContext, report: TriageReport) -> bool:
    """Whether the run is known to be dead. Its Lease stays valid for up to a minute after a kill."""
    try:
        repair = open_repair(context.kubernetes, report.cluster, context.clock.now())
    except HastewardError:
        return False
    return repair is not None and repair.is_interrupted
