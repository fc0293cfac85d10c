"""Logs in to the server that the options name, with the client programs of a place."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward import ClusterRef, EngineContext, InvalidInput, Place
from hasteward_sql import mysql
from hasteward_sql.login import login_hint
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.collect.server import Server, connect
from hasteward_standalone.collect import password
from hasteward_standalone.collect.variables import inherit
from hasteward_standalone.facts import Choice

if TYPE_CHECKING:
    from hasteward_standalone.collect.mongo.client import Client


def postgresql_server(context: EngineContext, cluster: ClusterRef, wanted: Choice, where: Place) -> Server:
    """The PostgreSQL server."""
    wanted, variables = inherit(context, wanted, where)
    secret = variables.pop("PGPASSWORD", "") or password(context, cluster, wanted)
    login = Login(where, wanted.user, password=secret, address=wanted.address)
    home = variables.pop("PGDATABASE", login.home)
    return connect(context, replace(login, home=home, variables=tuple(map("=".join, variables.items()))))


def mysql_server(context: EngineContext, cluster: ClusterRef, wanted: Choice, where: Place) -> mysql.Server:
    """The MySQL or MariaDB server."""
    wanted, variables = inherit(context, wanted, where)
    secret = variables.get("MYSQL_PWD") or password(context, cluster, wanted)
    return mysql.connect(context, where, user=wanted.user, password=secret, address=wanted.address)


def mongo_client(context: EngineContext, cluster: ClusterRef, wanted: Choice, where: Place) -> Client:
    """MongoDB's tools. Their modules are imported late, so that other databases do not wait for them."""
    from hasteward_standalone.collect.mongo.client import Client, find_tools

    secret = password(context, cluster, wanted)
    if not secret and (wanted.db_user or wanted.auth_database):
        raise InvalidInput(
            "a user of MongoDB needs a password", hint=login_hint(where, given=False), code="option.invalid"
        )
    user = wanted.user if secret else ""
    return Client(where, find_tools(context, where), wanted.address, user, secret, wanted.auth_database)
