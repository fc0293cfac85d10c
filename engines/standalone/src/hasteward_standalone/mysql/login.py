"""Logs in to the MariaDB or MySQL server that the options name."""

from __future__ import annotations

import contextlib

from hasteward import ClusterRef, EngineContext, Place, RunFailed
from hasteward_sql import Address, Tls, mysql
from hasteward_standalone.collect.connection.credentials import read_credentials
from hasteward_standalone.collect.connection.tls import with_system_cas
from hasteward_standalone.collect.connection.variables import apply_environment
from hasteward_standalone.facts.settings import StandaloneSettings


def mysql_server(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, where: Place
) -> mysql.Server:
    """Log in to the MySQL or MariaDB server."""
    wanted, variables = apply_environment(context, wanted, where)
    wanted, secret = read_credentials(context, cluster, wanted, where)
    secret = variables.get("MYSQL_PWD") or secret

    def log_in(address: Address, login_password: str = secret) -> mysql.Server:
        """Connect to `address`. Fail now if the client lacks a CA, so that the system's CAs can be tried."""
        server = mysql.connect(context, where, user=wanted.user, password=login_password, address=address)
        if address.tls is Tls.VERIFY and not address.ca and server.client == "mysql":
            server.plain(context, "DO 1")  # the first query may have used MariaDB's client, which needs no CA
        return server

    try:
        return with_system_cas(context, where, wanted.address, log_in)
    except RunFailed as error:
        if wanted.container_login and secret and not wanted.secret_file and "ERROR 1045 " in error.message:
            # Access was denied, so try without a password: in linuxserver's image it is that of root@'%', and
            # root@localhost has none. Elsewhere this may log in as the anonymous user, hence the check.
            with contextlib.suppress(RunFailed):
                server = log_in(wanted.address, "")
                if server.privileges.unlimited:
                    return server
        raise
