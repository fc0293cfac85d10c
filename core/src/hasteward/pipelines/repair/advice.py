"""What core adds to an engine's report for a person: an unfinished repair, or the choices."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.capability import Capability
from hasteward.domain.repair import RepairRequest
from hasteward.domain.report import Diagnosis, Severity, TriageReport
from hasteward.domain.suggestion import names_command
from hasteward.pipelines.repair.decision import GateRefusal
from hasteward.pipelines.repair.feasibility import with_feasible_choices
from hasteward.pipelines.repair.gates import decide
from hasteward.pipelines.repair.journal_finding import with_unfinished_repair
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext

#: the id of the finding that names a person's choices
CHOICE_FINDING = "repair-choice"


def with_advice(engine: Engine, context: EngineContext, report: TriageReport) -> TriageReport:
    """Return the triage report with core's advice: on an unfinished repair, or else on the user's choices."""
    unfinished = with_unfinished_repair(context, report)
    return _with_choices(engine, context, report) if unfinished is report else unfinished


def _with_choices(engine: Engine, context: EngineContext, report: TriageReport) -> TriageReport:
    """If the user must decide whose data stays, add a finding that lists all choices to the report.

    The other findings then lose their repair commands, which would take a side without saying so.
    """
    refusal = decide(report, RepairRequest())
    if not isinstance(refusal, GateRefusal) or not engine.supports(Capability.HEAL):
        return report
    refusal = with_feasible_choices(engine, context, report, refusal)
    if not refusal.choices:
        return report
    summary = "only you can decide whose data stays"
    note = "if you want evidence first, the command `capture` saves every member and changes nothing"
    finding = Diagnosis(CHOICE_FINDING, Severity.CRITICAL, summary, (note,), refusal.hint)
    return replace(report, diagnoses=(*map(_without_repair_command, report.diagnoses), finding))


def _without_repair_command(finding: Diagnosis) -> Diagnosis:
    return replace(finding, remedy="") if names_command(finding.remedy, "repair") else finding
