"""Decide which saved logs a policy keeps, and which backups they need.

- Days are counted back from the server's newest piece, so a job that has died loses nothing.
- Kept are the backup from which that time is reached, and all pieces after its position.
- So is the last base of each later day. One of them becomes the start, or the logs would grow for ever.
- Logs that have ended stay as after a loss of data: until a backup that has the data is that much newer.
- So does a backup that may be the last before the break. A chain of a namesake stays until it is retired.
- Known damage only adds to what is kept, because it may yet be repaired.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field
from datetime import date, datetime, timedelta

from hasteward.domain import zone
from hasteward.domain.backups.retention_policy import Policy, subtract_duration
from hasteward.domain.recovery.timeline import Timeline
from hasteward.domain.snapshots.damage import known_damage
from hasteward.domain.snapshots.gaps import accepted_ids
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotType, entries
from hasteward.domain.snapshots.log_chains import RETIRED_LOGS, cluster_of, log_chains, made_at
from hasteward.domain.snapshots.log_histories import (
    LogHistory,
    StoredBase,
    base_at,
    log_histories,
    reachable_parts,
)
from hasteward.domain.snapshots.log_pieces import LogPiece
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_commands.prune.rules import PruneDecision

#: so long a base backup waits for the piece that names it, because its run may have been killed
_UNNAMED_PERIOD = timedelta(days=1)


@dataclass(slots=True)
class LogDecision:
    """What becomes of the pieces. `superseded` ones are removed too, but that loses nothing.

    `bases` has the reason to keep each backup that the `kept` pieces need, by its id.
    """

    kept: list[Snapshot] = field(default_factory=list)
    removed: list[Snapshot] = field(default_factory=list)
    superseded: list[Snapshot] = field(default_factory=list)
    bases: dict[str, str] = field(default_factory=dict)


def decide_logs(
    snapshots: Sequence[Snapshot], policy_of: Callable[[Snapshot], Policy], now: datetime
) -> LogDecision:
    """Decide on the pieces in a repository's raw listing. `policy_of` returns the policy for a piece.

    A piece whose tags this version cannot read is left alone.
    """
    pieces = [snapshot for snapshot in snapshots if snapshot.tags.type == SnapshotType.LOGS]
    decision = LogDecision()
    if not pieces:
        return decision
    views = [snapshots]
    if known_damage(snapshots):
        views.append([snapshot for snapshot in snapshots if snapshot.tags.type != SnapshotType.DAMAGE])
    needed: set[str] = set()
    current: set[str] = set()
    superseded: set[str] = set()
    for view in views:
        for logs in _cluster_logs(view, policy_of, now):
            logs.keep(needed, decision.bases)
            for chain in logs.history.chains:
                current.update(stored.snapshot.id for stored in chain.pieces)
                superseded.update(snapshot.id for snapshot in chain.superseded)
    for piece in pieces:
        if piece.id in needed:
            decision.kept.append(piece)
        elif piece.id in current:
            decision.removed.append(piece)
        elif piece.id in superseded:
            decision.superseded.append(piece)
    return decision


def decide_base_backups(
    base_backups: Sequence[SnapshotEntry], snapshots: Sequence[Snapshot], now: datetime
) -> list[PruneDecision]:
    """Remove base backups, unless they still wait for their logs. `keep_bases` keeps those that logs need."""
    backups = (entry.snapshot for entry in base_backups)
    recent = {backup.id for backup in backups if now - (backup.ended or backup.time) < _UNNAMED_PERIOD}
    named = {piece.base.run for piece in map(LogPiece.of, snapshots) if piece} if recent else set()
    decisions = []
    for entry in base_backups:
        waits = entry.snapshot.id in recent and entry.snapshot.tags.run not in named
        reason = "base backup that waits for its logs" if waits else "base backup that no kept logs need"
        decisions.append(PruneDecision((entry,), kept=waits, reasons=(reason,)))
    return decisions


def _cluster_logs(
    snapshots: Sequence[Snapshot], policy_of: Callable[[Snapshot], Policy], now: datetime
) -> Iterator[_HistoryRetention]:
    """Yield each history of the listing, with what else is known under its cluster's name."""
    backups = defaultdict(list)
    for entry in entries(snapshots):
        if entry.proven and entry.snapshot.tags.type == SnapshotType.BACKUP:
            backups[cluster_of(entry.snapshot)].append(entry)
    records = defaultdict(list)
    for snapshot in snapshots:
        records[snapshot.tags.subject].append(snapshot)
    chains = log_chains(snapshots)
    accepted = accepted_ids(snapshots)
    timelines = {
        cluster: Timeline(backups[cluster], [chain for chain in chains if chain.cluster == cluster], accepted)
        for cluster in {chain.cluster for chain in chains}
    }
    for history in log_histories(chains):
        chain = history.newest
        policy = policy_of(chain.last_snapshot)
        yield _HistoryRetention(history, timelines[chain.cluster], records[chain.cluster], policy, now)


@dataclass(frozen=True, slots=True)
class _HistoryRetention:
    """The retention of one history. The `timeline` and the `records` have its cluster's name."""

    history: LogHistory
    timeline: Timeline
    records: Sequence[Snapshot]
    policy: Policy
    now: datetime

    @property
    def backups(self) -> Sequence[SnapshotEntry]:
        """The proven backups under the cluster's name, newest first."""
        return self.timeline.backups

    def keep(self, pieces: set[str], bases: dict[str, str]) -> None:
        """Add the ids of the pieces that stay, and the reasons for the backups that they need."""
        parts = self.history.reachable_parts(self.backups)
        newest = self.history.newest
        if self._has_expired(parts[0].bases[0].entry.snapshot if parts else None):
            return
        # The job finds its place, or learns of a break, by the last piece.
        pieces.add(newest.last_snapshot.id)
        for data in self.timeline.in_doubt_after(newest):
            bases.setdefault(data.entry.snapshot.id, "may be the last backup before the break in the logs")
        self._keep_tails(pieces, bases)
        start = subtract_duration(min(self.now, newest.last_snapshot.time), f"{max(0, self.policy.logs)}d")
        state = " up to their break" if newest.open_break else ""
        for reachable in parts:
            if reachable is not parts[0] and reachable.part.last_snapshot.time < start:
                break
            daily = _last_of_each_day(reachable.bases)
            first = base_at(daily, start)
            for base, entry in daily[: daily.index(first) + 1]:
                verb = "starts" if base == first.base else "continued by"
                bases.setdefault(entry.snapshot.id, f"{verb} the saved logs{state}")
                pieces.update(stored.snapshot.id for stored in reachable.pieces_from(base))
            pieces.add(reachable.chain.last_snapshot.id)
            if first.base.time <= start:
                break

    def _keep_tails(self, pieces: set[str], bases: dict[str, str]) -> None:
        """Keep the commits that a failover has left behind, as after any loss of data."""
        own = {chain.id for chain in self.history.chains}
        for tail in self.timeline.tails:
            chain = tail.data.chain
            if chain and chain.id in own and (self.now - tail.since).days < self.policy.after_loss:
                for reachable in reachable_parts(chain, self.backups)[:1]:
                    base, entry = reachable.bases[0]
                    bases.setdefault(
                        entry.snapshot.id, "starts the saved logs that a failover has left behind"
                    )
                    pieces.update(stored.snapshot.id for stored in reachable.pieces_from(base))

    def _has_expired(self, base: Snapshot | None) -> bool:
        """Return whether the logs ended long ago, and are not the last trace of the data.

        `base` is the newest backup that they continue; None if nothing can be recovered from them.
        """
        chain = self.history.newest
        ended = chain.last_snapshot.time
        if chain.open_break:
            ended = max(ended, chain.open_break.snapshot.time)
        # At least a day, because a job that is alive lags behind the backups.
        period = timedelta(days=min(max(self.policy.logs, self.policy.after_loss, 1), timedelta.max.days))
        if self.now - ended < period:
            return False
        if base is None:
            return True
        if retired := self._retired_at(base):
            return self.now - retired >= period
        later = [entry for entry in self.backups if entry.snapshot.time - ended >= period]
        replacements = (entry for entry in later if _could_replace(entry, base))
        retired = self._last_retirement(RETIRED_LOGS, chain.last_snapshot.time)
        if retired and self.now - retired >= period:
            return any(replacements)  # A person has said that it does not matter whose backup that is.
        states = (self.timeline.backup_data(entry).state for entry in replacements)
        return any(self.timeline.has_taken_over(chain, state) for state in states)

    def _retired_at(self, base: Snapshot) -> datetime | None:
        """Return when the series of `base` was retired, or None if more of its backups are expected."""
        selection = base.tags.selection
        times = [entry.snapshot.time for entry in self.backups if entry.snapshot.tags.selection == selection]
        return self._last_retirement(selection, max([base.time, *times]))

    def _last_retirement(self, selection: str, last: datetime) -> datetime | None:
        """Return when all that was saved with this `selection` tag, up to the time `last`, was retired."""
        times = [
            made_at(record)
            for record in self.records
            if record.tags.type == SnapshotType.RETIRED
            if record.tags.selection == selection and record.time >= last
        ]
        return max(times, default=None)


def _could_replace(entry: SnapshotEntry, base: Snapshot) -> bool:
    """Return whether a later backup is sound, and was asked to hold all that `base` holds."""
    backup = entry.snapshot
    if entry.damaged or entry.predecessor or backup.empty or backup.incomplete or _differs(entry):
        return False
    if base.tags.type == SnapshotType.BASE:
        return True  # It has the whole server, whichever databases the user wants of that.
    return backup.path == base.path and not Selection.of(backup.selection).lacks(Selection.of(base.selection))


def _last_of_each_day(bases: Sequence[StoredBase]) -> list[StoredBase]:
    """Return the oldest base and the last of each day, which ``--keep-daily`` keeps too, newest first.

    A base that has failed its restore test does not take the place of an earlier one.
    """
    by_day: dict[date, StoredBase] = {}
    for stored in bases:
        backup = stored.entry.snapshot
        if not _differs(stored.entry):
            by_day.setdefault(backup.time.astimezone(zone.from_tag(backup.tags.zone)).date(), stored)
    chosen = {stored.base for stored in (*by_day.values(), bases[-1])}
    return [stored for stored in bases if stored.base in chosen]


def _differs(entry: SnapshotEntry) -> bool:
    return entry.verdict is not None and entry.verdict.result is VerdictResult.DIFFERS
