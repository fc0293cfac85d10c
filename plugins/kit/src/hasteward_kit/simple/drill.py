"""Test a backup with the engine's `check_command`. Nothing is compared, so the best result is "loads"."""

from __future__ import annotations

from contextlib import AbstractContextManager, nullcontext
from dataclasses import dataclass, replace

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    RunFailed,
    Unproven,
)
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.units import size
from hasteward.ports.context import (
    DumpSink,
    EngineContext,
    RestoreOutcome,
    RestoreSource,
)
from hasteward.ports.host import located
from hasteward_kit.scratch.drill import ServerKind, helper_like, in_a_pod, on_this_machine
from hasteward_kit.scratch.folder import ScratchLocation
from hasteward_kit.scratch.port import DrillOptions, ScratchServer
from hasteward_kit.simple.commands import script_for
from hasteward_kit.simple.definition import EngineDefinition
from hasteward_kit.simple.place import container_of, find_pod
from hasteward_kit.simple.target import SimpleTarget


@dataclass(frozen=True, slots=True)
class _DumpCheck:
    """A `ScratchServer` that only lets `check_command` read a dump."""

    engine: EngineDefinition
    target: SimpleTarget

    def restore(self, source: RestoreSource) -> RestoreOutcome:
        check = script_for(self.engine, self.target.context, self.engine.check_command, with_secrets=False)
        end = self.target.only_check(source, self.engine.dump_file, check)
        if not end.is_verdict:
            raise RunFailed(
                f"check_command {end}",
                hint=f"check that its programs can run {located(self.target.place)}",
                code="exec.failed",
            )
        if end.status:
            raise Unproven(f"check_command {end}", code="verify.unloadable")
        return RestoreOutcome()

    def inventory(self) -> None:
        """There is nothing to compare with."""

    def dump(self, sink: DumpSink) -> None:
        """Not called, because there is no inventory."""


def drill(
    engine: EngineDefinition,
    context: EngineContext,
    cluster: ClusterRef,
    manifest: Manifest,
    options: DrillOptions,
) -> AbstractContextManager[ScratchServer | None]:
    """Provide the place of the check.

    That is a scratch pod, or with ``--via`` the database's host, since only that is known to have the
    programs. With ``--programs`` it is this machine.
    """

    def start(
        context: EngineContext,
        cluster: ClusterRef,
        _manifest: Manifest,
        _options: DrillOptions,
        location: ScratchLocation,
    ) -> ScratchServer:
        return _DumpCheck(engine, SimpleTarget(context, cluster, location.place, location.folder))

    kind = _CheckKind(
        lambda _: engine.name, databases="", programs=lambda _: "", start=start, port=0, empty_size=0
    )
    if options.programs:
        return on_this_machine(kind, context, cluster, manifest, options)
    if context.via is None:
        pod = find_pod(context, cluster)
        helper = helper_like(pod, container_of(context, pod), options)
        return in_a_pod(kind, context, cluster, manifest, options, helper=helper, pods=[pod])
    kind.check(options)
    target = SimpleTarget.find(engine, context, cluster)
    # A check removes no older upload, so it cannot count on that space.
    target.require_space(replace(target.look(), uploads=()), manifest.size)
    is_approved = context.approve(kind.plan(cluster, manifest, located(target.place)))
    return nullcontext(_DumpCheck(engine, target) if is_approved else None)


class _CheckKind(ServerKind):
    """The place of a check, in which no server is started."""

    def plan(self, cluster: ClusterRef, manifest: Manifest, where: str) -> Plan:
        steps = (
            Step(f"put the dump ({size(manifest.size)}) into a temporary file {where}", Reversal.REVERSIBLE),
            Step("run check_command on it"),
            Step("remove the file, and store the result beside the snapshot"),
        )
        notes = ("the live data is not touched, and nothing is compared",)
        return Plan(f"verify the backup of {cluster} of {manifest.dated}", steps, notes=notes)
