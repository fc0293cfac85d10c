"""The rules for a restore of a part, under another name, or into another cluster."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward.domain.capability import Feature
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, Refused
from hasteward.domain.history import own_backups
from hasteward.domain.identity import describe
from hasteward.domain.manifest import Manifest
from hasteward.domain.selection import WHOLE, Selection
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotFilter, newest_proven
from hasteward.pipelines.catalog import flagged_in, incomplete_in
from hasteward.ports.context import RestoreOptions


def features_of(options: RestoreOptions) -> dict[Feature, str]:
    """What the engine has to offer for these options, each with its flag."""
    asked = (
        (Feature.FROM_CLUSTER, "--from-cluster", options.from_cluster),
        (Feature.TABLE, "--table", options.table),
        (Feature.RENAME, "--as", options.rename and not options.table),
    )
    return {feature: flag for feature, flag, given in asked if given}


def require_consistent(options: RestoreOptions, *, dropped_tables: bool = False) -> None:
    """Raise InvalidInput for options that do not go together. `dropped_tables` is as in `EngineInfo`."""
    if options.original_is_gone and options.only_adds:
        flag = "--table" if options.table else "--as"
        raise _conflict(f"what {flag} restores cannot take the original's place", "omit --original-is-gone")
    if options.table and not (options.rename or dropped_tables):
        raise _conflict("--table needs --as: a table is restored beside the live one", "add --as NEW_NAME")
    if options.only_adds:
        require_one_database("--table" if options.table else "--as", options.databases)
    if options.from_cluster and options.instance is not None:
        raise _conflict("--from-cluster and -i exclude each other", "omit -i")


def require_one_database(flag: str, databases: Sequence[str]) -> None:
    """Raise InvalidInput unless there is exactly one."""
    if len(databases) != 1:
        raise _conflict(f"{flag} needs exactly one --database", "give --database NAME once")


def _conflict(message: str, hint: str) -> InvalidInput:
    return InvalidInput(message, hint=hint, code="setting.conflict")


def require_backups(found: Sequence[SnapshotEntry], source: ClusterRef) -> None:
    """Raise InvalidInput if `source` has no snapshot."""
    wanted = SnapshotFilter(source.engine, source.namespace, source.name)
    if not any(wanted.matches(entry.snapshot) for entry in found):
        raise InvalidInput(
            f"--from-cluster: the repository holds no backup of {source}",
            hint="give the repository of that cluster",
            code="snapshot.none",
        )


def newest_of_one(
    command: str, found: Sequence[SnapshotEntry], wanted: Sequence[SnapshotFilter]
) -> SnapshotEntry | None:
    """What ``latest`` means for a cluster that is not asked who it is. Raises Refused if two clusters of its
    name were backed up at the same time.
    """
    newest = newest_proven(found, *wanted)
    if newest is None:
        return None
    ours = newest.snapshot
    named = [one for one in found if newest_proven([one], *wanted)]
    own = {entry.snapshot.id for entry in own_backups(named, ours.tags.identity)}
    others = [entry for entry in named if entry.snapshot.id not in own]
    first = min(one.position for one in named if one.snapshot.tags.identity == ours.tags.identity)
    if others and others[0].position >= first:
        theirs = others[0].snapshot
        raise Refused(
            f"two clusters are backed up as {ours.cluster}: {_whose(ours)}, and {_whose(theirs)}",
            hint=f"for the first: {command} --snapshot {ours.short_id};"
            f" for the second: {command} --snapshot {theirs.short_id}",
            code="snapshot.namesakes",
        )
    return newest


def _whose(snapshot: Snapshot) -> str:
    identifiers = f"; {describe(snapshot.identifiers)}" if snapshot.identifiers else ""
    return f"snapshot {snapshot.short_id} ({snapshot.time:%Y-%m-%d %H:%M:%S} UTC{identifiers})"


def require_held(manifest: Manifest, databases: Sequence[str], table: str) -> None:
    """Raise InvalidInput if the backup's selection has left out one of the databases, or the table's rows."""
    selected = manifest.selected
    missing = [f"database {name}" for name in databases if not selected.holds(name)]
    if table and table in manifest.catalog.get("without_rows", {}).get(databases[0], ()):
        missing.append(f"the rows of {table}")
    if missing:
        raise InvalidInput(
            f"the backup of {manifest.started} leaves out {', '.join(missing)}",
            hint="hasteward get backups   # select another one with --snapshot ID",
            code="snapshot.partial",
        )


def emptied(manifest: Manifest, options: RestoreOptions) -> list[str]:
    """The tables that the restore replaces by empty ones, because their rows are not in the backup."""
    if options.only_adds:
        return []
    without: dict[str, list[str]] = manifest.catalog.get("without_rows", {})
    restored = (name for name in without if name in (options.databases or without))
    return [f"{name}.{table}" for name in restored for table in without[name]]


def notes(snapshot: Snapshot, cluster: ClusterRef, options: RestoreOptions) -> Iterator[str]:
    """For the plan: whose data goes where, and what the backup leaves out."""
    if options.from_cluster:
        yield f"the data of {options.from_cluster}, {_whose(snapshot)}, goes into {cluster}"
    if snapshot.is_recovered:
        yield f"this data was recovered; its last commit is of {snapshot.time:%Y-%m-%d %H:%M:%S} UTC"
    if options.original_is_gone:
        yield f"you confirm that the original is gone: this is no copy, and what ran there runs in {cluster}"
    if flagged := flagged_in(snapshot, Selection(options.databases)):
        yield incomplete_in(snapshot.id, flagged)
    if missing := Selection.of(snapshot.selection).lacks(WHOLE):
        yield f"the backup leaves out {' and '.join(missing)}"
