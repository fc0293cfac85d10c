"""Logs in to the PostgreSQL server that the options name."""

from __future__ import annotations

from dataclasses import replace

from hasteward import ClusterRef, EngineContext, Place
from hasteward_sql import Address
from hasteward_sql.postgresql import ClientPrograms, Login, Server, choose_programs, connect
from hasteward_standalone.collect.connection.credentials import read_credentials
from hasteward_standalone.collect.connection.tls import with_system_cas
from hasteward_standalone.collect.connection.variables import apply_environment
from hasteward_standalone.facts.settings import StandaloneSettings


def postgresql_server(
    context: EngineContext, cluster: ClusterRef, wanted: StandaloneSettings, where: Place
) -> Server:
    """Log in to the PostgreSQL server that the options and variables such as PGHOST name."""
    wanted, variables = apply_environment(context, wanted, where)
    wanted, secret = read_credentials(context, cluster, wanted, where)
    secret = variables.pop("PGPASSWORD", "") or secret
    login = Login(where, wanted.user, password=secret, address=wanted.address)
    home = variables.pop("PGDATABASE", login.home)
    login = replace(
        login, home=wanted.auth_database or home, variables=tuple(map("=".join, variables.items()))
    )
    programs = _client_programs(context, login)

    def connect_to(address: Address) -> Server:
        return connect(context, replace(login, address=address), programs)

    return with_system_cas(context, where, login.address, connect_to)


def _client_programs(context: EngineContext, login: Login) -> ClientPrograms:
    """Choose the client programs once for each run, which may log in several times."""
    key = ("client programs", login.place, login.address.host)
    programs = context.memo.get(key)
    if not isinstance(programs, ClientPrograms):
        programs = choose_programs(context, login)
        context.memo[key] = programs
    return programs
