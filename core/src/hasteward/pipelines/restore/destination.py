"""The rules for a restore of a part, under another name, or into another cluster."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from hasteward.domain.capability import Capability, Feature
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput, NotInRepository
from hasteward.domain.recovery.backup_choice import incomplete_databases
from hasteward.domain.snapshots.descriptions import describe_flagged, describe_origin
from hasteward.domain.snapshots.dump_catalog import DumpCatalog
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.manifest import Manifest
from hasteward.domain.snapshots.selection import WHOLE, Selection
from hasteward.domain.snapshots.tags import PRE_RESTORE
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext, RestoreOptions


def require_offered(engine: Engine, context: EngineContext, options: RestoreOptions) -> None:
    """Raise InvalidInput for options that the engine would ignore, or that do not go together."""
    engine.require_features(required_features(options), context.options)
    require_consistent(options, dropped_tables=engine.info.dropped_tables)
    if options.databases:
        engine.require_options(Capability.RESTORE, "--database")
    assigns_owner = engine.info.assigns_owner
    if options.owner and not (assigns_owner and assigns_owner(context.options)):
        raise InvalidInput(
            f"engine {engine.info.name} does not offer --owner for {engine.layout(context.options).file}",
            hint="omit it",
            code="option.not_offered",
        )


def required_features(options: RestoreOptions) -> dict[Feature, str]:
    """Return the engine features that these restore options need, each with the flag that asks for it."""
    asked = (
        (Feature.FROM_CLUSTER, "--from-cluster", options.from_cluster),
        (Feature.TABLE, "--replace-table", options.replace_table),
        (Feature.TABLE, "--table", options.table),
        (Feature.RENAME, "--as", options.rename and not options.table),
    )
    return {feature: flag for feature, flag, given in asked if given}


def require_consistent(options: RestoreOptions, *, dropped_tables: bool = False) -> None:
    """Raise InvalidInput for restore options that do not go together.

    `dropped_tables` means that the engine can restore a table under its own name, so without ``--as``.
    """
    if options.original_is_gone and options.only_adds:
        flag = "--table" if options.table else "--as"
        raise _conflict(f"what {flag} restores cannot take the original's place", "omit --original-is-gone")
    if options.replace_table:
        _require_table_to_replace(options, dropped_tables=dropped_tables)
    if options.table and not (options.rename or dropped_tables):
        raise _conflict("--table needs --as: a table is restored beside the live one", "add --as NEW_NAME")
    if options.only_adds:
        require_one_database("--table" if options.table else "--as", options.databases)
    if options.from_cluster and options.instance is not None:
        raise _conflict("--from-cluster and -i exclude each other", "omit -i")


def _require_table_to_replace(options: RestoreOptions, *, dropped_tables: bool) -> None:
    """Raise InvalidInput unless ``--replace-table`` is given for a table under its own name."""
    if not options.table:
        raise _conflict("--replace-table needs --table", "add --table NAME, or omit --replace-table")
    if options.rename:
        raise _conflict("--replace-table and --as exclude each other", "omit one of them")
    if not dropped_tables:
        raise InvalidInput(
            "this engine restores a table only beside the live one",
            hint="give --as NEW_NAME instead of --replace-table",
            code="option.not_offered",
        )


def require_one_database(flag: str, databases: Sequence[str]) -> None:
    """Raise InvalidInput unless exactly one database is named, as `flag` requires."""
    if len(databases) != 1:
        raise _conflict(f"{flag} needs exactly one --database", "give --database NAME once")


def _conflict(message: str, hint: str) -> InvalidInput:
    return InvalidInput(message, hint=hint, code="setting.conflict")


def require_backups(listed: Sequence[SnapshotEntry], source: ClusterRef) -> None:
    """Raise InvalidInput if `source` has no snapshot."""
    wanted = SnapshotFilter(source.engine, source.namespace, source.name)
    if not any(wanted.matches(entry.snapshot) for entry in listed):
        raise NotInRepository(
            f"--from-cluster: the repository holds no backup of {source}",
            hint="give the repository of that cluster",
        )


def require_in_backup(manifest: Manifest, databases: Sequence[str], table: str) -> None:
    """Raise InvalidInput if the backup's selection has left out one of the databases, or the table's rows."""
    selected = manifest.selected
    missing = [f"database {name}" for name in databases if not selected.holds(name)]
    if table and table in DumpCatalog(manifest.catalog).without_rows.get(databases[0], ()):
        missing.append(f"the rows of {table}")
    if missing:
        raise InvalidInput(
            f"the backup of {manifest.started} leaves out {', '.join(missing)}",
            hint=Hint(Suggestion("get backups"), "   # select another one with --snapshot ID"),
            code="snapshot.partial",
        )


def plan_notes(snapshot: Snapshot, cluster: ClusterRef, options: RestoreOptions) -> Iterator[str]:
    """Yield the notes for a restore's plan: whose data goes where, and what the backup leaves out."""
    if options.from_cluster:
        yield f"the data of {options.from_cluster}, {describe_origin(snapshot)}, goes into {cluster}"
    if snapshot.tags.reason == PRE_RESTORE:
        yield f"this is the data that the restore of {snapshot.time:%Y-%m-%d %H:%M:%S} UTC has replaced"
    elif snapshot.is_recovered:
        yield f"this data was recovered; its last commit was at {snapshot.time:%Y-%m-%d %H:%M:%S} UTC"
    if options.original_is_gone:
        yield (
            "you confirm that the original is gone: this is not a copy, so the original's events,"
            f" jobs and subscriptions run in {cluster}"
        )
    if flagged := incomplete_databases(snapshot, Selection(options.databases)):
        yield describe_flagged(snapshot, flagged)
    if missing := Selection.of(snapshot.selection).lacks(WHOLE):
        yield f"the backup leaves out {' and '.join(missing)}"
