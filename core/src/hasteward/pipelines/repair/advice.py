"""What core adds to an engine's report for a person: an unfinished repair, or the choices."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.capability import Capability
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Diagnosis, Severity, TriageReport
from hasteward.pipelines.repair.decision import Refusal
from hasteward.pipelines.repair.feasible import feasible
from hasteward.pipelines.repair.gates import decide
from hasteward.pipelines.repair.unfinished import with_unfinished_repair
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext

#: the id of the finding that names a person's choices
CHOICE_FINDING = "repair-choice"


def advised(engine: Engine, context: EngineContext, report: TriageReport) -> TriageReport:
    """The report as a person gets it."""
    unfinished = with_unfinished_repair(context, report)
    return _with_choices(engine, context, report) if unfinished is report else unfinished


def _with_choices(engine: Engine, context: EngineContext, report: TriageReport) -> TriageReport:
    """Where a person must decide, one finding names all choices. No other names a repair then: it would take
    a side without saying so.
    """
    refusal = decide(report, RepairRequest())
    if not isinstance(refusal, Refusal) or not engine.supports(Capability.HEAL):
        return report
    refusal = feasible(engine, context, report, refusal)
    if not refusal.choices:
        return report
    found = Diagnosis(
        CHOICE_FINDING, Severity.CRITICAL, "only you can decide whose data stays", (), refusal.hint
    )
    return replace(report, diagnoses=(*map(_without_repair, report.diagnoses), found))


def _without_repair(found: Diagnosis) -> Diagnosis:
    return replace(found, remedy="") if "hasteward repair " in found.remedy else found
