"""Finds the client programs and connects to the server."""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass, replace
from typing import Any

from hasteward import EngineContext, HastewardError, Refused, RunFailed
from hasteward_sql.login import connection_hint
from hasteward_sql.postgresql.collect.client import Login, query
from hasteward_sql.postgresql.collect.pooler import check_session_pooling
from hasteward_sql.postgresql.collect.programs import OLDEST, choose_programs
from hasteward_sql.postgresql.facts.release import Release
from hasteward_sql.postgresql.names import BUILTIN_DATABASES

#: `pinned` is false behind a pooler that ignores the settings which a client sends when it connects
_SQL = """
SELECT json_build_object('version', current_setting('server_version'),
  'number', current_setting('server_version_num')::int, 'recovery', pg_is_in_recovery(),
  'system', (SELECT system_identifier::text FROM pg_control_system()), 'superuser', r.rolsuper,
  'directory', CASE WHEN r.rolsuper THEN current_setting('data_directory') END,
  'tcp', inet_server_addr() IS NOT NULL, 'started', pg_postmaster_start_time(),
  'scope', (SELECT setting FROM pg_settings WHERE name = 'cluster_name' AND source = 'command line'),
  'pinned', (SELECT source = 'client' FROM pg_settings WHERE name = 'array_nulls'))
FROM pg_roles r WHERE r.rolname = current_user
"""
#: PgBouncer's answer to these settings, unless it is told to ignore them
_POOLER = "unsupported startup parameter"
#: the server, or a pooler, does not let this user into this database
_CLOSED = re.compile(r'pg_hba\.conf|denied for database|database ".*" does not exist|no such database')


@dataclass(frozen=True, slots=True)
class Server:
    """A server that has answered. `client` is the version of its client programs, `directory` its data
    directory.

    `directory` is empty if the user may not read it. If the server is `networked`, it need not be where its
    client programs are.
    """

    login: Login
    release: Release
    client: Release
    in_recovery: bool
    superuser: bool
    system_id: str
    directory: str
    networked: bool = False
    #: as in `ServerRole`
    started: str = ""
    #: the cluster_name on the server's command line, which is where Patroni puts its scope
    patroni_scope: str = ""


def connect(context: EngineContext, login: Login) -> Server:
    """Connect to the server of `login`. Raises DependencyError, Refused or RunFailed."""
    folder, client, dumps = choose_programs(context, login)
    # until the version is known, only settings that every version has are sent
    login = replace(login, programs=folder, major=OLDEST)
    try:
        login, facts = _log_in(context, login)
    except RunFailed as error:
        hint = connection_hint(error.message, login.place, given=bool(login.password))
        closed = _CLOSED.search(error.message)
        if not (other := _log_in_elsewhere(context, login) if closed or not hint else None):
            own = f"name a database that {login.user} may connect to: --auth-database NAME" if closed else ""
            hint = "; or ".join(filter(None, (hint, own))) or error.hint
            raise RunFailed(error.message, hint=hint, code=error.code) from error
        login, facts = other
    release = Release(str(facts["version"]), int(facts["number"]))
    if release.major < OLDEST:
        raise Refused(
            f"the server in {login} is older than PostgreSQL {OLDEST}; hasteward does not support it",
            hint="pg_dumpall, piped into restic by hand, until the server is upgraded",
            code="sql.too_old",
        )
    if dumps < release.major:
        folder, client, _ = choose_programs(context, login, release.major)
    return Server(
        login=replace(login, major=release.major, programs=folder, superuser=bool(facts["superuser"])),
        release=release,
        client=client,
        in_recovery=bool(facts["recovery"]),
        superuser=bool(facts["superuser"]),
        system_id=str(facts["system"]),
        directory=str(facts["directory"] or ""),
        networked=bool(facts["tcp"] or login.address),
        started=str(facts["started"]),
        patroni_scope=str(facts["scope"] or ""),
    )


def state_of(context: EngineContext, login: Login) -> tuple[bool, str]:
    """Whether the server behind a connected `login` is in recovery now, and its system identifier."""
    facts = query(context, login, _SQL)
    return bool(facts["recovery"]), str(facts["system"])


def _log_in_elsewhere(context: EngineContext, login: Login) -> tuple[Login, Any] | None:
    """The database "postgres" may have been dropped, and a shared server may open only the user's own."""
    for home in dict.fromkeys((BUILTIN_DATABASES[1], *context.databases, login.user)):
        with suppress(HastewardError):
            return _log_in(context, replace(login, home=home))
    return None


def _log_in(context: EngineContext, login: Login) -> tuple[Login, Any]:
    """The login that works, and the answer to `_SQL`."""
    try:
        facts = query(context, login, _SQL)
        if facts["pinned"] or login.pooled:
            return login, facts
    except RunFailed as error:
        if _POOLER not in error.message:
            raise
    login = replace(login, pooled=True)
    check_session_pooling(context, login)
    return login, query(context, login, _SQL)
