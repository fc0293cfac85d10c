"""Find the saved logs that one repository has and another lacks.

They are copied after their bases, and oldest first. So an interrupted copy only leaves a shorter chain.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from hasteward.domain.recovery.timeline import Timeline, doubt_id, name_of_end
from hasteward.domain.snapshots.gaps import accepted_ids
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter, SnapshotType, entries
from hasteward.domain.snapshots.log_chains import LogChain, cluster_of, log_chains
from hasteward.domain.snapshots.log_histories import ReachablePart, StoredBase, base_at, reachable_parts
from hasteward_commands.copy.rules import copy_key


@dataclass(slots=True)
class MissingLogs:
    """The pieces and records of breaks to copy, in this order, and the ids of the backups that they need."""

    snapshots: list[Snapshot] = field(default_factory=list)
    bases: set[str] = field(default_factory=set)


def missing_logs(
    source: Sequence[Snapshot],
    target: Sequence[Snapshot],
    wanted: SnapshotFilter,
    since: datetime | None = None,
) -> MissingLogs:
    """Return what `target` lacks of the saved logs of the `wanted` clusters, from the time `since` on.

    Logs that are older than the target's are left out, because its prune may have removed them.
    """
    missing = MissingLogs()
    names = {chain.cluster for chain in log_chains(source) if wanted.matches_cluster(chain.cluster)}
    if not names or wanted.type not in {"", SnapshotType.BACKUP}:
        return missing
    present = {copy_key(snapshot) for snapshot in target}
    source_entries = entries(source)
    target_entries = entries(target)
    copied_chains = log_chains(target)
    # Both listings together show which pieces the target has in a longer form.
    for chain in reversed(log_chains([*source, *target])):
        if chain.cluster not in names or _was_pruned(chain, copied_chains, target_entries):
            continue
        same = [copy for copy in copied_chains if (copy.cluster, copy.id) == (chain.cluster, chain.id)]
        copied_parts = reachable_parts(same[0], target_entries) if same else []
        copied_start = copied_parts[-1].bases[-1] if copied_parts else None
        pieces: list[Snapshot] = []
        for part, start in _starts(chain, [*target_entries, *source_entries], copied_start, since):
            pieces = [stored.snapshot for stored in part.pieces_from(start.base)] + pieces
            if not any(start.base == stored.base for copied in copied_parts for stored in copied.bases):
                missing.bases.add(start.entry.snapshot.id)
            if chain.base_backups:  # Unlike dumps, the later ones are copied only for the logs.
                count = [stored.base for stored in part.bases].index(start.base)
                missing.bases.update(later.entry.snapshot.id for later in part.bases[:count])
        # The records come first, so that a broken chain never looks as if it went on.
        breaks = [found.snapshot for found in chain.breaks]
        records = [*breaks, *_acceptances(chain, source)] if pieces or same else []
        lacking = [snapshot for snapshot in (*records, *pieces) if copy_key(snapshot) not in present]
        missing.snapshots += dict.fromkeys(lacking)
    return missing


def _acceptances(chain: LogChain, source: Sequence[Snapshot]) -> list[Snapshot]:
    """Return the records by which a person has said that the end of a chain is not needed."""
    ids = {doubt_id(name_of_end(part)) for part in chain.endings()}
    return [record for record in source if record.tags.settles and ids & accepted_ids([record])]


def _starts(
    chain: LogChain, listing: Sequence[SnapshotEntry], copied_start: StoredBase | None, since: datetime | None
) -> Iterator[tuple[ReachablePart, StoredBase]]:
    """Yield the parts of a chain to copy, newest first, each with the base at which it begins.

    `copied_start` is where the chain begins in the target. It is continued from there, even before `since`,
    so that it gets no hole.
    """
    for part in reachable_parts(chain, listing):
        if since and part.part.last_snapshot.time < since:
            return
        if copied_start and any(stored.base == copied_start.base for stored in part.bases):
            yield part, copied_start
            return
        yield part, base_at(part.bases, since) if since else part.bases[-1]


def _was_pruned(chain: LogChain, copied_chains: Sequence[LogChain], copies: Sequence[SnapshotEntry]) -> bool:
    """Return whether the target has nothing of a chain, but has the logs that have taken over from it."""
    of_cluster = [copy for copy in copied_chains if copy.cluster == chain.cluster]
    if any(copy.id == chain.id for copy in of_cluster):
        return False
    timeline = Timeline(
        [entry for entry in copies if cluster_of(entry.snapshot) == chain.cluster], of_cluster
    )
    later = (copy for copy in of_cluster if copy.last_snapshot.time >= chain.last_snapshot.time)
    return any(timeline.has_taken_over(chain, timeline.chain_state(copy)) for copy in later)
