"""Dumps one database after the other. One that is dropped or renamed meanwhile is left out with a warning."""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from hasteward import (
    TAIL_BYTES,
    Captured,
    EngineContext,
    HastewardError,
    Question,
    RunFailed,
    SectionWriter,
    Warned,
    require_end,
)
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.client import (
    Login,
    Query,
    environment,
    one_line,
    query,
    run_each,
)
from hasteward_sql.postgresql.collect.extension_tables import rows_left_out
from hasteward_sql.postgresql.collect.ownership import After, Before, after_query, before_query
from hasteward_sql.postgresql.collect.replica import Position, positions_query
from hasteward_sql.postgresql.collect.waits import with_what_it_waited_for
from hasteward_sql.postgresql.dump.catalog import database_entry
from hasteward_sql.postgresql.dump.failures import explained
from hasteward_sql.postgresql.dump.incomplete import without_load
from hasteward_sql.postgresql.dump.sql import SESSION, connect_sql, sequences_sql
from hasteward_sql.postgresql.facts.encoding import codec_of, decoded, printable
from hasteward_sql.postgresql.facts.inventory import title
from hasteward_sql.postgresql.facts.ownership import Ownership, rights_sql
from hasteward_sql.postgresql.facts.quoting import conninfo, identifier, literal
from hasteward_sql.postgresql.facts.release import Release
from hasteward_sql.postgresql.facts.spans import SpanRecorder
from hasteward_sql.postgresql.facts.without_rows import WithoutRows
from hasteward_sql.postgresql.names import AIDS_SCHEMA, BUILTIN_DATABASES, NEW_PREFIX

_END_MARKER = b"-- PostgreSQL database dump complete"
_UNRESTRICT = re.compile(rb"\n(\\unrestrict [A-Za-z0-9]+\n)\n*\Z")
_LIMITED = 'ulimit -v "$1" && shift && exec "$@"'
#: Adds the tables on standard input, up to an empty line: the arguments of an exec are limited to 8 KiB.
#: pg_dump reads them in the encoding of the dump.
_WITHOUT_ROWS = (
    'while IFS= read -r t && [ -n "$t" ]; do set -- "$@" "--exclude-table-data=$t"; done; exec "$@"'
)
#: for the spans of all databases together, because a manifest is read into memory
_SPAN_BYTES = 3 * 1024 * 1024
_PUBLIC = ("SCHEMA", "public")
#: since PostgreSQL 15 the schema "public" belongs to pg_database_owner
_DATABASE_OWNER_FROM = 15


@dataclass(frozen=True, slots=True)
class Source:
    """The server that is dumped.

    `primary` is needed only for a replica, None if unknown. `memory_limit` is the address space for pg_dump
    in bytes, 0 for no limit. `parameters` names the place where server settings are changed.
    """

    login: Login
    release: Release
    in_recovery: bool
    primary: Login | None = None
    memory_limit: int = 0
    parameters: str = "postgresql.conf"


@dataclass(frozen=True, slots=True)
class _Prefetched:
    """What was read about a database before its turn; None where it has to be read (again)."""

    before: Before | None = None
    created: Query[bytes] | None = None


class DatabaseWriter:
    """Writes databases of one server into one dump."""

    def __init__(
        self,
        context: EngineContext,
        source: Source,
        writer: SectionWriter,
        options: Sequence[str],
        without_rows: Mapping[str, WithoutRows],
    ) -> None:
        self._context = context
        self._source = source
        self._writer = writer
        self._options = options
        self._without_rows = without_rows
        self._any_bytes: set[str] = set()
        self._room = _SPAN_BYTES
        self.gone: list[str] = []

    def write(self, databases: Sequence[Mapping[str, Any]], first: Query[Before]) -> dict[str, Any]:
        """Dump all of them and return their manifest entries. `first` was read before the first one's
        content.

        Between two databases, the queries about both run in parallel.
        """
        names = [str(row["datname"]) for row in databases]
        self._any_bytes = {str(row["datname"]) for row in databases if row["encoding_name"] == "SQL_ASCII"}
        created = self._create_query(names[0])
        run_each(self._context, created)
        prefetched = _Prefetched(_result_or_none(first), created)
        entries: dict[str, Any] = {}
        for row, following in zip(databases, [*names[1:], ""], strict=True):
            name = str(row["datname"])
            try:
                with self._writer.together():
                    entries[name], prefetched = self._write(row, prefetched, following)
            except HastewardError as error:
                if self._writer.torn or not self._is_gone(row):
                    login = self._source.login
                    told = explained(error, source=login, database=name, where=self._source.parameters)
                    # a replica only replays a lock: the session that holds it is on the primary
                    asked = (self._source.primary if self._source.in_recovery else None) or login
                    raise with_what_it_waited_for(self._context, asked, told, name) from error
                self._leave_out(name)
                prefetched = _Prefetched()
        return entries

    def _write(
        self, row: Mapping[str, Any], prefetched: _Prefetched, following: str
    ) -> tuple[dict[str, Any], _Prefetched]:
        """Dump one database. Returns its manifest entry and what was read about the following one."""
        context, source, name = self._context, self._source, str(row["datname"])
        major = source.release.major
        before, created = prefetched.before, prefetched.created
        if before is None:
            before = before_query(context, source.login, name, major).run(context)
            created = self._create_query(name)
            run_each(context, created)
        spans = self._content(row, created)
        asked = after_query(context, source.login, name, major, following=following)
        positions = self._positions_query(name)
        created = self._create_query(following)
        run_each(context, asked, positions, created)
        if source.in_recovery:
            self._sequences(positions, name)
        after, ownership, sizes, upcoming = self._after(asked, name, following)
        counts, owners = before
        if _PUBLIC not in ownership.owners:
            # a dropped "public" exists again in a new database and must not stay with the loading role
            owner = "pg_database_owner" if major >= _DATABASE_OWNER_FROM else source.login.user
            owners = {**owners, _PUBLIC: owner}
        self._writer.text("rights", name, without_load(rights_sql(owners, ownership), row))
        if counts != after:
            text = (
                f"objects of database {name} were created or dropped during its dump; their counts are not"
                " recorded"
            )
            context.reporter.emit(Warned("dump.counts", text))
        entry = database_entry(row, after if counts == after else None, ownership)
        entry["sizes"] = sizes
        entry["roles"] = printable(sorted({*owners.values(), *ownership.roles}))
        if "incomplete" in row:
            # pg_dump does not see the CHECKs that the load had put off
            entry |= {"incomplete": True, "counts": None}
        if spans and (size := len(ascii(spans))) <= self._room:
            entry["spans"] = spans
            self._room -= size
        if emptied := self._without_rows.get(name):
            entry["emptied"] = printable(emptied.tables)
            entry["not_valid"] = printable([[*key.table, key.name] for key in emptied.keys])
        entry["left_out"] = self._report_missing(name, ownership)
        return entry, _Prefetched(upcoming, created)

    def _after(self, asked: Query[After], name: str, following: str) -> After:
        """The results for both databases; if the query failed, only those of this one."""
        try:
            return asked.result()
        except RunFailed:
            if not following:
                raise
            major = self._source.release.major
            query = after_query(self._context, self._source.login, name, major, following="")
            return query.run(self._context)

    def _is_gone(self, row: Mapping[str, Any]) -> bool:
        """Whether the database was dropped, renamed or closed; False if that cannot be read."""
        sql = (
            "SELECT to_json(NOT EXISTS (SELECT FROM pg_database WHERE datallowconn AND datconnlimit <> -2"
            f" AND oid = {int(row['oid'])} AND datname = {literal(str(row['datname']))}))"
        )
        try:
            return bool(query(self._context, self._source.login, sql))
        except HastewardError:
            return False

    def _leave_out(self, name: str) -> None:
        self.gone.append(name)
        text = f"database {name} was dropped, renamed or closed during the backup and is not in it"
        self._context.reporter.emit(Warned("dump.gone", text))

    def _report_missing(self, name: str, ownership: Ownership) -> list[str]:
        """Report what a restore cannot bring back, or only as superuser. Returns the tables whose rows are
        left out.
        """
        context, reporter = self._context, self._context.reporter
        left_out: list[tuple[str, str]] = []
        if ownership.members:
            left_out = rows_left_out(context, self._source.login, name, ownership.members)
        for table, extension in left_out:
            text = (
                f"database {name}: pg_dump leaves out the rows of table {table}, because it belongs to"
                " extension"
                f" {extension}, which does not mark it as configuration; to include them:"
                f" ALTER EXTENSION {extension} DROP TABLE {table}"
            )
            reporter.emit(Warned("dump.extension_rows", text))
        if ownership.superuser:
            text = (
                f"database {name} has objects that only a superuser can create, so its restore needs"
                f" --as-superuser: {some(ownership.superuser)}"
            )
            reporter.emit(Warned("dump.superuser", text))
        return [table for table, _ in left_out]

    def _create_query(self, name: str) -> Query[bytes] | None:
        """The statements that create the database and connect to it; None for a database that every server
        has.
        """
        if not name or name in BUILTIN_DATABASES:
            return None
        source = self._source
        what = f"the dump of create {name}"

        def parse(answer: Captured) -> bytes:
            if answer.exit_status != 0:
                message = (
                    f"{what} in {source.login} exited with {answer.exit_status}: {one_line(answer.stderr)}"
                )
                raise RunFailed(message, code="dump.failed")
            require_end(what, source.login.place, answer.stdout[-TAIL_BYTES:], _END_MARKER)
            return answer.stdout

        # with no schema selected, pg_dump writes only CREATE DATABASE, owner, privileges, comment, settings,
        # \connect
        only = ["--create", "--schema=pg_toast", "--exclude-schema=pg_toast"]
        if name in self._any_bytes:
            only.append("--encoding=SQL_ASCII")  # it reads the names of all objects nevertheless
        argv = [*_pg_dump(self._context, source.login), *only, "-d", conninfo(name), *self._options]
        if source.memory_limit:
            argv = ["sh", "-c", _LIMITED, "sh", str(source.memory_limit // 1024), *argv]
        return Query(Question(source.login.place, argv, source.login.feed), parse)

    def _content(self, row: Mapping[str, Any], created: Query[bytes] | None) -> list[str]:
        """Returns the spans of the content."""
        source, writer, recorder = self._source, self._writer, SpanRecorder()
        name, encoding = str(row["datname"]), str(row["encoding_name"])
        if created is None:
            writer.text("create", name, connect_sql(name))
        else:
            writer.text("create", name, without_load(created.result(), row), closing=closing_length)
            writer.text("session", name, SESSION)
        argv, feed = [*content_argv(self._context, name, encoding, source.login), *self._options], ""
        if tables := self._without_rows.get(name, WithoutRows()).tables:
            argv = ["sh", "-c", _WITHOUT_ROWS, "sh", *argv]
            listed = "".join(f"{identifier(schema)}.{identifier(table)}\n" for schema, table in tables)
            feed = decoded(f"{listed}\n".encode(codec_of(encoding), "surrogateescape"))
        writer.stream(
            "database",
            name,
            source.login.place,
            argv,
            end_marker=_END_MARKER,
            memory_limit=source.memory_limit,
            feed=feed + source.login.feed,
            closing=closing_length,
            title=title,
            watch=recorder.write,
        )
        return list(map(str, recorder.spans()))

    def _positions_query(self, name: str) -> Query[list[Position]] | None:
        if not self._source.in_recovery or self._source.primary is None:
            return None
        return positions_query(self._context, self._source.primary, name)

    def _sequences(self, asked: Query[list[Position]] | None, name: str) -> None:
        """Sequence values are read after the content, so none is behind a value that the content uses."""
        try:
            if asked is None:
                raise RunFailed("the primary is unknown")
            positions = asked.result()
        except HastewardError as error:
            text = f"sequences of database {name} are those of the replica, up to 32 values ahead"
            self._context.reporter.emit(Warned("dump.sequences", f"{text} ({error.message})"))
            return
        self._writer.text("sequences", name, sequences_sql(positions))


def content_argv(
    context: EngineContext, database: str, encoding: str, login: Login | None = None
) -> list[str]:
    """The command that dumps the content of a database, without the options of the login."""
    # Owners and privileges have their own section, so that an unprivileged role can load the content. The
    # database's own encoding is kept, as in pg_dumpall: not all stored text is valid in another one.
    plain = ["--no-owner", "--no-privileges", f"--encoding={encoding}", "-d", conninfo(database)]
    return [
        *_pg_dump(context, login),
        *plain,
        f"--exclude-schema={NEW_PREFIX}*",
        f"--exclude-schema={AIDS_SCHEMA}",
    ]


def _pg_dump(context: EngineContext, login: Login | None) -> list[str]:
    # server messages are parsed, so they must be in English
    return [*environment(context, "lc_messages=C", login=login), "pg_dump"]


def _result_or_none(asked: Query[Before]) -> Before | None:
    try:
        return asked.result()
    except RunFailed:
        return None  # it is read again at its turn, which shows whether the database is gone


def closing_length(tail: bytes) -> int:
    r"""Newer versions of pg_dump end with ``\unrestrict`` and a key from the start of their output. A restore
    uses a key of its own, so the section that it replays ends before that line.
    """
    found = _UNRESTRICT.search(tail)
    return len(tail) - found.start(1) if found else 0
