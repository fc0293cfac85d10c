"""Whether a server takes any write from our user."""

from __future__ import annotations

from hasteward import EngineContext, Refused
from hasteward_sql.mysql.client import Flavour, Server
from hasteward_sql.mysql.gates import variables

#: since this version of MariaDB, SUPER does not get past read_only
_OWN_PRIVILEGE = (10, 11)


def check_takes_writes(context: EngineContext, server: Server) -> None:
    """Refuse a server that is read-only even for this user, so that --force would not help."""
    passing = ["CONNECTION_ADMIN", "SUPER"]
    if server.flavour is Flavour.MARIADB:
        passing = ["READ_ONLY ADMIN"] if server.release >= _OWN_PRIVILEGE else ["SUPER", "READ_ONLY ADMIN"]
    remedies = {
        "innodb_read_only": "start the server without innodb_read_only",
        "super_read_only": "SET GLOBAL super_read_only = OFF",
    }
    if not server.privileges.has_any(passing):
        remedies["read_only"] = f"GRANT {passing[0]} ON *.* TO {server.grantee}"
    settings = variables(context, server, *remedies)
    for name, remedy in remedies.items():
        if settings.get(name, "OFF") not in {"OFF", "0"}:
            raise Refused(
                f"the server is read-only ({name}) for {server.user}",
                hint=f"restore into its primary; if this is the server you mean: {remedy}",
                code="restore.read_only",
            )
