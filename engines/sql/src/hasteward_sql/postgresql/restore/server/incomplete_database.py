"""Turns a database that a restore has left incomplete into an ordinary database, at the user's request."""

from __future__ import annotations

from hasteward import StepDone
from hasteward_sql.postgresql.collect.client import query
from hasteward_sql.postgresql.facts.marks import marked_loading
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import AIDS_SCHEMA
from hasteward_sql.postgresql.restore.model import LiveDatabase
from hasteward_sql.postgresql.restore.scripts.databases import WRITE_GUARD, disable_encoding_conversion
from hasteward_sql.postgresql.restore.scripts.load_triggers import remove_triggers
from hasteward_sql.postgresql.restore.server.lock import LockedServer

#: The load's helper schema holds statements that are run here, so it counts only if a superuser owns it.
_LOAD_HELPERS = f"""
SELECT json_build_object('lent', to_regproc('{AIDS_SCHEMA}.give') IS NOT NULL,
 'tables', to_regclass('{AIDS_SCHEMA}.checked') IS NOT NULL, 'there', EXISTS (SELECT
 FROM pg_namespace JOIN pg_roles r ON r.oid = nspowner WHERE nspname = '{AIDS_SCHEMA}' AND rolsuper))
"""  # noqa: S608  constants
#: Lifts the restrictions that the load has set, and no others.
_LIFT_RESTRICTIONS = """
SELECT format('ALTER DATABASE %I CONNECTION LIMIT -1', datname) FROM pg_database
 WHERE oid = {0} AND datconnlimit = 0 \\gexec
SELECT format('ALTER DATABASE %I RESET timescaledb.restoring', datname) FROM pg_database d, pg_db_role_setting
 WHERE d.oid = {0} AND setdatabase = d.oid AND 'timescaledb.restoring=on' = ANY (setconfig) \\gexec
SELECT format('ALTER DATABASE %I RESET default_transaction_read_only', datname) FROM pg_database d,
 pg_db_role_setting WHERE d.oid = {0} AND setdatabase = d.oid AND '{1}' = ANY (setconfig) \\gexec
"""


def unmark(locked: LockedServer, database: LiveDatabase) -> None:
    """Make a half-loaded `database` ordinary: remove its mark and restrictions, and set its owner.

    This is one transaction, because being owned by the loading role may be all that marks it as incomplete.
    """
    login = locked.destination.login
    name = identifier(database.name)
    access = locked.record.access_to(database.mark, login.user)
    owner = access.owner if access.owner in locked.survey.roles else login.user
    if login.superuser:
        lines = [disable_encoding_conversion(login), "BEGIN;", *_load_cleanup(locked, database, owner)]
    else:
        lines = ["BEGIN;"]
    lines.append(_LIFT_RESTRICTIONS.format(database.oid, WRITE_GUARD))
    if marked_loading(database.comment):
        lines.append(f"COMMENT ON DATABASE {name} IS NULL;")
    if access.public:
        lines.append(f"GRANT CONNECT, TEMPORARY ON DATABASE {name} TO PUBLIC;")
    if not login.superuser and owner != login.user:
        lines.append(f"ALTER DATABASE {name} OWNER TO {identifier(owner)};")
    script = "\n".join([*lines, "COMMIT;", ""])
    connect_to = database.name if login.superuser else ""
    locked.script(script, f"removing the mark of {database.name}", database=connect_to)

    text = f"{database.name} accepts connections"
    if access.public:
        text += " of all roles"
    if database.load_roles:
        text += f"; what the loading role owned belongs to {owner}"
    locked.context.reporter.emit(StepDone("discard", text))


def _load_cleanup(locked: LockedServer, database: LiveDatabase, owner: str) -> list[str]:
    """Return the SQL that removes the load's triggers, and gives the loading roles' objects to `owner`."""
    helpers = query(locked.context, locked.destination.login, _LOAD_HELPERS, database=database.name)
    lines = []
    if helpers["there"]:
        lines += remove_triggers(locked.survey.superuser, lent=helpers["lent"], tables=helpers["tables"])
    for role in map(identifier, database.load_roles):
        lines += [f"REASSIGN OWNED BY {role} TO {identifier(owner)};", f"DROP OWNED BY {role};"]
    return lines
