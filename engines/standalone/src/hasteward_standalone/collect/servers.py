"""Logs in to the server that the options name, with the client programs of a place."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, Place
from hasteward_sql import mysql
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.collect.server import Server, connect
from hasteward_standalone.collect import password
from hasteward_standalone.collect.variables import inherit
from hasteward_standalone.facts import Choice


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
