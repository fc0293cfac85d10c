"""Choose the saved logs for a recovery.

A replacement has another identity than the server that it replaces. So the chain is found through the backup
that ``latest`` would mean, with the same care for clusters that only share a name.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from datetime import datetime
from functools import cached_property, partial

from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.snapshots.identity import Identity
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter, newest_proven
from hasteward.domain.snapshots.log_chains import RENEWAL, LogChain, furthest_chain, log_chains
from hasteward.pipelines.logs.reading import open_piece
from hasteward.pipelines.recover.history import ClusterHistory
from hasteward.pipelines.restore.destination import newest_unambiguous
from hasteward.pipelines.snapshots.catalog import LATEST, find_snapshot
from hasteward.pipelines.snapshots.ownership import SnapshotOwner, succession_error
from hasteward.ports.lineage import Lineage
from hasteward.ports.logs import SavedChain, SavedRange
from hasteward.ports.recovery import RecoveryTarget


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
        if not history.engine.layout(history.context.options).saves_logs:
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
    def _chains(self) -> list[LogChain]:
        """The chains of the server that the anchor is of, newest first."""
        if self.snapshot != LATEST:
            return [self._chain_of_named()]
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

    def _chain_of_named(self) -> LogChain:
        history = self.history
        entry = find_snapshot(history.repository, self.snapshot, history.wanted, listed=history.listing)
        for chain in self._all_chains:
            if chain.base_of(entry.snapshot):
                return chain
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

    def _parts_of(self, chain: LogChain) -> Iterator[SavedChain]:
        """Yield the parts of a chain between its holes, newest first."""
        history = self.history
        is_own = chain.is_of(history.live.identifiers if history.live else {})
        may_go_on = is_own and not chain.own_break and not self.only_saved
        intact_bases = chain.bases(history.listing)
        stall = history.context.tuning.stall_seconds
        for part in chain.parts():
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


def _nearest_first(bases: Sequence[SnapshotEntry], time: datetime | None) -> list[SnapshotEntry]:
    """Order backups, given newest first, so that those up to `time` come first.

    The next backup follows them, because the clock that has dated it may be ahead of the server's.
    """
    earlier = [entry for entry in bases if time is None or entry.snapshot.time <= time]
    later = [entry for entry in bases if entry not in earlier]
    return earlier + later[-1:]
