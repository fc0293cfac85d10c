"""Refuses a ``--before`` whose id names more than one transaction.

MariaDB does not keep GTIDs unique. A Galera member numbers its local writes, as to an Aria table, in the
cluster's domain unless ``gtid_domain_id`` differs, and Galera then issues the same numbers.
"""

from __future__ import annotations

from collections.abc import Generator, Iterable, Sequence
from contextlib import closing, suppress
from datetime import UTC, datetime

from hasteward import Refused, RestoreSource, some_of
from hasteward_sql.mysql.collect.client import Flavour
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.recovery.base_choice import events_after
from hasteward_sql.mysql.recovery.binlog.log_events import LogEvent
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.route import LogCursor, format_utc

#: how many of the transactions get a command
_OFFERED = 5


def require_unique(logs: LogReader, base: RestoreSource, transaction_id: str, unsaved: Sequence[int]) -> None:
    """Raise Refused, with the time of each, if several transactions have this id.

    The logs are searched from the backup `base` to their end. Those of a Galera member are searched from
    their beginning, because the transaction that the user means may precede that backup. `unsaved` are the
    times of that id in the logs of a server that does not continue these.
    """
    if logs.flavour is Flavour.MYSQL and not unsaved:
        return
    events = _all_events(logs) if catalog_of(base.manifest).get("galera") else events_after(logs, base)
    with closing(events):
        times = times_of(events, transaction_id, logs.now)
    times += [time for time in unsaved if time not in times]
    if len(times) <= 1:
        return
    refusal = Refused(
        f"{len(times)} transactions have the id {transaction_id}, of {some_of(list(map(format_utc, times)))}",
        hint="stop at the time that `get changes` shows for the one that you mean",
        code="recovery.ambiguous_change",
    )
    for time in list(dict.fromkeys(times))[:_OFFERED]:
        refusal.with_moment(f"to stop before that of {format_utc(time)}", datetime.fromtimestamp(time, UTC))
    raise refusal


def times_of(events: Iterable[LogEvent], transaction_id: str, now: int) -> list[int]:
    """Return the time of each transaction with this id, rounded down so that ``--at`` leaves it out."""
    cursor = LogCursor(now)
    times = []
    with suppress(Refused):  # what follows the target need not be whole
        for event in events:
            if cursor.take(event) and cursor.gtid == transaction_id:
                times.append(int(cursor.time))
    return times


def _all_events(logs: LogReader) -> Generator[LogEvent]:
    """Yield the events of all files. A damaged one must not hide the later files."""
    for file, size in logs.sizes.items():
        if size:
            with suppress(Refused):
                yield from logs.read(file, logs.first_offset(file))
