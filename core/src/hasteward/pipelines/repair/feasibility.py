"""Offer a person only the choices that the engine can carry out."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.capability import Capability
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.report import TriageReport
from hasteward.domain.suggestion import Hint, with_flags
from hasteward.pipelines.repair.choices import format_choices
from hasteward.pipelines.repair.decision import GateRefusal, RepairChoice
from hasteward.plugins import Engine
from hasteward.ports.context import Depth, EngineContext


def with_feasible_choices(
    engine: Engine, context: EngineContext, report: TriageReport, refusal: GateRefusal
) -> GateRefusal:
    """Return the refusal with only those choices that the engine can plan.

    For each other choice, the hint gives the engine's reason instead of a command. If no choice is left, the
    engine's first objection is added to the message, and its hint is used.
    """
    if not refusal.choices:
        return refusal
    possible = []
    objections = []
    explanations = []
    for choice in refusal.choices:
        objection = _objection(engine, context, report, choice)
        if objection is None:
            possible.append(choice)
            continue
        objections.append(objection)
        action = "repaired" if choice.request.promote is None else "promoted"
        explanations.append(f"{choice.target.member} cannot be {action}: {objection.message}")
    if not possible:
        first = objections[0]
        message = f"{refusal.message}; {first.message}"
        return replace(refusal, message=message, hint=first.hint or refusal.hint, choices=())
    if context.depth is Depth.STOP:  # The choice may depend on evidence that only a stop reveals.
        possible = [replace(choice, command=with_flags(choice.command, deep="stop")) for choice in possible]
    return replace(
        refusal, hint=Hint.of_lines([format_choices(possible), *explanations]), choices=tuple(possible)
    )


def _objection(
    engine: Engine, context: EngineContext, report: TriageReport, choice: RepairChoice
) -> Refused | None:
    """Let the engine plan a choice as a trial, and return its refusal, or None."""
    spec = engine.require(Capability.PLAN)
    try:
        spec.plan(context=context, cluster=report.cluster, report=report, targets=(choice.target,))
    except Refused as error:
        return error
    except HastewardError:  # a failed read says nothing against the choice
        return None
    return None
