"""Disables the subscriptions and pg_cron jobs of a restored copy, so that it cannot act as its original."""

from __future__ import annotations

import re
from collections.abc import Sequence
from typing import Final

from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.names import CRON, NAME_BYTES
from hasteward_sql.postgresql.restore.model import DatabaseRestore

OF_DATABASE: Final = (
    "FROM pg_subscription WHERE subdbid = (SELECT oid FROM pg_database WHERE datname = current_database())"
)
SUBSCRIPTIONS: Final = f"SELECT coalesce(json_agg(subname ORDER BY subname), '[]') {OF_DATABASE}"
#: A dump creates subscriptions disabled, but with the original's slot. Enabling such a subscription would
#: consume the original's changes, and dropping it would drop that slot.
WITHOUT_SLOTS: Final = (
    f"SELECT format('ALTER SUBSCRIPTION %I SET (slot_name = NONE)', subname) {OF_DATABASE} \\gexec\n"
)
#: A database with a subscription cannot be dropped; the publisher is not contacted.
UNSUBSCRIBE: Final = WITHOUT_SLOTS + f"SELECT format('DROP SUBSCRIPTION %I', subname) {OF_DATABASE} \\gexec\n"
#: The extension may have been left out.
HAS_JOBS: Final = f"SELECT count(*) FROM pg_extension WHERE extname = '{CRON}'"  # noqa: S608  a constant
ACTIVE_JOBS: Final = "SELECT coalesce(json_agg(jobid ORDER BY jobid), '[]') FROM cron.job WHERE active"


def notes(items: Sequence[DatabaseRestore]) -> list[str]:
    """Return the plan's notes about the subscriptions and jobs that are disabled in each copy.

    A copy's original may still run, and the copy must not consume its changes or repeat its jobs.
    """
    lines = []
    for item in items:
        if not item.copy:
            continue
        # The manifest lists subscriptions among the objects that only a superuser can create.
        disabled = [name for name in item.entry["superuser"] if name.startswith("subscription ")]
        if item.uses(CRON):
            disabled.append("the jobs of pg_cron")
        if disabled:
            lines.append(f"switched off in {item.name}: {', '.join(disabled)}")
    return lines


def stop_jobs(item: DatabaseRestore) -> str:
    """Return the SQL that deactivates all pg_cron jobs, and points the original's jobs at the copy."""
    moved = f"CASE database WHEN {literal(item.dumped_as)} THEN {literal(item.name)} ELSE database END"
    return f"UPDATE cron.job SET active = false, database = {moved};\n"  # noqa: S608  quoted


def start_jobs(item: DatabaseRestore, jobs: Sequence[int]) -> str:
    """Return the line that tells the user how to reactivate these pg_cron `jobs` in a copy."""
    listed = ", ".join(str(int(job)) for job in jobs)
    return f"jobs of pg_cron in {item.name}: UPDATE cron.job SET active = true WHERE jobid IN ({listed});"  # noqa: S608  numbers


def start_subscription(item: DatabaseRestore, name: str, job: str) -> str:
    """Return the line that tells the user how to enable a copy's subscription with a new slot.

    The old slot belongs to the original database. `job`, the run's start time, makes the new name unique.
    """
    slot = literal(re.sub("[^a-z0-9]", "_", f"copy_{job}_{name}".lower())[:NAME_BYTES])
    alter = f"ALTER SUBSCRIPTION {identifier(name)}"
    return (
        f"subscription {name} in {item.name}, after SELECT pg_create_logical_replication_slot({slot},"
        f" 'pgoutput') on its publisher: {alter} SET (slot_name = {slot}); {alter} ENABLE;"
        f" {alter} REFRESH PUBLICATION WITH (copy_data = false);"
    )
