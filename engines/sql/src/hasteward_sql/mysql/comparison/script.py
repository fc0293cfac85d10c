# ruff: noqa: S608 - every name and value is quoted
"""Writes the script that puts rows back, for MariaDB, Galera and MySQL. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hasteward_sql.comparison.dialect import Script
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.comparison.checks import (
    check_parents,
    check_stored,
    check_unique,
    checks_before,
    differs,
    is_absent,
)
from hasteward_sql.mysql.comparison.sequences import fed_sequences
from hasteward_sql.mysql.comparison.server_checks import check_server
from hasteward_sql.mysql.comparison.staging import StagedRows
from hasteward_sql.mysql.comparison.steps import (
    END,
    LENIENT_MODE,
    STRICT_MODE,
    UTC,
    StepChain,
    comment,
    on_one_line,
    save_session,
    saved,
)
from hasteward_sql.mysql.facts.look import MysqlLook
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.restore.rows.definition import DumpedTable
from hasteward_sql.mysql.restore.rows.values import text_sql

#: Unlike SET NAMES, ``\\C`` also tells the client, which must know where a string ends.
_FIRST_LINE = (
    f"/*!\\C utf8mb4{END} SET NAMES utf8mb4{END}"
    " -- These marks are executed, and make a cut file fail. Keep them.\n"
)
#: The server's error for a file that was cut does not say so.
_ANNOUNCEMENT = (
    "SELECT 'If no count of rows follows, but a syntax error or no error, the file is cut short or damaged."
    f" In an open session, type ROLLBACK then.' AS started{END}\n"
)
_SETTINGS = """
-- The file stops in any other database. To try it on a copy, put the name of the copy here.
SET @hasteward_database = {database},
-- FALSE lets the other columns of an updated row change after the comparison.
    @hasteward_check_whole_rows = {checks_whole_rows},
-- TRUE commits even if triggers store other values than those below.
    @hasteward_accept_trigger_changes = FALSE,
-- TRUE writes to a replica or a read-only server, for example to one of two primaries.
    @hasteward_accept_replica = FALSE,
-- TRUE writes to a server that does not share the history of the compared server.
    @hasteward_accept_other_server = FALSE{end}

"""


def write_script(
    script: Script,
    tables: Mapping[str, DumpedTable],
    run_id: str,
    *,
    flavour: Flavour,
    compared: MysqlLook | None,
) -> Iterator[bytes]:
    """Yield the SQL script that puts rows back, in pieces.

    The rows go into temporary tables first, and are then checked and applied in one transaction. `run_id`
    keeps apart the temporary tables of two files in one session. `compared` is the live server, if any.
    """
    header = "".join(map(comment, script.comments))
    staged = _staged_rows(script, tables, run_id)
    if not staged:
        yield f"{header}SELECT 'no rows to put back' AS result;\n".encode()
        return
    yield f"{_FIRST_LINE}{header}".encode()
    steps = StepChain()
    yield "".join(_opening(steps, script, staged, flavour, compared)).encode()
    for rows in staged:
        yield f"\n{_heading(rows)}".encode()
        yield from rows.fill(script.read_value)
    yield "".join(_applying(steps, staged)).encode()


def _staged_rows(script: Script, tables: Mapping[str, DumpedTable], run_id: str) -> list[StagedRows]:
    """Plan a temporary table for each group of updates, and one for each table's inserts (group None)."""
    staged: list[StagedRows] = []
    for change in script.tables:
        # updates come first, because they may free a unique value for a missing row
        groups = [*change.updates, None] if change.insert_count else list(change.updates)
        for group in groups:
            name = identifier(f"hasteward_{run_id[-8:]}_{len(staged) + 1}")
            staged.append(StagedRows(name, change, tables[change.table.name[0]], group))
    inserts = [rows for rows in staged if rows.group is None]
    # A filler is a table whose INSERT triggers insert into other tables, which must be written after it.
    fillers = [rows.table for rows in inserts if rows.table.fills]
    for rows in inserts:
        rows.filler_count = sum(_creates_rows(filler, rows.table) for filler in fillers)
    return staged


def _creates_rows(filler: DumpedTable, table: DumpedTable) -> bool:
    """Return whether triggers of `filler` insert into `table`, so that `table` must be written later.

    A parent of `filler` is exempt: a trigger that adds a row's parent expects that it may exist.
    """
    is_parent = any(key.parent == table.name for key in filler.references)
    return table.name in filler.fills and not is_parent


def _opening(
    steps: StepChain,
    script: Script,
    staged: Sequence[StagedRows],
    flavour: Flavour,
    compared: MysqlLook | None,
) -> Iterator[str]:
    """Yield the start of the script: settings, session setup, temporary tables, and the transaction.

    Only the settings are meant to be read. The rest takes few lines, so that the rows come soon.
    """
    checks_whole_rows = "TRUE" if script.checks_whole_rows else "FALSE"
    yield _SETTINGS.format(database=text_sql(script.database), checks_whole_rows=checks_whole_rows, end=END)
    yield comment("The long lines check the server and prepare the session. The rows to review follow them.")
    yield save_session(script.database)
    yield on_one_line(
        steps.open_session(), *check_server(steps, flavour, compared), steps.fail_if_stopped(), _ANNOUNCEMENT
    )
    for rows in staged:
        yield steps.run(rows.create(), f"table {rows.table.name}: its temporary table could not be created")
    yield on_one_line(steps.begin(locks_absent_keys=any(rows.filler_count for rows in staged)))


def _heading(rows: StagedRows) -> str:
    """Return the comment above a table's rows, which tells the reviewer how to leave a row out."""
    if rows.group is None:
        return comment(f"Table {rows.table.name}: rows to insert. Remove a line to leave its row out.")
    title = comment(f"Table {rows.table.name}: rows to update. Remove a line to leave its row as it is.")
    return title + comment(f"A line has the current row, and then the restored {', '.join(rows.written)}.")


def _applying(steps: StepChain, staged: Sequence[StagedRows]) -> Iterator[str]:
    """Yield the part of the script that checks the live rows, writes, verifies the result, and commits."""
    yield "\n" + comment("Check the live rows. A step acts only if all earlier steps have succeeded.")
    for rows in staged:
        yield from checks_before(steps, rows)
    sequences = fed_sequences(staged)
    for sequence in sequences:
        yield "\n" + comment(f"Find out whether sequence {sequence.name} must be raised.")
        yield from sequence.check(steps)
    yield "\n" + comment("Put the rows back.")
    yield from _writes(steps, staged)
    yield "\n" + comment("Where triggers have changed reviewed values, write them once more, and compare.")
    for rows in _rewriting_order(staged):
        if _updated_columns(rows):
            yield _set_modes(steps, rows, zone=UTC)
            yield _update(steps, rows, f" AND {differs(rows, _updated_columns(rows))}")
    for rows in staged:
        yield from check_stored(steps, rows)
    for rows in staged:
        yield _add_to_summary(steps, rows)
    for sequence in sequences:
        yield from sequence.advance(steps)
    yield "\n" + comment("Commit if every step has succeeded. Otherwise roll back, and fail with the reason.")
    yield steps.commit()


def _writes(steps: StepChain, staged: Sequence[StagedRows]) -> Iterator[str]:
    """Yield the UPDATE and INSERT steps. Foreign keys in a cycle are checked after all of them.

    The server checks foreign keys wherever an order allows it: only then does Galera notice that another
    member deletes a parent at the same time.
    """
    # The tables whose rows are not inserted yet. Parents come first, so an awaited parent means a cycle.
    awaited = {rows.table.name for rows in staged if rows.group is None}
    unchecked = []
    for rows in sorted(staged, key=_writing_order):
        if rows.group is not None:
            yield _set_modes(steps, rows, zone=_zone_for_writing(rows))
            yield _update(steps, rows)
            continue
        is_in_circle = any(key.parent in awaited and not key.schema for key in rows.table.references)
        if is_in_circle:
            unchecked.append(rows)
        yield _set_modes(steps, rows, zone=_zone_for_writing(rows), checks_keys=not is_in_circle)
        if rows.takes_back_keys:
            yield from _take_back_keys(steps, rows)
        elif not rows.filler_count:
            yield from check_unique(steps, rows)
        yield _insert(steps, rows)
        awaited.remove(rows.table.name)
    yield steps.set(f"time_zone = {UTC}")
    for rows in unchecked:
        yield from check_parents(steps, rows)


def _writing_order(rows: StagedRows) -> tuple[bool, int]:
    """Return the sort key for writes: tables that triggers fill come late, foreign key updates last.

    A trigger would fail if we had inserted its row already. `filler_count` counts the tables whose triggers
    insert into this table, even indirectly, so the table sorts after all of them.
    """
    return _updates_foreign_key(rows), rows.filler_count


def _rewriting_order(staged: Sequence[StagedRows]) -> list[StagedRows]:
    """Return the order in which to rewrite values that triggers have changed.

    Children come first, because their triggers may change the parents. Tables that triggers fill come last.
    """
    children_first = reversed(staged)
    return sorted(children_first, key=lambda rows: rows.filler_count)


def _updates_foreign_key(rows: StagedRows) -> bool:
    """Return whether these rows update a foreign key column, and so must wait until all parents are back."""
    if rows.group is None:
        return False
    return any(rows.written.keys() & key.columns for key in rows.table.references)


def _zone_for_writing(rows: StagedRows) -> str:
    """Return SQL for the time zone in which to write these rows: the session's original one, or UTC.

    Triggers, defaults and generated columns expect the usual time zone. But a TIMESTAMP in a key needs UTC,
    because a local time is ambiguous when the clocks go back.
    """
    keys = [*rows.table.unique_keys, *(key.columns for key in rows.table.references)]
    timestamps = {name for name in rows.columns if rows.type_of(name) == "timestamp"}
    return UTC if any(timestamps.intersection(key) for key in keys) else saved("time_zone")


def _set_modes(steps: StepChain, rows: StagedRows, *, zone: str, checks_keys: bool = True) -> str:
    """Return the step that sets foreign_key_checks, the time `zone` and the SQL mode for writing `rows`.

    The mode is strict, unless a row has the ENUM value '', which strict mode rejects.
    """
    mode = LENIENT_MODE if rows.has_empty_enum else STRICT_MODE
    return steps.set(f"foreign_key_checks = {int(checks_keys)}, time_zone = {zone}, sql_mode = '{mode}'")


def _take_back_keys(steps: StepChain, rows: StagedRows) -> Iterator[str]:
    """Yield steps that give rows created by triggers their old key, finding them by another unique key."""
    assignments = ", ".join(f"live.{name} = staged.{name}" for name in map(identifier, rows.change.key))
    for key in rows.other_keys:
        statement = f"UPDATE {rows.joined(key=key)}\n  SET {assignments}\n  WHERE {steps.is_reached}"
        yield steps.run(statement, f"table {rows.table.name}: a trigger's row could not get its old key")


def _insert(steps: StepChain, rows: StagedRows) -> str:
    """Return the step that inserts the staged rows into the live table.

    Rows that triggers have already created are skipped; a later UPDATE gives them their values.
    """
    columns = ", ".join(map(identifier, rows.columns))
    values = ", ".join(rows.value_for(name, name) for name in rows.columns)
    source, condition = f"{rows.name} AS staged", rows.is_row
    if rows.filler_count:
        source = rows.joined("LEFT JOIN")
        condition += f" AND {is_absent('live', rows.change.key)}"
    statement = (
        f"INSERT INTO {identifier(rows.table.name)} ({columns})\n"
        f"  SELECT {values} FROM {source}\n"
        f"  WHERE {steps.is_reached} AND {condition} ORDER BY hasteward_row"
    )
    return steps.run(statement, f"table {rows.table.name}: a row could not be inserted")


def _updated_columns(rows: StagedRows) -> dict[str, str]:
    """Map the live columns that an UPDATE sets to their staged columns; for inserts, all but the key."""
    if rows.group is not None:
        return rows.written
    return {name: name for name in rows.columns if name not in rows.change.key}


def _update(steps: StepChain, rows: StagedRows, condition: str = "") -> str:
    """Return the step that copies the staged values into the live rows with the same key.

    `condition` is appended to the WHERE clause, and so begins with AND.
    """
    # A column with ON UPDATE CURRENT_TIMESTAMP (`stamped`) keeps its value if it is assigned to itself.
    values = {name: f"live.{identifier(name)}" for name in rows.table.stamped}
    for live, staged in _updated_columns(rows).items():
        values[live] = rows.value_for(live, staged)
    assignments = ", ".join(f"live.{identifier(name)} = {value}" for name, value in values.items())
    statement = f"UPDATE {rows.joined()}\n  SET {assignments}\n  WHERE {steps.is_reached}{condition}"
    return steps.run(statement, f"table {rows.table.name}: a row could not be updated")


def _add_to_summary(steps: StepChain, rows: StagedRows) -> str:
    """Return the step that adds a count such as "orders: 3 inserted" to the script's final message."""
    verb = "inserted" if rows.group is None else "updated"
    line = f"CONCAT({text_sql(f'{rows.table.name}: ')}, COUNT(*), ' {verb}')"
    query = (
        f"SELECT CONCAT_WS(', ', @hasteward_summary, {line}) INTO @hasteward_summary\n"
        f"  FROM {rows.name} AS staged WHERE {rows.is_row}"
    )
    return steps.run(query, f"table {rows.table.name}: its rows could not be counted")
