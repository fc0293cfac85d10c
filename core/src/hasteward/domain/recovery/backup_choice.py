"""The backup that ``latest`` means: the newest, unless there is a reason against it."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from hasteward.domain.backups.history import own_backups
from hasteward.domain.errors import Refused, Unproven
from hasteward.domain.hosts.machine import differ_in_domain, is_of_machine, may_be_same_machine
from hasteward.domain.recovery.completeness import most_complete
from hasteward.domain.recovery.owner import SnapshotOwner
from hasteward.domain.recovery.request import Holdings, Recipient
from hasteward.domain.recovery.timeline import Timeline
from hasteward.domain.snapshots.descriptions import describe_origin, describe_snapshot
from hasteward.domain.snapshots.forks import ForkedBranch
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    newest_proven,
    on_branch,
)
from hasteward.domain.snapshots.relation import Relation, is_same_server, relate, starts_history
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.suggestion import Hint, Suggestion, with_flags


def incomplete_databases(snapshot: Snapshot, selected: Selection) -> list[str]:
    """Return the selected databases that are flagged as possibly incomplete in the snapshot.

    A backup flags a database if a restore or a migration was changing it during the dump. A rejected dump
    is incomplete whatever is selected.
    """
    if snapshot.is_rejected:
        return list(snapshot.incomplete)
    return [name for name in snapshot.incomplete if selected.holds(name)]


def choose_backup(
    candidates: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    target: Recipient,
    *,
    timeline: Timeline,
    holdings: Holdings,
    origins: Sequence[Mapping[str, str]] = (),
) -> SnapshotEntry | None:
    """Return the backup to take of the `candidates`, which are proven, match `wanted` and are newest first.

    `origins` are the identifiers of further servers whose backups the target may take as its own. Returns
    None if all are incomplete. Raises Refused if the choice may be of another cluster or branch, and Unproven
    if the cluster has only damaged backups.
    """
    usable = [entry for entry in candidates if not incomplete_databases(entry.snapshot, wanted[0].selected)]
    usable = [entry for entry in usable if not (entry.fork and entry.fork.given_up)] or usable
    best = most_complete(usable, wanted[0])
    newest = _of_target_cluster(_of_target_branch(best, wanted[0], target, timeline), wanted, target, origins)
    if newest is None:
        return None
    # An older backup may take its place, but never one of another branch.
    usable = on_branch(usable, newest.fork)
    if newest.damaged:
        newest = _last_undamaged(newest, on_branch(best, newest.fork), wanted)
    if wanted[0].misses(newest.snapshot) and not (target.owner and target.owner.is_own(newest.snapshot)):
        newest = _with_predecessors(newest, usable, wanted, timeline)
    if wanted[0].required:
        newest = holdings.last_with_required(_substitutes(newest, usable, wanted[0]))
    return newest


def _of_target_branch(
    backups: Sequence[SnapshotEntry], wanted: SnapshotFilter, target: Recipient, timeline: Timeline
) -> Sequence[SnapshotEntry]:
    """Return the backups without those of branches that compete with the branch of the target.

    Raises Refused if branches compete, and the target is on none of them or does not tell.
    """
    newest: dict[str, tuple[ForkedBranch, Snapshot]] = {}
    for entry in backups:
        if entry.fork and not entry.fork.given_up:
            newest.setdefault(entry.fork.id, (entry.fork, entry.snapshot))
    if len(newest) <= 1:
        return backups
    branches = [branch for branch, _ in newest.values()]
    live = timeline.live_state(target.live) if target.live else None
    if live and live.position:
        # The lines of another history only have the same names.
        branches = [
            branch
            for branch in branches
            if branch.position.history == live.position.history
            or relate(branch.state, live) is Relation.CONTINUES
        ]
        # A server that has gone back is still on its own branch.
        own = [
            branch
            for branch in branches
            if relate(branch.state, live).is_unbroken or starts_history(branch.state, live)
        ]
        on_same_lines = [branch for branch in branches if branch.position.has_lines_of(live.position)]
        own = [branch for branch in own if branch in on_same_lines] or own
        if len(own) == 1:
            return on_branch(backups, own[0])
        if on_same_lines:
            return backups  # It only has the server id of one branch, and gets the newest backup.
    elif live:
        # A server whose rows were all deleted has no position, but it may have run since its backup.
        own = [branch for branch in branches if relate(branch.state, live) is Relation.CONTINUES]
        if len(own) == 1:
            return on_branch(backups, own[0])
    if not target.refuses_forks:
        return backups
    raise _either_branch_error(list(newest.values()), backups, wanted, target.command)


def _either_branch_error(
    branches: Sequence[tuple[ForkedBranch, Snapshot]],
    backups: Sequence[SnapshotEntry],
    wanted: SnapshotFilter,
    command: str,
) -> Refused:
    """Return the refusal that offers the last backup of each branch, and the newest of all `backups`.

    If the last backup of a branch leaves out wanted data, the last one that does not is offered too.
    """
    newest = backups[0]
    named = [f"{branch.position.name} ({describe_snapshot(last)})" for branch, last in branches]
    commands = [
        Hint(f"for {branch.position.name}: ", with_flags(command, snapshot=last.short_id))
        for branch, last in branches
    ]
    if newest.fork is None:
        commands.append(
            Hint(
                "for the newest backup, which is of neither: ",
                with_flags(command, snapshot=newest.snapshot.short_id),
            )
        )
    offered = {newest.snapshot.id, *(last.id for _, last in branches)}
    for branch, last in branches:
        of_branch = (entry.snapshot for entry in on_branch(backups, branch) if not entry.damaged)
        fuller = next((backup for backup in of_branch if not wanted.misses(backup)), last)
        if wanted.misses(last) and fuller.id not in offered:
            purpose = f"for an older backup that selects what {last.short_id} leaves out: "
            commands.append(Hint(purpose, with_flags(command, snapshot=fuller.short_id)))
    return Refused(
        f"`latest` could be of either branch of the cluster: {' or '.join(named)}",
        hint="name a backup of the branch that you mean\n" + Hint.of_lines(commands),
        code="snapshot.forked",
    )


def _of_target_cluster(
    backups: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    target: Recipient,
    origins: Sequence[Mapping[str, str]],
) -> SnapshotEntry | None:
    """Return the newest backup that the target may take. Raise Refused if it may be another cluster's."""
    if target.owner:
        allowed = target.owner.newest_allowed(backups, wanted, origins)
        if allowed and _is_new_machine(target.owner, allowed.snapshot):
            _require_no_namesake(allowed.snapshot, backups, target.command)
        return allowed
    newest = newest_proven(backups, *wanted)
    if newest and target.refuses_namesakes:
        _require_no_namesake(newest.snapshot, backups, target.command)
    return newest


def _is_new_machine(owner: SnapshotOwner, backup: Snapshot) -> bool:
    """Return whether nothing but the name leads from the target's machine to the machine of the backup."""
    machines = (owner.identity.identifiers, backup.identifiers)
    is_origin = backup.identifiers == owner.origin
    return all(map(is_of_machine, machines)) and not (is_origin or may_be_same_machine(*machines))


def namesake_of(ours: Snapshot, backups: Sequence[SnapshotEntry]) -> Snapshot | None:
    """Return the last backup of another cluster with this name that is no predecessor of `ours`, or None.

    It is none if it was backed up during the same period, or if its machine is in another domain. `backups`
    are newest first.
    """
    own_ids = {entry.snapshot.id for entry in own_backups(backups, ours.tags.identity)}
    oldest_own = min(
        entry.position for entry in backups if entry.snapshot.tags.identity == ours.tags.identity
    )
    for entry in backups:
        is_beside = entry.position >= oldest_own or differ_in_domain(
            entry.snapshot.identifiers, ours.identifiers
        )
        if is_beside and entry.snapshot.id not in own_ids:
            return entry.snapshot
    return None


def _require_no_namesake(ours: Snapshot, backups: Sequence[SnapshotEntry], command: str) -> None:
    """Raise Refused if another cluster is backed up under the same name as `ours`."""
    if theirs := namesake_of(ours, backups):
        raise Refused(
            f"two clusters are backed up as {ours.cluster}: {describe_origin(ours)},"
            f" and {describe_origin(theirs)}",
            hint=Hint(
                "for the first: ",
                with_flags(command, snapshot=ours.short_id),
                "; for the second: ",
                with_flags(command, snapshot=theirs.short_id),
            ),
            code="snapshot.namesakes",
        )


def _last_undamaged(
    damaged: SnapshotEntry, backups: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]
) -> SnapshotEntry:
    """Return the newest undamaged backup of the same cluster. Raise Unproven if there is none."""
    own = own_backups(backups, damaged.snapshot.tags.identity)
    entry = newest_proven((entry for entry in own if not entry.damaged), *wanted)
    if entry is None:
        raise Unproven(
            f"a check has found snapshot {damaged.snapshot.short_id} to be damaged,"
            " and its cluster has no undamaged snapshot",
            hint=Hint(
                Suggestion("get backups"),
                "   (--snapshot ID takes any of them; a copy of the repository may have an undamaged one)",
            ),
            code="snapshot.damaged",
        )
    return entry


def _with_predecessors(
    partial: SnapshotEntry,
    backups: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    timeline: Timeline,
) -> SnapshotEntry:
    """Choose again, among the backups of the server of `partial` and of the servers that it continues.

    After a failover or a replacement, the first backup may be that of one database.
    """
    state = timeline.backup_state(partial.snapshot)
    saved = (*map(timeline.backup_data, backups), *timeline.ends)
    restored = (data.state.identifiers for data in saved if data.state.name in state.has)
    servers = [state.identifiers, *timeline.predecessors(state), *restored]
    family = [
        entry
        for entry in backups
        if not entry.damaged and any(is_same_server(entry.snapshot.identifiers, server) for server in servers)
    ]
    if len(servers) == 1:
        return partial
    return newest_proven(most_complete(family, wanted[0], as_one_cluster=True), *wanted) or partial


def _substitutes(
    newest: SnapshotEntry, backups: Sequence[SnapshotEntry], wanted: SnapshotFilter
) -> list[SnapshotEntry]:
    """Return `newest`, followed by the older backups of its cluster that could be used in its place.

    These are undamaged, and their selection leaves out no more of the wanted data than `newest` does.
    """
    older = own_backups(backups[backups.index(newest) :], newest.snapshot.tags.identity)[1:]
    may_miss = set(wanted.misses(newest.snapshot))
    usable = [
        entry for entry in older if not entry.damaged and set(wanted.misses(entry.snapshot)) <= may_miss
    ]
    return [newest, *usable]
