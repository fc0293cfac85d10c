"""Moves one table into a live schema, and out again.

The marker table that records this for an undo is moved by the same RENAME, so both happen or neither. What a
crash leaves beside them is empty or marked as loading, and the next run removes it.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping

from hasteward import EngineContext, HastewardError
from hasteward_sql.mysql.catalog import MARK
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.quoting import identifier, qualified
from hasteward_sql.mysql.state import Kept, mark_table, record_sql
from hasteward_sql.mysql.swap import Names, finish_interrupted

#: a schema and a table
_Table = tuple[str, str]


def add_table(
    context: EngineContext,
    server: Server,
    names: Names,
    loaded: str,
    name: str,
    *,
    rows: Mapping[str, str] | None,
) -> None:
    """Move the table `loaded` of `names.new` into the live schema as `name`. With `rows` for the marker
    table, it can be undone.
    """
    before, moves = [], [((names.new, loaded), (names.live, name))]
    if rows is not None:
        before = [
            _create(names.old),
            *record_sql(context, names.new, names.live, table=name, made="1", **rows),
        ]
        moves.append(((names.new, MARK), (names.old, MARK)))
    _move(context, server, before, moves, dropped=[names.new])


def move_back(context: EngineContext, server: Server, kept: Kept, new: str, old: str) -> None:
    """Undo what `kept` records: move its table out of the live schema into `old`, or back in.

    `new` is a schema to work in.
    """
    live, before = (kept.live, kept.table), [_create(new), mark_table(new), _create(old)]
    rows = {"table": kept.table, "undo": "1", "of": kept.run} | ({} if kept.made else {"made": "1"})
    before += record_sql(context, new, kept.live, **rows)
    table = (live, (old, kept.table)) if kept.made else ((kept.name, kept.table), live)
    moves = [table, ((new, MARK), (old, MARK)), ((kept.name, MARK), (new, MARK))]
    _move(context, server, before, moves, dropped=[kept.name, new])


def _create(schema: str) -> str:
    return f"CREATE DATABASE {identifier(schema)}"


def _move(
    context: EngineContext,
    server: Server,
    before: list[str],
    moves: list[tuple[_Table, _Table]],
    *,
    dropped: list[str],
) -> None:
    wait = f"SET SESSION lock_wait_timeout = {max(1, round(context.tuning.lock_seconds))}"
    rename = ", ".join(f"{qualified(*source)} TO {qualified(*target)}" for source, target in moves)
    drops = [f"DROP DATABASE {identifier(name)}" for name in dropped]
    context.check_lease()
    try:
        server.run(context, wait, *before, f"RENAME TABLE {rename}", *drops, what="moving the table")
    except HastewardError:
        with contextlib.suppress(HastewardError):
            finish_interrupted(context, server)
        raise
