"""Summarise the saved logs of each server for `get backups`."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime

from hasteward.app.output.document import Result
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter, SnapshotType
from hasteward.domain.snapshots.log_chains import cluster_of, log_chains
from hasteward.domain.snapshots.log_histories import LogHistory, log_histories
from hasteward.domain.snapshots.relation import is_same_server


@dataclass(frozen=True, slots=True)
class LogPeriodData(Result):
    """A period of the saved logs of `cluster`, which is ``ENGINE/NAMESPACE/NAME``, and has this `identity`.

    Any time from `since` to `until` can be recovered; both are null if none can. `broken` says why the logs
    end there, and is empty if they can go on. ``--snapshot`` selects these logs with the id `backup`.
    """

    cluster: str
    identity: dict[str, str]
    since: datetime | None
    until: datetime | None
    broken: str
    backup: str = ""


def log_periods(
    snapshots: Sequence[Snapshot], listing: Sequence[SnapshotEntry], wanted: SnapshotFilter
) -> tuple[LogPeriodData, ...]:
    """Return the newest logs of each server, and those before its breaks that can still be recovered.

    `listing` has the entries of the `wanted` backups.
    """
    if wanted.type not in {"", SnapshotType.BACKUP}:
        return ()
    subjects = {snapshot.tags.subject for snapshot in snapshots if snapshot.tags.logs}
    others = {subject for subject in subjects if not wanted.matches_cluster(subject)}
    chains = log_chains([each for each in snapshots if not (each.tags.logs and each.tags.subject in others)])
    backups: dict[str, list[SnapshotEntry]] = defaultdict(list)
    for entry in listing:
        backups[cluster_of(entry.snapshot)].append(entry)
    shown: list[LogHistory] = []
    for history in log_histories(chains):
        chain = history.newest
        same_name = [later.newest for later in shown if later.newest.cluster == chain.cluster]
        identifiers = chain.last_snapshot.identifiers
        is_newest = not any(
            is_same_server(later.last_snapshot.identifiers, identifiers) for later in same_name
        )
        if is_newest or history.reachable_parts(backups[chain.cluster]):
            shown.append(history)
    periods = (_period(history, backups[history.newest.cluster]) for history in shown)
    return tuple(sorted(periods, key=lambda row: row.cluster))


def _period(history: LogHistory, listing: Sequence[SnapshotEntry]) -> LogPeriodData:
    chain = history.newest
    since, until = history.recoverable_period(listing) or (None, None)
    broken = ""
    if chain.open_break:
        broken = chain.open_break.record.reason
    elif chain.base_of_end(listing) is None:
        broken = "their backup, or a piece after it, is lost or damaged"
    parts = history.reachable_parts(listing)
    backup = parts[0].bases[0].entry.snapshot.id if parts else ""
    return LogPeriodData(chain.cluster, chain.last_snapshot.identifiers, since, until, broken, backup)
