# ruff: noqa: S608 - every name and value is quoted
"""Writes the steps of a script that raise sequences, by the same rule as a restore. Pure.

The server raises an AUTO_INCREMENT by itself when it gets the rows.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from hasteward_sql.mysql.comparison.staging import StagedRows
from hasteward_sql.mysql.comparison.steps import StepChain
from hasteward_sql.mysql.facts.quoting import identifier, qualified
from hasteward_sql.mysql.restore.counters.number_feeds import NumberFeed, NumberForm
from hasteward_sql.mysql.restore.counters.rule import (
    NUMBER,
    Holder,
    narrowest_key,
    rule_statements,
    sequence_state,
)
from hasteward_sql.mysql.restore.rows.values import text_sql


@dataclass(frozen=True, slots=True)
class FedSequence:
    """A sequence whose numbers the script puts back. The user `variable` carries the number to pass."""

    name: str
    sql: str
    variable: str
    holders: Sequence[Holder]

    def check(self, steps: StepChain) -> Iterator[str]:
        """Yield the steps that find out how far the sequence is behind. They precede the writes."""
        failure = f"sequence {self.name} could not be compared with the rows"
        for statement in rule_statements(sequence_state(self.sql), self.holders):
            yield steps.run(statement, failure)
        yield steps.set(f"{self.variable} = CAST({NUMBER} AS DECIMAL(30))")

    def advance(self, steps: StepChain) -> Iterator[str]:
        """Yield the steps that raise the sequence and report that. They come last: SETVAL has no rollback.

        SETVAL takes only a literal. It never lowers a sequence, and returns NULL instead.
        """
        call = f"CONCAT({text_sql(f'SELECT SETVAL({self.sql}, ')}, {self.variable}, ') INTO {self.variable}')"
        is_needed = f"{steps.is_reached} AND {self.variable} IS NOT NULL"
        yield steps.run(
            f"EXECUTE IMMEDIATE IF({is_needed}, {call}, 'DO 0')", f"sequence {self.name} could not be raised"
        )
        line = f"CONCAT({text_sql(f'sequence {self.name} goes on after ')}, {self.variable})"
        yield steps.set(f"@hasteward_summary = CONCAT_WS(', ', @hasteward_summary, {line})")


def fed_sequences(staged: Sequence[StagedRows]) -> list[FedSequence]:
    """Return the sequences that fill a column which the script writes."""
    writers: dict[NumberFeed, list[StagedRows]] = {}
    for rows in staged:
        written = {name.lower() for name in rows.written}
        for feed in dict.fromkeys(rows.table.feeds):
            if feed.form is not NumberForm.COMPUTED and feed.holder.column in written:
                writers.setdefault(feed, []).append(rows)
    sequences = []
    for number, origin in enumerate(dict.fromkeys(feed.origin for feed in writers), 1):
        schema, name = origin.table
        # Without its schema, the name also fits a copy on which the script is tried.
        sql = identifier(name) if schema == staged[0].table.schema else qualified(schema, name)
        holders = [_holder(feed, parts) for feed, parts in writers.items() if feed.origin == origin]
        sequences.append(FedSequence(name, sql, f"@hasteward_sequence_{number}", holders))
    return sequences


def _holder(feed: NumberFeed, writers: Sequence[StagedRows]) -> Holder:
    """Describe a column that a sequence fills, so that the rule can read its numbers before any is written.

    `writers` are the staged rows that the script writes to the column; all belong to one table. The rule gets
    the live rows (`before`), the staged rows (`arriving`), and both together (`after`).
    """
    table = writers[0].table
    key = narrowest_key(feed.holder.column, table.unique_keys)
    columns = [feed.holder.column]
    if key:
        columns += key.others
    live_table = identifier(table.name)
    live_rows = f"SELECT {', '.join(map(identifier, columns))} FROM {live_table}"
    staged_rows = " UNION ALL ".join(_select_staged(rows, columns) for rows in writers)
    return Holder(
        feed,
        key,
        after=f"({live_rows} UNION ALL {staged_rows})",
        before=live_table,
        arriving=f"({staged_rows})",
    )


def _select_staged(rows: StagedRows, columns: Sequence[str]) -> str:
    """Return a SELECT of the staged values for the live table's `columns`; NULL for a column not staged."""
    sources = {name.lower(): identifier(name) for name in rows.columns}
    # For a column that the script writes, the new value counts.
    for live_column, staged_column in rows.written.items():
        sources[live_column.lower()] = identifier(staged_column)
    values = [f"{sources.get(column, 'NULL')} AS {identifier(column)}" for column in columns]
    return f"SELECT {', '.join(values)} FROM {rows.name}"
