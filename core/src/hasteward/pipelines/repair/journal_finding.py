"""Point out in a triage report that the cluster's fences and pauses may belong to an unfinished repair."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.report import Diagnosis, Severity, TriageReport
from hasteward.domain.suggestion import Suggestion
from hasteward.pipelines.common.journal import load_journal
from hasteward.pipelines.common.site import site_of
from hasteward.ports.context import EngineContext

_FINDING = "repair-unfinished"


def with_unfinished_repair(context: EngineContext, report: TriageReport) -> TriageReport:
    """Add a finding to the report if a repair has left its journal; otherwise return the same report.

    While the repair may have fences in place, its finding comes first and the other findings lose their
    commands: lifting a fence or a pause by hand can lose data.
    """
    if report.healthy and not report.maintenance:
        return report
    cluster = report.cluster
    try:
        journal = load_journal(context, cluster)
    except Refused as error:  # There is a journal, but it is damaged or may be another server's.
        severity = Severity.WARNING if report.healthy else Severity.CRITICAL
        finding = Diagnosis(_FINDING, severity, "a repair may be unfinished", (error.message,), error.hint)
        return _led_by(finding, report)
    except HastewardError:  # A triage must work without the privilege to read journals.
        return report
    if journal is None:
        return report
    # Any treatment that has not run to its end may still have a fence in place.
    fenced = not all(record.forward and record.over for record in journal.records)
    is_interrupted = _is_interrupted(context, report)
    summary = "a repair was interrupted" if is_interrupted else "a repair is running, or was interrupted"
    is_critical = not report.healthy
    if report.failover_off and fenced:
        summary = f"failover is off: {summary}"
        is_critical = is_critical or is_interrupted
    evidence = [f"{journal.store.kind} {journal.store.name} has the journal of run {journal.run}"]
    if journal.held:
        evidence.append(journal.held)
    if report.maintenance and fenced:
        evidence.append(f"do not change this by hand: {report.maintenance}")
    finding = Diagnosis(
        _FINDING,
        Severity.CRITICAL if is_critical else Severity.WARNING,
        summary,
        tuple(evidence),
        Suggestion("repair", cluster.flags),
    )
    if not fenced:  # only postponed acts are left, and they may wait for what the other findings name
        return replace(report, diagnoses=(*report.diagnoses, finding))
    return _led_by(finding, report)


def _led_by(finding: Diagnosis, report: TriageReport) -> TriageReport:
    """Return the report with `finding` first, and without the commands of the other findings."""
    others = (replace(diagnosis, remedy="") for diagnosis in report.diagnoses)
    return replace(report, diagnoses=(finding, *others))


def _is_interrupted(context: EngineContext, report: TriageReport) -> bool:
    """Return whether the run that has left the repair's journal is known to be dead.

    The answer is False if that cannot be read, and in Kubernetes until the dead run's Lease has expired.
    """
    try:
        return site_of(context).is_repair_interrupted(context, report.cluster)
    except HastewardError:
        return False
