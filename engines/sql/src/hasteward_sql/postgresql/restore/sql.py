"""The SQL of a restore. All names and values are quoted; nothing of the dump is parsed."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.facts.marks import (
    KEPT,
    KEPT_BY_OWNER,
    RECORD_IN,
    Kept,
    Record,
    Swap,
    kept_mark,
    new_mark,
)
from hasteward_sql.postgresql.facts.ownership import privileges_sql
from hasteward_sql.postgresql.facts.quoting import connect, identifier, literal, set_clause
from hasteward_sql.postgresql.names import TEST_DATABASE
from hasteward_sql.postgresql.restore import timescale
from hasteward_sql.postgresql.restore.target import Exchange, Item, LiveDatabase, SwapContext

_Mark = Callable[[str, str | None], str]
_ICU_FROM = 15
#: Set while a database with triggers is loaded under the application's name. No privilege keeps out an
#: application that is a superuser or shares our login, and its writes would pass the tables before their
#: triggers exist. Our sessions override it. The rare spelling tells it from a setting of the user's.
WRITE_GUARD = "default_transaction_read_only=Yes"
#: For a row `s` of pg_stat_replication. Some clients only receive WAL, and a sender that is connected to a
#: database serves a logical subscriber. Without pg_monitor, the state of all is hidden.
IS_REPLICA = """s.application_name NOT IN ('pg_receivewal', 'pg_basebackup') AND s.state IS NOT NULL
  AND s.pid NOT IN (SELECT pid FROM pg_stat_activity WHERE datid IS NOT NULL)"""
#: whether we may end the session `a`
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


def create_database(item: Item, run: str, major: int, load_role: str | None = None) -> str:
    """Create a database with our mark in its comment. Only superusers and `load_role` can connect to it."""
    entry = item.entry
    clauses = [
        f"CREATE DATABASE {identifier(item.new_name)} TEMPLATE {item.template}",
        f"ENCODING {literal(entry['encoding'])}",
        f"LC_COLLATE {literal(entry['collate'])} LC_CTYPE {literal(entry['ctype'])}",
        f"OWNER {identifier(load_role or entry['owner'])}",
        *([f"TABLESPACE {identifier(entry['tablespace'])}"] if entry["tablespace"] else []),
        "CONNECTION LIMIT 0",
    ]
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
    if load_role is not None:
        lines += [
            f"REVOKE ALL ON DATABASE {name} FROM PUBLIC;",
            f"ALTER DATABASE {name} CONNECTION LIMIT -1;",
        ]
    return "\n".join([*lines, ""])


def inside(login: Login, database: str, lines: Sequence[str]) -> str:
    """Run `lines` in another database, with the settings that psql sessions have there."""
    # with -W, psql asks for the password at each \connect
    return "\n".join(
        [
            f"{connect(database)}\n{login.feed}SET search_path = pg_catalog;",
            *(["SET session_replication_role = origin;"] if login.superuser else []),
            *lines,
            "",
        ]
    )


def unconverted(login: Login) -> str:
    """Start a script in a restored database that names only roles, databases and their settings.

    Those are shared by all databases and stored as bytes. We read and write them in `login.home`; converted
    to another encoding, they would be other names.
    """
    return (
        "SELECT set_config('client_encoding', getdatabaseencoding(), false) FROM pg_database"  # noqa: S608  quoted
        f" WHERE datname = {literal(login.home)}"
        " AND pg_encoding_to_char(encoding) IN ('UTF8', 'SQL_ASCII');\n"
    )


def prepare_database(login: Login, item: Item, *, leave_out: bool = False) -> str:
    """Give the new database its name and settings before its content is loaded.

    Its mark identifies it to the next run, whatever its name is. With `leave_out`, an extension may fail
    here; the load then tries again, and reports it.
    """
    script, name = "", identifier(item.new_name)
    for row in item.entry["extensions"]:
        if test_name := TEST_DATABASE.get(row["name"]):
            script += f"ALTER DATABASE {name} RENAME TO {identifier(test_name)};\n"
            create = f"CREATE EXTENSION {identifier(row['name'])};"
            lines = ["\\set ON_ERROR_STOP 0", create, "\\set ON_ERROR_STOP 1"] if leave_out else [create]
            script += inside(login, test_name, lines)
            script += inside(login, login.home, [f"ALTER DATABASE {identifier(test_name)} RENAME TO {name};"])
    lines = [f"ALTER DATABASE {name} RESET ALL;", *settings_of(item.new_name, item)]
    if item.loaded_as != item.new_name:
        if item.may_have("triggers"):
            lines.append(f"ALTER DATABASE {name} {set_clause(WRITE_GUARD)};")
        lines.append(f"ALTER DATABASE {name} RENAME TO {identifier(item.loaded_as)};")
    return "\n".join([script, *lines, timescale.pause(item)])


def _settings(item: Item) -> list[str]:
    """Settings of the database, and of roles in it. The content may depend on them, so they come first."""
    return [f"ALTER DATABASE {identifier(item.loaded_as)} RESET ALL;", *settings_of(item.loaded_as, item)]


def settings_of(database: str, item: Item) -> list[str]:
    """Add the settings of `item` to those of `database`."""
    name, lines = identifier(database), []
    for setting in item.entry["settings"]:
        owner = f"DATABASE {name}"
        if setting["role"] is not None:
            owner = f"ROLE {identifier(setting['role'])} IN DATABASE {name}"
        lines += [
            f"ALTER {owner} {set_clause(entry)};" for entry in setting["config"] if entry != WRITE_GUARD
        ]
    return lines


def properties(item: Item, login: Login) -> str:
    """Privileges and settings of the database itself, which its section does not contain."""
    name = identifier(item.loaded_as)
    owner = item.entry["owner"]
    lines = ["BEGIN;"]
    if item.entry["acl"] is not None:
        lines.append(f"REVOKE ALL ON DATABASE {name} FROM PUBLIC, {identifier(owner)};")
        lines += privileges_sql(item.entry["grants"] or (), f"DATABASE {name}", owner)
    elif not login.superuser:
        lines.append(f"GRANT CONNECT, TEMPORARY ON DATABASE {name} TO PUBLIC;")
    else:
        # default privileges: datacl must be NULL again, not a list of the same grants
        lines.append(f"UPDATE pg_database SET datacl = NULL WHERE datname = {literal(item.loaded_as)};")  # noqa: S608  quoted
    # repeated, because an extension script may have changed them
    return "\n".join([*lines, *_settings(item), "COMMIT;", ""])


def store_mark(login: Login, superuser: str, database: str, mark: str | None) -> str:
    """The statement that writes the mark of a database, or removes it."""
    role, setting = (superuser, KEPT) if login.superuser else (login.user, KEPT_BY_OWNER)
    change = f"RESET {setting}" if mark is None else f"SET {setting} TO {literal(mark)}"
    return f"ALTER ROLE {identifier(role)} IN DATABASE {identifier(database)} {change};"


def store_record(login: Login, superuser: str, record: Record) -> str:
    """The statement that stores the record of restores."""
    return store_mark(login, superuser, RECORD_IN, record.mark)


def swap(exchanges: Sequence[Exchange], swap_context: SwapContext, noted: Swap) -> str:
    """Rename all databases in one transaction, mark the replaced ones, and run the other statements.

    The last statement is the COMMIT, so a stream that is cut changes nothing.
    """
    lines, mark = ["BEGIN;"], partial(store_mark, swap_context.destination.login, swap_context.superuser)
    # what can fail comes before the first session is ended, which no rollback takes back
    lines += [check for exchange in exchanges for check in _checks(exchange)]
    lines += [mark(RECORD_IN, swap_context.record.mark), *swap_context.more]
    for exchange in exchanges:
        lines += [*_rename_live(exchange, mark, noted), *_rename_incoming(exchange, mark)]
    return "\n".join([*lines, "COMMIT;", ""])


def _checks(exchange: Exchange) -> Iterator[str]:
    live, incoming = exchange.outgoing, exchange.incoming
    if incoming is not None:
        yield unchanged(incoming.name, incoming.oid)
    if live is not None and not exchange.vacated:
        yield unchanged(exchange.name, live.oid)
        yield require(
            f"NOT EXISTS (SELECT FROM pg_replication_slots WHERE datoid = {live.oid}"  # noqa: S608  quoted
            f" UNION ALL SELECT FROM pg_subscription WHERE subdbid = {live.oid} AND subenabled"
            f" UNION ALL SELECT FROM pg_prepared_xacts WHERE database = {literal(live.name)})",
            f"database {live.name} has got a logical slot, subscription or prepared transaction meanwhile",
        )
    elif incoming is not None and incoming.name != exchange.name:
        yield unchanged(exchange.name, 0)


def swap_record(exchanges: Sequence[Exchange], run: str, job: str, *, undo: bool, keep: bool) -> Swap:
    """The record of this swap for the mark of every replaced database."""
    outgoing = tuple(one.old_name for one in exchanges if one.outgoing is not None)
    free = {one.name: one.incoming.oid for one in exchanges if one.outgoing is None and one.incoming}
    return Swap(run, job, undo, keep, outgoing, free)


def _rename_live(one: Exchange, mark: _Mark, noted: Swap) -> list[str]:
    live = one.outgoing
    if live is None:
        return []
    successor = None if one.incoming is None else one.incoming.oid
    old = identifier(one.old_name)
    lines = []
    if not one.vacated:
        lines += [_end_sessions(live.oid), f"ALTER DATABASE {identifier(one.name)} RENAME TO {old};"]
    lines += [
        # only the rename locks it
        unchanged(one.old_name, live.oid),
        mark(one.old_name, kept_mark(Kept(one.old_name, one.name, successor, live.template, noted))),
    ]
    return [*lines, f"ALTER DATABASE {old} IS_TEMPLATE false;"] if live.template else lines


def _rename_incoming(one: Exchange, mark: _Mark) -> list[str]:
    incoming, name = one.incoming, identifier(one.name)
    if incoming is None:
        return []
    comment = "NULL" if incoming.comment is None else literal(incoming.comment)
    lines = [
        unchanged(incoming.name, incoming.oid),
        _end_sessions(incoming.oid),
        *(
            [f"ALTER DATABASE {identifier(incoming.name)} RENAME TO {name};"]
            if incoming.name != one.name
            else []
        ),
        f"COMMENT ON DATABASE {name} IS {comment};",
    ]
    if incoming.kept:
        lines.append(mark(one.name, None))
    if incoming.limit is not None:
        lines.append(f"ALTER DATABASE {name} CONNECTION LIMIT {incoming.limit};")
    return [*lines, f"ALTER DATABASE {name} IS_TEMPLATE true;"] if incoming.template else lines


def set_aside(database: LiveDatabase, name: str, application: str) -> str:
    """Rename a half-loaded database. Only our sessions are ended, so it fails if a person is in it."""
    roles = ", ".join(["NULL", *map(literal, database.load_roles)])
    return (
        f"SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE datid = {database.oid}"  # noqa: S608  quoted
        f" AND (application_name = {literal(application)} OR usename IN ({roles}));\n"
        f"BEGIN;\nALTER DATABASE {identifier(database.name)} RENAME TO {identifier(name)};\n"
        f"{unchanged(name, database.oid)}\nCOMMIT;\n"
    )


def unchanged(name: str, oid: int) -> str:
    """Fail if the database is no longer the one that the plan showed."""
    named = f"coalesce((SELECT oid FROM pg_database WHERE datname = {literal(name)}), 0)"  # noqa: S608  quoted
    return require(f"{oid} = {named}", f"database {name} was created, dropped or replaced meanwhile")


def require(condition: str, otherwise: str) -> str:
    """A statement that fails with the message `otherwise` unless `condition` is true."""
    body = f"BEGIN IF ({condition}) IS NOT TRUE THEN RAISE USING MESSAGE = {literal(otherwise)}; END IF; END"
    return f"DO {literal(body)};"


def require_loading(run: str) -> str:
    """Fail in a database that lacks the mark of `run`. It works with any search path."""
    return require(
        f"SELECT pg_catalog.strpos(pg_catalog.shobj_description(oid, 'pg_database'), {literal(run)})::bool"  # noqa: S608  quoted
        " FROM pg_catalog.pg_database WHERE datname OPERATOR(pg_catalog.=) pg_catalog.current_database()",
        "the database was replaced meanwhile",
    )


def _end_sessions(oid: int) -> str:
    body = (
        "BEGIN PERFORM pg_stat_clear_snapshot(); PERFORM pg_terminate_backend(pid) FROM pg_stat_activity a"
        f" WHERE datid = {oid} AND pid <> pg_backend_pid() AND {ENDABLE}; END"
    )
    return f"DO {literal(body)};"


def session_ender(application: str) -> str:
    """End sessions in a database that `application` has locked for its rename.

    The rename waits five seconds for sessions to end and blocks new ones, but a client that was just
    connecting is already inside. This runs in a second session until the swap is done.
    """
    return f"DO {literal(_END_SESSIONS.replace('$swapper', literal(application)))}"
