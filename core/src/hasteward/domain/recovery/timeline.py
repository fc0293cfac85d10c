"""Everything that was saved under one cluster name, and which of it the later data may lack.

`relate` compares two states. This module applies it to a listing: it knows when each server was first saved,
and follows evidence through the states in between.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from functools import cached_property
from itertools import takewhile
from typing import NamedTuple

from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.gaps import digest
from hasteward.domain.snapshots.identity import Identity, from_tag
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
from hasteward.domain.snapshots.log_chains import LogChain, StoredBreak, made_at
from hasteward.domain.snapshots.log_histories import reachable_parts
from hasteward.domain.snapshots.log_pieces import ChainId
from hasteward.domain.snapshots.pins import DEFAULT_DAYS
from hasteward.domain.snapshots.relation import (
    DataState,
    Relation,
    are_comparable,
    is_ahead,
    is_same_server,
    relate,
    shows_break,
)
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import tag_text

#: Data from before a break is named until the backups have gone on for this long, as a pin keeps it.
DOUBT_PERIOD = timedelta(days=DEFAULT_DAYS)


@dataclass(frozen=True, slots=True, eq=False)
class RestorableData:
    """A state that can be restored: the backup `entry`, or the end of a `chain` that continues it."""

    state: DataState
    entry: SnapshotEntry
    chain: LogChain | None = None

    @property
    def time(self) -> datetime:
        """When the state was saved, by the clock that dates the backups."""
        return self.state.time

    def selects_all_of(self, other: RestorableData) -> bool:
        """Return whether this data has every database and row that `other` was asked to hold."""
        own, others = self.entry.snapshot, other.entry.snapshot
        return not Selection.of(own.selection).lacks(Selection.of(others.selection))

    def has_databases_of(self, other: RestorableData) -> bool:
        """Return whether this data has every database that `other` was asked to hold."""
        own = replace(Selection.of(self.entry.snapshot.selection), exclude_table_data=())
        return not own.lacks(Selection.of(other.entry.snapshot.selection))


class Doubt(NamedTuple):
    """Saved data that the data from `since` on may lack. A tail lies within a chain that goes on."""

    data: RestorableData
    since: datetime
    is_tail: bool = False


def doubt_id(name: str) -> str:
    """Return the id by which a person accepts that the state with this `name` is not needed."""
    return digest("break", name)[:8]


def name_of_end(chain: LogChain) -> str:
    """Return the `DataState.name` of a chain's end. It changes when the chain goes on."""
    return f"{chain.id}.{chain.last.end_offset}"


def name_of_passed_end(chain: LogChain) -> str:
    """Return what a restore records if ``--at latest`` has taken a backup that may lack the chain's data."""
    return f"{name_of_end(chain)}.passed"


@dataclass(frozen=True)
class Timeline:
    """The proven `backups` and the `chains` under one cluster name, both newest first.

    `accepted` are the ids that a person has accepted.
    """

    backups: Sequence[SnapshotEntry]
    chains: Sequence[LogChain] = ()
    accepted: Container[str] = frozenset()
    _states: dict[str, DataState] = field(default_factory=dict, init=False, repr=False)
    _ends: dict[ChainId, RestorableData | None] = field(default_factory=dict, init=False, repr=False)

    @cached_property
    def _with_data(self) -> list[SnapshotEntry]:
        """The backups that can be restored, and are not of an empty server."""
        return [entry for entry in self.backups if not (entry.damaged or entry.snapshot.empty)]

    @cached_property
    def _first_times(self) -> dict[str, datetime]:
        """When each identity tag was first saved."""
        times = {entry.snapshot.tags.identity: made_at(entry.snapshot) for entry in self.backups}
        for chain in self.chains:
            traces = (
                chain.pieces[0].snapshot,
                *chain.superseded,
                *(found.snapshot for found in chain.breaks),
            )
            for trace in traces:
                time = made_at(trace)
                times[trace.tags.identity] = min(time, times.get(trace.tags.identity, time))
        return times

    def _first_saved(self, identifiers: Mapping[str, str]) -> datetime | None:
        times = (
            time for tag, time in self._first_times.items() if is_same_server(from_tag(tag), identifiers)
        )
        return min(times, default=None)

    def live_state(self, live: Identity) -> DataState:
        """Return the state of a live server, to be compared with the saved ones."""
        return DataState.of_server(live, self._first_saved(live.identifiers))

    def backup_state(self, backup: Snapshot) -> DataState:
        """Return the state of a backup, which need not be listed yet."""
        return DataState.of_backup(backup, self._first_saved(backup.identifiers))

    def chain_state(self, chain: LogChain) -> DataState:
        """Return the state at the end of a chain. Its seams prove that it continues its bases."""
        last = chain.last_snapshot
        return DataState(
            name=name_of_end(chain),
            time=chain.reached,
            identifiers=last.identifiers,
            position=self._end_position(chain),
            boot=tag_text(last.tags.boot),
            has=frozenset(base.run for base in chain.named_bases),
            first_saved=self._first_saved(last.identifiers),
            is_broken=chain.open_break is not None,
        )

    def _end_position(self, chain: LogChain) -> BranchPosition | None:
        position = BranchPosition.of(chain.last_snapshot.tags.branch)
        if position and position.own_past:
            for _, base in chain.bases(self.backups):
                if earlier := BranchPosition.of(base.snapshot.tags.branch):
                    position = position.seen_after(earlier)
        return position

    def backup_data(self, entry: SnapshotEntry) -> RestorableData:
        """Return a backup as saved data."""
        snapshot = entry.snapshot
        if snapshot.id not in self._states:
            self._states[snapshot.id] = self.backup_state(snapshot)
        return RestorableData(self._states[snapshot.id], entry)

    def end_of(self, chain: LogChain) -> RestorableData | None:
        """Return the last state of a chain that can be recovered, or None if no backup leads to any."""
        if chain.id not in self._ends:
            self._ends[chain.id] = self._find_end(chain)
        return self._ends[chain.id]

    def _find_end(self, chain: LogChain) -> RestorableData | None:
        parts = reachable_parts(chain, self.backups)
        if not parts:
            return None
        bases = [stored.entry for stored in parts[0].bases]
        # A backup of one database can be a base too, but does not limit what the logs bring back.
        whole = (entry for entry in bases if not Selection.of(entry.snapshot.selection).databases)
        return RestorableData(self.chain_state(parts[0].part), next(whole, bases[0]), parts[0].part)

    @cached_property
    def ends(self) -> list[RestorableData]:
        """The ends of the chains that can be recovered, and whose branch nobody has given up."""
        ends = filter(None, map(self.end_of, self.chains))
        return [end for end in ends if not self._is_given_up(end)]

    def _is_given_up(self, end: RestorableData) -> bool:
        """Return whether a chain's base, or a later backup of its server, is of a branch given up."""
        own = end.state.position
        later = takewhile(lambda entry: entry is not end.entry, self.backups)
        for entry in (*later, end.entry):
            if entry.fork and entry.fork.given_up:
                is_own = is_same_server(entry.snapshot.identifiers, end.state.identifiers)
                has_same_writer = own and own.writes and own.writes_like(entry.fork.position)
                if entry is end.entry or (is_own and has_same_writer):
                    return True
        return False

    @cached_property
    def last_of_servers(self) -> list[RestorableData]:
        """The last data that was saved of each server, newest first."""
        last_backups = {entry.snapshot.tags.identity: entry for entry in reversed(self._with_data)}
        candidates = sorted([*map(self.backup_data, last_backups.values()), *self.ends], key=_time_of)
        last: list[RestorableData] = []
        for data in reversed(candidates):
            if not any(is_same_server(data.state.identifiers, later.state.identifiers) for later in last):
                last.append(data)
        return last

    def after(self, time: datetime) -> list[RestorableData]:
        """Return the data that was saved after `time`, oldest first."""
        later_backups = takewhile(lambda entry: made_at(entry.snapshot) > time, self._with_data)
        later_ends = (end for end in self.ends if end.time > time)
        return sorted([*map(self.backup_data, later_backups), *later_ends], key=_time_of)

    def is_namesake(self, identifiers: Mapping[str, str], state: DataState) -> bool:
        """Return whether the server with these identifiers only shares its name with that of `state`."""
        for last in self.last_of_servers:
            if is_same_server(last.state.identifiers, identifiers):
                return relate(last.state, state) is Relation.NAMESAKE
        return False

    def is_carried_into(self, data: RestorableData, later: DataState) -> bool:
        """Return whether there is evidence that `later` has `data`, perhaps through the states in between."""
        if relate(data.state, later) is Relation.CONTINUES:
            return True
        carrier = data
        for between in self.after(data.time):
            if between.time >= later.time or not _passes_on(data, carrier, between):
                continue
            # The restore of one database brings back nothing of the others.
            has_all = between.selects_all_of(data)
            # After a break, a state in between needs as much evidence as the data itself.
            state = replace(between.state, is_broken=True) if data.state.is_broken else between.state
            if relate(state, later if has_all else replace(later, has=frozenset())) is Relation.CONTINUES:
                return True
            if has_all:
                carrier = between
        return False

    def predecessors(self, state: DataState) -> list[Mapping[str, str]]:
        """Return the identifiers of the other servers whose last saved data `state` is known to have.

        A server that is still saved with newer data is no predecessor, even if `state` is a clone of it.
        """
        heirs = [state]
        found = []
        for last in self.last_of_servers:
            if is_same_server(last.state.identifiers, state.identifiers):
                continue
            successors = [data.state for data in self.after(last.time) if _is_of_any(data.state, heirs)]
            if any(relate(last.state, heir) is Relation.CONTINUES for heir in (*heirs, *successors)):
                found.append(last.state.identifiers)
                heirs.append(last.state)
        return found

    def left_behind(self, new: DataState) -> list[SnapshotEntry]:
        """Return the last backup of each series whose commits the `new` backup may lack.

        There are none unless the positions of `new` and of the backup before it disagree.
        """
        if new.position is None:
            return []
        earlier = (entry for entry in self._with_data if not (entry.fork and entry.fork.given_up))
        own = (entry for entry in earlier if not self._is_of_namesake(entry, new))
        previous = next(own, None)
        if previous is None or not shows_break(self.backup_state(previous.snapshot), new):
            return []
        last_of_series = {previous.snapshot.tags.selection: previous}
        for entry in takewhile(
            lambda entry: previous.snapshot.time - entry.snapshot.time < DOUBT_PERIOD, own
        ):
            last_of_series.setdefault(entry.snapshot.tags.selection, entry)
        return [
            data.entry
            for data in map(self.backup_data, last_of_series.values())
            if relate(data.state, new) is Relation.UNKNOWN and not self.is_carried_into(data, new)
        ]

    def _is_of_namesake(self, entry: SnapshotEntry, state: DataState) -> bool:
        identifiers = entry.snapshot.identifiers
        return not is_same_server(identifiers, state.identifiers) and self.is_namesake(identifiers, state)

    def doubts(self, taken: DataState) -> list[Doubt]:
        """Return the data from before breaks that no later state is known to have, and nobody has given up.

        Only the recent breaks of the cluster of the state that is `taken` count.
        """
        doubts = [*self._pinned(taken)]
        doubts += [tail for tail in self.tails if taken.time - tail.since < DOUBT_PERIOD]
        for end in self.ends:
            if taken.time - _last_trace(end) < DOUBT_PERIOD:
                doubts += self._around_break(end)
        return [
            doubt
            for doubt in doubts
            if doubt_id(doubt.data.state.name) not in self.accepted
            if not self.is_namesake(doubt.data.state.identifiers, taken)
        ]

    @cached_property
    def tails(self) -> list[Doubt]:
        """The ends of the `LogChain.tails` that can be recovered."""
        ends = ((self._find_end(part), since) for chain in self.chains for part, since in chain.tails())
        return [Doubt(end, since, is_tail=True) for end, since in ends if end]

    def in_doubt_after(self, chain: LogChain) -> list[RestorableData]:
        """Return the backups since the end of a broken chain whose data the later backups may lack."""
        end = self.end_of(chain) if chain.open_break else None
        suspects = (doubt.data for doubt in self._around_break(end)) if end else ()
        return [
            data for data in suspects if data.chain is None and doubt_id(data.state.name) not in self.accepted
        ]

    def _pinned(self, taken: DataState) -> Iterator[Doubt]:
        """Yield the backups that a later backup has pinned because their positions disagreed."""
        for entry in self._with_data:
            for pin in entry.pins:
                if pin.left_by is None or (entry.fork and entry.fork.given_up):
                    continue
                if taken.time - pin.since >= DOUBT_PERIOD or self.is_namesake(from_tag(pin.left_by), taken):
                    continue
                data = self.backup_data(entry)
                if not self._was_restored(data, pin.since):
                    yield Doubt(data, pin.since)

    def _was_restored(self, data: RestorableData, break_time: datetime) -> bool:
        """Return whether `data`, or what had followed it before the break, was restored since."""
        later = self.after(data.time)
        before_break = (other for other in later if other.time < break_time and other.selects_all_of(data))
        names = {data.state.name, *(other.state.name for other in before_break)}
        return any(other.chain is None and not names.isdisjoint(other.state.has) for other in later)

    def _around_break(self, end: RestorableData) -> Iterator[Doubt]:
        """Yield the end of a chain, and the backups before its break was found, if later data may lack them.

        The break lies anywhere between the chain's end and the run that has found it.
        """
        breaks = end.chain.ending_breaks if end.chain else []
        verdicts = [found.record.is_continued for found in breaks if found.record.is_continued is not None]
        later = [data for data in self.after(end.time) if not self._is_rival_server(end, data)]
        # A break's verdict is about the chain, and not about the backups that have followed it.
        yield from (doubt for doubt in self._before_move(end, later) if not breaks or doubt.data is not end)
        has_wal = bool(end.chain and end.chain.base_backups)
        has_lost_wal = has_wal and any(each.has_lost_data for each, _ in breaks)
        suspects = [end, *_backups_before(breaks, later)]
        if verdicts and verdicts[-1]:  # No later dump pins the partial ones that a loss of WAL has taken.
            suspects = [data for data in suspects if has_lost_wal and not data.selects_all_of(end)]
        for suspect in suspects:
            newer = [data for data in later if data.time > suspect.time]
            following = [data for data in newer if data.selects_all_of(suspect)] or newer
            if not following:
                continue
            follows = not breaks and relate(suspect.state, following[0].state).is_unbroken
            follows &= not (has_wal and shows_break(suspect.state, newer[0].state))  # No dump was pinned.
            is_refuted = suspect is end and has_lost_wal  # Another timeline can have the same number.
            compared = replace(end, state=replace(end.state, position=None)) if is_refuted else suspect
            if not (follows or self._is_kept_by(compared, following)):
                yield Doubt(suspect, following[0].time)

    def _is_kept_by(self, data: RestorableData, following: Sequence[RestorableData]) -> bool:
        """Return whether there is evidence that the next state has `data`, or that a later one has."""
        relations = (relate(data.state, later.state) for later in following)
        return Relation.CONTINUES in relations or self.is_carried_into(data, following[0].state)

    def _before_move(self, end: RestorableData, later: Sequence[RestorableData]) -> Iterator[Doubt]:
        """Yield the last data of a chain's server, if another server follows that no position links to it.

        No log goes on in another server, so that is a break, even if no run has found it yet.
        """
        last_of_series = [end]
        for index, data in enumerate(later):
            if not _is_comparable(last_of_series[-1].state, data.state):
                lost = (last for last in last_of_series if not self._is_kept_by(last, later[index:]))
                yield from (Doubt(last, data.time) for last in lost)
                return
            last_of_series = [*(last for last in last_of_series if not data.selects_all_of(last)), data]

    def _is_rival_server(self, end: RestorableData, data: RestorableData) -> bool:
        """Return whether later `data` cannot hide a chain: it is a namesake's, or another branch's."""
        relation = relate(end.state, data.state)
        if data.entry.fork and (data.entry.fork.given_up or relation is Relation.FORK):
            return True
        return relation is Relation.NAMESAKE

    def has_taken_over(self, chain: LogChain, later: DataState) -> bool:
        """Return whether a later state is of the chain's server, or of one that has taken its place.

        A server that was saved at the same time only has the same name, unless it has the chain's data.
        """
        end = self.chain_state(chain)
        if is_same_server(end.identifiers, later.identifiers) or relate(end, later) is Relation.CONTINUES:
            return True
        return later.first_saved is None or later.first_saved >= chain.last_snapshot.time

    def current_chains(self) -> list[LogChain]:
        """Return the chains that no other has taken over from, so that a job is expected to continue them."""
        current = []
        for position, chain in enumerate(self.chains):
            end = self.end_of(chain)
            is_given_up = end is not None and end not in self.ends
            is_restarted = any(
                newer.is_of(chain.last_snapshot.identifiers) for newer in self.chains[:position]
            )
            if not (is_given_up or is_restarted or self._has_moved(chain)):
                current.append(chain)
        return current

    def _has_moved(self, chain: LogChain) -> bool:
        """Return whether the chain's job has gone on with another server."""
        for other in self.chains:
            if other.is_of(chain.last_snapshot.identifiers) or other.reached < chain.reached:
                continue
            has_found_break = chain.open_break and other.is_of(chain.open_break.snapshot.identifiers)
            # Here the start of the chain counts, because its server may have been backed up as a replica.
            begun = replace(self.chain_state(other), first_saved=other.named_bases[-1].time)
            if has_found_break or self.has_taken_over(chain, begun):
                return True
        return False


def without_repeats(doubts: Sequence[Doubt], taken: RestorableData | None = None) -> list[Doubt]:
    """Return the doubts, newest first, without those whose data another one, or the `taken` data, has too."""
    kept: list[Doubt] = []
    for doubt in sorted(doubts, key=lambda doubt: doubt.data.time, reverse=True):
        others = [other.data for other in kept] + ([taken] if taken else [])
        if not any(_repeats(doubt, other) for other in others):
            kept.append(doubt)
    return kept


def _repeats(doubt: Doubt, other: RestorableData) -> bool:
    """Return whether `other` has the data of a doubt, because it followed that before the break."""
    data = doubt.data
    if data.state.name == other.state.name:
        return True
    is_before_break = data.time <= other.time < doubt.since
    return is_before_break and other.selects_all_of(data) and relate(data.state, other.state).is_unbroken


def _backups_before(breaks: Sequence[StoredBreak], later: Sequence[RestorableData]) -> list[RestorableData]:
    """Return the `later` backups before the first break, and the last one before each further loss."""
    suspects: list[RestorableData] = []
    for found in breaks:
        before = [data for data in later if data.chain is None and data.time < made_at(found.snapshot)]
        if found is breaks[0]:
            suspects += before
        elif found.record.has_lost_data:
            suspects += {data.entry.snapshot.tags.selection: data for data in before}.values()
    return list(dict.fromkeys(suspects))


def _passes_on(data: RestorableData, carrier: RestorableData, later: RestorableData) -> bool:
    """Return whether `later` has `data`: it follows without a break, or continues a `carrier` that has it.

    A server that lags behind follows too, but lacks the last commits.
    """
    relation = relate(data.state, later.state)
    if relation is Relation.FOLLOWS and _is_comparable(data.state, later.state):
        if not is_ahead(data.state, later.state):
            return True
    return Relation.CONTINUES in {relation, relate(carrier.state, later.state)}


def _is_comparable(earlier: DataState, later: DataState) -> bool:
    """Return whether a break between two states could show: they are of one server, or have positions."""
    has_positions = earlier.position and earlier.position.position and are_comparable(earlier, later)
    return bool(has_positions) or is_same_server(earlier.identifiers, later.identifiers)


def _is_of_any(state: DataState, others: Iterable[DataState]) -> bool:
    return any(is_same_server(state.identifiers, other.identifiers) for other in others)


def _last_trace(end: RestorableData) -> datetime:
    """Return when a chain has ended, or when its break was found."""
    breaks = end.chain.ending_breaks if end.chain else []
    return max([end.time, *(made_at(found.snapshot) for found in breaks)])


def _time_of(data: RestorableData) -> datetime:
    return data.time
