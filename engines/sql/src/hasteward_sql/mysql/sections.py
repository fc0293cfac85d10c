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
    Unproven,
    Warned,
    download,
    end_orphans,
    some_of,
)
from hasteward_sql.formatting import human
from hasteward_sql.mysql.catalog import PUBLIC, Account, Schema, read_accounts, read_names, read_public
from hasteward_sql.mysql.client import Server
from hasteward_sql.mysql.dumper import (
    command,
    definitions_options,
    programs_options,
    skips_rows,
    tables_options,
)
from hasteward_sql.mysql.foreign import read_servers
from hasteward_sql.mysql.inventory import title
from hasteward_sql.mysql.quoting import account as account_sql
from hasteward_sql.mysql.quoting import identifier, quoted
from hasteward_sql.mysql.scanner import Scanner, Unit, scan
from hasteward_sql.mysql.snapshot_position import SnapshotSearch
from hasteward_sql.mysql.source import Source
from hasteward_sql.mysql.split import END_MARKER, Dumped, Splitter
from hasteward_sql.mysql.views import read_views, views_sql

#: hosts of accounts that need no name resolution
_NO_HOST_NAME = re.compile(r"localhost|[\d.]+|.*[%_:/].*")
NO_PROGRAMS, NO_VIEWS = b"-- no programs\n", b"-- no views\n"
_HEADER = b"""--
-- MySQL or MariaDB schemas and accounts, written by hasteward; replays with the server's own client
--

SET NAMES utf8mb4;

"""
UNSEEN = "accounts and their grants are not dumped: {} lacks SELECT on mysql.*"
_SMALL = 64 * 1024 * 1024


@dataclass(frozen=True, slots=True)
class Opening:
    """What a dump has before its schemas: accounts, and the names of remote servers."""

    accounts: Sequence[Account] = ()
    servers: Sequence[str] = ()


def write_opening(context: EngineContext, server: Server, writer: SectionWriter) -> Opening:
    """The header comes at once, so that the repository opens while the server is still being queried."""
    writer.text("header", "", _HEADER)
    end_orphans(context, server.place)
    accounts = dumped_accounts(context, server)
    for account in accounts:
        writer.text("account", account.name, f"{account.create};\n".encode())
    servers = read_servers(context, server)
    for name, create in servers.items():
        writer.text("server", name, create.encode())
    return Opening(accounts, list(servers))


def dumped_accounts(context: EngineContext, server: Server) -> list[Account]:
    """The accounts as a dump would have them now."""
    accounts = _accounts(context, server)
    if public := read_public(context, server):
        accounts.append(Account(PUBLIC, None, "-- everybody", tuple(public)))
    return accounts


def write_grants(writer: SectionWriter, accounts: Iterable[Account]) -> None:
    """They come last, because they need their objects."""
    for account in accounts:
        grants = "".join(f"{line};\n" for line in account.grants).encode()
        writer.text("grants", account.name, grants or b"-- nothing was granted\n")


def _accounts(context: EngineContext, server: Server) -> list[Account]:
    """With skip_name_resolve, MariaDB lists accounts with a host name, but neither loads nor shows them."""
    if not server.sees_accounts:
        context.reporter.emit(Warned("dump.accounts", UNSEEN.format(server.user)))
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


@dataclass(slots=True)
class Stream:
    """One run of the dump program, whose ranges become the tables of each schema.

    Programs and views lie between these ranges. They are read beforehand, because a server ends a dump that
    is kept waiting, and held compressed, because there may be thousands of schemas.
    """

    context: EngineContext
    server: Server
    writer: SectionWriter
    source: Source
    accounts: Sequence[Account]
    #: the schema that is being read
    current: str = ""
    dumped: dict[str, Dumped] = field(default_factory=dict)
    splitter: Splitter = field(default_factory=Splitter)
    _held: dict[str, list[bytes]] = field(default_factory=dict)
    _section: ExitStack = field(default_factory=ExitStack)
    _write: Callable[[bytes], None] = field(init=False)

    def write(
        self, names: Sequence[str], options: Sequence[str], search: SnapshotSearch | None = None
    ) -> None:
        """Write all sections of these schemas. If this raises, none of them is proven."""
        context, server, source = self.context, self.server, self.source
        schemas = [source.schemas[name] for name in names]
        for schema in schemas:
            self._hold(schema)
        history = ["--dump-history"] * any(map(source.has_history, names))
        argv, feed = command(server, tables_options(server, schemas, source.empty, [*options, *history]))
        scanner, what = Scanner(), f"the dump of {some_of(names)}"

        def receive(chunk: bytes | memoryview) -> None:
            self._take(scanner.feed(chunk))

        with self._section:
            proof = search.download(argv, receive, what=what, feed=feed) if search else None
            if proof is None:
                proof = download(
                    context, server.place, argv, receive, what=what, algorithm=server.algorithm, feed=feed
                )
            self._take(scanner.end())
            self.splitter.require_end(what)
            self._end_schema()
        if self._held:
            raise Unproven(f"{what} lacks {some_of(list(self._held))}", code="proof.gap")
        text = f"tables {some_of(names)}: {proof.length} bytes, digest compared"
        context.reporter.emit(StepDone("dump", text))

    def _hold(self, schema: Schema) -> None:
        context, server, self.current, rowless = self.context, self.server, schema.name, b""
        if (empty := self.source.empty.get(schema.name)) and not skips_rows(server):
            options = definitions_options(server, schema.name, empty)
            rowless = _small(context, server, options, f"the tables without rows of {schema.name}")
        accounts = [(account.user, account.host) for account in self.accounts] if schema.views else []
        texts = rowless, *read_definitions(context, server, schema, accounts=accounts)
        self._held[schema.name] = [zlib.compress(text, 1) for text in texts]

    def _take(self, units: Iterable[Unit]) -> None:
        for name, group in groupby(self.splitter.split(units), itemgetter(0)):
            if name not in self.dumped:
                self._end_schema()
                self._begin_schema(name)
            self._put([unit for _, unit in group])

    def _begin_schema(self, name: str) -> None:
        if name not in self._held:
            raise Unproven(f"the dump has a schema that was not asked for: {name}")
        self.current, self.dumped[name] = name, Dumped()
        self.writer.text("schema", name, create_sql(self.source.schemas[name]))
        section = self.writer.range("tables", name, self.server.place, title=title)
        self._write = self._section.enter_context(section)

    def _put(self, units: Sequence[Unit]) -> None:
        for unit in units:
            self.dumped[self.current].take(unit)
        self._write(b"".join(unit.data for unit in units))

    def _end_schema(self) -> None:
        if not self.dumped:
            return
        rowless, programs, views = map(zlib.decompress, self._held.pop(self.current))
        self._put(list(scan([rowless])))
        self._section.close()
        self.writer.text("programs", self.current, programs)
        self.writer.text("views", self.current, views)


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


def read_definitions(
    context: EngineContext, server: Server, schema: Schema, *, accounts: Iterable[tuple[str, str | None]] = ()
) -> tuple[bytes, bytes]:
    """The stored programs and views of a schema as statements; views that cannot be created again are
    reported.

    `accounts` are users and hosts, if known: the definer of a view may have been dropped.
    """
    programs, views = read_programs(context, server, schema), NO_VIEWS
    if schema.views:
        found = read_views(context, server, schema)
        invalid = [f"{view.name} ({view.invalid})" for view in found if view.invalid]
        if invalid:
            text = f"views of {schema.name} refer to missing objects: {', '.join(invalid)}"
            context.reporter.emit(Warned("dump.broken_views", text))
        known = accounts or read_names(context, server)
        views = views_sql(found, {account_sql(user, host) for user, host in known})
    return programs, views


def read_programs(context: EngineContext, server: Server, schema: Schema) -> bytes:
    """The triggers, routines and events of a schema as statements."""
    if not (schema.triggers or schema.routines or schema.events):
        return NO_PROGRAMS
    return _small(context, server, programs_options(server, schema), f"the programs of {schema.name}")


def _small(context: EngineContext, server: Server, options: list[str], what: str) -> bytes:
    parts = bytearray()

    def keep(data: bytes | memoryview) -> None:
        if len(parts) + len(data) > _SMALL:
            raise Unproven(f"{what} are more than {human(_SMALL)}")
        parts.extend(data)

    argv, feed = command(server, options)
    download(context, server.place, argv, keep, what=what, algorithm=server.algorithm, feed=feed)
    if END_MARKER not in parts[-512:]:
        raise Unproven(f"{what} do not end with {END_MARKER.decode()!r}", code="proof.end_marker")
    return bytes(parts)
