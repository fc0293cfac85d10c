"""Find the snapshot that an id or ``latest`` means."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from hasteward.domain.errors import InvalidInput, Refused, RunFailed, Unproven
from hasteward.domain.events import Event, Warned
from hasteward.domain.history import own_backups
from hasteward.domain.manifest import Manifest
from hasteward.domain.order import SKEW
from hasteward.domain.selection import Selection
from hasteward.domain.snapshot import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    SnapshotType,
    entries,
    newest_proven,
)
from hasteward.domain.tags import selection_tag
from hasteward.pipelines.dropped import OLDER, dated, history_of, with_required
from hasteward.pipelines.manifests import read_manifest
from hasteward.pipelines.narrowed import holds_databases, no_longer_saved
from hasteward.ports.repository import Repository

LATEST = "latest"
#: the newest one that a drill has verified
LATEST_VERIFIED = "latest-verified"
_SHORTEST_ID = 4


def backups(repository: Repository, wanted: SnapshotFilter) -> list[SnapshotEntry]:
    """The data snapshots that match `wanted`, newest first, with their verdicts."""
    return [entry for entry in entries(repository.snapshots()) if wanted.matches(entry.snapshot)]


#: selects the snapshot that ``latest`` means; the default is the newest proven one
Choose = Callable[[Sequence[SnapshotEntry], Sequence[SnapshotFilter]], SnapshotEntry | None]


#: by format, how to find the selection in the manifest of a backup that has no tag for it
Selections = Mapping[str, Callable[[Manifest], tuple[str, ...]]]


def find(
    repository: Repository,
    reference: str,
    *wanted: SnapshotFilter,
    chosen: Choose | None = None,
    selections: Selections | None = None,
    tell: Callable[[Event], None] = lambda _: None,
    now: datetime | None = None,
    listed: Sequence[SnapshotEntry] | None = None,
) -> SnapshotEntry:
    """The snapshot that `reference` means: ``latest`` (the newest proven one that matches and is not known to
    be damaged or incomplete), ``latest-verified`` (the newest of those that is verified) or the beginning of
    an id.

    If several of `wanted` match snapshots of the same job, the first one is preferred. `tell` receives
    warnings. Raises InvalidInput if there is no such snapshot, if the id is ambiguous, or if the
    snapshot does not match `wanted`; Unproven if all that ``latest`` could mean are damaged. `listed` are the
    repository's entries, if the caller has them.
    """
    found = entries(repository.snapshots(), now) if listed is None else listed
    names = (one.path or f"{one.namespace}/{one.cluster}".strip("/") or "any cluster" for one in wanted)
    what = " or ".join(dict.fromkeys(names))
    if reference not in {LATEST, LATEST_VERIFIED}:
        return _by_id(found, reference, wanted, what, tell)
    verified = reference == LATEST_VERIFIED
    found = [one for one in found if one.verified or not verified]
    if wanted[0].selection:
        what += f" with {', '.join(wanted[0].selection)}"
        known = list(_holding(repository, found, wanted, selections or {}))
        if newest_proven(known, *wanted):
            found = known
        elif old := newest_proven(found, *wanted):
            # before selections were recorded only the name counted, and scripts may rely on that
            text = f"there is no backup of {what}; {old.snapshot.short_id} is used because of its name"
            tell(Warned("snapshot.other_selection", text))
    whole = [entry for entry in found if not flagged_in(entry.snapshot, wanted[0].selected)]
    best = _most_complete(whole, wanted)
    entry = chosen(best, wanted) if chosen else newest_proven(best, *wanted)
    if entry is None:
        if flagged := newest_proven(found, *wanted):
            raise _only_incomplete(flagged.snapshot)
        raise InvalidInput(
            f"the repository holds no {'verified' if verified else 'proven'} {_noun(wanted[0].type)}"
            f" of {what}",
            hint="hasteward verify" if verified else "hasteward get backups",
            code="snapshot.none",
        )
    entry = _instead_of(entry, best, wanted, tell) if entry.damaged else entry
    if wanted[0].required:
        entry = with_required(repository, history_of(entry, whole, wanted), wanted[0], now, tell)
    _tell_partial(entry.snapshot, whole, wanted, tell, now)
    matching = [other for other in found if newest_proven([other], *wanted)]
    for warning in _doubts(entry, matching, wanted[0].selected, now):
        tell(warning)
    return entry


def _by_id(
    found: Sequence[SnapshotEntry],
    reference: str,
    wanted: Sequence[SnapshotFilter],
    what: str,
    tell: Callable[[Event], None],
) -> SnapshotEntry:
    entry = called(found, reference)
    have = entry.snapshot
    # the engine says what a snapshot lacks of a selection
    if not any(replace(one, selection=()).matches(_as_backup(have)) for one in wanted):
        raise InvalidInput(
            f"snapshot {have.short_id} is a {_noun(have.tags.type)} of {have.tags.engine}/{have.cluster}"
            f" at {have.path}, not of {what}",
            hint="hasteward get backups",
            code="snapshot.other",
        )
    if entry.damaged:
        tell(Warned("snapshot.damaged", f"a check has found snapshot {have.short_id} to be damaged"))
    if flagged := flagged_in(have, wanted[0].selected):
        tell(Warned("snapshot.incomplete", incomplete_in(have.id, flagged)))
    return entry


def _as_backup(snapshot: Snapshot) -> Snapshot:
    """By its id, a recovered snapshot serves wherever a backup does."""
    if not snapshot.is_recovered:
        return snapshot
    return replace(snapshot, tags=replace(snapshot.tags, type=SnapshotType.BACKUP))


def require_one_cluster(found: Sequence[SnapshotEntry], wanted: SnapshotFilter) -> None:
    """Raise InvalidInput if ``latest`` could be a backup of several clusters."""
    matching = (entry.snapshot for entry in found if entry.proven and wanted.matches(entry.snapshot))
    clusters = sorted({(snapshot.cluster, snapshot.tags.engine) for snapshot in matching})
    if len(clusters) > 1:
        raise InvalidInput(
            f"the repository holds backups of several clusters: {', '.join(name for name, _ in clusters)}",
            hint="name one with --cluster, and --namespace or --engine if needed; or give --snapshot ID",
            code="snapshot.ambiguous",
        )


def flagged_in(snapshot: Snapshot, selected: Selection) -> list[str]:
    """The selected databases that may be incomplete in it."""
    return [name for name in snapshot.incomplete if selected.holds(name)]


def _only_incomplete(snapshot: Snapshot) -> Refused:
    return Refused(
        f"{incomplete_in(snapshot.id, snapshot.incomplete)}, and there is no better backup",
        hint=f"--snapshot {snapshot.short_id} takes it as it is; --database selects other databases",
        code="snapshot.incomplete",
    )


def _doubts(
    taken: SnapshotEntry, matching: Sequence[SnapshotEntry], selected: Selection, now: datetime | None
) -> Iterator[Warned]:
    """Why `taken` may not be what the user expects of ``latest``."""
    snapshot = taken.snapshot
    if taken.suspect:
        text = f"snapshot {snapshot.short_id} is newer than damage that a check has found"
        yield Warned("repository.damaged", f"{text}, and may need the damaged data too")
    newer = (entry.snapshot for entry in matching if entry.position >= taken.position)
    if flagged := next((other for other in newer if flagged_in(other, selected)), None):
        text = incomplete_in(flagged.id, flagged_in(flagged, selected))
        text += f"; so an older one is used: {dated(snapshot, now)}"
        if len(selected.databases) != 1:
            text += (
                f". ALL databases are that old in it; for the newer data of the others ({dated(flagged)}),"
                " name them with --database"
            )
        yield Warned(OLDER, text)
    last = max(matching, key=lambda entry: entry.snapshot.time)
    if last.followers or (now and last.snapshot.time > now + SKEW):
        text = f"a clock was or is wrong: snapshot {dated(last.snapshot)} is dated"
        text += (
            " after a backup that followed it"
            if now is None or last.snapshot.time <= now
            else " in the future"
        )
        if last.snapshot.id != snapshot.id:
            text += f"; {dated(snapshot)} is used (--snapshot {last.snapshot.short_id} selects the other)"
        yield Warned("snapshot.clock", text)


def _most_complete(found: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]) -> list[SnapshotEntry]:
    """Of each cluster, the backups that hold all that is wanted and still backed up; else those with the
    wanted databases; else all. A better backup of a namesake does not count.
    """
    usable: dict[str, list[SnapshotEntry]] = defaultdict(list)
    for entry in found:
        if not entry.damaged and newest_proven([entry], *wanted):
            usable[entry.snapshot.tags.identity].append(entry)
    given_up = {identity: no_longer_saved(backups, wanted[0]) for identity, backups in usable.items()}

    def rank(entry: SnapshotEntry) -> tuple[bool, bool]:
        snapshot = entry.snapshot
        missing = set(wanted[0].misses(snapshot)) - given_up.get(snapshot.tags.identity, set())
        return not missing, holds_databases(snapshot, wanted[0])

    best = {identity: max(map(rank, backups)) for identity, backups in usable.items()}
    return [entry for entry in found if rank(entry) >= best.get(entry.snapshot.tags.identity, (False, False))]


def _tell_partial(
    taken: Snapshot,
    found: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    tell: Callable[[Event], None],
    now: datetime | None,
) -> None:
    """Warn if the newest backup of the cluster leaves out something that is wanted."""
    own = [entry for entry in found if entry.snapshot.tags.identity == taken.tags.identity]
    last = newest_proven(own, *wanted)
    newest = last.snapshot if last else taken
    if missing := wanted[0].misses(newest):
        text = f"the newest backup, {newest.short_id}, leaves out {', '.join(missing)}"
        complete = (entry for entry in own if not entry.damaged and not wanted[0].misses(entry.snapshot))
        if newest.id != taken.id:
            text += f", so an older one is used: {dated(taken, now)}"
        elif older := newest_proven(complete, *wanted):
            text += f"; for the last one that does not, give --snapshot {dated(older.snapshot, now)}"
        tell(Warned("snapshot.partial", text))


def incomplete_in(snapshot_id: str, databases: Sequence[str]) -> str:
    """Says that these databases are flagged in a snapshot."""
    return (
        f"database {', '.join(databases)} may be incomplete in snapshot {snapshot_id[:8]}, because a restore"
        " or a migration was changing it"
    )


def _noun(kind: str) -> str:
    return "diverged snapshot" if kind == SnapshotType.DIVERGED else kind or "backup"


def _instead_of(
    damaged: SnapshotEntry,
    found: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    tell: Callable[[Event], None],
) -> SnapshotEntry:
    """The newest sound snapshot of the cluster that `damaged` is of."""
    newest = damaged.snapshot
    own = own_backups([entry for entry in found if newest_proven([entry], *wanted)], newest.tags.identity)
    entry = newest_proven((entry for entry in own if not entry.damaged), *wanted)
    if entry is None:
        raise Unproven(
            f"a check has found snapshot {newest.short_id} to be damaged, and its cluster has no sound one",
            hint="hasteward get backups   (--snapshot ID takes any of them; a copy may have a sound one)",
            code="snapshot.damaged",
        )
    taken = entry.snapshot
    text = f"a check has found snapshot {newest.short_id} to be damaged, so an older one is used"
    tell(Warned("snapshot.damaged", f"{text}: {dated(taken)}"))
    return entry


def _holding(
    repository: Repository,
    found: Sequence[SnapshotEntry],
    wanted: Sequence[SnapshotFilter],
    selections: Selections,
) -> Iterator[SnapshotEntry]:
    """`found`, with their selections down to the first one that can be used, because each takes a read."""
    searching = True
    for entry in found:
        if searching and newest_proven([entry], *wanted):
            known = with_selection(repository, entry, selections)
            searching = known.damaged or not newest_proven([known], *wanted)
            yield known
        else:
            yield entry


def with_selection(repository: Repository, entry: SnapshotEntry, selections: Selections) -> SnapshotEntry:
    """The entry with its selection, also if it is older than that tag, unless its manifest is damaged."""
    snapshot = entry.snapshot
    read = selections.get(snapshot.tags.format)
    if read is None or snapshot.tags.selection or not entry.proven:
        return entry
    try:
        selection = selection_tag(read(read_manifest(repository, entry)))
    except (RunFailed, Unproven):
        return entry
    return replace(entry, snapshot=replace(snapshot, tags=replace(snapshot.tags, selection=selection)))


def called(found: Sequence[SnapshotEntry], reference: str) -> SnapshotEntry:
    """The snapshot whose id begins with `reference`. Raises InvalidInput if there is not exactly one."""
    if len(reference) < _SHORTEST_ID or not all(c in "0123456789abcdef" for c in reference):
        raise InvalidInput(f"{reference!r} is not a snapshot id", code="snapshot.invalid")
    matching = [entry for entry in found if entry.snapshot.id.startswith(reference)]
    if len(matching) != 1:
        count, verb = (f"{len(matching)} snapshots", "have") if matching else ("no snapshot", "has")
        raise InvalidInput(
            f"{count} of hasteward {verb} an id that begins with {reference}",
            hint="hasteward get backups",
            code="snapshot.unknown",
        )
    return matching[0]
