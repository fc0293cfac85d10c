"""The scratch server of a recovery on its host: what it may endanger there, and how it outlives its run."""

from __future__ import annotations

from hasteward import (
    ClusterRef,
    EngineContext,
    HostRef,
    KeptServer,
    Refused,
    ScratchLocation,
    capture,
    keep_scratch,
    scratch_command,
)
from hasteward_sql.postgresql.collect.client import Login, run_script
from hasteward_sql.postgresql.recovery.replay import leave_network

_DURABLE = "ALTER SYSTEM SET fsync = on; ALTER SYSTEM SET autovacuum = on; SELECT pg_reload_conf();\n"


def check_process_1(context: EngineContext, host: HostRef, *, force: bool) -> list[str]:
    """Raise Refused if the live server is process 1 of its container; with `force`, return a note instead.

    Process 1 inherits the scratch server and any orphaned workers of pgBackRest. PostgreSQL treats a child
    that fails as a crashed session, and restarts.
    """
    if capture(context, host, ["cat", "/proc/1/comm"]).stdout.strip() not in {b"postgres", b"postmaster"}:
        return []
    risk = (
        "the live server is process 1 of its container, so a recovery that fails or is interrupted can make"
        " it end all sessions and restart"
    )
    if not force:
        hint = "start the container with --init (Compose: init: true); a restore with --force risks it"
        raise Refused(risk, hint=hint, code="scratch.process_1")
    return [risk]


def keep_server(
    context: EngineContext, cluster: ClusterRef, location: ScratchLocation, login: Login
) -> KeptServer:
    """Let the recovered server outlive the run, durable and without network; return how to connect."""
    run_script(context, login, _DURABLE, what="making the recovered server durable")
    leave_network(context, location)
    psql = ["psql", "-h", login.host, "-p", "5432", "-U", login.user, "-d", login.home]
    return KeptServer(keep_scratch(context, cluster, location), scratch_command(location, psql))
