"""Back up with the engine's `dump_command`, and let its `check_command` judge a copy of the dump."""

from __future__ import annotations

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    HastewardError,
    Interrupted,
    InvalidInput,
    Unproven,
)
from hasteward.domain.events import Gap, PhaseStarted, Warned
from hasteward.domain.plan import Plan, Step
from hasteward.domain.snapshots.gaps import REJECTED
from hasteward.domain.units import size
from hasteward.ports.context import (
    DumpOptions,
    DumpProof,
    DumpSink,
    EngineContext,
)
from hasteward.ports.host import located
from hasteward.ports.kubernetes import PodRef, StreamStalled
from hasteward_kit.processes.orphans import end_orphans
from hasteward_kit.processes.sections import SectionWriter
from hasteward_kit.simple.commands import Script, script_for
from hasteward_kit.simple.definition import EngineDefinition
from hasteward_kit.simple.place import find_pod
from hasteward_kit.simple.room import room_on_disk, rooms_in_pod
from hasteward_kit.simple.target import SimpleTarget, TargetState

_ONLY_THE_STATUS = "that the dump is whole: only the exit status of dump_command says so"
_SILENT_COMMAND = (
    "if dump_command is silent for that long, as while it writes a file, raise --stall-timeout above that"
    " time; otherwise check the server and the network"
)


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
    # A restore checks its pre-restore copy by itself, and refuses to go on without that check.
    wants_check = bool(engine.check_command) and options.is_backup
    steps = [Step(f"save the output of dump_command in {target}")]
    if wants_check:
        steps.append(Step("run check_command on a temporary copy of it"))
    if not context.approve(Plan(f"back up {cluster}", tuple(steps))):
        return DumpProof(member, "", (), planned_only=True)
    end_orphans(context, place)
    if state.last_load.is_unfinished:
        options.flag_incomplete([cluster.name])
    writer = _DumpWriter(engine, target, state, sink)
    is_checked = False
    if wants_check:
        is_checked = writer.write_and_check(options)
    else:
        writer.write(script_for(engine, context, engine.dump_command))
    catalog = {"has_end_marker": bool(engine.end_marker)}
    not_proven = "" if is_checked or engine.end_marker else _ONLY_THE_STATUS
    return DumpProof(member, "", writer.sections.sections, catalog, not_proven=not_proven)


class _DumpWriter:
    """Writes one dump of the `target`, which was in this `state` when the dump was planned."""

    def __init__(
        self, engine: EngineDefinition, target: SimpleTarget, state: TargetState, sink: DumpSink
    ) -> None:
        self._engine = engine
        self._target = target
        self._context = target.context
        self._state = state
        self.sections = SectionWriter(target.context, sink, state.algorithm)

    def write(self, script: Script) -> None:
        """Write the output of `script`. Raises Unproven if a restore has run meanwhile."""
        target = self._target
        marker = self._engine.end_marker
        try:
            self.sections.stream("data", "", target.place, script.argv, end_marker=marker, feed=script.feed)
        except Unproven as error:
            # Unlike a load, a dump gets no heartbeat: a client that hangs would block all later backups.
            if isinstance(error.__cause__, StreamStalled):
                error.hint = _SILENT_COMMAND
            raise
        if target.look().last_load != self._state.last_load:
            raise Unproven(
                f"a restore of {target.cluster} has run during the dump, so nothing is saved",
                hint="run the same command again",
                code="proof.flag",
            )

    def write_and_check(self, options: DumpOptions) -> bool:
        """Write the dump, and return whether `check_command` has judged it. If not, a warning says why."""
        script = script_for(self._engine, self._context, self._engine.dump_command)
        room = self._room()
        previous = options.previous() if room else None
        if room <= (previous.manifest.size if previous else 0):
            self.write(script)
            self._warn(self._lack_of_room(room))
            return False
        try:
            self.write(self._target.with_copy(script, self._engine.dump_file, room))
            return self._check(room)
        except HastewardError, KeyboardInterrupt:
            self._target.remove_copy()
            raise

    def _room(self) -> int:
        """Return how many bytes the copy may have; 0 if there is no place for it, or its space is unknown."""
        target = self._target
        if self._state.free is None:
            return 0
        rooms = [room_on_disk(self._state.free)]
        if isinstance(target.place, PodRef):
            pod = find_pod(self._context, target.cluster)
            rooms += rooms_in_pod(pod, target.place.container, self._state.upload_parent)
        return min(rooms)

    def _lack_of_room(self, room: int) -> str:
        place = self._target.place
        directory = self._state.upload_parent
        if not directory:
            problem = f"{place} has no writable directory {self._target.upload_dir}".rstrip()
        elif self._state.free is None:
            problem = f"the free space of {directory} {located(place)} is unknown"
        else:
            problem = f"{directory} {located(place)} can spare only {size(room)} for a copy"
        return f"{problem}; name another directory with --upload-dir"

    def _check(self, room: int) -> bool:
        """Run `check_command` on the copy, and report a rejection. Return whether it gave a verdict."""
        engine = self._engine
        (section,) = self.sections.sections
        if section.length >= room:
            self._warn(self._lack_of_room(room))
            return False
        self._context.reporter.emit(PhaseStarted("proof", "running check_command", routine=True))
        check = script_for(engine, self._context, engine.check_command, with_secrets=False)
        try:
            end = self._target.check_copy(engine.dump_file, section.length, check, self._state.algorithm)
        except Interrupted:
            raise
        except HastewardError as error:
            self._target.remove_copy()
            self._warn(error.message)
            return False
        if not end.is_verdict:
            self._warn(f"check_command {end}")
        elif end.status:
            text = f"the dump is not valid: check_command {end}"
            hint = "look at the database's own log"
            self._context.reporter.emit(Gap(REJECTED, text, hint=hint))
        return end.is_verdict

    def _warn(self, reason: str) -> None:
        self._context.reporter.emit(Warned("backup.unchecked", f"the dump was not checked: {reason}"))
