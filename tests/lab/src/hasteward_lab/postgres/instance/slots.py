"""High-availability slots: made on the primary, copied to the standbys on a schedule of their own."""

from __future__ import annotations

import re
from typing import Any

from . import logs, wire
from .server import Server
from .settings import Settings, slot_name

_LOCAL = (
    "SELECT slot_name, active, restart_lsn, xmin IS NOT NULL FROM pg_replication_slots "
    "WHERE slot_type = 'physical' AND NOT temporary"
)
_REMOTE = (
    "SELECT slot_name, restart_lsn, xmin IS NOT NULL FROM pg_replication_slots "
    "WHERE slot_type = 'physical' AND NOT temporary"
)


def wish(cluster: dict[str, Any]) -> tuple[bool, str, float]:
    """Return the slot settings: whether enabled, the name prefix, and the update interval in seconds."""
    options = cluster.get("spec", {}).get("replicationSlots", {})
    ha = options.get("highAvailability", {})
    return (
        ha.get("enabled", True),
        ha.get("slotPrefix", "_cnpg_"),
        float(options.get("updateInterval", 30)),
    )


def on_primary(server: Server, settings: Settings, cluster: dict[str, Any]) -> None:
    """Create missing slots; drop the inactive slots of removed instances."""
    enabled, prefix, _ = wish(cluster)
    members = cluster.get("status", {}).get("instanceNames", [])
    diverged = cluster.get("status", {}).get("divergedInstances", {})
    members = [name for name in members if not diverged.get(name, {}).get("parked")]
    wanted = {slot_name(prefix, name) for name in members if name != settings.pod} if enabled else set()
    with wire.Connection() as connection:
        existing = {str(slot): active == "t" for slot, active, _, _ in connection.query(_LOCAL)}
        for name in sorted(wanted - set(existing)):
            connection.query(f"SELECT pg_create_physical_replication_slot('{name}')")
            logs.info("Created HA replication slot", slotName=name)
        if not members:
            return
        for name, active in existing.items():
            if name.startswith(prefix) and name not in wanted and not active:
                connection.query(f"SELECT pg_drop_replication_slot('{name}')")
                logs.info("Dropped HA replication slot", slotName=name)


def on_standby(settings: Settings, cluster: dict[str, Any]) -> None:
    """Mirror the primary's physical slots, including user-created slots, so that they survive a failover."""
    enabled, prefix, _ = wish(cluster)
    user_slots = cluster.get("spec", {}).get("replicationSlots", {}).get("synchronizeReplicas", {})

    def copied(name: str) -> bool:
        if name.startswith(prefix):
            return enabled
        excluded = any(re.search(pattern, name) for pattern in user_slots.get("excludePatterns", []))
        return user_slots.get("enabled", True) and not excluded

    own_slot = slot_name(prefix, settings.pod)
    with wire.Connection(settings.service) as primary:
        remote = {str(slot): (lsn, has_xmin == "t") for slot, lsn, has_xmin in primary.query(_REMOTE)}
    with wire.Connection() as local:
        for slot, active, _lsn, has_xmin in local.query(_LOCAL):
            name = str(slot)
            stale = name == own_slot or name not in remote or has_xmin == "t"
            if copied(name) and stale and active != "t":
                local.query(f"SELECT pg_drop_replication_slot('{name}')")
        existing = {str(slot) for slot, _, _, _ in local.query(_LOCAL)}
        for name, (position, holds_xmin) in remote.items():
            if not copied(name) or name == own_slot or holds_xmin:
                continue
            if name not in existing:
                reserve = "true" if position else "false"
                local.query(f"SELECT pg_create_physical_replication_slot('{name}', {reserve})")
            if position:
                _advance(local, name, position)


def _advance(local: wire.Connection, name: str, position: str) -> None:
    """Move a standby's slot forward to `position`, provided the standby has replayed that far."""
    where = (
        f"slot_name = '{name}' AND restart_lsn < '{position}' AND '{position}' <= pg_last_wal_replay_lsn()"
    )
    advance = f"SELECT pg_replication_slot_advance(slot_name, '{position}') FROM pg_replication_slots"  # noqa: S608 - names and positions come from the server itself
    local.query(f"{advance} WHERE {where}")
