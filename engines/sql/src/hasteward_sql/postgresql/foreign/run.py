"""Reads a foreign dump, loads it into a scratch server, and dumps that server."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from itertools import chain

from hasteward import (
    DumpFile,
    DumpProof,
    DumpSink,
    EngineContext,
    ForeignDump,
    RunFailed,
    ScratchServer,
    StepDone,
    Unproven,
    cut_dump,
    not_loaded,
    some_of,
    upload,
)
from hasteward_sql.foreign import (
    DumpKind,
    in_large_pieces,
    kind_of,
    missing_name,
    require_no_name,
    sql_text,
    warn_of_open_end,
)
from hasteward_sql.postgresql.collect.catalog import ServerGlobals, read_globals
from hasteward_sql.postgresql.collect.client import LOAD_SETTINGS, one_line, psql, run_script
from hasteward_sql.postgresql.collect.server import Server
from hasteward_sql.postgresql.dump.databases import Source
from hasteward_sql.postgresql.dump.run import write
from hasteward_sql.postgresql.dump.selection import choose_databases
from hasteward_sql.postgresql.facts.encoding import codec_of
from hasteward_sql.postgresql.facts.errors import what_to_provide
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.statements import Chunks, parts
from hasteward_sql.postgresql.foreign.archives import Archive, read_archive
from hasteward_sql.postgresql.foreign.outline import SqlOutline
from hasteward_sql.postgresql.foreign.script import LoadScript
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, CRON, CRON_SETTING
from hasteward_sql.postgresql.restore.load.database import with_longer_stall_timeout
from hasteward_sql.postgresql.restore.scripts.replay import (
    new_key,
    restriction,
    supports_restrict,
    with_script_from_stdin,
)
from hasteward_sql.postgresql.scratch import PostgresScratch

_ARCHIVES = {DumpKind.POSTGRESQL_CUSTOM, DumpKind.TAR}
_TEXTS = {DumpKind.POSTGRESQL_TEXT, DumpKind.TEXT}
_ERROR = re.compile(r"^psql:[^:]*:(\d+): (?:ERROR: +|error: )?(?!NOTICE|WARNING)(.*)", re.MULTILINE)


def read_foreign(context: EngineContext, file: DumpFile, database: str) -> ForeignDump:
    """Read the dump in `file` to its end, and return how it is imported. `database` is ``--database``."""
    archive = None
    with file.open() as stream:
        kind = kind_of(file, stream, _ARCHIVES | _TEXTS, "PostgreSQL")
        if kind in _ARCHIVES:
            archive = read_archive(file, stream, kind)
            outline = archive.outline
        else:
            outline = _outline_of(file, sql_text(stream))
    if archive:
        bare = database  # like pg_restore --dbname, which leaves out the archive's own properties
        databases = [bare or archive.database]
    elif outline.needs_database:
        if not database:
            raise missing_name(file)
        bare = database
        databases = list(dict.fromkeys([bare, *outline.databases]))
    else:
        require_no_name(file, database, outline.databases)
        bare = ""
        databases = outline.databases
    if not (archive or outline.openings):
        warn_of_open_end(context, file)
    cron_database = outline.extensions.get(CRON)
    return ForeignDump(
        outline.version,
        outline.size,
        () if outline.is_whole_server and not bare else tuple(databases),
        _Import(file, outline, archive, databases, bare).convert,
        catalog={
            "superuser": outline.superuser,
            "databases": {
                "": {"extensions": [{"name": name} for name in outline.extensions], "superuser": []}
            },
        },
        settings=() if cron_database is None else ((CRON_SETTING, cron_database or databases[0]),),
    )


def _outline_of(file: DumpFile, text: Chunks) -> SqlOutline:
    """Return the outline of SQL text. Raise Unproven if that is cut."""
    outline = SqlOutline()
    try:
        for part, piece in parts(chain(text, [b"\n"])):
            outline.take(part, piece)
    except Unproven as error:
        if error.code != "proof.short":
            raise
        raise cut_dump(file, "it ends within the rows of a table") from error
    if outline.closings < outline.openings:
        raise cut_dump(file, 'its last line "dump complete" is missing')
    if outline.ends_within_statement:
        raise cut_dump(file, "it ends within a statement")
    return outline


@dataclass(frozen=True, slots=True)
class _Import:
    """The import of these `databases`. The dump has only the content of the `bare` one, if there is any."""

    file: DumpFile
    outline: SqlOutline
    archive: Archive | None
    databases: list[str]
    bare: str

    def convert(self, context: EngineContext, scratch: ScratchServer, sink: DumpSink) -> DumpProof:
        assert isinstance(scratch, PostgresScratch)  # noqa: S101  the engine's own; for the type checker
        server = scratch.server
        script = self._load(with_longer_stall_timeout(context, self.outline.size), server, scratch.folder)
        server_globals = self._as_in_source(read_globals(context, server.login), script.tablespaces)
        choice = replace(choose_databases(server_globals).only(self.databases), excluded=())
        source = Source(server.login, server.release, in_recovery=False)
        writer, catalog = write(context, source, sink, server_globals, choice)
        for name, entry in catalog["databases"].items():
            unread = script.unread["" if name == self.bare else name]
            entry["unread"] = sorted(table.decode(codec_of(entry["encoding"]), "replace") for table in unread)
        if self.bare:
            catalog["databases"][self.bare]["bare"] = True
        return DumpProof(self.file.name, server.release.text, writer.sections, dict(catalog))

    def _load(self, context: EngineContext, server: Server, folder: str) -> LoadScript:
        """Load the dump, and return the script that has run."""
        login = server.login
        self._create_bare_database(context, server)
        is_restricted = supports_restrict(server.client.number)
        key = new_key() if is_restricted else ""
        script = LoadScript(self.file, login.user, key)
        # Only terse errors are free of rows and passwords.
        client = [*psql(context, login, self.bare, settings=LOAD_SETTINGS), "-v", "VERBOSITY=terse"]
        client += ["-o", "/dev/null", *restriction(restricted=is_restricted, key=key)]
        argv = with_script_from_stdin(client, skipped=0, fed=False)
        with self._sql(context, server, folder) as sql:
            try:
                upload(
                    context,
                    login.place,
                    argv,
                    in_large_pieces(script.of(sql)),
                    what="the load",
                    algorithm=login.algorithm,
                )
            except RunFailed as error:
                if first := _ERROR.search(error.program_stderr):
                    raise self._rejection(int(first[1]), one_line(first[2])) from None
                raise
        if script.missing_roles:
            names = some_of(script.missing_roles)
            context.reporter.emit(StepDone("import", f"roles that the dump only uses get no login: {names}"))
        return script

    def _create_bare_database(self, context: EngineContext, server: Server) -> None:
        if not self.bare:
            return
        name = identifier(self.bare)
        encoding = literal(self.outline.encoding or "UTF8")
        script = f"CREATE DATABASE {name} TEMPLATE template0 ENCODING {encoding};\n"
        home = server.login.home
        if self.bare in BUILTIN_DATABASES:
            (home,) = set(BUILTIN_DATABASES) - {self.bare}
            script = f"ALTER DATABASE {name} IS_TEMPLATE false;\nDROP DATABASE {name};\n{script}"
        run_script(context, server.login, script, what=f"creating database {self.bare}", database=home)

    @contextlib.contextmanager
    def _sql(self, context: EngineContext, server: Server, folder: str) -> Iterator[Chunks]:
        if self.archive:
            with self.archive.sql(context, server.login, f"{folder}/archive", creates=not self.bare) as sql:
                yield sql
        else:
            with self.file.open() as stream:
                yield chain(sql_text(stream), [b"\n"])

    def _rejection(self, line: int, message: str) -> Unproven:
        hint = what_to_provide(message, "--scratch-setting")
        if self.archive and not self.bare and "locale" in message:
            hint = f"install that locale, or add --database {self.archive.database} to use the target's"
        return not_loaded(self.file, message if self.archive else f"line {line}: {message}", hint)

    def _as_in_source(self, found: ServerGlobals, locations: Mapping[str, str]) -> ServerGlobals:
        """Return the shared catalogs without what only the scratch server has: its login and its folders."""
        roles = found.roles
        if found.superuser not in self.outline.roles:
            roles = tuple(
                {**row, "rolcanlogin": False} if row["rolname"] == found.superuser else row for row in roles
            )
        tablespaces = tuple({**row, "location": locations.get(row["name"], "")} for row in found.tablespaces)
        return replace(found, roles=roles, tablespaces=tablespaces, address={})
