"""The scratch server of ``hasteward verify``: a single MariaDB with the cluster's image, without Galera."""

from __future__ import annotations

from contextlib import AbstractContextManager

from hasteward import (
    ClusterRef,
    DrillOptions,
    EngineContext,
    Manifest,
    ScratchServer,
    helper_like,
    in_a_pod,
    on_this_machine,
)
from hasteward_galera.collect.clusters import member_pods
from hasteward_galera.resources import CONTAINER
from hasteward_sql.mysql.scratch import MYSQL


def drill(
    context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
) -> AbstractContextManager[ScratchServer | None]:
    """Start the scratch server of a restore test: on this machine with ``--programs``, else in a pod."""
    if options.programs:
        return on_this_machine(MYSQL, context, cluster, manifest, options)
    pods = member_pods(context, cluster)
    member_pod = pods[0] if pods else None
    helper = helper_like(member_pod, CONTAINER, options)
    return in_a_pod(MYSQL, context, cluster, manifest, options, helper=helper, pods=pods)
