"""Restore with the engine's `load_command`: upload, check, back up the live data, load."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import replace

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import (
    HastewardError,
    Interrupted,
    InvalidInput,
    Refused,
    RunFailed,
)
from hasteward.domain.events import PhaseStarted, Warned
from hasteward.domain.plan import GivenUp, Plan, Reversal, Step, outdated
from hasteward.domain.units import size
from hasteward.ports.context import (
    ChecksumMatch,
    EngineContext,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
)
from hasteward.ports.host import located
from hasteward.ports.interruption import signal_name
from hasteward.ports.reading import short
from hasteward_kit.processes.orphans import end_orphans
from hasteward_kit.simple.commands import script_for
from hasteward_kit.simple.definition import EngineDefinition
from hasteward_kit.simple.target import LastLoad, SimpleTarget, TargetState


def restore(
    engine: EngineDefinition,
    context: EngineContext,
    cluster: ClusterRef,
    source: RestoreSource,
    options: RestoreOptions,
) -> RestoreOutcome:
    """Replace all data of the server. Nothing is loaded before the whole dump has arrived and was checked."""
    if options.databases:
        raise InvalidInput(
            f"engine {engine.name} does not offer --database", hint="omit it", code="option.not_offered"
        )
    target = SimpleTarget.find(engine, context, cluster)
    state = target.look_when_idle()
    # The pre-restore copy is checked there too, and is taken to be as large as the backup.
    dumps = 2 if options.keep_old and engine.check_command else 1
    target.require_space(state, dumps * source.manifest.size)
    if not context.approve(_plan(engine, target, state.last_load, source, options)):
        return RestoreOutcome(planned_only=True)
    context.check_lease()
    end_orphans(context, target.place)
    try:
        checks = _upload(engine, target, source, force=options.explicit_force)
        copy = _save_live_data(engine, target, state.last_load, options) if options.keep_old else ""
        _load(engine, target, state, source.snapshot_id[:8], copy)
    except HastewardError, KeyboardInterrupt:
        with suppress(HastewardError):  # the next restore removes it otherwise
            replace(target, context=short(context)).remove_upload(target.own_upload)
        raise
    replaced = "half loaded" if state.last_load.is_unfinished else "replaced"
    kept = (f"the {replaced} data, as snapshot {copy}",) if copy else ()
    return RestoreOutcome(
        (f"all data of {cluster.name}, as load_command reports; it was not compared",), kept, checks
    )


def _plan(
    engine: EngineDefinition,
    target: SimpleTarget,
    last_load: LastLoad,
    source: RestoreSource,
    options: RestoreOptions,
) -> Plan:
    manifest = source.manifest
    steps = [
        Step(f"upload the dump ({size(manifest.size)}) to {target.place}, and check it", Reversal.REVERSIBLE)
    ]
    notes = [last_load.problem] if last_load.is_unfinished else []
    if options.keep_old:
        steps.append(Step("back up the live data"))
        notes.append("what is written between that backup and the load is lost")
    steps.append(Step("run load_command", Reversal.REVERSIBLE if options.keep_old else Reversal.FORWARD_ONLY))
    if not engine.is_atomic:
        notes.append(
            "the load is not atomic: clients may see partial data, and if it is interrupted,"
            " the data stays half loaded until you restore again"
        )
    fate = "it is backed up first" if options.keep_old else "no copy is kept"
    return Plan(
        f"restore {target.cluster} from snapshot {source.snapshot_id[:8]} of {manifest.dated}",
        tuple(steps),
        gives_up=(GivenUp(f"all data of {target.cluster.name} {located(target)}", fate),),
        notes=tuple(notes),
        after=last_load.run,
    )


def _upload(
    engine: EngineDefinition, target: SimpleTarget, source: RestoreSource, *, force: bool
) -> tuple[str, ...]:
    """Upload the dump, and return the checks that it has passed. `force` overrides `check_command`."""
    context = target.context
    context.reporter.emit(PhaseStarted("restore", f"uploading the dump to {target.place}"))
    check = script_for(engine, context, engine.check_command or "true", with_secrets=False)
    end = target.upload(source, engine.dump_file, check)
    passed: list[str] = [ChecksumMatch(f"digest verified {located(target.place)}")]
    if end.status and not force:
        raise Refused(
            f"nothing was loaded, because check_command {end}",
            hint="choose another backup with --snapshot ID",
            code="restore.check_failed",
        ).forcible()
    if end.status:
        context.reporter.emit(Warned("restore.unchecked", f"check_command {end}"))
    elif engine.check_command:
        passed.append("check_command accepts the dump")
    return tuple(passed)


def _save_live_data(
    engine: EngineDefinition, target: SimpleTarget, last_load: LastLoad, options: RestoreOptions
) -> str:
    """Back up the live data, check that copy like any dump, and return its short id."""
    context = target.context
    first_copy = last_load.copy_before_tries(context.run.job)
    if last_load.is_unfinished:
        return context.save_live_data(last_whole=first_copy, is_whole=False)[:8]

    def check(copy: RestoreSource) -> None:
        script = script_for(engine, context, engine.check_command, with_secrets=False)
        end = target.only_check(copy, engine.dump_file, script)
        problem = f"its copy is saved as {copy.snapshot_id[:8]}, but check_command {end}"
        if end.status and not options.explicit_force:
            raise Refused(
                problem, hint="check that the server gives a valid dump", code="restore.check_failed"
            ).forcible()
        if end.status:
            context.reporter.emit(Warned("restore.unchecked", f"the live data may be lost: {problem}"))

    return context.save_live_data(check=check if engine.check_command else None, last_whole=first_copy)[:8]


def _load(
    engine: EngineDefinition, target: SimpleTarget, planned: TargetState, snapshot: str, copy: str
) -> None:
    """Run `load_command`. The target's record says that it has begun, until it has succeeded."""
    context = target.context
    previous = planned.last_load
    if target.look_when_idle().last_load != previous:
        raise outdated("another restore has run")
    # After an unfinished load, the last whole data is in the copy that was made before it.
    whole_copy = previous.copy_before_tries(context.run.job) or ("" if previous.is_unfinished else copy)
    load = LastLoad(context.run.id, context.run.job, snapshot, whole_copy)
    context.check_lease()
    target.record(replace(load, is_unfinished=not engine.is_atomic, is_in_doubt=engine.is_atomic))
    context.reporter.emit(PhaseStarted("restore", "running load_command"))
    state = "either the old or the new data is live" if engine.is_atomic else "the data may be half loaded"
    try:
        end = target.load(
            engine.dump_file, script_for(engine, context, engine.load_command), planned.algorithm
        )
        if end.status:
            raise RunFailed(f"load_command {located(target.place)} {end}", code="load.failed")
    except KeyboardInterrupt as interrupt:
        message = f"stopped by {signal_name(interrupt)} during load_command; {state}"
        raise Interrupted(message, hint="run the same command again") from None
    except HastewardError as error:
        error.message += f"; {state}"
        error.hint = error.hint or "remove the cause, and run the same command again"
        raise
    target.record(load)
