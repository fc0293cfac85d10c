"""Point-in-time recovery, by ``--db-type``. Only that kind is imported."""

from __future__ import annotations

from datetime import datetime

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
from hasteward_standalone.collect import place
from hasteward_standalone.collect.servers import mysql_server, postgresql_server
from hasteward_standalone.facts import WITHOUT_LOGS, Choice, check_superuser, choice
from hasteward_standalone.resources import DbType


def recover(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> PlannedRecovery:
    """Log in, and plan with pgBackRest or the binary logs."""
    wanted = _supported(context, by_change=bool(options.target.before))
    check_superuser(wanted, as_superuser=bool(options.restore and options.restore.as_superuser))
    where = place(context, cluster, wanted)
    if wanted.db_type is DbType.POSTGRES:
        from hasteward_sql.postgresql.recovery import pgbackrest
        from hasteward_standalone.restore.postgres import destination_of

        server = postgresql_server(context, cluster, wanted, where)
        return pgbackrest.recover(context, cluster, server, options, destination_of)
    from hasteward_sql.mysql import recovery

    if options.keep and context.via is None:
        raise InvalidInput("--keep-server needs a host (--via)", hint="omit it", code="option.not_offered")
    return recovery.recover(context, cluster, mysql_server(context, cluster, wanted, where), options)


def window(context: EngineContext, cluster: ClusterRef, options: RecoveryOptions) -> RecoveryWindow | None:
    """From when to when `recover` can work."""
    if choice(context.options).db_type in WITHOUT_LOGS:
        return None
    wanted = _supported(context, by_change=False)
    where = place(context, cluster, wanted)
    if wanted.db_type is DbType.POSTGRES:
        from hasteward_sql.postgresql.recovery import pgbackrest

        return pgbackrest.window(context, postgresql_server(context, cluster, wanted, where))
    from hasteward_sql.mysql import recovery

    return recovery.window(context, cluster, mysql_server(context, cluster, wanted, where), options)


def changes(
    context: EngineContext, cluster: ClusterRef, since: datetime, rows: int
) -> tuple[LoggedChange, ...]:
    """What may have been an accident, from the binary logs."""
    wanted = _supported(context, by_change=True)
    from hasteward_sql.mysql import recovery

    server = mysql_server(context, cluster, wanted, place(context, cluster, wanted))
    return recovery.changes(context, server, since, rows)


def _supported(context: EngineContext, *, by_change: bool) -> Choice:
    wanted = choice(context.options)
    if wanted.db_type in WITHOUT_LOGS:
        raise InvalidInput(
            f"--db-type {wanted.db_type} has no point-in-time recovery; only its backups can be restored",
            hint="hasteward get backups",
            code="engine.unsupported",
        )
    if wanted.db_type is DbType.POSTGRES and by_change:
        raise InvalidInput(
            "`get changes` and --before are for MariaDB; PostgreSQL is recovered to a time",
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
