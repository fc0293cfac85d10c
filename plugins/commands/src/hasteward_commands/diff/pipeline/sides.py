"""Choose the snapshots of a comparison, and decide which is the source of the missing rows."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from hasteward.domain.errors import InvalidInput
from hasteward.domain.events import Warned
from hasteward.domain.recovery.named import snapshot_by_id
from hasteward.domain.recovery.owner import SnapshotOwner
from hasteward.domain.recovery.request import LATEST, LATEST_VERIFIED, Recipient
from hasteward.domain.snapshots.identity import Identity, IdentityMatch, match_identity
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotType, entries
from hasteward.pipelines.snapshots.dump_choice import choose_dump, member_of
from hasteward.pipelines.snapshots.manifests import require_proven
from hasteward.pipelines.snapshots.ownership import if_identifying
from hasteward.ports.lineage import Lineage
from hasteward_commands.diff.pipeline.parameters import SIDES, CompareParameters, require_two_sides
from hasteward_pitr.recover.history import ClusterHistory


@dataclass(frozen=True, slots=True)
class SnapshotReference:
    """An id or ``latest``, among the backups or among the diverged snapshots of member `instance`."""

    name: str
    instance: int | None = None

    @property
    def is_latest(self) -> bool:
        """Whether hasteward chooses the snapshot, and not the user."""
        return self.name in {LATEST, LATEST_VERIFIED}


def references_of(history: ClusterHistory, asked: CompareParameters) -> list[SnapshotReference]:
    """Return a reference for each stored snapshot that the user asks to compare.

    ``-i N`` adds that member's latest diverged snapshot, unless a typed id is already of that member. The
    default is the latest backup. A moment (``--at``) gets no reference, because it is not stored yet.
    """
    references = [SnapshotReference(name) for name in asked.snapshots]
    listed = entries(history.repository.snapshots()) if references else []
    for index, reference in enumerate(references):
        if not reference.is_latest:
            snapshot = snapshot_by_id(listed, reference.name).snapshot
            references[index] = SnapshotReference(reference.name, member_of(snapshot))
    members = {reference.instance for reference in references}
    if asked.instance is not None and asked.instance not in members:
        references.insert(0, SnapshotReference(LATEST, asked.instance))
    if not references and not asked.moment:
        references.append(SnapshotReference(LATEST))
    require_two_sides(len(references))
    return references


def live_owner(
    history: ClusterHistory, live: Identity | None, command: str, lineage: Lineage
) -> SnapshotOwner | None:
    """Return the `live` cluster as the owner, so that ``latest`` means its own backup and not a namesake's.

    Returns None if the engine cannot identify it. `lineage` knows the cluster that its data was restored
    from, whose backups count too. `command` is the user's command, for hints.
    """
    identity = if_identifying(live)
    if identity is None:
        return None
    origin = lineage.origin(identity.identifiers)
    return SnapshotOwner(history.cluster, identity, force=False, command=command, origin=origin)


def choose_side(
    history: ClusterHistory,
    reference: SnapshotReference,
    asked: CompareParameters,
    *,
    owner: SnapshotOwner | None,
    live: Identity | None,
    command: str,
) -> SnapshotEntry:
    """Return the proven dump or capture that `reference` means, as one side of a comparison.

    ``latest`` must not mean a backup of another cluster with the same name, whose rows would all seem to be
    missing. So `owner`, the identified live cluster, chooses; if it is None, the name must be unambiguous.
    After a fork it is of the `live` server's branch. `command` is the user's command, for hints.
    """
    context = history.context
    target = Recipient(live, owner, command, refuses_forks=True, refuses_namesakes=owner is None)
    entry = choose_dump(
        history.engine,
        history.repository,
        reference.name,
        history.engine.layout(context.options),
        cluster=history.cluster,
        instance=reference.instance,
        selected=asked.selection,
        target=target,
        tell=context.reporter.emit,
        now=context.clock.now(),
        databases=asked.databases,
        needs_last_commits=True,
    )
    require_proven(entry)
    return entry


def source_first(history: ClusterHistory, sides: Sequence[SnapshotEntry]) -> list[SnapshotEntry]:
    """Order two snapshots so that the source of the missing rows comes first.

    The source is a diverged snapshot if there is one, and otherwise the older snapshot.
    """
    if len(sides) < SIDES:
        return list(sides)
    first, second = sides[0].snapshot, sides[1].snapshot
    if first.id == second.id:
        raise InvalidInput(
            f"snapshot {first.short_id} would be compared with itself",
            hint="name it once to compare it with the live data",
            code="setting.conflict",
        )
    if match_identity(first.identifiers, second.identifiers) is IdentityMatch.OTHER:
        text = f"snapshots {first.short_id} and {second.short_id} are of different clusters with one name"
        history.context.reporter.emit(Warned("snapshot.other_cluster", text))
    if is_branch(first) or is_branch(second):
        return sorted(sides, key=lambda entry: not is_branch(entry.snapshot))
    return sorted(sides, key=_chronological_key)


def is_branch(snapshot: Snapshot) -> bool:
    """Return whether the snapshot has the data of a diverged member."""
    return snapshot.tags.type == SnapshotType.DIVERGED


def _chronological_key(entry: SnapshotEntry) -> tuple[object, ...]:
    """Return a sort key that puts the snapshot with the older data first.

    Positions have whole seconds, so the time of creation breaks ties. That does not apply to a recovered
    or imported snapshot, whose time of creation says nothing about its data.
    """
    snapshot = entry.snapshot
    made = None if snapshot.is_recovered or snapshot.is_imported else snapshot.made
    return entry.position, made or snapshot.time
