"""Undoes a restore: swaps the kept schemas with the restored ones.

Everything it needs is stored in the server (see `state`). A schema that the restore has filled is swapped
with nothing. After a crash, the same command does the rest.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    PhaseStarted,
    Plan,
    PutBack,
    Refused,
    Reversal,
    RunFailed,
    Step,
    StepDone,
    end_orphans,
    outdated,
)
from hasteward_sql.formatting import counted
from hasteward_sql.mysql.blockers import blocker_notes
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.counters import CounterRaiser
from hasteward_sql.mysql.dumper import check_ignored
from hasteward_sql.mysql.events import how_to_enable, live_events
from hasteward_sql.mysql.gates import (
    check_functions,
    check_movable,
    check_primary,
    check_role,
    describe_live,
    sessions,
)
from hasteward_sql.mysql.kept_use import record_baselines
from hasteward_sql.mysql.leftovers import leftover_steps, survey_again
from hasteward_sql.mysql.limits import check_swap
from hasteward_sql.mysql.record import Recorder, Survey, read_survey
from hasteward_sql.mysql.replacement.run import replace_rows
from hasteward_sql.mysql.replacement_plan import plan_undo
from hasteward_sql.mysql.replicas import FILTERED, read_followers
from hasteward_sql.mysql.rewrite import Rewrite
from hasteward_sql.mysql.server_lock import locked, require_idle
from hasteward_sql.mysql.state import Kept, interrupted_run, kept_name
from hasteward_sql.mysql.swap import Names, create_missing, finish, finish_interrupted, swap
from hasteward_sql.mysql.table import move_back
from hasteward_sql.mysql.target import loading_name


def undo_restore(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    run: str,
    *,
    grouped: bool = False,
    replicas: Sequence[Server] = (),
) -> PutBack:
    """Undo the restore of `run`. Without `run`: the interrupted one, else the last one.

    An interrupted undo is finished, not reverted: its marker names the restore it was undoing.

    `grouped` and `replicas` are as in `restore`.
    """
    server = replace(server, peers=tuple(replicas))
    require_idle(context, server)
    survey = read_survey(context, server)
    own_kept = [kept for kept in survey.kept if survey.concerns(kept.run)]
    loading = {name: loader for name, loader in survey.loading.items() if survey.concerns(loader)}
    died = interrupted_run(own_kept, loading)
    unfinished = max((loader or "(not known)" for loader in loading.values()), default="")
    wanted = run or died or unfinished or survey.restores.within(survey.share).to_undo()
    if not wanted:
        return PutBack()
    chosen = _chosen(context, server, survey, wanted)
    schemas = [kept.live for kept in chosen]
    survey.share.require_undoable(wanted, schemas, survey.restores.subjects.get(wanted), named=bool(run))
    if not chosen and wanted not in {died, unfinished, *loading.values()}:
        raise Refused(
            f"run {run} has kept nothing in the server that could be restored: it replaced nothing, or the"
            " replaced schemas were dropped (--no-keep-old, hasteward discard, or by hand)",
            hint="hasteward get backups   (restore from a backup instead)",
            code="undo.nothing_kept",
        )
    (check_role if chosen else check_primary)(context, server, force=False, grouped=grouped)
    _check_order(survey, chosen)
    notes = [] if wanted == died else _check_whole(survey, chosen, named=bool(run))
    notes += _check_server(context, server, survey, chosen) if chosen else []
    plan = _plan(context, server, survey, chosen)
    there = f" in {server.where}" if server.address else ""
    title = f"undo the restore of run {wanted} in {cluster}{there}"
    if not context.approve(replace(plan, title=title, notes=(*plan.notes, *notes))):
        return PutBack(wanted, planned_only=True)
    with locked(context, server) as held:
        end_orphans(held, server.place)
        now = survey_again(held, server, survey)
        for kept in chosen:
            if kept not in now.kept or (kept.live in now.schemas) > (kept.live in survey.schemas):
                raise outdated(f"schema {kept.live}, or what is kept of it, has changed")
        messages = finish_interrupted(held, server, schemas)
        held.reporter.emit(PhaseStarted("undo", title))
        back = _put_back(held, server, wanted, chosen, read_survey(held, server) if messages else now)
        record_baselines(held, server, back.kept)
    return replace(back, undone=(*messages, *back.undone))


def _chosen(context: EngineContext, server: Server, survey: Survey, run: str) -> dict[Kept, Names]:
    chosen, taken = {}, set(survey.schemas)
    for kept in sorted((kept for kept in survey.kept if kept.run == run), key=lambda kept: kept.live):
        old = kept_name(context.run.job, kept.table or kept.live, taken, lower_case=bool(server.lower_case))
        taken.add(old)
        chosen[kept] = Names(kept.live, kept.name, old, vacate=kept.made)
    return chosen


def _check_order(survey: Survey, chosen: Iterable[Kept]) -> None:
    for kept in chosen:
        replacing = {
            other.run
            for other in survey.kept
            if other.live == kept.live and other.name and not (other.undo or other.table)
        }
        if later := [run for run in survey.restores.after(kept.run) if run in replacing]:
            raise Refused(
                f"run {later[-1]} has replaced schema {kept.live} after run {kept.run}",
                hint=f"hasteward undo {later[-1]}   (that one first, with the same options)",
                code="undo.replaced",
            )


def _taken_out(survey: Survey, kept: Kept) -> list[str]:
    """The tables that somebody has removed from a kept schema."""
    if not kept.name:
        return []
    schema, tables = survey.schemas[kept.name], json.loads(survey.marks[kept.name].get("tables", b"[]"))
    return sorted(set(tables) - {*schema.tables, *schema.unread})


def _check_whole(survey: Survey, chosen: Collection[Kept], *, named: bool) -> list[str]:
    """Only a run that is `named` is undone in part. Returns notes for the plan."""
    gone = {live for kept in chosen for live in kept.beside} - {kept.live for kept in chosen}
    gone |= {f"{kept.live}.{table}" for kept in chosen for table in _taken_out(survey, kept)}
    if not gone:
        return []
    run = next(iter(chosen)).run
    text = f"run {run} has nothing kept of {', '.join(sorted(gone))}, so only a part of it can be undone"
    if named:
        return [text]
    raise Refused(text, hint=f"hasteward undo {run}   # with the same options", code="undo.incomplete")


def _check_server(
    context: EngineContext, server: Server, survey: Survey, chosen: Mapping[Kept, Names]
) -> list[str]:
    found, sources = survey.schemas, [kept.name for kept in chosen if kept.name]
    replaced = [found[kept.live] for kept in chosen if kept.live in found and not kept.table]
    incoming = [survey.marks[name].get(part, b"") for name in sources for part in ("programs", "views")]
    ours = [*sources, *(names.old for names in chosen.values())]
    # the kept schemas record the definers as they are, and an undo by a superuser brings them back
    notes = check_swap(context, server, replaced, ours=ours, incoming=incoming, force=True)
    check_ignored(server, (schema for schema in replaced if schema.triggers))
    check_functions(context, server, replaced)
    check_movable(context, server, [*replaced, *(found[name] for name in sources)])
    notes += live_events(context, server, replaced).notes(server, replaced)
    notes += [
        f"stays off, because nothing tells whether it ran: {how_to_enable(kept.live, *event)}"
        for kept in chosen
        for event in Rewrite().apply(survey.marks.get(kept.name, {}).get("programs", b"")).events.items()
    ]
    forced = any(FILTERED in survey.marks[name] for name in sources)
    moved = [*ours, *(kept.live for kept in chosen)]
    notes += blocker_notes(context, server, moved)
    return notes + read_followers(context, server, server.peers).check(moved=moved, force=forced)


def _plan(context: EngineContext, server: Server, survey: Survey, chosen: Mapping[Kept, Names]) -> Plan:
    steps = leftover_steps(survey, [kept.live for kept in chosen])
    gives_up, using = [], sessions(context, server)
    for kept, names in chosen.items():
        if kept.only_rows:  # such a run has kept nothing else
            interrupted = any(other.half and kept.run in {other.run, other.of} for other in survey.kept)
            plan = plan_undo(context, server, kept, names.old, interrupted=interrupted)
            return replace(plan, steps=(*steps, *plan.steps), after=survey.restores.last)
        steps.append(Step(_step(kept, names.old), Reversal.REVERSIBLE))
        live = survey.schemas.get(kept.live)
        if live is not None and not kept.table:
            users = counted(using[kept.live], "session")
            gives_up.append(f"schema {kept.live} ({describe_live(live, users)}; kept as {names.old})")
        elif live is not None and kept.made and kept.table in live.tables:
            gives_up.append(f"table {kept.table} of {kept.live} (kept in {names.old})")
    staying = "sequences and grants" if all(kept.table for kept in chosen) else "accounts"
    notes = (f"{staying} that the restore created stay",) if chosen else ()
    return Plan("", tuple(steps), tuple(gives_up), notes, after=survey.restores.last)


def _step(kept: Kept, old: str) -> str:
    if kept.table:
        source, target = (kept.live, old) if kept.made else (kept.name, kept.live)
        return f"move table {kept.table} from {source} to {target}"
    if kept.made or not kept.name:
        return f"move the tables of {kept.live} to {old}" + (f", and drop {kept.live}" if kept.made else "")
    return f"swap the tables of {kept.live} and {kept.name} in one RENAME"


def _put_back(
    context: EngineContext, server: Server, run: str, planned: Mapping[Kept, Names], survey: Survey
) -> PutBack:
    # `finish_interrupted` may have done the work
    left = {(kept.run, kept.live, kept.name) for kept in survey.kept}
    chosen = {kept: names for kept, names in planned.items() if (run, kept.live, kept.name) in left}
    recorder = Recorder(context, server, survey, [kept.live for kept in planned])
    announce = partial(recorder.swapped, undo=True)
    swaps, views = [names for kept, names in chosen.items() if not kept.table], dict[str, bytes]()
    try:
        with recorder.attempt():
            if swaps:
                counters = CounterRaiser(context, server)
                counters.for_schemas([names for names in swaps if names.new], {})
                views = swap(context, server, swaps, announce=announce, rows={"undo": "1", "of": run})
                counters.after_swap()
            for kept in (kept for kept in chosen if kept.table):
                _put_table_back(context, server, kept, chosen[kept], survey, announce=announce)
    except HastewardError as error:
        if any(kept.only_rows for kept in chosen):
            raise  # it tells the state of the table
        raise RunFailed(
            f"{error.message}; schema {', '.join(kept.live for kept in chosen)} is not restored",
            hint=f"hasteward undo {run}   (with the same options; does the rest)",
            code="undo.partly",
        ) from error
    finish(context, server, swaps, views)
    recorder.undone(run)
    undone = []
    for kept in chosen:
        what = f"table {kept.table} of {kept.live}" if kept.table else f"schema {kept.live}"
        undone.append(f"{what} is gone" if kept.made else f"{what} is as before the restore")
        if lost := _taken_out(survey, kept):
            undone[-1] = f"{what} is put back without {', '.join(lost)}"
        context.reporter.emit(StepDone("undo", undone[-1]))
    stayed = (names.old for kept, names in chosen.items() if kept.made or kept.only_rows or not kept.table)
    return PutBack(run, tuple(undone), tuple(stayed))


def _put_table_back(
    context: EngineContext,
    server: Server,
    kept: Kept,
    names: Names,
    survey: Survey,
    *,
    announce: Callable[[], None],
) -> None:
    if kept.only_rows:
        table = (kept.live, kept.table)
        rows = {"undo": "1", "of": kept.run}
        replace_rows(context, server, table, source=kept.name, old=names.old, rows=rows)
        announce()  # only now, or an undo that was killed before its change would count as done
        CounterRaiser(context, server).for_live_tables({table})
        return
    announce()
    if kept.live not in survey.schemas:
        create_missing(context, server, names, survey.schemas)
    move_back(context, server, kept, loading_name(server, context.run.job, 1), names.old)
