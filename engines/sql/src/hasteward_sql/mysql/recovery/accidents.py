"""Lists the logged transactions that may have been accidents."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from datetime import UTC, datetime
from typing import NamedTuple

from hasteward import (
    EngineContext,
    HastewardError,
    LoggedChange,
    RecoveryOptions,
    RecoveryTarget,
    Refused,
    RunFailed,
    Untried,
    Warned,
)
from hasteward_sql.mysql.collect.catalog import is_ours
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.views import OUR_DROP
from hasteward_sql.mysql.recovery.base_backups import usable_dumps
from hasteward_sql.mysql.recovery.binlog.log_events import (
    ROWS,
    STATEMENTS,
    TABLE_ID_SIZE,
    TABLE_MAP,
    LogEvent,
)
from hasteward_sql.mysql.recovery.binlog.logs import BinaryLogs
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.binlog.row_counts import count_rows, mapped_table
from hasteward_sql.mysql.recovery.log_choice import (
    LogChoice,
    log_choices,
    logs_after_break,
    logs_before_unseen_break,
)
from hasteward_sql.mysql.recovery.parsing.statements import effects, outline
from hasteward_sql.mysql.recovery.route import LogCursor, format_utc
from hasteward_sql.mysql.recovery.saved_logs import SavedLogs
from hasteward_sql.mysql.recovery.visibility import Visibility

#: A form is the hash of a statement without its values. One that occurs this often is application traffic.
_ROUTINE_COUNT = 5
#: the form of the changes that are listed however often they occur
_ALWAYS_LISTED = 0
_VALUES = re.compile(rb'(?i)(?:[-?,.\s]|NULL|"(?:[^"\\]|\\.)*")+')


class _ChangeKey(NamedTuple):
    """One kind of change to one table within a transaction. `table` is "" for a whole schema."""

    form: int
    action: str
    schema: str
    table: str


def list_changes(
    context: EngineContext,
    server: Server | None,
    since: datetime,
    rows: int,
    options: RecoveryOptions | None = None,
    *,
    member: str = "",
) -> tuple[LoggedChange, ...]:
    """Return the destructive DDL, and the updates and deletes of at least `rows` rows, logged after `since`.

    An UPDATE or DELETE that is logged as a statement has no row count. It is listed only if its form (its
    text without values) is rare, because a frequent form is application traffic. If `rows` is 1, all are
    listed. For `server`, `options` and `member` see `log_choices`.
    """
    knows_backups = options is not None
    options = options or RecoveryOptions()
    visibility = Visibility.of(context, options, lower_case=bool(server and server.lower_case))
    choices = log_choices(context, server, options, member)
    start = int(since.timestamp())
    first = choices[0]
    after_break = choices[-1] if logs_after_break(choices) else None
    broken = logs_before_unseen_break(choices, member)
    if broken and broken.logs.now >= start:
        first, after_break = broken, first
    logs = first.logs
    found = _logged_changes(_events_since(logs, start), logs.now, start, rows, visibility)
    if not isinstance(logs, SavedLogs):
        changes = _without_routine(context, found, rows)
        return _with_way_back(first, changes) if knows_backups else changes

    end = format_utc(logs.saved.until.timestamp())
    context.reporter.emit(
        Warned("changes.saved", f"the logs in the repository are listed, which end at {end}")
    )
    saved = _without_routine(context, found, rows)
    later: tuple[LoggedChange, ...] = ()
    if server and not options.only_saved:
        found = _changes_after_break(context, after_break and after_break.logs, start, rows, visibility)
        later = tuple(change for change in _without_routine(context, found, rows) if change not in saved)
    if after_break:
        later = _with_way_back(after_break, later)
    return (*_with_way_back(first, saved, names_backup=after_break is not None), *later)


def _with_way_back(
    choice: LogChoice, changes: tuple[LoggedChange, ...], *, names_backup: bool = False
) -> tuple[LoggedChange, ...]:
    """Mark the `changes` of these logs if no backup leads to the last, and so to none of them.

    With `names_backup`, the last gets the backup that does.
    """
    if not changes:
        return changes
    last = changes[-1]
    options = replace(choice.options, target=RecoveryTarget(before=last.id))
    try:
        base = next(usable_dumps(choice.logs, options))
    except Refused:
        return tuple(replace(change, is_reachable=False) for change in changes)
    except HastewardError:
        return changes  # The server's own logs are listed without a repository too.
    return (*changes[:-1], replace(last, backup=base.snapshot_id[:8])) if names_backup else changes


def _without_routine(
    context: EngineContext, found: Iterable[tuple[int, LoggedChange]], rows: int
) -> tuple[LoggedChange, ...]:
    """Return the changes that were `found`, each with its form, except those of a frequent form."""
    by_form: dict[int, list[tuple[int, LoggedChange]]] = {_ALWAYS_LISTED: []}
    for order, (form, change) in enumerate(found):
        group = form if rows > 1 else _ALWAYS_LISTED
        similar = by_form.setdefault(group, [])
        if group == _ALWAYS_LISTED or len(similar) < _ROUTINE_COUNT:
            similar.append((order, change))

    listed = []
    has_omissions = False
    for form, similar in by_form.items():
        if form == _ALWAYS_LISTED or len(similar) < _ROUTINE_COUNT:
            listed += similar
        else:
            has_omissions = True
    if has_omissions:
        text = (
            f"not listed: UPDATE and DELETE statements whose form occurs {_ROUTINE_COUNT} times or more,"
            " as the log has no count of their rows; --min-rows 1 lists them, and binlog_format=ROW counts"
        )
        context.reporter.emit(Warned("changes.uncounted", text))
    in_log_order = [change for _, change in sorted(listed)]
    return tuple(dict.fromkeys(in_log_order))


def times_in_server(choice: LogChoice, transaction_id: str) -> list[int]:
    """Return the time of each change with this id that `list_changes` finds, if these are a server's logs."""
    live = choice.logs
    if not (transaction_id and isinstance(live, BinaryLogs)):
        return []
    visibility = Visibility.of(live.context, choice.options, lower_case=bool(live.server.lower_case))
    oldest = next(file for file, size in live.sizes.items() if size)
    events = _events_from(live, oldest)
    times = set()
    with suppress(Refused, RunFailed, Untried):  # A recovery from the saved logs does not need the server's.
        for _, change in _logged_changes(events, live.now, 0, 1, visibility):
            if change.id == transaction_id:
                times.add(int(change.time.timestamp()))
    return sorted(times)


def _changes_after_break(
    context: EngineContext, live: LogReader | None, start: int, min_rows: int, visibility: Visibility
) -> Iterator[tuple[int, LoggedChange]]:
    """Yield the changes of a server that does not continue the saved logs. Warn of what may be missing."""
    reason = "they are off, filtered or not readable"
    if live:
        try:
            file, begin = _file_at(live, start)
            text = (
                f"the server's own logs are listed too, from {format_utc(max(begin, start))} on,"
                " but do not continue the saved ones; a recovery cannot cross that break"
            )
            context.reporter.emit(Warned("changes.break", text))
            yield from _logged_changes(_events_from(live, file), live.now, start, min_rows, visibility)
        except (Refused, RunFailed, Untried) as error:
            reason = error.message
        else:
            return
    context.reporter.emit(
        Warned("changes.server", f"changes in the server's own logs may be missing: {reason}")
    )


def _file_at(logs: LogReader, time: int) -> tuple[str, int]:
    """Return the file that was current at that time, or else the oldest, and when it begins."""
    for file in logs.newest_first():
        begin = logs.begins_at(file)
        if begin < time:
            break
    return file, begin


def _events_since(logs: LogReader, start: int) -> Iterator[LogEvent]:
    """Yield all events from the file that was current at time `start`. Warn if the logs begin later."""
    first_file, begin = _file_at(logs, start)
    if begin >= start:
        logs.context.reporter.emit(
            Warned(
                "changes.begin",
                f"the binary logs begin at {format_utc(begin)}"
                "; for earlier changes, compare backups with `hasteward diff`",
            )
        )
    yield from _events_from(logs, first_file)


def _events_from(logs: LogReader, first_file: str) -> Iterator[LogEvent]:
    for file in logs.since(first_file):
        yield from logs.read(file, logs.first_offset(file))


def _logged_changes(
    events: Iterable[LogEvent], now: int, start: int, min_rows: int, visibility: Visibility
) -> Iterator[tuple[int, LoggedChange]]:
    """Yield each visible destructive change committed from the time `start` on, with its statement's form.

    Rows are added up by transaction and table; a count of None means that the log does not tell. The form is
    a hash of the statement without its values, by which the caller recognises routine traffic. `now` is the
    server's time.
    """
    cursor = LogCursor(now)
    table_maps = {}
    counts: dict[_ChangeKey, int | None] = {}
    for event in events:
        if event.kind == TABLE_MAP:
            table_maps[event.body[:TABLE_ID_SIZE]] = event.body
        elif event.kind in ROWS and ROWS[event.kind] != "INSERT":
            table_map = table_maps[event.body[:TABLE_ID_SIZE]]
            schema, table = mapped_table(table_map).names
            key = _ChangeKey(_ALWAYS_LISTED, ROWS[event.kind], schema, table)
            before = counts.get(key, 0)
            more = count_rows(event, table_map)
            counts[key] = None if before is None or more is None else before + more
        elif event.kind in STATEMENTS:
            _, selected, text = event.statement()
            counts |= dict.fromkeys(_statement_changes(selected, text))
        ends_transaction = cursor.take(event)
        if ends_transaction:
            if cursor.time >= start:
                shown = {key: rows for key, rows in counts.items() if visibility.shows(key.schema)}
                yield from _transaction_changes(cursor, shown, min_rows)
            counts = {}
            table_maps = {}


def _transaction_changes(
    cursor: LogCursor, counts: dict[_ChangeKey, int | None], min_rows: int
) -> Iterator[tuple[int, LoggedChange]]:
    """Yield the changes of the transaction that has just ended, except small ones and hasteward's own.

    `counts` has the rows of each change, or None if the log does not tell. Each change comes with its form,
    the hash by which the caller recognises routine statements.
    """
    for key, rows in counts.items():
        if is_ours(key.schema) or key.table.startswith("hasteward_"):
            continue
        if rows is None or rows >= min_rows:
            # Rounded down, so that --at with this time leaves the change out.
            time = datetime.fromtimestamp(int(cursor.time), UTC)
            subject = f"{key.schema}.{key.table}" if key.table else key.schema
            yield key.form, LoggedChange(cursor.gtid, time, key.action, subject, rows)


def _statement_changes(selected: bytes, text: bytes) -> Iterator[_ChangeKey]:
    """Yield what a logged statement drops or overwrites. `selected` is its default schema.

    An UPDATE, or a DELETE with WHERE, gets the hash of its form, by which routine traffic is recognised.
    """
    if text[:6].upper() == b"INSERT" or text.startswith(f"DROP VIEW IF EXISTS {OUR_DROP}".encode()):
        return
    outlined = outline(text)
    for effect in effects(selected, outlined):
        action, schema, table = effect
        if action == "UPDATE" or (action == "DELETE" and re.search(rb"(?i)\bWHERE\b", outlined)):
            form = hash((effect, _VALUES.sub(b"", outlined)))
            yield _ChangeKey(form, action, schema, table)
        elif not re.fullmatch(r"CREATE \w+", action):
            yield _ChangeKey(_ALWAYS_LISTED, action, schema, table)
