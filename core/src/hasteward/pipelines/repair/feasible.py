"""Offer a person only the choices that the engine can carry out."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.capability import Capability
from hasteward.domain.errors import HastewardError, Refused
from hasteward.domain.report import TriageReport
from hasteward.pipelines.repair.choices import offered
from hasteward.pipelines.repair.decision import Choice, Refusal
from hasteward.plugins import Engine
from hasteward.ports.context import Depth, EngineContext


def feasible(engine: Engine, context: EngineContext, report: TriageReport, refusal: Refusal) -> Refusal:
    """The refusal, in which the choices whose plan the engine refuses have the reason instead of a command.
    If none is left, the hint is that of the engine, which names what is in the way.
    """
    if not refusal.choices:
        return refusal
    objections = [_objection(engine, context, report, one) for one in refusal.choices]
    left = tuple(one for one, why in zip(refusal.choices, objections, strict=True) if why is None)
    if context.depth is Depth.STOP:  # the choice may rest on what only a stop shows
        left = tuple(replace(one, command=f"{one.command} --deep=stop") for one in left)
    first = objections[0]
    if left or first is None:
        barred = [
            f"{one.target.member} cannot be {'repaired' if one.request.promote is None else 'promoted'}:"
            f" {why.message}"
            for one, why in zip(refusal.choices, objections, strict=True)
            if why is not None
        ]
        return replace(refusal, hint="\n".join([offered(left), *barred]), choices=left)
    message = f"{refusal.message}; {first.message}"
    return replace(refusal, message=message, hint=first.hint or refusal.hint, choices=())


def _objection(engine: Engine, context: EngineContext, report: TriageReport, one: Choice) -> Refused | None:
    spec = engine.require(Capability.PLAN)
    try:
        spec.plan(context=context, cluster=report.cluster, report=report, targets=(one.target,))
    except Refused as error:
        return error
    except HastewardError:  # a failed read says nothing against the choice
        return None
    return None
