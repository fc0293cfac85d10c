"""The SQL of a restore. All names and values are quoted; nothing of the dump is parsed."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.facts.marks import (
    KEPT,
    KEPT_BY_OWNER,
    RECORD_IN,
    KeptMark,
    RestoreRecord,
    Swap,
    kept_mark,
    new_mark,
)
from hasteward_sql.postgresql.facts.ownership import privileges_sql
from hasteward_sql.postgresql.facts.quoting import alter_setting, connect, identifier, literal, set_clause
from hasteward_sql.postgresql.names import TEST_DATABASE
from hasteward_sql.postgresql.restore.model import (
    DatabaseExchange,
    DatabaseRestore,
    LiveDatabase,
    SwapContext,
)
from hasteward_sql.postgresql.restore.scripts import timescale

#: Returns the statement that stores a mark for a database; the mark None removes it.
_MarkStatement = Callable[[str, str | None], str]
_ICU_FROM = 15
#: Set while a database is loaded under the application's name. No privilege keeps out an application that
#: is a superuser or shares our login. Its rows would pass the tables before their triggers exist, and could
#: take the keys of the backup's rows.
#: Our sessions override it. The rare spelling tells it from a setting of the user's.
WRITE_GUARD = "default_transaction_read_only=Yes"
#: For a row `s` of pg_stat_replication. Some clients only receive WAL, and a sender that is connected to a
#: database serves a logical subscriber. Without pg_monitor, the state of all is hidden.
IS_REPLICA = """s.application_name NOT IN ('pg_receivewal', 'pg_basebackup') AND s.state IS NOT NULL
  AND s.pid NOT IN (SELECT pid FROM pg_stat_activity WHERE datid IS NOT NULL)"""
#: Whether we may end the session `a`.
ENDABLE = (
    "(current_setting('is_superuser')::bool OR a.usesysid IN (SELECT oid FROM pg_roles WHERE NOT rolsuper"
    " AND (pg_has_role(oid, 'USAGE') OR pg_has_role('pg_signal_backend', 'USAGE'))))"
)

_END_SESSIONS = """
DECLARE seen boolean := false; found boolean;
BEGIN FOR i IN 1..1200 LOOP
  PERFORM pg_stat_clear_snapshot();
  SELECT count(*) > 0 INTO found FROM pg_stat_activity s WHERE s.application_name = $swapper;
  seen := seen OR found;
  EXIT WHEN seen AND NOT found;
  EXIT WHEN NOT seen AND i > 200;
  PERFORM pg_terminate_backend(a.pid) FROM pg_locks l
    JOIN pg_stat_activity s ON s.pid = l.pid AND s.application_name = $swapper
    JOIN pg_stat_activity a ON a.datid = l.objid AND a.pid <> l.pid AND a.pid <> pg_backend_pid()
      AND $endable
    WHERE l.locktype = 'object' AND l.classid = 'pg_database'::regclass
    AND l.mode = 'AccessExclusiveLock' AND l.granted;
  PERFORM pg_sleep(0.05);
END LOOP; END
""".replace("$endable", ENDABLE)


def create_database(item: DatabaseRestore, run: str, major: int, load_role: str | None = None) -> str:
    """Return the SQL that creates the empty database under its temporary name, with the dumped locale.

    Its comment marks it as being loaded by `run`. Only superusers and `load_role` can connect to it.
    """
    entry = item.entry
    clauses = [
        f"CREATE DATABASE {identifier(item.new_name)} TEMPLATE {item.template}",
        f"ENCODING {literal(entry['encoding'])}",
        f"LC_COLLATE {literal(entry['collate'])} LC_CTYPE {literal(entry['ctype'])}",
        f"OWNER {identifier(load_role or entry['owner'])}",
    ]
    if entry["tablespace"]:
        clauses.append(f"TABLESPACE {identifier(entry['tablespace'])}")
    clauses.append("CONNECTION LIMIT 0")
    if major >= _ICU_FROM:
        clauses.append(f"LOCALE_PROVIDER {entry['provider']}")
        kind = "BUILTIN_LOCALE" if entry["provider"] == "builtin" else "ICU_LOCALE"
        if entry["icu_locale"]:
            clauses.append(f"{kind} {literal(entry['icu_locale'])}")
        if entry["icu_rules"]:
            clauses.append(f"ICU_RULES {literal(entry['icu_rules'])}")
    mark = new_mark(run, item.name)
    name = identifier(item.new_name)
    lines = [" ".join(clauses) + ";", f"COMMENT ON DATABASE {name} IS {literal(mark)};"]
    # The limit of 0 would lock out the loading role too, so privileges keep the others out instead.
    if load_role is not None:
        lines += [
            f"REVOKE ALL ON DATABASE {name} FROM PUBLIC;",
            f"ALTER DATABASE {name} CONNECTION LIMIT -1;",
        ]
    return "\n".join([*lines, ""])


def in_database(login: Login, database: str, lines: Sequence[str]) -> str:
    """Return a psql script that connects to `database` and runs `lines` there, with triggers enabled."""
    # With -W, psql asks for the password at each \connect.
    preamble = [f"{connect(database)}\n{login.feed}SET search_path = pg_catalog;"]
    if login.superuser:
        preamble.append("SET session_replication_role = origin;")
    return "\n".join([*preamble, *lines, ""])


def disable_encoding_conversion(login: Login) -> str:
    """Return the statement that turns off encoding conversion, before SQL that names roles or databases.

    Their names and settings are shared by all databases and stored as bytes. We read and write them in
    `login.home`; converted to the encoding of a restored database, they would be other names.
    """
    return (
        "SELECT set_config('client_encoding', getdatabaseencoding(), false) FROM pg_database"  # noqa: S608  quoted
        f" WHERE datname = {literal(login.home)}"
        " AND pg_encoding_to_char(encoding) IN ('UTF8', 'SQL_ASCII');\n"
    )


def prepare_database(login: Login, item: DatabaseRestore, *, leave_out: bool = False) -> str:
    """Return the script that gives the new database its settings and the name under which it is loaded.

    Its mark identifies it to the next run, whatever its name is. An extension that can be created only in a
    database of a certain name is created first, with the database renamed meanwhile. With `leave_out`, that
    may fail; the load then tries again, and reports it.
    """
    script = ""
    name = identifier(item.new_name)
    for row in item.entry["extensions"]:
        if test_name := TEST_DATABASE.get(row["name"]):
            script += f"ALTER DATABASE {name} RENAME TO {identifier(test_name)};\n"
            create = f"CREATE EXTENSION {identifier(row['name'])};"
            lines = ["\\set ON_ERROR_STOP 0", create, "\\set ON_ERROR_STOP 1"] if leave_out else [create]
            script += in_database(login, test_name, lines)
            script += in_database(
                login, login.home, [f"ALTER DATABASE {identifier(test_name)} RENAME TO {name};"]
            )
    # The content may depend on the settings, so they are applied before the load.
    lines = [f"ALTER DATABASE {name} RESET ALL;", *settings_of(item.new_name, item)]
    if item.loaded_as != item.new_name:
        # The application can find it under this name, and must not write before the keys and triggers exist.
        lines.append(f"ALTER DATABASE {name} {set_clause(WRITE_GUARD)};")
        lines.append(f"ALTER DATABASE {name} RENAME TO {identifier(item.loaded_as)};")
    return "\n".join([script, *lines, timescale.pause(item)])


def _reapply_settings(item: DatabaseRestore) -> list[str]:
    """Return the statements that reset the database's settings, and apply the dumped settings again."""
    return [f"ALTER DATABASE {identifier(item.loaded_as)} RESET ALL;", *settings_of(item.loaded_as, item)]


def settings_of(database: str, item: DatabaseRestore) -> list[str]:
    """Return the statements that give `database` the dumped settings of `item`, including per-role settings.

    `WRITE_GUARD` is left out. A load sets it to make a database read-only meanwhile, so the backup of a
    half-loaded database may have it.
    """
    name = identifier(database)
    lines = []
    for setting in item.entry["settings"]:
        scope = f"DATABASE {name}"
        if setting["role"] is not None:
            scope = f"ROLE {identifier(setting['role'])} IN DATABASE {name}"
        lines += [alter_setting(scope, entry) for entry in setting["config"] if entry != WRITE_GUARD]
    return lines


def database_properties(item: DatabaseRestore, login: Login) -> str:
    """Return the SQL that restores the privileges and settings of the database itself, which a dump lacks."""
    name = identifier(item.loaded_as)
    owner = item.entry["owner"]
    lines = ["BEGIN;"]
    if item.entry["acl"] is not None:
        lines.append(f"REVOKE ALL ON DATABASE {name} FROM PUBLIC, {identifier(owner)};")
        lines += privileges_sql(item.entry["grants"] or (), f"DATABASE {name}", owner)
    elif not login.superuser:
        lines.append(f"GRANT CONNECT, TEMPORARY ON DATABASE {name} TO PUBLIC;")
    else:
        # Default privileges: datacl must be NULL again, not a list of the same grants.
        lines.append(f"UPDATE pg_database SET datacl = NULL WHERE datname = {literal(item.loaded_as)};")  # noqa: S608  quoted
    # The settings are applied again, because an extension script may have changed them.
    return "\n".join([*lines, *_reapply_settings(item), "COMMIT;", ""])


def store_mark(login: Login, superuser: str, database: str, mark: str | None) -> str:
    """Return the statement that stores hasteward's `mark` for a database; None removes the mark.

    A mark is a per-database setting of the bootstrap `superuser`, or of the login if that is no superuser.
    """
    role, setting = (superuser, KEPT) if login.superuser else (login.user, KEPT_BY_OWNER)
    change = f"RESET {setting}" if mark is None else f"SET {setting} TO {literal(mark)}"
    return f"ALTER ROLE {identifier(role)} IN DATABASE {identifier(database)} {change};"


def store_record(login: Login, superuser: str, record: RestoreRecord) -> str:
    """Return the statement that stores the history of restores in the server."""
    return store_mark(login, superuser, RECORD_IN, record.mark)


def swap_transaction(
    exchanges: Sequence[DatabaseExchange], swap_context: SwapContext, swap_entry: Swap
) -> str:
    """Return the transaction that renames all databases, marks the replaced ones, and stores the record.

    The last statement is the COMMIT, so a truncated stream changes nothing.
    """
    mark = partial(store_mark, swap_context.destination.login, swap_context.superuser)
    lines = ["BEGIN;"]
    # Whatever can fail comes before the first session is terminated, which no rollback takes back.
    for exchange in exchanges:
        lines += _preconditions(exchange)
    lines.append(mark(RECORD_IN, swap_context.record.mark))
    lines += swap_context.more
    for exchange in exchanges:
        lines += _rename_live(exchange, mark, swap_entry)
        lines += _rename_incoming(exchange, mark)
    return "\n".join([*lines, "COMMIT;", ""])


def _preconditions(exchange: DatabaseExchange) -> Iterator[str]:
    """Yield statements that abort the swap if the databases of `exchange` have changed since the plan.

    Both must still have their oids, nothing may be bound to the live database, and a free name must be free.
    """
    live = exchange.outgoing
    incoming = exchange.incoming
    if incoming is not None:
        yield require_database_oid(incoming.name, incoming.oid)
    if live is not None and not exchange.vacated:
        yield require_database_oid(exchange.name, live.oid)
        yield require(
            f"NOT EXISTS (SELECT FROM pg_replication_slots WHERE datoid = {live.oid}"  # noqa: S608  quoted
            f" UNION ALL SELECT FROM pg_subscription WHERE subdbid = {live.oid} AND subenabled"
            f" UNION ALL SELECT FROM pg_prepared_xacts WHERE database = {literal(live.name)})",
            f"database {live.name} has got a logical slot, subscription or prepared transaction meanwhile",
        )
    elif incoming is not None and incoming.name != exchange.name:
        yield require_database_oid(exchange.name, oid=0)


def swap_record(exchanges: Sequence[DatabaseExchange], run: str, job: str, *, undo: bool, keep: bool) -> Swap:
    """Describe a swap for a later undo: which databases it keeps, and which it adds under a free name.

    `job` is the start time of `run`. `undo` says that the swap is itself an undo. Without `keep`, the
    replaced databases are to be dropped afterwards.
    """
    kept = []
    added = {}
    for exchange in exchanges:
        if exchange.outgoing is not None:
            kept.append(exchange.old_name)
        elif exchange.incoming:
            added[exchange.name] = exchange.incoming.oid
    return Swap(run, job, undo=undo, keep=keep, kept=tuple(kept), free=added)


def _rename_live(exchange: DatabaseExchange, mark: _MarkStatement, swap_entry: Swap) -> list[str]:
    """Return the statements that set the live database aside, and mark it so that an undo can find it.

    `mark` builds the statement that stores a mark. A `vacated` database was renamed before the load already.
    """
    live = exchange.outgoing
    if live is None:
        return []
    old = identifier(exchange.old_name)
    lines = []
    if not exchange.vacated:
        lines += [_end_sessions(live.oid), f"ALTER DATABASE {identifier(exchange.name)} RENAME TO {old};"]
    # The oid is checked again, because only the rename locks the database.
    lines.append(require_database_oid(exchange.old_name, live.oid))
    successor = None if exchange.incoming is None else exchange.incoming.oid
    kept = KeptMark(exchange.old_name, exchange.name, successor, live.template, swap_entry)
    lines.append(mark(exchange.old_name, kept_mark(kept)))
    if live.template:
        lines.append(f"ALTER DATABASE {old} IS_TEMPLATE false;")
    return lines


def _rename_incoming(exchange: DatabaseExchange, mark: _MarkStatement) -> list[str]:
    """Return the statements that give the incoming database its final name, comment and properties.

    If a kept database comes back, `mark` builds the statement that removes its mark as kept.
    """
    incoming = exchange.incoming
    name = identifier(exchange.name)
    if incoming is None:
        return []
    comment = "NULL" if incoming.comment is None else literal(incoming.comment)
    lines = [require_database_oid(incoming.name, incoming.oid), _end_sessions(incoming.oid)]
    if incoming.name != exchange.name:
        lines.append(f"ALTER DATABASE {identifier(incoming.name)} RENAME TO {name};")
    lines.append(f"COMMENT ON DATABASE {name} IS {comment};")
    if incoming.kept:
        lines.append(mark(exchange.name, None))
    if incoming.limit is not None:
        lines.append(f"ALTER DATABASE {name} CONNECTION LIMIT {incoming.limit};")
    if incoming.template:
        lines.append(f"ALTER DATABASE {name} IS_TEMPLATE true;")
    return lines


def set_aside(database: LiveDatabase, name: str, application: str) -> str:
    """Return the SQL that renames a half-loaded database to `name`.

    Only this run's sessions are terminated, recognised by their `application` name or their loading role. So
    the rename fails if somebody else is connected.
    """
    roles = ", ".join(["NULL", *map(literal, database.load_roles)])
    return (
        f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datid = {database.oid}"  # noqa: S608  quoted
        f" AND (application_name = {literal(application)} OR usename IN ({roles}));\n"
        f"BEGIN;\nALTER DATABASE {identifier(database.name)} RENAME TO {identifier(name)};\n"
        f"{require_database_oid(name, database.oid)}\nCOMMIT;\n"
    )


def require_database_oid(name: str, oid: int) -> str:
    """Return a statement that fails unless the database `name` has this `oid`.

    The oid 0 means that no database may have that name.
    """
    named = f"coalesce((SELECT oid FROM pg_database WHERE datname = {literal(name)}), 0)"  # noqa: S608  quoted
    return require(f"{oid} = {named}", f"database {name} was created, dropped or replaced meanwhile")


def require(condition: str, otherwise: str) -> str:
    """Return a statement that fails with the message `otherwise` unless the SQL `condition` is true."""
    body = f"BEGIN IF ({condition}) IS NOT TRUE THEN RAISE USING MESSAGE = {literal(otherwise)}; END IF; END"
    return f"DO {literal(body)};"


def require_loading(run: str) -> str:
    """Return a statement that fails unless the current database is one that `run` is loading.

    This keeps the load from writing to another database that was given the same name. The run's id is in the
    database's comment. All names are qualified, so that the statement works with any search path.
    """
    return require(
        f"SELECT pg_catalog.strpos(pg_catalog.shobj_description(oid, 'pg_database'), {literal(run)})::bool"  # noqa: S608  quoted
        " FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()",
        "the database was replaced meanwhile",
    )


def _end_sessions(oid: int) -> str:
    """Return a statement that terminates the other sessions in the database `oid`, as far as we may."""
    body = (
        "BEGIN PERFORM pg_stat_clear_snapshot(); PERFORM pg_terminate_backend(pid) FROM pg_stat_activity a"
        f" WHERE datid = {oid} AND pid <> pg_backend_pid() AND {ENDABLE}; END"
    )
    return f"DO {literal(body)};"


def session_ender(application: str) -> str:
    """Return SQL that keeps terminating the sessions in the databases that a swap is renaming.

    It runs in a second session until the swap's session, which has the name `application`, has ended. A
    client that connects just before a rename locks its database would otherwise make that rename fail.
    """
    return f"DO {literal(_END_SESSIONS.replace('$swapper', literal(application)))}"
