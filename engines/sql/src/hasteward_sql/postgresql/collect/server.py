"""Finds the client programs and connects to the server."""

from __future__ import annotations

import hashlib
import re
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from hasteward import EngineContext, HastewardError, Refused, RunFailed, ServerLook, ServerState, located
from hasteward_sql.login import connection_hint
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.collect.look import LOOK_FIELDS, parse_look, read_look
from hasteward_sql.postgresql.collect.password_file import read_lines, with_saved_password
from hasteward_sql.postgresql.collect.pooler import check_session_pooling
from hasteward_sql.postgresql.collect.programs import OLDEST, ClientPrograms, choose_programs
from hasteward_sql.postgresql.facts.look import SYSTEM
from hasteward_sql.postgresql.facts.release import Release
from hasteward_sql.postgresql.names import BUILTIN_DATABASES, NEW_PREFIX

#: arguments of json_build_object for `transactions_word`
TRANSACTIONS_FIELD = "'transactions', txid_current_snapshot()::text"
#: `pinned` is false behind a pooler that ignores the settings which a client sends when it connects
_FACTS_SQL = f"""
SELECT json_build_object('version', current_setting('server_version'),
  'number', current_setting('server_version_num')::int, {LOOK_FIELDS}, 'superuser', r.rolsuper,
  'directory', CASE WHEN r.rolsuper THEN current_setting('data_directory') END,
  'tcp', inet_server_addr() IS NOT NULL, 'started', pg_postmaster_start_time(),
  {TRANSACTIONS_FIELD},
  'scope', (SELECT setting FROM pg_settings WHERE name = 'cluster_name' AND source = 'command line'),
  'pinned', (SELECT source = 'client' FROM pg_settings WHERE name = 'array_nulls'))
FROM pg_roles r WHERE r.rolname = current_user
"""  # noqa: S608  constants
#: PgBouncer's answer to these settings, unless it is told to ignore them
_POOLER_ERROR = "unsupported startup parameter"
#: the server, or a pooler, does not let this user into this database
_DATABASE_CLOSED = re.compile(
    r'pg_hba\.conf|denied for database|database ".*" does not exist|no such database'
)

_NOT_SEEN = ServerLook("")


@dataclass(frozen=True, slots=True)
class Server:
    """A server that has accepted a connection.

    `client` is the version of the client programs. `directory` is the data directory, or "" if the user may
    not read it. A `networked` server may run on another machine than its client programs.
    """

    login: Login
    release: Release
    client: Release
    in_recovery: bool
    superuser: bool
    system_id: str
    directory: str
    networked: bool = False
    #: when the postmaster started
    started: str = ""
    #: the cluster_name on the server's command line, which is where Patroni puts its scope
    patroni_scope: str = ""
    #: the server as it was at the login, without its branch
    look: ServerLook = _NOT_SEEN
    #: a word that changes whenever a transaction that writes has ended
    transactions: str = ""


def connect(context: EngineContext, login: Login, programs: ClientPrograms | None = None) -> Server:
    """Connect to the server of `login`. Raises DependencyError, Refused or RunFailed.

    `programs` is what `choose_programs` has returned for `login`, if the caller has asked already.
    """
    programs = programs or choose_programs(context, login)
    # until the version is known, only settings that every version has are sent
    login = replace(login, programs=programs.folder, major=OLDEST)
    if not login.password and (programs.has_password_file or "PGPASSFILE=" in " ".join(login.variables)):
        login = _with_password_for_all(context, login)
    login, facts = _log_in_to_any_database(context, login)
    release = Release(str(facts["version"]), int(facts["number"]))
    if release.major < OLDEST:
        raise Refused(
            f"the server {located(login)} is older than PostgreSQL {OLDEST}; hasteward does not support it",
            hint="pg_dumpall, piped into restic by hand, until the server is upgraded",
            code="sql.too_old",
        )
    if programs.pg_dump_major < release.major:
        programs = choose_programs(context, login, release.major)
    return Server(
        login=replace(
            login, major=release.major, programs=programs.folder, superuser=bool(facts["superuser"])
        ),
        release=release,
        client=programs.psql,
        in_recovery=bool(facts["recovery"]),
        superuser=bool(facts["superuser"]),
        system_id=str(facts["system"]),
        directory=str(facts["directory"] or ""),
        networked=bool(facts["tcp"] or login.address),
        started=str(facts["started"]),
        patroni_scope=str(facts["scope"] or ""),
        look=parse_look(login, facts),
        transactions=transactions_word(facts),
    )


def transactions_word(facts: Any) -> str:
    """Return `Server.transactions` from the answer to a query with `TRANSACTIONS_FIELD`."""
    return hashlib.sha256(facts["transactions"].encode()).hexdigest()[:16]


def state_of(context: EngineContext, login: Login) -> tuple[bool, str]:
    """Return whether the server of a connected `login` is in recovery now, and its system identifier."""
    look = read_look(context, login)
    return look.role is ServerState.STANDBY, look.identifiers[SYSTEM]


def _with_password_for_all(context: EngineContext, login: Login) -> Login:
    """Return `login` with its password, if the password file has that only for some databases."""
    lines = read_lines(context, login)
    if not lines:
        return login
    named = {line.database for line in lines}
    # The server asks for the password before it looks for the database.
    unnamed = NEW_PREFIX if login.home in named else login.home
    try:
        # As if it were pooled, because a pooler may reject the settings that are otherwise sent.
        query(context, replace(login, home=unnamed, pooled=True), "SELECT 1")
    except RunFailed as error:
        return with_saved_password(login, lines, error.message, (login.home, *context.databases)) or login
    return login


def _log_in_to_any_database(context: EngineContext, login: Login) -> tuple[Login, Any]:
    """Return a working login and the server's facts, or raise the first failure with a hint.

    Other databases are tried if the home database is closed to the user, or if the cause is unknown.
    """
    try:
        return _log_in(context, login)
    except RunFailed as error:
        hint = connection_hint(error.message, login.place, given=bool(login.password))
        is_closed = bool(_DATABASE_CLOSED.search(error.message))
        if is_closed or not hint:
            fallback = _try_other_databases(context, login)
            if fallback:
                return fallback
        hints = [hint] if hint else []
        if is_closed:
            hints.append(f"name a database that {login.user} may connect to: --auth-database NAME")
        hint = "; or ".join(hints) or error.hint
        raise RunFailed(error.message, hint=hint, code=error.code) from error


def _try_other_databases(context: EngineContext, login: Login) -> tuple[Login, Any] | None:
    """Try template1, the selected databases and the database named after the user; None if all fail.

    The database "postgres" may have been dropped, and a shared server may admit users only to their own.
    """
    for home in dict.fromkeys((BUILTIN_DATABASES[1], *context.databases, login.user)):
        with suppress(HastewardError):
            return _log_in(context, replace(login, home=home))
    return None


def _log_in(context: EngineContext, login: Login) -> tuple[Login, Any]:
    """Return the login, marked as pooled if a pooler answers, and the server's facts.

    A pooler is recognised because it rejects or ignores our startup settings. Raises Refused if the pooler
    shares sessions between clients.
    """
    try:
        facts = query(context, login, _FACTS_SQL)
        if facts["pinned"] or login.pooled:  # "pinned": our startup settings have reached the server
            return login, facts
    except RunFailed as error:
        if _POOLER_ERROR not in error.message:
            raise
    login = replace(login, pooled=True)
    check_session_pooling(context, login)
    return login, query(context, login, _FACTS_SQL)
