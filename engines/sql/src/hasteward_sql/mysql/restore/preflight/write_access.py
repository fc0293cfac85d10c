"""Checks that a server accepts writes from the user of a restore."""

from __future__ import annotations

from hasteward import EngineContext, Refused
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.restore.server.checks import read_global_variables

#: since this version of MariaDB, SUPER does not get past read_only
_READ_ONLY_ADMIN_SINCE = (10, 11)


def check_takes_writes(context: EngineContext, server: Server) -> None:
    """Raise Refused if the server is read-only even for this user, in which case --force would not help."""
    overriding = ["CONNECTION_ADMIN", "SUPER"]
    if server.flavour is Flavour.MARIADB:
        overriding = (
            ["READ_ONLY ADMIN"] if server.release >= _READ_ONLY_ADMIN_SINCE else ["SUPER", "READ_ONLY ADMIN"]
        )
    remedies = {
        "innodb_read_only": "start the server without innodb_read_only",
        "super_read_only": "SET GLOBAL super_read_only = OFF",
    }
    if not server.privileges.has_any(overriding):
        remedies["read_only"] = f"GRANT {overriding[0]} ON *.* TO {server.grantee}"
    settings = read_global_variables(context, server, *remedies)
    for name, remedy in remedies.items():
        if settings.get(name, "OFF") not in {"OFF", "0"}:
            raise Refused(
                f"the server is read-only ({name}) for {server.user}",
                hint=f"restore into its primary; if this is the server you mean: {remedy}",
                code="restore.read_only",
            )
