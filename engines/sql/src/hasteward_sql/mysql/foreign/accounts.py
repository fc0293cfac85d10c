# ruff: noqa: S608 - every name goes through quoting.py
"""Gives a scratch server the accounts of a foreign dump, which has them as rows of the schema ``mysql``.

Those tables differ between versions, so they are loaded aside, and their rows copied into the server's own.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping

from hasteward import EngineContext, Gap, some_of
from hasteward_sql.mysql.collect.accounts import LOCKED
from hasteward_sql.mysql.collect.catalog import (
    BUILT_IN_ACCOUNTS,
    PUBLIC,
    RECOVERING,
    account_name,
    read_account_names,
)
from hasteward_sql.mysql.collect.client import Flavour, Server, as_hex
from hasteward_sql.mysql.dump.misplaced_tables import is_of_user
from hasteward_sql.mysql.facts.program_rewrite import User
from hasteward_sql.mysql.facts.quoting import account, identifier, qualified, quoted
from hasteward_sql.mysql.foreign.script import SERVER_SCHEMA, SIDE_SCHEMA, SqlOutline

#: by table, its columns in lower case
Columns = Mapping[str, list[str]]

_GRANT_TABLES = (
    "global_priv",
    "user",
    "global_grants",
    "db",
    "tables_priv",
    "columns_priv",
    "procs_priv",
    "proxies_priv",
    "roles_mapping",
    "role_edges",
    "default_roles",
)
_OF_THE_SERVER = ", ".join(quoted(name) for name in BUILT_IN_ACCOUNTS if name != PUBLIC)
#: the columns of the old table ``user``, in the order of the bits that MariaDB has for them now
_PRIVILEGES = """select insert update delete create drop reload shutdown process file grant references index
alter show_db super create_tmp_table lock_tables execute repl_slave repl_client create_view show_view
create_routine alter_routine create_user event trigger create_tablespace delete_history"""
_NATIVE = "mysql_native_password"
_MARIADB_PLUGINS = f"'', '{_NATIVE}', 'mysql_old_password', 'unix_socket', 'auth_socket', 'ed25519'"


def take_over_accounts(context: EngineContext, server: Server, outline: SqlOutline) -> list[Gap]:
    """Copy the dump's accounts, grants and routines into the server's schema, and return what is left out.

    A dump without --routines has the routines only as rows.
    """
    dumped = _tables_of(context, server, SIDE_SCHEMA)
    own = _tables_of(context, server, SERVER_SCHEMA)
    statements = ["SET sql_mode = ''"]
    if "user" in dumped and "user" not in own:
        statements.append(_from_old_table(dumped["user"]))
    for table in _GRANT_TABLES:
        if table in dumped and table in own:
            condition = f"user NOT IN ({_OF_THE_SERVER})" if "user" in own[table] else "TRUE"
            statements.append(_copy_sql(table, dumped, own, condition))
    if "password" in dumped.get("user", ()) and "user" in own:
        statements.append(_passwords_of_old_mysql())
    of_users = "db NOT IN ('mysql', 'sys')"
    has_routines_as_rows = "proc" in dumped and not outline.has_routines
    if has_routines_as_rows and "proc" in own:
        # No statement may write to mysql.proc and read another table, so a filled copy takes its place.
        filled = f"{SIDE_SCHEMA}.filled_proc"
        statements += [
            f"CREATE TABLE {filled} LIKE mysql.proc",
            _copy_sql("proc", dumped, own, of_users, into=filled),
            f"RENAME TABLE mysql.proc TO {SIDE_SCHEMA}.own_proc, {filled} TO mysql.proc",
        ]
    server.run(context, *statements, "FLUSH PRIVILEGES", what="taking over the accounts")
    gaps = [*_lost_accounts(context, server, dumped), *_misplaced_tables(context, server, dumped)]
    if has_routines_as_rows and "proc" not in own:
        gaps += _lost_routines(context, server, of_users)
    server.run(context, f"DROP DATABASE {SIDE_SCHEMA}", what="taking over the accounts")
    return gaps


def _tables_of(context: EngineContext, server: Server, schema: str) -> Columns:
    """Return the tables of a schema, without its views."""
    sql = f"""SELECT {as_hex("TABLE_NAME")}, {as_hex("COLUMN_NAME")} FROM information_schema.COLUMNS
     WHERE TABLE_SCHEMA = '{schema}' AND TABLE_NAME IN (SELECT TABLE_NAME FROM information_schema.TABLES
      WHERE TABLE_SCHEMA = '{schema}' AND TABLE_TYPE = 'BASE TABLE')"""
    columns = defaultdict(list)
    for table, column in server.rows(context, sql):
        columns[str(table)].append(str(column).lower())
    return dict(columns)


def _copy_sql(table: str, dumped: Columns, own: Columns, condition: str, *, into: str = "") -> str:
    columns = ", ".join(identifier(name) for name in own[table] if name in dumped[table])
    return (
        f"INSERT IGNORE INTO {into or qualified(SERVER_SCHEMA, table)} ({columns})"
        f" SELECT {columns} FROM {qualified(SIDE_SCHEMA, table)} WHERE {condition}"
    )


def _from_old_table(columns: Collection[str]) -> str:
    """Return the statement that fills MariaDB's table of accounts from that of MySQL or of MariaDB 10.3."""

    def value(column: str, default: str) -> str:
        return f"coalesce({column}, {default})" if column in columns else default

    bits = [
        f"({name}_priv = 'Y') << {bit}"
        for bit, name in enumerate(_PRIVILEGES.split())
        if f"{name}_priv" in columns
    ]
    plugin = value("plugin", "''")
    values = {
        "access": " | ".join(bits),
        "plugin": f"coalesce(nullif(replace({plugin}, 'auth_socket', 'unix_socket'), ''), '{_NATIVE}')",
        "authentication_string": "coalesce(nullif({}, ''), {})".format(
            value("authentication_string", "''"), value("password", "''")
        ),
        "ssl_type": "ssl_type - 1",
        **{name: f"CONVERT({name} USING utf8mb4)" for name in ("ssl_cipher", "x509_issuer", "x509_subject")},
        **{
            f"max_{name}": f"max_{name}"
            for name in ("questions", "updates", "connections", "user_connections")
        },
        "default_role": value("default_role", "''"),
        **{name: value(name, "'N'") + " = 'Y'" for name in ("is_role", "account_locked")},
    }
    pairs = ", ".join(f"'{key}', {sql}" for key, sql in values.items())
    return (
        f"INSERT IGNORE INTO mysql.global_priv SELECT Host, User, JSON_OBJECT({pairs})"
        f" FROM {SIDE_SCHEMA}.user WHERE User NOT IN ({_OF_THE_SERVER}) AND {plugin} IN ({_MARIADB_PLUGINS})"
    )


def _passwords_of_old_mysql() -> str:
    """Return the statement that keeps the passwords of MySQL 5.6, whose column is gone since."""
    return f"""UPDATE mysql.user u JOIN {SIDE_SCHEMA}.user d ON BINARY u.User = BINARY d.User
     AND BINARY u.Host = BINARY d.Host SET u.plugin = '{_NATIVE}', u.authentication_string = d.Password
     WHERE d.Password <> '' OR u.plugin = ''"""


def _lost_accounts(context: EngineContext, server: Server, dumped: Columns) -> Iterator[Gap]:
    table = next((name for name in ("global_priv", "user") if name in dumped), None)
    if table is None:
        return
    sql = f"SELECT {as_hex('User')}, {as_hex('Host')} FROM {SIDE_SCHEMA}.{table}"
    existing = {(user, host or "") for user, host in read_account_names(context, server)}
    lost = [
        account_name(str(user), host or None)
        for user, host in server.rows(context, sql)
        if (user, host or "") not in existing and user not in BUILT_IN_ACCOUNTS
    ]
    if lost:
        other = Flavour.MYSQL if server.flavour is Flavour.MARIADB else Flavour.MARIADB
        text = f"these accounts are not imported, because {server.flavour} cannot take them: {some_of(lost)}"
        yield Gap("import.accounts", text, hint=f"create them by hand, or import with --programs of {other}")


def _misplaced_tables(context: EngineContext, server: Server, dumped: Columns) -> Iterator[Gap]:
    for table in filter(is_of_user, dumped):
        if server.lines(context, f"SELECT 1 FROM {qualified(SIDE_SCHEMA, table)} LIMIT 1"):
            subject = f"{SERVER_SCHEMA}.{table}"
            text = f"table {subject} is not imported: it lies in the server's own schema"
            hint = "cut it out of the dump, and import that with --database NAME"
            yield Gap("dump.excluded", text, subject, missing=True, database=SERVER_SCHEMA, hint=hint)


def _lost_routines(context: EngineContext, server: Server, of_users: str) -> Iterator[Gap]:
    """Yield a gap for each schema whose routines only MySQL 5 or MariaDB would take from the dump's rows."""
    sql = f"SELECT DISTINCT {as_hex('db')} FROM {SIDE_SCHEMA}.proc WHERE {of_users}"
    for (schema,) in server.rows(context, sql):
        text = f"the routines of {schema} are not imported: the dump was made without --routines"
        hint = "import it with --programs of MariaDB or MySQL 5"
        yield Gap("import.routines", text, str(schema), database=str(schema), hint=hint)


def schemas_without_definer(context: EngineContext, server: Server) -> list[str]:
    """Return the schemas with a view or program for which the loaded dump has named no definer."""
    columns = {
        "VIEWS": "TABLE_SCHEMA",
        "TRIGGERS": "TRIGGER_SCHEMA",
        "ROUTINES": "ROUTINE_SCHEMA",
        "EVENTS": "EVENT_SCHEMA",
    }
    sql = " UNION ".join(
        f"SELECT {as_hex(column)} FROM information_schema.{table} WHERE DEFINER = '{RECOVERING}@localhost'"
        for table, column in columns.items()
    )
    return [str(schema) for (schema,) in server.rows(context, sql)]


def create_missing_definers(
    context: EngineContext,
    server: Server,
    definers: Mapping[User, Collection[str]],
    stand_ins: Collection[str] = (),
) -> list[str]:
    """Create the `definers` that the server lacks, locked, and return their names.

    Each gets the privileges on the schemas of its views and programs, which would not run otherwise. So do
    the `stand_ins` among them, which an earlier call has created.
    """
    existing = {user for user in read_account_names(context, server) if account_name(*user) not in stand_ins}
    missing = [
        definer for definer in definers if definer not in existing and definer[0] not in BUILT_IN_ACCOUNTS
    ]
    statements = []
    for user, host in missing:
        name = account(user, host)
        statements.append(
            f"CREATE ROLE {name}" if host is None else f"CREATE USER IF NOT EXISTS {name}{LOCKED}"
        )
        for schema in definers[user, host]:
            pattern = schema.replace("\\", "\\\\").replace("_", "\\_").replace("%", "\\%")
            statements.append(f"GRANT ALL ON {identifier(pattern)}.* TO {name}")
    if statements:
        server.run(context, *statements, what="creating the missing definers")
    return [account_name(*definer) for definer in missing]
