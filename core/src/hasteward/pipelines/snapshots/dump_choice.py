"""Choose among a cluster's dumps, or among the dumps and the captured files of one member."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from datetime import datetime
from typing import Any

from hasteward.domain.capability import Capability, DumpLayout
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.domain.events import Event
from hasteward.domain.recovery.request import Holdings, Recipient, RecoveryPoint, Wish
from hasteward.domain.snapshots.listing import (
    Snapshot,
    SnapshotEntry,
    SnapshotFilter,
    SnapshotType,
    data_path,
)
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.suggestion import Suggestion
from hasteward.pipelines.snapshots.catalog import find_point, holdings_of
from hasteward.plugins import Engine
from hasteward.ports.repository import Repository

#: the `reason` tag of a dump that was made from a capture
EXTRACT_REASON = "extract"
_NOBODY = Recipient()


def dump_filter(
    layout: DumpLayout, cluster: ClusterRef, instance: int | None, selected: Selection = WHOLE
) -> SnapshotFilter:
    """Return the filter for the cluster's backups, or for the diverged dumps of member `instance`.

    A diverged dump is what a repair has saved of a member before overwriting it. `selected` are the databases
    and rows that ``latest`` should hold.
    """
    kind = SnapshotType.BACKUP if instance is None else SnapshotType.DIVERGED
    return SnapshotFilter(
        engine=cluster.engine,
        namespace=cluster.namespace,
        cluster=cluster.name,
        type=kind,
        path=data_path(cluster, layout.file, instance),
        selection=layout.selection,
        excluded=layout.excluded,
        selected=selected,
    )


def dump_and_capture_filters(
    engine: Engine, layout: DumpLayout, cluster: ClusterRef, instance: int | None, selected: Selection = WHOLE
) -> tuple[SnapshotFilter, ...]:
    """Return the filters for the data of the cluster or of member `instance`, in order of preference.

    Usually there is one, for dumps. A member has three if the engine can turn its captured files into a dump:
    a dump that was already made from the files, the files themselves, and last the dump of the running
    member, which may lack its last commits.
    """
    dumped = dump_filter(layout, cluster, instance, selected)
    can_extract = engine.supports(Capability.EXTRACT)
    if instance is None or engine.info.capture is None or not can_extract:
        return (dumped,)
    extracted = replace(dumped, reason=EXTRACT_REASON)
    captured = dump_filter(engine.info.capture, cluster, instance)
    return extracted, captured, dumped


def choose_point(
    engine: Engine,
    repository: Repository,
    reference: str,
    layout: DumpLayout,
    *,
    cluster: ClusterRef,
    instance: int | None,
    selected: Selection = WHOLE,
    target: Recipient = _NOBODY,
    tell: Callable[[Event], None] = lambda _: None,
    now: datetime | None = None,
    databases: tuple[str, ...] = (),
    table: str = "",
    needs_last_commits: bool = False,
    holdings: Holdings | None = None,
    was_latest: bool = False,
) -> RecoveryPoint:
    """Return what `reference` means for the `target`: a dump, or a capture that can be turned into a dump.

    `reference` is an id or ``latest``. `instance` asks for what a repair has saved of that member, instead of
    the cluster's backups. `databases` and `table` are what was asked for by name. For `tell` see
    `find_point`. With `needs_last_commits`, a capture wins even if the engine prefers dumps, because a member
    can commit between its dump and its capture. `holdings` are the repository's, if the caller already has
    them. For `was_latest` see `Wish`.

    Raises InvalidInput if the newest data of a member is a capture that the engine cannot turn into a dump.
    """
    wanted = dump_and_capture_filters(engine, layout, cluster, instance, selected.only(databases))
    # Only backups are searched for dropped data: an older capture of a member may be of another branch.
    if instance is None:
        wanted = (replace(wanted[0], required=databases, table=table),)
    includes_captures = len(wanted) > 1
    if includes_captures and engine.info.prefers_dump and not needs_last_commits:
        extracted, captured, dumped = wanted
        wanted = (extracted, dumped, captured)
    files = engine.info.capture
    has_unusable_captures = files is not None and instance is not None and not includes_captures
    if files and has_unusable_captures:
        # They are searched anyway, so that no older dump is silently taken.
        wanted = (*wanted, dump_filter(files, cluster, instance))
    point = find_point(
        repository,
        holdings or holdings_of(repository.snapshots(), now),
        Wish(wanted, reference, was_latest=was_latest),
        target,
        selections=engine.info.selections,
        tell=tell,
    )
    if not (files and has_unusable_captures and is_capture(engine, point.entry)):
        return point
    capture = point.entry.snapshot
    raise InvalidInput(
        f"snapshot {capture.short_id} holds the captured files of member {instance} ({capture.path}),"
        f" but engine {engine.info.name} cannot turn them into a dump",
        hint=Suggestion(
            "export", cluster.flags, instance=instance, snapshot=capture.short_id, raw=True, file=files.file
        ),
        code="snapshot.files",
    )


def choose_dump(
    engine: Engine,
    repository: Repository,
    reference: str,
    layout: DumpLayout,
    *,
    target: Recipient = _NOBODY,
    tell: Callable[[Event], None] = lambda _: None,
    **asked: Any,
) -> SnapshotEntry:
    """Return the snapshot of `choose_point` for a command that only reads it. `tell` gets all warnings."""
    point = choose_point(engine, repository, reference, layout, target=target, tell=tell, **asked)
    for warning in point.all_warnings(target.command):
        tell(warning)
    return point.entry


def is_capture(engine: Engine, entry: SnapshotEntry) -> bool:
    """Return whether the snapshot holds a member's captured files, which must be turned into a dump.

    The file name (``<ordinal>-<file>``) is checked too, because an engine may use one format for both.
    """
    capture = engine.info.capture
    snapshot = entry.snapshot
    if capture is None or snapshot.tags.format != capture.format:
        return False
    file_name = snapshot.path.rpartition("/")[2]
    _ordinal, _, file = file_name.partition("-")
    is_capture_file = file == capture.file and file != engine.info.dump_file
    return snapshot.tags.type == SnapshotType.DIVERGED and is_capture_file


def member_of(snapshot: Snapshot) -> int | None:
    """Return the ordinal of the member whose data a diverged snapshot has, or None for other snapshots.

    The snapshot's path ends in ``<ordinal>-<file>``.
    """
    prefix = snapshot.path.rpartition("/")[2].partition("-")[0]
    is_of_member = snapshot.tags.type == SnapshotType.DIVERGED and prefix.isdecimal()
    return int(prefix) if is_of_member else None
