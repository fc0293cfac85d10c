"""Drops what restores have created under hasteward's names: after a failure, and after a run has died.

A database with a user's name is never dropped. Superusers can connect to it while it is loaded, so nothing
proves that it holds only what the restore has put there.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import partial

from hasteward import EngineContext, HastewardError, RunFailed, StepDone, Warned
from hasteward_sql.postgresql.collect.client import SETTINGS, Login, application_name, query
from hasteward_sql.postgresql.facts.errors import sqlstate
from hasteward_sql.postgresql.facts.marks import AddedTable, load_mark, read_mark
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.names import NEW_PREFIX
from hasteward_sql.postgresql.restore.model import (
    DatabaseRestore,
    Leftovers,
    LiveDatabase,
    PreparedRestore,
    ServerSurvey,
    loading_schema,
)
from hasteward_sql.postgresql.restore.scripts.databases import set_aside
from hasteward_sql.postgresql.restore.server.kept_writes import database_was_written
from hasteward_sql.postgresql.restore.server.load_role import LoadRole, drop_role
from hasteward_sql.postgresql.restore.server.lock import LockedServer
from hasteward_sql.postgresql.restore.server.survey import find_leftovers, load_roles, survey_server
from hasteward_sql.postgresql.restore.server.swap import drop_database, drop_database_sql, run_as_superuser

#: For each role, a digest of everything that a person could change, and of whether it is logged in.
_ROLE_STATES = """
SELECT json_object_agg(rolname, sha256(textsend(ROW(r, shobj_description(r.oid, 'pg_authid'),
  array(SELECT m::text FROM pg_auth_members m WHERE r.oid IN (roleid, member) ORDER BY 1),
  array(SELECT s::text FROM pg_db_role_setting s WHERE setrole = r.oid ORDER BY 1),
  EXISTS (SELECT FROM pg_stat_activity WHERE usesysid = r.oid))::text))) FROM {} r
"""
#: A table that a person has moved out of the staging schema must not be dropped with the loading role.
_HAND_OVER = """
SELECT format('ALTER TABLE %s OWNER TO %s', c.oid::regclass, datdba::regrole) FROM pg_class c, pg_database
WHERE datname = current_database() AND pg_get_userbyid(relowner) = {} AND relkind IN ('r', 'p')
 AND relpersistence <> 't' \\gexec
"""
#: Drops the staging schemas of a table that is restored with its definitions. One statement drops all objects
#: of a kind, because they may refer to each other.
_DROP_STAGED = """
SELECT 'DROP ' || kind || ' IF EXISTS ' || string_agg(name, ', ') FROM pg_namespace n, LATERAL (
 SELECT CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, oid::regclass::text FROM pg_class
  WHERE (relnamespace, relowner) = (n.oid, nspowner) AND relkind IN ('r', 'p', 'S')
 UNION ALL SELECT 'SCHEMA', quote_ident(nspname)) o(kind, name)
WHERE starts_with(nspname, {}) GROUP BY kind ORDER BY kind DESC \\gexec
"""
#: The SQLSTATEs of a DROP if other objects depend on the object, or if it belongs to another login.
_NOT_OURS_ALONE = ("2BP01", "42501")
#: The cleanup does not wait for a synchronous standby, which may be the reason why the load failed.
_LOCAL_COMMIT = (*SETTINGS, "synchronous_commit=local")


def drop_leftovers(locked: LockedServer, planned: Collection[str], *, phase: str = "restore") -> list[str]:
    """Drop the leftovers of interrupted runs that the plan has named, and return the dropped names.

    A leftover stays, with a warning, if it may have new rows, has dependent objects, or is another login's.
    """
    current, _ = find_leftovers(locked.survey)
    leftover = current.among(planned)
    dropped = []
    for name, drop in _drop_actions(locked, leftover).items():
        # `unwanted` are replaced databases that a run with --no-keep-old has failed to drop.
        if name in leftover.unwanted and _may_have_new_rows(locked, name):
            text = f"{name} stays: it may have been written to after it was set aside"
            locked.context.reporter.emit(Warned("restore.left", text))
            continue
        try:
            drop()
        except RunFailed as error:
            if sqlstate(error.message) not in _NOT_OURS_ALONE:
                raise
            locked.context.reporter.emit(Warned("restore.left", f"{name} stays: {error.message}"))
        else:
            dropped.append(name)
            locked.context.reporter.emit(StepDone(phase, f"dropped {name}, left by an interrupted run"))
    return dropped


def _drop_actions(locked: LockedServer, leftover: Leftovers) -> dict[str, Callable[[], object]]:
    """Return the function that drops each leftover, by name. Roles come last, because they own the rest."""
    actions: dict[str, Callable[[], object]] = {}
    for database, table in leftover.tables:
        actions[loading_schema(database, table)] = partial(drop_loading_table, locked, database, table)
    for name in leftover.databases + leftover.unwanted:
        actions[name] = partial(drop_own_database, locked, name)
    for name in leftover.roles:
        actions[name] = partial(locked.script, drop_role(name), f"dropping role {name}")
    return actions


def _may_have_new_rows(locked: LockedServer, name: str) -> bool:
    """Return whether a replaced database was written to after its swap; True if the check fails.

    With ``--no-keep-old`` the user agreed to lose the database as it was then, but not later writes.
    """
    database = locked.survey.databases[name]
    try:
        return database.connectable and database_was_written(
            locked.context, locked.destination.login, database
        )
    except RunFailed:
        return True


def drop_own_database(locked: LockedServer, name: str) -> None:
    """Drop a database that hasteward has named, after checking that this run still holds the lock."""
    locked.context.check_lease()
    drop_database(locked.context, locked.destination.login, name)


def drop_loading_table(locked: LockedServer, database: str, table: AddedTable) -> None:
    """Drop a half-loaded table with its schema and role. Fails if a person has built anything on them."""
    staging = identifier(f"{NEW_PREFIX}{table.job}")
    role = LoadRole.of(table.job).name
    # Rows alone are staged in one table; a table with its definitions is staged in numbered schemas.
    script = f"DROP TABLE IF EXISTS {staging}.{staging};\nDROP SCHEMA IF EXISTS {staging};\n"
    script += _DROP_STAGED.format(literal(f"{NEW_PREFIX}{table.job}_"))
    # A table that a person has moved out of there goes to the database's owner, and survives the role.
    script += _HAND_OVER.format(literal(role)) + drop_role(role)
    locked.commit(locked.record.without_table(table), script, f"dropping {staging}", database=database)


def drop_load_roles(locked: LockedServer, databases: Iterable[LiveDatabase]) -> None:
    """Drop the temporary roles of the runs that were loading `databases`, unless a database needs them."""
    runs = {database.loaded_by for database in databases if database.mark}
    if not runs or not locked.destination.login.superuser:
        return
    server = survey_server(locked.context, locked.destination.login)
    unused = load_roles(server)
    for database in server.databases.values():
        unused -= set(database.load_roles)
    for name in sorted(unused):
        if read_mark(server.role_comments[name]).get("run") in runs:
            locked.script(drop_role(name), f"dropping role {name}")


def drop_replaced(locked: LockedServer, items: Iterable[DatabaseRestore]) -> tuple[str, ...]:
    """Drop the databases that `items` have replaced; returns those that could not be dropped."""
    replaced = {item.old_name: item.live for item in items if item.live}
    if len(replaced) > 1:
        # If this fails, each is tried by itself, to name those that stay.
        with suppress(HastewardError):
            script = "".join(drop_database_sql(locked.destination.login, name) for name in replaced)
            locked.script(script, "dropping the replaced databases")
            drop_load_roles(locked, replaced.values())
            return ()
    stayed = list(replaced)
    for name, database in replaced.items():
        try:
            drop_own_database(locked, name)
            stayed.remove(name)
            drop_load_roles(locked, [database])
        except HastewardError as error:
            locked.context.reporter.emit(Warned("restore.old_stayed", error.message))
    return tuple(stayed)


def role_states(context: EngineContext, login: Login) -> dict[str, str]:
    """Return a digest of each role, by name. It changes if somebody alters the role or logs in with it.

    A failed restore compares the digests, so that it drops no role that somebody has started to use.
    """
    catalog = "pg_authid" if login.superuser else "pg_roles"
    return dict(query(context, login, _ROLE_STATES.format(catalog)))


def _set_aside_incomplete(context: EngineContext, target: PreparedRestore, database: LiveDatabase) -> bool:
    """Rename a database that the failed run was loading under a user's name. Return whether that worked.

    It is not dropped, because somebody may have written to it. If somebody has renamed it or is using it, it
    stays as it is, with a warning.
    """
    login = target.swap_context.destination.login
    name = database.name
    why = "somebody has renamed it"
    for item in target.items:
        if item.name != name:
            continue
        script = set_aside(database, item.failed_name, application_name(context))
        try:
            run_as_superuser(context, login, script, f"renaming {name}", settings=_LOCAL_COMMIT)
        except HastewardError as error:
            why = error.message
        else:
            text = f"the partly loaded {name} is kept as {item.failed_name}; hasteward discard removes it"
            if not target.swap_context.destination.disposable:
                context.reporter.emit(Warned("restore.set_aside", text))
            return True
    text = f"{name} stays, marked as incomplete ({why}); hasteward undo {context.run.id} sets it aside"
    context.reporter.emit(Warned("restore.incomplete", text))
    return False


def drop_created(
    context: EngineContext, target: PreparedRestore, *, roles: Sequence[str], states: Mapping[str, str]
) -> None:
    """Drop the databases and roles that this failed run has created, and report what could not be dropped.

    A database that was loaded under a user's name is set aside instead. `roles` are the restored roles, and
    `states` their `role_states` from before the first database was loaded.
    """
    login = target.swap_context.destination.login
    stayed: list[str] = []

    @contextmanager
    def dropping(what: str) -> Iterator[None]:
        """Record a failure to drop `what`, and let the cleanup continue."""
        try:
            yield
        except HastewardError as error:
            stayed.append(f"{what} ({error.message})")

    incomplete = []
    with dropping("what was loaded"):
        server = survey_server(context, login)
        created = _names_created_by(context.run.id, target, server)
        incomplete = [
            database for name, database in server.databases.items() if name in created and database.incomplete
        ]
        freed = [_set_aside_incomplete(context, target, database) for database in incomplete]
        leftover, with_other_comment = find_leftovers(server)
        for name in (*leftover.databases, *with_other_comment):
            if name in created:
                with dropping(f"database {name}"):
                    drop_database(context, login, name, _LOCAL_COMMIT)
        for name in leftover.among(created).roles:
            with dropping(f"role {name}"):
                run_as_superuser(
                    context, login, drop_role(name), f"dropping role {name}", settings=_LOCAL_COMMIT
                )
        if roles and all(freed):
            with dropping(f"roles {', '.join(roles)}"):
                _drop_restored_roles(context, login, roles, states)
    if stayed:
        text = f"the live databases are unchanged, but these could not be dropped: {'; '.join(stayed)}"
        context.reporter.emit(Warned("restore.left", f"{text}; the next restore drops the databases"))
    elif not incomplete:
        context.reporter.emit(
            StepDone(
                "restore", "removed what was loaded: the live databases are unchanged", of_live_data=True
            )
        )


def _names_created_by(run: str, target: PreparedRestore, server: ServerSurvey) -> set[str]:
    """Return the temporary database names of `target`, and the databases and roles that `run` has marked."""
    names = {item.new_name for item in target.items}
    names.update(name for name, database in server.databases.items() if database.loaded_by == run)
    names.update(name for name, comment in server.role_comments.items() if comment == load_mark(run))
    return names


def _drop_restored_roles(
    context: EngineContext, login: Login, roles: Sequence[str], states: Mapping[str, str]
) -> None:
    """Drop the `roles` that a failed run has restored. Raise RunFailed if somebody has changed or uses any.

    `states` are their digests from before the load; empty if the run failed earlier. All or none are dropped,
    because the next restore grants no memberships between roles that exist.
    """
    context.check_lease()
    current = role_states(context, login) if states else {}
    used = [name for name in roles if current.get(name) != states.get(name)]
    if used:
        raise RunFailed(f"somebody has changed or uses {', '.join(used)}")
    script = f"DROP ROLE IF EXISTS {', '.join(map(identifier, reversed(roles)))};\n"
    run_as_superuser(context, login, script, "dropping the new roles", settings=_LOCAL_COMMIT)
