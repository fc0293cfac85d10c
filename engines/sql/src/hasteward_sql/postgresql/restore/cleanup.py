"""Drops what restores have under names of ours: the run's own after a failure, and that of dead runs.

A database with a user's name is never dropped. Superusers can connect to it while it is loaded, so nothing
proves that it holds only what we have put there.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from functools import partial

from hasteward import EngineContext, HastewardError, RunFailed, StepDone, Warned
from hasteward_sql.postgresql.collect.client import SETTINGS, Login, application_name, query
from hasteward_sql.postgresql.facts.errors import sqlstate
from hasteward_sql.postgresql.facts.marks import AddedTable, load_mark, read_mark
from hasteward_sql.postgresql.facts.quoting import identifier, literal
from hasteward_sql.postgresql.names import NEW_PREFIX
from hasteward_sql.postgresql.restore.exclusive import Exclusive
from hasteward_sql.postgresql.restore.kept_writes import database_was_written
from hasteward_sql.postgresql.restore.role import LoadRole, drop_role
from hasteward_sql.postgresql.restore.sql import set_aside
from hasteward_sql.postgresql.restore.survey import leftovers, load_roles, survey
from hasteward_sql.postgresql.restore.swap import drop_database, run_as_superuser
from hasteward_sql.postgresql.restore.target import Item, LiveDatabase, Target, loading_schema

#: what a person could change of each role, and whether it is logged in
_ROLE_STATES = """
SELECT json_object_agg(rolname, sha256(textsend(ROW(r, shobj_description(r.oid, 'pg_authid'),
  array(SELECT m::text FROM pg_auth_members m WHERE r.oid IN (roleid, member) ORDER BY 1),
  array(SELECT s::text FROM pg_db_role_setting s WHERE setrole = r.oid ORDER BY 1),
  EXISTS (SELECT FROM pg_stat_activity WHERE usesysid = r.oid))::text))) FROM {} r
"""
#: a table that a person has moved out of our schema must not go with the role that has loaded it
_HAND_OVER = """
SELECT format('ALTER TABLE %s OWNER TO %s', c.oid::regclass, datdba::regrole) FROM pg_class c, pg_database
WHERE datname = current_database() AND pg_get_userbyid(relowner) = {} AND relkind IN ('r', 'p')
 AND relpersistence <> 't' \\gexec
"""
#: those of a table that comes back whole; each statement drops all of its kind, which may refer to each other
_DROP_STAGED = """
SELECT 'DROP ' || kind || ' IF EXISTS ' || string_agg(name, ', ') FROM pg_namespace n, LATERAL (
 SELECT CASE relkind WHEN 'S' THEN 'SEQUENCE' ELSE 'TABLE' END, oid::regclass::text FROM pg_class
  WHERE (relnamespace, relowner) = (n.oid, nspowner) AND relkind IN ('r', 'p', 'S')
 UNION ALL SELECT 'SCHEMA', quote_ident(nspname)) o(kind, name)
WHERE starts_with(nspname, {}) GROUP BY kind ORDER BY kind DESC \\gexec
"""
#: other objects depend on it; it is another login's
_NOT_OURS_ALONE = ("2BP01", "42501")
#: a synchronous standby may be what the load has failed of
_LOCALLY = (*SETTINGS, "synchronous_commit=local")


def drop_leftovers(held: Exclusive, planned: Collection[str], *, phase: str = "restore") -> list[str]:
    """Drop those of the `planned` names that are still leftovers, and return them."""
    left, dropped = leftovers(held.found)[0].among(planned), []
    drops: dict[str, Callable[[], object]] = {
        **{loading_schema(*table): partial(drop_loading_table, held, *table) for table in left.tables},
        **{name: partial(drop_ours, held, name) for name in (*left.databases, *left.unwanted)},
        **{name: partial(held.script, drop_role(name), f"dropping role {name}") for name in left.roles},
    }
    for name, drop in drops.items():
        if name in left.unwanted and _may_have_new_rows(held, name):
            text = f"{name} stays: it may have been written to after it was set aside"
            held.context.reporter.emit(Warned("restore.left", text))
            continue
        try:
            drop()
        except RunFailed as error:
            if sqlstate(error.message) not in _NOT_OURS_ALONE:
                raise
            held.context.reporter.emit(Warned("restore.left", f"{name} stays: {error.message}"))
        else:
            dropped.append(name)
            held.context.reporter.emit(StepDone(phase, f"dropped {name}, left by an interrupted run"))
    return dropped


def _may_have_new_rows(held: Exclusive, name: str) -> bool:
    """``--no-keep-old`` has given up a database as it was then, not what was written to it since."""
    database = held.found.databases[name]
    try:
        return database.connectable and database_was_written(held.context, held.destination.login, database)
    except RunFailed:
        return True


def drop_ours(held: Exclusive, name: str) -> None:
    """Drop a database with a name of ours, if the lock is still held."""
    held.context.check_lease()
    drop_database(held.context, held.destination.login, name)


def drop_loading_table(held: Exclusive, database: str, table: AddedTable) -> None:
    """Drop a half-loaded table with its schema and role. Fails if a person has built anything on them."""
    own, role = identifier(f"{NEW_PREFIX}{table.job}"), LoadRole.of(table.job).name
    script = f"DROP TABLE IF EXISTS {own}.{own};\nDROP SCHEMA IF EXISTS {own};\n"
    script += _DROP_STAGED.format(literal(f"{NEW_PREFIX}{table.job}_"))
    script += _HAND_OVER.format(literal(role)) + drop_role(role)
    held.commit(held.record.without_table(table), script, f"dropping {own}", database=database)


def drop_load_roles(held: Exclusive, databases: Iterable[LiveDatabase]) -> None:
    """Drop the roles that were loading `databases`, as far as nothing is theirs any more."""
    runs = {database.loaded_by for database in databases if database.mark}
    if runs and held.destination.login.superuser:
        now = survey(held.context, held.destination.login)
        in_use = {role for database in now.databases.values() for role in database.load_roles}
        for name in sorted(load_roles(now) - in_use):
            if read_mark(now.role_comments[name]).get("run") in runs:
                held.script(drop_role(name), f"dropping role {name}")


def drop_replaced(held: Exclusive, items: Iterable[Item]) -> tuple[str, ...]:
    """Drop the databases that `items` have replaced; returns those that could not be dropped."""
    replaced = {item.old_name: item.live for item in items if item.live}
    stayed = list(replaced)
    for name, database in replaced.items():
        try:
            drop_ours(held, name)
            stayed.remove(name)
            drop_load_roles(held, [database])
        except HastewardError as error:
            held.context.reporter.emit(Warned("restore.old_stayed", error.message))
    return tuple(stayed)


def role_states(context: EngineContext, login: Login) -> dict[str, str]:
    """A digest of each role, which tells whether somebody has changed it or uses it."""
    return dict(query(context, login, _ROLE_STATES.format("pg_authid" if login.superuser else "pg_roles")))


def _free_name(context: EngineContext, target: Target, database: LiveDatabase) -> bool:
    """Set aside what a failed run has loaded under a user's name, unless somebody renamed or uses it."""
    login, name, why = target.swap_context.destination.login, database.name, "somebody has renamed it"
    for item in (item for item in target.items if item.name == name):
        script = set_aside(database, item.failed_name, application_name(context))
        try:
            run_as_superuser(context, login, script, f"renaming {name}", settings=_LOCALLY)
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


def drop_made(
    context: EngineContext, target: Target, *, roles: Sequence[str], states: Mapping[str, str]
) -> None:
    """Drop what this run has created and is still only its own, and report what stays. `states` are those
    of the new `roles` before the first database was loaded.
    """
    login, run, reporter = target.swap_context.destination.login, context.run.id, context.reporter
    stayed: list[str] = []

    @contextmanager
    def dropping(what: str) -> Iterator[None]:
        try:
            yield
        except HastewardError as error:
            stayed.append(f"{what} ({error.message})")

    named = []
    with dropping("what was loaded"):
        now = survey(context, login)
        made = {item.new_name for item in target.items}
        made.update(name for name, database in now.databases.items() if database.loaded_by == run)
        made.update(name for name, comment in now.role_comments.items() if comment == load_mark(run))
        named = [database for name, database in now.databases.items() if name in made and database.incomplete]
        freed = [_free_name(context, target, database) for database in named]
        left, remarked = leftovers(now)
        for name in (name for name in (*left.databases, *remarked) if name in made):
            with dropping(f"database {name}"):
                drop_database(context, login, name, _LOCALLY)
        for name in left.among(made).roles:
            with dropping(f"role {name}"):
                run_as_superuser(context, login, drop_role(name), f"dropping role {name}", settings=_LOCALLY)
        if roles and all(freed):
            # all or none: the next restore grants no memberships among roles that exist
            with dropping(f"roles {', '.join(roles)}"):
                context.check_lease()
                current = role_states(context, login) if states else {}
                if used := [name for name in roles if current.get(name) != states.get(name)]:
                    raise RunFailed(f"somebody has changed or uses {', '.join(used)}")
                script = f"DROP ROLE IF EXISTS {', '.join(map(identifier, reversed(roles)))};\n"
                run_as_superuser(context, login, script, "dropping the new roles", settings=_LOCALLY)
    if stayed:
        text = f"the live databases are unchanged, but these could not be dropped: {'; '.join(stayed)}"
        reporter.emit(Warned("restore.left", f"{text}; the next restore drops the databases"))
    elif not named:
        reporter.emit(StepDone("restore", "removed what was loaded: the live databases are unchanged"))
