"""Recognises hasteward's own restores and undos in a binary log, by the kept schemas that they name. Pure."""

from __future__ import annotations

from hasteward import LoggedSwap
from hasteward_sql.mysql.collect.catalog import OLD_PREFIX, is_ours
from hasteward_sql.mysql.recovery.binlog.log_events import STATEMENTS, LogEvent
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName
from hasteward_sql.mysql.recovery.parsing.table_changes import TableChange, normalised, read_change

_KEPT_PREFIX = OLD_PREFIX.encode()


def with_event(swap: LoggedSwap | None, event: LogEvent) -> LoggedSwap | None:
    """Return `swap`, extended by the next event if that moves data into or out of a kept schema."""
    if event.kind not in STATEMENTS:
        return swap
    _, selected, text = event.statement()
    if _KEPT_PREFIX not in text:
        return swap
    change = read_change(selected.decode(errors="replace"), normalised(text, lower_case=False))
    moves = [move for move in _moves(change) if move[0].schema != move[1].schema]
    schemas = {table.schema for move in moves for table in move}
    if not any(map(_is_kept, schemas)):
        return swap
    databases = frozenset(name for name in schemas if not is_ours(name))
    is_undo = any(_is_kept(source.schema) for source, _ in moves)
    if swap is None:
        return LoggedSwap(event.end, databases, is_undo)
    return LoggedSwap(event.end, swap.databases | databases, swap.is_undo or is_undo)


def _moves(change: TableChange) -> list[tuple[ObjectName, ObjectName]]:
    """Return the source and the destination of each table, definition or set of rows that is moved."""
    moves = list(change.renames)
    if change.template:
        moves.append((change.template, change.tables[0]))
    written = change.access.written
    moves += [(source, table) for source in change.access.reads - written for table in written]
    return moves


def _is_kept(schema: str) -> bool:
    return schema.startswith(OLD_PREFIX)
