"""When, and with which selection, a backup follows a break, a crash or an undo by itself.

Whether the server may be backed up at all is decided by `domain.recovery.break_verdict`.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta

from hasteward.domain.reading import Known
from hasteward.domain.recovery.current_series import cluster_selection
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.log_chains import NEW_CHAIN
from hasteward.domain.snapshots.log_pieces import ChainBase
from hasteward.domain.snapshots.selection import Selection
from hasteward_pitr.logs.stored import StoredLogs
from hasteward_pitr.logs.survey import ServerFacts

#: the least time between two such backups
PAUSE = timedelta(hours=1)


def is_pausing(stored: StoredLogs, server: ServerFacts, now: datetime) -> bool:
    """Return whether a backup of the server was tried within the `PAUSE`, with or without success."""
    breaks = stored.breaks_found_on(server.identifiers)
    attempts = [found.snapshot.time for found in breaks if found.record.tries_backup]
    attempts += [chain.last.tried for chain in stored.chains_of(server.identifiers) if chain.last.tried]
    attempts += [entry.snapshot.time for entry in server.backups if entry.snapshot.tags.reason == NEW_CHAIN]
    return any(abs(now - attempt) < PAUSE for attempt in attempts)


def was_in_vain(server: ServerFacts, base: ChainBase) -> bool:
    """Return whether the newest backup was made for the logs, and yet has not become their `base`."""
    if not server.backups:
        return False
    newest = server.backups[0].snapshot.tags
    return newest.reason == NEW_CHAIN and newest.run != base.run


def holds_data(identity: Identity | None) -> bool:
    """Return whether the server is known to hold any data of a user."""
    return identity is not None and isinstance(identity.data, Known) and identity.data.value


def base_selection(
    bases: Iterable[ChainBase], backups: Sequence[SnapshotEntry], default: Selection
) -> Selection:
    """Return what the first of the `bases` holds that is among the `backups`, or `default` if none is.

    An extra backup of some databases does not narrow the backups that follow it.
    """
    by_run = {entry.snapshot.tags.run: entry for entry in backups}
    found = (by_run[base.run] for base in bases if base.run in by_run)
    selections = (Selection.of(entry.snapshot.selection) for entry in found)
    names_databases = bool(cluster_selection(backups).databases)
    regular = (selection for selection in selections if names_databases or not selection.databases)
    return next(regular, default)
