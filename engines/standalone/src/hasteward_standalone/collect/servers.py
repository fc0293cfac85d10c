"""Logs in to the server that the options name, with the client programs of a place."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward import ClusterRef, EngineContext, InvalidInput, Place, capture
from hasteward_sql.login import login_hint
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.collect.server import Server, connect
from hasteward_standalone.collect import password
from hasteward_standalone.collect.variables import inherit
from hasteward_standalone.facts import Choice
from hasteward_standalone.facts.containers import LOGINS, RANDOM, login_of

if TYPE_CHECKING:
    from hasteward_sql import mysql
    from hasteward_standalone.collect.mongo.client import Client

#: Prints each variable that is named, or the content of its NAME_FILE, as the official images read them.
_VARIABLES = r"""trap 'exit 143' TERM
for n; do
  eval "v=\${$n-} f=\${${n}_FILE-}"
  [ -n "$v" ] || [ -z "$f" ] || v=$(exec cat -- "$f") || exit
  printf '%s\0' "$v"
done"""


def _login(context: EngineContext, cluster: ClusterRef, wanted: Choice, where: Place) -> tuple[Choice, str]:
    """`wanted` with its user, and the password."""
    if not wanted.container_login:
        return wanted, password(context, cluster, wanted)
    names = [*filter(None, (name for pair in LOGINS[wanted.db_type] for name in pair)), *RANDOM]
    done = capture(context, where, ["sh", "-c", _VARIABLES, "sh", *names])
    if done.exit_status:
        raise InvalidInput(f"the login of {where} cannot be read: {done.stderr.strip()}", code="secret.file")
    variables = dict(zip(names, done.stdout.decode(errors="surrogateescape").split("\0"), strict=False))
    user, secret = login_of(wanted.db_type, wanted.db_user, variables)
    return wanted.model_copy(update={"db_user": user}), secret


def postgresql_server(context: EngineContext, cluster: ClusterRef, wanted: Choice, where: Place) -> Server:
    """The PostgreSQL server."""
    wanted, variables = inherit(context, wanted, where)
    wanted, secret = _login(context, cluster, wanted, where)
    secret = variables.pop("PGPASSWORD", "") or secret
    login = Login(where, wanted.user, password=secret, address=wanted.address)
    home = variables.pop("PGDATABASE", login.home)
    return connect(context, replace(login, home=home, variables=tuple(map("=".join, variables.items()))))


def mysql_server(context: EngineContext, cluster: ClusterRef, wanted: Choice, where: Place) -> mysql.Server:
    """The MySQL or MariaDB server. Its modules are imported late, like MongoDB's."""
    from hasteward_sql import mysql

    wanted, variables = inherit(context, wanted, where)
    wanted, secret = _login(context, cluster, wanted, where)
    secret = variables.get("MYSQL_PWD") or secret
    return mysql.connect(context, where, user=wanted.user, password=secret, address=wanted.address)


def mongo_client(context: EngineContext, cluster: ClusterRef, wanted: Choice, where: Place) -> Client:
    """MongoDB's tools. Their modules are imported late, so that other databases do not wait for them."""
    from hasteward_standalone.collect.mongo.client import Client, find_tools

    wanted, secret = _login(context, cluster, wanted, where)
    if not secret and (wanted.db_user or wanted.auth_database):
        raise InvalidInput(
            "a user of MongoDB needs a password", hint=login_hint(where, given=False), code="option.invalid"
        )
    user = wanted.user if secret else ""
    return Client(where, find_tools(context, where), wanted.address, user, secret, wanted.auth_database)
