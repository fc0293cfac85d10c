"""Dumps the databases in their order. One that is dropped or renamed meanwhile is left out with a warning."""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from itertools import takewhile
from typing import Any

from hasteward import (
    Download,
    EngineContext,
    HastewardError,
    RunFailed,
    SectionWriter,
    Warned,
    start_download,
)
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.catalog import Globals
from hasteward_sql.postgresql.collect.changes import tables_sql
from hasteward_sql.postgresql.collect.client import Login, query, query_all
from hasteward_sql.postgresql.collect.extension_tables import rows_left_out
from hasteward_sql.postgresql.collect.ownership import catalog_statements
from hasteward_sql.postgresql.collect.replica import read_positions
from hasteward_sql.postgresql.collect.waits import with_what_it_waited_for
from hasteward_sql.postgresql.dump import gaps
from hasteward_sql.postgresql.dump.catalog import content_entry, database_entry
from hasteward_sql.postgresql.dump.create import Creation
from hasteward_sql.postgresql.dump.failures import explained, is_lock_timeout, migration, no_second_session
from hasteward_sql.postgresql.dump.incomplete import without_load
from hasteward_sql.postgresql.dump.selection import Choice
from hasteward_sql.postgresql.dump.sql import connect_sql, sequences_sql
from hasteward_sql.postgresql.dump.stream import CHANGED, SECONDS, answers, dump_command
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.grants import Row
from hasteward_sql.postgresql.facts.inventory import title
from hasteward_sql.postgresql.facts.obstacles import obstacles
from hasteward_sql.postgresql.facts.ownership import Ownership, parse_owners, parse_ownership, rights_sql
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.facts.release import Release
from hasteward_sql.postgresql.facts.spans import SpanRecorder
from hasteward_sql.postgresql.facts.without_rows import WithoutRows
from hasteward_sql.postgresql.names import BUILTIN_DATABASES

_END_MARKER = b"-- PostgreSQL database dump complete"
_UNRESTRICT = re.compile(rb"\n(\\unrestrict [A-Za-z0-9]+\n)\n*\Z")
_ATTEMPTS = 8
#: Bytes on disk. A dump that waits for its turn holds its locks, so it waits only behind small databases.
_SMALL = 32 * 1024 * 1024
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
class _Dumped:
    """The spans of a database's content, and the answers about its catalog. `before` are those from before
    the dump, unless the catalog was read in its snapshot.
    """

    spans: list[str]
    catalog: Row
    before: Row | None = None


class _RestartedError(Exception):
    """All that was written has been dropped."""


class DatabaseWriter:
    """Writes databases of one server into one dump; up to `width` small ones are dumped side by side."""

    def __init__(
        self,
        context: EngineContext,
        source: Source,
        writer: SectionWriter,
        found: Globals,
        *,
        options: Sequence[str],
        choice: Choice,
        width: int,
    ) -> None:
        self._context = context
        self._source = source
        self._writer = writer
        self._found = found
        self._options = options
        self._without_rows = choice.without_rows
        self._excludes = choice.excludes
        self._width = width
        self._statements = catalog_statements(source.release.major, superuser=source.login.superuser)
        self._running: dict[str, tuple[ExitStack, Download]] = {}
        self._changes = Counter[str]()
        # A wait for a lock takes a minute. Between two waits, pg_dump frees the tables that it has locked.
        self._lock_waits_left = int(context.tuning.stall_seconds // 60) - 1
        self._one_session: set[str] = set()
        self._room = _SPAN_BYTES
        self.gone: list[str] = []

    def write(self, databases: Sequence[Row]) -> dict[str, Any] | None:
        """Dump all of them and return their manifest entries; None if the whole dump has to begin again."""
        entries: dict[str, Any] = {}
        self._room, self.gone = _SPAN_BYTES, []
        try:
            for place, row in enumerate(databases):
                if entry := self._attempts(databases[place : place + self._width]):
                    entries[str(row["datname"])] = entry
        except _RestartedError:
            return None
        finally:
            self._end_running()
        return entries

    def _attempts(self, rows: Sequence[Row]) -> dict[str, Any] | None:
        """Dump the first of `rows`, and start on the others. Returns its entry; None if it is gone."""
        row, writer = rows[0], self._writer
        name, written = str(row["datname"]), len(writer.sections)
        while True:
            alone = name in self._one_session
            try:
                with writer.together():
                    writer.text("create", name, self._create_sql(row))
                    return self._finish(row, self._alone(row) if alone else self._in_snapshot(rows))
            except HastewardError as error:
                self._end_running()
                torn, denied = writer.torn or len(writer.sections) > written, no_second_session(error)
                if not torn and (gone := self._why_gone(row)):
                    self.gone.append(name)
                    self._context.reporter.emit(gone)
                    return None
                if migration(error) and not self._keeps_changing(name):
                    self._count_change(error, name, torn=torn)
                elif not torn and is_lock_timeout(error) and self._lock_waits_left > 0:
                    self._lock_waits_left -= 1
                    cause = self._explained(error, name).message
                    self._warn("dump.again", f"the dump of database {name} begins again; {cause}")
                elif torn or alone or not denied:
                    raise self._explained(error, name) from error
                elif self._width > 1:
                    self._width = 1
                else:
                    self._one_session.add(name)
                    text = f"database {name} gets one session at a time, so its catalog is read before and"
                    self._warn("dump.one_session", f"{text} after its dump: {denied}")
                rows = [row]

    def _keeps_changing(self, name: str) -> bool:
        return self._changes[name] >= _ATTEMPTS

    def _count_change(self, error: HastewardError, name: str, *, torn: bool) -> None:
        """Prepare the next attempt. The last takes what pg_dump gives, so that one busy table does not cost
        all others their backup. That is flagged in the tags, which precede the first byte.
        """
        # what has reached the repository is taken back only with all before it, so that is tried less often
        self._changes[name] += _ATTEMPTS // 2 if torn else 1
        last = self._keeps_changing(name)
        if last:
            self._one_session.add(name)
            text = f"database {name} keeps changing, so its busy tables may be saved empty"
            self._warn("dump.changing", f"{text}; {migration(error)}")
        else:
            self._warn("dump.again", f"the dump of database {name} begins again; {migration(error)}")
        if torn or last:
            self._context.check_lease()
            if not self._writer.restart(changing=[name] if last else []):
                raise self._explained(error, name) from error
            raise _RestartedError from error

    def _explained(self, error: HastewardError, name: str) -> HastewardError:
        source = self._source
        told = explained(error, source=source.login, database=name, where=source.parameters)
        # a replica only replays a lock: the session that holds it is on the primary
        asked = (source.primary if source.in_recovery else None) or source.login
        return with_what_it_waited_for(self._context, asked, told, name)

    def _create_sql(self, row: Row) -> bytes:
        name = str(row["datname"])
        if name in BUILTIN_DATABASES:
            return connect_sql(name)
        creation = Creation(name, database_entry(row), self._source.release.major, self._found.keywords)
        home = (one for one in self._found.databases if one["datname"] == self._source.login.home)
        converted = any(one["encoding_name"] not in {"UTF8", "SQL_ASCII"} for one in home)
        return creation.sql(row["labels"] or (), converted=converted)

    def _in_snapshot(self, rows: Sequence[Row]) -> _Dumped:
        def may_wait(row: Row) -> bool:
            return (row["bytes"] or 0) <= _SMALL and row["datname"] not in self._one_session

        for row in (rows[0], *takewhile(may_wait, rows)):
            if row["datname"] not in self._running:
                self._start(row, list(self._statements.values()))
        spans, appendix = self._receive(str(rows[0]["datname"]))
        catalog = dict(zip(self._statements, answers(self._source.login, appendix), strict=True))
        # the server has no name for an object that was dropped since the snapshot
        if nameless := [kind.lower() for kind, name, _ in catalog["owners"] if name is None]:
            raise RunFailed(f"{CHANGED} {some(nameless)}")
        return _Dumped(spans, catalog)

    def _alone(self, row: Row) -> _Dumped:
        """Without a second session, a table that was rewritten shows only after the dump."""
        name, login = str(row["datname"]), self._source.login
        tables = tables_sql(self._without_rows.get(name, WithoutRows()).tables)
        asked = {"tables": f"SELECT to_json(array({tables}))", **self._statements}

        def read() -> Row:
            found = query_all(self._context, login, list(asked.values()), database=name, seconds=SECONDS)
            return dict(zip(asked, found, strict=True))

        before = read()
        self._start(row, ())
        spans, _ = self._receive(name)
        after = read()
        changed = sorted({*before["tables"]} - {*after["tables"]})
        if changed and not self._keeps_changing(name):
            raise RunFailed(f"{CHANGED} {some([printable(table.partition(' ')[2]) for table in changed])}")
        return _Dumped(spans, after, before)

    def _start(self, row: Row, statements: Sequence[str]) -> None:
        context, source, name = self._context, self._source, str(row["datname"])
        tables = self._without_rows.get(name, WithoutRows()).tables
        command = dump_command(
            context, source.login, row, self._options, without_rows=tables, statements=statements
        )
        download = start_download(
            context,
            command.place,
            command.argv,
            what=f"the dump of database {name}",
            algorithm=self._found.algorithm,
            memory_limit=source.memory_limit,
            feed=command.feed,
        )
        stack = ExitStack()
        self._running[name] = stack, stack.enter_context(download)

    def _receive(self, name: str) -> tuple[list[str], bytes]:
        """Write the content of a database; returns its spans, and what followed it."""
        (stack, started), recorder, appendix = self._running.pop(name), SpanRecorder(), bytearray()
        with stack:
            self._writer.receive(
                "database",
                name,
                started,
                end_marker=_END_MARKER,
                closing=closing_length,
                title=title,
                watch=recorder.write,
                appendix=appendix.extend,
            )
        return list(map(str, recorder.spans())), bytes(appendix)

    def _end_running(self) -> None:
        with ExitStack() as every:
            while self._running:
                _, (stack, _) = self._running.popitem()
                every.push(stack)

    def _finish(self, row: Row, dumped: _Dumped) -> dict[str, Any]:
        """Write the sections after the content, and return the manifest entry."""
        source, name, catalog = self._source, str(row["datname"]), dumped.catalog
        ownership, counts = parse_ownership(catalog), catalog["counts"]
        if source.in_recovery:
            # The counts leave out the sequences of extensions.
            self._sequences(name, may_exist=bool(counts["sequences"] or ownership.extensions))
        owners = parse_owners(dumped.before["owners"]) if dumped.before else ownership.owners
        if _PUBLIC not in ownership.owners:
            # a dropped "public" exists again in a new database and must not stay with the loading role
            owner = "pg_database_owner" if source.release.major >= _DATABASE_OWNER_FROM else source.login.user
            owners = {**owners, _PUBLIC: owner}
        self._writer.text("rights", name, without_load(rights_sql(owners, ownership), row))
        if dumped.before and dumped.before["counts"] != counts:
            text = f"objects of database {name} were created or dropped during its dump"
            self._warn("dump.counts", f"{text}; their counts are not recorded")
            counts = None
        entry = database_entry(row) | content_entry(counts, ownership)
        entry["one_moment"] = dumped.before is None
        entry["sizes"] = printable(catalog["sizes"])
        entry["roles"] = printable(sorted({*owners.values(), *ownership.roles}))
        if "incomplete" in row:
            # pg_dump does not see the CHECKs that the load had put off
            entry |= {"incomplete": True, "counts": None}
        if dumped.spans and (size := len(ascii(dumped.spans))) <= self._room:
            entry["spans"] = dumped.spans
            self._room -= size
        if emptied := self._without_rows.get(name):
            entry["emptied"] = printable(emptied.tables)
            entry["not_valid"] = printable([[*key.table, key.name] for key in emptied.keys])
        entry["left_out"] = self._report_missing(name, ownership)
        return entry

    def _warn(self, code: str, text: str) -> None:
        self._context.reporter.emit(Warned(code, text))

    def _why_gone(self, row: Row) -> Warned | None:
        """What to report if the database was dropped, renamed or closed; None if that is not known."""
        name = str(row["datname"])
        sql = (
            f"SELECT to_json(array(SELECT datallowconn AND datname = {literal(name)} FROM pg_database"
            f" WHERE datconnlimit <> {gaps.INVALID} AND oid = {int(row['oid'])}))"
        )
        try:
            unchanged = query(self._context, self._source.login, sql)
        except HastewardError:
            return None
        if not unchanged:
            return Warned("dump.gone", f"database {name} was dropped during the backup and is not in it")
        if unchanged[0]:
            return None
        return gaps.left_out(name, "it was renamed or closed meanwhile", "run the backup again")

    def _report_missing(self, name: str, ownership: Ownership) -> list[str]:
        """Report what a restore cannot bring back, or only as superuser. Returns the tables whose rows are
        left out.
        """
        left_out: list[tuple[str, str]] = []
        if ownership.members:
            left_out = rows_left_out(self._context, self._source.login, name, ownership.members)
        names = {printable(member["table"]): tuple(member["name"]) for member in ownership.members}
        for table, extension in left_out:
            if not self._excludes(name, names[table]):
                warning = gaps.extension_rows(name, printable(names[table]), table, extension)
                self._context.reporter.emit(warning)
        for code, text in obstacles(name, ownership.superuser, ownership.lacks):
            self._warn(code, text)
        return [table for table, _ in left_out]

    def _sequences(self, name: str, *, may_exist: bool) -> None:
        """Sequence values are read after the content, so none is behind a value that the content uses."""
        try:
            if self._source.primary is None:
                raise RunFailed("the primary is unknown")
            positions = read_positions(self._context, self._source.primary, name) if may_exist else []
        except HastewardError as error:
            text = f"sequences of database {name} are those of the replica, up to 32 values ahead"
            self._warn("dump.sequences", f"{text} ({error.message})")
            return
        self._writer.text("sequences", name, sequences_sql(positions))


def closing_length(tail: bytes) -> int:
    r"""Newer versions of pg_dump end with ``\unrestrict`` and a key from the start of their output. A restore
    uses a key of its own, so the section that it replays ends before that line.
    """
    found = _UNRESTRICT.search(tail)
    return len(tail) - found.start(1) if found else 0
