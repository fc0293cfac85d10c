"""Checks, before the plan is shown, that the server will accept the logins of the load."""

from __future__ import annotations

from collections.abc import Sequence

from hasteward import DataOperation, EngineContext, RestoreOptions, RunFailed, ServerLook
from hasteward_sql.postgresql.collect.admission import (
    Rejection,
    find_rejection,
    own_login_remedy,
    staging_name,
)
from hasteward_sql.postgresql.restore.model import Destination, LiveDatabase, ServerSurvey
from hasteward_sql.postgresql.restore.server.load_role import role_rejected


def _load_role_hosts(destination: Destination, options: RestoreOptions) -> Sequence[str]:
    """Return the hosts through which the loading role may log in; none if the load uses no such role."""
    has_load_role = destination.login.superuser and not options.as_superuser
    return destination.login_hosts if has_load_role else ()


def _rejection_error(destination: Destination, rejection: Rejection) -> RunFailed:
    """Return the error for a rejected login, either of the loading role or of the user's own role."""
    if rejection.of_load_role:
        return role_rejected(destination, rejection.reason)
    return RunFailed(
        f"{destination.texts.server} rejects the login to the database that a restore loads into:"
        f" {rejection.reason}",
        hint=own_login_remedy(destination.login, rejection),
        code="restore.login",
    )


def connection_notes(destination: Destination, server: ServerSurvey, options: RestoreOptions) -> list[str]:
    """Return a note for the plan if no connection seems free for the unprivileged role that loads the dump.

    `server.connections` counts the free connections, but too roughly for a refusal.
    """
    if server.connections > 0 or not _load_role_hosts(destination, options):
        return []
    return [
        (
            "only the connections that are reserved for superusers seem to be left: end some sessions,"
            " or give --as-superuser"
        )
    ]


def check_table_admission(
    context: EngineContext, destination: Destination, live: LiveDatabase, options: RestoreOptions
) -> None:
    """Raise if the state of the `live` database forbids a table's restore, or if the load cannot enter."""
    look = ServerLook(destination.texts.where, half_loaded=(live.name,) if live.incomplete else ())
    operation = DataOperation.REPLACE_TABLE if options.may_replace_table else DataOperation.ADD_TABLE
    look.admit(operation, [live.name], tell=context.reporter.emit)
    hosts = _load_role_hosts(destination, options)
    # The user's own login loads the table.
    if not hosts:
        return
    if 0 <= live.connection_limit <= live.sessions:
        problem = f"database {live.name} is at its CONNECTION LIMIT of {live.connection_limit}"
        raise role_rejected(destination, problem, remedy="raise that limit, or end a session")
    if rejection := find_rejection(context, destination.login, hosts, live.name):
        raise _rejection_error(destination, rejection)


def check_admission(
    context: EngineContext,
    destination: Destination,
    server: ServerSurvey,
    options: RestoreOptions,
    names: Sequence[str],
    *,
    needs_staging: bool,
) -> list[str]:
    """Return the live databases among `names` that must be renamed before the load can start.

    If pg_hba.conf lists databases by name, it rejects the temporary name, so the load has to use the final
    name. That takes the application down, so it needs --force. It is impossible with `needs_staging` (the
    load needs a temporary name), and for the login's home database. Raises RunFailed in those cases, and if
    the final name is rejected too.
    """
    login = destination.login
    hosts = _load_role_hosts(destination, options)
    rejection = find_rejection(context, login, hosts, staging_name(context))
    if rejection is None:
        return []
    error = _rejection_error(destination, rejection)
    if needs_staging:
        raise error
    for name in names:
        if under_own_name := find_rejection(context, login, hosts, name):
            raise _rejection_error(destination, under_own_name)
    if login.home in names:
        if not login.superuser:
            error.add_hint(f"or back up {login.home} and drop all that is in it: it is then filled in place")
        raise error
    replaced = [name for name in names if name in server.databases]
    if replaced and not options.explicit_force:
        error.add_hint(
            f"--force sets {', '.join(replaced)} aside first and loads under the same name; the application"
            " is down meanwhile"
        )
        raise error.forcible()
    return replaced
