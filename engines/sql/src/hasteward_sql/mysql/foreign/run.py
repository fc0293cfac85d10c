"""Reads a foreign dump, loads it into a scratch server, and dumps that server."""

from __future__ import annotations

import re
from dataclasses import dataclass, replace

from hasteward import (
    DumpFile,
    DumpProof,
    DumpSink,
    EngineContext,
    ForeignDump,
    InvalidInput,
    RunFailed,
    ScratchServer,
    Selection,
    StepDone,
    cut_dump,
    not_loaded,
    some_of,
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
from hasteward_sql.mysql.collect.client import Flavour, Server, one_line
from hasteward_sql.mysql.dump.run import dump
from hasteward_sql.mysql.dump.section_writer import USUAL_DEFINER
from hasteward_sql.mysql.facts.quoting import identifier
from hasteward_sql.mysql.foreign.accounts import (
    create_missing_definers,
    schemas_without_definer,
    take_over_accounts,
)
from hasteward_sql.mysql.foreign.script import SIDE_SCHEMA, SqlOutline, lines, load_script
from hasteward_sql.mysql.scratch import UNLOADABLE, MysqlScratch, hint_for, without_accounts

_ERROR = re.compile(r"^ERROR.*", re.MULTILINE | re.DOTALL)
_SETTINGS = (
    # for a schema that the dump does not create; MariaDB's own default is latin1 before 11.6
    ("character_set_server", "utf8mb4"),
    # otherwise a routine loses its grants when the dump drops it before creating it
    ("automatic_sp_privileges", "0"),
)


def read_foreign(context: EngineContext, file: DumpFile, database: str) -> ForeignDump:
    """Read the dump in `file` to its end, and return how it is imported. `database` is ``--database``."""
    outline = SqlOutline()
    with file.open() as stream:
        kind_of(file, stream, {DumpKind.MYSQL_TEXT, DumpKind.TEXT}, "MariaDB or MySQL")
        for line in lines(sql_text(stream)):
            outline.take(line)
    if outline.missing_end:
        raise cut_dump(file, outline.missing_end)
    if outline.misplaced:
        raise InvalidInput(
            f"{file.name} joins several dumps, and that of {some_of(list(outline.misplaced))} would be"
            " loaded into the schema before it",
            hint='split it at each "-- Dump completed", and import the parts one by one',
            code="import.database",
        )
    bare = ""
    if outline.needs_schema:
        bare = database or outline.header_name
        if not bare:
            raise missing_name(file)
    else:
        require_no_name(file, database, outline.schemas)
    if not (outline.openings or outline.saves_settings):
        warn_of_open_end(context, file)
    schemas = tuple(dict.fromkeys(filter(None, [bare, *outline.schemas])))
    is_of_mysql = outline.version and "mariadb" not in outline.version.lower()
    return ForeignDump(
        outline.version,
        outline.size,
        () if outline.has_accounts else schemas,
        _Import(file, outline, schemas, bare).convert,
        catalog={
            "flavour": Flavour.MYSQL if is_of_mysql else Flavour.MARIADB,
            # Without "counts" the server gets time zones, which events may need.
            "schemas": {"in the dump": {"tables": {engine: engine for engine in outline.engines}}},
        },
        settings=_SETTINGS,
    )


@dataclass(frozen=True, slots=True)
class _Import:
    """The import of these `schemas`. The dump has only the content of the `bare` one, if there is any."""

    file: DumpFile
    outline: SqlOutline
    schemas: tuple[str, ...]
    bare: str

    def convert(self, _: EngineContext, scratch: ScratchServer, sink: DumpSink) -> DumpProof:
        assert isinstance(scratch, MysqlScratch)  # noqa: S101  the engine's own; for the type checker
        context = scratch.context
        server = without_accounts(scratch).server
        # Accounts come first, because a view is created only if its definer and its functions exist.
        gaps = []
        if self.outline.has_accounts:
            server.run(context, f"CREATE DATABASE {SIDE_SCHEMA}", what="creating a schema")
            self._load(context, server, server_schema=True)
            gaps = take_over_accounts(context, server, self.outline)
        definers = {
            definer: sorted(used)
            for definer, schemas in self.outline.definers.items()
            if (used := {name or self.bare for name in schemas}.intersection(self.schemas))
        }
        stand_ins = create_missing_definers(context, server, definers)
        # A dump with --no-create-db selects schemas that it does not create.
        if expected := [name for name in self.schemas if name not in self.outline.created]:
            creations = [f"CREATE DATABASE {identifier(name)}" for name in expected]
            server.run(context, *creations, what="creating the schemas")
        self._load(context, server)
        if undefined := [name for name in schemas_without_definer(context, server) if name in self.schemas]:
            text = f"views and programs without a definer get root@localhost, in {some_of(undefined)}"
            context.reporter.emit(StepDone("import", text))
            root = create_missing_definers(context, server, {USUAL_DEFINER: undefined}, stand_ins)
            stand_ins = list(dict.fromkeys(stand_ins + root))
        if stand_ins:
            text = f"definers that the dump only uses get no login: {some_of(stand_ins)}"
            context.reporter.emit(StepDone("import", text))
        proof = dump(context, scratch.cluster, server, sink, Selection(self.schemas), is_recovered=True)
        for gap in gaps:
            context.reporter.emit(gap)
        # The dump program has rounded FLOAT values, however exactly they are dumped now.
        catalog = {**proof.catalog, "exact_floats": False, "stand_ins": stand_ins}
        catalog["has_all_schemas"] = self.outline.has_accounts
        for name, entry in catalog["schemas"].items():
            as_named = "" if name == self.bare else name
            entry["unread"] = [
                table for table in entry["tables"] if (as_named, table) not in self.outline.read
            ]
        if self.bare:
            catalog["schemas"][self.bare]["bare"] = True
        return replace(proof, member=self.file.name, catalog=catalog)

    def _load(self, context: EngineContext, server: Server, *, server_schema: bool = False) -> None:
        schema = SIDE_SCHEMA if server_schema else self.bare
        with self.file.open() as stream:
            script = in_large_pieces(load_script(sql_text(stream), server_schema=server_schema))
            try:
                server.load(context, script, what="the load", schema=schema, silent=True)
            except RunFailed as error:
                if first := _ERROR.search(error.program_stderr):
                    # A syntax error quotes the statement, which may have rows or passwords.
                    message = one_line(first[0].partition(" near '")[0])
                    raise not_loaded(
                        self.file, message, "" if re.search(UNLOADABLE, message) else hint_for(message)
                    ) from None
                raise
