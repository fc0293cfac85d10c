"""Undoes a restore by swapping the kept schemas with the restored schemas.

Everything that an undo needs is stored in the server's marker tables. A schema that was missing or empty
before the restore is only emptied into a kept schema. After a crash, the same command does the rest.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from hasteward import (
    ClusterRef,
    DataOperation,
    EngineContext,
    GivenUp,
    HastewardError,
    Hint,
    Lack,
    PhaseStarted,
    Plan,
    PutBack,
    Refused,
    Reversal,
    RunFailed,
    Step,
    StepDone,
    Suggestion,
    counted,
    end_orphans,
    located,
    outdated,
)
from hasteward_sql.comparison.replaced_keys import KeyDoubts
from hasteward_sql.mysql.collect.catalog import read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.history import Recorder, Survey, read_survey
from hasteward_sql.mysql.collect.lacks import report_lack
from hasteward_sql.mysql.collect.lock import locked, require_idle
from hasteward_sql.mysql.collect.marks import KeptSchema, interrupted_run, kept_name
from hasteward_sql.mysql.facts.program_rewrite import Rewrite
from hasteward_sql.mysql.facts.rejections import Omissions
from hasteward_sql.mysql.restore.counters import forecast
from hasteward_sql.mysql.restore.counters.raiser import CounterRaiser, recorded_moves
from hasteward_sql.mysql.restore.kept_usage import record_baselines
from hasteward_sql.mysql.restore.preflight.key_check import doubts_of_undo, marker_rows
from hasteward_sql.mysql.restore.preflight.lost_access import AccessCheck, check_returning_access, objects_in
from hasteward_sql.mysql.restore.preflight.non_superuser import check_swap
from hasteward_sql.mysql.restore.preflight.plan import loading_name
from hasteward_sql.mysql.restore.preflight.replacement_plan import plan_undo
from hasteward_sql.mysql.restore.preflight.replica_filters import FILTERED, read_replica_filters
from hasteward_sql.mysql.restore.programs.events import how_to_enable, live_events
from hasteward_sql.mysql.restore.server.admission import admit_unforced, look_again
from hasteward_sql.mysql.restore.server.blockers import blocker_notes
from hasteward_sql.mysql.restore.server.checks import (
    check_functions,
    check_movable,
    check_prepared,
    count_sessions,
    describe_live,
)
from hasteward_sql.mysql.restore.server.cleanup import leftover_steps, survey_again
from hasteward_sql.mysql.restore.swap.schemas import (
    SwapNames,
    create_missing,
    finish_interrupted,
    finish_swaps,
    swap,
)
from hasteward_sql.mysql.restore.swap.single_table import move_back
from hasteward_sql.mysql.restore.table.damaged_tables import not_brought_back
from hasteward_sql.mysql.restore.table.row_replacement.run import replace_rows


def undo_restore(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    run: str,
    *,
    grouped: bool = False,
    replicas: Sequence[Server] = (),
) -> PutBack:
    """Undo the restore of `run`. If `run` is "", undo the interrupted restore, or else the last restore.

    An interrupted undo is finished, not reverted: its marker table names the restore that it was undoing.
    `grouped` means that the server is a member of a Galera group. `replicas` are the servers that must
    follow.
    """
    server = replace(server, peers=tuple(replicas))
    require_idle(context, server)
    survey = read_survey(context, server)
    own_kept = [kept for kept in survey.kept if survey.concerns(kept.run)]
    loading = {name: loader for name, loader in survey.loading.items() if survey.concerns(loader)}
    died_in_swap = interrupted_run(own_kept, loading)
    died_in_load = max((loader or "(not known)" for loader in loading.values()), default="")
    restores = survey.restores.within(survey.share)
    asked = run or died_in_swap or died_in_load
    # The undo of an earlier try also removes what a later try was loading.
    remaining_try = "" if asked and asked == died_in_swap else restores.remaining_try(asked)
    run_to_undo = remaining_try or asked or restores.to_undo()
    named = run_to_undo == run
    if not run_to_undo:
        return PutBack()
    chosen = _swaps_to_undo(context, server, survey, run_to_undo)
    schemas = [kept.live for kept in chosen]
    survey.share.require_undoable(
        run_to_undo, schemas, survey.restores.subjects.get(run_to_undo), named=named
    )
    if not chosen and run_to_undo not in {died_in_swap, died_in_load, *loading.values()}:
        survey.restores.require_not_undone(run_to_undo)
        raise Refused(
            f"run {run} has no pre-restore copy in the server: it replaced nothing,"
            " or the replaced schemas were dropped (--no-keep-old, hasteward discard, or by hand)",
            hint=Hint(Suggestion("get backups"), "   (restore from a backup instead)"),
            code="undo.nothing_kept",
        )
    look = admit_unforced(context, server, DataOperation.UNDO, grouped=grouped)
    if refilled := [kept.live for kept in chosen if kept.only_rows]:
        look.admit(DataOperation.REPLACE_TABLE, refilled, tell=context.reporter.emit)
    if chosen:  # Otherwise only leftovers are removed.
        check_prepared(context, server)
    _check_order(survey, chosen)
    notes = [] if run_to_undo == died_in_swap else _check_complete(survey, chosen, named=named)
    if chosen:
        notes += _check_server(context, server, survey, chosen)
        notes += forecast.undo_notes(context, server, survey, chosen)
    access = _check_access(context, server, survey, chosen)
    taken_out = not_brought_back(survey, run_to_undo, schemas)
    notes = [*access.notes, *taken_out, *notes]
    plan = replace(_plan(context, server, survey, chosen), earlier=restores.earlier(run_to_undo))
    location = f" {located(server.where)}" if server.address else ""
    title = f"undo the restore of run {run_to_undo} in {cluster}{location}"
    key_doubts = _key_doubts(context, server, survey, chosen)
    if not context.approve(replace(plan, title=title, notes=(*key_doubts.notes, *plan.notes, *notes))):
        return PutBack(run_to_undo, planned_only=True)
    with locked(context, server) as locked_context:
        look_again(locked_context, server, look)
        end_orphans(locked_context, server.place)
        current = survey_again(locked_context, server, survey)
        _require_unchanged(chosen, planned=survey, current=current)
        outcome = _carry_out(locked_context, server, run_to_undo, chosen, current, key_doubts=key_doubts)
        record_baselines(locked_context, server, outcome.kept)
    access.report(context, {})
    return replace(outcome, undone=(*outcome.undone, *taken_out))


def _check_access(
    context: EngineContext, server: Server, survey: Survey, chosen: Iterable[KeptSchema]
) -> AccessCheck:
    """Find the accounts that lose access when the `chosen` schemas come back.

    If the restore has only added a schema or a table, its undo plainly takes that from everybody.
    """
    returning = []
    for kept in chosen:
        if kept.name and not (kept.table or kept.made or kept.half) and kept.live in survey.schemas:
            definitions = (survey.marks[kept.name].get(part, b"") for part in ("programs", "views"))
            objects = objects_in(survey.schemas[kept.name].tables, *definitions)
            returning.append((survey.schemas[kept.live], objects))
    return check_returning_access(context, server, returning)


def _key_doubts(
    context: EngineContext, server: Server, survey: Survey, chosen: Iterable[KeptSchema]
) -> KeyDoubts:
    """Return the doubts about the keys of the table that gets its rows back; none for any other undo."""
    for kept in chosen:
        if kept.only_rows and not _is_interrupted(survey, kept):
            live = survey.schemas[kept.live]
            marks = survey.marks[kept.name]
            return doubts_of_undo(context, server, live, kept.table, kept=kept.name, marks=marks)
    return KeyDoubts()


def _is_interrupted(survey: Survey, kept: KeptSchema) -> bool:
    """Return whether the run that has kept these rows, or its undo, has stopped halfway."""
    return any(other.half and kept.run in {other.run, other.of} for other in survey.kept)


def _require_unchanged(chosen: Iterable[KeptSchema], *, planned: Survey, current: Survey) -> None:
    """Raise if, since the plan, kept data has changed or a missing live schema has been created."""
    for kept in chosen:
        has_appeared = kept.live in current.schemas and kept.live not in planned.schemas
        if kept not in current.kept or has_appeared:
            raise outdated(f"schema {kept.live} or its pre-restore copy has changed")


def _swaps_to_undo(
    context: EngineContext, server: Server, survey: Survey, run: str
) -> dict[KeptSchema, SwapNames]:
    """Return everything that `run` has kept, each with the schema names of the swap that puts it back.

    The kept tables become live again, and a new kept schema (`old`) receives the tables that are live now. A
    live schema that the run had created (`made`) is dropped once it is empty.
    """
    kept_by_run = [kept for kept in survey.kept if kept.run == run]
    taken = set(survey.schemas)
    swaps = {}
    for kept in sorted(kept_by_run, key=lambda kept: kept.live):
        old = kept_name(context.run.job, kept.table or kept.live, taken, lower_case=bool(server.lower_case))
        taken.add(old)
        swaps[kept] = SwapNames(live=kept.live, new=kept.name, old=old, vacate=kept.made)
    return swaps


def _check_order(survey: Survey, chosen: Iterable[KeptSchema]) -> None:
    """Raise Refused if a later restore has replaced one of these schemas again. That must be undone first."""
    for kept in chosen:
        # The restores that have replaced this whole schema, and have kept its earlier content.
        replacing = {
            other.run
            for other in survey.kept
            if other.live == kept.live and other.name and not (other.undo or other.table)
        }
        later = [run for run in survey.restores.after(kept.run) if run in replacing]
        if later:
            raise Refused(
                f"run {later[-1]} has replaced schema {kept.live} after run {kept.run}",
                hint=Hint(
                    Suggestion("undo", arguments=[later[-1]]), "   (that one first, with the same options)"
                ),
                code="undo.replaced",
            )


def _removed_tables(survey: Survey, kept: KeptSchema) -> list[str]:
    """Return the tables that somebody has removed from a kept schema, and that an undo cannot bring back."""
    if not kept.name:
        return []
    schema = survey.schemas[kept.name]
    tables = json.loads(survey.marks[kept.name].get("tables", b"[]"))
    return sorted(set(tables) - {*schema.tables, *schema.unread})


def _check_complete(survey: Survey, chosen: Collection[KeptSchema], *, named: bool) -> list[str]:
    """Raise Refused if kept schemas or tables of the run are gone, so that it can only be undone in part.

    If the user has `named` the run, the partial undo is allowed, and a note for the plan is returned.
    """
    still_kept = {kept.live for kept in chosen}
    gone: set[str] = set()
    for kept in chosen:
        # `beside` lists all schemas that the run has replaced.
        gone.update(live for live in kept.beside if live not in still_kept)
        gone.update(f"{kept.live}.{table}" for table in _removed_tables(survey, kept))
    if not gone:
        return []
    run = next(iter(chosen)).run
    text = (
        f"run {run} has no pre-restore copy of {', '.join(sorted(gone))}, so only a part of it can be undone"
    )
    if named:
        return [text]
    raise Refused(
        text,
        hint=Hint(Suggestion("undo", arguments=[run]), "   # with the same options"),
        code="undo.incomplete",
    )


def _check_server(
    context: EngineContext, server: Server, survey: Survey, chosen: Mapping[KeptSchema, SwapNames]
) -> list[str]:
    """Raise Refused if the user, the tables or the replicas do not allow these swaps. Return plan notes."""
    schemas = survey.schemas
    sources = [kept.name for kept in chosen if kept.name]
    replaced = [schemas[kept.live] for kept in chosen if kept.live in schemas and not kept.table]
    incoming = []
    for name in sources:
        incoming += [survey.marks[name].get(part, b"") for part in ("programs", "views")]
    work_schemas = sources + [names.old for names in chosen.values()]
    # Definers that this user cannot set do not stop an undo (force). The kept schemas record the real
    # definers, so a later undo by a superuser restores them.
    notes = check_swap(context, server, replaced, ours=work_schemas, incoming=incoming, force=True)
    check_functions(context, server, replaced)
    check_movable(context, server, replaced + [schemas[name] for name in sources])
    notes += live_events(context, server, replaced).notes(server, replaced)
    for kept in chosen:
        notes += _disabled_event_notes(survey, kept)
    # If replicas did not follow the restore, its undo breaks nothing more.
    was_filtered = any(FILTERED in survey.marks[name] for name in sources)
    moved = work_schemas + [kept.live for kept in chosen]
    notes += blocker_notes(context, server, moved)
    return notes + read_replica_filters(context, server, server.peers).check(moved=moved, force=was_filtered)


def _disabled_event_notes(survey: Survey, kept: KeptSchema) -> list[str]:
    """Return a note for each kept event that comes back disabled, because its real status is not known.

    Such an event was saved as DISABLE ON SLAVE. A `Rewrite` without changes only lists these events.
    """
    programs = survey.marks.get(kept.name, {}).get("programs", b"")
    return [
        f"stays off, because it is unknown whether it was enabled: {how_to_enable(kept.live, name, definer)}"
        for name, definer in Rewrite().apply(programs).events.items()
    ]


def _plan(
    context: EngineContext, server: Server, survey: Survey, chosen: Mapping[KeptSchema, SwapNames]
) -> Plan:
    """Return the undo's plan, without a title: its steps, and the live data that it takes out of service."""
    steps = leftover_steps(survey, [kept.live for kept in chosen])
    gives_up = []
    session_counts = count_sessions(context, server)
    for kept, names in chosen.items():
        if kept.only_rows:  # such a run has kept nothing else
            plan = plan_undo(context, server, kept, names.old, interrupted=_is_interrupted(survey, kept))
            return replace(plan, steps=(*steps, *plan.steps), after=survey.restores.last)
        steps.append(Step(_describe_step(kept, names.old), Reversal.REVERSIBLE))
        live = survey.schemas.get(kept.live)
        if live is not None and not kept.table:
            users = counted(session_counts[kept.live], "session")
            detail = f"{describe_live(live, users)}; kept as {names.old}"
            gives_up.append(GivenUp(f"schema {kept.live}", detail))
        elif live is not None and kept.made and kept.table in live.tables:
            gives_up.append(GivenUp(f"table {kept.table} of {kept.live}", f"kept in {names.old}"))
    staying = "sequences and grants" if all(kept.table for kept in chosen) else "accounts"
    notes = (f"{staying} that the restore created stay",) if chosen else ()
    return Plan("", tuple(steps), tuple(gives_up), notes, after=survey.restores.last)


def _describe_step(kept: KeptSchema, old: str) -> str:
    """Describe for the plan how `kept` is undone. `old` is the schema that receives what is live now.

    `kept.made` means that the run had created the table or schema. An empty `kept.name` means that the run
    had filled a missing or empty schema, so nothing comes back.
    """
    if kept.table:
        source, target = (kept.live, old) if kept.made else (kept.name, kept.live)
        return f"move table {kept.table} from {source} to {target}"
    if kept.made or not kept.name:
        return f"move the tables of {kept.live} to {old}" + (f", and drop {kept.live}" if kept.made else "")
    return f"swap the tables of {kept.live} and {kept.name} in one RENAME"


def _carry_out(
    context: EngineContext,
    server: Server,
    run: str,
    planned: Mapping[KeptSchema, SwapNames],
    survey: Survey,
    *,
    key_doubts: KeyDoubts,
) -> PutBack:
    """Finish what interrupted runs have left, then undo `run`, and collect what does not come back."""
    lacks: list[Lack] = []
    collecting = replace(server, omissions=Omissions(lacks=lacks))
    messages = finish_interrupted(context, collecting, [kept.live for kept in planned])
    context.reporter.emit(PhaseStarted("undo", f"reverting run {run}"))
    if messages:
        survey = read_survey(context, server)
    if _still_kept(survey, run, planned):
        # The data that lacks these is about to be replaced, so they are only warnings.
        for lack in lacks:
            report_lack(context, server, lack)
        lacks.clear()
    outcome = _put_back(context, collecting, run, planned, survey, key_doubts=key_doubts)
    return replace(outcome, undone=(*messages, *outcome.undone), lacks=tuple(lacks))


def _still_kept(
    survey: Survey, run: str, planned: Mapping[KeptSchema, SwapNames]
) -> dict[KeptSchema, SwapNames]:
    """Return the `planned` swaps that `finish_interrupted` has not done already."""
    present = {(kept.run, kept.live, kept.name) for kept in survey.kept}
    return {kept: names for kept, names in planned.items() if (run, kept.live, kept.name) in present}


def _put_back(
    context: EngineContext,
    server: Server,
    run: str,
    planned: Mapping[KeptSchema, SwapNames],
    survey: Survey,
    *,
    key_doubts: KeyDoubts,
) -> PutBack:
    """Carry out the approved undo of `run`: swap its schemas back, or put its table back, and report that."""
    chosen = _still_kept(survey, run, planned)
    recorder = Recorder(context, server, survey, [kept.live for kept in planned])
    announce = partial(recorder.swapped, undo=True)
    swaps = [names for kept, names in chosen.items() if not kept.table]
    pending_views: dict[str, bytes] = {}
    counters = CounterRaiser(context, server)
    replaces_rows = any(kept.only_rows for kept in chosen)
    try:
        with recorder.attempt():
            lags = counters.behind_kept(chosen)
            if not replaces_rows:
                counters.raise_all(lags)
            if swaps:
                pending_views = swap(context, server, swaps, announce=announce, rows={"undo": "1", "of": run})
                counters.after_swap()
            for kept, names in chosen.items():
                if kept.table:
                    _put_table_back(
                        context, server, kept, names, survey, announce=announce, key_doubts=key_doubts
                    )
            if replaces_rows:
                counters.raise_all(lags)
    except HastewardError as error:
        if replaces_rows:
            raise  # This error already describes the state of the table.
        raise RunFailed(
            f"{error.message}; schema {', '.join(kept.live for kept in chosen)} is not restored",
            hint=Hint(Suggestion("undo", arguments=[run]), "   (with the same options; does the rest)"),
            code="undo.partly",
        ) from error
    finish_swaps(context, server, swaps, pending_views)
    recorder.undone(run)
    counters.set_back(recorded_moves(survey.marks.get(kept.name, {}) for kept in chosen))
    counters.remember(names.old for names in chosen.values())
    vacated = [names.live for names in swaps if names.vacate]
    remaining = read_schemas(context, server, *vacated) if vacated else {}
    undone = []
    for kept in chosen:
        message = _describe_result(survey, kept, remaining, is_exact=not server.omissions.lacks)
        undone.append(message)
        context.reporter.emit(StepDone("undo", message))
    # Only moving a removed table back displaces nothing, and so keeps nothing.
    newly_kept = (
        names.old for kept, names in chosen.items() if kept.made or kept.only_rows or not kept.table
    )
    return PutBack(run, (*undone, *counters.raised), tuple(newly_kept))


def _describe_result(survey: Survey, kept: KeptSchema, remaining: Collection[str], *, is_exact: bool) -> str:
    """Return the message that says what an undo has done to one schema or table.

    `remaining` are the schemas that the undo would have dropped, but that still exist.
    """
    what = f"table {kept.table} of {kept.live}" if kept.table else f"schema {kept.live}"
    if lost := _removed_tables(survey, kept):
        return f"{what} is put back without {', '.join(lost)}"
    if kept.live in remaining:
        return f"{what} stays, because it is not empty; its restored tables are set aside"
    if kept.made:
        return f"{what} is gone"
    return f"{what} is as before the restore" if is_exact else f"{what} is put back"


def _put_table_back(
    context: EngineContext,
    server: Server,
    kept: KeptSchema,
    names: SwapNames,
    survey: Survey,
    *,
    announce: Callable[[], None],
    key_doubts: KeyDoubts,
) -> None:
    """Undo the restore of one table: put its old rows back, or move the table back to where it was.

    `announce` writes this undo to the server's record of runs.
    """
    if kept.only_rows:
        table = (kept.live, kept.table)
        rows = {"undo": "1", "of": kept.run} | marker_rows(key_doubts)
        replace_rows(context, server, table, source=kept.name, old=names.old, rows=rows)
        announce()  # only now, or an undo that was killed before its change would count as done
        key_doubts.warn(context)
        return
    announce()
    if kept.live not in survey.schemas:
        create_missing(context, server, names, survey.schemas)
    move_back(context, server, kept, loading_name(server, context.run.job, 1), names.old)
