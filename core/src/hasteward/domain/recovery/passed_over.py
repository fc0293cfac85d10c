"""What a restore passes over although it is newer, or may hold other commits.

A restore never goes back in time silently. Left out are the backups of an empty server, a branch that a
person has given up, and what follows a named snapshot or moment.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from itertools import takewhile

from hasteward.domain.backups.history import by_selection, own_backups
from hasteward.domain.moment import format_moment
from hasteward.domain.recovery.backup_choice import incomplete_databases
from hasteward.domain.recovery.other_series import common_part
from hasteward.domain.recovery.request import PassedOver, Recipient
from hasteward.domain.recovery.timeline import (
    DOUBT_PERIOD,
    Doubt,
    RestorableData,
    Timeline,
    doubt_id,
    without_repeats,
)
from hasteward.domain.snapshots.descriptions import (
    describe_flagged,
    describe_required,
    describe_snapshot,
    describe_succession,
)
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.relation import NOW, Relation, is_ahead, is_same_server, relate, shows_break
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.suggestion import Flags

#: the code of the warning that a newer backup lacks what is wanted
OLDER_SNAPSHOT = "snapshot.older"
NEWER_LOGS = "snapshot.newer_logs"
#: a database of the cluster is only in a backup with another selection
OTHER_SERIES = "snapshot.other_series"
#: the codes of the lines about data that the taken server never had, or has lost
OF_OTHER_HISTORY = frozenset(
    {"recovery.earlier_logs", "snapshot.before_break", "snapshot.forked", "snapshot.passed_over"}
)


def passing_over(
    data: RestorableData, code: str, reason: str, *, routine: bool = False, gap: str = ""
) -> PassedOver:
    """Return the line about a backup, or about the end of saved logs."""
    logs_until = data.chain.until if data.chain else None
    return PassedOver(code, reason, data.entry.snapshot, logs_until, routine, gap)


def before_breaks(timeline: Timeline, taken: RestorableData, until: datetime | None) -> Iterator[PassedOver]:
    """Yield the data from before a break, up to `until`, that the `taken` data may lack."""
    base = taken.entry
    if taken.chain and base.snapshot.empty and base.predecessor:
        yield PassedOver(
            "snapshot.successor", describe_succession(base.snapshot, base.predecessor), base.predecessor
        )
    doubts = [doubt for doubt in timeline.doubts(taken.state) if until is None or doubt.since <= until]
    for doubt in without_repeats([*doubts, *_not_in_logs(timeline, taken)], taken):
        data = doubt.data
        gap = doubt_id(data.state.name)
        if data.entry.snapshot.empty and (former := data.entry.predecessor):
            yield PassedOver(
                "snapshot.successor", describe_succession(data.entry.snapshot, former), former, gap=gap
            )
        if data.chain and doubt.is_tail:
            reason = "a former primary's logs were saved beyond the failover, and may have other commits"
            # The logs end within the second that follows `until`.
            end = format_moment(data.chain.until.astimezone(UTC) + timedelta(seconds=1))
            moment = Flags(at=end, snapshot=data.entry.snapshot.short_id)
            yield replace(passing_over(data, "recovery.fork", reason, gap=gap), moment=moment)
        elif data.chain:
            broken = data.chain.open_break
            cause = f" ({broken.record.reason})" if broken else ""
            reason = (
                f"the newest backup may lack data of the logs that end at {format_moment(data.chain.until)}"
            )
            yield passing_over(data, "recovery.earlier_logs", reason + cause, gap=gap)
        else:
            reason = (
                f"the later data may lack commits of snapshot {data.entry.snapshot.short_id}, as when older"
                " files were put back, the log was reset or the server was replaced"
            )
            yield passing_over(data, "snapshot.before_break", reason, gap=gap)


def _not_in_logs(timeline: Timeline, taken: RestorableData) -> Iterator[Doubt]:
    """Yield the last backups that the taken logs have gone past, if they may not continue them.

    A server that is rolled back to the very end of its saved logs continues them without a break. The sign
    of that is a later backup which could be their base, and is not.
    """
    if taken.chain is None:
        return
    since = timeline.backup_state(taken.entry.snapshot).time
    for data in reversed(timeline.after(taken.time - DOUBT_PERIOD if taken.chain.base_backups else since)):
        is_own = is_same_server(data.state.identifiers, taken.state.identifiers)
        if data.chain or not is_own or data.time >= taken.time:
            continue
        could_be_base = data.selects_all_of(taken) and not data.entry.snapshot.incomplete
        is_skipped = could_be_base and not taken.chain.base_backups  # Such a chain names no dump.
        is_unbroken = relate(replace(data.state, is_broken=is_skipped), taken.state).is_unbroken
        if not is_unbroken and doubt_id(data.state.name) not in timeline.accepted:
            yield Doubt(data, taken.time)
        if could_be_base:
            return


@dataclass(frozen=True, slots=True)
class PassedBackups:
    """Finds what ``latest`` has passed over for the `taken` data.

    `candidates` are the proven backups that match `wanted`, newest first. `logs` are the saved logs that go
    on after a backup which is taken without them.
    """

    timeline: Timeline
    taken: RestorableData
    candidates: Sequence[SnapshotEntry]
    wanted: SnapshotFilter
    target: Recipient
    now: datetime | None
    logs: RestorableData | None = None

    def lines(self) -> Iterator[PassedOver]:
        """Yield a line for each series, server and chain."""
        said = set()
        for line in (*self._newer_backups(), *self._other_servers(), *self._backup_ahead()):
            key = (line.backup.id, line.logs_until)
            if key not in said:
                said.add(key)
                yield line
        if self.logs:
            yield passing_over(self.logs, NEWER_LOGS, "the saved logs have newer data", routine=True)

    def _is_newer(self, entry: SnapshotEntry) -> bool:
        if self.taken.chain:
            return self.taken.chain.precedes(entry.snapshot)
        return (
            entry.snapshot.id != self.taken.entry.snapshot.id and entry.position >= self.taken.entry.position
        )

    def _newer_backups(self) -> Iterator[PassedOver]:
        """Yield the newer backups of the same cluster, the newest for each series and reason."""
        newer = list(takewhile(self._is_newer, self.candidates))
        if not newer:
            return
        own = {
            entry.snapshot.id
            for entry in own_backups(self.candidates, self.taken.entry.snapshot.tags.identity)
        }
        said = set()
        for entry in newer:
            if _is_left_out(entry) or not (entry.snapshot.id in own or self._continues_taken(entry)):
                continue
            line = self._flaw_of(entry, is_own=entry.snapshot.id in own)
            if line and (entry.snapshot.tags.selection, line.code) not in said:
                said.add((entry.snapshot.tags.selection, line.code))
                yield line

    def _continues_taken(self, entry: SnapshotEntry) -> bool:
        return self.timeline.is_carried_into(self.taken, self.timeline.backup_state(entry.snapshot))

    def _flaw_of(self, entry: SnapshotEntry, *, is_own: bool) -> PassedOver | None:
        """Return why a newer backup is not taken, or None if its branch, server or databases are others."""
        snapshot = entry.snapshot
        taken = self.taken.entry
        if entry.fork and (taken.fork is None or taken.fork.id != entry.fork.id):
            return None
        if common_part(self.wanted.selected, Selection.of(snapshot.selection)) is None:
            return None
        instead = f"so an older one is used: {describe_snapshot(taken.snapshot, self.now)}"
        if self.taken.chain:
            instead = f"so the saved logs are used, up to {format_moment(self.taken.chain.until)}"
        if entry.damaged:
            reason = f"a check has found snapshot {snapshot.short_id} to be damaged, {instead}"
            return PassedOver("snapshot.damaged", reason, snapshot)
        if flagged := incomplete_databases(snapshot, self.wanted.selected):
            reason = f"{describe_flagged(snapshot, flagged)}; {instead}"
            if len(self.wanted.selected.databases) != 1 and not snapshot.is_rejected:
                reason += ". ALL databases are that old in that snapshot; for newer data of the others,"
                reason += " name them with --database"
            return PassedOver(OLDER_SNAPSHOT, reason, snapshot)
        is_newest = entry is self.candidates[0]
        subject = f"the newest backup, {snapshot.short_id}," if is_newest else f"backup {snapshot.short_id}"
        if missing := self.wanted.misses(snapshot):
            reason = f"{subject} leaves out {', '.join(missing)}, {instead}"
            return PassedOver("snapshot.partial", reason, snapshot, routine=self._is_routine(entry))
        if self.wanted.required and is_own and not self.taken.chain:
            return PassedOver(
                OLDER_SNAPSHOT, f"{subject} lacks {describe_required(self.wanted)}, {instead}", snapshot
            )
        return None

    def _is_routine(self, partial: SnapshotEntry) -> bool:
        """Return whether a partial backup is an extra one of some databases, or one of a regular series."""
        tags = partial.snapshot.tags
        if tags.schedule or tags.schedule_name or Selection.of(partial.snapshot.selection).databases:
            return True
        return len(by_selection(self.candidates)[tags.selection]) > 1

    def _other_servers(self) -> Iterator[PassedOver]:
        """Yield the last data of each other branch and server, if it is newer or may hold other commits."""
        others = [Doubt(data, NOW) for data in self._last_of_others() if self._matters(data)]
        for doubt in without_repeats(others):
            yield self._line_about_other(doubt.data)

    def _backup_ahead(self) -> Iterator[PassedOver]:
        """Yield the last backup before those of the taken member, if that other member was further ahead."""
        older = (entry for entry in self.candidates if entry.position < self.taken.entry.position)
        usable = (entry for entry in older if not (entry.damaged or _is_left_out(entry)))
        own = self.taken.state.position
        for data in map(self.timeline.backup_data, usable):
            position = data.state.position
            is_of_own_member = own and position and own.writes and own.writes_like(position)
            if not is_of_own_member:
                if self._is_ahead(data):
                    yield self._line_about_other(data)
                return
            if self.taken.time - data.time >= DOUBT_PERIOD:
                return

    def _is_ahead(self, data: RestorableData) -> bool:
        """Return whether `data` is of a member that had commits which the taken member still lacked."""
        if not is_ahead(data.state, self.taken.state) or doubt_id(data.state.name) in self.timeline.accepted:
            return False
        return not self.timeline.is_carried_into(data, self.taken.state)

    def _last_of_others(self) -> Iterator[RestorableData]:
        """Yield the ends of the other chains, and the newest backup of each series of each other server."""
        taken = self.taken.entry
        own = (taken.snapshot.tags.identity, taken.fork.id if taken.fork else "")
        last = {}
        for entry in reversed(self.candidates):
            server = (entry.snapshot.tags.identity, entry.fork.id if entry.fork else "")
            is_own = server in {own, (own[0], "")}
            if not (is_own or entry.damaged or _is_left_out(entry)):
                last[server, entry.snapshot.tags.selection] = entry
        yield from map(self.timeline.backup_data, last.values())
        own_names = {data.state.name for data in (self.taken, self.logs) if data}
        ends = (end for end in self.timeline.ends if not (self.logs and end.chain and end.chain.is_relayed))
        yield from (end for end in ends if end.state.name not in own_names)

    def _matters(self, data: RestorableData) -> bool:
        """Return whether another server's data is newer than the taken data, or may hold other commits."""
        if self._is_of_rival_branch(data):
            return True
        relation = Relation.FORK if self._has_forked(data) else relate(data.state, self.taken.state)
        # After a reset, newer data has the lower numbers.
        is_after_break = data.time > self.taken.time and shows_break(self.taken.state, data.state)
        is_contained = relation is Relation.CONTINUES and not is_after_break
        if is_contained or doubt_id(data.state.name) in self.timeline.accepted:
            return False
        if data.chain is None and self._is_newer(data.entry):
            return not self._is_superseded(data)
        is_recent = self.taken.time - data.time < DOUBT_PERIOD
        if is_recent and self._is_ahead(data):
            return True
        if (
            is_same_server(data.state.identifiers, self.taken.state.identifiers)
            and relation is not Relation.FORK
        ):
            return False  # A break of the same server is named as such.
        if relation is not Relation.FORK and self.timeline.is_namesake(
            data.state.identifiers, self.taken.state
        ):
            relation = Relation.NAMESAKE  # Only the server's later data shows that.
        owner = self.target.owner
        is_for_any = self.target.live is not None and not (owner and owner.is_own(self.taken.entry.snapshot))
        if relation is Relation.NAMESAKE and not is_for_any:
            return False
        if data.time > self.taken.time:
            return True
        if is_recent and (relation is Relation.FORK or (is_for_any and not relation.is_unbroken)):
            return not self.timeline.is_carried_into(data, self.taken.state)
        return False

    def _has_forked(self, data: RestorableData) -> bool:
        """Return whether `data` and the taken data have gone different ways, whichever is the later."""
        relation = relate(data.state, self.taken.state)
        if relation.is_unbroken or data.time <= self.taken.time:
            return relation is Relation.FORK
        return Relation.FORK in {relation, relate(self.taken.state, data.state)}

    def _is_superseded(self, data: RestorableData) -> bool:
        """Return whether a later backup of the taken server has all of `data`, as after a failback."""
        return any(
            later.chain is None
            and is_same_server(later.state.identifiers, self.taken.state.identifiers)
            and later.selects_all_of(data)
            and relate(data.state, later.state) is Relation.CONTINUES
            for later in self.timeline.after(data.time)
        )

    def _is_of_rival_branch(self, data: RestorableData) -> bool:
        fork, own = data.entry.fork, self.taken.entry.fork
        return fork is not None and (own is None or own.id != fork.id)

    def _line_about_other(self, data: RestorableData) -> PassedOver:
        """Return the line that says whose the data is."""
        snapshot = data.entry.snapshot
        taken = self.taken.entry
        if self._is_of_rival_branch(data) and taken.fork and taken.fork.gaps:
            reason = f"{taken.fork.gaps[0].text}; {taken.snapshot.short_id} is of the first"
            return passing_over(data, "snapshot.forked", reason)
        owner = self.target.owner
        if data.chain is None and self._is_newer(data.entry) and owner and not owner.takes_any:
            reason = f"snapshot {snapshot.short_id} is newer and has this name, but {owner.whose(snapshot)}"
            return passing_over(data, "snapshot.passed_over", f"{reason}, so it is not used")
        has_forked = self._has_forked(data) or self._is_of_rival_branch(data)
        other = "another branch of the cluster" if has_forked else "another server with this name"
        what = "is newer" if data.time > self.taken.time else "may hold other commits"
        gap = "" if data.entry.fork else doubt_id(data.state.name)
        return passing_over(data, "snapshot.passed_over", f"the data of {other} {what}", gap=gap)


def _is_left_out(entry: SnapshotEntry) -> bool:
    """Return whether nobody wants to hear of a backup: it is of an empty server, or was given up."""
    is_of_empty_server = entry.snapshot.empty and entry.predecessor is not None
    return is_of_empty_server or bool(entry.fork and entry.fork.given_up)
