"""Groups log events into transactions, and decides where a replay stops. It reads only what it is given."""

from __future__ import annotations

import contextlib
import copy
import re
import zlib
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from itertools import islice

from hasteward import RecoveryTarget, Refused, Selection, counted
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, OLD_PREFIX, SYSTEM, is_ours
from hasteward_sql.mysql.facts.manifest import DoubtEntry
from hasteward_sql.mysql.recovery.account_statements import is_attempted
from hasteward_sql.mysql.recovery.binlog.log_events import (
    FORMAT,
    GTID,
    INCIDENT,
    ROTATE,
    STATEMENTS,
    STOP,
    TABLE_MAP,
    XA_PREPARE,
    XID,
    LogEvent,
)
from hasteward_sql.mysql.recovery.binlog.reader import incomplete_logs_error
from hasteward_sql.mysql.recovery.binlog.row_counts import mapped_table
from hasteward_sql.mysql.recovery.doubts import DoubtTracker, TableDoubt
from hasteward_sql.mysql.recovery.failures import restated
from hasteward_sql.mysql.recovery.last_change import LastChange
from hasteward_sql.mysql.recovery.parsing.statements import effects, outline
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName
from hasteward_sql.mysql.recovery.parsing.table_changes import is_write
from hasteward_sql.mysql.recovery.schema_drops import SchemaDrops
from hasteward_sql.mysql.recovery.scope import ACCOUNT_TABLES, TIME_ZONE_TABLES, ReplayScope
from hasteward_sql.mysql.recovery.temporary_tables import TemporaryTables
from hasteward_sql.mysql.recovery.visibility import Visibility

#: events after the stop that are searched for earlier times
_AHEAD = 10_000
_CLOCK_SLACK = 60
#: a kept schema, where it qualifies a table of the user
_KEPT_TABLE = re.compile(rf"({OLD_PREFIX}[^`.]{{1,200}})`?\.(?!`?{MARKER_TABLE})".encode())


def format_utc(seconds: float) -> str:
    """Format a Unix time in the form that ``--at`` accepts."""
    return f"{datetime.fromtimestamp(seconds, UTC):%Y-%m-%d %H:%M:%S} UTC"


@dataclass(slots=True)
class LogCursor:
    """Follows the transactions of a log, which is in the order of their commits.

    An event has the time at which its statement began, or that of SET TIMESTAMP. A logged statement also has
    the distance from there to its real end. So `time`, the latest of all these so far, is the best lower
    bound of a commit; `own` is that of this transaction alone. Times after `now` tell nothing.

    MySQL logs the time of each commit, so there `time` is `exact`.
    """

    now: int
    gtid: str = ""
    time: float = 0
    own: float = 0
    #: whether a transaction has begun and not yet ended
    open: bool = False
    #: whether the transaction is a single statement without a commit
    single: bool = False
    exact: bool = False

    def take(self, event: LogEvent) -> bool:
        """Advance past `event`, updating the current GTID and time. Return whether it ends a transaction.

        `own` becomes the latest time seen in this transaction, and `time` the latest in any. A time in the
        future, as from SET TIMESTAMP, is ignored.
        """
        kind, time = event.kind, float(event.time)
        ends = kind in {XID, XA_PREPARE}
        if kind == GTID:
            self.gtid = event.gtid
            self.own = 0
            self.open = True
            self.single = event.standalone
        elif kind in STATEMENTS:
            time += event.seconds
            ends = self.single or event.statement()[2] in {b"COMMIT", b"ROLLBACK"}
        # MySQL logs the exact time of the commit.
        if event.transaction:
            time = event.transaction.committed
        if self.own < time <= self.now + _CLOCK_SLACK:
            self.own = time
            self.time = max(self.time, time)
        if ends:
            self.open = False
        return ends

    def is_after(self, time: float, limit: float) -> bool:
        """Return whether a commit with this logged time may be later than `limit`.

        Unless the log's times are `exact`, they are whole seconds, so the second of `limit` counts as later.
        """
        return time > limit if self.exact else time >= int(limit)


@dataclass(slots=True)
class ReplayRoute:
    """The part of the binary logs to replay: the first `length` bytes of the events after a dump.

    It ends with transaction `gtid`, committed at `time`, when the server had these `schemas`. `kept` names
    the schemas of kept data that its statements use. `doubts` are warnings about what the log cannot prove.
    """

    schemas: set[str]
    #: what the scratch server holds before the replay
    scope: ReplayScope
    gtid: str = ""
    time: float = 0
    transactions: int = 0
    length: int = 0
    checksum: int = 0
    kept: set[str] = field(default_factory=set)
    doubts: list[str] = field(default_factory=list)
    tracker: DoubtTracker = field(default_factory=DoubtTracker)
    #: the tracker's doubts as of the last commit
    tables: Mapping[ObjectName, TableDoubt] = field(default_factory=dict)
    #: the tables whose rows the log changes, and the replay does not
    left_out: set[ObjectName] = field(default_factory=set)
    #: the tables and functions that left-out statements have used, whose unknown code may have written others
    with_unknown_code: set[ObjectName] = field(default_factory=set)
    #: the schemas that messages may name
    visibility: Visibility = field(default_factory=Visibility)
    drops: SchemaDrops = field(default_factory=SchemaDrops)
    #: if set, the statements that use a temporary table from before the backup are left out
    temporary_tables: TemporaryTables | None = None
    #: whether to call `KeyIndexes.make_again` before the replay
    remakes_indexes: bool = False
    #: that of transaction `gtid`
    last_change: LastChange = field(default_factory=LastChange)

    def dropped_schemas(self, selection: Selection) -> dict[str, str]:
        """Return the visible schemas of `selection` that the replay drops for good, with that transaction."""
        existing = set(map(self.tracker.schema_name, self.schemas))
        return {
            schema: transaction
            for schema, transaction in sorted(self.drops.transactions.items())
            if schema not in existing and selection.holds(schema) and self.visibility.shows(schema)
        }

    def tables_without_rows(self, selection: Selection) -> tuple[ObjectName, ...]:
        """Return the visible tables of `selection` that still lack the rows which the backup has left out.

        They have their names in the backup, whatever the logs have renamed them to.
        """
        tables = set()
        for table, doubt in self.tables.items():
            origin = doubt.lacks_rows_of
            if origin is None or is_ours(table.schema):
                continue
            if selection.holds(table.schema) and self.visibility.shows(origin.schema):
                tables.add(origin)
        return tuple(sorted(tables))

    def tables_in_doubt(self, *, only_of_base: bool = False) -> list[DoubtEntry]:
        """Return the visible tables that may be wrong after the replay.

        `only_of_base` keeps only the doubts that the backup causes, which another backup may avoid.
        """
        entries = []
        for table, doubt in sorted(self.tables.items()):
            if is_ours(table.schema) or self.tracker.is_temporary(table):
                continue
            if doubt.is_of_base or not only_of_base:
                entry = DoubtEntry(schema=table.schema, table=table.name, reason=doubt.reason)
                if doubt.lacking:
                    entry["lacking"] = list(doubt.lacking)
                entries.append(entry)
        return self.visibility.doubts(entries, causes=self.tracker.ever_doubted)


def find_route(
    events: Iterator[LogEvent],
    target: RecoveryTarget,
    schemas: Iterable[str],
    now: int,
    tracker: DoubtTracker,
    *,
    scope: ReplayScope,
    exact: bool = False,
    skips_temporary: bool = False,
) -> ReplayRoute:
    """Read `events` up to the last commit before `target`, and return that part as the route to replay.

    `schemas` are those of the backup. Unless the log's times are `exact`, the whole second of the target is
    left out. Raise Refused if the events do not lead to the target. `now` is the server's time, and `tracker`
    collects the tables that the replay may get wrong. Changes outside of `scope` do not count. For
    `skips_temporary` see `ReplayRoute.temporary_tables`.
    """
    route = ReplayRoute(set(schemas), copy.deepcopy(scope), tracker=tracker, tables=tracker.doubts)
    route.temporary_tables = TemporaryTables() if skips_temporary else None
    cursor = LogCursor(now, exact=exact)
    limit = target.time.timestamp() if target.time else 2**32
    length = checksum = 0
    change = LastChange()
    previous = None
    try:
        for event in events:
            _check_opening(event, previous, cursor, route)
            if _is_restart(event, previous) and event.time < limit:
                tracker.used_since_restart = set()
            ends = cursor.take(event)
            previous = event
            # Never stop in the opening events of a file: they must first prove that no file is missing.
            may_stop = cursor.open or ends or event.kind in {ROTATE, STOP}
            is_accident = bool(target.before) and cursor.gtid == target.before
            if is_accident or (may_stop and cursor.is_after(cursor.time, limit)):
                break
            _track_event(event, cursor, route, scope)
            change = change.after(event)
            length += len(event.data)
            checksum = zlib.crc32(event.data, checksum)
            if ends:
                route.gtid, route.time = cursor.gtid, cursor.time
                route.length, route.checksum = length, checksum
                route.transactions += 1
                route.tables = tracker.doubts
                route.last_change = change
    except Refused as error:
        if route.gtid:
            error.message += f"; they are complete up to transaction {route.gtid} of {format_utc(route.time)}"
        raise
    if target.before and cursor.gtid != target.before:
        raise no_such_change(target.before)
    if target.time:
        route.doubts += _timing_warnings(events, cursor, limit)
    return route


def no_such_change(gtid: str) -> Refused:
    """Return the error for a ``--before`` that names no transaction in the logs."""
    hint = "give --before an id that hasteward get changes lists"
    return Refused(f"the binary logs have no transaction {gtid}", hint=hint, code="recovery.no_such_change")


def _is_restart(event: LogEvent, previous: LogEvent | None) -> bool:
    """Return whether `event` opens a file after a restart of the server.

    A file that was purged without a loss lacks its ROTATE too, but the next one is not of a startup.
    """
    return event.kind == FORMAT and previous is not None and previous.kind != ROTATE and event.at_startup


def _check_opening(event: LogEvent, previous: LogEvent | None, cursor: LogCursor, route: ReplayRoute) -> None:
    """At the start of a transaction or file, raise Refused if the previous transaction never ended.

    If the server restarted here, add a warning to the route.
    """
    if previous is None or event.kind not in {GTID, FORMAT}:
        return
    if cursor.open:
        raise incomplete_logs_error(f"{previous.file} is truncated inside transaction {cursor.gtid}")
    if _is_restart(event, previous):
        crash = (
            ""
            if previous.kind == STOP
            else " after a crash, which can truncate the binary log unless sync_binlog is 1"
        )
        route.doubts.append(
            f"the server started again at {format_utc(event.time)}{crash}; if it ran without"
            " log_bin or with a"
            " filter before that, those changes are missing"
        )


def _track_event(event: LogEvent, cursor: LogCursor, route: ReplayRoute, scope: ReplayScope) -> None:
    """Update the route's schemas and doubtful tables for one event.

    Raise Refused if the event shows a change that cannot be replayed.
    """
    if event.kind == INCIDENT:
        raise incomplete_logs_error(f"the server notes in {event.file} that it could not log a change")
    if event.kind == TABLE_MAP:
        _track_rows(ObjectName(*mapped_table(event.body).names), route, scope)
    if event.difference and event.difference.table:
        doubt = TableDoubt(f"{cursor.gtid} {event.difference.reason}")
        route.tracker.add(route.tracker.name(*event.difference.table), doubt)
    if event.kind in STATEMENTS:
        _track_statement(event, cursor, route, scope)


def _track_statement(event: LogEvent, cursor: LogCursor, route: ReplayRoute, scope: ReplayScope) -> None:
    """Update the route for a logged statement."""
    _, selected, text = event.statement()
    if scope.leaves_out(selected, text):
        _track_left_out(selected, text, cursor.gtid, route, scope)
        return
    if route.temporary_tables and route.temporary_tables.leaves_out(event, cursor.gtid, route.tracker):
        route.scope.skipped.add((event.file, event.end))
        return
    if event.error:
        text = _track_failure(event, cursor.gtid, route.tracker)
    route.tracker.take_statement(selected, text, cursor.gtid)
    if event.difference:
        route.tracker.take_difference(selected, text, f"{cursor.gtid} {event.difference.reason}")
    # Note the use of schemas that a restore had kept. No dump has them, so an older backup may be needed.
    route.kept.update(name.decode(errors="replace") for name in _KEPT_TABLE.findall(text))
    if not is_write(text) and text not in {b"BEGIN", b"COMMIT"}:
        route.drops.take_change(route.tracker.parse(selected, text))
    # DDL is logged as a single statement without a commit.
    if cursor.single:
        _track_schemas(text, cursor.gtid, route)


def _track_rows(table: ObjectName, route: ReplayRoute, scope: ReplayScope) -> None:
    """Record that the log has rows of `table`."""
    if not scope.holds(table):
        route.left_out.add(table)
        route.tracker.lacks_time_zones |= table in TIME_ZONE_TABLES
    elif table in ACCOUNT_TABLES:
        # The backup may lack the account, or a grant. That concerns no table of a user.
        route.tracker.ever_doubted.add(table)
    else:
        route.tracker.take_rows(*table)


def _track_left_out(
    selected: bytes, text: bytes, transaction: str, route: ReplayRoute, scope: ReplayScope
) -> None:
    """Record what the replay may get wrong because it leaves out a statement."""
    access = route.tracker.read(selected, text).access
    route.tracker.take_left_out(access, transaction, scope)
    route.tracker.lacks_time_zones |= not access.written.isdisjoint(TIME_ZONE_TABLES)
    route.left_out |= access.written
    # A SELECT names no table. It is logged because the function that it calls has written one.
    used = access.written or {function for function in access.calls if not scope.holds(function)}
    # The system schemas have no triggers, views or functions that write the tables of a user.
    route.with_unknown_code.update(name for name in used if name.schema not in SYSTEM)


def _track_failure(event: LogEvent, transaction: str, tracker: DoubtTracker) -> bytes:
    """Return the SQL to track for a statement that had failed. Raise Refused if its effect is unknown."""
    _, selected, text = event.statement()
    if equivalent := restated(text, event.error):
        return equivalent
    reason = f"{transaction} failed halfway with error {event.error}"
    if is_attempted(text, event.error) or tracker.take_failure(selected, text, reason):
        return text
    raise incomplete_logs_error(f"{reason}, as in a non-transactional table")


def _track_schemas(statement: bytes, transaction: str, route: ReplayRoute) -> None:
    """Update the route's schemas and drops if the statement creates or drops a schema."""
    for action, schema, table in effects(b"", outline(statement)):
        if table:
            continue
        if not action.startswith("DROP"):
            route.schemas.add(schema)
            continue
        name = route.tracker.schema_name(schema)
        # DROP DATABASE IF EXISTS is also logged if there is no such schema.
        if spellings := {other for other in route.schemas if route.tracker.schema_name(other) == name}:
            route.schemas -= spellings
            route.drops.take_drop(name, transaction)


def _timing_warnings(events: Iterator[LogEvent], cursor: LogCursor, limit: float) -> Iterator[str]:
    """Yield a warning if some of the `events`, which follow the stop, are dated before the time `limit`."""
    first = cursor.gtid
    earlier = 0
    with contextlib.suppress(Refused):  # what follows the stop need not be whole
        for event in islice(events, _AHEAD):
            ends_transaction = cursor.take(event)
            if ends_transaction and cursor.own > 0 and not cursor.is_after(cursor.own, limit):
                earlier += 1
    if earlier:
        yield f"left out: {counted(earlier, 'transaction')} dated before the moment, but logged after {first}"
