"""Dispatches point-in-time recovery by ``--db-type``, and imports only that database's modules."""

from __future__ import annotations

from datetime import datetime
from functools import partial

from hasteward import (
    ClusterRef,
    EngineContext,
    InvalidInput,
    LoggedChange,
    PlannedRecovery,
    RecoveryOptions,
    RecoveryWindow,
    Refused,
)
from hasteward_standalone.collect import find_place
from hasteward_standalone.collect.connection.primary import find_server
from hasteward_standalone.collect.connection.servers import mysql_server
from hasteward_standalone.facts import WITHOUT_RECOVERY, StandaloneSettings, check_superuser, parse_settings
from hasteward_standalone.resources import DbType


def recover(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> PlannedRecovery:
    """Log in, and plan a point-in-time recovery with pgBackRest or the binary logs."""
    wanted = _recoverable_settings(context, by_change=bool(options.target.before))
    check_superuser(wanted, as_superuser=bool(options.restore and options.restore.as_superuser))
    if wanted.db_type is DbType.POSTGRES:
        from hasteward_sql.postgresql.recovery import pgbackrest
        from hasteward_standalone.restore.postgres import writable_destination

        server = find_server(context, cluster, wanted)
        return pgbackrest.recover(context, cluster, server, options, partial(writable_destination, context))
    from hasteward_sql.mysql import recovery

    if options.keep and context.via is None:
        raise InvalidInput("--keep-server needs a host (--via)", hint="omit it", code="option.not_offered")
    where = find_place(context, cluster, wanted)
    return recovery.recover(context, cluster, mysql_server(context, cluster, wanted, where), options)


def window(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> RecoveryWindow | None:
    """Return the period to which the server can be recovered; None for directories and MongoDB."""
    if parse_settings(context.options).db_type in WITHOUT_RECOVERY:
        return None
    wanted = _recoverable_settings(context, by_change=False)
    if wanted.db_type is DbType.POSTGRES:
        from hasteward_sql.postgresql.recovery import pgbackrest

        return pgbackrest.window(context, find_server(context, cluster, wanted))
    from hasteward_sql.mysql import recovery

    where = find_place(context, cluster, wanted)
    return recovery.window(context, cluster, mysql_server(context, cluster, wanted, where), options)


def changes(
    context: EngineContext, cluster: ClusterRef, since: datetime, rows: int
) -> tuple[LoggedChange, ...]:
    """List possible accidents in the binary logs `since` then: drops, and changes of `rows` rows or more."""
    wanted = _recoverable_settings(context, by_change=True)
    from hasteward_sql.mysql import recovery

    server = mysql_server(context, cluster, wanted, find_place(context, cluster, wanted))
    return recovery.changes(context, server, since, rows)


def _recoverable_settings(context: EngineContext, *, by_change: bool) -> StandaloneSettings:
    """Return the engine's options, or raise if this setup has no point-in-time recovery.

    `by_change` means that the caller works with logged changes instead of a time, which needs MySQL or
    MariaDB.
    """
    wanted = parse_settings(context.options)
    if wanted.db_type in WITHOUT_RECOVERY:
        raise InvalidInput(
            f"--db-type {wanted.db_type} has no point-in-time recovery; only its backups can be restored",
            hint="hasteward get backups",
            code="engine.unsupported",
        )
    if wanted.db_type is DbType.POSTGRES and by_change:
        raise InvalidInput(
            "`get changes` and --before are for MariaDB and MySQL; PostgreSQL is recovered to a time",
            hint="hasteward restore --at '10 minutes ago' --dry-run",
            code="engine.unsupported",
        )
    if wanted.db_type is DbType.POSTGRES and context.via is None:
        raise Refused(
            "PostgreSQL in a pod has point-in-time recovery only under CloudNativePG",
            hint="hasteward get backups",
            code="recovery.off",
        )
    return wanted
