"""Forks: backups of one cluster that come from two branches of its history.

This happens when an old primary returns after a failover, or when a recovery goes back in time. Each branch
then has commits that the other lacks, and only a person can say which branch counts. Until then, the backups
of each branch have a gap that names the other branch. Accepting that gap gives the other branch up.

Forks are derived from the listing instead of being stored, because two hosts that back up at the same time
do not see each other's backup.

After a reset, a rollback or a restore into an empty server, numbers are issued again. A new history starts
there, and no later backup forks from an earlier one. A prune may remove the backups that show this, so later
manifests record the time in the tag `history`.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Hashable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from datetime import datetime

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots.branch import BranchPosition
from hasteward.domain.snapshots.gaps import FORKED, BackupGap, digest
from hasteward.domain.snapshots.origins import parse_time
from hasteward.domain.snapshots.relation import (
    DataState,
    Relation,
    are_comparable,
    could_look_forked,
    may_contain,
    relate,
    starts_history,
)
from hasteward.domain.snapshots.series import source_of
from hasteward.domain.snapshots.tags import Snapshot, tag_text
from hasteward.domain.suggestion import Hint, Suggestion, with_flags


@dataclass(frozen=True, slots=True)
class ForkedBranch:
    """A branch with backups from after a fork, which has a rival or was `given_up`.

    `id` is the id of the gap whose acceptance gives the branch up. `position` and `state` are those of its
    newest backup. `gaps` are shown with each of its backups.
    """

    id: str
    position: BranchPosition
    given_up: bool
    gaps: tuple[BackupGap, ...]
    state: DataState = field(compare=False)


@dataclass(eq=False, slots=True)
class _BackupBranch:
    """Backups of which each follows the one before, oldest first, and their states.

    `position` is that of the newest backup.
    """

    position: BranchPosition
    backups: list[Snapshot] = field(default_factory=list)
    states: list[DataState] = field(default_factory=list)
    rivals: list[_BackupBranch] = field(default_factory=list)

    @property
    def last(self) -> DataState:
        """The state of the newest backup."""
        return self.states[-1]

    @property
    def name(self) -> str:
        """The branch and the host of the newest backup, for a message."""
        name = self.position.name
        host = tag_text(self.backups[-1].tags.host)
        return f"{name} (backed up by {host})" if host else name


def branch_id(backup: Snapshot) -> str:
    """Return the id by which a person gives up the backup's branch; "" if it records no branch.

    A manifest has the same tags as its backup, and so gives the same id.
    """
    position = BranchPosition.of(backup.tags.branch)
    if position is None:
        return ""
    lines = (position.name, *position.starts.values())
    return digest(FORKED, backup.tags.engine, backup.cluster, backup.tags.identity, *lines)[:8]


def forked_branches(
    backups: Iterable[Snapshot], accepted: Mapping[str, datetime], history_tags: Mapping[str, str]
) -> dict[str, ForkedBranch]:
    """Return the branch of each backup from after a fork, by the backup's id. `backups` are oldest first.

    `accepted` has the time at which each gap was last accepted. A branch that is backed up again after it was
    given up is a rival again: its server still runs. A branch whose rivals are all given up is not returned.
    `history_tags` has the tag `history` of each backup's manifest, by the backup's id.
    """
    by_source: dict[Hashable, list[Snapshot]] = defaultdict(list)
    for backup in backups:
        if backup.tags.branch:
            by_source[source_of(backup)].append(backup)
    forked: dict[str, ForkedBranch] = {}
    for cluster_backups in by_source.values():
        if _is_one_line(cluster_backups):
            continue
        age_rank = {backup.id: rank for rank, backup in enumerate(cluster_backups)}
        for branch in _Tree(cluster_backups, history_tags).branches:
            if fork := _as_forked_branch(branch, accepted):
                forked |= {backup.id: fork for backup in _after_fork(branch, age_rank)}
    return forked


def history_tag(backups: Sequence[Snapshot], history_tags: Mapping[str, str]) -> str:
    """Return the tag `history` for the last of one cluster's `backups`, which are oldest first.

    It is "" unless a backup from before the start of this history could be taken for another branch.
    """
    position = BranchPosition.of(backups[-1].tags.branch)
    if position is None:
        return ""
    start = _Tree(backups, history_tags).start
    if start is None:
        return ""
    for backup in backups:
        earlier = BranchPosition.of(backup.tags.branch) if (backup.made or backup.time) < start else None
        if earlier and could_look_forked(earlier, position):
            return f"{start.timestamp():.6f}"
    return ""


def _is_one_line(backups: Sequence[Snapshot]) -> bool:
    """Return whether all backups are on the same single line. That is the usual case, and never a fork."""
    positions = filter(None, (BranchPosition.of(backup.tags.branch) for backup in backups))
    lines = {(tuple(position.position), *position.starts.values()) for position in positions}
    return len(lines) == 1 and len(lines.pop()[0]) == 1


class _Tree:
    """The `branches` of one cluster's backups, with their rivals. The current history began at `start`."""

    def __init__(self, backups: Sequence[Snapshot], history_tags: Mapping[str, str]) -> None:
        self.branches: list[_BackupBranch] = []
        self.start: datetime | None = None
        first_saved: dict[str, datetime] = {}
        for backup in backups:
            first = first_saved.setdefault(backup.tags.identity, backup.made or backup.time)
            state = DataState.of_backup(backup, first)
            if recorded := history_tags.get(backup.id):
                self.start = max(filter(None, (self.start, parse_time(recorded))), default=None)
            if state.position:
                self._add(backup, state, state.position)

    def _add(self, backup: Snapshot, state: DataState, position: BranchPosition) -> None:
        """Add a backup to the branch that it follows, or to a new one, and note its rivals."""
        comparable = [branch for branch in self.branches if are_comparable(branch.last, state)]
        relations = {branch: relate(branch.last, state) for branch in comparable}
        current = [branch for branch in comparable if self.start is None or branch.last.time >= self.start]
        restarted = [branch for branch in current if starts_history(branch.last, state)]
        followed = [branch for branch in comparable if relations[branch].is_unbroken]
        # An old primary without new commits is contained in its successor, whose branch is still another.
        on_same_lines = [branch for branch in followed if branch.position.has_lines_of(position)]
        continued = [branch for branch in followed if relations[branch] is Relation.CONTINUES]
        if candidates := on_same_lines or continued or restarted or followed:
            own = max(candidates, key=lambda branch: branch.last.time)
        else:
            own = _BackupBranch(position)
            self.branches.append(own)
        own.position = position
        own.backups.append(backup)
        own.states.append(state)
        if restarted:
            self.start = state.time
            return
        for branch in current:
            if relations[branch] is Relation.FORK and branch not in own.rivals:
                own.rivals.append(branch)
                branch.rivals.append(own)


def _after_fork(branch: _BackupBranch, age_rank: Mapping[str, int]) -> Iterator[Snapshot]:
    """Yield the branch's backups that are not in the past of every rival."""
    for backup, state in zip(branch.backups, branch.states, strict=True):
        is_common = all(
            age_rank[backup.id] < age_rank[rival.backups[0].id] and may_contain(rival.states[0], state)
            for rival in branch.rivals
        )
        if not is_common:
            yield backup


def _is_given_up(branch: _BackupBranch, accepted: Mapping[str, datetime]) -> bool:
    newest = branch.backups[-1]
    time = accepted.get(branch_id(newest))
    return time is not None and time >= newest.time


def _as_forked_branch(branch: _BackupBranch, accepted: Mapping[str, datetime]) -> ForkedBranch | None:
    """Return the branch as a forked branch, or None if no rival disputes it."""
    if not branch.rivals:
        return None
    own_id = branch_id(branch.backups[-1])
    position = branch.position
    if _is_given_up(branch, accepted):
        text = f"its branch, {position.name}, was given up"
        gap = BackupGap(own_id, FORKED, position.name, text, since=accepted[own_id], accepted=True)
        return ForkedBranch(own_id, position, given_up=True, gaps=(gap,), state=branch.last)
    gaps = tuple(_gap(branch, rival) for rival in branch.rivals if not _is_given_up(rival, accepted))
    return ForkedBranch(own_id, position, given_up=False, gaps=gaps, state=branch.last) if gaps else None


def _gap(branch: _BackupBranch, rival: _BackupBranch) -> BackupGap:
    """Return the gap which says that the backups of `branch` lack the commits of `rival`."""
    other = rival.backups[-1]
    accept = Suggestion(
        "accept", ClusterRef(other.tags.engine, other.tags.namespace, other.tags.cluster).flags
    )
    # The promoted server has left more lines behind. It is the likelier choice, so it comes first.
    first, second = sorted((branch, rival), key=lambda each: -len(each.position.past))
    hint = Hint(
        f"stop the old primary if it still runs, and choose a branch\nto keep {first.name}: ",
        with_flags(accept, gap=branch_id(second.backups[-1])),
        f"\nto keep {second.name}: ",
        with_flags(accept, gap=branch_id(first.backups[-1])),
    )
    return BackupGap(
        id=branch_id(other),
        code=FORKED,
        subject=rival.position.name,
        text=f"two branches of the cluster have backups: {branch.name} and {rival.name}",
        since=max(branch.backups[0].time, rival.backups[0].time),
        hint=hint,
        last_without=other.id,
        last_without_time=other.time,
    )
