"""Reads the cluster's settings from a running member, because a capture holds no configuration."""

from __future__ import annotations

from functools import partial
from typing import cast

from hasteward import ClusterRef, EngineContext, Known, Warned, attempt, short, why_not
from hasteward_galera.collect.clusters import member_pods
from hasteward_galera.collect.login import require_password
from hasteward_galera.collect.triage import read_cluster
from hasteward_galera.facts.objects import name_of
from hasteward_galera.resources import pod_of
from hasteward_sql import mysql
from hasteward_sql.mysql import Catalog, read_setup


def read_settings(context: EngineContext, cluster: ClusterRef) -> Catalog:
    """Read the server settings from the first member that answers, in the format of a dump's catalog.

    If no member answers, warn and return no settings.
    """
    cause = "it has no pod"
    for pod in member_pods(context, cluster):
        member = name_of(pod)
        settings = attempt(member, partial(_read_member_settings, short(context), cluster, member))
        if isinstance(settings, Known):
            return settings.value
        cause = why_not(settings)
    text = f"the scratch server has default settings, because those of {cluster} could not be read: {cause}"
    context.reporter.emit(Warned("extract.settings", text))
    return cast("Catalog", {})


def _read_member_settings(context: EngineContext, cluster: ClusterRef, member: str) -> Catalog:
    password = require_password(context, cluster, read_cluster(context, cluster))
    server = mysql.connect(context, pod_of(cluster, member), user="root", password=password)
    return cast("Catalog", {"setup": read_setup(context, server), "time_zone": server.zone})
