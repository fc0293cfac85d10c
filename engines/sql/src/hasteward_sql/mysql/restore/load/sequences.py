"""Moves restored sequences past the values that other Galera members have given out.

When a column's default draws from a sequence with INCREMENT BY 0, the other members do not learn of it. So
the sequence in the dump of one member can be far behind the rows.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hasteward import EngineContext, HastewardError, short
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.facts.quoting import batches, identifier, qualified, use

#: Selects the next value of a sequence with INCREMENT BY 0 that does not cycle, and NULL for other sequences.
_NEXT = "SELECT IF(increment = 0 AND NOT cycle_option, next_not_cached_value, NULL) FROM "


def read_next_values(
    context: EngineContext, members: Sequence[Server], sequences: Sequence[tuple[str, str]]
) -> dict[str, dict[str, int]]:
    """Return the highest next value that any Galera member has for each sequence, by schema and name.

    Only sequences with INCREMENT BY 0 are included, because their values can differ between members. The
    result is empty unless all `members` answer.
    """
    rows: list[tuple[str, ...]] = []
    try:
        for batch in batches(_NEXT + qualified(*sequence) for sequence in sequences):
            answers = [member.lines(short(context), "; ".join(batch)) for member in members]
            rows += zip(*answers, strict=True)
    except HastewardError:
        return {}
    next_values: dict[str, dict[str, int]] = {}
    for (schema, name), values in zip(sequences, rows, strict=True):
        if "NULL" not in values:
            next_values.setdefault(schema, {})[name] = max(map(int, values))
    return next_values


def advance_sequences(
    context: EngineContext, server: Server, loaded: Schema, live: str, recorded: Mapping[str, int]
) -> None:
    """Raise the sequences of the `loaded` schema to the next values that the backup has `recorded`.

    SETVAL never lowers a sequence. `live` is the schema's final name, for messages. `CounterRaiser` compares
    the sequences with the rows afterwards.
    """
    values = [(name, recorded[name]) for name in loaded.sequences if name in recorded]
    statements = [f"DO SETVAL({identifier(name)}, {int(value)}, 0)" for name, value in values]
    if statements:
        server.run(context, use(loaded.name), *statements, what=f"advancing the sequences of {live}")
