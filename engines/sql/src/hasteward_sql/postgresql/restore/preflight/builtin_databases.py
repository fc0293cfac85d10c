"""Decides whether a restore includes "postgres" and "template1", which every server has.

Many applications keep their tables in "postgres". So do operators and providers, and those stay theirs.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from fnmatch import fnmatchcase

from hasteward import (
    EngineContext,
    HastewardError,
    Hint,
    Lack,
    LackKind,
    Manifest,
    RestoreOptions,
    RestoreSource,
    Suggestion,
)
from hasteward_sql.postgresql.collect.catalog import EXTENSION_INDEXES, USER_SCHEMA, read_counts
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.dump.gaps import PROVIDER_DATABASES
from hasteward_sql.postgresql.facts.manifest import catalog_of
from hasteward_sql.postgresql.facts.marks import has_our_name
from hasteward_sql.postgresql.facts.table.definition import table_names
from hasteward_sql.postgresql.facts.table.names import QualifiedName
from hasteward_sql.postgresql.facts.table.privileges import read_privileges
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, CRON, CRON_SETTING, FORMAT, OPERATOR_TABLES
from hasteward_sql.postgresql.restore.model import ServerSurvey
from hasteward_sql.postgresql.stored import read_section

_POSTGRES = BUILTIN_DATABASES[0]
#: Counts that do not make a database worth restoring.
_IGNORED = ("schemas", "extensions")
#: With this role, CloudNativePG puts the function user_search into "postgres".
_POOLER = "cnpg_pooler_pgbouncer"
_JOBS = "cron.job"
_MAY_HAVE_JOBS = f"SELECT to_json(coalesce(pg_relation_size(to_regclass('{_JOBS}')), 0) > 0)"
_LIVE_TABLES = f"""
SELECT to_json(array(SELECT ARRAY[nspname, relname] FROM pg_class c, pg_namespace n
 WHERE n.oid = relnamespace AND relkind IN ('r', 'p') AND {USER_SCHEMA}
 AND (c.tableoid, c.oid) NOT IN (SELECT classid, objid FROM pg_depend WHERE deptype = 'e')))
"""  # noqa: S608  constants


def select_databases(
    context: EngineContext, login: Login, source: RestoreSource, server: ServerSurvey, options: RestoreOptions
) -> RestoreOptions:
    """Return `options` with the built-in databases added that are restored without being named."""
    if options.databases or source.manifest.format != FORMAT:
        return options
    dumped = catalog_of(source.manifest).get("databases", {})
    others = [name for name in dumped if name not in BUILTIN_DATABASES]
    added: list[str] = [
        name for name in BUILTIN_DATABASES if name in dumped and has_user_data(source, name, login)
    ]
    if _POSTGRES in dumped and _POSTGRES not in added:
        if _needs_rest_of_postgres(context, login, source.manifest, server, options):
            added.append(_POSTGRES)
    return replace(options, databases=(*others, *added)) if added else options


def has_user_data(source: RestoreSource, database: str, login: Login) -> bool:
    """Return whether the dump of `database` has tables or large objects of users.

    If neither the backup's login nor this `login` is a superuser, a superuser's tables are the provider's.
    """
    catalog = catalog_of(source.manifest)
    entry = catalog["databases"][database]
    counts = entry.get("counts")
    if counts and counts.get("large_objects"):
        return True
    if (counts and not counts.get("tables")) or not source.manifest.section(f"database:{database}"):
        return False
    roles = catalog.get("roles", [])
    dump = read_section(source, f"database:{database}")
    tables = _without_operators(table_names(dump, entry["encoding"]), [role["name"] for role in roles])
    if login.superuser or not tables or not catalog.get("unseen"):
        return bool(tables)
    superusers = {role["name"] for role in roles if role["superuser"]}
    rights = read_section(source, f"rights:{database}")
    return any(table.owner not in superusers for table in read_privileges(rights, tables).values())


def _without_operators(tables: Iterable[QualifiedName], roles: Collection[str]) -> list[QualifiedName]:
    """Return the `tables` that are not those of an operator which has one of these `roles`."""
    patterns = [pattern for role, pattern in OPERATOR_TABLES.items() if role in roles]
    return [table for table in tables if not any(fnmatchcase(str(table), pattern) for pattern in patterns)]


def _needs_rest_of_postgres(
    context: EngineContext, login: Login, manifest: Manifest, server: ServerSurvey, options: RestoreOptions
) -> bool:
    """Return whether "postgres" is restored although it has no user's tables, but functions, views or jobs.

    These may be anybody's, so they only replace an empty database, or that of a server which takes over from
    a lost original. Jobs alone come back only on such a server, and only if it runs pg_cron.
    """
    dumped = catalog_of(manifest)["databases"]
    counts = dumped[_POSTGRES].get("counts", {})
    if counts and any(role["name"] == _POOLER for role in catalog_of(manifest).get("roles", [])):
        counts = {**counts, "functions": max(0, counts["functions"] - 1)}
    runs_cron = CRON_SETTING in server.parameters.names
    if counts and not runs_cron and any(row["name"] == CRON for row in dumped[_POSTGRES]["extensions"]):
        # The extension cannot be created here, so its tables' indexes are no reason to try.
        counts = _without_indexes(counts)
    runs_jobs = runs_cron and _has_lost_jobs(context, login, manifest, server, options)
    if not has_content(counts) and not runs_jobs:
        return False
    live = server.databases.get(_POSTGRES)
    if not live or set(dumped) <= set(BUILTIN_DATABASES):
        return True
    if not live.owned:
        return False
    if "recovered" in catalog_of(manifest) and not user_databases(server):
        # The plan that was confirmed before the recovery has named it, as the server's only database.
        return True
    if options.original_is_gone:
        return True
    live_counts = read_counts(context, login, _POSTGRES)
    return not has_content(_without_indexes(live_counts) if runs_jobs else live_counts)


def _without_indexes(counts: Mapping[str, int]) -> dict[str, int]:
    """Return `counts` without indexes. Only extensions have any in a database without users' tables."""
    return {kind: number for kind, number in counts.items() if kind not in {"indexes", EXTENSION_INDEXES}}


def _has_lost_jobs(
    context: EngineContext, login: Login, manifest: Manifest, server: ServerSurvey, options: RestoreOptions
) -> bool:
    """Return whether the server takes over from one that had jobs of pg_cron in "postgres", and has none."""
    entry = catalog_of(manifest)["databases"].get(_POSTGRES)
    rows = entry.get("rows", {}) if entry else {}
    had_jobs = not rows.get(_JOBS, "0").startswith("0")  # It begins with their size.
    has_data = any(not server.databases[name].incomplete for name in user_databases(server))
    takes_over = options.original_is_gone or not (options.is_copy or has_data)
    if not (had_jobs and takes_over and login.superuser):
        return False
    return _POSTGRES not in server.databases or not query(context, login, _MAY_HAVE_JOBS, database=_POSTGRES)


def expected_in_recovery(
    context: EngineContext,
    login: Login,
    server: ServerSurvey,
    backups: Callable[[], Iterable[RestoreSource]],
) -> list[str]:
    """Return the built-in databases that the restore after a recovery will probably replace.

    These have users' tables now, or had them in the first of `backups`, the last one before the moment.
    """
    owned = [name for name in BUILTIN_DATABASES if name in server.databases and server.databases[name].owned]
    expected = set()
    with suppress(HastewardError):  # the recovery needs no backup
        if backup := next(iter(backups()), None):
            dumped = catalog_of(backup.manifest).get("databases", ())
            expected = {name for name in owned if name in dumped and has_user_data(backup, name, login)}
    for name in owned:
        if name not in expected and server.databases[name].connectable:
            tables = [QualifiedName(*table) for table in query(context, login, _LIVE_TABLES, database=name)]
            if _without_operators(tables, server.roles):
                expected.add(name)
    return sorted(expected)


def skipped_data(
    context: EngineContext,
    login: Login,
    source: RestoreSource,
    server: ServerSurvey,
    options: RestoreOptions,
    *,
    restored: Collection[str],
) -> Iterator[Lack]:
    """Yield a lack for users' data in databases that are not `restored`, unless the user named some."""
    if options.databases:
        return
    restore = Suggestion(
        "restore", snapshot=source.snapshot_id[:8], from_cluster=options.from_cluster or None
    )
    if _POSTGRES not in restored and _has_lost_jobs(context, login, source.manifest, server, options):
        runs_cron = CRON_SETTING in server.parameters.names
        reason = (
            f"{_POSTGRES} has other content here" if runs_cron else "the server has not preloaded pg_cron"
        )
        remedy = Hint("for the jobs of pg_cron: ", restore.with_flags(database=_POSTGRES))
        yield Lack(LackKind.ROWS, f"{_POSTGRES}.{_JOBS}", reason, remedy)
    if login.superuser:
        return
    for name in catalog_of(source.manifest)["databases"]:
        if name not in {*restored, *PROVIDER_DATABASES} and has_user_data(source, name, login):
            reason = f"the database belongs to another role, so {login.user} cannot replace it"
            beside = restore.with_flags(database=name, as_=f"{name}_restored")
            yield Lack(LackKind.ROWS, name, reason, Hint("to restore it beside itself: ", beside))


def user_databases(server: ServerSurvey) -> list[str]:
    """Return the names of the live databases that are neither built in nor named by hasteward."""
    return [
        name
        for name, live in server.databases.items()
        if name not in {"template0", *BUILTIN_DATABASES} and not has_our_name(name, live.comment)
    ]


def has_content(counts: Mapping[str, int] | None) -> bool:
    """Return whether a database with these object counts may hold more than schemas and extensions.

    `counts` is None if objects were created or dropped during the dump; the database may then have content.
    """
    return counts is None or any(number for kind, number in counts.items() if kind not in _IGNORED)
