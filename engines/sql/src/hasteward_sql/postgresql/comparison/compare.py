"""Compares a snapshot with a live PostgreSQL database, or with a second snapshot."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from hasteward import (
    CompareOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    Hint,
    InvalidInput,
    RestoreSource,
    RowComparison,
    RunFailed,
    ServerLook,
    Suggestion,
)
from hasteward_sql.comparison.compare import compare_rows
from hasteward_sql.comparison.dialect import Needs
from hasteward_sql.comparison.live_server import compare_admitted
from hasteward_sql.postgresql.collect.catalog import read_globals
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.collect.look import read_look
from hasteward_sql.postgresql.comparison.dialect import PostgresDialect
from hasteward_sql.postgresql.comparison.narrowing import relations_to_dump
from hasteward_sql.postgresql.dump.databases import Source
from hasteward_sql.postgresql.dump.run import write
from hasteward_sql.postgresql.dump.selection import choose_databases
from hasteward_sql.postgresql.facts.excluded_rows import ExcludedRows, Name

#: pg_dump fails on the rows of these tables, which would keep all others from being compared
_UNDER_ROW_SECURITY = """
SELECT to_json(array(SELECT ARRAY[nspname, relname]
 FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
 WHERE relrowsecurity AND row_security_active(c.oid)))
"""


def compare_with_live(
    context: EngineContext, server: Source, snapshot: RestoreSource, options: CompareOptions
) -> RowComparison:
    """Compare the rows of a snapshot with a fresh dump of the database in `server`."""
    database = options.database
    look = read_look(context, server.login)
    dialect = PostgresDialect(database, server.login, look, snapshot)
    dialect.sections(snapshot.manifest)  # raises early if the snapshot lacks the database
    server_globals = read_globals(context, server.login)
    choice = choose_databases(server_globals).only([database])
    if not choice.databases:
        raise InvalidInput(
            f"{server.login} has no database {database} that accepts connections",
            hint=Hint("if it was dropped: ", Suggestion("restore", database=database)),
            code="dump.no_such_database",
        )

    def dump_live(sink: DumpSink, needs: Needs) -> DumpProof:
        """Dump the live database, without the rows of tables that are not needed or cannot be read."""
        skipped = _under_row_security(context, server.login, database)
        for table in needs.without_rows:
            for schema, name in dialect.with_partitions(table):
                # Only ASCII names are passed to pg_dump: the live encoding may lack other characters.
                if (schema + name).isascii():
                    skipped.append((schema, name))
        # pg_dump gets one name on each line, so a name with a line break cannot be passed.
        without_rows = ExcludedRows(tuple(name for name in skipped if "".join(name).isprintable()))
        relations = relations_to_dump(context, server.login, database, needs.only)
        narrowed = replace(choice, without_rows={database: without_rows}, relations=tuple(relations))
        writer, catalog = write(context, server, sink, server_globals, narrowed, salvage=True)
        if database not in catalog["databases"]:
            raise RunFailed(
                f"database {database} was dropped, renamed or closed meanwhile", code="dump.failed"
            )
        return DumpProof(str(server.login), server.release.text, writer.sections, dict(catalog))

    compare = partial(compare_rows, context, dialect, snapshot, options, dump_live)
    return compare_admitted(context, look, database, compare)


def compare_snapshots(
    context: EngineContext, login: Login | None, snapshot: RestoreSource, options: CompareOptions
) -> RowComparison:
    """Compare the rows of `snapshot` with the snapshot `options.against`.

    No connection is made: `login` only appears in the command that is shown to the user.
    """
    newer = options.against or snapshot
    compared = ServerLook(newer.manifest.member, newer.manifest.identity)
    dialect = PostgresDialect(options.database, login, compared, snapshot)
    return compare_rows(context, dialect, snapshot, options, _no_live_dump)


def _no_live_dump(_sink: DumpSink, _needs: Needs) -> DumpProof:
    raise AssertionError("two snapshots are compared without a server")


def _under_row_security(context: EngineContext, login: Login, database: str) -> list[Name]:
    """Return the tables whose rows pg_dump cannot read because row security applies to this user."""
    if login.superuser:
        return []
    return [(schema, name) for schema, name in query(context, login, _UNDER_ROW_SECURITY, database=database)]
