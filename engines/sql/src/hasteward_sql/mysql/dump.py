"""Dumps a server as sections: accounts, then the tables, stored programs and views of each schema.

The tables of one schema are dumped in one transaction, but two schemas are dumped at different moments.
System tables (``mysql.*``, with ``global_priv`` and ``wsrep_*``) are not dumped. Accounts are stored as
statements, so that a restore creates the missing ones and keeps the passwords of the others.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from heapq import nlargest
from operator import itemgetter
from typing import Any

from hasteward import (
    ClusterRef,
    DumpProof,
    DumpSink,
    EngineContext,
    PhaseStarted,
    Plan,
    Progress,
    Refused,
    RunFailed,
    SectionWriter,
    Selection,
    Step,
    Unproven,
    Warned,
    download,
    end_orphans,
)
from hasteward_sql import SIZED
from hasteward_sql.formatting import counted, human
from hasteward_sql.mysql.accounts import untouched
from hasteward_sql.mysql.catalog import (
    MARK,
    PUBLIC,
    Account,
    Crossing,
    Schema,
    is_ours,
    read_accounts,
    read_all,
    read_all_marks,
    read_names,
    read_public,
    read_schemas,
)
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.dumper import (
    against_option_files,
    check_ignored,
    check_program,
    ignored,
    rounded_columns,
    with_history,
)
from hasteward_sql.mysql.foreign import read_servers
from hasteward_sql.mysql.inventory import title
from hasteward_sql.mysql.locks import naming_locks
from hasteward_sql.mysql.quoting import account as account_sql
from hasteward_sql.mysql.quoting import identifier, quoted
from hasteward_sql.mysql.rights import check_rights, check_routines, shown_rights
from hasteward_sql.mysql.selection import select
from hasteward_sql.mysql.server_lock import locked
from hasteward_sql.mysql.setup import read_setup
from hasteward_sql.mysql.spans import SpanRecorder
from hasteward_sql.mysql.state import incomplete, interrupted_run, kept_and_loading
from hasteward_sql.mysql.tablespaces import read_tablespaces
from hasteward_sql.mysql.views import read_views, views_sql

#: hosts of accounts that need no name resolution
_NO_HOST_NAME = re.compile(r"localhost|[\d.]+|.*[%_:/].*")
#: the format that `dump` writes
FORMAT = "mysql-sections-1"
END_MARKER = b"-- Dump completed"
NO_PROGRAMS, NO_VIEWS = b"-- no programs\n", b"-- no views\n"
_HEADER = b"""--
-- MySQL or MariaDB schemas and accounts, written by hasteward; replays with the server's own client
--

SET NAMES utf8mb4;

"""
_UNSEEN = "accounts and their grants are not dumped: {} lacks SELECT on mysql.*"
_SMALL = 64 * 1024 * 1024


def dump(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    sink: DumpSink,
    selection: Selection | None = None,
    *,
    flag_incomplete: Callable[[Sequence[str]], None] | None = None,
) -> DumpProof:
    """Show the plan, then write every section to `sink`. `flag_incomplete` is as in `DumpOptions`."""
    with naming_locks(context, server), locked(context, server, reading=True) as held:
        proof = _dump(held, cluster, server, sink, selection or Selection(), flag=flag_incomplete)
        if held is not context and not proof.planned_only:
            held.check_lease()
        return proof


def _dump(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    sink: DumpSink,
    selection: Selection,
    *,
    flag: Callable[[Sequence[str]], None] | None,
) -> DumpProof:
    check_rights(context, server, selection)
    check_program(context, server)
    found = read_schemas(context, server)
    marks = read_all_marks(context, server, found)
    _refuse_half_swapped(marks)
    schemas = [schema for name, schema in found.items() if not is_ours(name)]
    excluded = [name for name in marks if is_ours(name)]
    if not schemas:
        raise Refused(
            f"the server in {server.where} has no schema of a user: a backup of it would hide a data loss",
            hint="check that this is the right server and that its volume is mounted",
            code="dump.empty",
        )
    schemas, empty = select(context, server, schemas, selection)
    check_ignored(server, schemas)
    check_routines(context, server, schemas)
    if not context.approve(_plan(cluster, server, schemas, excluded, empty)):
        return DumpProof(server.where, server.version, (), planned_only=True)
    if flag and (partly := [kept.live for kept in incomplete(marks) if selection.holds(kept.live)]):
        flag(partly)
    context.reporter.emit(PhaseStarted("dump", f"dumping {counted(len(schemas), 'schema')}"))
    context.reporter.emit(Progress("dump", 0, about=sum(schema.size for schema in schemas)))
    # started early: the repository opens while the server is still being queried
    writer = SectionWriter(context, sink, server.algorithm)
    writer.text("header", "", _HEADER)
    end_orphans(context, server.place)
    whole = with_history(context, server, schemas)
    _warn(context, server, schemas, marks, whole=whole)
    accounts = _accounts(context, server)
    public = read_public(context, server)
    accounts += [Account(PUBLIC, None, "-- everybody", tuple(public))] if public else []
    for account in accounts:
        writer.text("account", account.name, f"{account.create};\n".encode())
    servers = read_servers(context, server)
    for name, create in servers.items():
        writer.text("server", name, create.encode())
    spans = {}
    for schema in schemas:
        argv = tables_argv(server, schema, history=schema.name in whole, empty=empty.get(schema.name, ()))
        spans[schema.name] = _write_schema(context, server, writer, schema, accounts=accounts, argv=argv)
    for account in accounts:
        writer.text("grants", account.name, _statements(account.grants))
    after, crossings = read_all(context, server)
    catalog = _catalog(server, schemas, accounts, excluded, crossings=crossings)
    catalog["servers"] = list(servers)
    catalog["without_rows"] = empty
    catalog["tablespaces"] = read_tablespaces(context, server)
    catalog["setup"] = read_setup(context, server)
    _name_rounded(context, server, schemas, catalog)
    for schema in schemas:
        catalog["schemas"][schema.name] |= spans[schema.name]
        if after.get(schema.name, schema).counts != schema.counts:
            text = (
                f"objects of schema {schema.name} were created or dropped during its dump; their counts are"
                " not recorded"
            )
            context.reporter.emit(Warned("dump.counts", text))
            catalog["schemas"][schema.name]["counts"] = None
    return DumpProof(server.where, server.version, writer.sections, catalog)


def _name_rounded(
    context: EngineContext, server: Server, schemas: Iterable[Schema], catalog: dict[str, Any]
) -> None:
    for name, columns in rounded_columns(context, server, schemas).items():
        catalog["schemas"][name]["rounded"] = columns
        text = (
            f"FLOAT columns of {name} are dumped with six digits, and can hold more: {', '.join(columns)};"
            " a column that is altered to DOUBLE is dumped exactly"
        )
        context.reporter.emit(Warned("dump.rounded", text))


def _refuse_half_swapped(marks: Mapping[str, Mapping[str, bytes]]) -> None:
    """Refuse while a restore is half done: the backup would hold a state that never existed."""
    kept, loading = kept_and_loading(marks)
    run, half = interrupted_run(kept, loading), next((one.name for one in kept if one.half), "")
    if half:
        about = (
            f"schema {half} holds the replaced tables, and the live schema may lack its views and programs"
        )
    elif run:
        about = f"some schemas are those that run {run} restored, the others are older"
    else:
        return
    raise Refused(
        f"a restore was interrupted: {about}",
        hint=f"run the same hasteward restore again, which repairs this first; or hasteward undo {run}",
        code="dump.half_restored",
    )


def _plan(
    cluster: ClusterRef,
    server: Server,
    schemas: Iterable[Schema],
    excluded: list[str],
    empty: Mapping[str, list[str]],
) -> Plan:
    steps = [Step("write the statements that make the accounts, roles and grants")] * server.sees_accounts
    steps += [
        Step(f"dump schema {schema.name} ({human(schema.size)}) in one transaction") for schema in schemas
    ]
    notes = ["each schema is as it was at one moment, but not all at the same moment"]
    notes += [f"without their rows in {name}: {', '.join(tables)}" for name, tables in empty.items()]
    if not server.sees_accounts:
        notes.append(_UNSEEN.format(server.user))
    if excluded:
        notes.append(f"kept by earlier restores, not dumped: {', '.join(excluded)}")
    return Plan(
        f"dump {cluster} from {server.flavour} {server.version} in {server.where}",
        tuple(steps),
        (),
        tuple(notes),
    )


def _accounts(context: EngineContext, server: Server) -> list[Account]:
    """With skip_name_resolve, MariaDB lists accounts with a host name, but neither loads nor shows them."""
    if not server.sees_accounts:
        context.reporter.emit(Warned("dump.accounts", _UNSEEN.format(server.user)))
        return []
    names = read_names(context, server)
    try:
        return read_accounts(context, server, names)
    except RunFailed as error:
        named = [one for one in names if one[1] and not _NO_HOST_NAME.fullmatch(one[1])]
        if "ERROR 1133 " not in error.message or not named:
            raise
    listed = ", ".join(f"{user}@{host}" for user, host in named)
    text = f"the server ignores accounts with a host name (skip_name_resolve); not dumped: {listed}"
    context.reporter.emit(Warned("dump.accounts", text))
    return read_accounts(context, server, [one for one in names if one not in named])


def _warn(
    context: EngineContext,
    server: Server,
    schemas: Iterable[Schema],
    marks: Mapping[str, Mapping[str, bytes]],
    *,
    whole: Collection[str],
) -> None:
    if poor := [name for rows in marks.values() for name in untouched(context, server, rows)]:
        text = f"an unfinished restore has left these accounts without their grants: {', '.join(poor)}"
        context.reporter.emit(Warned("dump.accounts", text))
    for schema in schemas:
        if schema.unsafe:
            tables = ", ".join(schema.unsafe)
            text = (
                f"tables of {schema.name} are not transactional and may be dumped in the middle of a"
                f" change: {tables}"
            )
            context.reporter.emit(Warned("dump.no_transactions", text))
        for table, why in schema.unread.items():
            text = f"table {table} of {schema.name} cannot be read and is not in the dump: {why}"
            context.reporter.emit(Warned("dump.unread_table", text))
        if empty := ignored(server, schema, only_rows=True):
            text = f"an option file (ignore-table-data) leaves out rows of {schema.name}: {', '.join(empty)}"
            context.reporter.emit(Warned("dump.without_rows", text))
        if schema.versioned and schema.name not in whole:
            tables = ", ".join(schema.versioned)
            text = f"only the current rows of system-versioned tables of {schema.name} are dumped: {tables}"
            context.reporter.emit(Warned("dump.versioned", text))


def _statements(lines: Collection[str]) -> bytes:
    return "".join(f"{line};\n" for line in lines).encode() or b"-- nothing was granted\n"


def schema_options_sql(schema: Schema, *, was: Schema | None = None) -> str:
    """The options of a schema for CREATE DATABASE, or for ALTER DATABASE of a schema that `was` different."""
    commented = schema.comment or (was is not None and was.comment)
    comment = f" COMMENT {quoted(schema.comment)}" if commented else ""
    if schema.encrypted is not None:
        comment += f" /*!80016 DEFAULT ENCRYPTION='{'Y' if schema.encrypted else 'N'}' */"
    return f"CHARACTER SET {schema.charset} COLLATE {schema.collation}{comment}"


def create_sql(schema: Schema) -> bytes:
    """The statements that create the schema and select it for what follows."""
    name = identifier(schema.name)
    return f"\nCREATE DATABASE IF NOT EXISTS {name} {schema_options_sql(schema)};\nUSE {name};\n\n".encode()


def _shared(server: Server) -> list[str]:
    """Options for every dump, as far as the installed dump program has them."""
    wanted = ("--set-gtid-purged=OFF", "--column-statistics=0")
    found = [each for each in wanted if each[2:].partition("=")[0].encode() in server.dumper_help]
    return [*against_option_files(server), *found, "--skip-dump-date", "--no-tablespaces", "--skip-add-locks"]


def _without_views(schema: Schema) -> list[str]:
    """Options that skip our own tables, and views and unreadable tables, which would abort the dump.

    The option ignores case, so for a view ``Orders`` it would also skip the table ``orders``.
    """
    tables = {name.lower() for name in schema.tables}
    skipped = [name for name in (*schema.views, *schema.unread) if name.lower() not in tables]
    skipped += [*schema.standins, *([MARK] if schema.loading else [])]
    return [f"--ignore-table={schema.name}.{name}" for name in skipped]


def tables_argv(server: Server, schema: Schema, *, history: bool, empty: Collection[str] = ()) -> list[str]:
    """Dump tables in one transaction, without LOCK TABLES, triggers, views and the rows of `empty`."""
    options = ["--single-transaction", "--quick", "--skip-triggers", "--skip-add-drop-table"]
    options += _without_views(schema)
    if history:
        options.append("--dump-history")
    options = [*_shared(server), *options]
    if not empty or b"--ignore-table-data" in server.dumper_help:
        rowless = [f"--ignore-table-data={schema.name}.{name}" for name in empty]
        return server.dump_words([*options, *rowless, "--", schema.name])
    # MySQL's program lacks that option, so a second run adds the definitions. Each reads the option file.
    skipped = [f"--ignore-table={schema.name}.{name}" for name in empty]
    runs = ([*options, *skipped, "--", schema.name], [*options, "--no-data", "--", schema.name, *empty])
    both = " && ".join(f"printf '%s\\n' \"$f\" | {shlex.join(server.dump_words(one))}" for one in runs)
    return ["sh", "-c", f"f=$(cat); {both}"]


def programs_argv(server: Server, schema: Schema) -> list[str]:
    """Dump triggers, routines and events."""
    # with --opt, MariaDB's program sets an SQL mode that MySQL no longer has
    only = ["--skip-opt", "--create-options", "--no-data", "--no-create-info", "--no-create-db"]
    kinds = ["--triggers", "--routines", "--events"]
    return server.dump_words([*_shared(server), *only, *kinds, *_without_views(schema), "--", schema.name])


def _write_schema(
    context: EngineContext,
    server: Server,
    writer: SectionWriter,
    schema: Schema,
    *,
    accounts: list[Account],
    argv: list[str],
) -> dict[str, Any]:
    """Returns its spans, for the catalog."""
    name, recorder = schema.name, SpanRecorder()
    writer.text("schema", name, create_sql(schema))
    writer.stream(
        "tables",
        name,
        server.place,
        argv,
        end_marker=END_MARKER,
        feed=server.feed,
        title=title,
        watch=recorder.write,
    )
    names = [(account.user, account.host) for account in accounts]
    programs, views = read_definitions(context, server, schema, accounts=names)
    writer.text("programs", name, programs)
    writer.text("views", name, views)
    return recorder.entry()


def read_definitions(
    context: EngineContext, server: Server, schema: Schema, *, accounts: Iterable[tuple[str, str | None]] = ()
) -> tuple[bytes, bytes]:
    """The stored programs and views of a schema as statements; views that cannot be created again are
    reported.

    `accounts` are users and hosts, if known: the definer of a view may have been dropped.
    """
    programs, views = NO_PROGRAMS, NO_VIEWS
    if schema.triggers or schema.routines or schema.events:
        programs = _small(context, server, programs_argv(server, schema), f"the programs of {schema.name}")
    if schema.views:
        found = read_views(context, server, schema)
        invalid = [f"{view.name} ({view.invalid})" for view in found if view.invalid]
        if invalid:
            text = f"views of {schema.name} refer to missing objects: {', '.join(invalid)}"
            context.reporter.emit(Warned("dump.broken_views", text))
        known = accounts or read_names(context, server)
        views = views_sql(found, {account_sql(user, host) for user, host in known})
    return programs, views


def _small(context: EngineContext, server: Server, argv: list[str], what: str) -> bytes:
    parts = bytearray()

    def keep(data: bytes | memoryview) -> None:
        if len(parts) + len(data) > _SMALL:
            raise Unproven(f"{what} are more than {human(_SMALL)}")
        parts.extend(data)

    download(context, server.place, argv, keep, what=what, algorithm=server.algorithm, feed=server.feed)
    if END_MARKER not in parts[-512:]:
        raise Unproven(f"{what} do not end with {END_MARKER.decode()!r}", code="proof.end_marker")
    return bytes(parts)


def _catalog(
    server: Server,
    schemas: Iterable[Schema],
    accounts: Iterable[Account],
    excluded: list[str],
    *,
    crossings: Iterable[Crossing],
) -> dict[str, Any]:
    """The engine's part of the manifest: names and counts, no passwords."""
    return {
        "flavour": server.flavour.value,
        "lower_case_table_names": server.lower_case,
        "time_zone": server.zone,
        "schemas": {
            schema.name: {
                "charset": schema.charset,
                "collation": schema.collation,
                "bytes": schema.size,
                "sizes": dict(nlargest(SIZED, schema.sizes.items(), key=itemgetter(1))),
                "comment": schema.comment,
                "encrypted": schema.encrypted,
                "tables": {name: engine for name, engine in schema.tables.items() if name != MARK},
                "movable": not schema.placed,
                "sequences": list(schema.sequences),
                "versioned": list(schema.versioned),
                "without_rows": ignored(server, schema, only_rows=True),
                "counts": schema.counts,
            }
            for schema in schemas
        },
        "crossings": [
            {"schema": one.schema, "table": one.table, "key": one.key, "target": one.target}
            for one in crossings
        ],
        "accounts": [account.name for account in accounts],
        "rights": {account.name: shown_rights(account.grants) for account in accounts},
        "excluded": excluded,
        "galera": server.galera,
    }
