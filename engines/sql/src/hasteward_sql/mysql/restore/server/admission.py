"""Admits a command that writes to a server, as core's table of states says."""

from __future__ import annotations

from hasteward import DataOperation, EngineContext, Refused, ServerLook
from hasteward_sql.mysql.collect.client import Server
from hasteward_sql.mysql.collect.look import read_look


def look_before_writing(context: EngineContext, server: Server, *, grouped: bool = False) -> ServerLook:
    """Look at the server. Refuse a Galera member, unless `grouped` says that the caller checks the others."""
    if server.galera and not grouped:
        raise Refused(
            "this server is part of a Galera cluster, and the other members have to be checked too",
            hint="run the command for the whole cluster, with the engine galera",
            code="restore.galera",
        )
    return read_look(context, server)


def admit_unforced(
    context: EngineContext, server: Server, operation: DataOperation, *, grouped: bool
) -> ServerLook:
    """Raise unless `operation` may run in this server without --force. Return what was seen."""
    look = look_before_writing(context, server, grouped=grouped)
    look.admit(operation, tell=context.reporter.emit)
    return look


def look_again(context: EngineContext, server: Server, planned: ServerLook) -> None:
    """Raise RunFailed if the server has stepped down, or was replaced, since the `planned` look."""
    if not server.scratch:
        planned.require_unchanged(read_look(context, server))
