# ruff: noqa: S608 - every name and value is quoted
"""The steps that stop a script when the live rows are not as they were reviewed. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hasteward_sql.mysql.comparison.staging import StagedRows
from hasteward_sql.mysql.comparison.steps import StepChain
from hasteward_sql.mysql.facts.quoting import identifier, qualified
from hasteward_sql.mysql.restore.rows.column_types import NUMBERS, has_empty_member
from hasteward_sql.mysql.restore.rows.definition import TRANSACTIONAL
from hasteward_sql.mysql.restore.rows.values import INVALID_ENUM, text_sql


def checks_before(steps: StepChain, rows: StagedRows) -> Iterator[str]:
    """Yield the steps that stop the script, before any write, if the table is not as it was reviewed.

    Rows to insert (`rows.group` is None) must still be missing. Rows to update must be unchanged, and are
    locked. `filler_count` is not 0 if the script's other inserts may create these rows through triggers.
    """
    # Each INSERT into the temporary table ends with a row of NULLs, so these rows count the INSERTs.
    table = rows.table.name
    yield steps.stop_if(
        f"(SELECT COUNT(*) FROM {rows.name} AS staged WHERE NOT ({rows.is_row})) <> {rows.statement_count}",
        f"table {table}: a row of the file is damaged, or this session has applied the file already",
    )
    if rows.group is None:
        reason = f"table {table}: the key of a missing row exists now; was the file applied already?"
        # With the absent keys locked, only our own triggers can create these rows, so we may overwrite them.
        lock = "FOR UPDATE" if rows.filler_count else ""
        yield steps.stop_if(rows.is_row, reason, source=rows.joined(), lock=lock)
        if rows.takes_back_keys:
            yield from check_unique(steps, rows, lock)
        if rows.filler_count:
            query = f"SELECT COUNT(*) INTO {_earlier_count(rows)} FROM {identifier(table)}"
            yield steps.run(query, f"table {table}: its rows could not be counted")
    else:
        yield from _check_current(steps, rows)
    # The transaction has read the table by now, so nobody can alter it any more.
    yield steps.stop_if(
        f"TABLE_SCHEMA = DATABASE() AND TABLE_NAME = {text_sql(table)}"
        f" AND (UPPER(ENGINE) IN {TRANSACTIONAL}) IS NOT TRUE",
        f"table {table}: it is not transactional",
        source="information_schema.TABLES",
    )


def _check_current(steps: StepChain, rows: StagedRows) -> Iterator[str]:
    """Yield steps that lock the rows to update, and stop if one is gone or changed since the comparison."""
    yield _check_present(steps, rows, "a row to update is gone")
    restored = {name: name for name in rows.written}
    yield steps.stop_if(
        differs(rows, restored),
        f"table {rows.table.name}: a column to put back has changed since the comparison",
        source=rows.joined(),
        lock="FOR UPDATE",
    )
    whole_row = {name: name for name in rows.columns}
    yield steps.stop_if(
        f"@hasteward_check_whole_rows AND {differs(rows, whole_row)}",
        f"table {rows.table.name}: a row has changed since the comparison, in other columns;"
        " @hasteward_check_whole_rows = FALSE allows that",
        source=rows.joined(),
        lock="FOR UPDATE",
    )


def _check_present(steps: StepChain, rows: StagedRows, reason: str) -> str:
    """Return a step that stops the script if a staged row has no live row with its key."""
    return steps.stop_if(
        f"{rows.is_row} AND {is_absent('live', rows.change.key)}",
        f"table {rows.table.name}: {reason}",
        source=rows.joined("LEFT JOIN"),
        lock="FOR UPDATE",
    )


def is_absent(alias: str, key: Sequence[str]) -> str:
    """Return the condition that a LEFT JOIN found no row. IS NULL would also match the date 0000-00-00."""
    return f"{alias}.{identifier(key[0])} <=> NULL"


def check_unique(steps: StepChain, rows: StagedRows, lock: str = "") -> Iterator[str]:
    """Yield steps that stop the script if a live row has a unique value of a row to insert.

    The server enforces unique keys too, but MariaDB's error does not name the table. `lock` is a locking
    clause for the queries, such as FOR UPDATE.
    """
    for key in rows.other_keys:
        reason = f"table {rows.table.name}: another row has the unique {', '.join(key)} of a missing row"
        yield steps.stop_if(rows.is_row, reason, source=rows.joined(key=key), lock=lock)


def check_parents(steps: StepChain, rows: StagedRows) -> Iterator[str]:
    """Yield steps that lock the parents of rows inserted without foreign_key_checks, or stop without one.

    The script also stops if the table has got a new foreign key, which these steps would not check.
    """
    table = rows.table
    yield steps.stop_if(
        "(SELECT COUNT(*) FROM information_schema.REFERENTIAL_CONSTRAINTS WHERE CONSTRAINT_SCHEMA ="
        f" DATABASE() AND TABLE_NAME = {text_sql(table.name)}) > {len(table.references)}",
        f"table {table.name}: it has got another foreign key since the comparison",
    )
    for key in table.references:
        parent = qualified(key.schema, key.parent) if key.schema else identifier(key.parent)
        matches, conditions = [], [is_absent("parent", key.parent_columns)]
        for column, parent_column in zip(key.columns, key.parent_columns, strict=True):
            matches.append(f"parent.{identifier(parent_column)} = live.{identifier(column)}")
            conditions.append(f"live.{identifier(column)} IS NOT NULL")
        yield steps.stop_if(
            " AND ".join(conditions),
            f"table {table.name}: the parent of a row is gone from {key.parent} (foreign key)",
            source=f"{rows.joined()}\n  LEFT JOIN {parent} AS parent ON {' AND '.join(matches)}",
            lock="LOCK IN SHARE MODE",
        )


def check_stored(steps: StepChain, rows: StagedRows) -> Iterator[str]:
    """Yield steps that stop the script if, after all writes, triggers have changed the reviewed rows."""
    yield _check_present(steps, rows, "a trigger has removed a row or changed its key")
    yield steps.stop_if(
        f"NOT @hasteward_accept_trigger_changes AND {differs(rows, rows.written)}",
        f"table {rows.table.name}: a trigger has changed a reviewed value;"
        " @hasteward_accept_trigger_changes = TRUE allows that",
        source=rows.joined(),
        lock="FOR UPDATE",
    )
    if rows.filler_count:
        yield _check_no_doubles(steps, rows)


def _check_no_doubles(steps: StepChain, rows: StagedRows) -> str:
    """Return a step that stops the script if triggers made the table grow by more than the reviewed rows.

    Both counts are of the transaction's snapshot, so rows of other sessions are not among the added.
    """
    added = f"(SELECT COUNT(*) FROM {identifier(rows.table.name)}) - {_earlier_count(rows)}"
    reviewed = f"(SELECT NULLIF(COUNT(*), 0) FROM {rows.name} AS staged WHERE {rows.is_row})"
    return steps.stop_if(
        f"NOT @hasteward_accept_trigger_changes AND {added} > {reviewed}",
        f"table {rows.table.name}: a trigger has added rows that may double the reviewed ones;"
        " @hasteward_accept_trigger_changes = TRUE keeps both",
    )


def _earlier_count(rows: StagedRows) -> str:
    """Return the SQL variable that holds the live table's row count from before the first write.

    It is named after the temporary table of `rows`, and so is unique in the script.
    """
    return f"@{rows.name}"


def differs(rows: StagedRows, columns: Mapping[str, str]) -> str:
    """Return the condition that any of these live columns differs from its staged column."""
    conditions = [_is_same(rows, live, staged) for live, staged in columns.items()]
    return "NOT (" + "\n    AND ".join(conditions) + ")"


def _is_same(rows: StagedRows, column: str, staged_column: str) -> str:
    """Return the NULL-safe condition that a live value equals the staged one, regardless of collation."""
    live, staged = f"live.{identifier(column)}", f"staged.{identifier(staged_column)}"
    same_bytes = f"CAST({live} AS BINARY) <=> CAST({staged} AS BINARY)"
    column_type = rows.type_of(column)
    definition = rows.table.stored[column]
    if definition.is_rounded:
        # as text, the live value has the same six digits as in the dump
        return f"({live} <=> {staged} OR {same_bytes})"
    if column_type == "set":
        return f"({live} | 0) <=> ({staged} | 0)"
    if has_empty_member(definition.type):
        return f"IF(({live} | 0) = 0, {staged} <=> '{INVALID_ENUM.decode()}', {same_bytes})"
    if column_type == "json":
        # MySQL prints a DECIMAL within JSON as 1.10, and reads that as 1.1
        read_again = f"CAST(CAST({live} AS CHAR) AS JSON)"
        return f"({same_bytes} OR {read_again} <=> {staged})"
    return f"{live} <=> {staged}" if column_type in NUMBERS else same_bytes
