"""Chains: the saved pieces of one server's log, which continue one another and a backup.

The logs of two servers are never joined. After a break, a new chain starts from a newer backup.
"""

from __future__ import annotations

from bisect import bisect_left
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from functools import cached_property
from itertools import pairwise
from operator import itemgetter
from typing import NamedTuple

from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.damage import known_damage, shorten_id
from hasteward.domain.snapshots.identity import may_be_same
from hasteward.domain.snapshots.listing import SnapshotEntry, entries
from hasteward.domain.snapshots.log_pieces import BreakRecord, ChainBase, ChainId, LogPiece, LogPosition
from hasteward.domain.snapshots.tags import Snapshot, SnapshotType

#: the `reason` tag of a backup that was made only to start a new chain
NEW_CHAIN = "logs"
#: the `selection` tag of the record that retires a cluster's logs; no encoded selection has parentheses
RETIRED_LOGS = "(logs)"
#: An idle log is saved again after this time, so that the repository tells an idle server from a dead job.
RENEWAL = timedelta(hours=1)


class StoredPiece(NamedTuple):
    """A piece and the snapshot that holds it."""

    piece: LogPiece
    snapshot: Snapshot


class StoredBreak(NamedTuple):
    """The record of a break and the snapshot that holds it."""

    record: BreakRecord
    snapshot: Snapshot


@dataclass(frozen=True)
class LogChain:
    """One chain of `cluster`, which is ``ENGINE/NAMESPACE/NAME``.

    `pieces` are in the order of their ends, and never empty. They may overlap, and have holes if some were
    removed or damaged. `superseded` are the snapshots whose bytes one of the `pieces` has too. `breaks` are
    oldest first, and leave out those that have healed. `base_backups` are the snapshots of the type ``base``
    that the pieces name, newest first; a chain that has them continues no dump.
    """

    cluster: str
    id: ChainId
    pieces: tuple[StoredPiece, ...]
    superseded: tuple[Snapshot, ...] = ()
    breaks: tuple[StoredBreak, ...] = ()
    base_backups: tuple[SnapshotEntry, ...] = ()

    @property
    def last(self) -> LogPiece:
        """The piece with which the chain ends."""
        return self.pieces[-1].piece

    @property
    def last_snapshot(self) -> Snapshot:
        """The snapshot of the `last` piece. Its time is that of the last run that saved something."""
        return self.pieces[-1].snapshot

    @property
    def until(self) -> datetime:
        """The time before which the chain has every commit, by the server's clock."""
        return self.last.until

    @property
    def reached(self) -> datetime:
        """When the chain was last up to date, by the clock that dates the backups if that is known."""
        return self.until if self.last.is_partial else made_at(self.last_snapshot)

    def is_of(self, identifiers: Mapping[str, str]) -> bool:
        """Return whether the chain may be of the server with these identifiers."""
        return may_be_same(identifiers, self.last_snapshot.identifiers)

    @property
    def own_break(self) -> StoredBreak | None:
        """The first break that was found on the chain's own server, or None."""
        return next(iter(self.own_breaks), None)

    @property
    def own_breaks(self) -> list[StoredBreak]:
        """The breaks that were found on the chain's own server, oldest first."""
        return [found for found in self.breaks if self.is_of(found.snapshot.identifiers)]

    @property
    def is_relayed(self) -> bool:
        """Whether a break has lost nothing, so that a new base backup without a dump follows the chain."""
        return bool(self.base_backups and self.own_breaks and self.own_breaks[-1].record.is_continued)

    @property
    def open_break(self) -> StoredBreak | None:
        """The break that has ended the chain, or None.

        A break that was found on another server of this name counts only until the chain goes on.
        """
        since_last = (found for found in self.breaks if made_at(found.snapshot) > made_at(self.last_snapshot))
        return self.own_break or next(since_last, None)

    @property
    def ending_breaks(self) -> list[StoredBreak]:
        """The records about the `open_break`, oldest first."""
        return [
            found
            for found in self.breaks
            if self.is_of(found.snapshot.identifiers) or made_at(found.snapshot) > made_at(self.last_snapshot)
        ]

    @cached_property
    def named_bases(self) -> list[ChainBase]:
        """The backups that the pieces name, newest first. They may have been pruned."""
        # A run with an old listing can name an earlier base again, so the first mention of each decides.
        first_offsets: dict[ChainBase, int] = {}
        for piece, _ in self.pieces:
            first_offsets.setdefault(piece.base, piece.offset)
        return sorted(first_offsets, key=lambda base: (first_offsets[base], base.time), reverse=True)

    @cached_property
    def _bases_by_run(self) -> dict[str, ChainBase]:
        return {base.run: base for base in reversed(self.named_bases)}

    @cached_property
    def _pieces_by_file(self) -> dict[str, list[tuple[int, LogPiece]]]:
        """The pieces of each log file, each with the furthest position that the file has so far."""
        files: dict[str, list[tuple[int, LogPiece]]] = {}
        for piece, _ in self.pieces:
            for saved in piece.ranges:
                earlier = files.setdefault(saved.file, [])
                earlier.append((max(saved.end, earlier[-1][0]) if earlier else saved.end, piece))
        return files

    def offset_of(self, position: LogPosition) -> int | None:
        """Return the chain's offset of a position in a log file, or None if no piece has that position."""
        pieces = self._pieces_by_file.get(position.file, [])
        for index in range(bisect_left(pieces, position.offset, key=itemgetter(0)), len(pieces)):
            _, piece = pieces[index]
            if (offset := piece.offset_of(position)) is not None:
                return offset
        return None

    def is_whole_from(self, position: LogPosition) -> bool:
        """Return whether the pieces have every byte from this position to the end of the chain."""
        return self.parts()[0].offset_of(position) is not None

    def parts(self) -> list[LogChain]:
        """Split the chain at its holes, and return the parts, newest first."""
        return list(self._parts_between_holes) or [self]

    @cached_property
    def _parts_between_holes(self) -> list[LogChain]:
        """The `parts`; none without a hole, so that the chain is examined only once."""
        parts: list[list[StoredPiece]] = []
        start = 0
        # From the end, because a piece of an overlapping run may begin before a shorter one.
        for stored in reversed(self.pieces):
            if not parts or stored.piece.end_offset < start:
                parts.append([])
                start = stored.piece.offset
            parts[-1].append(stored)
            start = min(start, stored.piece.offset)
        return [replace(self, pieces=tuple(reversed(pieces))) for pieces in parts if len(parts) > 1]

    def tails(self) -> Iterator[tuple[LogChain, datetime]]:
        """Yield the chain up to each end that a failover has left behind, and when it went on."""
        pieces = self.pieces if self.base_backups else ()
        positions = (BranchPosition.of(snapshot.tags.branch) for _, snapshot in pieces)
        for count, (before, after) in enumerate(pairwise(positions), 1):
            if before and after and after.has_left(before):
                yield replace(self, pieces=pieces[:count], breaks=()), made_at(pieces[count].snapshot)

    def endings(self) -> list[LogChain]:
        """Return the `parts` and the `tails`. Later data may lack what each of them ends with."""
        return [*self.parts(), *(tail for tail, _ in self.tails())]

    def pieces_to_read(self) -> list[StoredPiece]:
        """Return the pieces in the order of both their starts and ends, without those within a later one."""
        needed = [self.pieces[-1]]
        for stored in reversed(self.pieces[:-1]):
            if stored.piece.offset <= needed[-1].piece.offset:
                needed.append(stored)
        return needed[::-1]

    def base_of(self, backup: Snapshot) -> ChainBase | None:
        """Return the base that stands for this backup, or None if no piece names it."""
        return self._bases_by_run.get(backup.tags.run) if _is_backup(backup) else None

    def precedes(self, backup: Snapshot) -> bool:
        """Return whether the backup was begun after the chain's end, and so has newer data."""
        return not self.base_of(backup) and made_at(backup) > self.reached

    def bases(self, listing: Iterable[SnapshotEntry]) -> list[tuple[ChainBase, SnapshotEntry]]:
        """Return the `named_bases` that can still be restored, newest first, each with its entry."""
        usable = {
            entry.snapshot.tags.run: entry
            for entry in self.base_backups or listing
            if entry.snapshot.tags.run in self._bases_by_run and entry.proven and not entry.damaged
            if _is_backup(entry.snapshot) and cluster_of(entry.snapshot) == self.cluster
        }
        return [(base, usable[base.run]) for base in self.named_bases if base.run in usable]

    def base_of_end(self, listing: Iterable[SnapshotEntry]) -> SnapshotEntry | None:
        """Return the newest backup from which the end of the chain can be recovered, or None."""
        return next((entry for base, entry in self.bases(listing) if self.is_whole_from(base.position)), None)


def _is_backup(snapshot: Snapshot) -> bool:
    """Return whether a snapshot can be a base. A repair saves a backup and diverged members in one run."""
    return snapshot.tags.type in {SnapshotType.BACKUP, SnapshotType.BASE}


def cluster_of(backup: Snapshot) -> str:
    """Return the cluster of a backup as `LogChain.cluster` names it."""
    return f"{backup.tags.engine}/{backup.cluster}"


def log_chains(snapshots: Sequence[Snapshot], cluster: str = "") -> list[LogChain]:
    """Return the chains in a repository's raw listing, newest first; with `cluster`, only those of its name.

    A piece that a check has found damaged counts as missing.
    """
    damage = known_damage(snapshots)
    pieces: dict[tuple[str, ChainId], list[StoredPiece]] = defaultdict(list)
    breaks: dict[tuple[str, ChainId], list[StoredBreak]] = defaultdict(list)
    for snapshot in snapshots:
        subject = snapshot.tags.subject
        if not snapshot.tags.logs or cluster not in {"", subject}:
            continue
        if record := BreakRecord.of(snapshot):
            breaks[subject, record.chain].append(StoredBreak(record, snapshot))
        elif (piece := LogPiece.of(snapshot)) and not (damage and shorten_id(snapshot.id) in damage.hurt):
            pieces[subject, piece.chain].append(StoredPiece(piece, snapshot))
    chains = []
    base_backups = _base_backups(snapshots) if pieces else []
    for (subject, chain_id), stored in pieces.items():
        current, superseded = _without_superseded(stored)
        in_order = sorted(breaks[subject, chain_id], key=lambda found: made_at(found.snapshot))
        runs = {piece.base.run for piece, _ in current}
        named = tuple(entry for entry in base_backups if entry.snapshot.tags.run in runs)
        chain = LogChain(subject, chain_id, current, superseded, tuple(in_order), named)
        chains.append(_without_healed(chain))
    return sorted(chains, key=lambda chain: (chain.id.number, chain.until, chain.id.run), reverse=True)


def _base_backups(snapshots: Sequence[Snapshot]) -> list[SnapshotEntry]:
    """Return the entries of the type ``base``, newest first, without the cost of relating all snapshots."""
    runs = {snapshot.tags.run for snapshot in snapshots if snapshot.tags.type == SnapshotType.BASE}
    related = [each for each in snapshots if each.tags.run in runs or each.tags.type == SnapshotType.DAMAGE]
    return [entry for entry in entries(related) if entry.snapshot.tags.type == SnapshotType.BASE]


def _without_healed(chain: LogChain) -> LogChain:
    """Remove the records of breaks after which a run has found the log whole again."""
    own = chain.own_breaks
    if not own:
        return chain
    # Any piece counts, because an overlapping run may have saved a later one from an older listing.
    runs = {piece.healed for piece, _ in chain.pieces if piece.healed}
    count = max((index + 1 for index, found in enumerate(own) if found.snapshot.tags.run in runs), default=0)
    return replace(chain, breaks=tuple(found for found in chain.breaks if found not in own[:count]))


def furthest_chain(chains: Sequence[LogChain]) -> LogChain:
    """Return the chain with the newest data among those of one server, which are given newest first.

    That is the first, unless the logs have just moved to another member and have not caught up there.
    """
    furthest = chains[0]
    for chain in chains[1:]:
        if not chain.own_break and chain.until > furthest.until and chain.reached > furthest.reached:
            furthest = chain
    return furthest


def made_at(snapshot: Snapshot) -> datetime:
    """Return when a snapshot was begun, to a fraction of a second if restic has recorded that."""
    return snapshot.made or snapshot.time


def _without_superseded(
    stored: Iterable[StoredPiece],
) -> tuple[tuple[StoredPiece, ...], tuple[Snapshot, ...]]:
    """Split a chain's pieces into those that count, in order, and the snapshots of the superseded ones.

    A run saves the last piece again, extended. So of the pieces with one start and one base, only the longest
    counts, and of those the newest.
    """

    def progress(candidate: StoredPiece) -> tuple[int, datetime, datetime, str]:
        piece, snapshot = candidate
        return piece.end_offset, piece.until, made_at(snapshot), snapshot.id

    longest: dict[tuple[int, str, str], StoredPiece] = {}
    superseded = []
    for candidate in sorted(stored, key=progress, reverse=True):
        # An empty piece has the offset of the next file's first, and may alone hold the position of a base.
        key = (candidate.piece.offset, candidate.piece.start.file, candidate.piece.base.run)
        if longest.setdefault(key, candidate) is not candidate:
            superseded.append(candidate.snapshot)
    return tuple(reversed(longest.values())), tuple(superseded)
