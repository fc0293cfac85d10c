"""The options for the installed dump program, what it cannot write, and what its option files tell it."""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterable, Mapping, Sequence

from hasteward import EngineContext, Refused
from hasteward_sql.mysql.catalog import MARK, Schema, of_users
from hasteward_sql.mysql.client import Flavour, Server, shown

#: With these a dump lacks something, selects or drops the live schema, or makes the server a replica.
_HARMFUL = (
    b"all-databases|databases|add-drop-database|routines|events|no-data|no-create-info|force|compact"
    b"|master-data|source-data|dump-slave|dump-replica|apply-slave-statements|apply-replica-statements"
)
_SWITCHED_ON = re.compile(rb"^(%b) +(?:TRUE|[12])$" % _HARMFUL, re.MULTILINE)
#: Without these a dump loses engines and AUTO_INCREMENT, shifts times, or cannot be proven or loaded.
#: Without the last, it fails if the repository is slow.
_SWITCHED_OFF = re.compile(
    rb"^(create-options|tz-utc|set-charset|quote-names|comments|network-timeout) +FALSE$", re.MULTILINE
)
_WHERE = re.compile(rb"^where +(?!\(No default value\))\S", re.MULTILINE)
_IGNORED = re.compile(rb"^ignore-table([-_]data)?=(.*?) ?$", re.MULTILINE)
_OWN = of_users("TABLE_SCHEMA")
#: Bytes of options that fit into the URL of an exec beside the wrapper, and half of what Linux allows.
_IN_URL, _IN_KERNEL = 800, 1024 * 1024
#: what the kernel needs for each argument besides its text
_POINTER = 9
#: Runs "$@" with the further words in the first line of its input. The rest of that is the option file.
_MORE_WORDS = 'IFS= read -r w; eval "exec \\"\\$@\\" $(printf %b "$w")"'
_NOT_PLAIN = re.compile(rb"[^ -\[\]-~]")


def command(server: Server, options: Sequence[str]) -> tuple[list[str], str]:
    """The dump program's command line and standard input, which carries `options` if they are many."""
    words = shlex.join(options).encode()
    if len(words) <= _IN_URL:
        return server.dump_words(options), server.feed
    line = as_line(shlex.join(options))
    return ["sh", "-c", _MORE_WORDS, "sh", *server.dump_words([])], f"{line}\n{server.feed}"


def as_line(text: str) -> str:
    """Return one line of ASCII that ``printf %b`` turns into `text`."""
    return _NOT_PLAIN.sub(lambda found: b"\\0%03o" % ord(found[0]), text.encode()).decode()


def fits(options: Iterable[str]) -> bool:
    """Whether a program can be started with them."""
    return sum(len(option.encode()) + _POINTER for option in options) <= _IN_KERNEL


def _shared(server: Server) -> list[str]:
    """Options for every dump, as far as the installed dump program has them."""
    wanted = ("--set-gtid-purged=OFF", "--column-statistics=0")
    found = [each for each in wanted if each[2:].partition("=")[0].encode() in server.dumper_help]
    return [*against_option_files(server), *found, "--skip-dump-date", "--no-tablespaces", "--skip-add-locks"]


def _without_views(schemas: Sequence[Schema]) -> list[str]:
    """Options that skip our own tables, and views and unreadable tables, which would abort the dump.

    The option ignores case, so for a view ``Orders`` it would also skip the table ``orders``.
    """
    tables = {f"{schema.name}.{name}".lower() for schema in schemas for name in schema.tables}
    skipped = [f"{schema.name}.{name}" for schema in schemas for name in (*schema.views, *schema.unread)]
    skipped = [name for name in skipped if name.lower() not in tables]
    for schema in schemas:
        skipped += [f"{schema.name}.{name}" for name in (*schema.standins, *[MARK] * schema.loading)]
    return [f"--ignore-table={name}" for name in skipped]


def _for_tables(server: Server) -> list[str]:
    return [*_shared(server), "--single-transaction", "--quick", "--skip-triggers", "--skip-add-drop-table"]


def skips_rows(server: Server) -> bool:
    """Whether it can dump some tables without their rows. MySQL's needs a run with `definitions_options`."""
    return b"--ignore-table-data" in server.dumper_help


def tables_options(
    server: Server, schemas: Sequence[Schema], empty: Mapping[str, Sequence[str]], more: Sequence[str] = ()
) -> list[str]:
    """Dump tables in one transaction, without LOCK TABLES, triggers, views and the rows of `empty`."""
    names = [schema.name for schema in schemas]
    skip = "--ignore-table-data" if skips_rows(server) else "--ignore-table"
    skipped = [f"{skip}={name}.{table}" for name in names for table in empty.get(name, ())]
    skipped += _without_views(schemas)
    return [*_for_tables(server), *more, *skipped, "--no-create-db", "--databases", "--", *names]


def definitions_options(server: Server, schema: str, tables: Sequence[str]) -> list[str]:
    """Dump these tables without their rows."""
    return [*_for_tables(server), "--no-data", "--", schema, *tables]


def programs_options(server: Server, schema: Schema) -> list[str]:
    """Dump triggers, routines and events."""
    # with --opt, MariaDB's program sets an SQL mode that MySQL no longer has
    only = ["--skip-opt", "--create-options", "--no-data", "--no-create-info", "--no-create-db"]
    kinds = ["--triggers", "--routines", "--events"]
    return [*_shared(server), *only, *kinds, *_without_views([schema]), "--", schema.name]


def against_option_files(server: Server) -> list[str]:
    """Options that take back what option files have set; the program's help shows that."""
    return [
        *(f"--{name.decode()}=0" for name in _SWITCHED_ON.findall(server.dumper_help)),
        *(f"--{name.decode()}=1" for name in _SWITCHED_OFF.findall(server.dumper_help)),
        *(["--where=1"] if _WHERE.search(server.dumper_help) else []),
    ]


def ignored(server: Server, schema: Schema, *, only_rows: bool) -> list[str]:
    """The tables that option files leave out, wholly or `only_rows`. No option takes that back."""
    found = _IGNORED.findall(server.dumper_help)
    names = {name.decode(errors="replace").lower() for rows, name in found if bool(rows) == only_rows}
    return [name for name in schema.tables if f"{schema.name}.{name}".lower() in names]


def check_ignored(server: Server, schemas: Iterable[Schema]) -> None:
    """Refuse if the dump program would skip tables of these schemas, and their triggers with them."""
    if found := [f"{one.name}.{name}" for one in schemas for name in ignored(server, one, only_rows=False)]:
        raise Refused(
            f"an option file (ignore-table) hides tables and their triggers from {server.dumper}:"
            f" {', '.join(found)}",
            hint="take ignore-table out of my.cnf and give it on the command line of your own dumps",
            code="dump.ignored_tables",
        )


def check_program(context: EngineContext, server: Server) -> None:
    """Refuse MariaDB's dump program for a MySQL server with generated columns.

    It writes values for them, and MySQL rejects these on restore.
    """
    if server.flavour is not Flavour.MYSQL or b"MariaDB" not in server.dumper_help:
        return
    generated = "EXTRA LIKE 'VIRTUAL GENERATED%' OR EXTRA LIKE 'STORED GENERATED%'"
    named = f"SELECT {shown('TABLE_SCHEMA')}, {shown('TABLE_NAME')} FROM information_schema.COLUMNS"  # noqa: S608 - words of ours
    rows = server.rows(context, f"{named} WHERE ({generated}) AND {_OWN} LIMIT 1")
    if rows:
        table = ".".join(map(str, rows[0]))
        raise Refused(
            f"{server.dumper} in {server.place} is MariaDB's, and table {table} of this MySQL has a generated"
            " column: such a backup could not be restored",
            hint="install MySQL's own mysql and mysqldump there, first on the PATH",
            code="dump.program",
        )


def without_history(context: EngineContext, server: Server, schemas: Iterable[Schema]) -> set[str]:
    """The schemas whose system-versioned tables cannot be dumped with their history.

    If the dump program is asked for history, it fails at a transaction-precise table.
    """
    names = {schema.name for schema in schemas if schema.versioned}
    if not names or b"dump-history" not in server.dumper_help:
        return names
    counting = "DATA_TYPE = 'bigint' AND GENERATION_EXPRESSION = 'ROW START'"
    sql = (
        f"SELECT DISTINCT {shown('TABLE_SCHEMA')} FROM information_schema.COLUMNS WHERE {_OWN} AND {counting}"  # noqa: S608 - words of ours
    )
    return names & {str(name) for (name,) in server.rows(context, sql)}


def rounded_columns(
    context: EngineContext, server: Server, schemas: Iterable[Schema]
) -> dict[str, list[str]]:
    """The columns whose values a dump may round, by schema.

    A server prints a FLOAT with six digits, unless its type says how many, and no option of the dump program
    changes that.
    """
    tables = {schema.name: schema.tables for schema in schemas}
    names = ", ".join(map(shown, ("TABLE_SCHEMA", "TABLE_NAME", "COLUMN_NAME")))
    kind = "DATA_TYPE = 'float' AND NUMERIC_SCALE IS NULL AND IFNULL(GENERATION_EXPRESSION, '') = ''"
    sql = f"SELECT {names} FROM information_schema.COLUMNS WHERE {_OWN} AND {kind}"  # noqa: S608 - words of ours
    found: dict[str, list[str]] = {}
    for schema, table, column in sorted(tuple(map(str, row)) for row in server.rows(context, sql)):
        if table in tables.get(schema, ()):
            found.setdefault(schema, []).append(f"{table}.{column}")
    return found
