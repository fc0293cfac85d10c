"""Writes the sections of a dump: accounts, then the tables, stored programs and views of each schema.

System tables (``mysql.*``, with ``global_priv`` and ``wsrep_*``) are not dumped. Accounts are stored as
statements, so that a restore creates the missing ones and keeps the passwords of the others.
"""

from __future__ import annotations

import re
import zlib
from collections.abc import Callable, Iterable, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from itertools import groupby
from operator import itemgetter

from hasteward import (
    EngineContext,
    RunFailed,
    SectionWriter,
    StepDone,
    StreamProof,
    Unproven,
    Warned,
    download,
    end_orphans,
    rounded_size,
    some_of,
)
from hasteward_sql.mysql.collect.catalog import (
    PUBLIC,
    RECOVERING,
    Account,
    Schema,
    read_account_names,
    read_accounts,
    read_public,
)
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.collect.remote_servers import read_servers
from hasteward_sql.mysql.dump.binlog_position import POSITION_OPTION
from hasteward_sql.mysql.dump.definition_reader import dump_to_memory, read_definitions
from hasteward_sql.mysql.dump.dump_program import (
    definitions_options,
    dump_command,
    skips_rows,
    tables_options,
)
from hasteward_sql.mysql.dump.inventory import title
from hasteward_sql.mysql.dump.schema_splitter import DumpedTables, SchemaSplitter
from hasteward_sql.mysql.dump.source import DumpSource, suits_dump_program
from hasteward_sql.mysql.dump.table_reader import ReadOptions, TableReader
from hasteward_sql.mysql.facts.negative_zeros import NegativeZeros
from hasteward_sql.mysql.facts.quoting import identifier, quoted
from hasteward_sql.mysql.facts.scanner import Scanner, Unit, scan

#: hosts of accounts that need no name resolution
_NO_HOST_NAME = re.compile(r"localhost|[\d.]+|.*[%_:/].*")
_HEADER = b"""--
-- MySQL or MariaDB schemas and accounts, written by hasteward; replays with the server's own client
--

SET NAMES utf8mb4;

"""
#: Our account in a scratch server defines what an imported dump creates without naming a definer.
_OUR_DEFINER = re.compile(rb'(?<=DEFINER=[`"])%s(?=[`"]@)' % re.escape(RECOVERING.encode()))
#: It is a renamed root, and a dump has that in its place.
USUAL_DEFINER = ("root", "localhost")
ACCOUNTS_NOT_DUMPED = "accounts and their grants are not dumped: {} lacks SELECT on mysql.*"


@dataclass(frozen=True, slots=True)
class GlobalObjects:
    """What a dump has before its schemas: accounts, and the names of remote servers."""

    accounts: Sequence[Account] = ()
    servers: Sequence[str] = ()


def write_global_objects(context: EngineContext, server: Server, writer: SectionWriter) -> GlobalObjects:
    """Write the sections that precede the schemas: the header, the accounts and the remote servers.

    The header is written first, so that the repository opens while the server is still being queried.
    """
    writer.text("header", "", _HEADER)
    # Kill the processes that dead runs have left behind.
    end_orphans(context, server.place)
    accounts = dumped_accounts(context, server)
    for account in accounts:
        writer.text("account", account.name, f"{account.create};\n".encode())
    servers = read_servers(context, server)
    for name, create in servers.items():
        writer.text("server", name, create.encode())
    return GlobalObjects(accounts, list(servers))


def dumped_accounts(context: EngineContext, server: Server) -> list[Account]:
    """Return the accounts that a dump would contain now, with a pseudo-account for the grants to PUBLIC."""
    accounts = _readable_accounts(context, server)
    if public := read_public(context, server):
        accounts.append(Account(PUBLIC, None, "-- everybody", tuple(public)))
    return accounts


def write_grants(writer: SectionWriter, accounts: Iterable[Account]) -> None:
    """Write a section with the grants of each account. Grants come last, because their objects must exist."""
    for account in accounts:
        grants = "".join(f"{line};\n" for line in account.grants).encode()
        writer.text("grants", account.name, grants or b"-- nothing was granted\n")


def _readable_accounts(context: EngineContext, server: Server) -> list[Account]:
    """Read the server's accounts with their grants, and warn of accounts that cannot be read.

    With skip_name_resolve, MariaDB lists accounts that have a host name, but fails to show them (error 1133).
    """
    if not server.sees_accounts:
        context.reporter.emit(Warned("dump.accounts", ACCOUNTS_NOT_DUMPED.format(server.user)))
        return []
    names = read_account_names(context, server)
    try:
        return read_accounts(context, server, names)
    except RunFailed as error:
        with_host_name = [(user, host) for user, host in names if host and not _NO_HOST_NAME.fullmatch(host)]
        if "ERROR 1133 " not in error.message or not with_host_name:
            raise
    listed = ", ".join(f"{user}@{host}" for user, host in with_host_name)
    text = f"the server ignores accounts with a host name (skip_name_resolve); not dumped: {listed}"
    context.reporter.emit(Warned("dump.accounts", text))
    return read_accounts(context, server, [name for name in names if name not in with_host_name])


@dataclass(slots=True)
class DumpStream:
    """One transaction's dump of tables, which is split into a tables section for each schema.

    The sections of programs and views lie between these. They are read beforehand, because a server aborts a
    dump that is kept waiting, and are held compressed, because there may be thousands of schemas.
    """

    context: EngineContext
    server: Server
    writer: SectionWriter
    source: DumpSource
    accounts: Sequence[Account]
    #: the schema that is being read
    current: str = ""
    dumped: dict[str, DumpedTables] = field(default_factory=dict)
    splitter: SchemaSplitter = field(default_factory=SchemaSplitter)
    #: by schema, the tables without transactions that changed while they were read, and why they had no lock
    torn: dict[str, dict[str, str]] = field(default_factory=dict)
    _zeros: NegativeZeros = field(default_factory=NegativeZeros)
    #: For each schema that is not written yet: its tables without rows, its programs and its views.
    _prefetched: dict[str, list[bytes]] = field(default_factory=dict)
    #: the open tables section of `current`, and the function that appends to it
    _section: ExitStack = field(default_factory=ExitStack)
    _write: Callable[[bytes], None] = field(init=False)

    def write(self, names: Sequence[str], options: ReadOptions) -> None:
        """Write all sections of the schemas `names`. If this raises, none of them is proven."""
        context, server = self.context, self.server
        uses_program = suits_dump_program(server, self.source, names)
        schemas = [self.source.schemas[name] for name in names]
        self._prefetch(schemas, with_rowless=uses_program and not skips_rows(server))
        scanner = Scanner()
        what = f"the dump of {some_of(names)}"

        def receive(chunk: bytes | memoryview) -> None:
            self._distribute(scanner.feed(chunk))

        with self._section:
            if uses_program:
                proof = self._run_program(names, options, receive, what)
            else:
                reader = TableReader(context, server, self.source, names, options, receive, self.torn)
                proof = reader.run()
            self._distribute(scanner.end())
            self.splitter.require_end(what)
            self._end_schema()
        if self._prefetched:  # Each schema that the dump contained has been removed from it.
            raise Unproven(
                f"{what} lacks {some_of(list(self._prefetched))}",
                hint="if the next backup fails in the same way, report this as a bug",
                code="proof.gap",
            )
        text = f"tables {some_of(names)}: {rounded_size(proof.length)}, proven complete"
        context.reporter.emit(StepDone("dump", text, routine=True))

    def _run_program(
        self,
        names: Sequence[str],
        options: ReadOptions,
        receive: Callable[[bytes | memoryview], None],
        what: str,
    ) -> StreamProof:
        """Pass the dump program's output for the schemas `names` to `receive`."""
        server, search = self.server, options.search
        schemas = [self.source.schemas[name] for name in names]
        more = [POSITION_OPTION] if options.reports_position else []
        if options.checks_columns:  # With their columns named, rows that do not fit their table are noticed.
            more.append("--complete-insert")
        if any(schema.versioned for schema in schemas):
            more.append("--dump-history")
        argv, feed = dump_command(server, tables_options(server, schemas, self.source.empty, more))
        with server.naming_option_files():
            if search and (proof := search.download(argv, receive, what=what, feed=feed)):
                return proof
            # Nothing is written yet: there was no search, or it found no position.
            return download(
                self.context,
                server.place,
                argv,
                receive,
                what=what,
                algorithm=server.algorithm,
                feed=feed,
                with_digest=False,
            )

    def _prefetch(self, schemas: Sequence[Schema], *, with_rowless: bool) -> None:
        """Read the programs and views of `schemas` before the main dump starts, and keep them compressed.

        `with_rowless` adds the tables without rows, for a dump program that cannot skip only their rows.
        Reading them later would keep the main dump waiting, and the server would abort it.
        """
        accounts = [(account.user, account.host) for account in self.accounts]
        definitions = read_definitions(self.context, self.server, schemas, accounts=accounts)
        for schema in schemas:
            self.current = schema.name
            rowless = b""
            empty_tables = self.source.empty.get(schema.name)
            if empty_tables and with_rowless:
                options = definitions_options(self.server, schema.name, empty_tables)
                what = f"the tables without rows of {schema.name}"
                rowless = dump_to_memory(self.context, self.server, options, what)
            texts = (rowless, *next(definitions))
            self._prefetched[schema.name] = [zlib.compress(text, level=1) for text in texts]

    def _distribute(self, units: Iterable[Unit]) -> None:
        """Write each piece of the dump to its schema's section; switch sections when a schema begins."""
        if self.server.flavour is Flavour.MYSQL:
            units = self._zeros.spelled_out(units)
        for name, group in groupby(self.splitter.split(units), itemgetter(0)):
            if name not in self.dumped:
                self._end_schema()
                self._begin_schema(name)
            self._write_units([unit for _, unit in group])

    def _begin_schema(self, name: str) -> None:
        """Write a schema's CREATE DATABASE, and open its tables section.

        Raise Unproven if the dump program was not asked for this schema.
        """
        if name not in self._prefetched:
            raise Unproven(f"the dump has a schema that was not asked for: {name}")
        self.current, self.dumped[name] = name, DumpedTables()
        self.writer.text("schema", name, create_sql(self.source.schemas[name]))
        section = self.writer.range("tables", name, self.server.place, title=title)
        self._write = self._section.enter_context(section)

    def _write_units(self, units: Sequence[Unit]) -> None:
        """Write `units` to the open tables section, and record which tables they define."""
        for unit in units:
            self.dumped[self.current].take(unit)
        self._write(b"".join(unit.data for unit in units))

    def _end_schema(self) -> None:
        """Finish the current schema, if any: add its tables without rows, its programs and its views."""
        if not self.dumped:
            return
        rowless, programs, views = map(zlib.decompress, self._prefetched.pop(self.current))
        self._write_units(list(scan([rowless])))
        self._section.close()
        if self.server.user == RECOVERING:
            root = USUAL_DEFINER[0].encode()
            programs, views = _OUR_DEFINER.sub(root, programs), _OUR_DEFINER.sub(root, views)
        self.writer.text("programs", self.current, programs)
        self.writer.text("views", self.current, views)


def schema_options_sql(schema: Schema, *, was: Schema | None = None) -> str:
    """Return the options of `schema` for CREATE DATABASE or ALTER DATABASE.

    For ALTER DATABASE, `was` is the schema as it is now, so that a comment it has is cleared.
    """
    options = f"CHARACTER SET {schema.charset} COLLATE {schema.collation}"
    if schema.comment or (was is not None and was.comment):
        options += f" COMMENT {quoted(schema.comment)}"
    if schema.encrypted is not None:
        options += f" /*!80016 DEFAULT ENCRYPTION='{'Y' if schema.encrypted else 'N'}' */"
    return options


def create_sql(schema: Schema) -> bytes:
    """Return the statements that create `schema` and select it for the statements that follow."""
    name = identifier(schema.name)
    return f"\nCREATE DATABASE IF NOT EXISTS {name} {schema_options_sql(schema)};\nUSE {name};\n\n".encode()
