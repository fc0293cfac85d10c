"""Moves restored sequences past the values that other Galera members have given out.

When a column's default draws from a sequence with INCREMENT BY 0, the other members do not learn of it. So
the sequence in the dump of one member can be far behind the rows.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hasteward import EngineContext, HastewardError, short
from hasteward_sql.mysql.catalog import Schema
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.quoting import batches, identifier, qualified, use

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
    """Set the sequences that were `loaded` for the schema `live` to their `recorded` next values. SETVAL
    never lowers one. `counters` compares them with the rows afterwards.
    """
    values = [(name, recorded[name]) for name in loaded.sequences if name in recorded]
    if settings := [f"DO SETVAL({identifier(name)}, {int(value)}, 0)" for name, value in values]:
        server.run(context, use(loaded.name), *settings, what=f"advancing the sequences of {live}")
