# ruff: noqa: S608 - every name and value goes through quoting.py
"""Moves restored sequences past the values that other Galera members have given out.

When a column's default draws from a sequence with INCREMENT BY 0, the other members do not learn of it. So
the sequence in the dump of one member can be far behind the rows.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hasteward import EngineContext, HastewardError, Warned, short
from hasteward_sql.mysql.catalog import Schema
from hasteward_sql.mysql.client import Server, plain_each, shown
from hasteward_sql.mysql.quoting import batches, identifier, qualified, text_literal, use

#: NULL for any other kind of sequence
_NEXT = "SELECT IF(increment = 0 AND NOT cycle_option, next_not_cached_value, NULL) FROM "


def read_next_values(
    context: EngineContext, members: Sequence[Server], sequences: Sequence[tuple[str, str]]
) -> dict[str, dict[str, int]]:
    """The highest next value of each, by schema; none unless all `members` answer."""
    rows: list[tuple[str, ...]] = []
    try:
        for batch in batches(_NEXT + qualified(*sequence) for sequence in sequences):
            answers = [member.lines(short(context), "; ".join(batch)) for member in members]
            rows += zip(*answers, strict=True)
    except HastewardError:
        return {}
    found: dict[str, dict[str, int]] = {}
    for (schema, name), values in zip(sequences, rows, strict=True):
        if "NULL" not in values:
            found.setdefault(schema, {})[name] = max(map(int, values))
    return found


def advance(
    context: EngineContext, server: Server, loaded: Schema, live: str, recorded: Mapping[str, int]
) -> None:
    """Set the sequences that were `loaded` for the schema `live` to their `recorded` next values; the others
    past the columns that have them as their default. SETVAL never lowers one.
    """
    values = [(name, recorded[name]) for name in loaded.sequences if name in recorded]
    defaults = {
        f"nextval({qualified(live, name)})": name for name in loaded.sequences if name not in recorded
    }
    columns = (
        f"SELECT {shown('TABLE_NAME')}, {shown('COLUMN_NAME')}, {shown('COLUMN_DEFAULT')}"
        f" FROM information_schema.COLUMNS WHERE TABLE_SCHEMA = {text_literal(loaded.name)}"
        " AND NUMERIC_SCALE = 0 AND COLUMN_DEFAULT LIKE 'nextval(%'"
    )
    for table, column, default in server.rows(context, columns) if defaults else ():
        if (name := defaults.get(str(default))) is None:
            continue
        query = (
            f"SELECT MAX({identifier(column)}) AS highest FROM {qualified(loaded.name, str(table))}"
            f" HAVING highest >= ({_NEXT}{qualified(loaded.name, name)})"
        )
        if highest := plain_each(context, [server], query)[0].strip():
            values.append((name, int(highest) + 1))
            text = f"sequence {name} of {live} was behind {table}.{column}, and goes on after {highest}"
            context.reporter.emit(Warned("restore.sequence", text))
    if settings := [f"DO SETVAL({identifier(name)}, {int(value)}, 0)" for name, value in values]:
        server.run(context, use(loaded.name), *settings, what=f"advancing the sequences of {live}")
