"""Parses what a server says of its scheduled events."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from hasteward import Answer
from hasteward_sql.mysql import is_ours

#: Events whose schedule has ended are left out. Unlike information_schema, mysql.event has its times in UTC.
EVENTS_QUERY = """SET SESSION lock_wait_timeout = 2, max_statement_time = 5;
SELECT 'server' AS kind, @@event_scheduler, VARIABLE_VALUE FROM information_schema.GLOBAL_STATUS
 WHERE VARIABLE_NAME = 'SLAVES_RUNNING';
SELECT 'event' AS kind, HEX(db), HEX(name), HEX(definer), HEX(character_set_client),
 HEX(collation_connection), status FROM mysql.event
 WHERE COALESCE(execute_at, ends, UTC_TIMESTAMP()) >= UTC_TIMESTAMP();
"""


@dataclass(frozen=True, slots=True)
class ScheduledEvent:
    """An event on one server. `status` is ENABLED, DISABLED or SLAVESIDE_DISABLED.

    `definer` is ``user@host`` or ``role@``. `charset` and `collation` say how its body is interpreted.
    """

    schema: str
    name: str
    definer: str
    charset: str
    collation: str
    status: str


@dataclass(frozen=True, slots=True)
class ServerEvents:
    """A server's `events` by schema and name, and its `scheduler`: ON, OFF or DISABLED."""

    scheduler: str
    is_replica: bool
    events: Mapping[tuple[str, str], ScheduledEvent]


def parse_events(answer: Answer) -> ServerEvents:
    """Parse a server's scheduler state and scheduled events from its answer to `EVENTS_QUERY`.

    Events in hasteward's own schemas are left out. Raises ValueError if the answer is incomplete.
    """
    if answer.exit_status != 0:
        raise ValueError(f"the client exited with {answer.exit_status}")
    rows = [line.split("\t") for line in answer.text.split("\n")]
    (server_row,) = (row for row in rows if row[0] == "server")
    _, scheduler, replica_threads = server_row
    events = [_parse_event(row) for row in rows if row[0] == "event"]
    return ServerEvents(
        scheduler=scheduler,
        is_replica=replica_threads != "0",
        events={(event.schema, event.name): event for event in events if not is_ours(event.schema)},
    )


def _parse_event(row: list[str]) -> ScheduledEvent:
    """Parse a row of `EVENTS_QUERY`: the word "event", five hex-encoded columns, and the status."""
    schema, name, definer, charset, collation = (bytes.fromhex(column).decode() for column in row[1:-1])
    return ScheduledEvent(schema, name, definer, charset, collation, status=row[-1])
