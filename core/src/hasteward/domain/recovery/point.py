"""Find the recovery point: the backup, and the saved logs after it, that a command takes.

Every command and every suggested restore uses this one answer. Identity is judged first, and a snapshot that
the user names is taken. Otherwise the newest data is taken, and whatever is passed over is named.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from hasteward.domain.backups.history import by_selection
from hasteward.domain.errors import InvalidInput, NotInRepository, Refused
from hasteward.domain.events import Warned
from hasteward.domain.moment import format_moment
from hasteward.domain.recovery.backup_choice import choose_backup, incomplete_databases
from hasteward.domain.recovery.completeness import lacking_in_both, may_lack_rows, most_complete
from hasteward.domain.recovery.current_series import (
    cluster_selection,
    current_backups,
    databases_in,
    is_extra,
)
from hasteward.domain.recovery.named import describe_wanted, named_snapshot, noun_for, snapshot_by_id
from hasteward.domain.recovery.other_series import (
    common_part,
    databases_of,
    held_elsewhere,
    known_databases,
    remainder,
)
from hasteward.domain.recovery.passed_over import (
    NEWER_LOGS,
    OTHER_SERIES,
    PassedBackups,
    before_breaks,
    passing_over,
)
from hasteward.domain.recovery.request import (
    LATEST_VERIFIED,
    Holdings,
    LaterLogs,
    LogUse,
    PassedOver,
    Recipient,
    RecoveryPoint,
    Wish,
)
from hasteward.domain.recovery.side_bases import bases_in, selects, side_bases
from hasteward.domain.recovery.timeline import RestorableData, Timeline, name_of_passed_end
from hasteward.domain.snapshots.descriptions import (
    describe_flagged,
    describe_snapshot,
    describe_succession,
)
from hasteward.domain.snapshots.gaps import UNREAD_TABLE
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotType, newest_proven, on_branch
from hasteward.domain.snapshots.log_chains import LogChain, furthest_chain
from hasteward.domain.snapshots.order import MAX_CLOCK_SKEW
from hasteward.domain.snapshots.origins import DataOrigin
from hasteward.domain.snapshots.relation import Relation, is_ahead, is_same_server, relate
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.domain.suggestion import Hint, Suggestion, with_flags
from hasteward.domain.units import some_of

#: the code of the warning that a snapshot is not of the live server's branch
OTHER_BRANCH = "snapshot.other_branch"
_NOBODY = Recipient()


def find_recovery_point(holdings: Holdings, wish: Wish, target: Recipient = _NOBODY) -> RecoveryPoint:
    """Return the data that `wish` means for the `target`, and what is passed over for it.

    Raises InvalidInput if there is no such snapshot, Refused if the choice needs a person, and Unproven if
    the cluster has only damaged backups. If logs are asked for, the lack of a backup is no error, because the
    engine may have logs and backups of its own.
    """
    search = _Search(holdings, wish, target)
    if wish.is_named:
        return search.with_end(search.named())
    return search.newest_backup() if wish.logs is LogUse.NONE else search.with_end(search.newest_logs())


def doubts_about(entry: SnapshotEntry) -> Iterator[Warned]:
    """Yield why a backup may not restore, although it is proven and no check has found it damaged."""
    short_id = entry.snapshot.short_id
    if entry.has_failed_test:
        text = f"snapshot {short_id} has failed its restore test, so its data may not come back whole"
        yield Warned("verify.differs", text)
    elif entry.suspect and not entry.verified:
        text = f"snapshot {short_id} is newer than damage that a check has found"
        yield Warned("repository.damaged", f"{text}, and may need the damaged data too")


class _Search:
    """One search for a recovery point."""

    def __init__(self, holdings: Holdings, wish: Wish, target: Recipient) -> None:
        self._holdings = holdings
        self._wish = wish
        self._target = target
        self._wanted = wish.wanted[0]
        self._matching = [
            entry
            for entry in holdings.entries
            if entry.proven and any(wanted.matches(entry.snapshot) for wanted in wish.wanted)
        ]
        self._timeline = Timeline(self._matching, holdings.chains, holdings.accepted)
        # A base backup is of no use without its logs.
        chains = () if wish.logs is LogUse.NONE else holdings.chains
        self._base_backups = [entry for chain in chains for entry in chain.base_backups]

    def named(self) -> RecoveryPoint:
        """Return the snapshot that the user has named, and its logs if they are asked for."""
        reference = self._wish.snapshot
        is_base = any(entry.snapshot.id.startswith(reference) for entry in self._base_backups)
        if is_base:
            entry = snapshot_by_id(self._base_backups, reference)
        else:
            entry = named_snapshot(self._holdings.entries, reference, self._wish.wanted)
        snapshot = entry.snapshot
        point = RecoveryPoint(entry, warnings=tuple(self._about_named(entry)))
        if not (entry.proven and (is_base or snapshot.tags.type == SnapshotType.BACKUP)):
            if self._wish.logs is not LogUse.NONE:
                raise _no_logs_error(snapshot)
            return point
        taken = self._timeline.backup_data(entry)
        if self._wish.logs is LogUse.NONE:
            point = replace(point, stranded_logs=self._stranded_logs(entry))
        else:
            chain = next((chain for chain in self._holdings.chains if chain.base_of(snapshot)), None)
            if chain := chain or self._past_harmless_breaks(self._chain_around(taken)):
                point = self._with_selection(replace(point, chains=(chain,)))
                taken = self._timeline.end_of(chain) or taken
            elif self._wish.logs is LogUse.TO_END and (outdated := self._chain_replaced_by(taken)):
                point = replace(point, outdated=outdated)
            else:
                raise _no_logs_error(snapshot)
            point = replace(point, earlier=self._earlier_logs(taken))
        until = self._wish.until or taken.time
        passed_over = tuple(before_breaks(self._timeline, taken, until))
        if self._wish.logs is LogUse.TO_END:
            passed_over += tuple(self._notes_on_others(taken, passed_over))
        if self._wish.was_latest:
            passed_over += tuple(self._other_series(taken))
        return replace(point, passed_over=passed_over)

    def _notes_on_others(self, taken: RestorableData, said: Sequence[PassedOver]) -> Iterator[PassedOver]:
        """Yield notes on the data that the named logs lack. Hints name logs, even after a fork."""
        commands = {line.command("") for line in said}
        passed = PassedBackups(
            self._timeline, taken, self._matching, self._wanted, self._target, self._holdings.now
        )
        return (replace(line, routine=True) for line in passed.lines() if line.command("") not in commands)

    def newest_backup(self) -> RecoveryPoint:
        """Return ``latest`` without logs."""
        candidates = self._candidates()
        try:
            entry = self._choose(candidates)
        except Refused as refusal:
            self._offer_logs(refusal, candidates)
            raise
        if entry is None:
            raise self._nothing_error(candidates)
        warnings = self._about_latest(entry, candidates)
        taken = self._timeline.backup_data(entry)
        logs = self._logs_after(entry)
        selected = common_part(self._wanted.selected, Selection.of(entry.snapshot.selection))
        own_logs = [LaterLogs(logs, entry, selected)] if logs and selected is not None else []
        later_logs = (*own_logs, *self._logs_of_other_databases(entry))
        point = RecoveryPoint(
            entry, warnings=warnings, later_logs=later_logs, stranded_logs=self._stranded_logs(entry)
        )
        return self._with_passed_over(point, taken, candidates, logs)

    def _offer_logs(self, refusal: Refused, candidates: Sequence[SnapshotEntry]) -> None:
        """For a replacement that has rows, the refusal asks for a backup, which would drop the logs."""
        if refusal.code == "snapshot.other_cluster" and (logs := self._logs_after(candidates[0])):
            line = passing_over(logs, NEWER_LOGS, "")
            purpose = f"to restore the newer data of the saved logs, up to {format_moment(line.time)}: "
            refusal.add_hint(Hint(purpose, line.command(self._target.command)))

    def newest_logs(self) -> RecoveryPoint:
        """Return the saved logs that lead to the moment. They are found through the backup of that time."""
        candidates = self._candidates()
        intact = [
            entry
            for entry in candidates
            if not (entry.damaged or (entry.snapshot.empty and entry.predecessor))
        ]
        is_to_end = self._wish.logs is LogUse.TO_END
        entry = self._choose(intact, () if is_to_end else self._former_servers()) or self._last_base_backup()
        if entry is None:
            return RecoveryPoint(None)
        if is_to_end:
            self._refuse_successor(entry)
        point = self._logs_from(entry, candidates)
        if is_to_end and not point.chains and (other := next(self._logs_of_other_databases(entry), None)):
            return replace(
                self._logs_from(other.backup, candidates), newer_part=self.with_end(point, has_all=True)
            )
        return point

    def _last_base_backup(self) -> SnapshotEntry | None:
        """Return the newest base backup up to the moment. It leads to its logs where no dump is that old."""
        until = self._wish.until
        intact = (entry for entry in self._base_backups if entry.proven and not entry.damaged)
        return next((entry for entry in intact if until is None or entry.snapshot.time <= until), None)

    def _logs_from(self, entry: SnapshotEntry, candidates: Sequence[SnapshotEntry]) -> RecoveryPoint:
        """Return the saved logs that lead from the time of this backup to the moment."""
        is_to_end = self._wish.logs is LogUse.TO_END
        taken = self._timeline.backup_data(entry)
        chains = self._chains_for(entry)
        point = self._with_selection(RecoveryPoint(entry, tuple(chains)))
        if chains and not chains[0].precedes(entry.snapshot):
            taken = self._timeline.end_of(chains[0]) or taken
        elif is_to_end:
            point = replace(
                point, chains=(), outdated=chains[0] if chains else self._last_chain_before(taken)
            )
        if is_to_end:
            return self._with_passed_over(point, taken, candidates)
        others = (line for line in self._other_series(taken) if not line.routine)
        passed_over = (*before_breaks(self._timeline, taken, self._wish.until), *others)
        return replace(point, passed_over=passed_over, earlier=self._earlier_logs(taken))

    def with_end(self, point: RecoveryPoint, *, has_all: bool = False) -> RecoveryPoint:
        """Return the point with the last state of its logs. `has_all`: its backup has all their databases."""
        chain = point.outdated or next(iter(point.chains), None)
        end = self._timeline.end_of(chain) if chain else None
        if not (end and point.outdated):
            return replace(point, end=end)
        taken = self._timeline.backup_data(point.entry)
        if self._logs_after(end.entry) is None and (held := databases_in(end.entry)):
            has_all |= all(map(Selection.of(taken.entry.snapshot.selection).holds, held))
        if not (has_all or taken.has_databases_of(end)):
            return replace(point, end=end)
        is_in_doubt = any(doubt.data is end for doubt in self._timeline.doubts(taken.state))
        may_lack_end = is_in_doubt or is_ahead(end.state, taken.state)
        has_end = point.outdated.precedes(taken.entry.snapshot) and not may_lack_end
        return replace(
            point, end=end, states=(end.state.name if has_end else name_of_passed_end(point.outdated),)
        )

    def _candidates(self) -> list[SnapshotEntry]:
        needs_test = self._wish.snapshot == LATEST_VERIFIED
        return [entry for entry in self._until_moment() if entry.verified or not needs_test]

    def _until_moment(self) -> list[SnapshotEntry]:
        until = self._wish.until
        return [entry for entry in self._matching if until is None or entry.snapshot.time <= until]

    def _choose(
        self, candidates: Sequence[SnapshotEntry], origins: Sequence[Mapping[str, str]] = ()
    ) -> SnapshotEntry | None:
        return choose_backup(
            candidates,
            self._wish.wanted,
            self._target,
            timeline=self._timeline,
            holdings=self._holdings,
            origins=origins,
        )

    def _with_passed_over(
        self,
        point: RecoveryPoint,
        taken: RestorableData,
        candidates: Sequence[SnapshotEntry],
        logs: RestorableData | None = None,
    ) -> RecoveryPoint:
        """Return the point with a line for all that is newer than the `taken` data, or may hold more."""
        passed = PassedBackups(
            self._timeline, taken, candidates, self._wanted, self._target, self._holdings.now, logs
        )
        lines: dict[str, PassedOver] = {}
        for line in (*before_breaks(self._timeline, taken, self._wish.until), *passed.lines()):
            lines.setdefault(line.command(""), line)
        warnings = point.warnings
        snapshot = taken.entry.snapshot
        if taken.chain and self._is_side_base(point.entry, taken.chain, self._wanted.selected.databases):
            snapshot = point.entry.snapshot
        unselected = self._wanted.misses(snapshot)
        fuller = self._last_full_backup(taken, candidates) if unselected else None
        if missing := self._worth_naming(unselected, taken, fuller):
            text = f"the newest backup, {snapshot.short_id}, leaves out {', '.join(missing)}"
            if fuller:
                reason = f"{text}, which an older one has"
                for data in filter(None, (self._timeline.backup_data(fuller), self._logs_after(fuller))):
                    line = passing_over(data, "snapshot.partial", reason)
                    if data is not taken and data is not logs:
                        lines.setdefault(line.command(""), line)
            else:
                warnings += (Warned("snapshot.partial", text),)
        for line in self._other_series(taken):
            if Selection.of(line.backup.selection).databases == line.databases:
                lines.pop(replace(line, databases=()).command(""), None)
            lines[line.command("")] = line
        return replace(point, passed_over=tuple(lines.values()), warnings=warnings)

    def _worth_naming(
        self, missing: Sequence[str], data: RestorableData, fuller: SnapshotEntry | None
    ) -> list[str]:
        """Return what is `missing` from the selection of `data`, without what no backup holds either."""
        taken = data.entry
        if not missing or taken.snapshot.empty:
            return list(missing)
        if fuller:
            is_own = fuller.snapshot.tags.identity == taken.snapshot.tags.identity
            older, states = self._timeline.backup_data(fuller), (self._timeline.backup_data(taken), data)
            if not (is_own or any(self._timeline.is_carried_into(older, later.state) for later in states)):
                return list(missing)
            absent = set(lacking_in_both(fuller, taken.snapshot, self._wanted))
        else:
            # `_other_series` names the databases of other backups, if they are known.
            named = Selection(Selection.of(taken.snapshot.selection).databases)
            is_known = known_databases(self._matching, WHOLE) is not None
            is_alone = self._backups_of_cluster(taken) == self._matching
            absent = set(named.lacks(WHOLE) if is_known and is_alone else ())
        return [item for item in missing if item not in absent]

    def _last_full_backup(
        self, taken: RestorableData, candidates: Sequence[SnapshotEntry]
    ) -> SnapshotEntry | None:
        """Return the cluster's last backup that leaves out nothing that is wanted, or None."""
        for entry in candidates:
            snapshot = entry.snapshot
            if entry.damaged or snapshot.empty or self._wanted.misses(snapshot):
                continue
            unread = (gap.subject for gap in entry.gaps if gap.code == UNREAD_TABLE)
            lacks_same_rows = any(may_lack_rows(taken.entry.snapshot, table) for table in unread)
            if lacks_same_rows and not taken.entry.snapshot.empty:
                continue
            is_usable = not incomplete_databases(snapshot, self._wanted.selected)
            if is_usable and not self._timeline.is_namesake(snapshot.identifiers, taken.state):
                return entry
        return None

    # The saved logs

    def _former_servers(self) -> list[Mapping[str, str]]:
        """Return the identifiers of the servers whose past is the target's past, because it replaces them."""
        live = self._target.live
        if live is None or not self._holdings.chains:
            return []
        servers = self._timeline.predecessors(self._timeline.live_state(live))
        origin = DataOrigin.of(live.origins)
        for last in self._timeline.last_of_servers:
            is_origin = any(is_same_server(last.state.identifiers, cluster) for cluster in origin.clusters)
            if is_origin and origin.refilled and last.time < origin.refilled:
                servers.append(last.state.identifiers)
        return servers

    def _chains_for(self, entry: SnapshotEntry) -> list[LogChain]:
        """Return the chains that may lead from the time of this backup to the moment, the best first."""
        until = self._wish.until
        chains = [chain for chain in self._holdings.chains if chain.is_of(entry.snapshot.identifiers)]
        taken = self._timeline.backup_data(entry)
        chains = [chain for chain in chains if not self._is_of_other_branch(chain, taken)]
        if until:
            reaching = (end.chain for end in self._continuing_logs(taken) if end.chain)
            chains += [chain for chain in reaching if chain.until >= until]
            return [chain for chain in chains if chain.named_bases[-1].time <= until]
        # Ids of transactions repeat in a new log, so only one chain is searched for them.
        newest = furthest_chain(chains) if chains else None
        if newest and not newest.precedes(entry.snapshot):
            taken = self._timeline.end_of(newest) or taken
        for end in self._continuing_logs(taken):
            newest = next(chain for chain in self._holdings.chains if end.chain and chain.id == end.chain.id)
        return [newest] if newest else []

    def _is_of_other_branch(self, chain: LogChain, backup: RestorableData) -> bool:
        """Return whether a chain belongs to a rival of the backup's branch, whose identifiers are equal."""
        end = self._timeline.end_of(chain)
        # A backup has no `fork` once its rivals are given up.
        if end is None or (backup.entry.fork is None and end in self._timeline.ends):
            return False
        return relate(backup.state, end.state) is Relation.FORK and end.time > backup.time

    def _continuing_logs(self, taken: RestorableData) -> list[RestorableData]:
        """Return the ends of other servers' chains that are known to go on from `taken`, oldest first.

        So the logs are followed through a failover and back. A server with backups of its own gets another's
        logs only for a moment in its past.
        """
        owner = self._target.owner
        allowed = None
        if owner and not owner.takes_any:
            allowed = [owner.identity.identifiers, *self._former_servers()]
        ends = []
        for data in self._timeline.after(taken.time):
            server = data.state.identifiers
            if data.chain is None or is_same_server(server, taken.state.identifiers):
                continue
            is_allowed = allowed is None or any(is_same_server(server, other) for other in allowed)
            if is_allowed and relate(taken.state, data.state) is Relation.CONTINUES:
                ends.append(data)
        return ends

    def _logs_after(self, entry: SnapshotEntry) -> RestorableData | None:
        """Return the saved logs that ``--at latest`` would take, if they have more than this backup."""
        snapshot = entry.snapshot
        chains = self._chains_for(entry) if self._holdings.chains and not self._wish.until else []
        if not chains or chains[0].precedes(snapshot):
            return None
        end = self._timeline.end_of(chains[0])
        if end is None or end.chain is None or end.chain.precedes(snapshot):
            return None
        wanted = common_part(self._wanted.selected, Selection.of(snapshot.selection)) or WHOLE
        starts = (Selection.of(start.snapshot.selection) for _, start in end.chain.bases(self._matching))
        if all(common_part(wanted, start) is None for start in starts):
            is_side_base = self._is_side_base(entry, end.chain, self._wanted.selected.databases)
            return end if is_side_base else None
        base = end.chain.base_of(snapshot)
        last = end.chain.last.range
        return None if base and base.position == (last.file, last.end) else end

    def _is_side_base(self, entry: SnapshotEntry, part: LogChain, databases: Sequence[str]) -> bool:
        bases = bases_in(part, part, self._matching)
        return bool(side_bases(part, bases, [entry], databases))

    def _end_after(self, entry: SnapshotEntry) -> RestorableData | None:
        """Return the end of the logs that were saved after this backup, whichever databases it has."""
        chains = self._chains_for(entry) if self._holdings.chains else []
        end = self._timeline.end_of(chains[0]) if chains else None
        return end if end and end.chain and not end.chain.precedes(entry.snapshot) else None

    def _stranded_logs(self, entry: SnapshotEntry) -> LaterLogs | None:
        """Return the logs after the last backup of some databases, if no backup of these leads into them."""
        selected = common_part(self._wanted.selected, Selection.of(entry.snapshot.selection))
        names = selected.databases if selected else ()
        end = self._end_after(entry) if names and not self._wish.until else None
        if end is None or end.chain is None or self._is_side_base(entry, end.chain, names):
            return None
        newer = [other for other in self._backups_of_cluster(entry) if other.position > entry.position]
        bases = bases_in(end.chain, end.chain, self._matching)
        lost = tuple(name for name in names if not any(selects(other, [name]) for other in (*newer, *bases)))
        return LaterLogs(end, entry, Selection(lost)) if lost and bases else None

    def _chain_around(self, backup: RestorableData) -> LogChain | None:
        """Return the chain that has passed a dump, such as an extra one, without making it a base."""
        snapshot = backup.entry.snapshot
        names = self._wanted.selected.databases
        for chain in self._holdings.chains:
            names_no_dump = chain.base_backups or is_extra(backup.entry, self._matching)
            if not (names_no_dump or self._is_side_base(backup.entry, chain, names)):
                continue
            spans_it = chain.named_bases[-1].time <= snapshot.time and not chain.precedes(snapshot)
            if spans_it and chain.is_of(snapshot.identifiers) and not self._is_of_other_branch(chain, backup):
                return chain
        # The first base backup follows the dump.
        for chain in reversed(self._holdings.chains):
            is_later = (
                chain.base_backups and chain.is_of(snapshot.identifiers) and not chain.precedes(snapshot)
            )
            if is_later and relate(backup.state, self._timeline.chain_state(chain)).is_unbroken:
                return chain
        return None

    def _past_harmless_breaks(self, chain: LogChain | None) -> LogChain | None:
        """Return the last chain that has the data of this one. A new base backup comes without a dump."""
        for later in reversed(self._holdings.chains) if self._wish.logs is LogUse.TO_END else ():
            if chain and chain.is_relayed and later.id.number > chain.id.number:
                chain = later if later.is_of(chain.last_snapshot.identifiers) else chain
        return chain

    def _last_chain_before(self, backup: RestorableData) -> LogChain | None:
        """Return the newest chain of the backup's cluster that has ended before the backup."""
        ended = [
            chain
            for chain in self._holdings.chains
            if chain.precedes(backup.entry.snapshot)
            if not self._timeline.is_namesake(chain.last_snapshot.identifiers, backup.state)
        ]
        return max(ended, key=lambda chain: chain.reached, default=None)

    def _chain_replaced_by(self, named: RestorableData) -> LogChain | None:
        """Return the chain whose place a named backup takes; None if its own server has newer logs."""
        if chain := self._last_chain_before(named):
            return chain
        chains = self._holdings.chains
        own = (chain for chain in chains if chain.is_of(named.state.identifiers))
        has_own_logs = any(not self._is_of_other_branch(chain, named) for chain in own)
        return None if has_own_logs else max(chains, key=lambda chain: chain.reached, default=None)

    def _earlier_logs(self, taken: RestorableData) -> PassedOver | None:
        """Return the last logs of the cluster that have ended before the `taken` data."""
        ends = [
            end
            for end in self._timeline.ends
            if end.time < taken.time and not self._timeline.is_namesake(end.state.identifiers, taken.state)
            # Without a break, the server's own log goes on from there.
            if taken.chain
            or end.state.is_broken
            or not is_same_server(end.state.identifiers, taken.state.identifiers)
        ]
        last = max(ends, key=lambda end: end.time, default=None)
        return passing_over(last, "recovery.earlier_logs", "earlier logs have ended") if last else None

    def _with_selection(self, point: RecoveryPoint) -> RecoveryPoint:
        """Return the point with the databases that a replay brings back: those that the cluster holds.

        It is fewer only if no base has them all, or the jobs have selected others since the moment.
        """
        bases = [base for _, base in point.chains[0].bases(self._matching)] if point.chains else []
        best = (most_complete(bases, self._wanted, as_one_cluster=True) or [point.entry])[0]
        own = databases_of(Selection.of(best.snapshot.selection))
        backups = self._backups_of_cluster(best)
        held = cluster_selection(backups)
        wanted = common_part(held, self._wanted.selected)
        known = known_databases(backups, held if wanted is None else wanted)
        has_all = not own.lacks(held) or (known is not None and all(map(own.holds, known)))
        is_unchanged = held == cluster_selection(self._backups_of_cluster(best, self._candidates()))
        if has_all and is_unchanged:
            return replace(point, selection=held, databases=known)
        return replace(point, selection=own)

    def _backups_of_cluster(
        self, entry: SnapshotEntry, among: Sequence[SnapshotEntry] | None = None
    ) -> list[SnapshotEntry]:
        """Return the usable backups of the entry's server, and of the servers that are not its namesakes."""
        state = self._timeline.backup_data(entry).state
        backups = self._matching if among is None else among
        if entry.snapshot.tags.type != SnapshotType.BASE:  # Only dumps are sorted into branches.
            backups = on_branch(backups, entry.fork)
        servers = {other.snapshot.tags.identity: other.snapshot for other in backups}
        namesakes = {
            identity
            for identity, backup in servers.items()
            if identity != entry.snapshot.tags.identity
            if self._timeline.is_namesake(backup.identifiers, state)
        }
        return [
            other
            for other in backups
            if not (other.damaged or other.snapshot.empty or other.snapshot.tags.identity in namesakes)
        ]

    def _wanted_of(self, backups: Sequence[SnapshotEntry]) -> Selection | None:
        """Return the wanted databases among those that the cluster with these backups holds."""
        return common_part(self._wanted.selected, cluster_selection(backups))

    def _logs_of_other_databases(self, entry: SnapshotEntry) -> Iterator[LaterLogs]:
        """Yield the saved logs that may have databases which a backup of only some does not select."""
        selection = Selection.of(entry.snapshot.selection)
        if not (self._holdings.chains and databases_of(selection).lacks(self._wanted.selected)):
            return
        backups = self._backups_of_cluster(entry)
        wanted = self._wanted_of(backups)
        others = None if wanted is None else remainder(wanted, selection)
        if others is None:
            return
        for backup in current_backups(backups):
            selected = common_part(others, Selection.of(backup.snapshot.selection))
            if selected is not None and (end := self._logs_after(backup)):
                yield LaterLogs(end, backup, selected)
            if not Selection.of(backup.snapshot.selection).lacks(others):
                return  # The older series have nothing newer.

    def _other_series(self, taken: RestorableData) -> Iterator[PassedOver]:
        """Yield a line for each other current series that holds wanted databases which `taken` does not."""
        if self._wanted.required or len(by_selection(self._matching)) == 1:
            return
        wanted = self._wanted_of(self._backups_of_cluster(taken.entry))
        if wanted is None:
            return
        backups = self._backups_of_cluster(taken.entry, self._until_moment())
        for entry, names in held_elsewhere(taken.entry, backups, wanted):
            is_selected = all(map(Selection.of(taken.entry.snapshot.selection).holds, names))
            is_in_logs = taken.chain and not (
                taken.entry.snapshot.empty or taken.chain.precedes(entry.snapshot)
            )
            if is_selected and is_in_logs:
                continue  # The logs create it.
            reason = f"backup {taken.entry.snapshot.short_id} does not hold database {some_of(names)}"
            has_logs = taken.chain and taken.chain.base_of(entry.snapshot)
            until = taken.chain.until if taken.chain and has_logs else None
            end = self._end_after(entry)
            if end and end.chain and self._is_side_base(entry, end.chain, names):
                until = end.chain.until
            yield PassedOver(OTHER_SERIES, reason, entry.snapshot, until, is_selected, databases=names)

    # Warnings and errors about the data that is taken

    def _about_named(self, entry: SnapshotEntry) -> Iterator[Warned]:
        snapshot = entry.snapshot
        if entry.damaged:
            yield Warned("snapshot.damaged", f"a check has found snapshot {snapshot.short_id} to be damaged")
        if self._wish.logs is LogUse.NONE:  # A recovery warns of the backup that the engine starts from.
            yield from doubts_about(entry)
        if flagged := incomplete_databases(snapshot, self._wanted.selected):
            yield Warned("snapshot.incomplete", describe_flagged(snapshot, flagged))
        if self._wish.logs is LogUse.NONE:
            yield from self._about_target(entry)

    def _about_target(self, entry: SnapshotEntry) -> Iterator[Warned]:
        """Yield a warning if the backup is not clearly of the target's cluster, or is of another branch."""
        snapshot = entry.snapshot
        if self._target.owner:
            yield from self._target.owner.warnings_unless_own(snapshot)
        if self._target.live:
            saved, live = self._timeline.backup_state(snapshot), self._timeline.live_state(self._target.live)
            if saved.position and live.position and relate(saved, live) is Relation.FORK:
                text = f"snapshot {describe_snapshot(snapshot)} is of another branch"
                yield Warned(OTHER_BRANCH, f"{text}: {saved.position.name} there, {live.position.name} here")

    def _about_latest(self, entry: SnapshotEntry, candidates: Sequence[SnapshotEntry]) -> tuple[Warned, ...]:
        """Return the reasons why the backup may not be what the user expects of ``latest``."""
        snapshot = entry.snapshot
        self._refuse_successor(entry)
        warnings = [*self._about_target(entry), *doubts_about(entry)]
        warnings += _about_clocks(snapshot, candidates, self._holdings.now)
        if entry.predecessor:
            warnings.append(Warned("snapshot.successor", describe_succession(snapshot, entry.predecessor)))
        return tuple(warnings)

    def _refuse_successor(self, entry: SnapshotEntry) -> None:
        """Raise Refused for the backup of an emptied or recreated cluster. The user may want its former data.

        ``--force`` does not override this, because it may have been given for another reason.
        """
        if entry.predecessor and self._target.refuses_successor:
            command = self._target.command
            raise Refused(
                describe_succession(entry.snapshot, entry.predecessor),
                hint=Hint(
                    "for the data of the earlier cluster: ",
                    with_flags(command, snapshot=entry.predecessor.short_id),
                    "; for that of the new one: ",
                    with_flags(command, snapshot=entry.snapshot.short_id),
                ),
                code="snapshot.successor",
            )

    def _nothing_error(self, candidates: Sequence[SnapshotEntry]) -> Refused | InvalidInput:
        """Return the error for ``latest`` if no backup can be taken."""
        if flagged := newest_proven(candidates, *self._wish.wanted):
            snapshot = flagged.snapshot
            others = "" if snapshot.is_rejected else "; --database selects other databases"
            return Refused(
                f"{describe_flagged(snapshot, snapshot.incomplete)}, and there is no better backup",
                hint=f"--snapshot {snapshot.short_id} takes it as it is{others}",
                code="snapshot.incomplete",
            )
        needs_test = self._wish.snapshot == LATEST_VERIFIED
        return NotInRepository(
            f"the repository holds no {'verified' if needs_test else 'proven'} {noun_for(self._wanted.type)}"
            f" of {describe_wanted(self._wish.wanted, with_selection=True)}",
            hint=self._hint_if_unverified() if needs_test else Suggestion("get backups"),
        )

    def _hint_if_unverified(self) -> str:
        """Return what to do if no backup is verified. A test cannot help if the engine does not compare."""
        for entry in self._matching:
            if entry.verdict and entry.verdict.result is VerdictResult.LOADS:
                short_id = entry.snapshot.short_id
                return (
                    f"the engine cannot compare; for the newest backup that loads, give --snapshot {short_id}"
                )
        return Suggestion("verify")


def _about_clocks(
    taken: Snapshot, candidates: Sequence[SnapshotEntry], now: datetime | None
) -> Iterator[Warned]:
    """Yield a warning if a wrong clock may have confused the order of the `candidates`."""
    last = max(candidates, key=lambda entry: entry.snapshot.time)
    # `followers` are backups that were made after this one, but have an earlier date.
    if last.followers or (now and last.snapshot.time > now + MAX_CLOCK_SKEW):
        text = f"a clock was or is wrong: snapshot {describe_snapshot(last.snapshot)} is dated"
        is_in_future = now is not None and last.snapshot.time > now
        text += " in the future" if is_in_future else " after a backup that followed it"
        if last.snapshot.id != taken.id:
            text += f"; {describe_snapshot(taken)} is used"
            text += f" (--snapshot {last.snapshot.short_id} selects the other)"
        yield Warned("snapshot.clock", text)


def _no_logs_error(snapshot: Snapshot) -> InvalidInput:
    return InvalidInput(
        f"no saved logs continue snapshot {snapshot.short_id}",
        hint="omit --snapshot for the newest logs, or omit the moment for that backup as it is",
        code="recovery.no_saved_logs",
    )
