"""Back up with the engine's `dump_command`."""

from __future__ import annotations

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    InvalidInput,
    Unproven,
)
from hasteward.domain.plan import Plan, Step
from hasteward.kit.processes.orphans import end_orphans
from hasteward.kit.processes.sections import SectionWriter
from hasteward.ports.context import (
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
)
from hasteward.ports.kubernetes import PodRef
from hasteward.simple.commands import script_for
from hasteward.simple.definition import EngineDefinition
from hasteward.simple.target import SimpleTarget


def dump(
    engine: EngineDefinition,
    context: EngineContext,
    cluster: ClusterRef,
    sink: DumpSink,
    options: DumpOptions,
) -> DumpProof:
    """Write the command's output as one section. After an unfinished load, the backup is flagged."""
    if options.instance is not None:
        raise InvalidInput(
            f"engine {engine.name} does not offer -i", hint="omit it", code="option.not_offered"
        )
    target = SimpleTarget.find(engine, context, cluster)
    place = target.place
    member = place.name if isinstance(place, PodRef) else cluster.name
    state = target.look_when_idle()
    if not context.approve(
        Plan(f"back up {cluster}", (Step(f"save the output of dump_command in {target}"),))
    ):
        return DumpProof(member, "", (), planned_only=True)
    end_orphans(context, place)
    if state.last_load.is_unfinished:
        options.flag_incomplete([cluster.name])
    script = script_for(engine, context, engine.dump_command)
    writer = SectionWriter(context, sink, state.algorithm)
    writer.stream("data", "", place, script.argv, end_marker=engine.end_marker, feed=script.feed)
    if target.look().last_load != state.last_load:
        raise Unproven(
            f"a restore of {cluster} has run during the dump, so nothing is saved",
            hint="run the same command again",
            code="proof.flag",
        )
    return DumpProof(member, "", writer.sections, {"has_end_marker": bool(engine.end_marker)})
