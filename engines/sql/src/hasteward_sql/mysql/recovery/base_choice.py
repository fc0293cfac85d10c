"""Chooses the backup onto which the logs are replayed."""

from __future__ import annotations

import copy
from collections.abc import Container, Generator, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass
from typing import NamedTuple

from hasteward import (
    RecoveryOptions,
    Refused,
    RestoreSource,
    Selection,
    SkippedObject,
)
from hasteward_sql.mysql.collect.catalog import SYSTEM
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.collect.foreign_keys import read_parents
from hasteward_sql.mysql.collect.server_setup import needs_time_zones
from hasteward_sql.mysql.facts.doubtful_tables import restored_doubts
from hasteward_sql.mysql.facts.manifest import (
    DoubtEntry,
    catalog_of,
    lacks_rows,
    position_of,
    tables_without_rows,
)
from hasteward_sql.mysql.recovery.base_backups import usable_dumps
from hasteward_sql.mysql.recovery.binlog.log_events import LogEvent
from hasteward_sql.mysql.recovery.binlog.reader import LogReader
from hasteward_sql.mysql.recovery.doubts import TableDoubt
from hasteward_sql.mysql.recovery.initial_doubts import ReplayStart, read_cascades, read_defaults, read_start
from hasteward_sql.mysql.recovery.missing_keys import doubt_owners
from hasteward_sql.mysql.recovery.parsing.defaults import VolatileDefaults
from hasteward_sql.mysql.recovery.parsing.table_access import ObjectName
from hasteward_sql.mysql.recovery.relatives import doubted_relatives
from hasteward_sql.mysql.recovery.release_changes import as_written
from hasteward_sql.mysql.recovery.route import ReplayRoute, find_route
from hasteward_sql.mysql.recovery.row_ends import with_new_row_ends
from hasteward_sql.mysql.recovery.scope import TIME_ZONE_TABLES, ReplayScope
from hasteward_sql.mysql.recovery.visibility import Visibility


class _Flaws(NamedTuple):
    """The drawbacks of a base backup that an older one may avoid. Compares as a tuple, the worst first."""

    #: no dump has kept data, so an undo replays only onto a dump from before its restore
    lacks_kept_data: bool
    lacks_rows: bool
    doubts: int
    has_migration: bool


@dataclass(frozen=True, slots=True)
class _Candidate:
    """A backup that could be the base of the recovery, with the replay that would follow it."""

    base: RestoreSource
    route: ReplayRoute
    flaws: _Flaws
    #: the tables that are in doubt before the replay
    first_doubts: set[ObjectName]


def choose_base(
    logs: LogReader, options: RecoveryOptions, tried: Container[str] = ()
) -> tuple[RestoreSource, ReplayRoute]:
    """Return the first backup with the fewest flaws, and the part of the logs to replay onto it.

    That is the newest, unless the user has named one. `tried` are the ids of the backups to leave out.
    """
    bases = (base for base in usable_dumps(logs, options) if base.snapshot_id not in tried)
    first = next(bases, None)
    if first is None:
        raise Refused(
            "no other backup can serve as a base for the binary logs",
            hint="for the data of a backup itself, omit --at and --before",
            code="recovery.no_base",
        )
    best = _assess_base(logs, first, options)
    with suppress(Refused):  # older logs need not be whole
        while any(best.flaws):
            base = next(bases, None)
            if not base:
                break
            if _has_same_doubts(logs, base, best):
                continue
            older = _assess_base(logs, base, options)
            if older.flaws < best.flaws:
                best = older
    return best.base, best.route


def _has_same_doubts(logs: LogReader, base: RestoreSource, best: _Candidate) -> bool:
    """Return whether the older backup `base` cannot beat `best`, because it starts with the same doubts.

    This avoids reading days of logs for a table that is written during every backup.
    """
    # An older backup may avoid these other flaws of `best`, so it is worth assessing.
    if best.flaws.lacks_kept_data or best.flaws.has_migration:
        return False
    if best.flaws.lacks_rows and not lacks_rows(catalog_of(base.manifest)):
        return False
    return best.first_doubts <= read_start(logs, base).tracker.doubts.keys() and bool(best.first_doubts)


def _assess_base(logs: LogReader, base: RestoreSource, options: RecoveryOptions) -> _Candidate:
    """Read the logs from this backup to the target, and rate the backup as a base.

    Logged statements run the dump's triggers, views and routines again, so those are read too. In the format
    ROW, that is put off until the logs show a statement.
    """
    expects_statements = log_format(logs) != "ROW"
    start = read_start(logs, base, with_programs=expects_statements)
    first_doubts = set(start.tracker.doubts)
    route = _read_route(logs, base, options, start)
    if not expects_statements and (start.needs_programs or route.tracker.has_statements):
        route = _read_route(logs, base, options, read_start(logs, base, with_programs=True))
    doubts = selected_doubts(route, options, only_of_base=True)
    flaws = _Flaws(
        lacks_kept_data=not route.kept.isdisjoint(catalog_of(base.manifest)["excluded"]),
        lacks_rows=lacks_rows(catalog_of(base.manifest)),
        doubts=len(doubts),
        has_migration=start.has_migration,
    )
    return _Candidate(base, route, flaws, first_doubts)


def route_without_temporary(logs: LogReader, base: RestoreSource, options: RecoveryOptions) -> ReplayRoute:
    """Plan a replay without the statements that use a temporary table from before the backup."""
    return _read_route(logs, base, options, read_start(logs, base, with_programs=True), skips_temporary=True)


def revised_route(
    logs: LogReader,
    base: RestoreSource,
    options: RecoveryOptions,
    route: ReplayRoute,
    *,
    scratch: Server,
    skipped: Sequence[SkippedObject],
) -> ReplayRoute:
    """Plan the replay again with what the loaded backup shows, which may put more tables in doubt.

    That is the objects that its load has `skipped`, its foreign keys and its column defaults. These are read
    from `scratch`, because the accident may have dropped those of the live server. Return `route` itself if
    none of them matters.
    """
    defaults = VolatileDefaults()
    if route.tracker.has_statements:
        defaults = read_defaults(logs.context, scratch, route.tracker)

    def route_with(relatives: Mapping[ObjectName, TableDoubt]) -> ReplayRoute:
        """Read the logs again, with `relatives` (tables linked to missing rows) in doubt from the start."""
        start = read_start(logs, base, with_programs=True)
        read_cascades(logs.context, scratch, start.tracker)
        start.tracker.defaults = copy.deepcopy(defaults)
        doubt_owners(start.tracker, skipped)
        start.tracker.relatives.update(relatives)
        for table, doubt in relatives.items():
            start.tracker.add(table, doubt)
        return _read_route(logs, base, options, start, skips_temporary=route.temporary_tables is not None)

    if skipped or defaults.columns or (route.tracker.has_statements and route.tracker.ever_doubted):
        route = route_with({})
    if not lacks_rows(catalog_of(base.manifest)):
        return route
    references = [
        (route.tracker.name(schema, child), route.tracker.name(*parent))
        for (schema, child, _), parent in read_parents(logs.context, scratch).items()
    ]
    relatives: dict[ObjectName, TableDoubt] = {}
    # statements can carry the doubt from these relatives to the parents of others
    while True:
        current = doubted_relatives(route.tracker, references)
        if current.keys() <= relatives.keys():
            return route
        relatives = current | relatives
        route = route_with(relatives)


def selected_doubts(
    route: ReplayRoute, options: RecoveryOptions, *, only_of_base: bool = False
) -> list[DoubtEntry]:
    """Return the requested tables whose rows may be wrong after the replay.

    `only_of_base` keeps only the doubts that the backup causes, which another backup may avoid. If neither a
    restore nor a comparison follows, all tables count as requested.
    """
    doubts = route.tables_in_doubt(only_of_base=only_of_base)
    if options.restore is None:
        return [doubt for doubt in doubts if not options.compares or options.selection.holds(doubt["schema"])]
    return [
        doubt
        for doubt in restored_doubts(doubts, options.restore)
        if options.restore.databases or options.selection.holds(doubt["schema"])
    ]


def _read_route(
    logs: LogReader,
    base: RestoreSource,
    options: RecoveryOptions,
    start: ReplayStart,
    *,
    skips_temporary: bool = False,
) -> ReplayRoute:
    """Read the events after the backup, and return the part of them that leads to the target."""
    with closing(events_after(logs, base)) as events:
        route = find_route(
            events,
            options.target,
            catalog_of(base.manifest)["schemas"],
            logs.now,
            start.tracker,
            scope=_first_scope(logs, base),
            exact=logs.flavour is Flavour.MYSQL,
            skips_temporary=skips_temporary,
        )
    route.visibility = Visibility.of(logs.context, options, lower_case=start.tracker.lower_case)
    return route


def _first_scope(logs: LogReader, base: RestoreSource) -> ReplayScope:
    """Return what the scratch server holds when the backup is loaded."""
    catalog = catalog_of(base.manifest)
    # Time zones that it has loaded from its own files have other ids than those in the log.
    has_own_zones = needs_time_zones(catalog) or logs.replay_settings().has_zones
    unread: set[ObjectName] = set()
    for schema, entry in catalog["schemas"].items():
        names = tables_without_rows(catalog, schema) - entry["tables"].keys()
        unread.update(ObjectName(schema, name) for name in names)
    return ReplayScope(
        schemas={name.lower() for name in catalog["schemas"]},
        tables=set() if has_own_zones else set(TIME_ZONE_TABLES),
        parents={crossing["target"].lower() for crossing in catalog.get("crossings", ())},
        unread=unread,
        selection=Selection() if catalog.get("has_all_schemas") else base.manifest.selected,
    )


def check_left_out(route: ReplayRoute, *, force: bool) -> list[str]:
    """Return warnings about the changes that the replay leaves out, in schemas that the backup lacks.

    Without `force`, raise Refused if statements have made them: the log does not have what their triggers
    wrote, and that may be rows of the schemas that are recovered.
    """
    changed = {table.schema for table in route.left_out}.difference(SYSTEM)
    schemas = sorted(name for name in changed if not route.scope.holds_schema(name))
    warnings = []
    if schemas:
        names = route.visibility.schemas(schemas)
        warnings.append(f"the backup lacks {names}, so the changes there are left out")
    if route.with_unknown_code:
        names = route.visibility.tables(route.with_unknown_code)
        text = (
            f"statements have used {names}, which the backup lacks:"
            " any rows that they wrote elsewhere through a trigger, view or function are missing"
        )
        if not force:
            hint = "check that these tables have no trigger and are no views; then nothing is missing"
            raise Refused(text, hint=hint, code="recovery.log_format").forcible()
        warnings.append(text)
    return warnings


def log_format(logs: LogReader) -> str:
    """Return the global ``binlog_format``, in which new sessions log."""
    return logs.replay_settings().log_format


def check_format(logs: LogReader, *, force: bool) -> list[str]:
    """Raise Refused if the server logs only statements. With `force`, return that as a warning instead."""
    if log_format(logs) != "STATEMENT":
        return []
    text = "binlog_format is STATEMENT: UUID(), SYSDATE(), LIMIT and the like may replay differently"
    if not force:
        hint = "set binlog_format to ROW, and make a backup; --force replays these logs anyway"
        raise Refused(text, hint=hint, code="recovery.log_format")
    return [text]


def events_after(logs: LogReader, base: RestoreSource) -> Generator[LogEvent]:
    """Yield all events that were logged after the position of the backup, worded for the scratch server."""
    catalog, version = catalog_of(base.manifest), logs.scratch_version
    position = position_of(catalog)
    with closing(logs.chain(position["file"], int(position["offset"]), position["gtid"])) as events:
        yield from with_new_row_ends(as_written(events, logs.flavour, version), catalog, version)
