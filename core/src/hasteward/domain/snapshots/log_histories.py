"""What can be recovered from the saved logs: which backups their pieces continue, and since when."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import NamedTuple

from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.log_chains import LogChain, StoredPiece
from hasteward.domain.snapshots.log_pieces import ChainBase
from hasteward.domain.snapshots.relation import is_same_server


class StoredBase(NamedTuple):
    """A base of a chain, and the backup that it names."""

    base: ChainBase
    entry: SnapshotEntry


@dataclass(frozen=True, slots=True)
class ReachablePart:
    """A `part` of `chain` without holes, and the intact backups that it continues, newest first."""

    chain: LogChain
    part: LogChain
    bases: tuple[StoredBase, ...]

    def pieces_from(self, base: ChainBase) -> list[StoredPiece]:
        """Return the pieces that a recovery from one of the `bases` needs, in order.

        The first piece that names the base is among them, because nothing else records its position.
        """
        naming = next(stored for stored in self.chain.pieces if stored.piece.base == base)
        pieces = self.part.pieces
        naming_index = next((index for index, stored in enumerate(pieces) if stored is naming), len(pieces))
        # All pieces of an idle log hold the same position, and only the later ones are needed.
        earlier = reversed(range(min(naming_index + 1, len(pieces))))
        holding = (index for index in earlier if pieces[index].piece.offset_of(base.position) is not None)
        needed = list(pieces[next(holding, naming_index) :])
        return needed if naming_index < len(pieces) else [*needed, naming]


def reachable_parts(chain: LogChain, listing: Iterable[SnapshotEntry]) -> list[ReachablePart]:
    """Return the parts of a chain to which a backup leads, newest first."""
    intact = [StoredBase(base, entry) for base, entry in chain.bases(listing)]
    reachable = []
    for part in chain.parts():
        bases = tuple(stored for stored in intact if part.offset_of(stored.base.position) is not None)
        if bases:
            reachable.append(ReachablePart(chain, part, bases))
    return reachable


def base_at(bases: Sequence[StoredBase], time: datetime) -> StoredBase:
    """Return the newest base that is not after `time`, or else the oldest. `bases` are newest first."""
    return next((stored for stored in bases if stored.base.time <= time), bases[-1])


@dataclass(frozen=True, slots=True)
class LogHistory:
    """Chains of one server that follow one another without a break, newest first.

    There are several if the backups have moved to another member.
    """

    chains: tuple[LogChain, ...]

    @property
    def newest(self) -> LogChain:
        """The chain with which the history ends."""
        return self.chains[0]

    def reachable_parts(self, listing: Sequence[SnapshotEntry]) -> list[ReachablePart]:
        """Return the parts of all chains to which a backup leads, newest first."""
        return [part for chain in self.chains for part in reachable_parts(chain, listing)]

    def recoverable_period(self, listing: Sequence[SnapshotEntry]) -> tuple[datetime, datetime] | None:
        """Return the start and the end of the last period in which any time can be recovered, or None."""
        parts = self.reachable_parts(listing)
        if not parts:
            return None
        since = parts[0].part.until
        for reachable in parts:
            if reachable.part.until < since:
                break
            base, entry = reachable.bases[-1]
            # Unlike a dump, a base backup has the data of its end.
            ended = entry.snapshot.ended if reachable.chain.base_backups else None
            since = min(since, ended.replace(microsecond=0) + timedelta(seconds=1) if ended else base.time)
        return since, parts[0].part.until


def log_histories(chains: Iterable[LogChain]) -> list[LogHistory]:
    """Group chains into histories. Both are newest first."""
    groups: list[list[LogChain]] = []
    for chain in chains:
        later = [
            group
            for group in groups
            if group[0].cluster == chain.cluster
            and is_same_server(group[0].last_snapshot.identifiers, chain.last_snapshot.identifiers)
        ]
        if later and not chain.open_break:
            later[-1].append(chain)
        else:
            groups.append([chain])
    return [LogHistory(tuple(group)) for group in groups]
