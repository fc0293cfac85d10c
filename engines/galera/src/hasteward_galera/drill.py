"""The scratch server of ``hasteward verify``: a single MariaDB with the cluster's image, without Galera."""

from __future__ import annotations

from contextlib import AbstractContextManager

from hasteward import (
    ClusterRef,
    DrillOptions,
    EngineContext,
    Manifest,
    ScratchServer,
    in_a_pod,
    on_this_machine,
)
from hasteward_galera.collect.scratch_pod import describe_scratch_pod
from hasteward_sql.mysql import MYSQL


def drill(
    context: EngineContext, cluster: ClusterRef, manifest: Manifest, options: DrillOptions
) -> AbstractContextManager[ScratchServer | None]:
    """Start the scratch server of a restore test: on this machine with ``--programs``, else in a pod."""
    if options.programs:
        return on_this_machine(MYSQL, context, cluster, manifest, options)
    pod = describe_scratch_pod(context, cluster, options)
    return in_a_pod(MYSQL, context, cluster, manifest, options, helper=pod.helper, pods=pod.pods)
