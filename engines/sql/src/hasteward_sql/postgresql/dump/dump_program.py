"""Builds the command that dumps a database and reads its catalog in the same snapshot.

The command prints pg_dump's output, a zero byte, and the results of the catalog queries.

A psql session exports its snapshot and reads the catalog, while pg_dump starts in that snapshot. The session
locks no table: a migration would queue up behind it, and pg_dump behind the migration. Instead it looks for
schema changes (`collect.definition_changes`) when pg_dump prints its first line, and so has its locks and all
definitions. Rows are passed on only after that check, so a failed attempt is short. A migration that waits
for pg_dump's locks is not mistaken for a change.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, Final

from hasteward import EngineContext, Question
from hasteward_sql.postgresql.collect.client import (
    Login,
    decode,
    environment,
    read_only_session,
    utf8_conninfo,
)
from hasteward_sql.postgresql.collect.definition_changes import changes_sql
from hasteward_sql.postgresql.facts.encoding import ANY_BYTES, codec_of, decoded
from hasteward_sql.postgresql.facts.excluded_rows import LARGE_OBJECTS, Name
from hasteward_sql.postgresql.facts.quoting import conninfo, identifier
from hasteward_sql.postgresql.names import AIDS_SCHEMA, NEW_PREFIX, OLD_PREFIX

#: the timeout of each catalog query
CATALOG_TIMEOUT_SECONDS: Final = 120
#: near the end of every complete dump
END_MARKER: Final = b"-- PostgreSQL database dump complete"
#: begins the line of a failed attempt that names the objects
CHANGED: Final = "rewritten, renamed or dropped meanwhile:"
#: Adds the tables on standard input, up to an empty line: the arguments of an exec are limited to 8 KiB.
#: pg_dump reads them in the encoding of the dump.
_WITHOUT_ROWS = 'while IFS= read -r t && [ -n "$t" ]; do set -- "$@" "--exclude-table-data=$t"; done\n'
#: Arguments: the psql command, the end of its script, the pg_dump command. Input: the password, then psql's.
#: Descriptor 5 takes the snapshot's name back to pg_dump, or an empty line if psql has failed; 6 takes
#: pg_dump's exit status. Every subshell has a trap, as `hasteward_kit.streams.wrapper` demands.
#: The empty line is also sent after a TERM: its reader may have missed the signal, and sees no end of file.
_IN_SNAPSHOT = r"""T() { trap 'exit 143' TERM PIPE; }; T
q=$1 e=$2; shift 2
IFS= read -r p
exec 3>&1 4<&0
r=$(T; : | {
 T; exec 6>&1 5>/dev/fd/0
 { T; read -r s && [ -n "$s" ] && printf '%s\n' "$p" | "$@" "--snapshot=$s"; echo $? >&6; } | {
  T; c=$(T; { T; cat <&4; read -r l && echo "$l" >&3; printf %s "$e" 2>&-; } |
   { trap : TERM PIPE; eval "$q"; echo >&5; })
  case $c in (*true) cat && printf '\0%s' "$c" ;; (*) false ;; esac
 } >&3
}) && exit "${r:-1}"
"""
#: Prints "true" if nothing has changed, or else the changes to stderr, through cat: psql 12 has no \warn.
CHECK_CHANGES: Final = (
    f"\\gset\n\\if :same\n\\echo true\n\\else\n\\o |cat >&2\n\\qecho {CHANGED} :changed\n\\o\n\\endif\n"
)
#: Compares the objects of the snapshot with the current ones. It is left unterminated, so that it runs only
#: when `CHECK_CHANGES` follows, after pg_dump has taken its locks.
COMPARE: Final = "COMMIT \\; EXECUTE changes(:'objects')\n"


@dataclass(frozen=True, slots=True)
class DatabaseDump:
    """What to dump of the database `name`.

    `argv` is pg_dump's command, and `table_patterns` name the tables whose rows it must leave out.
    `watch_script` lists the objects for `COMPARE`. `statements` are the catalog queries for its snapshot.
    """

    name: str
    argv: Sequence[str]
    table_patterns: Sequence[str]
    watch_script: str
    statements: Sequence[str]


def content_argv(database: str, encoding: str) -> list[str]:
    """Return the pg_dump command for the content of a database, without environment and login options."""
    # Owners and privileges have their own section, so that an unprivileged role can load the content. The
    # database's own encoding is kept, as in pg_dumpall: not all stored text is valid in another one.
    plain = ["--no-owner", "--no-privileges", f"--encoding={encoding}", "-d", conninfo(database)]
    our_schemas = (f"{NEW_PREFIX}*", f"{OLD_PREFIX}*", AIDS_SCHEMA)
    return ["pg_dump", *plain, *(f"--exclude-schema={pattern}" for pattern in our_schemas)]


def database_dump(
    row: Mapping[str, Any], options: Sequence[str], *, without_rows: Sequence[Name], statements: Sequence[str]
) -> DatabaseDump:
    """Describe the dump of the database in `row`. `options` are for pg_dump.

    Tables that are dumped `without_rows` are not watched for changes.
    """
    name = str(row["datname"])
    encoding = str(row["encoding_name"])
    if LARGE_OBJECTS in without_rows:
        options = [*options, "--no-blobs"]
    # pg_dump expects the names in the database's encoding.
    patterns = [
        decoded(f"{identifier(schema)}.{identifier(table)}".encode(codec_of(encoding), "surrogateescape"))
        for schema, table in without_rows
    ]
    watch_script = (
        "DEALLOCATE ALL;\n"  # a pooler need not reset its sessions
        f"PREPARE changes AS {changes_sql(without_rows)};\nEXECUTE changes('{{}}') \\gset\n"
    )
    argv = [*content_argv(name, encoding), *options]
    return DatabaseDump(name, argv, patterns, watch_script, [sql.strip() for sql in statements])


def dump_command(context: EngineContext, login: Login, dump: DatabaseDump) -> Question:
    """Return the command that makes one `dump`, together with its standard input.

    A second session runs the catalog queries in pg_dump's snapshot. If there are none, pg_dump runs alone.
    """
    # The tables to dump without rows go on standard input, because the arguments of an exec are limited.
    # The shell reads them up to an empty line.
    feed = "".join(f"{pattern}\n" for pattern in dump.table_patterns) + "\n"
    if dump.statements:
        shell = [_WITHOUT_ROWS + _IN_SNAPSHOT, "sh", psql_command(login, dump.name), CHECK_CHANGES]
        queries = "".join(f"{sql};\n\\echo ,\n" for sql in dump.statements)
        # The password comes twice: for the shell to pass to pg_dump, and as `login.feed` for psql.
        feed += f"{login.password}\n{login.feed}{snapshot_script(login)}{dump.watch_script}{queries}{COMPARE}"
    else:
        shell = [f'{_WITHOUT_ROWS}exec "$@"', "sh"]
        feed += login.feed
    return Question(login.place, shell_command(context, login, *shell, *dump.argv), feed)


def shell_command(context: EngineContext, login: Login, script: str, *arguments: str) -> list[str]:
    """Return the command that runs `script` in the environment of a dump's client programs."""
    # server messages are parsed, so they must be in English
    variables = environment(context, "lc_messages=C", *login.settings, login=login)
    return [*variables, "sh", "-c", script, *arguments]


def psql_command(login: Login, database: str) -> str:
    """Return the shell command for the psql that runs beside pg_dump."""
    return shlex.join(["psql", "-XAtq", "-vON_ERROR_STOP=1", *login.options, "-d", utf8_conninfo(database)])


def snapshot_script(login: Login) -> str:
    """Return the psql script that exports a snapshot, whose name reaches pg_dump through descriptor 5."""
    export = "BEGIN ISOLATION LEVEL REPEATABLE READ;\nSELECT pg_export_snapshot() \\g /dev/fd/5\n"
    return read_only_session(login, CATALOG_TIMEOUT_SECONDS) + ANY_BYTES + export


def parse_catalog_results(login: Login, appendix: bytes) -> list[Any]:
    """Return the results of the catalog queries, which follow the dump as ``{...},{...},true``.

    The final ``true`` confirms that the schema has not changed, and is dropped.
    """
    *documents, _unchanged = decode(b"[%b]" % appendix, login)
    return list(documents)
