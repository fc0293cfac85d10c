"""Loads one table into a live database.

The table is built in staging schemas. After its digest is verified, one transaction moves it to its place.
The `RestoreRecord` says how far the load has come, so that the next run or an undo can remove the schemas.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace

from hasteward import HastewardError, Lack, LackKind, RestoreSource, RunFailed, Warned
from hasteward_sql.parallel import with_likely_cause
from hasteward_sql.postgresql import sequences
from hasteward_sql.postgresql.collect.client import NO_TRIGGERS, SETTINGS, feed_section, query
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.errors import is_privilege_error, sqlstate
from hasteward_sql.postgresql.facts.manifest import catalog_of
from hasteward_sql.postgresql.facts.marks import AddedTable, SetAside
from hasteward_sql.postgresql.facts.money import read_as_dumped
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.statements import Chunks
from hasteward_sql.postgresql.facts.table.definition import TableDefinition
from hasteward_sql.postgresql.facts.table.links import Link
from hasteward_sql.postgresql.facts.table.names import QualifiedName, names_in
from hasteward_sql.postgresql.restore.scripts.attempts import parse_report
from hasteward_sql.postgresql.restore.scripts.replay import replay_command
from hasteward_sql.postgresql.restore.server.cleanup import drop_loading_table
from hasteward_sql.postgresql.restore.server.history import restores_of
from hasteward_sql.postgresql.restore.server.load_role import LoadRole, drop_role, log_in
from hasteward_sql.postgresql.restore.server.lock import LockedServer
from hasteward_sql.postgresql.restore.server.survey import survey_server
from hasteward_sql.postgresql.restore.table.large_objects import LargeObjects
from hasteward_sql.postgresql.restore.table.raised_sequences import record_raised

#: Lets the loading role work in the live database, without a privilege on any table. It may call functions
#: that give it no further privileges. It may call another function only if the table names it, and if it is
#: a trigger function or the table's owner may call it.
_LET_IN = """
SELECT format('GRANT CONNECT ON DATABASE %I TO %I', current_database(), {role})
 WHERE NOT has_database_privilege({role}, current_database(), 'CONNECT') \\gexec
SELECT format('GRANT USAGE ON SCHEMA %I TO %I', nspname, {role}) FROM pg_namespace
 WHERE nspname !~ '^pg_' AND NOT has_schema_privilege({role}, oid, 'USAGE') \\gexec
SELECT format('GRANT USAGE ON TYPE %s TO %I', oid::regtype, {role}) FROM pg_type
 WHERE typacl IS NOT NULL AND typarray <> 0 AND typtype <> 'm' AND NOT pg_is_other_temp_schema(typnamespace)
 AND NOT has_type_privilege({role}, oid, 'USAGE') \\gexec
SELECT format('GRANT EXECUTE ON FUNCTION %s TO %I', p.oid::regprocedure, {role})
 FROM pg_proc p JOIN pg_language l ON l.oid = prolang JOIN pg_namespace n ON n.oid = pronamespace
 WHERE nspname !~ '^pg_' AND prokind = 'f' AND NOT has_function_privilege({role}, p.oid, 'EXECUTE')
 AND (NOT prosecdef AND (lanpltrusted OR provolatile = 'i')
  OR nspname || '.' || proname = ANY (ARRAY[{named}]::text[])
  AND (prorettype = 'trigger'::regtype OR has_function_privilege({owner}, p.oid, 'EXECUTE'))) \\gexec
SELECT format('GRANT CREATE ON TABLESPACE %I TO %I', spcname, {role}) FROM pg_tablespace
 WHERE format(E'SET default_tablespace = %I;\\n', spcname) = ANY (ARRAY[{storage}]::text[]) \\gexec
"""
#: An undefined schema, table, column, function or other object.
_UNDEFINED = ("3F000", "42P01", "42703", "42883", "42704")


@dataclass(frozen=True, slots=True)
class TableBuild:
    """How the dumped `table` becomes the live table `name` of `owner`."""

    table: TableDefinition
    name: str
    owner: str
    #: The staging schemas in which it is built.
    schemas: Sequence[str]
    #: Its name while it is built.
    staged: QualifiedName
    #: Turns the dump into the SQL that creates and fills `staged`.
    script: Callable[[Chunks], Iterator[bytes]]
    #: The SQL that moves everything from the staging schemas to its place.
    move: str
    #: The definitions and storage settings in the script, which decide what the loading role is granted.
    definitions: Sequence[str]
    storage: Sequence[str] = ()
    #: Whether it comes back with all its objects. The script then ends with a report of what was left out,
    #: tagged with the schema of `staged`.
    whole: bool = False
    links: Sequence[Link] = ()
    large_objects: LargeObjects = field(default_factory=LargeObjects)


@dataclass(frozen=True, slots=True)
class LoadedTable:
    """The result of a load: lines with `details`, and what could not be created with the table."""

    details: Sequence[str]
    lacks: Sequence[Lack]


@dataclass(frozen=True, slots=True)
class TableLoad:
    """Carries out an approved restore of a table. Without a `role`, the login itself loads the rows."""

    locked: LockedServer
    database: str
    build: TableBuild
    role: LoadRole | None

    def run(self, source: RestoreSource) -> LoadedTable:
        """Load the table and make it live, or remove what was loaded."""
        run = self.locked.context.run
        added = AddedTable(run.id, run.job, self.locked.survey.databases[self.database].oid)
        lacks: list[Lack] = []
        try:
            self._begin(added)
            lacks = self._fill(source)
            self._stage_large_objects(source)
            self.locked.destination.check_unchanged(self.locked.context)
            return LoadedTable(self._finish(added), lacks)
        except BaseException as error:
            # The commit may have succeeded although its answer was lost.
            is_live = self._revert_unless_live(added)
            if not isinstance(error, HastewardError):
                raise
            if not is_live:
                raise with_likely_cause(error) from error.__cause__
            return LoadedTable([], lacks)

    def _begin(self, added: AddedTable) -> None:
        """Create the loading role and the staging schemas, and record the load for a later cleanup."""
        build = self.build
        role = self.role
        owner = identifier(role.name) if role else "CURRENT_USER"
        script = "".join(
            f"CREATE SCHEMA {identifier(schema)} AUTHORIZATION {owner};\n" for schema in build.schemas
        )
        if role:
            self.locked.script(role.create(added.run), f"creating role {role.name}")
            # The role is granted the use of the schemas, types, functions and tablespaces that the table
            # needs.
            referenced: set[str] = set()
            for definition in build.definitions:
                referenced.update(".".join(name) for name in names_in(definition))
            script += f"ALTER ROLE {owner} SET {NO_TRIGGERS};\n" + _LET_IN.format(
                role=literal(role.name),
                owner=literal(build.owner),
                named=", ".join(map(literal, sorted(referenced))),
                storage=", ".join(map(literal, build.storage)),
            )
        record = self.locked.record.with_table(added)
        self.locked.commit(record, script, f"creating schema {build.schemas[0]}", database=self.database)

    def _fill(self, source: RestoreSource) -> list[Lack]:
        """Stream the table from the snapshot into the staging schemas. Return what could not be created."""
        context = self.locked.context
        destination = self.locked.destination
        if self.role:
            login = log_in(context, destination, self.role, self.database)
            options = []  # Triggers are already disabled by a setting of the role.
        else:
            login = destination.login
            options = [NO_TRIGGERS]
        first = read_as_dumped(catalog_of(source.manifest)["databases"][self.database])
        argv = replay_command(context, destination, login, self.database, options, first=first)
        lacks: dict[str, Lack] = {}
        for _, stored in source.read([f"database:{self.database}"]):
            try:
                # `stored` verifies the section at its end, and the upload verifies what has arrived.
                script = self.build.script(self.build.large_objects.renumbered(stored, self.build.table))
                output = feed_section(context, login, argv, script, what=f"the load of {self.build.table}")
            except RunFailed as error:
                error.hint = error.hint or self._hint_for(error.message)
                raise
            if self.build.whole:
                for line in parse_report(output, self.build.staged.schema):
                    title, _, reason = line.partition(": ")
                    name = f"{title} in {self.database}"
                    lacks.setdefault(name, Lack(LackKind.OBJECT, name, reason, self._sql_of(title)))
        return list(lacks.values())

    def _stage_large_objects(self, source: RestoreSource) -> None:
        """Stream the table's large objects, if it has any, from the snapshot into their staging schema."""
        large_objects = self.build.large_objects
        if not large_objects.sizes:
            return
        context = self.locked.context
        destination = self.locked.destination
        login = destination.login
        argv = replay_command(context, destination, login, self.database, [NO_TRIGGERS], settings=SETTINGS)
        for _, stored in source.read([f"database:{self.database}"]):
            script = large_objects.staging_script(stored, context.run.job)
            feed_section(context, login, argv, script, what=f"the large objects of {self.build.table}")

    def _sql_of(self, title: str) -> str:
        """Return the dump's statements for the object with this `title`."""
        statements = (statement for statement in self.build.table.statements if statement.title == title)
        return printable("".join(statement.text for statement in statements).strip())

    def _hint_for(self, message: str) -> str:
        """Return a hint if the error `message` is about a missing privilege or object, otherwise ""."""
        if self.role and is_privilege_error(message):
            return "it was loaded by an unprivileged role; --as-superuser runs its functions as superuser"
        if self.build.whole and sqlstate(message) in _UNDEFINED:
            return (
                "its columns or its row security need that: create it first. --force leaves out such a policy"
                " if it is permissive; --as NAME restores only the columns and rows"
            )
        return ""

    def _finish(self, added: AddedTable) -> list[str]:
        """In one transaction, move the loaded table to its place, clean up, and record the table as live.

        Returns a line for each sequence that was advanced.
        """
        build = self.build
        oid_query = f"SELECT to_json({literal(build.staged.sql)}::regclass::oid::bigint)"
        oid = int(
            query(self.locked.context, self.locked.destination.login, oid_query, database=self.database)
        )
        script = f"{build.move}DROP SCHEMA {', '.join(map(identifier, build.schemas))};\n"
        script += build.large_objects.creation_script(added.job)
        if build.whole:
            script += sequences.for_added_table(added.job, oid, build.links)
        if self.role:
            script += drop_role(self.role.name)
        # An empty SetAside tells an undo that the table has its indexes and keys; None means a plain copy.
        live = replace(added, oid=oid, name=build.name, whole=SetAside() if build.whole else None)
        table = f"{self.database}.{QualifiedName(build.table.schema, build.name)}"
        record = self.locked.swapped(table=table).without_table(added).with_table(live)
        output = self.locked.commit(record, script, f"naming the table {build.name}", database=self.database)
        record_raised(self.locked, output)
        return sequences.parse_advanced(output, added.job)

    def _revert_unless_live(self, added: AddedTable) -> bool:
        """After an error, return True if the table went live anyway. Otherwise remove what was loaded."""
        context = self.locked.context
        try:
            server = survey_server(context, self.locked.destination.login)
            if any(entry.run == added.run and entry.live for entry in restores_of(server).entries):
                return True
            if self.database not in server.databases or server.databases[self.database].oid != added.database:
                raise RunFailed("the database was renamed or dropped")
            drop_loading_table(self.locked, self.database, added)
        except HastewardError as error:
            staging = self.build.schemas[0]
            text = f"schema {staging} may be left in {self.database} ({error.message}); an undo drops it"
            context.reporter.emit(Warned("restore.left", text))
        return False
