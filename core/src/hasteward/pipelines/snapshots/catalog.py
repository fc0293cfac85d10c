"""Find the snapshot that an id or ``latest`` means."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple

from hasteward.domain.backups.history import own_backups
from hasteward.domain.errors import InvalidInput, Refused, RunFailed, Unproven
from hasteward.domain.events import Event, Warned
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    SnapshotType,
    entries,
    newest_proven,
    on_branch,
)
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.order import MAX_CLOCK_SKEW
from hasteward.domain.snapshots.selection import Selection
from hasteward.domain.snapshots.tags import selection_tag
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward.pipelines.snapshots.dropped_data import (
    OLDER_SNAPSHOT,
    describe_snapshot,
    fallback_backups,
    is_proven_match,
)
from hasteward.pipelines.snapshots.holders import describe_required, last_with_required
from hasteward.pipelines.snapshots.manifests import read_manifest
from hasteward.pipelines.snapshots.narrowed_selection import holds_databases, no_longer_saved
from hasteward.ports.repository import Repository

LATEST = "latest"
#: the newest backup that has passed a restore test
LATEST_VERIFIED = "latest-verified"
_SHORTEST_ID = 4


def list_backups(repository: Repository, wanted: SnapshotFilter) -> list[SnapshotEntry]:
    """Return the data snapshots that match `wanted`, newest first, with their verdicts."""
    return [entry for entry in entries(repository.snapshots()) if wanted.matches(entry.snapshot)]


#: selects the snapshot that ``latest`` means; the default is the newest proven one
LatestChooser = Callable[[Sequence[SnapshotEntry], Sequence[SnapshotFilter]], SnapshotEntry | None]


#: by format, how to find the selection in the manifest of a backup that has no tag for it
SelectionReaders = Mapping[str, Callable[[Manifest], tuple[str, ...]]]


def find_snapshot(
    repository: Repository,
    reference: str,
    *wanted: SnapshotFilter,
    chosen: LatestChooser | None = None,
    selections: SelectionReaders | None = None,
    tell: Callable[[Event], None] = lambda _: None,
    now: datetime | None = None,
    listed: Sequence[SnapshotEntry] | None = None,
) -> SnapshotEntry:
    """Return the snapshot that `reference` means: ``latest``, ``latest-verified`` or the start of an id.

    ``latest`` is the newest proven snapshot that matches a `wanted` filter and is not known to be damaged or
    incomplete. ``latest-verified`` must also have passed a restore test. If several filters match snapshots
    of the same job, the first filter wins; it also says which databases and rows are wanted.

    `chosen` replaces the rule that the newest candidate is taken. `selections` read from the manifest what an
    old backup holds, if no tag says so. `tell` receives warnings. `listed` are the repository's entries, if
    the caller already has them.

    Raises InvalidInput if there is no such snapshot, if the id is ambiguous, or if the snapshot does not
    match `wanted`. Raises Unproven if all candidates for ``latest`` are damaged.
    """
    candidates = entries(repository.snapshots(), now) if listed is None else listed
    what = " or ".join(dict.fromkeys(map(_describe_filter, wanted)))
    if reference not in {LATEST, LATEST_VERIFIED}:
        return _find_by_id(candidates, reference, wanted, what, tell)

    verified = reference == LATEST_VERIFIED
    hint = _hint_if_unverified(candidates, wanted) if verified else "hasteward get backups"
    candidates = [entry for entry in candidates if entry.verified or not verified]
    if wanted[0].selection:
        what += f" with {', '.join(wanted[0].selection)}"
        with_selections = list(_fill_in_selections(repository, candidates, wanted, selections or {}))
        if newest_proven(with_selections, *wanted):
            candidates = with_selections
        elif old := newest_proven(candidates, *wanted):
            # Before selections were recorded only the name counted, and scripts may rely on that.
            text = f"there is no backup of {what}; {old.snapshot.short_id} is used because of its name"
            tell(Warned("snapshot.other_selection", text))

    unflagged = [
        entry for entry in candidates if not incomplete_databases(entry.snapshot, wanted[0].selected)
    ]
    unflagged = _without_given_up_branches(unflagged, wanted)
    best = _most_complete(unflagged, wanted)
    entry = chosen(best, wanted) if chosen else newest_proven(best, *wanted)
    if entry is None:
        if flagged := newest_proven(candidates, *wanted):
            raise _only_incomplete_error(flagged.snapshot)
        raise InvalidInput(
            f"the repository holds no {'verified' if verified else 'proven'} {_noun(wanted[0].type)}"
            f" of {what}",
            hint=hint,
            code="snapshot.none",
        )
    # An older backup may take its place below, but never one of another branch.
    unflagged = on_branch(unflagged, entry.fork)
    if entry.damaged:
        entry = _fall_back_to_undamaged(entry, on_branch(best, entry.fork), wanted, tell)
    # A database or table that was asked for by name may have been dropped before the newest backup.
    if wanted[0].required:
        entry = _fall_back_to_holder(
            repository, fallback_backups(entry, unflagged, wanted), wanted[0], tell, now
        )

    _warn_if_partial(entry.snapshot, unflagged, wanted, tell, now)
    matching = [other for other in candidates if is_proven_match(other, wanted)]
    for warning in _warnings_about_latest(entry, matching, wanted[0].selected, now):
        tell(warning)
    return entry


def _fall_back_to_holder(
    repository: Repository,
    history: Sequence[SnapshotEntry],
    wanted: SnapshotFilter,
    warn: Callable[[Event], None],
    now: datetime | None,
) -> SnapshotEntry:
    """Return the last backup in `history` with the required data, and warn if that is not the newest."""
    newest = history[0].snapshot
    entry = last_with_required(repository, history, wanted, warn)
    if entry.snapshot.id != newest.id:
        text = f"the newest backup, {newest.short_id}, lacks {describe_required(wanted)}"
        text += f", so an older one is used: {describe_snapshot(entry.snapshot, now)}"
        warn(Warned(OLDER_SNAPSHOT, text))
    return entry


def _without_given_up_branches(
    listed: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]
) -> list[SnapshotEntry]:
    """Return the backups without those of branches that were given up, unless nothing else is wanted."""
    others = [entry for entry in listed if not (entry.fork and entry.fork.given_up)]
    return others if newest_proven(others, *wanted) else list(listed)


def _hint_if_unverified(listed: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]) -> str:
    """Return what to do if no backup is verified. A test cannot help if the engine does not compare."""
    loading = (entry for entry in listed if entry.verdict and entry.verdict.result is VerdictResult.LOADS)
    if newest := newest_proven(loading, *wanted):
        short_id = newest.snapshot.short_id
        return f"the engine cannot compare; for the newest backup that loads, give --snapshot {short_id}"
    return "hasteward verify"


def _describe_filter(wanted: SnapshotFilter) -> str:
    """Return the filter's path, or else its cluster, for a message."""
    return wanted.path or f"{wanted.namespace}/{wanted.cluster}".strip("/") or "any cluster"


def _find_by_id(
    listed: Sequence[SnapshotEntry],
    reference: str,
    wanted: Sequence[SnapshotFilter],
    what: str,
    warn: Callable[[Event], None],
) -> SnapshotEntry:
    """Return the snapshot whose id begins with `reference`, and warn if it is damaged or incomplete.

    Raises InvalidInput if the snapshot matches none of the `wanted` filters, which `what` describes.
    """
    entry = snapshot_by_id(listed, reference)
    snapshot = entry.snapshot
    # The selection is ignored here, because the engine reports which part of it a snapshot lacks.
    filters = [replace(snapshot_filter, selection=()) for snapshot_filter in wanted]
    if not any(snapshot_filter.matches(_as_backup(snapshot)) for snapshot_filter in filters):
        raise InvalidInput(
            f"snapshot {snapshot.short_id} is a {_noun(snapshot.tags.type)}"
            f" of {snapshot.tags.engine}/{snapshot.cluster} at {snapshot.path}, not of {what}",
            hint="hasteward get backups",
            code="snapshot.other",
        )
    if entry.damaged:
        warn(Warned("snapshot.damaged", f"a check has found snapshot {snapshot.short_id} to be damaged"))
    if flagged := incomplete_databases(snapshot, wanted[0].selected):
        warn(Warned("snapshot.incomplete", describe_incomplete(snapshot.id, flagged)))
    return entry


def _as_backup(snapshot: Snapshot) -> Snapshot:
    """Return the snapshot with the type ``backup`` if it is a recovered snapshot.

    A recovered snapshot that is named by its id can be used wherever a backup can.
    """
    if not snapshot.is_recovered:
        return snapshot
    return replace(snapshot, tags=replace(snapshot.tags, type=SnapshotType.BACKUP))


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


def incomplete_databases(snapshot: Snapshot, selected: Selection) -> list[str]:
    """Return the selected databases that are flagged as possibly incomplete in the snapshot.

    A backup flags a database if a restore or a migration was changing it during the dump.
    """
    return [name for name in snapshot.incomplete if selected.holds(name)]


def _only_incomplete_error(snapshot: Snapshot) -> Refused:
    """Return the error for the case that ``latest`` could only mean a backup that may be incomplete."""
    return Refused(
        f"{describe_incomplete(snapshot.id, snapshot.incomplete)}, and there is no better backup",
        hint=f"--snapshot {snapshot.short_id} takes it as it is; --database selects other databases",
        code="snapshot.incomplete",
    )


def _warnings_about_latest(
    taken: SnapshotEntry, matching: Sequence[SnapshotEntry], selected: Selection, now: datetime | None
) -> Iterator[Warned]:
    """Yield the reasons why `taken` may not be the snapshot that the user expects of ``latest``.

    It may depend on damaged data, another branch may have backups too, a newer backup may have been skipped
    as incomplete, or a wrong clock may have confused the order of the `matching` backups.
    """
    snapshot = taken.snapshot
    if taken.suspect:
        text = f"snapshot {snapshot.short_id} is newer than damage that a check has found"
        yield Warned("repository.damaged", f"{text}, and may need the damaged data too")
    if taken.fork and not taken.fork.given_up:
        for gap in taken.fork.gaps:
            text = f"{gap.text}; {snapshot.short_id} is of the first"
            yield Warned("snapshot.forked", f"{text} (--snapshot {gap.last_without[:8]} selects the second)")
    newer = (entry.snapshot for entry in matching if entry.position >= taken.position)
    flagged = next((other for other in newer if incomplete_databases(other, selected)), None)
    if flagged:
        text = describe_incomplete(flagged.id, incomplete_databases(flagged, selected))
        text += f"; so an older one is used: {describe_snapshot(snapshot, now)}"
        if len(selected.databases) != 1:
            text += (
                ". ALL databases are that old in that snapshot; for newer data of the others,"
                f" ({describe_snapshot(flagged)}),"
                " name them with --database"
            )
        yield Warned(OLDER_SNAPSHOT, text)
    last = max(matching, key=lambda entry: entry.snapshot.time)
    # `followers` are backups that were made after this one, but have an earlier date.
    if last.followers or (now and last.snapshot.time > now + MAX_CLOCK_SKEW):
        text = f"a clock was or is wrong: snapshot {describe_snapshot(last.snapshot)} is dated"
        is_in_future = now is not None and last.snapshot.time > now
        text += " in the future" if is_in_future else " after a backup that followed it"
        if last.snapshot.id != snapshot.id:
            text += (
                f"; {describe_snapshot(snapshot)} is used (--snapshot"
                f" {last.snapshot.short_id} selects the other)"
            )
        yield Warned("snapshot.clock", text)


class _Completeness(NamedTuple):
    """How much of the wanted data a backup's selection covers. The greater value is the better backup."""

    has_everything: bool = False
    has_named_databases: bool = False


def _most_complete(listed: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]) -> list[SnapshotEntry]:
    """Return the backups that cover as much of the wanted data as the best backup of their cluster does.

    ``latest`` chooses among these, so that a newer partial backup does not hide a full one. Best is a backup
    with all wanted data, except for data that the cluster has stopped backing up. Next is a backup with the
    databases that were asked for by name. Clusters that share a name are ranked separately.
    """
    usable: dict[str, list[SnapshotEntry]] = defaultdict(list)
    for entry in listed:
        if not entry.damaged and is_proven_match(entry, wanted):
            usable[entry.snapshot.tags.identity].append(entry)
    given_up = {identity: no_longer_saved(backups, wanted[0]) for identity, backups in usable.items()}

    def rank(entry: SnapshotEntry) -> _Completeness:
        snapshot = entry.snapshot
        missing = set(wanted[0].misses(snapshot)) - given_up.get(snapshot.tags.identity, set())
        return _Completeness(
            has_everything=not missing, has_named_databases=holds_databases(snapshot, wanted[0])
        )

    best = {identity: max(map(rank, backups)) for identity, backups in usable.items()}
    return [
        entry for entry in listed if rank(entry) >= best.get(entry.snapshot.tags.identity, _Completeness())
    ]


def _warn_if_partial(
    taken: Snapshot,
    listed: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    warn: Callable[[Event], None],
    now: datetime | None,
) -> None:
    """Warn if the newest backup of the cluster leaves out something that is wanted.

    `taken` is the backup that ``latest`` has chosen. The warning says that this is an older one, or else
    names the last backup that leaves out nothing.
    """
    own = [entry for entry in listed if entry.snapshot.tags.identity == taken.tags.identity]
    last = newest_proven(own, *wanted)
    newest = last.snapshot if last else taken
    if missing := wanted[0].misses(newest):
        text = f"the newest backup, {newest.short_id}, leaves out {', '.join(missing)}"
        complete = (entry for entry in own if not entry.damaged and not wanted[0].misses(entry.snapshot))
        if newest.id != taken.id:
            text += f", so an older one is used: {describe_snapshot(taken, now)}"
        elif older := newest_proven(complete, *wanted):
            text += (
                f"; for the last one that does not, give --snapshot {describe_snapshot(older.snapshot, now)}"
            )
        warn(Warned("snapshot.partial", text))


def describe_incomplete(snapshot_id: str, databases: Sequence[str]) -> str:
    """Return the message that these databases may be incomplete in a snapshot."""
    return (
        f"database {', '.join(databases)} may be incomplete in snapshot {snapshot_id[:8]}, because a restore"
        " or a migration was changing it"
    )


def _noun(snapshot_type: str) -> str:
    """Return what messages call a snapshot of this type."""
    if snapshot_type == SnapshotType.DIVERGED:
        return "diverged snapshot"
    return snapshot_type or "backup"


def _fall_back_to_undamaged(
    damaged: SnapshotEntry,
    listed: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    warn: Callable[[Event], None],
) -> SnapshotEntry:
    """Return the newest undamaged snapshot of the same cluster as `damaged`, with a warning.

    Raises Unproven if the cluster has none.
    """
    newest = damaged.snapshot
    matching = [entry for entry in listed if is_proven_match(entry, wanted)]
    own = own_backups(matching, newest.tags.identity)
    entry = newest_proven((entry for entry in own if not entry.damaged), *wanted)
    if entry is None:
        raise Unproven(
            f"a check has found snapshot {newest.short_id} to be damaged,"
            " and its cluster has no undamaged snapshot",
            hint="hasteward get backups   (--snapshot ID takes any of them;"
            " a copy of the repository may have an undamaged one)",
            code="snapshot.damaged",
        )
    taken = entry.snapshot
    text = f"a check has found snapshot {newest.short_id} to be damaged, so an older one is used"
    warn(Warned("snapshot.damaged", f"{text}: {describe_snapshot(taken)}"))
    return entry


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
        if is_searching and is_proven_match(entry, wanted):
            completed = with_selection(repository, entry, selections)
            is_searching = completed.damaged or not is_proven_match(completed, wanted)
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
    except (RunFailed, Unproven):
        return entry
    return replace(entry, snapshot=replace(snapshot, tags=replace(snapshot.tags, selection=selection)))


def snapshot_by_id(listed: Sequence[SnapshotEntry], reference: str) -> SnapshotEntry:
    """Return the only snapshot whose id begins with `reference`, or raise InvalidInput."""
    if len(reference) < _SHORTEST_ID or not all(digit in "0123456789abcdef" for digit in reference):
        raise InvalidInput(
            f"{reference!r} is not a snapshot id",
            hint="copy an id from: hasteward get backups",
            code="snapshot.invalid",
        )
    matching = [entry for entry in listed if entry.snapshot.id.startswith(reference)]
    if len(matching) != 1:
        count = f"{len(matching)} snapshots" if matching else "no snapshot"
        verb = "have" if matching else "has"
        raise InvalidInput(
            f"{count} of hasteward {verb} an id that begins with {reference}",
            hint="hasteward get backups",
            code="snapshot.unknown",
        )
    return matching[0]
