"""Ask `find_recovery_point` about a repository, and read the manifests that its answer depends on."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from functools import partial

from hasteward.domain.errors import InvalidInput, RunFailed, Unproven
from hasteward.domain.events import Event, Warned
from hasteward.domain.recovery.named import describe_wanted
from hasteward.domain.recovery.point import find_recovery_point
from hasteward.domain.recovery.request import Holdings, Recipient, RecoveryPoint, Wish
from hasteward.domain.snapshots.gaps import accepted_ids
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter, entries, newest_proven
from hasteward.domain.snapshots.log_chains import log_chains
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.tags import selection_tag
from hasteward.pipelines.snapshots.holders import last_with_required
from hasteward.pipelines.snapshots.manifests import read_manifest
from hasteward.ports.repository import Repository

_NOBODY = Recipient()


def list_backups(repository: Repository, wanted: SnapshotFilter) -> list[SnapshotEntry]:
    """Return the data snapshots that match `wanted`, newest first, with their verdicts."""
    return [entry for entry in entries(repository.snapshots()) if wanted.matches(entry.snapshot)]


#: by format, how to find the selection in the manifest of a backup that has no tag for it
SelectionReaders = Mapping[str, Callable[[Manifest], tuple[str, ...]]]


def holdings_of(snapshots: Sequence[Snapshot], now: datetime | None = None, logs_of: str = "") -> Holdings:
    """Return what a repository's raw listing has, with the saved logs of the cluster `logs_of` if given."""
    chains = log_chains(snapshots, logs_of) if logs_of else ()
    return Holdings(entries(snapshots, now), chains, accepted_ids(snapshots), now)


def find_point(
    repository: Repository,
    holdings: Holdings,
    wish: Wish,
    target: Recipient = _NOBODY,
    *,
    selections: SelectionReaders | None = None,
    tell: Callable[[Event], None] = lambda _: None,
) -> RecoveryPoint:
    """Return the recovery point, and raise, as `find_recovery_point` does.

    `selections` read from the manifest what an old backup holds, if no tag says so. `tell` receives the
    warnings about reading manifests; all others are in the result.
    """
    if wish.wanted[0].selection and not wish.is_named:
        completed = list(_fill_in_selections(repository, holdings.entries, wish.wanted, selections or {}))
        if newest_proven(completed, *wish.wanted):
            holdings = replace(holdings, entries=completed)
        elif old := newest_proven(holdings.entries, *wish.wanted):
            # Before selections were recorded only the name counted, and scripts may rely on that.
            what = describe_wanted(wish.wanted, with_selection=True)
            text = f"there is no backup of {what}; {old.snapshot.short_id} is used because of its name"
            tell(Warned("snapshot.other_selection", text))
    search = partial(last_with_required, repository, wanted=wish.wanted[0], warn=tell)
    return find_recovery_point(replace(holdings, last_with_required=search), wish, target)


def find_snapshot(
    repository: Repository,
    reference: str,
    *wanted: SnapshotFilter,
    selections: SelectionReaders | None = None,
    tell: Callable[[Event], None] = lambda _: None,
    now: datetime | None = None,
    holdings: Holdings | None = None,
) -> SnapshotEntry:
    """Return the snapshot that `reference` means for a command that only reads it; see `find_point`.

    `tell` receives all warnings. `holdings` are the repository's, if the caller already has them.
    """
    holdings = holdings or holdings_of(repository.snapshots(), now)
    point = find_point(repository, holdings, Wish(wanted, reference), selections=selections, tell=tell)
    for warning in point.all_warnings():
        tell(warning)
    return point.entry


def require_one_cluster(listed: Sequence[SnapshotEntry], wanted: SnapshotFilter) -> None:
    """Raise InvalidInput if ``latest`` could be a backup of several clusters."""
    matching = (entry.snapshot for entry in listed if entry.proven and wanted.matches(entry.snapshot))
    clusters = sorted({(snapshot.cluster, snapshot.tags.engine) for snapshot in matching})
    if len(clusters) > 1:
        raise InvalidInput(
            f"the repository holds backups of several clusters: {', '.join(name for name, _ in clusters)}",
            hint="name one with --cluster, and --namespace or --engine if needed; or give --snapshot ID",
            code="snapshot.ambiguous",
        )


def _fill_in_selections(
    repository: Repository,
    listed: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    selections: SelectionReaders,
) -> Iterator[SnapshotEntry]:
    """Yield the `listed` entries, adding to old backups the selection tag, which says what data they hold.

    Without the tag, `wanted` cannot tell whether a backup has the right data. It is derived from the
    manifest, which costs a read. So this stops at the first undamaged backup that still matches with its tag,
    and the rest are yielded unchanged.
    """
    is_searching = True
    for entry in listed:
        if is_searching and newest_proven([entry], *wanted):
            completed = with_selection(repository, entry, selections)
            is_searching = completed.damaged or not newest_proven([completed], *wanted)
            yield completed
        else:
            yield entry


def with_selection(
    repository: Repository, entry: SnapshotEntry, selections: SelectionReaders
) -> SnapshotEntry:
    """Return the entry with the selection tag, which says what data the backup holds.

    Old backups lack the tag, so the reader for their format in `selections` derives it from the manifest. The
    entry is returned unchanged if there is no such reader, or the manifest cannot be read.
    """
    snapshot = entry.snapshot
    read_selection = selections.get(snapshot.tags.format)
    if read_selection is None or snapshot.tags.selection or not entry.proven:
        return entry
    try:
        selection = selection_tag(read_selection(read_manifest(repository, entry)))
    except RunFailed, Unproven:
        return entry
    return replace(entry, snapshot=replace(snapshot, tags=replace(snapshot.tags, selection=selection)))
