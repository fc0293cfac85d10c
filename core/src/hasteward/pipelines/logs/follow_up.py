"""Decide whether a backup follows a break or a crash by itself.

A backup of a server that has lost its data would become the newest, and hide the chain that has the data.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta

from hasteward.domain.reading import Known
from hasteward.domain.snapshots.identity import Identity, IdentityMatch, match_identity
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.log_chains import NEW_CHAIN, LogChain, made_at
from hasteward.domain.snapshots.selection import Selection
from hasteward.ports.logs import LogBreak, LogSource

#: the least time between two such backups
PAUSE = timedelta(hours=1)


def may_help(backups: Sequence[SnapshotEntry], chain: LogChain, now: datetime) -> bool:
    """Return whether another backup is worth its cost. `backups` are the server's, newest first.

    It is not if one was tried within the `PAUSE`, or if the last such backup could not start a chain.
    """
    attempts = [found.snapshot for found in chain.breaks if found.record.tries_backup]
    attempts += [entry.snapshot for entry in backups if entry.snapshot.tags.reason == NEW_CHAIN]
    if any(abs(now - attempt.time) < PAUSE for attempt in attempts):
        return False
    return not any(
        entry.snapshot.tags.reason == NEW_CHAIN and entry.snapshot.tags.run != chain.last.base.run
        for entry in backups[:1]
    )


def base_selection(chain: LogChain, listing: Iterable[SnapshotEntry], default: Selection) -> Selection:
    """Return what the chain's backup holds, or `default` if no such backup is left."""
    selections = (Selection.of(entry.snapshot.selection) for _, entry in chain.bases(listing))
    return next(selections, default)


def has_data_of(
    chain: LogChain,
    broken: LogBreak,
    source: LogSource,
    identity: Identity | None,
    listing: Sequence[SnapshotEntry],
) -> bool:
    """Return whether the server is known to have the data of the broken chain."""
    if identity is None or not (isinstance(identity.data, Known) and identity.data.value):
        return False
    if _was_recovered_into(source, chain, listing):
        return True
    if broken.has_data is not None:
        return broken.has_data
    return match_identity(source.identifiers, chain.last_snapshot.identifiers) is IdentityMatch.SAME


def _was_recovered_into(source: LogSource, chain: LogChain, listing: Sequence[SnapshotEntry]) -> bool:
    """Return whether all databases of the chain were recovered, and restored into the server, since its end.

    The restore of a plain backup does not count: the user may yet ask for the saved logs.
    """
    held = base_selection(chain, listing, Selection())
    runs = {
        entry.snapshot.tags.run
        for entry in listing
        if entry.snapshot.is_recovered and made_at(entry.snapshot) > made_at(chain.last_snapshot)
        if not Selection.of(entry.snapshot.selection).lacks(held)
    }
    return bool(runs) and not runs.isdisjoint(source.restores())
