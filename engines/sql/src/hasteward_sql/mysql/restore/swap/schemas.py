"""Swaps schemas, all or none: their tables by `exchange`, then what cannot be renamed into another schema.

Stored programs and views are created from statements in our marker tables. After a crash at any point,
`finish_interrupted` finishes or reverts the swap with what is stored in the server.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import count

from hasteward import EngineContext, HastewardError, RunFailed, StepDone, Warned, some_of
from hasteward_sql.mysql.collect.catalog import (
    MARKER_TABLE,
    OLD_PREFIX,
    SWAPPED,
    WAITING,
    CrossSchemaKey,
    Schema,
    read_all,
    read_marks,
    read_marks_of,
    read_schemas,
)
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.foreign_keys import (
    INCOMING_KEYS,
    OWN_KEYS,
    add_keys,
    involving,
    read_keys,
    serialized,
)
from hasteward_sql.mysql.collect.history import read_survey
from hasteward_sql.mysql.collect.marks import (
    MOVING,
    REPLACING,
    Remedy,
    Stage,
    choose_remedy,
    create_marker_sql,
    kept_name,
    mark_text,
    origin_sql,
    set_mark_sql,
    swap_flag_table,
    unmark_sql,
)
from hasteward_sql.mysql.dump.definition_reader import Definitions
from hasteward_sql.mysql.dump.definitions import Title
from hasteward_sql.mysql.dump.section_writer import schema_options_sql
from hasteward_sql.mysql.facts.quoting import identifier, qualified
from hasteward_sql.mysql.restore.programs.activation import (
    Activation,
    activate,
    spare_changed_objects,
    try_definers_sql,
)
from hasteward_sql.mysql.restore.programs.events import live_definitions
from hasteward_sql.mysql.restore.programs.routine_grants import (
    ROUTINE_GRANTS,
    read_routine_grants,
    restore_routine_grants,
)
from hasteward_sql.mysql.restore.programs.waiting_views import complete_views
from hasteward_sql.mysql.restore.server.blockers import LockRetry, is_blocked
from hasteward_sql.mysql.restore.server.cleanup import remove_leftovers, unfinished_hint
from hasteward_sql.mysql.restore.server.parking import unpark
from hasteward_sql.mysql.restore.server.write_barriers import has_barrier_triggers, remove_barriers
from hasteward_sql.mysql.restore.swap.table_exchange import SchemaMove, exchange, finish_exchange
from hasteward_sql.mysql.restore.table.row_replacement import journal
from hasteward_sql.mysql.restore.table.unparking import unpark_table

#: row of the marker table: the schema to which a reversal moves the live tables; empty until one begins
_BACK = "back"
_Marks = Mapping[str, bytes]


@dataclass(frozen=True, slots=True)
class SwapNames:
    """The names of the three schemas in one swap."""

    live: str
    #: The schema with the restored tables, or "" if the live schema is only emptied.
    new: str
    #: The schema that receives the replaced tables.
    old: str
    #: Whether to drop the live schema once it is empty.
    vacate: bool = False
    #: Whether the live schema is missing or empty, and so needs no swap.
    fresh: bool = False

    @property
    def in_place(self) -> bool:
        """Whether the schema is loaded under its own name."""
        return self.new == self.live


def swap(
    context: EngineContext,
    server: Server,
    swaps: Sequence[SwapNames],
    *,
    announce: Callable[[], None],
    rows: Mapping[str, str],
) -> dict[str, bytes]:
    """Make the tables of each `new` schema live, and move the replaced tables to its `old` schema.

    The swap is retried while other sessions lock the tables. `announce` is called just before the first
    attempt, and `rows` are added to the marker table of `old`. After an error everything is as before, unless
    a warning or the code ``restore.partly`` says otherwise.

    Return, for `finish_swaps`, the SQL of the views that refer to something that does not exist yet, by
    schema.
    """
    stored = read_marks_of(context, server, [names.new for names in swaps])
    incoming = {names: stored[names.new] for names in swaps}
    moves = [_forward_move(names, marks.get("programs", b"")) for names, marks in incoming.items()]
    made: set[str] = set()
    locked_schemas = [names.live for names in swaps] + [names.new for names in swaps]
    patience = LockRetry(context, server, locked_schemas)
    try:
        for attempt in count(1):
            before, crossings = _prepare_all(context, server, swaps, rows, made)
            if attempt == 1:
                patience.schemas |= {key.schema for key in crossings if key.target in patience.schemas}
                announce()
            try:
                exchange(context, server, moves, before, crossings, seconds=patience.seconds)
            except RunFailed as error:
                old = read_schemas(context, server, swaps[0].old).get(swaps[0].old)
                if old is not None and SWAPPED in old.tables:
                    break  # The RENAME has worked. `activate` deals with the trigger that was refused.
                if not is_blocked(error):
                    raise
                for names in swaps:
                    _drop_unused_old_schema(context, server, names.old)
                patience.pause_after(error)
            else:
                break
        return _activate_restored(context, server, incoming, before)
    except BaseException as error:
        is_reverted = _revert_swaps(context, server, swaps)
        if is_reverted or not isinstance(error, RunFailed):
            raise
        raise RunFailed(
            f"the swap of {_live_names(swaps)} is unfinished, and tables may be missing: {error.message}",
            hint=unfinished_hint(rows.get("of", context.run.id)),
            code="restore.partly",
        ) from error


def _forward_move(names: SwapNames, programs: bytes = b"") -> SchemaMove:
    """Return the move that makes the restored tables live, and puts the live tables into `names.old`.

    That schema also records the move. `programs` has the triggers of the restored tables.
    """
    return SchemaMove(names.live, names.new, names.old, names.old, programs)


def _prepare_all(
    context: EngineContext,
    server: Server,
    swaps: Sequence[SwapNames],
    rows: Mapping[str, str],
    made: set[str],
) -> tuple[dict[str, Schema], list[CrossSchemaKey]]:
    """Create the schemas that will receive the replaced tables, with the extra marker `rows`.

    Return all schemas, and the foreign keys between schemas. This is repeated for each attempt, because
    others may have changed the schemas while the last attempt waited.

    A missing live schema is created, and remembered in `made` across attempts. While it has no objects, it is
    marked as "made", so that an undo drops it again.
    """
    schemas, crossings = read_all(context, server)
    for names in swaps:
        if names.live not in schemas:
            schemas[names.live] = create_missing(context, server, names, schemas)
            made.add(names.live)
    replaced = [schemas[names.live] for names in swaps]
    definitions = live_definitions(context, server, replaced)
    grants = read_routine_grants(context, server, replaced)
    statements = []
    for names, live in zip(swaps, replaced, strict=True):
        more = {**rows, "made": "1"} if names.live in made and live.bare else rows
        statements += _old_schema_sql(
            context,
            server,
            names,
            live,
            crossings,
            swaps=swaps,
            definitions=definitions[live.name],
            grants=grants[live.name],
            more=more,
        )
    context.check_lease()
    server.run(context, *statements, what=f"recording the definition of {_live_names(swaps)}")
    return schemas, crossings


def _live_names(swaps: Sequence[SwapNames]) -> str:
    return some_of([names.live for names in swaps])


def create_missing(
    context: EngineContext, server: Server, names: SwapNames, schemas: Mapping[str, Schema]
) -> Schema:
    """Create and return a live schema that was dropped meanwhile, so that tables can move into it.

    It gets the options of the schema `names.new` that the tables come from, if there is one.
    """
    options = schema_options_sql(schemas[names.new]) if names.new else ""
    context.check_lease()
    server.run(context, f"CREATE DATABASE {identifier(names.live)} {options}", what=f"creating {names.live}")
    return read_schemas(context, server, names.live)[names.live]


def _old_schema_sql(
    context: EngineContext,
    server: Server,
    names: SwapNames,
    live: Schema,
    crossings: Sequence[CrossSchemaKey],
    *,
    swaps: Sequence[SwapNames],
    definitions: Definitions,
    grants: bytes,
    more: Mapping[str, str],
) -> list[str]:
    """Return the SQL that creates the schema `names.old`, and marks it with all that a reversal needs.

    That is the live schema's `definitions`, `grants` on routines and foreign keys across schemas, and the
    marker rows in `more`. The stage is written last, so a schema that has a stage is fully prepared.
    """
    swapped = [other.live for other in swaps]  # all schemas that change in the same RENAME
    keys = read_keys(context, server, involving(crossings, names.live))
    programs, views = definitions
    texts = {"new": names.new, "beside": json.dumps(swapped), _BACK: "", **more}
    texts["tables"] = json.dumps(live.content)
    if names.vacate:
        texts["vacate"] = "1"
    rows = {"programs": programs, "views": views, ROUTINE_GRANTS: grants}
    rows[OWN_KEYS] = serialized(key for key in keys if key.schema == names.live)
    rows[INCOMING_KEYS] = serialized(key for key in keys if key.schema not in swapped)
    return [
        f"CREATE DATABASE {identifier(names.old)} {schema_options_sql(live)}",
        *(try_definers_sql(names.old, programs, views) if server.sets_definers else ()),
        create_marker_sql(names.old),
        swap_flag_table(names.old),
        *origin_sql(context, names.old, names.live, **texts),
        *(set_mark_sql(names.old, part, body) for part, body in rows.items()),
        set_mark_sql(names.old, "stage", Stage.SWAPPING.value.encode()),
    ]


def _activate_restored(
    context: EngineContext, server: Server, incoming: Mapping[SwapNames, _Marks], before: Mapping[str, Schema]
) -> dict[str, bytes]:
    """After the RENAME, give the restored tables their programs, views, foreign keys and routine grants.

    `incoming` has the marker rows of the restored schemas. `before` has the schemas as this run has just
    recorded them, and is empty when an interrupted run is finished. Return the SQL of the views that cannot
    be created yet, by schema.
    """
    recorded = read_marks_of(context, server, [names.old for names in incoming])
    outgoing = {names: recorded[names.old] for names in incoming}
    schemas = finish_exchange(
        context, server, {_forward_move(names): marks for names, marks in outgoing.items()}
    )
    activations = []
    for names, stored in incoming.items():
        live = schemas[names.live]
        marks = stored
        spared: set[Title] = set()
        # Programs and views that somebody may have created since they were recorded must not be lost.
        if names.live not in before or before[names.live].unmovable != live.unmovable:
            marks, spared = spare_changed_objects(
                context, server, live, stored, outgoing[names], altered=True
            )
        activations.append(Activation(names.live, marks, journal=names.old, like=names.new, spared=spared))
    pending_views = activate(context, server, [each for each in activations if each.is_needed(schemas)])
    for names, stored in incoming.items():
        add_keys(context, server, [(stored, OWN_KEYS), (outgoing[names], INCOMING_KEYS)])
    restore_routine_grants(context, server, *incoming.values(), *outgoing.values())
    _allow_writes(context, server, incoming, schemas)
    return pending_views


def _allow_writes(
    context: EngineContext, server: Server, swaps: Iterable[SwapNames], schemas: Mapping[str, Schema]
) -> None:
    """Remove the write barriers from tables that became live before they had their triggers.

    An incomplete schema that an undo brings back keeps its barriers.
    """
    journals = {
        names.live: names.old
        for names in swaps
        if has_barrier_triggers(schemas[names.live]) and not schemas[names.live].loading
    }
    remove_barriers(context, server, journals)


def finish_swaps(
    context: EngineContext, server: Server, swaps: Sequence[SwapNames], views: Mapping[str, bytes]
) -> None:
    """Create the `views` that waited for other schemas, drop the emptied schemas, and mark the swaps done."""
    complete_views(context, server, views)
    if staying := [names for names in swaps if not names.vacate]:
        _mark_finished(context, server, staying, read_schemas(context, server))
    # A live schema is dropped right after it was found empty, because an application may still fill it.
    for names in swaps:
        if names.vacate:
            _mark_finished(context, server, [names], read_schemas(context, server, names.live, names.new))


def _mark_finished(
    context: EngineContext, server: Server, swaps: Sequence[SwapNames], schemas: Mapping[str, Schema]
) -> None:
    """Drop the schemas that `swaps` have emptied, and mark each swap as done, in one session."""
    statements = []
    for names in swaps:
        live = schemas.get(names.live)
        new = schemas.get(names.new)
        if new and new.name.startswith(OLD_PREFIX) and not new.empty:
            # An undo could not move all kept tables, so their schema stays.
            statements += unmark_sql(new.name)
        elif new:
            statements.append(f"DROP DATABASE IF EXISTS {identifier(names.new)}")
        if names.vacate and live and live.bare:
            statements.append(f"DROP DATABASE {identifier(names.live)}")
        statements.append(set_mark_sql(names.old, "stage", Stage.KEPT.value.encode()))
    server.run(context, *statements, what=f"finishing the swap of {_live_names(swaps)}")


def _drop_unused_old_schema(context: EngineContext, server: Server, name: str) -> None:
    """Drop the schema that was prepared for the replaced tables of a swap that did not happen.

    If it holds any other table, only its flag and marker tables are dropped, so that no data is lost.
    """
    old = read_schemas(context, server, name).get(name)
    if old is None:
        return
    statements = []
    if WAITING in old.tables or SWAPPED in old.tables:
        # The RENAME of a killed run may still be waiting for a lock. Either that RENAME fails because the
        # flag is gone, or it has renamed the flag, and this DROP fails before the schema is dropped.
        statements.append(f"DROP TABLE {qualified(name, WAITING)}")
    if old.content or old.unread:
        statements.append(f"DROP TABLE IF EXISTS {qualified(name, MARKER_TABLE)}")
    else:
        statements.append(f"DROP DATABASE {identifier(name)}")
    server.run(context, *statements, what="removing an empty schema")


def _revert_swaps(context: EngineContext, server: Server, swaps: Sequence[SwapNames]) -> bool:
    """Revert failed swaps: move the original tables back, and recreate their stored programs.

    If that fails too, only warn, and return False. The next run then finishes or reverts the swaps.
    """
    try:
        schemas = read_schemas(context, server)
        begun = {names: read_marks(context, server, names.old) for names in swaps if names.old in schemas}
        # FORWARD means that the RENAME has happened. Otherwise no table has moved.
        if any(choose_remedy(marks, schemas[names.old]) is Remedy.FORWARD for names, marks in begun.items()):
            _move_back(context, server, begun)
            begun = {names: read_marks(context, server, names.old) for names in begun}
            _activate_replaced(context, server, begun, altered=False)
        for names in begun:
            _drop_unused_old_schema(context, server, names.old)
    except HastewardError as error:
        live = ", ".join(names.live for names in swaps)
        text = f"the swap of {live} could not be reverted: {error.message}; run the same command again"
        context.reporter.emit(Warned("restore.half_swapped", text))
        return False
    return True


def _move_back(context: EngineContext, server: Server, begun: Mapping[SwapNames, _Marks]) -> None:
    """Move the original tables back into the live schemas, after a swap has failed past its RENAME.

    `begun` has the marker rows of each swap's `old` schema. The restored tables were live for a moment and
    may have taken writes, so they are moved to a kept schema.
    """
    context.check_lease()
    taken = set(
        finish_exchange(context, server, {_forward_move(names): marks for names, marks in begun.items()})
    )
    moves = []
    statements = []
    for names, marks in begun.items():
        aside = names.new
        if not aside.startswith(OLD_PREFIX):  # in an undo, the tables return to their kept schema
            aside = kept_name(context.run.job, names.live, taken, lower_case=bool(server.lower_case))
            taken.add(aside)
            statements += [f"CREATE DATABASE {identifier(aside)}", create_marker_sql(aside)]
            statements += origin_sql(context, aside, names.live)
        statements.append(set_mark_sql(names.old, _BACK, aside.encode()))
        moves.append(SchemaMove(names.live, names.old, aside, names.old, marks["programs"]))
    server.run(context, *statements, what="preparing to revert the swap")
    try:
        exchange(context, server, moves, *read_all(context, server))
    except RunFailed:
        # The error only matters if the RENAME itself has not happened.
        if SWAPPED in read_schemas(context, server)[moves[0].journal].tables:
            raise
    for move in moves:
        text = (
            f"other tables of {move.live} were live for a moment; with any writes, they are in {move.target}"
        )
        context.reporter.emit(
            Warned(
                "restore.set_aside", f"{text}; save what you need, then remove that with `hasteward discard`"
            )
        )


def _activate_replaced(
    context: EngineContext, server: Server, begun: Mapping[SwapNames, _Marks], *, altered: bool
) -> None:
    """After a swap is reverted, give the original tables their programs, views, keys and grants again.

    `begun` has the marker rows that were stored before the swap. `altered` means that somebody may have
    changed programs or views since then.
    """
    moves = {
        SchemaMove(names.live, names.old, marks[_BACK].decode(), names.old): marks
        for names, marks in begun.items()
        if _BACK in marks
    }
    schemas = finish_exchange(context, server, moves)
    activations = []
    for names, stored in begun.items():
        restored = read_marks(context, server, names.new)
        marks, spared = spare_changed_objects(
            context, server, schemas[names.live], stored, restored, altered=altered
        )
        activations.append(Activation(names.live, marks, journal=names.old, like=names.old, spared=spared))
    pending_views = activate(context, server, activations)
    for stored in begun.values():
        add_keys(context, server, [(stored, OWN_KEYS), (stored, INCOMING_KEYS)])
    restore_routine_grants(context, server, *begun.values())
    _allow_writes(context, server, begun, schemas)
    complete_views(context, server, pending_views)


def finish_interrupted(context: EngineContext, server: Server, restored: Collection[str] = ()) -> list[str]:
    """Finish or revert the swaps of interrupted runs, remove their leftovers, and return what was done.

    The caller holds the Lease or the server's lock, so none of these runs is still alive. Runs of other
    clusters are left alone, unless they have worked on a schema that is being `restored` now.
    """
    messages = unpark(context, server)
    spared: set[str] = set()
    if not context.share.is_whole:
        spared = read_survey(context, server).of_other_clusters(restored)
    schemas = read_schemas(context, server)
    old_schemas = [name for name in schemas if name.startswith(OLD_PREFIX) and name not in spared]
    by_remedy: dict[Remedy, dict[SwapNames, _Marks]] = {kind: {} for kind in Remedy}
    for old, marks in read_marks_of(context, server, old_schemas).items():
        names = SwapNames(mark_text(marks, "live"), mark_text(marks, "new"), old, vacate="vacate" in marks)
        messages += _finish_interrupted_table(context, server, names, marks)
        by_remedy[choose_remedy(marks, schemas[old])][names] = marks
    to_revert = by_remedy[Remedy.BACK]
    to_finish = list(by_remedy[Remedy.FORWARD])
    if to_revert or to_finish:
        context.check_lease()
        _revert_interrupted_swaps(context, server, to_revert, schemas)
        _finish_interrupted_swaps(context, server, to_finish, schemas)
    if to_revert or to_finish or messages:
        schemas = read_schemas(context, server)
    started = "which an interrupted run had started"
    messages += [f"reverted the swap of schema {names.live}, {started}" for names in to_revert]
    messages += [f"finished the restore of schema {names.live}, {started}" for names in to_finish]
    messages += remove_leftovers(context, server, schemas, spared)
    for text in messages:
        context.reporter.emit(StepDone("restore", text))
    return messages


def _finish_interrupted_table(
    context: EngineContext, server: Server, names: SwapNames, marks: _Marks
) -> list[str]:
    """Resolve the replacement of rows or the move of a table that `marks` show as unfinished, if any.

    Return messages that say what was done.
    """
    messages = []
    if REPLACING in marks:
        outcome = "finished" if journal.settle(context, server, names.old) else "reverted"
        table = f"{names.live}.{marks['table'].decode()}"
        messages.append(f"{outcome} the replacement of {table}, which an interrupted run had started")
    if MOVING in marks:
        unpark_table(context, server, names.old, marks)
        messages.append(
            f"table {marks['table'].decode()} is in {names.old}; an interrupted run was moving it"
        )
    return messages


def _revert_interrupted_swaps(
    context: EngineContext, server: Server, swaps: Mapping[SwapNames, _Marks], schemas: Mapping[str, Schema]
) -> None:
    """Clean up interrupted swaps whose original tables are live, and recreate programs that may be lost."""
    # The marker row "back" is empty if the live schema was never changed. Programs may be lost if it is
    # filled (the tables were swapped and moved back), or missing (an older hasteward, which dropped the
    # triggers before the RENAME).
    changed = {
        names: marks for names, marks in swaps.items() if marks.get(_BACK) != b"" and names.live in schemas
    }
    if changed:
        _activate_replaced(context, server, changed, altered=True)
    for names in swaps:
        _drop_unused_old_schema(context, server, names.old)


def _finish_interrupted_swaps(
    context: EngineContext, server: Server, swaps: Sequence[SwapNames], schemas: Mapping[str, Schema]
) -> None:
    """Complete interrupted swaps whose RENAME has happened, by giving the restored tables their programs."""
    incoming = {names: read_marks(context, server, names.new) for names in swaps if names.live in schemas}
    # Only the last step drops the marker table of `new`. So if that is gone, the programs are live already.
    incoming = {names: marks for names, marks in incoming.items() if marks or not names.new}
    pending_views = _activate_restored(context, server, incoming, before={})
    finish_swaps(context, server, swaps, pending_views)
