"""Swaps the live tables of schemas for other tables, so that no write reaches a table without its triggers.

A table with triggers can be renamed only inside its schema, and MariaDB has no lock that outlasts a RENAME.
So the swap has three steps:

1. One atomic RENAME waits for all locks. It swaps the tables without triggers, and parks the others under
   temporary names.
2. The outgoing parked tables lose their triggers, and all parked tables move to their new schemas.
3. The incoming parked tables get their triggers, and then their real names.

The steps are one script, which the client finishes even if hasteward is killed. Otherwise `finish_exchange`
does.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import chain

from hasteward import EngineContext, RunFailed
from hasteward_sql.mysql.collect.catalog import (
    INCOMPLETE,
    MARKER_TABLE,
    CrossSchemaKey,
    Schema,
    is_ours,
    read_all,
)
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.foreign_keys import ForeignKeyDefinition
from hasteward_sql.mysql.collect.marks import rename_swap_flag, set_mark_sql
from hasteward_sql.mysql.dump.definitions import trigger_tables, triggers_on
from hasteward_sql.mysql.facts.quoting import qualified, script, use
from hasteward_sql.mysql.restore.programs.activation import alter_like_sql, loadable
from hasteward_sql.mysql.restore.server.blockers import session_sql
from hasteward_sql.mysql.restore.server.parking import require_free_names, tied_tables
from hasteward_sql.mysql.restore.server.write_barriers import close_parked_sql

#: row of the marker table that lists the parked tables
PARKED = "parked"
#: the temporary names of outgoing and incoming tables, numbered by their position in that list
_OUT = "hasteward_out_{}"
_IN = "hasteward_in_{}"
#: a parked table has a constraint with the name of an incoming one
_NAME_TAKEN = ("ERROR 1025", "ERROR 1050", "ERROR 1826", "ERROR 3822")
_NO_SCHEMA = Schema("", "", "")


@dataclass(frozen=True, slots=True)
class SchemaMove:
    """One schema's swap: the tables of `live` go to `target`, and the tables of `source` take their place.

    `programs` has the triggers of the incoming tables. `journal` is the schema that records the move: the
    target of a swap, and the source of its reversal.
    """

    live: str
    source: str
    target: str
    journal: str
    programs: bytes = b""


@dataclass(frozen=True, slots=True)
class _Parking:
    """The `tables` that have a temporary name during a swap. Each mapping gives that name by real name."""

    tables: list[str]
    outgoing: dict[str, str]
    #: these are parked in their own schema first, where nobody can hold them up any more
    incoming: dict[str, str]
    #: the incoming tables that get triggers, and in Galera those that foreign keys tie to them
    triggered: dict[str, str]


@dataclass(frozen=True, slots=True)
class _MoveScript:
    """The SQL of one `SchemaMove`. The `first_renames` of all moves are joined into one statement."""

    record_parked: str
    first_renames: list[str]
    rest: bytes


def _rename_clause(source: str, table: str, target: str, name: str = "") -> str:
    """Return the clause of RENAME TABLE that moves `table` to the schema `target`, as `name` if given."""
    return f"{qualified(source, table)} TO {qualified(target, name or table)}"


def _rename_sql(parts: Sequence[str]) -> list[str]:
    """Return one atomic RENAME TABLE with these clauses, or no statement if there are none."""
    return [f"RENAME TABLE {', '.join(parts)}"] if parts else []


def _drop_triggers_sql(schema: Schema, tables: Iterable[str]) -> list[str]:
    """Return the statements that drop all triggers on these tables of a schema."""
    chosen = set(tables)
    names = [name for name, table in schema.trigger_tables.items() if table in chosen]
    return [f"DROP TRIGGER IF EXISTS {qualified(schema.name, name)}" for name in names]


def _move_script(
    context: EngineContext, server: Server, move: SchemaMove, schemas: Mapping[str, Schema], *, park_all: bool
) -> _MoveScript:
    """Build the SQL for one schema's swap.

    A table with triggers cannot change its schema. So the first RENAME only parks such tables under temporary
    names. The `rest` drops the old triggers, moves the parked tables, and creates the new triggers.
    `park_all` also parks incoming tables without triggers, which avoids clashes of constraint names.
    """
    live = schemas[move.live]
    source = schemas[move.source] if move.source else _NO_SCHEMA
    programs = loadable(server, move.programs)
    local_names = {
        name: name.lower() if server.lower_case else name for name in trigger_tables(programs).values()
    }
    tied = tied_tables(context, server, [(source.name, name) for name in local_names.values()])
    parking = _choose_parked(live, source, {name for _, name in tied}, park_all=park_all)

    second_renames = [
        _rename_clause(live.name, temporary, move.target, name)
        for name, temporary in parking.outgoing.items()
    ]
    for name, temporary in parking.incoming.items():
        second_renames.append(
            _rename_clause(source.name, temporary, live.name, parking.triggered.get(name, name))
        )
    rest = script(_drop_triggers_sql(live, parking.outgoing) + _rename_sql(second_renames))
    if parking.triggered:
        rest += script([*alter_like_sql(live, source), use(live.name)])
        rest += _unpark_with_triggers_sql(live.name, programs, local_names, parking.triggered)
    return _MoveScript(
        record_parked=set_mark_sql(move.journal, PARKED, json.dumps(parking.tables).encode()),
        first_renames=_first_renames(move, live, source, parking),
        rest=rest,
    )


def _choose_parked(live: Schema, source: Schema, getting_triggers: set[str], *, park_all: bool) -> _Parking:
    """Choose temporary names for `live` tables that have triggers and `source` tables that will get some.

    A table can change its schema only without triggers, and the temporary name keeps the application from
    writing to it meanwhile. With `park_all`, the other tables of `source` get a temporary name too.
    """
    # A table that has triggers already cannot leave `source`. Unparked, it makes the first RENAME fail,
    # before anything has changed.
    movable = set(source.content) - set(source.trigger_tables.values())
    leaving = set(live.content) & set(live.trigger_tables.values())
    arriving = movable if park_all else movable & getting_triggers
    tables = sorted(leaving | arriving)
    incoming = {name: _IN.format(number) for number, name in enumerate(tables) if name in movable}
    return _Parking(
        tables=tables,
        outgoing={name: _OUT.format(number) for number, name in enumerate(tables) if name in leaving},
        incoming=incoming,
        triggered={name: temporary for name, temporary in incoming.items() if name in getting_triggers},
    )


def _first_renames(move: SchemaMove, live: Schema, source: Schema, parking: _Parking) -> list[str]:
    """Return the clauses of the atomic RENAME that swaps each table, or parks it under a temporary name.

    The last clause renames a flag table, whose name shows after a crash whether the RENAME has happened.
    """
    renames = [
        _rename_clause(live.name, name, move.target) for name in live.content if name not in parking.outgoing
    ]
    renames += [
        _rename_clause(live.name, name, live.name, temporary) for name, temporary in parking.outgoing.items()
    ]
    # the marker of an incomplete schema travels with its tables
    if live.loading:
        renames.append(_rename_clause(live.name, MARKER_TABLE, move.target, INCOMPLETE))
    if INCOMPLETE in source.tables:
        renames.append(_rename_clause(source.name, INCOMPLETE, live.name, MARKER_TABLE))
    renames += [
        _rename_clause(source.name, name, live.name)
        for name in source.content
        if name not in parking.incoming
    ]
    renames += [
        _rename_clause(source.name, name, source.name, temporary)
        for name, temporary in parking.incoming.items()
    ]
    renames.append(rename_swap_flag(move.journal, back=move.journal == move.source))
    return renames


def _unpark_with_triggers_sql(
    schema: str, programs: bytes, local_names: Mapping[str, str], parked: Mapping[str, str]
) -> bytes:
    """Return the script that creates the triggers of parked tables, and then gives these their real names.

    `local_names` maps the table names in `programs` to the server's spelling, and `parked` maps that to the
    temporary name. A trigger that the RENAME would garble is left to `activate`; its table gets a barrier.
    """
    temporary_names = {dumped: parked[name] for dumped, name in local_names.items() if name in parked}
    triggers = triggers_on(programs, temporary_names)
    sql = triggers + b"\n" + script(["SET NAMES utf8mb4"])
    created = trigger_tables(triggers)
    incomplete = {
        local_names[table] for trigger, table in trigger_tables(programs).items() if trigger not in created
    }
    for name in sorted(incomplete & parked.keys()):
        sql += script(close_parked_sql(schema, name, parked[name]))
    renames = [_rename_clause(schema, temporary, schema, name) for name, temporary in parked.items()]
    return sql + script(_rename_sql(renames))


def exchange(
    context: EngineContext,
    server: Server,
    moves: Sequence[SchemaMove],
    schemas: Mapping[str, Schema],
    crossings: Iterable[CrossSchemaKey],
    *,
    seconds: int = 0,
) -> None:
    """Swap the tables of all `moves` in one script, whose first RENAME waits `seconds` for its locks.

    0 seconds means `longest_attempt`. `crossings` are the server's foreign keys between schemas. If the
    RENAME fails because a constraint's name is taken, it is tried again with temporary names for all incoming
    tables. Even after an error, the RENAME may have happened: the swap's flag table tells, and
    `finish_exchange` must then follow.
    """
    probes = _lock_probes_sql({move.live for move in moves}, crossings)
    what = f"the swap of {', '.join(move.live for move in moves)}"
    for park_all in (False, True):
        parts = [_move_script(context, server, move, schemas, park_all=park_all) for move in moves]
        records = [part.record_parked for part in parts]
        preparation = script([session_sql(context, seconds), *records, *probes])
        first_rename = _rename_sql(list(chain.from_iterable(part.first_renames for part in parts)))
        chunks = [preparation, script([*first_rename, session_sql(context)])]
        chunks += [part.rest for part in parts]
        context.check_lease()
        try:
            server.load(context, chunks, what=what, short=True)
        except RunFailed as error:
            if park_all or not _is_name_taken(error, line=preparation.count(b"\n") + 1):
                raise
        else:
            return


def _lock_probes_sql(swapped: set[str], crossings: Iterable[CrossSchemaKey]) -> list[str]:
    """Return a no-op ALTER for each table of another schema that has a foreign key into a `swapped` schema.

    After the swap, that key has to be dropped, which needs a lock on its table. The ALTER tries this lock
    beforehand, while the swap can still be given up.
    """
    children = {(key.schema, key.table) for key in crossings if key.target in swapped}
    return [
        f"ALTER TABLE {qualified(schema, table)} ENABLE KEYS"
        for schema, table in sorted(children)
        if schema not in swapped and not is_ours(schema)
    ]


def _is_name_taken(error: RunFailed, *, line: int) -> bool:
    """Return whether the RENAME in this `line` of a script failed because a constraint's name is in use."""
    return f" at line {line}:" in error.message and any(code in error.message for code in _NAME_TAKEN)


def finish_exchange(
    context: EngineContext, server: Server, moves: Mapping[SchemaMove, Mapping[str, bytes]]
) -> dict[str, Schema]:
    """Finish swaps whose first RENAME has succeeded, and return all schemas of the server.

    Tables that are still parked get their names, and the foreign keys that have followed the outgoing tables
    are dropped. `moves` maps each move to the marker rows of its journal.
    """
    schemas, crossings = read_all(context, server)
    rest = []
    for move, marks in moves.items():
        rest += _finish_parked_sql(move, marks, schemas)
    if rest:
        server.run(context, session_sql(context), *rest, what="giving parked tables their names")
        schemas, crossings = read_all(context, server)
    targets = {move.target for move in moves}
    keys = [
        ForeignKeyDefinition(key.schema, key.table, key.key, "")
        for key in crossings
        if targets & {key.schema, key.target}
    ]
    if keys:
        drops = [key.drop for key in keys]
        server.run(context, session_sql(context), *drops, what="detaching the replaced tables")
    return schemas


def _finish_parked_sql(
    move: SchemaMove, marks: Mapping[str, bytes], schemas: Mapping[str, Schema]
) -> list[str]:
    """Return the statements that finish an interrupted swap for the tables that still have temporary names.

    Raise Refused if somebody has taken the real name of a parked table.
    """
    if PARKED not in marks:
        return []
    live = schemas[move.live]
    source = schemas.get(move.source, _NO_SCHEMA)
    parked = list(enumerate(json.loads(marks[PARKED])))
    outgoing = {_OUT.format(number): name for number, name in parked if _OUT.format(number) in live.tables}
    incoming = {_IN.format(number): name for number, name in parked}
    moves = [_rename_clause(live.name, temporary, move.target, name) for temporary, name in outgoing.items()]
    barriers = []
    final_names = []
    waiting = []
    for temporary, name in incoming.items():
        if temporary in source.tables:
            moves.append(_rename_clause(source.name, temporary, live.name))
        if temporary in source.tables or temporary in live.tables:
            barriers += close_parked_sql(live.name, name, temporary)  # it may lack triggers until `activate`
            final_names.append(_rename_clause(live.name, temporary, live.name, name))
            waiting.append(
                ((source.name if temporary in source.tables else live.name, temporary), (live.name, name))
            )
    require_free_names(schemas, waiting)
    drops = _drop_triggers_sql(live, outgoing)
    # a trigger that was added in our schema at the last moment would keep its table out for good
    drops += _drop_triggers_sql(source, incoming)
    return drops + _rename_sql(moves) + barriers + _rename_sql(final_names)
