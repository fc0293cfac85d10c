"""Connects to a MariaDB without Galera."""

from __future__ import annotations

from dataclasses import replace
from functools import partial

from hasteward import ClusterRef, EngineContext, InvalidInput, attempt, noted, short
from hasteward_galera.analyse.replication import confirm_primary, named_primary, no_primary
from hasteward_galera.collect import read_cluster
from hasteward_galera.collect.login import require_password
from hasteward_galera.evidence import ClusterFacts, ReplicationFacts
from hasteward_galera.facts.replication import QUERY, parse_replication
from hasteward_galera.resources import pod_of
from hasteward_sql import mysql


def on_primary(
    context: EngineContext, cluster: ClusterRef, facts: ClusterFacts
) -> tuple[EngineContext, mysql.Server]:
    """The primary's server, and a context whose `check_lease` also refuses once it is no longer the primary:
    root can write to a read-only replica, which would then differ from the others.
    """
    name, password = named_primary(cluster, facts), require_password(context, cluster, facts)
    server = mysql.connect(context, pod_of(cluster, name), user="root", password=password)
    if not facts.replication:
        return context, server

    def read(member: str) -> ReplicationFacts:
        return parse_replication(replace(server, place=pod_of(cluster, member)).plain(short(context), QUERY))

    def check() -> None:
        context.check_lease()
        if (now := named_primary(cluster, read_cluster(context, cluster))) != name:
            raise no_primary(cluster, f"{now} has replaced {name} as the primary")

    # the primary is read last, so that no other server is ahead only because it was read later
    members = [*(one for one in _members(cluster, facts) if one != name), name]
    servers = {one: attempt(f"the position of {one}", partial(read, one)) for one in members}
    return replace(noted(context, confirm_primary(cluster, name, servers)), check_lease=check), server


def on_member(context: EngineContext, cluster: ClusterRef, facts: ClusterFacts, ordinal: int) -> mysql.Server:
    """The server of the member that the user has named, whatever its role is."""
    name, members = f"{cluster.name}-{ordinal}", _members(cluster, facts)
    if name not in members:
        raise InvalidInput(f"there is no member {ordinal}, only {', '.join(members)}", code="member.unknown")
    password = require_password(context, cluster, facts)
    return mysql.connect(context, pod_of(cluster, name), user="root", password=password)


def other_members(cluster: ClusterRef, facts: ClusterFacts, server: mysql.Server) -> list[mysql.Server]:
    """The servers that follow `server`, with its login. They have not been asked yet."""
    pods = (pod_of(cluster, name) for name in _members(cluster, facts))
    return [replace(server, place=pod) for pod in pods if pod != server.place]


def _members(cluster: ClusterRef, facts: ClusterFacts) -> list[str]:
    return [f"{cluster.name}-{number}" for number in range(facts.replicas)]
