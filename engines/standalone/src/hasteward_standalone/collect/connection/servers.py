"""Logs in to the server that the options name, with the client programs of a place."""

from __future__ import annotations

import contextlib
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward import ClusterRef, EngineContext, InvalidInput, Place, RunFailed, capture
from hasteward_sql.address import Address, Tls
from hasteward_sql.login import login_hint
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.collect.server import Server, connect
from hasteward_standalone.collect import read_password
from hasteward_standalone.collect.connection.tls import require_certificate, with_system_cas
from hasteward_standalone.collect.connection.variables import apply_environment
from hasteward_standalone.facts import StandaloneSettings
from hasteward_standalone.facts.containers import login_of, login_variables

if TYPE_CHECKING:
    from hasteward_sql import mysql
    from hasteward_standalone.collect.mongo.client import Client

#: Prints each variable that is named, or the content of its NAME_FILE, as the official images read them.
#: If $1 is "given", we have a password, and the file of one need not be readable.
_VARIABLES = r"""trap 'exit 143' TERM
g=$1; shift
for n; do
  eval "v=\${$n-} f=\${${n}_FILE-}"
  [ -n "$v" ] || [ -z "$f" ] || v=$(exec cat -- "$f") || case $g$n in given*PASSWORD) v=- ;; *) exit 1 ;; esac
  printf '%s\0' "$v"
done"""


def _credentials(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, where: Place
) -> tuple[StandaloneSettings, str]:
    """Return the options with the user to log in as, and the password.

    With ``--container-login`` both come from the container's variables, but ``--secret-file`` takes
    precedence.
    """
    require_certificate(context, where, wanted.address)
    if not wanted.container_login:
        return wanted, read_password(context, cluster, wanted)
    names = login_variables(wanted.db_type)
    # With a password of our own, the script tolerates a password file in the container that it cannot read.
    given = "given" if wanted.secret_file else "-"
    done = capture(context, where, ["sh", "-c", _VARIABLES, "sh", given, *names])
    if done.exit_status:
        raise InvalidInput(f"the login of {where} cannot be read: {done.stderr.strip()}", code="secret.file")
    variables = dict(zip(names, done.stdout.decode(errors="surrogateescape").split("\0"), strict=False))
    user, secret = login_of(wanted.db_type, wanted.db_user, variables)
    if wanted.secret_file:
        secret = read_password(context, cluster, wanted)
    return wanted.model_copy(update={"db_user": user}), secret


def postgresql_server(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, where: Place
) -> Server:
    """Log in to the PostgreSQL server that the options and variables such as PGHOST name."""
    wanted, variables = apply_environment(context, wanted, where)
    wanted, secret = _credentials(context, cluster, wanted, where)
    secret = variables.pop("PGPASSWORD", "") or secret
    login = Login(where, wanted.user, password=secret, address=wanted.address)
    home = variables.pop("PGDATABASE", login.home)
    login = replace(
        login, home=wanted.auth_database or home, variables=tuple(map("=".join, variables.items()))
    )
    return with_system_cas(
        context, where, login.address, lambda address: connect(context, replace(login, address=address))
    )


def mysql_server(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, where: Place
) -> mysql.Server:
    """Log in to the MySQL or MariaDB server. The import is local, so that other databases start faster."""
    from hasteward_sql import mysql

    wanted, variables = apply_environment(context, wanted, where)
    wanted, secret = _credentials(context, cluster, wanted, where)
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


def mongo_client(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, where: Place
) -> Client:
    """Return MongoDB's tools with their login. The import is local, so that other databases start faster."""
    from hasteward_standalone.collect.mongo.client import EXTERNAL, Client, find_tools

    wanted, secret = _credentials(context, cluster, wanted, where)
    by_certificate = wanted.db_cert and wanted.auth_database == EXTERNAL
    if not (secret or by_certificate) and (wanted.db_user or wanted.auth_database):
        raise InvalidInput(
            "a user of MongoDB needs a password", hint=login_hint(where, given=False), code="option.invalid"
        )
    # The default user applies only to a login with a password.
    user = wanted.user if secret else wanted.db_user
    return Client(where, find_tools(context, where), wanted.address, user, secret, wanted.auth_database)
