"""Runs a dump: writes the roles, each database and the settings, and returns the manifest's catalog."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from hasteward import (
    DumpSink,
    EngineContext,
    Progress,
    RunFailed,
    SectionWriter,
    Warned,
    capture,
    capture_each,
    end_orphans,
    located,
)
from hasteward_sql.parallel import choose_session_count, machine_question, read_machine
from hasteward_sql.postgresql.collect.catalog import ServerGlobals, parameter_grants_sql
from hasteward_sql.postgresql.collect.client import Login, environment, one_line, query
from hasteward_sql.postgresql.collect.programs import without_wrapper
from hasteward_sql.postgresql.collect.replica import listed_in
from hasteward_sql.postgresql.dump import gaps
from hasteward_sql.postgresql.dump.catalog import catalog_entry
from hasteward_sql.postgresql.dump.databases import DatabaseWriter, Source
from hasteward_sql.postgresql.dump.sections import (
    HEADER,
    global_settings_sql,
    memberships_sql,
    role_settings_sql,
    role_sql,
    tablespaces_sql,
)
from hasteward_sql.postgresql.dump.selection import Choice
from hasteward_sql.postgresql.facts.excluded_rows import shown
from hasteward_sql.postgresql.facts.manifest import Catalog
from hasteward_sql.postgresql.facts.memberships import membership_entry
from hasteward_sql.postgresql.facts.table.names import QualifiedName

#: Up to this number of databases, preparing shared sessions costs more time than it saves.
_FEW_DATABASES = 4
_MAX_PARALLEL_DUMPS = 4
#: free connections for our role, and the bytes of the shared buffers
_CAPACITY = """
SELECT json_build_array(least(current_setting('max_connections')::int
  - current_setting('superuser_reserved_connections')::int - (SELECT count(datid) FROM pg_stat_activity),
  nullif(rolconnlimit, -1) - (SELECT count(*) FROM pg_stat_activity WHERE usename = rolname)),
 pg_size_bytes(current_setting('shared_buffers'))) FROM pg_roles WHERE rolname = session_user
"""


def write(
    context: EngineContext,
    source: Source,
    sink: DumpSink,
    found: ServerGlobals,
    choice: Choice,
    *,
    unlogged: Sequence[str] = (),
    salvage: bool = False,
) -> tuple[SectionWriter, Catalog]:
    """Dump the roles, the databases in `choice` and the server-wide settings to `sink`.

    Return the writer, which holds each section's digest, and the catalog for the manifest. `found` holds the
    server's shared catalogs. `unlogged` names the tables whose rows a standby lacks.

    A damaged table raises DamagedTableError. With `salvage` it is dumped without rows instead, and is a gap.
    """
    end_orphans(context, source.login.place)
    reporter = context.reporter
    reporter.emit(Progress("dump", 0, about=sum(size for _, size in choice.sizes)))
    if source.in_recovery:
        for table in unlogged:
            reporter.emit(gaps.unlogged_table_gap(table))
    writer = SectionWriter(context, sink, found.algorithm)
    _write_globals(writer, found)
    _warn_of_globals(context, found)
    major = source.release.major
    login = without_wrapper(context, replace(source.login, major=major), major)
    pg_dump_options = _pg_dump_options(context, login)
    # Behind a pooler, sessions would wait for each other if the pool were full.
    shares_sessions = len(choice.databases) > _FEW_DATABASES and not login.pooled
    capacity_sql = _CAPACITY if shares_sessions else "NULL"
    facts_sql = f"SELECT json_build_array(({parameter_grants_sql(major)}), ({capacity_sql}))"
    parameter_grants, capacity = query(context, login, facts_sql)
    width = _session_count(context, login, *capacity) if shares_sessions else 0
    if not choice.unlogged_rows:
        pg_dump_options.append("--no-unlogged-table-data")
    pg_dump_options += [f"--table={QualifiedName(*name).sql}" for name in choice.relations]
    databases = DatabaseWriter(
        context,
        replace(source, login=login),
        writer,
        found,
        options=pg_dump_options,
        choice=choice,
        width=width,
        salvage=salvage,
    )
    entries = databases.write(choice.databases)
    while entries is None:
        # A schema change or a damaged table has spoiled the dump, and all output was discarded. Start again.
        _write_globals(writer, found)
        entries = databases.write(choice.databases)
    for database in entries:
        if source.in_recovery:
            entries[database]["unlogged"] = listed_in(database, unlogged)
        for damage in databases.damaged.get(database, ()):
            reporter.emit(gaps.unread_table_gap(database, damage))
    # The settings for all roles come last, so that they do not affect the load when the dump is replayed.
    writer.text("everybody", "", global_settings_sql(found.settings, parameter_grants, found.superuser))
    catalog = catalog_entry(found, parameter_grants, entries)
    catalog["excluded"] = [*choice.excluded, *databases.gone]
    catalog["standby"] = source.in_recovery
    if found.wal_archive:
        catalog["log_archive"] = found.wal_archive
    _add_omissions(catalog, replace(choice, without_rows=databases.without_rows))
    return writer, catalog


def _add_omissions(catalog: Catalog, choice: Choice) -> None:
    """List in `catalog` the tables that were dumped without rows, and what the login may not read."""
    emptied = {}
    for database, without_rows in choice.without_rows.items():
        if database in catalog["databases"]:
            emptied[database] = [shown(table) for table in without_rows.tables]
    if emptied:
        catalog["without_rows"] = emptied
    if choice.unseen:
        catalog["unseen"] = list(choice.unseen)


def _session_count(context: EngineContext, login: Login, connections: int, buffers: int) -> int:
    """Return how many sessions the small databases share, given the free `connections`, cores and memory.

    `buffers` is the size of the server's cache in bytes.
    """
    (answer,) = capture_each(context, [machine_question(login.place)])
    machine = read_machine(context, login.place, answer, buffers=buffers)
    # Each dump takes two connections. One of the dumps mostly waits for its turn, and so needs no core.
    return choose_session_count(
        0,  # no number was asked for
        replace(machine, cores=min(_MAX_PARALLEL_DUMPS, (machine.cores or 1) + 1)),
        connections=connections // 2,
        busy=False,
        sort_bytes=0,
    )


def _write_globals(writer: SectionWriter, server_globals: ServerGlobals) -> None:
    """Write the sections that precede the databases: header, roles, memberships and tablespaces."""
    writer.text("header", "", HEADER)
    for role in server_globals.roles:
        writer.text("role", str(role["rolname"]), role_sql(role, server_globals.superuser))
    for role in server_globals.roles:
        if role["settings"]:
            writer.text("role-settings", str(role["rolname"]), role_settings_sql(role))
    grants = [membership_entry(row) for row in server_globals.memberships]
    writer.text("memberships", "", memberships_sql(grants, server_globals.superuser))
    writer.text("tablespaces", "", tablespaces_sql(server_globals.tablespaces))


def _warn_of_globals(context: EngineContext, server_globals: ServerGlobals) -> None:
    """Warn about what the dump cannot reproduce: texts that are not UTF-8, and tablespaces."""
    for what in server_globals.garbled:
        context.reporter.emit(gaps.garbled_text_gap(what))
    if server_globals.tablespaces:
        names = ", ".join(str(row["name"]) for row in server_globals.tablespaces)
        text = f"tablespaces {names} are not in the dump: create them before a restore"
        context.reporter.emit(Warned("dump.tablespaces", text))


def _pg_dump_options(context: EngineContext, login: Login) -> list[str]:
    """Return the options for every run of pg_dump. Its help tells whether it has ``--restrict-key``."""
    answer = capture(context, login.place, [*environment(context, login=login), "pg_dump", "--help"])
    if answer.exit_status != 0:
        raise RunFailed(
            f"pg_dump --help {located(login)} exited with {answer.exit_status}: {one_line(answer.stderr)}",
            hint="install pg_dump there",
            code="dump.no_pg_dump",
        )
    lock = f"--lock-wait-timeout={round(context.tuning.lock_seconds * 1000)}"
    options = [*login.options, lock]
    if login.pooled:
        # A pooler drops our startup settings. pg_dump sets most of them itself, but not the role.
        options.append("--role=none")
    key = "".join(letter for letter in context.run.id if letter.isascii() and letter.isalnum())
    # Newer versions guard their output against psql commands with a key, which must be alphanumeric.
    if b"--restrict-key" in answer.stdout and key:
        options.append(f"--restrict-key={key}")  # instead of a random key for each database
    return options
