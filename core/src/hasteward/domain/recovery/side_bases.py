"""The backups of a second job, from which saved logs can be replayed although no piece names them.

A chain names one series, but its logs have the changes of every database.
"""

from __future__ import annotations

from collections.abc import Sequence

from hasteward.domain.recovery.survival import is_saved_server
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.log_chains import LogChain, made_at
from hasteward.domain.snapshots.relation import DataState
from hasteward.domain.snapshots.selection import Selection


def bases_in(part: LogChain, chain: LogChain, backups: Sequence[SnapshotEntry]) -> list[SnapshotEntry]:
    """Return the intact bases of a `chain` that lead into this `part` of it, newest first."""
    return [entry for base, entry in chain.bases(backups) if part.offset_of(base.position) is not None]


def side_bases(
    part: LogChain,
    bases: Sequence[SnapshotEntry],
    backups: Sequence[SnapshotEntry],
    databases: Sequence[str],
) -> list[SnapshotEntry]:
    """Return the `backups` of the `databases` that the server made while it wrote this `part` of a chain.

    The part has no holes, and its `bases` are newest first. There are none if one of these has the databases.
    """
    if not (bases and databases) or any(selects(base, databases) for base in bases):
        return []
    server = Identity(part.last_snapshot.identifiers)
    return [
        entry
        for entry in backups
        if selects(entry, databases) and not (entry.damaged or entry.snapshot.incomplete)
        if made_at(bases[-1].snapshot) <= made_at(entry.snapshot) <= part.reached
        if is_saved_server(DataState.of_backup(entry.snapshot), server)
    ]


def selects(entry: SnapshotEntry, databases: Sequence[str]) -> bool:
    """Return whether a backup's selection has all of the `databases`."""
    return all(map(Selection.of(entry.snapshot.selection).holds, databases))
