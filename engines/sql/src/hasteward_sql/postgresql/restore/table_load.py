"""Loads one table into a live database.

It is built in schemas of our own. After its digest was compared, one transaction moves it to its place. The
`Record` says how far it has come, so that the next run or an undo removes the schemas.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, replace

from hasteward import HastewardError, RestoreSource, RunFailed, Warned
from hasteward_sql.parallel import with_oom_kill
from hasteward_sql.postgresql.collect.client import NO_TRIGGERS, feed_section, query
from hasteward_sql.postgresql.facts.errors import is_of_rights, sqlstate
from hasteward_sql.postgresql.facts.marks import AddedTable, SetAside
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.statements import Chunks
from hasteward_sql.postgresql.facts.table import Table
from hasteward_sql.postgresql.facts.table_links import Link
from hasteward_sql.postgresql.facts.table_names import Name, names_in
from hasteward_sql.postgresql.restore import sequences
from hasteward_sql.postgresql.restore.attempts import reported
from hasteward_sql.postgresql.restore.cleanup import drop_loading_table
from hasteward_sql.postgresql.restore.exclusive import Exclusive
from hasteward_sql.postgresql.restore.history import restores_of
from hasteward_sql.postgresql.restore.replay import replay_command
from hasteward_sql.postgresql.restore.role import LoadRole, drop_role, log_in
from hasteward_sql.postgresql.restore.survey import survey

#: The role gets no right on any table. It may call the functions that give it no further rights, and of the
#: others those that the table names, if its owner may call them or they are for triggers.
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
#: an undefined schema, table, column, function or other object
_UNDEFINED = ("3F000", "42P01", "42703", "42883", "42704")


@dataclass(frozen=True, slots=True)
class Build:
    """How `table` becomes the live table `name` of `owner`.

    `script` turns the dump into SQL that creates it as `staged` in our `schemas`, by these `definitions` and
    `storage` settings. `move` empties the schemas. If it comes back `whole`, the script ends with a report,
    tagged with the schema of `staged`.
    """

    table: Table
    name: str
    owner: str
    schemas: Sequence[str]
    staged: Name
    script: Callable[[Chunks], Iterator[bytes]]
    move: str
    definitions: Sequence[str]
    storage: Sequence[str] = ()
    whole: bool = False
    links: Sequence[Link] = ()


@dataclass(frozen=True, slots=True)
class TableLoad:
    """The part that changes the server. Without a `role`, the table is loaded by the login itself."""

    held: Exclusive
    database: str
    build: Build
    role: LoadRole | None

    def run(self, source: RestoreSource) -> list[str]:
        """Load the table and give it its name, or leave nothing. Returns the lines about its sequences."""
        run = self.held.context.run
        added = AddedTable(run.id, run.job, self.held.found.databases[self.database].oid)
        try:
            self._begin(added)
            self._fill(source)
            self.held.destination.check_unchanged(self.held.context)
            return self._finish(added)
        except BaseException as error:
            # the commit may have succeeded although its answer was lost
            named = self._revert(added)
            if not isinstance(error, HastewardError):
                raise
            if not named:
                raise with_oom_kill(error) from error.__cause__
            return []

    def _begin(self, added: AddedTable) -> None:
        build, role = self.build, self.role
        owner = identifier(role.name) if role else "CURRENT_USER"
        script = "".join(f"CREATE SCHEMA {identifier(one)} AUTHORIZATION {owner};\n" for one in build.schemas)
        if role:
            self.held.script(role.create(added.run), f"creating role {role.name}")
            named = {".".join(name) for text in build.definitions for name in names_in(text)}
            script += f"ALTER ROLE {owner} SET {NO_TRIGGERS};\n" + _LET_IN.format(
                role=literal(role.name),
                owner=literal(build.owner),
                named=", ".join(map(literal, sorted(named))),
                storage=", ".join(map(literal, build.storage)),
            )
        record = self.held.record.with_table(added)
        self.held.commit(record, script, f"creating schema {build.schemas[0]}", database=self.database)

    def _fill(self, source: RestoreSource) -> None:
        context, destination = self.held.context, self.held.destination
        login, quiet, what = destination.login, [NO_TRIGGERS], f"the load of {self.build.table}"
        if self.role:
            login, quiet = log_in(context, destination, self.role, self.database), []
        argv = replay_command(context, destination, login, self.database, quiet)
        for _, stored in source.read([f"database:{self.database}"]):
            try:
                # `stored` checks the section when it ends, and the upload what has arrived of it
                script = self.build.script(stored)
                output = feed_section(context, login, argv, script, what=what)
            except RunFailed as error:
                if error.hint or not (hint := self._remedy(error.message)):
                    raise
                raise RunFailed(error.message, hint=hint, code=error.code) from error
            for line in reported(output, self.build.staged.schema) if self.build.whole else ():
                context.reporter.emit(Warned("restore.left_out", f"not restored: {line}"))

    def _remedy(self, message: str) -> str:
        if self.role and is_of_rights(message):
            return "it was loaded by a role without rights; --as-superuser runs its functions as superuser"
        if self.build.whole and sqlstate(message) in _UNDEFINED:
            return (
                "its columns or its row security need that: create it first. --force leaves out such a policy"
                " if it is permissive; --as NAME restores only the columns and rows"
            )
        return ""

    def _finish(self, added: AddedTable) -> list[str]:
        build = self.build
        asked = f"SELECT to_json({literal(build.staged.sql)}::regclass::oid::bigint)"
        oid = int(query(self.held.context, self.held.destination.login, asked, database=self.database))
        script = f"{build.move}DROP SCHEMA {', '.join(map(identifier, build.schemas))};\n"
        if build.whole:
            script += sequences.advance(added.job, table=oid, links=build.links)
        script += drop_role(self.role.name) if self.role else ""
        live = replace(added, oid=oid, name=build.name, whole=SetAside() if build.whole else None)
        record = self.held.swapped().without_table(added).with_table(live)
        output = self.held.commit(record, script, f"naming the table {build.name}", database=self.database)
        return sequences.advanced(output, added.job)

    def _revert(self, added: AddedTable) -> bool:
        """Remove what was loaded. Returns whether the table has its name instead."""
        context = self.held.context
        try:
            now = survey(context, self.held.destination.login)
            if any(entry.run == added.run and entry.live for entry in restores_of(now).entries):
                return True
            if self.database not in now.databases or now.databases[self.database].oid != added.database:
                raise RunFailed("the database was renamed or dropped")
            drop_loading_table(self.held, self.database, added)
        except HastewardError as error:
            own = self.build.schemas[0]
            text = f"schema {own} may be left in {self.database} ({error.message}); an undo drops it"
            context.reporter.emit(Warned("restore.left", text))
        return False
