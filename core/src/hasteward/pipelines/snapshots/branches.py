"""Make sure that ``latest`` is of the right branch, if a cluster's backups come from two."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward.domain.errors import Refused
from hasteward.domain.events import Warned
from hasteward.domain.snapshots.branch import BranchMatch, BranchPosition, match_branch
from hasteward.domain.snapshots.forks import ForkedBranch
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    newest_proven,
    on_branch,
)
from hasteward.pipelines.snapshots.catalog import LatestChooser
from hasteward.pipelines.snapshots.dropped_data import describe_snapshot, is_proven_match

#: the code of the warning that a snapshot is not of the live server's branch
OTHER_BRANCH = "snapshot.other_branch"


def branch_chooser(
    target: BranchPosition | None, command: str, choose: LatestChooser | None = None
) -> LatestChooser:
    """Return a chooser that lets `choose` pick ``latest`` only from the branch of the server `target`.

    Without a `target`, as in an export, it refuses to choose between branches.
    """

    def choose_on_branch(
        listed: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]
    ) -> SnapshotEntry | None:
        candidates = _of_target_branch(listed, wanted, target, command)
        return choose(candidates, wanted) if choose else newest_proven(candidates, *wanted)

    return choose_on_branch


def _of_target_branch(
    listed: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    target: BranchPosition | None,
    command: str,
) -> list[SnapshotEntry]:
    """Return the backups without those of branches that compete with the branch of the server `target`.

    Raises Refused if branches compete and the server is on none of them, or does not tell. `listed` is newest
    first. `command` is the user's command, for the hint.
    """
    newest: dict[str, tuple[ForkedBranch, Snapshot]] = {}
    for entry in listed:
        if entry.fork and not entry.fork.given_up and is_proven_match(entry, wanted):
            newest.setdefault(entry.fork.id, (entry.fork, entry.snapshot))
    if len(newest) <= 1:
        return list(listed)
    own = _branch_of(target, [branch for branch, _ in newest.values()]) if target else None
    if own is None:
        backups = [f"{branch.position.name} ({describe_snapshot(last)})" for branch, last in newest.values()]
        commands = [
            f"for {branch.position.name}: {command} --snapshot {last.short_id}"
            for branch, last in newest.values()
        ]
        raise Refused(
            f"`latest` could be of either branch of the cluster: {' or '.join(backups)}",
            hint="name a backup of the branch that you mean\n" + "\n".join(commands),
            code="snapshot.forked",
        )
    return on_branch(listed, own)


def _branch_of(target: BranchPosition, branches: Sequence[ForkedBranch]) -> ForkedBranch | None:
    """Return the only branch that the server `target` continues, or None."""
    continued = [branch for branch in branches if match_branch(branch.position, target) is BranchMatch.SAME]
    on_same_lines = [branch for branch in continued if branch.position.name == target.name]
    candidates = on_same_lines or continued
    return candidates[0] if len(candidates) == 1 else None


def warnings_about_branch(taken: Snapshot, target: BranchPosition | None) -> Iterator[Warned]:
    """Yield a warning if the snapshot has commits that were never part of the history of server `target`."""
    recorded = BranchPosition.of(taken.tags.branch)
    if recorded and target and match_branch(recorded, target) is BranchMatch.OTHER:
        text = f"snapshot {describe_snapshot(taken)} is of another branch: {recorded.name} there"
        yield Warned(OTHER_BRANCH, f"{text}, {target.name} here")
