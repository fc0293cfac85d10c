"""Decides whether a restore goes into a server with another address than the dumped one."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward import EngineContext, Manifest
from hasteward_sql.postgresql.collect.look import parse_look, read_facts
from hasteward_sql.postgresql.facts.address import Address, Move
from hasteward_sql.postgresql.facts.manifest import catalog_of
from hasteward_sql.postgresql.names import CRON
from hasteward_sql.postgresql.restore.model import DatabaseRestore, Destination, ServerSurvey

_LOOPBACK_EXTENSIONS = (CRON, "postgres_fdw", "dblink")


def with_move(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    manifest: Manifest,
    items: Sequence[DatabaseRestore],
) -> tuple[DatabaseRestore, ...]:
    """Return `items`, with a `move` for those that may name their own server under its former address."""
    # A recovered backup has recorded the address of its scratch server.
    recorded = None if "recovered" in catalog_of(manifest) else catalog_of(manifest).get("address")
    old = Address.of(recorded) if recorded else None
    extensions = _LOOPBACK_EXTENSIONS if old else (CRON,)
    concerned = {item.name for item in items if any(map(item.uses, extensions))}
    if destination.disposable or not concerned or old == server.address:
        return tuple(items)
    if old is None:
        look = parse_look(destination.login, read_facts(context, destination.login))
        if manifest.identity and look.identifiers.items() <= manifest.identity.items():
            return tuple(items)
    move = Move(old, server.address)
    return tuple(replace(item, move=move) if item.name in concerned else item for item in items)
