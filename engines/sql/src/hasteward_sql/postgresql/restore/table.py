"""Restores one table into a live database, under a new name.

The rows are loaded into a schema of our own. After their digest was compared, one transaction moves the table
to its place. The `Record` says how far it has come, so that the next run or an undo removes the schema.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any

from hasteward import (
    EngineContext,
    HastewardError,
    InvalidInput,
    PhaseStarted,
    Plan,
    Refused,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    Reversal,
    RunFailed,
    Step,
    Warned,
)
from hasteward_sql.formatting import counted, human
from hasteward_sql.parallel import with_oom_kill
from hasteward_sql.postgresql.collect.client import NO_TRIGGERS, feed_section, query
from hasteward_sql.postgresql.facts.encoding import printable
from hasteward_sql.postgresql.facts.marks import AddedTable
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.facts.table import Table, find_table
from hasteward_sql.postgresql.names import NEW_PREFIX
from hasteward_sql.postgresql.restore.cleanup import drop_leftovers, drop_loading_table
from hasteward_sql.postgresql.restore.exclusive import Exclusive, exclusive
from hasteward_sql.postgresql.restore.gates import (
    check_commits,
    check_name,
    check_restricts,
    check_source,
    check_version,
    name_taken,
)
from hasteward_sql.postgresql.restore.history import restores_of
from hasteward_sql.postgresql.restore.plan import leftover_steps, restore_title
from hasteward_sql.postgresql.restore.replay import replay_command
from hasteward_sql.postgresql.restore.role import LoadRole, drop_role, log_in
from hasteward_sql.postgresql.restore.survey import leftovers, survey
from hasteward_sql.postgresql.restore.swap import standbys_caught_up
from hasteward_sql.postgresql.restore.target import (
    CapacityCheck,
    Destination,
    Item,
    NotesFor,
    Survey,
    SwapContext,
)

_PUBLISHED_SCHEMAS_FROM = 15
_LIVE = """
SELECT (SELECT json_build_object(
 'taken', EXISTS (SELECT FROM pg_class WHERE relnamespace = n.oid AND relname = {name})
   OR EXISTS (SELECT FROM pg_type WHERE typnamespace = n.oid AND typname = {name}),
 'allowed', has_schema_privilege(n.oid, 'CREATE') AND has_database_privilege(d.oid, 'CREATE'),
 'lacking', (SELECT json_agg(DISTINCT t) FROM unnest(ARRAY[{types}]::text[]) t WHERE to_regtype(t) IS NULL),
 'published', (SELECT json_agg(pubname) FROM pg_publication p WHERE puballtables {of_schema}),
 'owner', coalesce((SELECT rolname FROM pg_roles r WHERE (rolname = {owner} OR r.oid = datdba)
   AND pg_has_role(r.oid, 'USAGE')
   AND (current_setting('is_superuser')::bool OR has_schema_privilege(r.oid, n.oid, 'CREATE'))
   ORDER BY r.oid = datdba LIMIT 1), current_user))
FROM pg_namespace n, pg_database d WHERE nspname = {schema} AND datname = current_database()
UNION ALL SELECT '{{}}' LIMIT 1)
"""
_OF_SCHEMA = "OR p.oid IN (SELECT pnpubid FROM pg_publication_namespace WHERE pnnspid = n.oid)"
#: the role needs the types and functions of the columns, and gets no right on any table
_LET_IN = """
SELECT format('GRANT CONNECT ON DATABASE %I TO %I', current_database(), {role})
 WHERE NOT has_database_privilege({role}, current_database(), 'CONNECT') \\gexec
SELECT format('GRANT USAGE ON SCHEMA %I TO %I', nspname, {role}) FROM pg_namespace
 WHERE nspname !~ '^pg_' AND NOT has_schema_privilege({role}, oid, 'USAGE') \\gexec
"""


def restore_table(
    context: EngineContext,
    destination: Destination,
    found: Survey,
    source: RestoreSource,
    options: RestoreOptions,
    *,
    notes_for: NotesFor,
    check_capacity: CapacityCheck,
) -> RestoreOutcome:
    """Check, show the plan, load, and give the table its name."""
    manifest, texts = source.manifest, destination.texts
    (database,) = check_source(manifest, options)
    check_version(manifest, destination.server, texts.whole)
    check_name(options.rename)
    check_commits(texts, found)
    if not options.as_superuser:
        check_restricts(destination)
    left, _ = leftovers(found)
    if database not in found.databases:
        raise InvalidInput(
            f"{texts.whole} has no database {database} to put the table into",
            hint="restore the whole database: leave out --table",
            code="restore.no_such_database",
        )
    table, dumped_owner = read_table(source, database, options.table)
    live = _read_live(context, destination, table, options, dumped_owner)
    notes = [*notes_for(()), *_check_live(destination, live, table, options)]
    section = manifest.section(f"database:{database}")
    assert section is not None  # noqa: S101  check_source made sure; for the type checker
    rows = Item(database, "", "", replace(section, length=table.size), {}, None)
    notes += check_capacity([rows], found.wal_growth)
    name = printable(f"{table.schema}.{options.rename}")
    loaded = f"load table {table} ({counted(table.rows, 'row')}, {human(table.size)}) and verify its digest"
    steps = (
        *leftover_steps(left.names),
        Step(loaded, Reversal.REVERSIBLE),
        Step(f"name it {name} in database {database}, owned by {live['owner']}", Reversal.REVERSIBLE),
        Step("wait until the replicas have replayed the change"),
    )
    notes.append("it gets the columns and rows, but no default, constraint, index, trigger or privilege")
    title = restore_title(texts.place, source.snapshot_id, manifest.member, manifest.started)
    if not context.approve(Plan(title, steps, notes=tuple(notes), after=restores_of(found).last)):
        return RestoreOutcome(planned_only=True)

    context.reporter.emit(PhaseStarted("restore", f"loading {table} beside the live tables"))
    unprivileged = destination.login.superuser and not options.as_superuser
    role = LoadRole.of(context.run.job) if unprivileged else None
    with exclusive(context, destination) as held:
        held.require_as(found, [database])
        drop_leftovers(held, left.names)
        held.begin()
        _Load(held, database, table, role).run(source, options.rename, live["owner"])
    swap_context = SwapContext(destination, found.algorithm, database, found.superuser)
    verified = f"{table}: {counted(table.rows, 'row')} verified by digest in {texts.where}"
    checks = (verified, *filter(None, [standbys_caught_up(context, swap_context)]))
    return RestoreOutcome(restored=(f"{database}.{name}",), checks=checks)


def read_table(source: RestoreSource, database: str, wanted: str) -> tuple[Table, str]:
    """A table and its owner. Reads and checks the whole database, and keeps none of its rows."""
    sections = source.read([f"database:{database}", f"rights:{database}"])
    encoding = source.manifest.catalog["databases"][database]["encoding"]
    table = find_table(next(sections)[1], wanted, database, encoding)
    (owner,) = (table.owner(stored) for _, stored in sections)
    return table, owner


def _read_live(
    context: EngineContext, destination: Destination, table: Table, options: RestoreOptions, owner: str
) -> Mapping[str, Any]:
    """The answer to `_LIVE`; empty if the table's schema does not exist."""
    sql = _LIVE.format(
        schema=literal(table.schema),
        name=literal(options.rename),
        owner=literal(owner),
        types=", ".join(map(literal, table.types)),
        of_schema=_OF_SCHEMA if destination.server.major >= _PUBLISHED_SCHEMAS_FROM else "",
    )
    found: Mapping[str, Any] = query(context, destination.login, sql, database=options.databases[0])
    return found


def _check_live(
    destination: Destination, live: Mapping[str, Any], table: Table, options: RestoreOptions
) -> list[str]:
    """Notes for the plan. Raises if the table does not fit into the live database."""
    database, instead = options.databases[0], "restore the database under another name: leave out --table"
    if not live or live["lacking"]:
        lacks = f"type {', '.join(live['lacking'])}" if live else f"schema {table.schema}"
        raise Refused(
            f"table {table} needs {printable(lacks)}, which database {database} no longer has",
            hint=f"create that first, or {instead}",
            code="restore.table_needs",
        )
    if live["taken"]:
        raise name_taken(printable(f"database {database} has {table.schema}.{options.rename} already"))
    if not live["allowed"]:
        raise Refused(
            f"{destination.login.user} may not create a schema in {database}, or a table beside {table}",
            hint="give the owner of the database with --db-user",
            code="restore.not_owner",
        )
    if not live["published"]:
        return []
    risk = (
        f"publication {', '.join(live['published'])} would include the new table, and its rows would stop a"
        " PostgreSQL subscriber"
    )
    if not options.force:
        raise Refused(
            risk,
            hint=f"--force if the subscribers accept unknown tables; or {instead}",
            code="restore.published",
        )
    return [f"FORCED past: {risk}"]


@dataclass(frozen=True, slots=True)
class _Load:
    """The part that changes the server. Without a `role`, the table is loaded by the login itself."""

    held: Exclusive
    database: str
    table: Table
    role: LoadRole | None

    def run(self, source: RestoreSource, name: str, owner: str) -> None:
        """Load the table and give it its name, or leave nothing."""
        run = self.held.context.run
        added = AddedTable(run.id, run.job, self.held.found.databases[self.database].oid)
        try:
            self._begin(added)
            self._fill(source)
            self.held.destination.check_unchanged(self.held.context)
            self._finish(added, name, owner)
        except BaseException as error:
            # the commit may have succeeded although its answer was lost
            named = self._revert(added)
            if not isinstance(error, HastewardError):
                raise
            if not named:
                raise with_oom_kill(error) from error.__cause__

    @property
    def _own(self) -> str:
        """The name of our schema, and of the table in it."""
        return f"{NEW_PREFIX}{self.held.context.run.job}"

    def _begin(self, added: AddedTable) -> None:
        script = f"CREATE SCHEMA {identifier(self._own)};\n"
        if role := self.role:
            self.held.script(role.create(added.run), f"creating role {role.name}")
            script += f"ALTER SCHEMA {identifier(self._own)} OWNER TO {identifier(role.name)};\n"
            script += f"ALTER ROLE {identifier(role.name)} SET {NO_TRIGGERS};\n"
            script += _LET_IN.format(role=literal(role.name))
        record = self.held.record.with_table(added)
        self.held.commit(record, script, f"creating schema {self._own}", database=self.database)

    def _fill(self, source: RestoreSource) -> None:
        context, destination, algorithm = self.held.context, self.held.destination, self.held.found.algorithm
        login, quiet = destination.login, [NO_TRIGGERS]
        if self.role:
            login, quiet = log_in(context, destination, algorithm, self.role, self.database), []
        argv = replay_command(context, destination, login, self.database, quiet)
        for _, stored in source.read([f"database:{self.database}"]):
            # `stored` checks the section when it ends, and the upload what has arrived of it
            script = self.table.script(stored, self._own, self._own)
            feed_section(context, login, argv, script, what=f"the load of {self.table}", algorithm=algorithm)

    def _finish(self, added: AddedTable, name: str, owner: str) -> None:
        own, schema = identifier(self._own), identifier(self.table.schema)
        asked = f"SELECT to_json({literal(f'{own}.{own}')}::regclass::oid::bigint)"
        oid = int(query(self.held.context, self.held.destination.login, asked, database=self.database))
        script = (
            f"ALTER TABLE {own}.{own} SET SCHEMA {schema};\n"
            f"ALTER TABLE {schema}.{own} OWNER TO {identifier(owner)};\n"
            f"ALTER TABLE {schema}.{own} RENAME TO {identifier(name)};\n"
            f"DROP SCHEMA {own};\n{drop_role(self.role.name) if self.role else ''}"
        )
        record = self.held.swapped().without_table(added).with_table(replace(added, oid=oid, name=name))
        self.held.commit(record, script, f"naming the table {name}", database=self.database)

    def _revert(self, added: AddedTable) -> bool:
        """Remove what was loaded. Returns whether the table has its name instead."""
        context = self.held.context
        try:
            now = survey(context, self.held.destination.login)
            if any(table.run == added.run and table.oid for table in now.record.tables):
                return True
            if self.database not in now.databases or now.databases[self.database].oid != added.database:
                raise RunFailed("the database was renamed or dropped")
            drop_loading_table(self.held, self.database, added)
        except HastewardError as error:
            text = f"schema {self._own} may be left in {self.database} ({error.message}); an undo drops it"
            context.reporter.emit(Warned("restore.left", text))
        return False
