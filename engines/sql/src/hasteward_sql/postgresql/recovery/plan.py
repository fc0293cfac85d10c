"""Checks and plans the restore that follows a recovery, as far as the live server alone allows.

So nobody waits an hour for a replay only to get a refusal. The restore checks everything again.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from hasteward import EngineContext, HastewardError, Plan, RecoveryOptions, RestoreOptions, Selection, some_of
from hasteward_sql.comparison.replaced_keys import NOT_CHECKED_YET
from hasteward_sql.counters import raise_notes
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.collect.lock import require_free
from hasteward_sql.postgresql.facts.manifest import catalog_of
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, kept_name
from hasteward_sql.postgresql.recovery.recovered_server import unlogged_by_database
from hasteward_sql.postgresql.restore import gates
from hasteward_sql.postgresql.restore.load.early_rename import vacancy_notes
from hasteward_sql.postgresql.restore.model import Destination, LiveDatabase, ServerSurvey
from hasteward_sql.postgresql.restore.plan import DatabaseUsage, Replacement, describe_replaced
from hasteward_sql.postgresql.restore.preflight.admission import check_admission, check_table_admission
from hasteward_sql.postgresql.restore.preflight.builtin_databases import expected_in_recovery, user_databases
from hasteward_sql.postgresql.restore.preflight.counter_forecast import TableForecast
from hasteward_sql.postgresql.restore.preflight.lost_access import (
    AccessCheck,
    Incoming,
    check_restore,
    check_without_backup,
)
from hasteward_sql.postgresql.restore.preflight.missing_rows import unlogged_lacks
from hasteward_sql.postgresql.restore.preflight.new_owner import (
    NewOwner,
    check_owner,
    reowned,
    settings_to_keep,
)
from hasteward_sql.postgresql.restore.preflight.roles import judge_roles
from hasteward_sql.postgresql.restore.server.blockers import blocker_notes
from hasteward_sql.postgresql.restore.server.history import restores_of, with_unique_job
from hasteward_sql.postgresql.restore.server.survey import survey_server
from hasteward_sql.postgresql.restore.table.row_replacement import RowReplacement, check_logged
from hasteward_sql.postgresql.restore.table.run import no_database, plan_replacement, table_taken
from hasteward_sql.revived_accounts import revival_note

_TAKEN = """
SELECT to_json(array(SELECT name FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace,
 concat(nspname, '.', relname) name WHERE name IN ({0}, 'public.' || {0})))
"""
#: the live tables that a --table may mean
_NAMED = """
SELECT to_json(array(SELECT json_build_array(nspname, relname)
 FROM pg_class JOIN pg_namespace n ON n.oid = relnamespace,
  format('"%s"', replace(relname, '"', '""')) quoted
 WHERE relkind IN ('r', 'p') AND relpersistence <> 't'
 AND {}::text IN (relname::text, nspname || '.' || relname, quoted, nspname || '.' || quoted,
  format('"%s".%s', replace(nspname, '"', '""'), quoted))
 ORDER BY nspname <> 'public'))
"""


def with_restore(
    context: EngineContext, destination: Destination, plan: Plan, asked: RecoveryOptions
) -> Plan:
    """Extend the `plan` of a point-in-time recovery by the restore into the live server that follows it.

    The restore's checks run now, so that it refuses before the long replay. If no restore is `asked` for,
    only notes about unlogged tables are added, which a recovery leaves empty.
    """
    login = destination.login
    options = asked.restore
    server = survey_server(context, login)
    builtin = [] if asked.selection.databases else expected_in_recovery(context, login, server, asked.backups)
    databases = _selected_databases(server, asked.selection, builtin, asked.known_databases or ())
    unlogged = unlogged_by_database(context, login, [live.name for live in databases if live.connectable])
    notes: list[str] = []
    if options is None:
        notes += [
            f"unlogged tables of {name} come back EMPTY: {some(tables)}"
            for name, tables in unlogged.items()
            if tables
        ]
        return replace(plan, notes=(*plan.notes, *notes))

    _check_destination(context, destination, server, options)
    owner = check_owner(context, destination, server, options.owner) if options.owner else None
    context = with_unique_job(context, server)
    replaced = []
    lacks = list(plan.lacks)
    replacement = None
    if options.table:
        replacement = _check_table_restore(context, destination, databases, unlogged, options)
        if replacement:
            replaced.append(replacement.gives_up)
            notes = [*replacement.notes(), NOT_CHECKED_YET]
    else:
        _check_new_name(destination, server, options.rename)
    absent = [name for name in options.databases if name not in server.databases]
    notes += [_absent_database_note(name, server, asked) for name in absent]
    notes += _server_notes(context, destination, server, options, asked)
    notes += _counter_notes(context, destination, options, replacement)
    if not options.table:
        names = [live.name for live in databases] + absent
        is_renamed = bool(options.rename) and [options.rename] != names
        notes += vacancy_notes(
            check_admission(context, destination, server, options, names, needs_staging=is_renamed)
        )
        for live in databases:
            replaced_live = None if options.only_adds else live
            lacks += unlogged_lacks(context, login, live.name, unlogged.get(live.name, ()), replaced_live)
        if options.only_adds:
            # With --as, only an incomplete database of the new name can be replaced.
            databases = [live for live in server.databases.values() if live.name == options.rename]
        for number, live in enumerate(databases, 1):
            resumed = live.subscriptions if options.original_is_gone else ()
            gates.check_swappable(destination.texts, live, copy=options.is_copy, resumed=resumed)
            notes += blocker_notes(live.lock_holders)
            usage = DatabaseUsage(live.size, live.sessions, live.applications, live.activity)
            item = Replacement(live.name, kept_name(context.run.job, number, live.name), usage)
            replaced.append(describe_replaced(item, usage, keep_old=options.keep_old))
    plan = replace(
        plan,
        gives_up=tuple(replaced),
        notes=(*plan.notes, *notes),
        lacks=tuple(lacks),
        after=restores_of(server).last,
    )
    if owner:
        plan = replace(plan, notes=(*plan.notes, f"the restored objects belong to {owner.name}"))
    if options.only_adds or not databases:
        return plan
    access = _estimate_access(context, destination, databases, asked, owner)
    return access.in_plan(plan, options, databases=len(databases) + len(absent))


def _estimate_access(
    context: EngineContext,
    destination: Destination,
    databases: list[LiveDatabase],
    asked: RecoveryOptions,
    owner: NewOwner | None,
) -> AccessCheck:
    """Find who would lose access to `databases`, judging by the last backup before the moment."""
    with suppress(HastewardError):  # the recovery needs no backup
        if backup := next(iter(asked.backups()), None):
            saved = [
                live for live in databases if live.name in catalog_of(backup.manifest).get("databases", ())
            ]
            if owner:
                kept = settings_to_keep(context, destination)
                backup = reowned(backup, [live.name for live in saved], owner, kept).source
            entries = catalog_of(backup.manifest).get("databases", {})
            incoming = [Incoming(live, live.name, entries[live.name]) for live in saved]
            return replace(
                check_restore(context, destination, backup, incoming), judged_by=backup.snapshot_id
            )
    return check_without_backup(context, destination, databases)


def _check_destination(
    context: EngineContext, destination: Destination, server: ServerSurvey, options: RestoreOptions
) -> None:
    """Raise if the server is locked or cannot commit, if the new name is invalid, or if psql is too old."""
    require_free(context, destination.login, server.holders)
    gates.check_name(options.rename)
    gates.check_commits(destination.texts, server)
    if not options.as_superuser:
        gates.check_restricts(destination)


def _check_new_name(destination: Destination, server: ServerSurvey, name: str) -> None:
    """Raise if a database has the `name` given with ``--as``, unless a restore has left it incomplete."""
    existing = server.databases.get(name)
    if existing and not existing.incomplete:
        raise gates.name_taken(f"{destination.texts.whole} has a database {name} already")


def _check_table_restore(
    context: EngineContext,
    destination: Destination,
    databases: list[LiveDatabase],
    unlogged: dict[str, list[str]],
    options: RestoreOptions,
) -> RowReplacement | None:
    """Raise if the table cannot be restored into the selected database, the first of `databases`.

    Returns the planned replacement of a live table's rows, or None if the table will be added.
    """
    if not databases:
        raise no_database(destination.texts.whole, options.databases[0])
    database = databases[0]
    replacement = _check_table_name(context, destination.login, options)
    if replacement:
        check_logged([".".join(replacement.table.name)], unlogged.get(database.name, ()))
    check_table_admission(context, destination, database, options)
    return replacement


def _counter_notes(
    context: EngineContext,
    destination: Destination,
    options: RestoreOptions,
    replacement: RowReplacement | None,
) -> list[str]:
    """Return the plan's note on the sequences that may be raised. The recovered rows are not known yet."""
    if replacement:
        table = replacement.table
        return TableForecast(context, destination.login, table.database).unread_notes(table.name)
    if options.table and options.rename:  # A copy has no sequences.
        return []
    return raise_notes(["any recovered sequence that is behind a key"])


def _server_notes(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    options: RestoreOptions,
    asked: RecoveryOptions,
) -> list[str]:
    """Return the plan's notes on what a point-in-time restore does to roles and settings.

    Roles that were dropped since that time may come back. They are not known before the replay, so the last
    backup, if there is any, is used to name them.
    """
    if options.table:
        return []
    expected = None
    with suppress(HastewardError):  # the recovery needs no backup
        if backup := next(iter(asked.backups()), None):
            catalog = catalog_of(backup.manifest)
            databases = options.databases or catalog.get("databases", ())
            expected = judge_roles(context, destination, server, catalog, options, databases=databases)
    notes = [] if options.owner else [revival_note("roles", expected)]
    if not options.databases:
        notes.append("settings for all roles that were removed after this moment come back")
    return notes


def _absent_database_note(name: str, server: ServerSurvey, asked: RecoveryOptions) -> str:
    """Return a note about a requested database that the live server does not have.

    The last backup before the moment helps to tell a dropped database from a mistyped name. This never
    refuses: a database that was created and dropped since that backup is only in the WAL.
    """
    evidence = "the live server does not have it"
    with suppress(HastewardError):  # the recovery needs no backup
        backup = next(iter(asked.backups()), None)
        if backup is not None:
            short_id = backup.snapshot_id[:8]
            if name in catalog_of(backup.manifest).get("databases", ()):
                return f"database {name} is gone from the live server; backup {short_id} has it"
            evidence = f"neither the live server nor backup {short_id} has it"
    names = some_of([database.name for database in _selected_databases(server, Selection())])
    return (
        f"database {name} is unknown: {evidence}. Unless it was dropped or renamed after that moment, the"
        f" run fails after the replay. The server has {names}"
    )


def _selected_databases(
    server: ServerSurvey, selection: Selection, builtin: Sequence[str] = (), saved: Sequence[str] = ()
) -> list[LiveDatabase]:
    """Return the selected live databases: by default the `builtin` ones and the users', or else postgres.

    An empty replacement keeps that too if the `saved` databases include a user's.
    """
    otherwise = () if set(saved) - set(BUILTIN_DATABASES) else BUILTIN_DATABASES[:1]
    names = selection.databases or [*builtin, *(user_databases(server) or otherwise)]
    return [live for name, live in server.databases.items() if name in names and selection.holds(name)]


def _check_table_name(context: EngineContext, login: Login, options: RestoreOptions) -> RowReplacement | None:
    """Before a recovery, decide from the live database alone what the restore of ``--table`` will do.

    Returns the planned replacement if the option names a live table, and None if a table will be added.
    Raises Refused if the name of the table to add is taken.
    """
    namesakes = query(context, login, _NAMED.format(literal(options.table)), database=options.databases[0])
    if namesakes and not options.rename:
        name = QualifiedName(*namesakes[0])
        # a bare name may mean a dropped table of another schema, which only the recovered data shows
        is_certain = name.schema == "public" or options.table not in {name.name, identifier(name.name)}
        if is_certain or (options.may_replace_table and len(namesakes) == 1):
            return plan_replacement(context, login, name, options)
    schema, dot, table = options.table.rpartition(".")
    sql = _TAKEN.format(literal(schema + dot + (options.rename or table)))
    if taken := query(context, login, sql, database=options.databases[0]):
        raise table_taken(taken[0], options)
    return None
