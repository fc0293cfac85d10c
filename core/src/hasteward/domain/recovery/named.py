"""The snapshot that a user names by its id."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward.domain.errors import InvalidInput
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter, SnapshotType
from hasteward.domain.suggestion import Hint, Suggestion

_SHORTEST_ID = 4


def named_snapshot(
    listed: Sequence[SnapshotEntry], reference: str, wanted: Sequence[SnapshotFilter]
) -> SnapshotEntry:
    """Return the snapshot whose id begins with `reference`. Raise InvalidInput unless it is `wanted`."""
    entry = snapshot_by_id(listed, reference)
    snapshot = entry.snapshot
    if snapshot.tags.type == SnapshotType.BASE:
        raise InvalidInput(
            f"snapshot {snapshot.short_id} is a base backup, which is only the start of the saved logs",
            hint="give --at latest or another moment; or name a snapshot of the type backup",
            code="snapshot.other",
        )
    # The selection is ignored here, because the engine reports which part of it a snapshot lacks.
    filters = [replace(snapshot_filter, selection=()) for snapshot_filter in wanted]
    if not any(snapshot_filter.matches(_as_backup(snapshot)) for snapshot_filter in filters):
        raise InvalidInput(
            f"snapshot {snapshot.short_id} is a {noun_for(snapshot.tags.type)} of {snapshot.tags.engine}"
            f"/{snapshot.cluster} at {snapshot.path}, not of {describe_wanted(wanted)}",
            hint=Suggestion("get backups"),
            code="snapshot.other",
        )
    return entry


def describe_wanted(wanted: Sequence[SnapshotFilter], *, with_selection: bool = False) -> str:
    """Return the paths, or else the clusters, of the filters for a message."""
    names = (each.path or f"{each.namespace}/{each.cluster}".strip("/") or "any cluster" for each in wanted)
    text = " or ".join(dict.fromkeys(names))
    selection = wanted[0].selection
    return f"{text} with {', '.join(selection)}" if with_selection and selection else text


def noun_for(snapshot_type: str) -> str:
    """Return what messages call a snapshot of this type."""
    if snapshot_type == SnapshotType.DIVERGED:
        return "diverged snapshot"
    return snapshot_type or "backup"


def _as_backup(snapshot: Snapshot) -> Snapshot:
    """Return the snapshot with the type ``backup`` if it is recovered or imported.

    Such a snapshot that is named by its id can be used wherever a backup can.
    """
    if not (snapshot.is_recovered or snapshot.is_imported):
        return snapshot
    return replace(snapshot, tags=replace(snapshot.tags, type=SnapshotType.BACKUP))


def require_id(reference: str) -> None:
    """Raise InvalidInput unless `reference` can be the beginning of a snapshot's id."""
    if len(reference) < _SHORTEST_ID or not all(digit in "0123456789abcdef" for digit in reference):
        raise InvalidInput(
            f"{reference!r} is not a snapshot id",
            hint=Hint("copy an id from: ", Suggestion("get backups")),
            code="snapshot.invalid",
        )


def snapshot_by_id(listed: Sequence[SnapshotEntry], reference: str) -> SnapshotEntry:
    """Return the only snapshot whose id begins with `reference`, or raise InvalidInput."""
    require_id(reference)
    matching = [entry for entry in listed if entry.snapshot.id.startswith(reference)]
    if len(matching) != 1:
        subject = (
            f"{len(matching)} snapshots of hasteward have" if matching else "no snapshot of hasteward has"
        )
        raise InvalidInput(
            f"{subject} an id that begins with {reference}",
            hint=Suggestion("get backups"),
            code="snapshot.unknown",
        )
    return matching[0]
