"""Triage and ``doctor`` with the engine's `health_command`."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward.domain.check import Check, CheckStatus
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    HastewardError,
    RunFailed,
)
from hasteward.domain.reading import Known, why_not
from hasteward.domain.report import Assessment, Authority, Diagnosis, Health, Severity, TriageReport
from hasteward.domain.suggestion import Suggestion
from hasteward.ports.context import (
    EngineContext,
)
from hasteward.ports.host import located
from hasteward.ports.kubernetes import PodRef
from hasteward.ports.reading import attempt, short
from hasteward_kit.processes.programs import check_programs
from hasteward_kit.processes.questions import capture
from hasteward_kit.simple.commands import REPORT_BRIEFLY, CommandEnd, first_programs, script_for
from hasteward_kit.simple.definition import EngineDefinition
from hasteward_kit.simple.target import SimpleTarget, TargetState


def triage(engine: EngineDefinition, context: EngineContext, cluster: ClusterRef) -> TriageReport:
    """Report the health of the one server, and an unfinished load."""
    target = SimpleTarget.find(engine, short(context), cluster)
    member = target.place.name if isinstance(target.place, PodRef) else cluster.name
    reading = attempt(member, lambda: (_ask_health(engine, target), target.look()))
    if not isinstance(reading, Known):
        unread = Assessment(member, "server", Health.UNDETERMINABLE, (), missing=(why_not(reading),))
        return TriageReport(cluster, Authority.UNDETERMINABLE, why_not(reading), (unread,), ())
    end, state = reading.value
    evidence = f"health_command {end}" if end.status else "health_command has succeeded"
    assessment = Assessment(member, "server", Health.DOWN if end.status else Health.HEALTHY, (evidence,))
    diagnoses = (_half_loaded(cluster, state),) if state.last_load.is_unfinished else ()
    return TriageReport(cluster, Authority.PROVABLE, "the engine knows one server", (assessment,), diagnoses)


def checks(engine: EngineDefinition, context: EngineContext, cluster: ClusterRef) -> Iterator[Check]:
    """Yield the checks of ``doctor``. An error ends them."""
    try:
        target = SimpleTarget.find(engine, short(context), cluster)
        state = target.look()
        if engine.health_command:
            end = _ask_health(engine, target)
            yield Check(
                "database", f"health_command {end}", CheckStatus.PROBLEM if end.status else CheckStatus.OK
            )
        if programs := first_programs(engine):
            yield check_programs(context, target.place, *programs)
        if state.last_load.is_unfinished:
            yield Check.diagnosed("restore", _half_loaded(cluster, state))
        target.require_space(state, 0)
        yield Check("restore", f"a dump can be uploaded to {state.upload_parent} {located(target.place)}")
    except HastewardError as error:
        yield Check.failed("database", error)


def _ask_health(engine: EngineDefinition, target: SimpleTarget) -> CommandEnd:
    """Run `health_command`. Raises RunFailed if it cannot run, which says nothing about the server."""
    script = script_for(engine, target.context, engine.health_command)
    answer = capture(
        target.context, target.place, ["sh", "-c", REPORT_BRIEFLY, "sh", *script.argv], feed=script.feed
    )
    end = CommandEnd.read(answer.stdout.decode("utf-8", "replace") + answer.stderr)
    if not end.is_answer:
        raise RunFailed(f"health_command {end}", code="exec.failed")
    return end


def _half_loaded(cluster: ClusterRef, state: TargetState) -> Diagnosis:
    load = state.last_load
    summary = f"a restore of {cluster.name} has not finished"
    remedy = Suggestion("restore", cluster.flags, snapshot=load.snapshot)
    if state.is_busy:
        summary = f"a restore of {cluster.name} is running; wait until it has ended"
        remedy = Suggestion("triage", cluster.flags)
    return Diagnosis("simple-half-loaded", Severity.CRITICAL, summary, (load.problem,), remedy)
