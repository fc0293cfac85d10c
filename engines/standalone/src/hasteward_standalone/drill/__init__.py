"""The scratch server of ``hasteward verify``, for each kind of database."""

from __future__ import annotations

from contextlib import AbstractContextManager
from typing import Final

from hasteward import (
    PODS,
    ClusterRef,
    DrillOptions,
    EngineContext,
    Manifest,
    PodRef,
    ScratchServer,
    helper_like,
    in_a_pod,
    on_this_machine,
)
from hasteward_sql.mysql.scratch import MYSQL
from hasteward_sql.postgresql.scratch import POSTGRESQL
from hasteward_standalone.collect import place
from hasteward_standalone.drill.files import FILES
from hasteward_standalone.facts import check_superuser, choice
from hasteward_standalone.resources import DbType

_KINDS: Final = {
    DbType.POSTGRES: POSTGRESQL,
    DbType.MYSQL: MYSQL,
    DbType.MARIADB: MYSQL,
    DbType.FILES: FILES,
}


def drill(
    context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
) -> AbstractContextManager[ScratchServer | None]:
    """Start the server on this machine with ``--via`` or ``--programs``, otherwise in a pod."""
    wanted = choice(context.options)
    if wanted.db_type is DbType.MONGO:
        from hasteward_standalone.drill.mongo import MONGO

        kind = MONGO
    else:
        kind = _KINDS[wanted.db_type]
    check_superuser(wanted, as_superuser=options.as_superuser)
    if options.programs or context.via is not None or manifest.tree:
        return on_this_machine(kind, context, cluster, manifest, options)
    where = place(context, cluster, wanted)
    assert isinstance(where, PodRef)  # noqa: S101  a host was handled above; for the type checker
    pods = [
        pod for pod in context.kubernetes.list(PODS, where.namespace) if pod["metadata"]["name"] == where.name
    ]
    helper = helper_like(pods[0], where.container, options)
    hosts = [f"{wanted.db_host}:{wanted.db_port or kind.port}"] if wanted.address.remote else []
    return in_a_pod(kind, context, cluster, manifest, options, helper=helper, pods=pods, hosts=hosts)
