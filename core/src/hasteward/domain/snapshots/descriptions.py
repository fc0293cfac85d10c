"""How messages name snapshots, and what is wrong with them."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime

from hasteward.domain.snapshots.identity import describe
from hasteward.domain.snapshots.listing import Snapshot, SnapshotFilter
from hasteward.domain.units import age, size


def describe_snapshot(snapshot: Snapshot, now: datetime | None = None) -> str:
    """Return the snapshot's id and time for a message; with `now`, also its age."""
    old = f", {age((now - snapshot.time).total_seconds())} old" if now else ""
    return f"{snapshot.short_id} of {snapshot.time:%Y-%m-%d %H:%M:%S} UTC{old}"


def describe_origin(snapshot: Snapshot) -> str:
    """Describe a snapshot by its id, its time and the identifiers of its cluster."""
    identifiers = f"; {describe(snapshot.identifiers)}" if snapshot.identifiers else ""
    return f"snapshot {snapshot.short_id} ({snapshot.time:%Y-%m-%d %H:%M:%S} UTC{identifiers})"


def describe_incomplete(snapshot_id: str, databases: Sequence[str]) -> str:
    """Return the message that these databases may be incomplete in a snapshot."""
    return (
        f"database {', '.join(databases)} may be incomplete in snapshot {snapshot_id[:8]}, because a restore"
        " or a migration was changing it"
    )


def describe_flagged(snapshot: Snapshot, databases: Sequence[str]) -> str:
    """Return why the snapshot does not count as ``latest`` for these `databases`."""
    if not snapshot.is_rejected:
        return describe_incomplete(snapshot.id, databases)
    return f"the database's own check has rejected the dump in snapshot {snapshot.short_id}"


def describe_required(wanted: SnapshotFilter) -> str:
    """Return the databases or the table that `wanted` requires, for a message."""
    databases = f"database {' or '.join(wanted.required)}"
    return f"table {wanted.table} of {databases}" if wanted.table else databases


def describe_succession(successor: Snapshot, predecessor: Snapshot) -> str:
    """Return the message that the newest backup is of an emptied or recreated cluster.

    `successor` is that empty or much smaller backup, and `predecessor` is the last backup with the data.
    """

    def about(snapshot: Snapshot) -> str:
        whose = f"; {describe(snapshot.identifiers)}" if snapshot.identifiers else ""
        return f"{describe_snapshot(snapshot)} ({size(snapshot.size)}{whose})"

    if successor.tags.identity == predecessor.tags.identity:
        return (
            f"{successor.cluster} held no data at its newest backup, {about(successor)}; the last backup with"
            f" data is {about(predecessor)}"
        )
    return (
        f"the newest backup, {about(successor)}, is of a new {successor.cluster} that"
        f" {'held no data' if successor.empty else 'was much smaller'}; the last backup of the cluster"
        f" that had this name before is {about(predecessor)}"
    )
