"""Tells whoever triages a cluster that its fences and pauses may be those of an unfinished repair."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.errors import HastewardError
from hasteward.domain.report import Diagnosis, Severity, TriageReport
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
    # an undo brings back no cluster that was down before
    verbs = ("repair",) if journal.point_of_no_return or not report.primaries else ("undo", "repair")
    found = Diagnosis(
        "repair-unfinished",
        Severity.WARNING if report.healthy else Severity.CRITICAL,
        "a repair is running, or was interrupted",
        (
            f"ConfigMap {journal_name(cluster)} has the journal of run {journal.run}",
            *([f"do not change this by hand: {report.maintenance}"] if report.maintenance and fenced else []),
        ),
        "\n".join(f"hasteward {verb} {cluster.flags}" for verb in verbs),
    )
    if not fenced:  # only postponed acts are left, and they may wait for what the other findings name
        return replace(report, diagnoses=(*report.diagnoses, found))
    return replace(report, diagnoses=(found, *(replace(one, remedy="") for one in report.diagnoses)))
