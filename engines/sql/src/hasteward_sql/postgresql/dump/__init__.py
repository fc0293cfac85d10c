"""Dumps a server section by section. Each digest is computed beside the database, and nothing is written
there.

Each database is consistent in itself, but two databases are dumped at different moments. The sections in
their order replay with plain psql.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from typing import Any

from hasteward import (
    Captured,
    DumpSink,
    EngineContext,
    Progress,
    Question,
    RunFailed,
    SectionWriter,
    Warned,
    end_orphans,
)
from hasteward_sql.parallel import machine_question, read_machine, sessions
from hasteward_sql.postgresql.collect.catalog import Globals, parameters_query
from hasteward_sql.postgresql.collect.client import Login, Query, environment, json_query, one_line, run_each
from hasteward_sql.postgresql.collect.programs import without_wrapper
from hasteward_sql.postgresql.dump import gaps
from hasteward_sql.postgresql.dump.catalog import catalog_entry
from hasteward_sql.postgresql.dump.databases import DatabaseWriter, Source
from hasteward_sql.postgresql.dump.selection import Choice, choose_databases, select
from hasteward_sql.postgresql.dump.sql import (
    HEADER,
    everybody_sql,
    memberships_sql,
    role_settings_sql,
    role_sql,
    tablespaces_sql,
)
from hasteward_sql.postgresql.facts.grants import membership_entry
from hasteward_sql.postgresql.facts.without_rows import shown

__all__ = ["Choice", "Source", "choose_databases", "select", "write"]

#: so few databases do not repay the queries that speed up many
_FEW = 4
_WIDEST = 4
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
    found: Globals,
    choice: Choice,
    *,
    unlogged: Sequence[str] = (),
) -> tuple[SectionWriter, dict[str, Any]]:
    """Write every section to `sink`. Returns the writer with the proofs, and the catalog for the manifest.

    `unlogged` are tables whose rows a replica does not have.
    """
    end_orphans(context, source.login.place)
    reporter = context.reporter
    reporter.emit(Progress("dump", 0, about=sum(size for _, size in choice.sizes)))
    for table in unlogged if source.in_recovery else ():
        reporter.emit(gaps.unlogged(table))
    writer = SectionWriter(context, sink, found.algorithm)
    _write_globals(writer, found)
    _warn_of_globals(context, found)
    login, major, width = source.login, source.release.major, 1
    login = replace(login, major=major)
    if len(choice.databases) > _FEW:
        login = without_wrapper(context, login, major)
        width = _width(context, login)
    options = _options_query(context, login)
    parameters = parameters_query(context, login, major)
    run_each(context, options, parameters)
    databases = DatabaseWriter(
        context,
        replace(source, login=login),
        writer,
        found,
        options=[*options.result(), *([] if choice.unlogged_rows else ["--no-unlogged-table-data"])],
        choice=choice,
        width=width,
    )
    while (entries := databases.write(choice.databases)) is None:
        _write_globals(writer, found)
    rights = parameters.result() if parameters else []
    # last, so that a replay loads the content without these settings
    writer.text("everybody", "", everybody_sql(found.settings, rights, found.superuser))
    excluded = [*choice.excluded, *databases.gone]
    catalog = catalog_entry(found, rights) | {"databases": entries, "excluded": excluded}
    catalog["standby"] = source.in_recovery
    if emptied := {name: one.tables for name, one in choice.without_rows.items() if name in entries}:
        catalog["without_rows"] = {name: list(map(shown, tables)) for name, tables in emptied.items()}
    if choice.unseen:
        catalog["unseen"] = list(choice.unseen)
    return writer, catalog


def _width(context: EngineContext, login: Login) -> int:
    """How many databases to dump side by side. A full pooler would let them wait for each other."""
    if login.pooled:
        return 1
    capacity = json_query(context, login, _CAPACITY)
    measured = Query(machine_question(login.place), lambda answer: answer)
    run_each(context, capacity, measured)
    connections, buffers = capacity.result()
    machine = read_machine(context, login.place, measured.result(), buffers=buffers)
    # each has two sessions; and one of them mostly waits for its turn, which needs no core
    return sessions(
        0,
        replace(machine, cores=min(_WIDEST, (machine.cores or 1) + 1)),
        connections=connections // 2,
        busy=False,
        sort_bytes=0,
    )


def _write_globals(writer: SectionWriter, found: Globals) -> None:
    writer.text("header", "", HEADER)
    for role in found.roles:
        writer.text("role", str(role["rolname"]), role_sql(role, found.superuser))
    for role in found.roles:
        if role["settings"]:
            writer.text("role-settings", str(role["rolname"]), role_settings_sql(role))
    grants = [membership_entry(row) for row in found.memberships]
    writer.text("memberships", "", memberships_sql(grants, found.superuser))
    writer.text("tablespaces", "", tablespaces_sql(found.tablespaces))


def _warn_of_globals(context: EngineContext, found: Globals) -> None:
    for what in found.garbled:
        text = f"{what}: characters that are not UTF-8 are left out; write it again from a UTF-8 database"
        context.reporter.emit(Warned("dump.encoding", text))
    if found.tablespaces:
        names = ", ".join(str(row["name"]) for row in found.tablespaces)
        text = f"tablespaces {names} are not in the dump: create them before a restore"
        context.reporter.emit(Warned("dump.tablespaces", text))


def _options_query(context: EngineContext, login: Login) -> Query[list[str]]:
    """The options for every section, as far as the installed pg_dump has them."""

    def parse(answer: Captured) -> list[str]:
        if answer.exit_status != 0:
            raise RunFailed(
                f"pg_dump --help in {login} exited with {answer.exit_status}: {one_line(answer.stderr)}",
                code="dump.no_pg_dump",
            )
        lock = f"--lock-wait-timeout={round(context.tuning.lock_seconds * 1000)}"
        # pg_dump sets most of what matters by itself, but not the role
        options = [*login.options, lock, *(["--role=none"] if login.pooled else [])]
        key = "".join(letter for letter in context.run.id if letter.isascii() and letter.isalnum())
        if b"--restrict-key" in answer.stdout and key:
            options.append(f"--restrict-key={key}")  # fixed per run
        return options

    return Query(Question(login.place, [*environment(context, login=login), "pg_dump", "--help"]), parse)
