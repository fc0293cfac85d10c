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


def _holder(feed: NumberFeed, parts: Sequence[StagedRows]) -> Holder:
    """Describe a column for the rule. `parts` are the staged rows that write to it."""
    table = parts[0].table
    key = narrowest_key(feed.holder.column, table.unique_keys)
    names = [feed.holder.column, *(key.others if key else ())]
    selects = []
    for rows in parts:
        sources = {name.lower(): identifier(name) for name in rows.columns}
        sources |= {live.lower(): identifier(staged) for live, staged in rows.written.items()}
        values = ", ".join(f"{sources.get(name, 'NULL')} AS {identifier(name)}" for name in names)
        selects.append(f"SELECT {values} FROM {rows.name}")
    live = identifier(table.name)
    live_rows = f"SELECT {', '.join(map(identifier, names))} FROM {live}"
    return Holder(
        feed,
        key,
        after=f"({' UNION ALL '.join([live_rows, *selects])})",
        before=live,
        arriving=f"({' UNION ALL '.join(selects)})",
    )
