"""Undoes a restore: swaps the kept schemas with the restored ones.

Everything it needs is stored in the server (see `state`). Like a restore it swaps one schema at a time; after
a crash, the same command does the rest.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from hasteward import (
    ClusterRef,
    EngineContext,
    HastewardError,
    KeptBy,
    PhaseStarted,
    Plan,
    PutBack,
    Refused,
    Reversal,
    RunFailed,
    Step,
    StepDone,
    end_orphans,
    last_restore,
)
from hasteward_sql.formatting import counted
from hasteward_sql.mysql.catalog import Schema, read_all_marks, read_schemas
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.dumper import check_ignored
from hasteward_sql.mysql.gates import check_functions, check_movable, check_role, describe_live, sessions
from hasteward_sql.mysql.limits import check_swap
from hasteward_sql.mysql.quoting import identifier
from hasteward_sql.mysql.restore import kept_name, loading_name
from hasteward_sql.mysql.state import Kept, interrupted_run, kept_and_loading
from hasteward_sql.mysql.swap import Names, finish, finish_interrupted, swap
from hasteward_sql.mysql.table import move_back


def undo_restore(
    context: EngineContext, cluster: ClusterRef, server: Server, run: str, *, grouped: bool = False
) -> PutBack:
    """Undo the restore of `run`. Without `run`: the interrupted one, else the last one.

    An interrupted undo is finished, not reverted: its marker names the restore it was undoing.

    `grouped` is as in `restore`.
    """
    found = read_schemas(context, server)
    marks = read_all_marks(context, server, found)
    kept, loading = kept_and_loading(marks)
    died = interrupted_run(kept, loading)
    if loading and not died and (not run or run in loading.values()):
        return _remove(context, cluster, server, loading)
    wanted = run or died or _last(kept)
    if not wanted:
        return PutBack()
    chosen = sorted((one for one in kept if one.run == wanted), key=lambda one: one.live)
    half = [one for one in kept if one.half]
    if not chosen and wanted not in {one.of for one in half}:
        raise Refused(
            f"run {run} has kept nothing in the server that could be restored: it replaced nothing, or the"
            " replaced schemas were dropped (--no-keep-old, or by hand)",
            hint="hasteward get backups   (restore from a backup instead)",
            code="undo.nothing_kept",
        )
    check_role(context, server, force=False, grouped=grouped)
    _check(kept, chosen)
    replaced = [found[one.live] for one in chosen if one.live in found and not one.table]
    incoming = [marks[one.name].get(part, b"") for one in chosen for part in ("programs", "views")]
    ours = [one.name for one in chosen]
    # the kept schemas record the definers as they are, and an undo by a superuser brings them back
    notes = check_swap(context, server, replaced, ours=ours, incoming=incoming, force=True)
    check_ignored(server, (one for one in replaced if one.triggers))
    check_functions(context, server, replaced)
    check_movable(context, server, [*replaced, *(found[one.name] for one in chosen)])
    left = [
        *(f"drop {name}, left by an interrupted run" for name in loading),
        *(f"finish or revert the swap of schema {o.live} that run {o.run} had started" for o in half),
    ]
    plan = _plan(context, server, found, chosen, left=left)
    there = f" in {server.where}" if server.address else ""
    plan = replace(
        plan, title=f"undo the restore of run {wanted} in {cluster}{there}", notes=(*plan.notes, *notes)
    )
    if not context.approve(plan):
        return PutBack(wanted, planned_only=True)
    end_orphans(context, server.place)
    messages = finish_interrupted(context, server)
    context.reporter.emit(PhaseStarted("undo", plan.title))
    return _swap_all(context, server, wanted, chosen, messages=messages)


def _last(kept: Sequence[Kept]) -> str:
    """The last restore. What an undo replaced is restored only if its run is named."""
    return last_restore(KeptBy(one.job, one.run, one.undo) for one in kept)


def _check(kept: Sequence[Kept], chosen: Sequence[Kept]) -> None:
    for one in chosen:
        replacing = [other for other in kept if other.live == one.live and not (other.undo or other.table)]
        later = [other for other in replacing if other.job > one.job]
        if later:
            raise Refused(
                f"run {later[-1].run} has replaced schema {one.live} after run {one.run}",
                hint=f"hasteward undo {later[-1].run}   (that one first, with the same options)",
                code="undo.replaced",
            )


def _plan(
    context: EngineContext,
    server: Server,
    found: Mapping[str, Schema],
    chosen: Sequence[Kept],
    *,
    left: Sequence[str],
) -> Plan:
    steps = [Step(text, Reversal.REVERSIBLE) for text in left]
    gives_up = []
    for number, one in enumerate(chosen, 1):
        old = kept_name(server, context.run.job, number, one.table or one.live)
        steps.append(Step(_step(one, old), Reversal.REVERSIBLE))
        live = found.get(one.live)
        if live is not None and not one.table:
            users = counted(sessions(context, server)[one.live], "session")
            gives_up.append(f"schema {one.live} ({describe_live(live, users)}; kept as {old})")
        elif live is not None and one.made and one.table in live.tables:
            gives_up.append(f"table {one.table} of {one.live} (kept in {old})")
    notes = [] if any(one.made or one.table for one in chosen) else ["accounts that the restore created stay"]
    if len(chosen) > 1:
        notes.append("the schemas are swapped one after the other, not all at once")
    return Plan("", tuple(steps), tuple(gives_up), tuple(notes))


def _step(one: Kept, old: str) -> str:
    if one.table:
        source, target = (one.live, old) if one.made else (one.name, one.live)
        return f"move table {one.table} from {source} to {target}"
    if one.made:
        return f"move the tables of {one.live} to {old}, and drop {one.live}"
    return f"swap the tables of {one.live} and {one.name} in one RENAME"


def _remove(
    context: EngineContext, cluster: ClusterRef, server: Server, loading: Mapping[str, str]
) -> PutBack:
    """Undo a restore that died before its first swap, or that kept nothing of what it replaced."""
    run = max(loading.values())
    steps = tuple(Step(f"drop {name}, left by an interrupted run", Reversal.FORWARD_ONLY) for name in loading)
    title = f"remove what an interrupted restore of {cluster} was loading"
    if not context.approve(Plan(title, steps, notes=("the live schemas stay as they are",))):
        return PutBack(run, planned_only=True)
    end_orphans(context, server.place)
    return PutBack(run or "(not known)", tuple(finish_interrupted(context, server)))


def _swap_all(
    context: EngineContext, server: Server, run: str, chosen: Sequence[Kept], *, messages: Sequence[str]
) -> PutBack:
    undone, stayed, waiting = list(messages), [], list[Names]()
    for number, one in enumerate(chosen, 1):
        found = read_schemas(context, server)
        # `finish_interrupted` has reverted a half swap, or dropped the record of a copy that is gone
        if one.name not in found:
            undone += [f"{one.table or one.live} was dropped already"] if one.made else []
            continue
        old = kept_name(server, context.run.job, number, one.table or one.live)
        names = Names(one.live, one.name, old, vacate=one.made)
        try:
            _create_missing(context, server, found, names)
            if one.table:
                move_back(context, server, one, loading_name(server, context.run.job, number), old)
            elif not swap(context, server, names, of=run, last=len(chosen) == 1):
                waiting.append(names)
        except HastewardError as error:
            done = f" ({'; '.join(undone)})" if undone else ""
            raise RunFailed(
                f"{error.message}; schema {one.live} is not restored{done}",
                hint=f"hasteward undo {run}   (with the same options; does the rest)",
                code="undo.partly",
            ) from error
        what = f"table {one.table} of {one.live}" if one.table else f"schema {one.live}"
        text = f"{what} is gone" if one.made else f"{what} is as before the restore"
        context.reporter.emit(StepDone("undo", text))
        undone.append(text)
        stayed += [old] if one.made or not one.table else []
    finish(context, server, waiting)
    return PutBack(run, tuple(undone), tuple(stayed))


def _create_missing(
    context: EngineContext, server: Server, found: Mapping[str, Schema], names: Names
) -> None:
    """Create the live schema if it was dropped since, so that tables can be moved into it."""
    if names.live in found:
        return
    kept = found[names.new]
    charset = f"CHARACTER SET {kept.charset} COLLATE {kept.collation}"
    statement = f"CREATE DATABASE IF NOT EXISTS {identifier(names.live)} {charset}"
    server.run(context, statement, what=f"creating {names.live}")
