"""Dumps the databases of a server in order.

Small databases share a few sessions. One that fails there is dumped by itself, after the other small ones.

A database that is dropped or renamed meanwhile is left out with a warning. One with damaged tables is dumped
again without their rows.
"""

# ruff: noqa: S608 - every name and value is quoted

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, replace
from itertools import groupby
from typing import Any, NoReturn, cast

from hasteward import (
    EngineContext,
    HastewardError,
    RunFailed,
    SectionWriter,
    StepDone,
    Warned,
    start_download,
)
from hasteward_sql.formatting import some
from hasteward_sql.postgresql.collect.catalog import ServerGlobals
from hasteward_sql.postgresql.collect.client import Login, query, query_all
from hasteward_sql.postgresql.collect.definition_changes import tables_sql
from hasteward_sql.postgresql.collect.extension_tables import rows_left_out
from hasteward_sql.postgresql.collect.lock_diagnosis import explain_timeout
from hasteward_sql.postgresql.collect.ownership import catalog_statements
from hasteward_sql.postgresql.collect.replica import read_sequence_values
from hasteward_sql.postgresql.dump import gaps
from hasteward_sql.postgresql.dump.catalog import content_entry, database_entry, excluded_entry
from hasteward_sql.postgresql.dump.create import DatabaseCreation
from hasteward_sql.postgresql.dump.damage import DamageSearch
from hasteward_sql.postgresql.dump.dump_program import (
    CATALOG_TIMEOUT_SECONDS,
    CHANGED,
    END_MARKER,
    DatabaseDump,
    database_dump,
    dump_command,
    parse_catalog_results,
)
from hasteward_sql.postgresql.dump.failures import (
    explain_dump_failure,
    is_lock_timeout,
    schema_change_in,
    session_problem_in,
)
from hasteward_sql.postgresql.dump.incomplete import without_load_role
from hasteward_sql.postgresql.dump.sections import connect_sql, sequences_sql
from hasteward_sql.postgresql.dump.selection import Choice, warn_of_foreign_keys
from hasteward_sql.postgresql.dump.shared_sessions import SMALL_DATABASE_BYTES, SharedDump, shared_sessions
from hasteward_sql.postgresql.facts.damage import Damage
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.excluded_rows import LARGE_OBJECTS, ExcludedRows, shown
from hasteward_sql.postgresql.facts.inventory import title
from hasteward_sql.postgresql.facts.manifest import DatabaseEntry, TablesEntry
from hasteward_sql.postgresql.facts.memberships import Row
from hasteward_sql.postgresql.facts.obstacles import obstacles
from hasteward_sql.postgresql.facts.ownership import Ownership, parse_owners, parse_ownership, rights_sql
from hasteward_sql.postgresql.facts.quoting import literal
from hasteward_sql.postgresql.facts.release import Release
from hasteward_sql.postgresql.facts.row_sizes import RowSizes
from hasteward_sql.postgresql.facts.spans import SpanRecorder
from hasteward_sql.postgresql.names import BUILTIN_DATABASES

_UNRESTRICT = re.compile(rb"\n(\\unrestrict [A-Za-z0-9]+\n)\n*\Z")
_ATTEMPTS = 8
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
class _Content:
    """What was measured while a database's dump passed.

    `spans` tell a parallel restore where to cut the dump. `tables` are the keys of the manifest's entry that
    describe the tables; there are none if the dump was not understood.
    """

    spans: list[str]
    tables: TablesEntry


class _Measures:
    """Measures a database's dump, which is passed to `write`."""

    def __init__(self) -> None:
        self._row_sizes = RowSizes()
        self._recorder = SpanRecorder(self._row_sizes.take)
        self.write = self._recorder.write

    def content(self) -> _Content:
        tables: TablesEntry = self._row_sizes.entry() if self._recorder.has_understood else {}
        return _Content(list(map(str, self._recorder.spans())), tables)


@dataclass(frozen=True, slots=True)
class _DumpedDatabase:
    """The measurements of a dumped database's content, and the results of the queries about its catalog.

    If the catalog could not be read in the dump's snapshot, it was read twice: `before` the dump, and into
    `catalog` after it.
    """

    content: _Content
    catalog: Row
    before: Row | None = None


class _RestartedError(Exception):
    """Everything that was written has been discarded, and the whole dump must start again."""


class DatabaseWriter:
    """Writes the databases of a server into one dump."""

    def __init__(
        self,
        context: EngineContext,
        source: Source,
        writer: SectionWriter,
        server_globals: ServerGlobals,
        *,
        options: Sequence[str],
        choice: Choice,
        width: int,
        salvage: bool,
    ) -> None:
        """Prepare to dump from `source` into `writer`, with `width` sessions for small databases.

        If `width` is 0, each database is dumped by itself. `options` are for pg_dump. `choice` says which
        tables are dumped without their rows. With `salvage`, damaged tables are too.
        """
        self._context = context
        self._source = source
        self._writer = writer
        self._globals = server_globals
        self._options = options
        #: by database, the rows that the user has excluded, and those of the `damaged` tables
        self.without_rows = dict(choice.without_rows)
        self.damaged: dict[str, list[Damage]] = {}
        self._salvage = salvage
        self._excludes = choice.excludes
        self._width = width
        self._entries: dict[str, DatabaseEntry] = {}
        #: by database, the attempts that schema changes have used up
        self._attempts_used = Counter[str]()
        # The retries after a lock timeout: as many waits of a minute as fit into the stall timeout. Between
        # two waits, pg_dump frees the tables that it has locked.
        self._lock_waits_left = int(context.tuning.stall_seconds // 60) - 1
        #: the databases that are dumped without a second session for their catalog
        self._one_session: set[str] = set()
        #: the room left in the manifest for spans, which tell a parallel restore where to cut a dump
        self._span_bytes_left = _SPAN_BYTES
        #: the databases that were dropped, renamed or closed during the backup
        self.gone: list[str] = []

    def write(self, databases: Sequence[Row]) -> dict[str, DatabaseEntry] | None:
        """Dump `databases` and return their manifest entries, or None if the whole dump must start again."""
        self._entries = {}
        self._span_bytes_left = _SPAN_BYTES
        self.gone = []
        try:
            for may_share, group in groupby(databases, self._may_share):
                rows = list(group)
                if may_share and len(rows) > 1:
                    self._write_shared(rows)
                else:
                    for row in rows:
                        self._write_database(row)
        except _RestartedError:
            return None
        return self._entries

    def _may_share(self, row: Row) -> bool:
        """Return whether a database may share a session: it is small, and gets a second connection."""
        name = str(row["datname"])
        is_small = (row["bytes"] or 0) <= SMALL_DATABASE_BYTES
        # The names are sent as lines of text, whose other control characters may be changed.
        return self._width > 0 and is_small and name.isprintable() and name not in self._one_session

    def _write_shared(self, rows: Sequence[Row]) -> None:
        """Dump the databases in `rows` through shared sessions, and then those that have failed there.

        These wait, because the sessions hold locks and connections, and prove nothing before their end.
        """
        left: list[tuple[Row, RunFailed | None]] = []
        with shared_sessions(
            self._context,
            self._source.login,
            [self._describe(row) for row in rows],
            width=self._width,
            algorithm=self._globals.algorithm,
            memory_limit=self._source.memory_limit,
        ) as sessions:
            for row in rows:
                name = str(row["datname"])
                with self._failure_explained(name):
                    outcome = sessions.take(name)
                if isinstance(outcome, SharedDump):
                    self._write_database(row, outcome)
                else:
                    left.append((row, outcome))
            with self._failure_explained(name):
                sessions.prove()
        text = f"{len(rows) - len(left)} small databases, proven complete"
        self._context.reporter.emit(StepDone("dump", text, routine=True))
        for row, error in left:
            # A lack of connections may have ended with the shared sessions.
            self._write_database(row, None if error and session_problem_in(error) else error)

    @contextmanager
    def _failure_explained(self, name: str) -> Iterator[None]:
        try:
            yield
        except HastewardError as error:
            raise self._explain_failure(error, name) from error

    def _write_database(self, row: Row, shared: SharedDump | RunFailed | None = None) -> None:
        """Dump a database, with retries, and record its manifest entry unless it has disappeared.

        `shared` is the outcome of a shared session, which counts as the first attempt.
        """
        name = str(row["datname"])
        writer = self._writer
        sections_before = len(writer.sections)
        while True:
            try:
                with writer.together():
                    writer.text("create", name, self._create_sql(row))
                    self._entries[name] = self._finish_database(row, self._attempt(row, shared))
                    return
            except HastewardError as error:
                self._entries.pop(name, None)
                # A failed attempt's output is dropped, unless it was too large to buffer. The sink then has
                # whole sections of it, or a part of one (`torn`), and the database cannot just be left out.
                partly_stored = writer.torn or len(writer.sections) > sections_before
                warning = None if partly_stored else self._why_gone(row)
                if warning:
                    self.gone.append(name)
                    self._context.reporter.emit(warning)
                    return
                if not self._leave_out_damage(error, row, partly_stored=partly_stored):
                    self._prepare_retry(error, name, partly_stored=partly_stored)
                shared = None

    def _attempt(self, row: Row, shared: SharedDump | RunFailed | None) -> _DumpedDatabase:
        """Write the content of a database: from a `shared` session, or else from a pg_dump of its own."""
        name = str(row["datname"])
        if isinstance(shared, RunFailed):
            raise shared
        if shared:
            return self._with_catalog(name, self._store(name, shared), shared.results)
        if name in self._one_session:
            return self._dump_in_one_session(row)
        content, appendix = self._run_pg_dump(self._describe(row))
        return self._with_catalog(name, content, parse_catalog_results(self._source.login, appendix))

    def _leave_out_damage(self, error: HastewardError, row: Row, *, partly_stored: bool) -> bool:
        """Return whether damaged tables have caused `error`. If so, the next attempt leaves out their rows.

        If the attempt is `partly_stored`, the whole dump starts again, so that no part of a table stays.
        """
        if schema_change_in(error):
            return False
        name = str(row["datname"])
        excluded = self._excluded_in(name)
        search = DamageSearch(self._context, self._source.login, name, str(row["encoding_name"]), excluded)
        found = search.run(error, salvage=self._salvage)
        if found is None:
            return False
        self.without_rows[name] = found.excluded
        self.damaged.setdefault(name, []).extend(found.damaged)
        tables = some([shown(damage.table) for damage in found.damaged])
        self._warn("dump.again", f"the dump of database {name} begins again without the rows of {tables}")
        new_keys = [key for key in found.excluded.keys if key not in excluded.keys]
        warn_of_foreign_keys(self._context, name, new_keys)
        if partly_stored:
            self._restart(error, name)
        return True

    def _excluded_in(self, name: str) -> ExcludedRows:
        return self.without_rows.get(name, ExcludedRows())

    def _catalog_statements(self, name: str) -> dict[str, str]:
        """Return the queries about the objects that the dump of the database `name` holds."""
        source = self._source
        return catalog_statements(
            source.release.major,
            superuser=source.login.superuser,
            large_objects=LARGE_OBJECTS not in self._excluded_in(name).tables,
        )

    def _prepare_retry(self, error: HastewardError, name: str, *, partly_stored: bool) -> None:
        """Prepare another attempt to dump the database `name`, or raise if a retry cannot help.

        A schema change or a lock timeout is retried a limited number of times. A lack of sessions is retried
        with one session. `partly_stored` means that the failed attempt's output has reached the sink.
        """
        if schema_change_in(error) and not self._keeps_changing(name):
            self._prepare_retry_after_change(error, name, partly_stored=partly_stored)
            return
        if not partly_stored and is_lock_timeout(error) and self._lock_waits_left > 0:
            self._lock_waits_left -= 1
            cause = self._explain_failure(error, name).message
            self._warn("dump.again", f"the dump of database {name} begins again; {cause}")
            return
        session_problem = session_problem_in(error)
        if partly_stored or name in self._one_session or not session_problem:
            raise self._explain_failure(error, name) from error
        self._one_session.add(name)
        text = f"database {name} gets one session at a time, so its catalog is read before and"
        self._warn(
            "dump.one_session",
            f"{text} after its dump: {session_problem}"
            "; the dump stays consistent, and two connections avoid this",
        )

    def _keeps_changing(self, name: str) -> bool:
        """Return whether schema changes have used up all attempts to dump the database `name`."""
        return self._attempts_used[name] >= _ATTEMPTS

    def _prepare_retry_after_change(self, error: HastewardError, name: str, *, partly_stored: bool) -> None:
        """Count and report an attempt to dump the database `name` that a schema change has spoiled.

        Normally only this database is dumped again. In two cases all output is discarded, and
        `_RestartedError` starts the whole dump again. One is that the spoiled output is `partly_stored` in
        the sink already.

        The other is that the last attempt comes next. It accepts tables that may be saved empty, so that one
        busy table does not prevent the backup. The snapshot's tags must warn of that, and can only be set
        before its first byte is stored.
        """
        # Restarting the whole dump is expensive, so it uses up half of the attempts.
        self._attempts_used[name] += _ATTEMPTS // 2 if partly_stored else 1
        is_last_attempt = self._keeps_changing(name)
        if is_last_attempt:
            self._one_session.add(name)
            text = f"database {name} keeps changing, so its busy tables may be saved empty"
            self._warn("dump.changing", f"{text}; {schema_change_in(error)}")
        else:
            self._warn("dump.again", f"the dump of database {name} begins again; {schema_change_in(error)}")
        if partly_stored or is_last_attempt:
            self._restart(error, name, changing=[name] if is_last_attempt else [])

    def _restart(self, error: HastewardError, name: str, *, changing: Sequence[str] = ()) -> NoReturn:
        """Discard all output after the `error` of the database `name`, or raise that if the sink cannot."""
        self._context.check_lease()
        if not self._writer.restart(changing=changing):
            raise self._explain_failure(error, name) from error
        raise _RestartedError from error

    def _explain_failure(self, error: HastewardError, name: str) -> HastewardError:
        """Return the error of a database's dump with a hint, and with the lock that blocked it, if any."""
        source = self._source
        with_hint = explain_dump_failure(error, source=source.login, database=name, where=source.parameters)
        login = source.login
        if source.in_recovery and source.primary:
            # A standby only replays a lock. The session that holds it is on the primary.
            login = source.primary
        return explain_timeout(self._context, login, with_hint, name)

    def _create_sql(self, row: Row) -> bytes:
        """Return the SQL that creates a database and connects to it. Built-in databases exist already."""
        name = str(row["datname"])
        if name in BUILTIN_DATABASES:
            return connect_sql(name)
        creation = DatabaseCreation(
            name, database_entry(row), self._source.release.major, self._globals.keywords
        )
        # `row` was read while connected to the login's `home` database. The server has converted its texts
        # from that database's encoding to UTF-8, unless that encoding is UTF8 or SQL_ASCII.
        home = self._source.login.home
        converted = any(
            database["datname"] == home and database["encoding_name"] not in {"UTF8", "SQL_ASCII"}
            for database in self._globals.databases
        )
        return creation.sql(row["labels"] or (), converted=converted)

    def _describe(self, row: Row) -> DatabaseDump:
        """Return what to dump of a database, with the catalog queries for its snapshot."""
        name = str(row["datname"])
        statements = list(self._catalog_statements(name).values())
        tables = self._excluded_in(name).tables
        return database_dump(row, self._options, without_rows=tables, statements=statements)

    def _with_catalog(self, name: str, content: _Content, results: Sequence[Any]) -> _DumpedDatabase:
        """Add to a database's `content` the `results` of the catalog queries in its snapshot."""
        catalog = dict(zip(self._catalog_statements(name), results, strict=True))
        # An object without a name was dropped since the snapshot. An error with `CHANGED` causes a retry.
        if nameless := [kind.lower() for kind, name, _ in catalog["owners"] if name is None]:
            raise RunFailed(f"{CHANGED} {some(nameless)}")
        return _DumpedDatabase(content, catalog)

    def _dump_in_one_session(self, row: Row) -> _DumpedDatabase:
        """Dump a database with one session at a time, reading its catalog before and after pg_dump.

        A table that was rewritten in between may have been dumped empty. That raises RunFailed, except in
        the last attempt.
        """
        name = str(row["datname"])
        login = self._source.login
        tables = tables_sql(self._excluded_in(name).tables)
        queries = {"tables": f"SELECT to_json(array({tables}))", **self._catalog_statements(name)}

        def read_catalog() -> Row:
            results = query_all(
                self._context, login, list(queries.values()), database=name, seconds=CATALOG_TIMEOUT_SECONDS
            )
            return dict(zip(queries, results, strict=True))

        before = read_catalog()
        content, _ = self._run_pg_dump(replace(self._describe(row), statements=()))
        after = read_catalog()
        # Each entry is "STATE table NAME", and STATE changes when the table is rewritten or truncated.
        changed = sorted(set(before["tables"]) - set(after["tables"]))
        if changed and not self._keeps_changing(name):
            changed_tables = [printable(entry.partition(" ")[2]) for entry in changed]
            raise RunFailed(f"{CHANGED} {some(changed_tables)}")
        return _DumpedDatabase(content, catalog=after, before=before)

    def _run_pg_dump(self, dump: DatabaseDump) -> tuple[_Content, bytes]:
        """Make a `dump` in a stream of its own, and store it.

        Return its measurements, and the results of the catalog queries, which follow it in the same stream.
        """
        command = dump_command(self._context, self._source.login, dump)
        measures = _Measures()
        appendix = bytearray()
        with start_download(
            self._context,
            command.place,
            command.argv,
            what=f"the dump of database {dump.name}",
            algorithm=self._globals.algorithm,
            memory_limit=self._source.memory_limit,
            feed=command.feed,
        ) as started:
            self._writer.receive(
                "database",
                dump.name,
                started,
                end_marker=END_MARKER,
                closing=closing_length,
                title=title,
                watch=measures.write,
                appendix=appendix.extend,
            )
        return measures.content(), bytes(appendix)

    def _store(self, name: str, dump: SharedDump) -> _Content:
        """Store the `dump` of the database `name` from a shared session, and return its measurements."""
        measures = _Measures()
        place = self._source.login.place
        with self._writer.range(
            "database", name, place, title=title, closing=closing_length, watch=measures.write
        ) as write:
            while dump.pieces:
                write(dump.pieces.popleft())
        return measures.content()

    def _finish_database(self, row: Row, dumped: _DumpedDatabase) -> DatabaseEntry:
        """Write the sequences and privileges that follow a database's content; return its manifest entry."""
        source = self._source
        name = str(row["datname"])
        ownership = parse_ownership(dumped.catalog)
        counts = dumped.catalog["counts"]
        if source.in_recovery:
            # A standby's sequences run ahead, so the primary's values are added. The counts leave out the
            # sequences of extensions, so any extension may have some.
            self._write_sequences(name, may_exist=bool(counts["sequences"] or ownership.extensions))
        # If the catalog was read before and after the dump, `rights_sql` gets both readings. An object that
        # is in only one may be missing from the dump, so its statements must tolerate that.
        owners = parse_owners(dumped.before["owners"]) if dumped.before else ownership.owners
        if _PUBLIC not in ownership.owners:
            # The schema "public" was dropped here, but a restore's new database has it. Give it its default
            # owner, so that the restore's temporary role does not keep it.
            owner = "pg_database_owner" if source.release.major >= _DATABASE_OWNER_FROM else source.login.user
            owners = {**owners, _PUBLIC: owner}
        self._writer.text("rights", name, without_load_role(rights_sql(owners, ownership), row))
        return self._manifest_entry(row, dumped, ownership, roles={*owners.values(), *ownership.roles})

    def _manifest_entry(
        self, row: Row, dumped: _DumpedDatabase, ownership: Ownership, *, roles: set[str]
    ) -> DatabaseEntry:
        """Return the manifest entry of a dumped database, and warn about what its dump lacks.

        `roles` are the roles that its restore needs. `dumped.before` is set only if the catalog could not be
        read in the dump's snapshot, and was read before and after the dump instead.
        """
        name = str(row["datname"])
        counts = dumped.catalog["counts"]
        if dumped.before and dumped.before["counts"] != counts:
            text = f"objects of database {name} were created or dropped during its dump"
            self._warn(
                "dump.counts",
                f"{text}; their counts are not recorded; every table that existed throughout is saved",
            )
            counts = None
        parts = {**database_entry(row), **content_entry(counts, ownership), **dumped.content.tables}
        entry = cast("DatabaseEntry", parts)
        entry["one_moment"] = dumped.before is None
        entry["sizes"] = printable(dumped.catalog["sizes"])
        entry["roles"] = printable(sorted(roles))
        if money_locale := dumped.catalog["money_locale"]:
            entry["money_locale"] = printable(money_locale)
        if "incomplete" in row:
            # An interrupted restore left this database. Its counts would not match the dump, because pg_dump
            # does not see the CHECK constraints that the load had postponed.
            entry |= {"incomplete": True, "counts": None}
        # Spans only speed up a restore, so they are left out when the manifest has no more room for them.
        spans = dumped.content.spans
        size = len(ascii(spans))
        if spans and size <= self._span_bytes_left:
            entry["spans"] = spans
            self._span_bytes_left -= size
        if emptied := self.without_rows.get(name):
            entry = {**entry, **excluded_entry(emptied, self._source.release.major)}
        if "on_partitions" in entry and entry["counts"]:
            # A restore then creates fewer constraints than the server has counted.
            entry["counts"].pop("constraints", None)
        entry["left_out"] = self._report_missing(name, ownership)
        return entry

    def _warn(self, code: str, text: str) -> None:
        self._context.reporter.emit(Warned(code, text))

    def _why_gone(self, row: Row) -> Warned | None:
        """Return a warning if the database was dropped, renamed or closed since the backup began.

        Returns None if it is unchanged, or if the server does not answer.
        """
        name = str(row["datname"])
        sql = (
            f"SELECT to_json(array(SELECT datallowconn AND datname = {literal(name)} FROM pg_database"
            f" WHERE datconnlimit <> {gaps.DROPPING_CONNECTION_LIMIT} AND oid = {int(row['oid'])}))"
        )
        try:
            matches = query(self._context, self._source.login, sql)
        except HastewardError:
            return None
        if not matches:
            return Warned("dump.gone", f"database {name} was dropped during the backup and is not in it")
        is_open_under_same_name = matches[0]
        if is_open_under_same_name:
            return None
        return gaps.missing_database_gap(name, "it was renamed or closed meanwhile", "run the backup again")

    def _report_missing(self, name: str, ownership: Ownership) -> list[str]:
        """Warn about what a restore of the database cannot bring back, or needs more privileges for.

        Returns the tables of extensions whose rows the dump lacks.
        """
        left_out: list[tuple[str, str]] = []
        if ownership.members:  # the tables that belong to extensions
            left_out = rows_left_out(self._context, self._source.login, name, ownership.members)
        names = {printable(member["table"]): tuple(member["name"]) for member in ownership.members}
        for table, extension in left_out:
            if not self._excludes(name, names[table]):  # no warning for rows that the user has excluded
                warning = gaps.extension_rows(name, printable(names[table]), table, extension)
                self._context.reporter.emit(warning)
        for obstacle in obstacles(name, ownership.superuser, ownership.lacks):
            self._context.reporter.emit(obstacle)
        return [table for table, _ in left_out]

    def _write_sequences(self, name: str, *, may_exist: bool) -> None:
        """Write the primary's sequence values into a standby's dump, or warn if they cannot be read.

        They are read after the content, so that no sequence is behind a value that the content uses.
        `may_exist` is false if the database has no sequences, which saves the query.
        """
        try:
            if self._source.primary is None:
                raise RunFailed("the primary is unknown")
            positions = read_sequence_values(self._context, self._source.primary, name) if may_exist else []
        except HastewardError as error:
            text = f"sequences of database {name} are those of the replica, up to 32 values ahead"
            effect = "no value is used twice, but unlogged sequences start again, as after a crash"
            self._warn("dump.sequences", f"{text} ({error.message}); {effect}")
            return
        self._writer.text("sequences", name, sequences_sql(positions))


def closing_length(tail: bytes) -> int:
    r"""Return how many bytes at the end of a dump belong to its ``\unrestrict`` line; 0 if it has none.

    Newer versions of pg_dump end with this command and a key from the start of their output. A restore uses
    its own key, so the section that it replays must end before that line.
    """
    match = _UNRESTRICT.search(tail)
    return len(tail) - match.start(1) if match else 0
