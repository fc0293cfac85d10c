"""Forks: backups of one cluster that come from two branches of its history.

This happens when an old primary returns after a failover, or when a recovery goes back in time. Each branch
then has commits that the other lacks, and only a person can say which branch counts. Until then, the backups
of each branch have a gap that names the other branch. Accepting that gap gives the other branch up.

Forks are derived from the listing instead of being stored, because two hosts that back up at the same time
do not see each other's backup.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots.branch import BranchMatch, BranchPosition, match_branch
from hasteward.domain.snapshots.gaps import FORKED, BackupGap, digest
from hasteward.domain.snapshots.series import source_of
from hasteward.domain.snapshots.tags import Snapshot, tag_text


@dataclass(frozen=True, slots=True)
class ForkedBranch:
    """A branch with backups from after a fork, which has a rival or was `given_up`.

    `id` is the id of the gap whose acceptance gives the branch up. `position` is that of its newest backup.
    `gaps` are shown with each of its backups.
    """

    id: str
    position: BranchPosition
    given_up: bool
    gaps: tuple[BackupGap, ...]


@dataclass(eq=False, slots=True)
class _Chain:
    """Backups of which each continues the one before, oldest first, and their positions."""

    backups: list[Snapshot] = field(default_factory=list)
    positions: list[BranchPosition] = field(default_factory=list)
    rivals: list[_Chain] = field(default_factory=list)

    @property
    def name(self) -> str:
        """The branch and the host of the newest backup, for a message."""
        name = self.positions[-1].name
        host = tag_text(self.backups[-1].tags.host)
        return f"{name} (backed up by {host})" if host else name


def branch_id(backup: Snapshot) -> str:
    """Return the id by which a person gives up the backup's branch; "" if it records no branch.

    A manifest has the same tags as its backup, and so gives the same id.
    """
    position = BranchPosition.of(backup.tags.branch)
    if position is None:
        return ""
    return digest(FORKED, backup.tags.engine, backup.cluster, backup.tags.identity, position.name)[:8]


def forked_branches(backups: Iterable[Snapshot], accepted: Mapping[str, datetime]) -> dict[str, ForkedBranch]:
    """Return the branch of each backup from after a fork, by the backup's id. `backups` are oldest first.

    `accepted` has the time at which each gap was last accepted. A branch that is backed up again after it was
    given up is a rival again: its server still runs. A branch whose rivals are all given up is not returned.
    """
    by_source: dict[Hashable, list[Snapshot]] = defaultdict(list)
    for backup in backups:
        by_source[source_of(backup)].append(backup)
    forked: dict[str, ForkedBranch] = {}
    for cluster_backups in by_source.values():
        age_rank = {backup.id: rank for rank, backup in enumerate(cluster_backups)}
        for chain in _chains(cluster_backups):
            if branch := _as_forked_branch(chain, accepted):
                forked |= {backup.id: branch for backup in _after_fork(chain, age_rank)}
    return forked


def _chains(backups: Sequence[Snapshot]) -> list[_Chain]:
    """Sort the backups that record a branch into chains, and note which chains are rivals."""
    chains: list[_Chain] = []
    for backup in backups:
        position = BranchPosition.of(backup.tags.branch)
        if position is None:
            continue
        matches = {chain: match_branch(chain.positions[-1], position) for chain in chains}
        continued = [chain for chain in chains if matches[chain] is BranchMatch.SAME]
        # An old primary without new commits is contained in its successor, whose chain is still another.
        on_same_lines = [chain for chain in continued if chain.positions[-1].name == position.name]
        if continued:
            own = (on_same_lines or continued)[-1]
        else:
            own = _Chain()
            chains.append(own)
        own.backups.append(backup)
        own.positions.append(position)
        for chain, match in matches.items():
            if match is BranchMatch.OTHER and chain not in own.rivals:
                own.rivals.append(chain)
                chain.rivals.append(own)
    return chains


def _after_fork(chain: _Chain, age_rank: Mapping[str, int]) -> Iterator[Snapshot]:
    """Yield the chain's backups that are not in the past of every rival."""
    for backup, position in zip(chain.backups, chain.positions, strict=True):
        is_common = all(
            age_rank[backup.id] < age_rank[rival.backups[0].id] and rival.positions[0].contains(position)
            for rival in chain.rivals
        )
        if not is_common:
            yield backup


def _is_given_up(chain: _Chain, accepted: Mapping[str, datetime]) -> bool:
    newest = chain.backups[-1]
    time = accepted.get(branch_id(newest))
    return time is not None and time >= newest.time


def _as_forked_branch(chain: _Chain, accepted: Mapping[str, datetime]) -> ForkedBranch | None:
    """Return the chain as a forked branch, or None if no rival disputes it."""
    if not chain.rivals:
        return None
    own_id = branch_id(chain.backups[-1])
    position = chain.positions[-1]
    if _is_given_up(chain, accepted):
        text = f"its branch, {position.name}, was given up"
        gap = BackupGap(own_id, FORKED, position.name, text, since=accepted[own_id], accepted=True)
        return ForkedBranch(own_id, position, given_up=True, gaps=(gap,))
    gaps = tuple(_gap(chain, rival) for rival in chain.rivals if not _is_given_up(rival, accepted))
    return ForkedBranch(own_id, position, given_up=False, gaps=gaps) if gaps else None


def _gap(chain: _Chain, rival: _Chain) -> BackupGap:
    """Return the gap which says that the backups of `chain` lack the commits of `rival`."""
    other = rival.backups[-1]
    accept = (
        f"hasteward accept {ClusterRef(other.tags.engine, other.tags.namespace, other.tags.cluster).flags}"
    )
    # The promoted server has left more lines behind. It is the likelier choice, so it comes first.
    first, second = sorted((chain, rival), key=lambda branch: -len(branch.positions[-1].past))
    hint = (
        "stop the old primary if it still runs, and choose a branch\n"
        f"to keep {first.name}: {accept} --gap {branch_id(second.backups[-1])}\n"
        f"to keep {second.name}: {accept} --gap {branch_id(first.backups[-1])}"
    )
    return BackupGap(
        id=branch_id(other),
        code=FORKED,
        subject=rival.positions[-1].name,
        text=f"two branches of the cluster have backups: {chain.name} and {rival.name}",
        since=max(chain.backups[0].time, rival.backups[0].time),
        hint=hint,
        last_without=other.id,
        last_without_time=other.time,
    )
