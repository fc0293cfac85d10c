"""Moves one table into a live schema, and out again.

The RENAME that gives the table its live name, or takes it away, also moves the marker table that records this
for an undo. So both happen or neither. Triggers and keys are changed while the table is parked, so it never
lacks them under its live name. What a crash leaves is empty, parked or marked as loading, and the next run
removes it.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass

from hasteward import EngineContext, HastewardError, Lack, LackKind, RunFailed, Warned
from hasteward_sql.mysql.collect.accounts import grant_mode_sql
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, read_marks, read_schemas
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.foreign_keys import (
    INCOMING_KEYS,
    OWN_KEYS,
    ForeignKeyDefinition,
    read_keys,
    serialized,
)
from hasteward_sql.mysql.collect.lacks import report_lack
from hasteward_sql.mysql.collect.marks import MOVING, KeptSchema, create_marker_sql, record_sql, set_mark_sql
from hasteward_sql.mysql.collect.parked_tables import TableMove, TableName, parked_name, read_links
from hasteward_sql.mysql.dump.definition_reader import read_programs
from hasteward_sql.mysql.dump.definitions import only_triggers, trigger_tables, triggers_on
from hasteward_sql.mysql.facts.quoting import identifier, qualified, script, use
from hasteward_sql.mysql.facts.scanner import tokens, unquoted
from hasteward_sql.mysql.facts.table_filter import FOREIGN_KEY
from hasteward_sql.mysql.restore.programs.activation import loadable
from hasteward_sql.mysql.restore.server.blockers import LockRetry, is_blocked, session_sql
from hasteward_sql.mysql.restore.server.parking import ordering_moves
from hasteward_sql.mysql.restore.swap.schemas import SwapNames, finish_interrupted
from hasteward_sql.mysql.restore.table.dropped_table import (
    TableAttachments,
    report_orphans,
    triggers_of,
)
from hasteward_sql.mysql.restore.table.unparking import unpark_table

_ERROR = re.compile(r"ERROR (\d+) \(\w+\) at line (\d+): (.*)", re.DOTALL)
#: errors that a second try would have too
_PERMANENT_ERRORS = {
    *(1044, 1142, 1143),  # a privilege is missing
    *(1005, 1054, 1215, 1506, 1821, 1822, 1824, 1825, 3734, 3780, 6125),  # a column or a parent does not fit
    *(1022, 1359, 1823, 1826),  # a name is taken
    *(1133, 1410),  # an account is gone
}
#: Nobody needs the grant of a dropped account.
_NO_LACK = re.compile(r"ERROR (?:1133|1410) ")
_FROM_EXPORT = "create it from its definition in hasteward export"


@dataclass(frozen=True, slots=True)
class _Part:
    """A part of a script. A part with a `title` is optional: if it is rejected, the run goes on."""

    sql: bytes
    title: str = ""
    #: how to add it later
    remedy: str = ""


def add_table(
    context: EngineContext,
    server: Server,
    names: SwapNames,
    loaded: str,
    name: str,
    *,
    rows: Mapping[str, str] | None,
    belongings: TableAttachments | None = None,
) -> None:
    """Move the table `loaded` from `names.new` into the live schema as `name`, and drop `names.new`.

    `belongings` are the table's triggers, foreign keys, sequences and grants. `rows` are extra rows for the
    marker table. If `rows` is None, no marker table is kept, so the move cannot be undone.
    """
    extra_rows = rows or {}
    preparation = record_sql(context, names.new, names.live, table=name, made="1", **extra_rows)
    marker_moves = []
    if rows is not None:
        preparation.append(_create_schema_sql(names.old))
        marker_moves.append(((names.new, MARKER_TABLE), (names.old, MARKER_TABLE)))
    if belongings and belongings.sequences:
        preparation += _sequences_sql(context, server, names, belongings)
    move = ((names.new, loaded), (names.live, name))
    parts = _as_parts(preparation)
    parts += _move_in_parts(context, server, move, belongings or TableAttachments(), marker_moves)
    parts += _drop_schema_parts(names.new)
    _run_script(context, server, parts, [names.live])
    if belongings:
        for text in belongings.notes:
            context.reporter.emit(Warned("restore.left_out", text))
        report_orphans(context, server, (names.live, name))


def _sequences_sql(
    context: EngineContext, server: Server, names: SwapNames, belongings: TableAttachments
) -> list[str]:
    """Return the statements that move the table's sequences into the live schema, if they are missing there.

    Sequences that exist stay as they are. An undo does not remove the moved
    sequences, because other tables may use them too.
    """
    schemas = read_schemas(context, server, names.new, names.live)
    named = {name.lower() if server.lower_case else name for name in belongings.sequences}
    used = named & set(schemas[names.new].sequences)
    existing = set(schemas[names.live].sequences)
    return [_rename_sql(((names.new, name), (names.live, name))) for name in sorted(used - existing)]


def move_back(context: EngineContext, server: Server, kept: KeptSchema, new: str, old: str) -> None:
    """Undo the move that `kept` records: take an added table out into `old`, or put a removed table back.

    `new` is a temporary schema to work in. `old` records this undo, so that it can be undone in turn.
    """
    live_table = (kept.live, kept.table)
    rows = {"table": kept.table, "undo": "1", "of": kept.run}
    if not kept.made:
        rows["made"] = "1"
    preparation = [_create_schema_sql(new), create_marker_sql(new), _create_schema_sql(old)]
    preparation += record_sql(context, new, kept.live, **rows)
    # The table's RENAME also puts this undo's marker table in place, and retires that of the undone run.
    marker_moves = [
        ((new, MARKER_TABLE), (old, MARKER_TABLE)),
        ((kept.name, MARKER_TABLE), (new, MARKER_TABLE)),
    ]
    clean_up = _drop_schema_parts(kept.name, new)

    if kept.made:  # the run has added the table, so take it out
        triggers_and_keys = _read_triggers_and_keys(context, server, live_table)
        preparation += [set_mark_sql(new, part, body) for part, body in triggers_and_keys.items()]
        # Triggers and keys are dropped under a temporary name, before the table leaves its schema.
        destination = (kept.live, parked_name(old)) if triggers_and_keys else (old, kept.table)
        ordering = ordering_moves(context, server, live_table)
        move_out = _rename_sql((live_table, destination), *marker_moves, *ordering)
        _run_script(context, server, _as_parts([*preparation, move_out]) + clean_up, [kept.live])
        if triggers_and_keys:
            unpark_table(context, server, old, read_marks(context, server, old))
        return

    # The run has removed the table, so put it back with the triggers and keys that were saved then.
    stored = read_marks(context, server, kept.name)
    if OWN_KEYS in stored:
        preparation.append(set_mark_sql(kept.name, MOVING, b"1"))
    belongings = TableAttachments.stored_in(stored)
    parts = _as_parts(preparation)
    parts += _move_in_parts(context, server, ((kept.name, kept.table), live_table), belongings, marker_moves)
    _run_script(context, server, parts + clean_up, [kept.live, kept.name])
    report_orphans(context, server, live_table)


def _read_triggers_and_keys(context: EngineContext, server: Server, table: TableName) -> dict[str, bytes]:
    """Return marker rows that save a live table's triggers and foreign keys, or {} if it has neither.

    An undo drops them when it takes the table out of its schema, and they are needed to put it back. The row
    `MOVING` tells the next run to finish an interrupted move.
    """
    live, name = table
    schema = read_schemas(context, server, live)[live]
    programs = b""
    if name in schema.trigger_tables.values():
        programs = read_programs(context, server, schema)
    keys = read_keys(context, server, read_links(context, server, table))
    if not (programs or keys):
        return {}
    return {
        "programs": only_triggers(programs, triggers_of(server, programs, name)),
        OWN_KEYS: serialized(key for key in keys if (key.schema, key.table) == table),
        INCOMING_KEYS: serialized(key for key in keys if (key.schema, key.table) != table),
        MOVING: b"1",
    }


def _move_in_parts(
    context: EngineContext,
    server: Server,
    move: TableMove,
    belongings: TableAttachments,
    marker_moves: Sequence[TableMove],
) -> Iterator[_Part]:
    """Yield the script that moves a table into the live schema, with its keys, triggers and grants.

    The table gets its keys and triggers under a temporary name, so that no write can bypass them. The RENAME
    to its final name also performs `marker_moves`, so that the record for an undo changes atomically with it.
    """
    source, (live, name) = move
    home, _ = source
    parked = parked_name(home)
    use_live = script(["SET NAMES utf8mb4", use(live)])
    if belongings.keys or belongings.triggers:
        yield _Part(script([_rename_sql((source, (live, parked)))]))
        source = (live, parked)
    # The triggers come first, because in Galera they must not change on a table with a live parent.
    late_triggers = []
    for trigger, table in trigger_tables(belongings.triggers).items():
        title = f"trigger {trigger} in {live}"
        create = loadable(server, only_triggers(belongings.triggers, [trigger])) + b"\n"
        create_on_parked = triggers_on(create, {table: parked})
        if trigger_tables(create_on_parked):
            yield _Part(use_live + create_on_parked, title, _FROM_EXPORT)
        else:  # The RENAME would garble this trigger, so it is created afterwards.
            late_triggers.append(_Part(use_live + create, title, _FROM_EXPORT))
    for clause in belongings.keys:
        add = b"ALTER TABLE %b ADD %b;\n" % (parked.encode(), _key_for_parked_table(clause, name, parked))
        _constraint, _space, key_name, *_ = tokens(clause)
        key = ForeignKeyDefinition(live, name, unquoted(key_name), clause.decode(errors="replace"))
        yield _Part(use_live + add, key.title, f"{use(live)}; {key.add}")
    parents = [(live, parent) for parent in map(_parent_in_own_schema, belongings.keys) if parent]
    ordering = ordering_moves(context, server, (live, name), parents)
    yield _Part(use_live + script([_rename_sql((source, (live, name)), *marker_moves, *ordering)]))
    yield from late_triggers
    for grant in belongings.grants:
        yield _Part(
            use_live + script([grant_mode_sql(server), grant]), grant, "run it as an account that may"
        )


def _parent_in_own_schema(clause: bytes) -> str:
    """Return the table that a foreign key clause refers to, or "" if that is in another schema."""
    key = FOREIGN_KEY.match(clause)
    if key is None:
        return ""
    parent_schema, parent, _column = key.groups()
    return "" if parent_schema else unquoted(parent)


def _key_for_parked_table(clause: bytes, name: str, parked: str) -> bytes:
    """Return a foreign key clause of table `name`, for use while it has the temporary name `parked`.

    Only a key that refers to the table itself changes: it must refer to `parked`.
    """
    key = FOREIGN_KEY.match(clause)
    if key is None or _parent_in_own_schema(clause) != name:
        return clause
    parent_start, parent_end = key.span(2)
    return clause[:parent_start] + parked.encode() + clause[parent_end:]


def _create_schema_sql(schema: str) -> str:
    return f"CREATE DATABASE {identifier(schema)}"


def _rename_sql(*moves: TableMove) -> str:
    return "RENAME TABLE " + ", ".join(f"{qualified(*old)} TO {qualified(*new)}" for old, new in moves)


def _as_parts(statements: Iterable[str]) -> list[_Part]:
    """Make each statement a part of its own, so that the script can be resumed at any of them."""
    return [_Part(script([statement])) for statement in statements]


def _drop_schema_parts(*schemas: str) -> list[_Part]:
    return _as_parts(f"DROP DATABASE {identifier(name)}" for name in schemas)


def _run_script(
    context: EngineContext, server: Server, parts: Sequence[_Part], schemas: Sequence[str]
) -> None:
    """Run `parts` as one script, which the client finishes even if hasteward is killed.

    The script locks tables of `schemas`. It is resumed after a part that was blocked or left out. After any
    other error, the half-done move is cleaned up.
    """
    patience = LockRetry(context, server, schemas)
    while parts:
        parts = [*_as_parts([session_sql(context, patience.seconds)]), *parts]
        context.check_lease()
        try:
            parts = _attempt(context, server, parts, patience)
        except HastewardError:
            with contextlib.suppress(HastewardError):
                finish_interrupted(context, server)
            raise


def _attempt(
    context: EngineContext, server: Server, parts: Sequence[_Part], patience: LockRetry
) -> Sequence[_Part]:
    """Run the script once, and return the parts that still have to run.

    A part that was blocked by a lock is returned for a retry, after a pause. An optional part that can never
    succeed is left out and reported. Any other error is raised.
    """
    try:
        server.load(context, [part.sql for part in parts], what="moving the table", short=True)
    except RunFailed as error:
        failure = _ERROR.search(error.message)
        if failure is None:
            raise
        number, line, reason = failure.groups()
        remaining = _from_line(parts, int(line))
        if not remaining:
            raise
        if is_blocked(error):
            patience.pause_after(error)
            return remaining
        failed = remaining[0]
        if int(number) not in _PERMANENT_ERRORS or not failed.title:
            raise
        if _NO_LACK.search(error.message):
            context.reporter.emit(Warned("restore.left_out", f"{failed.title} is left out: {reason}"))
        else:
            report_lack(context, server, Lack(LackKind.OBJECT, failed.title, reason.strip(), failed.remedy))
        return remaining[1:]
    return []


def _from_line(parts: Sequence[_Part], line: int) -> Sequence[_Part]:
    """Return the parts that remain after an error in this `line` of the script, from the failed part on.

    The result is empty if the script has no such line.
    """
    for index, part in enumerate(parts):
        line -= part.sql.count(b"\n")
        if line <= 0:
            return parts[index:]
    return []
