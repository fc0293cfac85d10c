"""Give an engine the saved logs of the recovery point."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from functools import cached_property, partial
from itertools import dropwhile

from hasteward.domain.errors import Refused
from hasteward.domain.recovery.owner import SnapshotOwner
from hasteward.domain.recovery.point import find_recovery_point
from hasteward.domain.recovery.request import LATEST, Holdings, LogUse, Recipient, RecoveryPoint, Wish
from hasteward.domain.recovery.side_bases import bases_in, side_bases
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.log_chains import RENEWAL, LogChain
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.pipelines.snapshots.log_ranges import saved_ranges
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward.ports.lineage import Lineage
from hasteward.ports.logs import SavedChain
from hasteward_pitr.port import RecoveryTarget
from hasteward_pitr.recover.history import ClusterHistory

_NO_LOGS = RecoveryPoint(None)


@dataclass(frozen=True)
class SavedRoute:
    """The backup and the saved logs that may lead to `target`, with the `selection` that is asked for.

    `snapshot` names a backup whose chain is wanted. `command` is set if the result is restored: logs that may
    be another cluster's are then refused, and not just left out; `force` allows them. `lineage` knows the
    cluster that the data was restored from. With `is_test`, only a chain that goes on is used.
    """

    history: ClusterHistory
    target: RecoveryTarget
    lineage: Lineage | None = None
    snapshot: str = LATEST
    command: str = ""
    force: bool = False
    is_test: bool = False
    selection: Selection = WHOLE

    @cached_property
    def _saves_logs(self) -> bool:
        return self.history.engine.saves_logs(self.history.context.options)

    @cached_property
    def _all_chains(self) -> Sequence[LogChain]:
        return self.history.chains if self._saves_logs else ()

    @cached_property
    def point(self) -> RecoveryPoint:
        """The recovery point. It has no backup if the engine saves no logs, or none may be taken."""
        history = self.history
        # Without saved logs, a server's own are replayed onto a dump, or else have a backup of their own.
        needs_dump = history.engine.logs_by_default(history.context.options)
        if not (needs_dump or self._all_chains or (self._saves_logs and self.snapshot != LATEST)):
            return _NO_LOGS
        holdings = Holdings(history.listing, self._all_chains, history.accepted, history.context.clock.now())
        wanted = replace(history.wanted, selected=self.selection)
        logs = LogUse.TO_END if self.target.latest else LogUse.TO_MOMENT
        wish = Wish((wanted,), self.snapshot, logs, self.target.time)
        if wish.is_named:
            return find_recovery_point(holdings, wish)
        # Without saved logs, the engine finds its backup among the server's own, and nothing is refused here.
        may_refuse = bool(self.command and self._all_chains)
        target = self._target(may_refuse=may_refuse)
        try:
            point = find_recovery_point(holdings, wish, target)
        except Refused:
            if may_refuse:
                raise
            return _NO_LOGS
        if point.backup and target.owner and may_refuse:
            target.owner.require_identity(point.backup.snapshot)
        return point

    def _target(self, *, may_refuse: bool) -> Recipient:
        history = self.history
        owner = None
        if live := history.live:
            origin = self.lineage.origin(live.identifiers) if self.lineage else {}
            owner = SnapshotOwner(history.cluster, live, self.force, self.command, origin)
        return Recipient(
            history.look,
            owner,
            self.command,
            refuses_forks=may_refuse and history.look is not None and history.look.empty,
            refuses_namesakes=history.source is not None,
            refuses_successor=may_refuse,
        )

    @cached_property
    def saved_chains(self) -> list[SavedChain]:
        """The chains for `RecoveryOptions.chains`. Each part between two holes counts as a chain."""
        has_logs = self._all_chains or self.snapshot != LATEST
        chains = self.point.chains if has_logs else ()
        if self.is_test and chains and self._is_abandoned(chains[0]):
            return []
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

    def _is_outdated(self, chain: LogChain) -> bool:
        """Return whether the newest backup up to the target has newer data than the chain."""
        return self.snapshot == LATEST and chain.precedes(self.point.entry.snapshot)

    def _is_abandoned(self, chain: LogChain) -> bool:
        """Return whether a backup has followed these logs, and no job saves them any more."""
        is_recent = self.history.context.clock.now() - chain.last_snapshot.time < 2 * RENEWAL
        goes_on = is_recent and not chain.open_break
        return self._is_outdated(chain) and not goes_on

    def _wanted_parts(self, chain: LogChain) -> list[LogChain]:
        """Return the chain's parts, newest first. The logs of a named backup end at the next hole."""
        parts = chain.parts()
        base = chain.base_of(self.point.entry.snapshot)
        if self.snapshot == LATEST or self.target.time or base is None:
            return parts
        return list(dropwhile(lambda part: part.offset_of(base.position) is None, parts)) or parts

    def _parts_of(self, chain: LogChain) -> Iterator[SavedChain]:
        """Yield the parts of a chain between its holes, newest first."""
        history = self.history
        is_own = chain.is_of(history.live.identifiers if history.live else {})
        may_go_on = is_own and not chain.own_break and not self.only_saved
        stall = history.context.tuning.stall_seconds
        for part in self._wanted_parts(chain):
            bases = bases_in(part, chain, history.listing)
            is_last = part.last is chain.last
            yield SavedChain(
                member=part.last.member,
                since=bases[-1].snapshot.time if bases else part.until,
                until=part.until,
                ranges=saved_ranges(history.repository, part, stall),
                backups=partial(self._starts, part, bases),
                may_go_on=may_go_on and is_last,
                is_outdated=is_last and self._is_outdated(chain),
            )

    def _starts(self, part: LogChain, bases: Sequence[SnapshotEntry]) -> Iterator[StoredSections]:
        """Yield the backups from which a part of a chain can be replayed, the best first."""
        history = self.history
        time = self.target.time
        named = None if self.snapshot == LATEST else self.point.entry
        others = side_bases(part, bases, history.intact_backups, self.selection.databases)
        for source in history.sources(_nearest_first(others, time, named)):
            # Another member's position is one in another log.
            if part.last.member in {"", source.manifest.member}:
                yield source
        yield from history.sources(_nearest_first(bases, time, named))


def _nearest_first(
    bases: Sequence[SnapshotEntry], time: datetime | None, named: SnapshotEntry | None
) -> list[SnapshotEntry]:
    """Order backups, given newest first, so that those up to `time` come first, led by the `named` one.

    The next backup follows them, because the clock that has dated it may be ahead of the server's.
    """
    earlier = [entry for entry in bases if time is None or entry.snapshot.time <= time]
    later = [entry for entry in bases if time is not None and entry.snapshot.time > time]
    earlier.sort(key=lambda entry: entry is not named)
    return earlier + later[-1:]
