"""Finds out which events are enabled.

Only the server on which an event was last created or altered knows that. Its replicas and the other Galera
members show DISABLE ON SLAVE, and an event that is created with these words runs nowhere.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial

from hasteward import EngineContext, Known, Manifest, attempt, short
from hasteward_sql.mysql.collect.catalog import Schema
from hasteward_sql.mysql.collect.client import Server, as_hex
from hasteward_sql.mysql.dump.definition_reader import Definitions, read_definitions
from hasteward_sql.mysql.facts.manifest import catalog_of
from hasteward_sql.mysql.facts.program_rewrite import Rewrite, User
from hasteward_sql.mysql.facts.quoting import account, qualified

_COLUMNS = ("EVENT_SCHEMA", "EVENT_NAME", "STATUS", "@@event_scheduler")
_QUERY = f"SELECT {', '.join(map(as_hex, _COLUMNS))} FROM information_schema.EVENTS"  # noqa: S608 - constants
_ENABLED = {"ENABLED": True, "DISABLED": False}


@dataclass(frozen=True, slots=True)
class EventStates:
    """Whether each event is `enabled`, by schema. An event whose state no server knows is missing.

    `stranded` has the schemas with events that a peer runs, while the scheduler of this server is off.
    """

    enabled: Mapping[str, Mapping[str, bool]] = field(default_factory=dict)
    stranded: frozenset[str] = frozenset()

    def notes(self, server: Server, replaced: Iterable[Schema]) -> list[str]:
        """Return a note for each replaced schema whose events would stop running.

        A swap creates all events through `server`, so from then on only its scheduler runs them.
        """
        return [
            f"events of {schema.name} move to {server.where}, whose event_scheduler is off: switch it on"
            for schema in replaced
            if schema.name in self.stranded
        ]


def read_events(context: EngineContext, server: Server, peers: Sequence[Server]) -> EventStates:
    """Read which events are enabled, and which would stop running if they were moved to `server`.

    Only the server on which an event was created knows its state; the others show it as disabled on a
    replica. For such events the `peers` are asked too, and a peer that does not answer is ignored. A schema
    is `stranded` if a peer runs its events while the event scheduler of `server` is off.
    """
    rows = server.rows(context, _QUERY)
    is_scheduler_on = any(scheduler == "ON" for _, _, _, scheduler in rows)
    if any(status not in _ENABLED for _, _, status, _ in rows):
        for peer in peers:
            answer = attempt(peer.where, partial(peer.rows, short(context), _QUERY))
            if isinstance(answer, Known):
                rows += answer.value
    enabled: dict[str, dict[str, bool]] = {}
    running = set()
    for schema, name, status, scheduler in rows:
        if status in _ENABLED:
            enabled.setdefault(str(schema), {}).setdefault(str(name), _ENABLED[status])
        if status == "ENABLED" and scheduler == "ON":
            running.add(str(schema))
    return EventStates(enabled, stranded=frozenset() if is_scheduler_on else frozenset(running))


def live_events(context: EngineContext, server: Server, schemas: Iterable[Schema]) -> EventStates:
    """Read which events are enabled in the cluster. No server is asked if `schemas` have no events."""
    if not any(schema.events for schema in schemas):
        return EventStates()
    return read_events(context, server, server.peers)


def idle_scheduler(context: EngineContext, server: Server, manifest: Manifest) -> tuple[str, ...]:
    """Return a line that tells the user that restored events do not run, if the event scheduler is off.

    The line goes into the restore's list of what is switched off. There is none if the `manifest` shows that
    the scheduler was off on the backed-up server too.
    """
    ran = catalog_of(manifest).get("setup", {}).get("scheduler", True)
    if not ran or server.rows(context, f"SELECT {as_hex('@@event_scheduler')}")[0][0] == "ON":
        return ()
    setting = "event_scheduler = ON"
    return (f"all events, until the server's configuration has {setting}; for now: SET GLOBAL {setting}",)


def live_definitions(
    context: EngineContext, server: Server, schemas: Sequence[Schema]
) -> dict[str, Definitions]:
    """Dump the programs and the views of each live schema, with the true state of each event.

    An event that was created on a peer is dumped as DISABLE ON SLAVE, and would run nowhere if it were
    recreated like that. So its state is taken from the peers.
    """
    names = [schema.name for schema in schemas]
    dumped = dict(zip(names, read_definitions(context, server, schemas), strict=True))
    states = live_events(context, server, schemas).enabled if server.peers else {}
    for name, (programs, views) in dumped.items():
        if enabled := states.get(name):
            dumped[name] = Definitions(Rewrite(enabled=enabled).apply(programs).text, views)
    return dumped


def how_to_enable(schema: str, name: str, definer: User | None) -> str:
    """Return a line for the user with the statement that enables an event.

    The statement names the definer, because otherwise whoever runs it becomes the definer.
    """
    owner = f"DEFINER={account(*definer)} " if definer else ""
    return f"event {schema}.{name}: ALTER {owner}EVENT {qualified(schema, name)} ENABLE"
