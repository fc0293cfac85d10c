"""Choose the saved logs for a recovery.

A replacement has another identity than the server that it replaces. So the chain is found through the backup
that ``latest`` would mean, with the same care for clusters that only share a name.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property, partial
from itertools import dropwhile
from typing import NamedTuple

from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, newest_proven
from hasteward.domain.snapshots.log_chains import RENEWAL, LogChain, furthest_chain, log_chains, made_at
from hasteward.domain.snapshots.log_histories import is_same_server, reachable_parts
from hasteward.domain.snapshots.log_pieces import ChainBase
from hasteward.pipelines.logs.reading import open_piece
from hasteward.pipelines.recover.history import ClusterHistory
from hasteward.pipelines.restore.destination import newest_unambiguous
from hasteward.pipelines.snapshots.catalog import LATEST, find_snapshot
from hasteward.pipelines.snapshots.ownership import SnapshotOwner, succession_error
from hasteward.ports.lineage import Lineage
from hasteward.ports.logs import SavedChain, SavedRange
from hasteward.ports.recovery import RecoveryTarget


class EarlierLogs(NamedTuple):
    """Saved logs that end at `until`, before those that are used. ``--snapshot`` selects them by `backup`.

    `is_continued` means that the server of the later logs is known to have had the data of these.
    """

    until: datetime
    backup: str
    is_continued: bool


class _NamedChain(NamedTuple):
    """The chain that continues the backup that the user has named, and that backup."""

    chain: LogChain
    base: ChainBase


@dataclass(frozen=True)
class ChainChoice:
    """The choice of the chains that may lead to `target`.

    `snapshot` names a backup whose chain is wanted. `command` is set if the result is restored: the choice is
    then refused, and not just left empty, if it may be of another cluster; `force` allows that. `lineage`
    knows the cluster that the data was restored from. With `is_test`, only a chain that goes on is chosen.
    """

    history: ClusterHistory
    target: RecoveryTarget
    lineage: Lineage | None = None
    snapshot: str = LATEST
    command: str = ""
    force: bool = False
    is_test: bool = False

    @cached_property
    def _all_chains(self) -> list[LogChain]:
        history = self.history
        if not history.engine.saves_logs(history.context.options):
            return []
        return log_chains(history.snapshots, str(history.saved_as))

    @cached_property
    def saved_chains(self) -> list[SavedChain]:
        """The chains for `RecoveryOptions.chains`. Each part between two holes counts as a chain."""
        chains = [] if self.newer_backup else self._chains
        if self.history.source and not chains:
            raise Refused(
                f"the repository has no saved logs of {self.history.source} for that moment",
                hint="omit the moment to restore a backup",
                code="recovery.no_saved_logs",
            )
        return [saved for chain in chains for saved in self._parts_of(chain)]

    @property
    def only_saved(self) -> bool:
        """Whether the user has asked for saved logs, so that the server's own must not take their place."""
        return self.snapshot != LATEST or self.history.source is not None

    @cached_property
    def newer_backup(self) -> SnapshotEntry | None:
        """For ``--at latest``: the newest backup, if it was made after the end of the saved logs."""
        if self.target.latest and self._chains and self._is_outdated(self._chains[0]):
            return self._anchor
        return None

    @cached_property
    def earlier_logs(self) -> EarlierLogs | None:
        """The chain before the chosen one. A new chain starts within minutes, and must not hide it."""
        chains = self._all_chains
        chosen = self._chains[0] if self._chains else None
        if chosen and chosen.open_break and self._is_outdated(chosen):
            chosen = None  # The server's own log has taken over.
        if chosen:
            chains = [chain for chain in chains[chains.index(chosen) + 1 :] if _leads_up_to(chain, chosen)]
        for chain in chains:
            if parts := reachable_parts(chain, self.history.listing):
                backup = parts[0].bases[0].entry.snapshot.short_id
                return EarlierLogs(parts[0].part.until, backup, is_continued=_is_continued(chain, chosen))
        return None

    @cached_property
    def _chains(self) -> list[LogChain]:
        """The chains of the server that the anchor is of, newest first."""
        if self.snapshot != LATEST:
            return [self._named.chain]
        if self._anchor is None:
            return []
        chains = [chain for chain in self._all_chains if chain.is_of(self._anchor.snapshot.identifiers)]
        if self.target.time:
            return [chain for chain in chains if chain.named_bases[-1].time <= self.target.time]
        if not chains:
            return []
        # Ids of transactions repeat in a new log, so only one chain is searched for them.
        furthest = furthest_chain(chains)
        return [] if self.is_test and self._is_abandoned(furthest) else [furthest]

    def _is_outdated(self, chain: LogChain) -> bool:
        """Return whether the anchor has newer data than the chain."""
        return self._anchor is not None and chain.precedes(self._anchor.snapshot)

    def _is_abandoned(self, chain: LogChain) -> bool:
        """Return whether a backup has followed these logs, and no job saves them any more."""
        is_recent = self.history.context.clock.now() - chain.last_snapshot.time < 2 * RENEWAL
        goes_on = is_recent and not chain.open_break
        return self._is_outdated(chain) and not goes_on

    @cached_property
    def _named(self) -> _NamedChain:
        history = self.history
        entry = find_snapshot(history.repository, self.snapshot, history.wanted, listed=history.listing)
        for chain in self._all_chains:
            if base := chain.base_of(entry.snapshot):
                return _NamedChain(chain, base)
        raise InvalidInput(
            f"no saved logs continue snapshot {entry.snapshot.short_id}",
            hint="omit --snapshot for the newest logs, or omit the moment for that backup as it is",
            code="recovery.no_saved_logs",
        )

    @cached_property
    def _anchor(self) -> SnapshotEntry | None:
        """The backup that ``latest`` meant at the target, not counting those of an empty replacement.

        None if the user has named the chain's backup.
        """
        if not self._all_chains or self.snapshot != LATEST:
            return None
        time = self.target.time
        backups = [
            entry
            for entry in self.history.intact_backups
            if not (entry.snapshot.empty and entry.predecessor) and not entry.snapshot.incomplete
            if time is None or entry.snapshot.time <= time
        ]
        try:
            return self._latest_of(backups)
        except Refused:
            if self.command:
                raise
            return None

    def _latest_of(self, backups: Sequence[SnapshotEntry]) -> SnapshotEntry | None:
        """Return the newest of the `backups` that the live cluster may take. Raise Refused if in doubt."""
        history = self.history
        identity = history.live or Identity()
        origin = self.lineage.origin(identity.identifiers) if self.lineage else {}
        owner = SnapshotOwner(history.cluster, identity, self.force, self.command, origin)
        if history.source:
            anchor = newest_unambiguous(self.command, backups, [SnapshotFilter()])
        elif history.live is None:
            anchor = newest_proven(backups, SnapshotFilter())
        else:
            anchor = owner.latest(backups, [SnapshotFilter()])
        if anchor and history.live and self.command:
            owner.require_identity(anchor.snapshot)
        if anchor and anchor.predecessor and self.target.latest:
            raise succession_error(anchor.snapshot, anchor.predecessor, self.command)
        return anchor

    def _wanted_parts(self, chain: LogChain) -> list[LogChain]:
        """Return the chain's parts, newest first. The logs of a named backup end at the next hole."""
        parts = chain.parts()
        if self.snapshot == LATEST or self.target.time:
            return parts
        position = self._named.base.position
        return list(dropwhile(lambda part: part.offset_of(position) is None, parts)) or parts

    def _parts_of(self, chain: LogChain) -> Iterator[SavedChain]:
        """Yield the parts of a chain between its holes, newest first."""
        history = self.history
        is_own = chain.is_of(history.live.identifiers if history.live else {})
        may_go_on = is_own and not chain.own_break and not self.only_saved
        intact_bases = chain.bases(history.listing)
        stall = history.context.tuning.stall_seconds
        for part in self._wanted_parts(chain):
            bases = [entry for base, entry in intact_bases if part.offset_of(base.position) is not None]
            ranges = tuple(
                SavedRange(stored.piece.range, partial(open_piece, history.repository, stored, stall))
                for stored in part.pieces_to_read()
            )
            is_last = part.last is chain.last
            yield SavedChain(
                member=part.last.member,
                since=bases[-1].snapshot.time if bases else part.until,
                until=part.until,
                ranges=ranges,
                backups=partial(history.sources, _nearest_first(bases, self.target.time)),
                may_go_on=may_go_on and is_last,
                is_outdated=is_last and self._is_outdated(chain),
            )


def _leads_up_to(earlier: LogChain, later: LogChain) -> bool:
    """Return whether an older chain is of the same server or of its predecessor, and not of a namesake."""
    is_own = is_same_server(earlier.last_snapshot, later.last_snapshot)
    return is_own or earlier.reached <= made_at(later.pieces[0].snapshot)


def _is_continued(earlier: LogChain, later: LogChain | None) -> bool:
    """Return whether the data of an older chain is known to be in the backup that starts the `later` one."""
    if later is None:
        return False
    records = [found.record for found in earlier.breaks]
    # A run makes a backup only of a server that has the chain's data.
    if any(record.tries_backup for record in records):
        return True
    if records and not earlier.last_snapshot.identifiers:
        return False  # Without identifiers, a replacement looks like the same server.
    is_own = is_same_server(earlier.last_snapshot, later.last_snapshot)
    return is_own and not any(record.has_lost_data for record in records)


def _nearest_first(bases: Sequence[SnapshotEntry], time: datetime | None) -> list[SnapshotEntry]:
    """Order backups, given newest first, so that those up to `time` come first.

    The next backup follows them, because the clock that has dated it may be ahead of the server's.
    """
    earlier = [entry for entry in bases if time is None or entry.snapshot.time <= time]
    later = [entry for entry in bases if entry not in earlier]
    return earlier + later[-1:]
