"""Restores a standalone PostgreSQL server, using `hasteward_sql.postgresql`."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from hasteward import (
    ClusterRef,
    DataOperation,
    EngineContext,
    HastewardError,
    Refused,
    RestoreOptions,
    RestoreOutcome,
    RestoreSource,
    located,
    rounded_size,
)
from hasteward_sql import unseen_space
from hasteward_sql.postgresql import (
    DatabaseRestore,
    Destination,
    Server,
    Texts,
    read_look,
    read_role,
    restore_snapshot,
    space_needed,
    usual_role_hosts,
    volumes,
)


def restore(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    source: RestoreSource,
    options: RestoreOptions,
) -> RestoreOutcome:
    """Restore a PostgreSQL backup: check, show the plan, load beside the live data, compare and swap."""
    destination = writable_destination(context, cluster, server)
    check_capacity = partial(_check_space, context, server, force=options.force)
    return restore_snapshot(
        context, destination, source, options, notes_for=lambda _: [], check_capacity=check_capacity
    )


def writable_destination(
    context: EngineContext,
    cluster: ClusterRef,
    server: Server,
    operation: DataOperation = DataOperation.RESTORE,
) -> Destination:
    """Return the server in which `operation` writes. For a standby, raise Refused with its primary's name."""
    look = server.look
    if look.role:
        look = replace(look, source=read_role(context, server).upstream or "")
    try:
        look.admit(operation, tell=context.reporter.emit)
    except Refused as refusal:
        in_pod = context.via is None and not server.login.address.host
        members = "--selector LABELS" if in_pod else "--db-host HOST,HOST"
        refusal.hint += f", or name all members with {members}: the primary is then found"
        raise
    return destination_of(cluster, server)


def destination_of(cluster: ClusterRef, server: Server) -> Destination:
    """Describe the server for the code that restores. Raise Refused for a connection pooler."""
    login = server.login
    if login.pooled:
        raise Refused(
            f"{login} is a connection pooler, which knows neither the role nor the databases that a restore"
            " creates",
            hint="give --db-host and --db-port of the server itself; if it is no pooler, remove `options`"
            " from the service that PGSERVICE names in ~/.pg_service.conf or PGSERVICEFILE",
            code="restore.pooler",
        )
    return Destination(
        cluster=cluster,
        login=login,
        server=server.release,
        client=server.client,
        login_hosts=usual_role_hosts(login),
        texts=_texts(cluster, server),
        check_unchanged=partial(_check_unchanged, server),
    )


def _texts(cluster: ClusterRef, server: Server) -> Texts:
    """Return the names and hints that the shared restore code uses in messages about this server."""
    login = server.login
    psql = login.shell_command(terminal=True)
    origin = f"from {login.place}" if login.address.remote else "through the socket or from 127.0.0.1"
    return Texts(
        place=f"{cluster}, PostgreSQL {server.release.text} {located(login)},",
        where=str(login),
        whole="the server",
        server="the server",
        image="the server",
        psql=psql,
        extension="install their packages on the server",
        tablespace=f"{psql} -c 'CREATE TABLESPACE ...'",
        login=f"allow scram-sha-256 logins {origin} in pg_hba.conf",
        update="update psql there to the newest minor version",
        patroni_scope=server.patroni_scope,
    )


def _check_unchanged(before: Server, context: EngineContext) -> None:
    """Raise RunFailed if the server has become a standby or was replaced. This runs right before the swap."""
    before.look.require_unchanged(read_look(context, before.login))


def _check_space(
    context: EngineContext, server: Server, items: Sequence[DatabaseRestore], wal_growth: int, *, force: bool
) -> list[str]:
    """Raise Refused unless the restored data and its WAL fit beside the live data. Return notes for the plan.

    A full volume would stop the server. If a remote server's space cannot be seen, that is only a note.
    """
    data_needed, wal_needed = space_needed(items, wal_growth)
    if server.login.address.remote or not server.directory:
        return [unseen_space(data_needed + wal_needed)]
    try:
        data, wal = volumes(context, server.login.place, server.directory)
    except (HastewardError, ValueError) as error:
        if server.networked:
            return [unseen_space(data_needed + wal_needed)]
        if force:
            return [f"FORCED past: the free space could not be read ({error})"]
        raise Refused(
            f"the free space of {server.directory} could not be read ({error})",
            hint="--force restores without this check",
            code="restore.space_unread",
        ) from error
    shared = wal.device == data.device
    _require_free_space(data.free, data_needed + (wal_needed if shared else 0), server.directory)
    if shared:
        return []
    _require_free_space(wal.free, wal_needed, f"{server.directory}/pg_wal")
    watched = f"the WAL volume has {rounded_size(wal.free)} free; watch it during the restore"
    return [watched] if wal.free < data_needed else []


def _require_free_space(free: int, need: int, where: str) -> None:
    if free < need:
        raise Refused(
            f"{where} has {rounded_size(free)} free; the restore needs {rounded_size(need)}"
            " beside the live data",
            hint="free some space there, or restore fewer databases",
            code="restore.space",
        )
