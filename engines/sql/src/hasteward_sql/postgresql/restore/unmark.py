"""Makes an ordinary database of one that a restore has left incomplete, and that a person says is whole."""

from __future__ import annotations

from hasteward import StepDone
from hasteward_sql.postgresql.collect.client import query
from hasteward_sql.postgresql.facts.marks import marked_loading
from hasteward_sql.postgresql.facts.quoting import identifier
from hasteward_sql.postgresql.names import AIDS_SCHEMA
from hasteward_sql.postgresql.restore.exclusive import Exclusive
from hasteward_sql.postgresql.restore.load_triggers import remove
from hasteward_sql.postgresql.restore.sql import WRITE_GUARD, unconverted
from hasteward_sql.postgresql.restore.target import LiveDatabase

#: The aids hold statements that are run here, so they count only if a superuser has made them.
_AIDS = f"""
SELECT json_build_object('lent', to_regproc('{AIDS_SCHEMA}.give') IS NOT NULL,
 'tables', to_regclass('{AIDS_SCHEMA}.checked') IS NOT NULL, 'there', EXISTS (SELECT
 FROM pg_namespace JOIN pg_roles r ON r.oid = nspowner WHERE nspname = '{AIDS_SCHEMA}' AND rolsuper))
"""  # noqa: S608  constants
#: only what the load has set
_OPEN = """
SELECT format('ALTER DATABASE %I CONNECTION LIMIT -1', datname) FROM pg_database
 WHERE oid = {0} AND datconnlimit = 0 \\gexec
SELECT format('ALTER DATABASE %I RESET timescaledb.restoring', datname) FROM pg_database d, pg_db_role_setting
 WHERE d.oid = {0} AND setdatabase = d.oid AND 'timescaledb.restoring=on' = ANY (setconfig) \\gexec
SELECT format('ALTER DATABASE %I RESET default_transaction_read_only', datname) FROM pg_database d,
 pg_db_role_setting WHERE d.oid = {0} AND setdatabase = d.oid AND '{1}' = ANY (setconfig) \\gexec
"""


def unmark(held: Exclusive, database: LiveDatabase) -> None:
    """Remove what the load needed, give the owner what the loading role has, and open the database.

    In one transaction, because its owner may be all that marks it.
    """
    login, found, name = held.destination.login, held.found, identifier(database.name)
    access = held.record.access_to(database.mark, login.user)
    owner = access.owner if access.owner in found.roles else login.user
    what = f"removing the mark of {database.name}"
    lines = ["BEGIN;"]
    if login.superuser:
        aids = query(held.context, login, _AIDS, database=database.name)
        lines.insert(0, unconverted(login))
        if aids["there"]:
            lines += remove(found.superuser, lent=aids["lent"], tables=aids["tables"])
        for role in map(identifier, database.load_roles):
            lines += [f"REASSIGN OWNED BY {role} TO {identifier(owner)};", f"DROP OWNED BY {role};"]
    lines.append(_OPEN.format(database.oid, WRITE_GUARD))
    lines += [f"COMMENT ON DATABASE {name} IS NULL;"] if marked_loading(database.comment) else []
    lines += [f"GRANT CONNECT, TEMPORARY ON DATABASE {name} TO PUBLIC;"] if access.public else []
    if not login.superuser and owner != login.user:
        lines.append(f"ALTER DATABASE {name} OWNER TO {identifier(owner)};")
    held.script("\n".join([*lines, "COMMIT;", ""]), what, database=database.name if login.superuser else "")
    text = f"{database.name} accepts connections{' of all roles' if access.public else ''}"
    text += f"; what the loading role owned belongs to {owner}" if database.load_roles else ""
    held.context.reporter.emit(StepDone("discard", text))
