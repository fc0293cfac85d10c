"""Builds the options of the installed dump program, and finds what it would omit or write wrongly."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence

from hasteward import EngineContext, Refused, located
from hasteward_sql.mysql.collect.catalog import MARKER_TABLE, Schema, not_system_schema
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.facts.quoting import encoded

_OWN = not_system_schema("TABLE_SCHEMA")
#: bytes of options that fit into the URL of an exec beside the wrapper
_URL_BYTES = 800
#: half of the bytes that Linux allows for arguments
_ARGUMENT_BYTES = 1024 * 1024
#: what the kernel needs for each argument besides its text
_ARGUMENT_OVERHEAD = 9
#: Runs "$@" with more arguments from the first line of standard input. The other lines are the option file.
_ARGUMENTS_FROM_STDIN = 'IFS= read -r w; eval "exec \\"\\$@\\" $(printf %b "$w")"'
#: MariaDB can load the history of a system-versioned table since this version
_HISTORY_SINCE = (10, 11)
_NOT_PLAIN = re.compile(rb"[^ -\[\]-~]")


def dump_command(server: Server, options: Sequence[str]) -> tuple[list[str], str]:
    """Return the dump program's command line and standard input.

    Options that are too long for the URL of a Kubernetes exec are sent on standard input.
    """
    words = shlex.join(options).encode()
    if len(words) <= _URL_BYTES:
        return server.dump_words(options), server.feed
    line = as_line(shlex.join(options))
    return ["sh", "-c", _ARGUMENTS_FROM_STDIN, "sh", *server.dump_words([])], f"{line}\n{server.feed}"


def as_line(text: str) -> str:
    """Return one line of ASCII that ``printf %b`` turns into `text`.

    A shell script can then take any text from its standard input with a single ``read``.
    """
    return _NOT_PLAIN.sub(lambda match: b"\\0%03o" % ord(match[0]), encoded(text)).decode()


def fits_command_line(options: Iterable[str]) -> bool:
    """Return whether the options are safely within the kernel's limit for a command line.

    Each argument also costs `_ARGUMENT_OVERHEAD` bytes, for its pointer and its closing NUL.
    """
    return sum(len(option.encode()) + _ARGUMENT_OVERHEAD for option in options) <= _ARGUMENT_BYTES


def _common_options(server: Server) -> list[str]:
    """Return the options for every dump, as far as the installed dump program supports them."""
    wanted = ("--set-gtid-purged=OFF", "--column-statistics=0")
    supported = [option for option in wanted if option[2:].partition("=")[0].encode() in server.dumper_help]
    return [
        *supported,
        "--skip-dump-date",
        "--no-tablespaces",
        "--skip-add-locks",
    ]


def _ignore_options(schemas: Sequence[Schema]) -> list[str]:
    """Return --ignore-table for our own tables, and for views and unreadable tables, which abort a dump.

    The option ignores case, so it is not given for a view ``Orders`` beside a table ``orders``.
    """
    tables: set[str] = set()
    undumpable = []
    ours = []
    for schema in schemas:
        tables.update(f"{schema.name}.{name}".lower() for name in schema.tables)
        undumpable += [f"{schema.name}.{name}" for name in (*schema.views, *schema.unread)]
        ours += [f"{schema.name}.{name}" for name in schema.standins]
        if schema.loading:
            ours.append(f"{schema.name}.{MARKER_TABLE}")
    skipped = [name for name in undumpable if name.lower() not in tables]
    return [f"--ignore-table={name}" for name in skipped + ours]


def _base_table_options(server: Server) -> list[str]:
    """Return the basic options for dumping tables: in one transaction, streamed, and without triggers."""
    return [
        *_common_options(server),
        "--single-transaction",
        "--quick",
        "--skip-triggers",
        "--skip-add-drop-table",
    ]


def skips_rows(server: Server) -> bool:
    """Return whether the dump program can leave out the rows of single tables.

    MySQL's program cannot, and needs a second run with `definitions_options`.
    """
    return b"--ignore-table-data" in server.dumper_help


def tables_options(
    server: Server, schemas: Sequence[Schema], empty: Mapping[str, Sequence[str]], more: Sequence[str] = ()
) -> list[str]:
    """Return the options that dump the tables of `schemas` in one transaction, without triggers and views.

    `empty` has the tables whose rows are left out, by schema. `more` has additional options.
    """
    names = [schema.name for schema in schemas]
    skip = "--ignore-table-data" if skips_rows(server) else "--ignore-table"
    skipped = []
    for name in names:
        skipped += [f"{skip}={name}.{table}" for table in empty.get(name, ())]
    skipped += _ignore_options(schemas)
    return [*_base_table_options(server), *more, *skipped, "--no-create-db", "--databases", "--", *names]


def definitions_options(server: Server, schema: str, tables: Sequence[str]) -> list[str]:
    """Return the options that dump these tables without their rows."""
    return [*_base_table_options(server), "--no-data", "--", schema, *tables]


def programs_options(server: Server, schemas: Sequence[Schema]) -> list[str]:
    """Return the options that dump only the triggers, routines and events of `schemas`."""
    # with --opt, MariaDB's program sets an SQL mode that MySQL no longer has
    only = ["--skip-opt", "--create-options", "--no-data", "--no-create-info", "--no-create-db"]
    # --events fails for a user who is denied EVENT, and who then sees none
    kinds = ["--triggers", "--routines", *(["--events"] if any(schema.events for schema in schemas) else [])]
    several = ["--databases"] if len(schemas) > 1 else []
    names = [schema.name for schema in schemas]
    return [*_common_options(server), *only, *kinds, *_ignore_options(schemas), *several, "--", *names]


def check_program(context: EngineContext, server: Server) -> None:
    """Refuse MariaDB's dump program for a MySQL server with generated columns.

    It writes values for them, and MySQL rejects these on restore.
    """
    if server.flavour is not Flavour.MYSQL or b"MariaDB" not in server.dumper_help:
        return
    generated = "EXTRA LIKE 'VIRTUAL GENERATED%' OR EXTRA LIKE 'STORED GENERATED%'"
    named = f"SELECT {as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')} FROM information_schema.COLUMNS"  # noqa: S608 - words of ours
    rows = server.rows(context, f"{named} WHERE ({generated}) AND {_OWN} LIMIT 1")
    if rows:
        table = ".".join(map(str, rows[0]))
        raise Refused(
            f"{server.dumper} {located(server.place)} is MariaDB's, and table {table} of this MySQL has a"
            " generated column: such a backup could not be restored",
            hint="install MySQL's own mysql and mysqldump there, first on the PATH",
            code="dump.program",
        )


def without_history(
    context: EngineContext, server: Server, schemas: Iterable[Schema]
) -> set[tuple[str, str]]:
    """Return schema and name of the system-versioned tables whose history a server could not load."""
    versioned = {(schema.name, table) for schema in schemas for table in schema.versioned}
    if not versioned or server.release < _HISTORY_SINCE:
        return versioned
    by_transaction = "DATA_TYPE = 'bigint' AND GENERATION_EXPRESSION = 'ROW START'"
    names = f"{as_hex('TABLE_SCHEMA')}, {as_hex('TABLE_NAME')}"
    sql = f"SELECT {names} FROM information_schema.COLUMNS WHERE {_OWN} AND {by_transaction}"  # noqa: S608 - words of ours
    return versioned & {(str(schema), str(table)) for schema, table in server.rows(context, sql)}
