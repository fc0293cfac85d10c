"""The pod of a scratch server, for a restore test or a recovery."""

from __future__ import annotations

from hasteward import ClusterRef, DrillOptions, EngineContext, ScratchPod, helper_like
from hasteward_galera.collect.clusters import member_pods
from hasteward_galera.resources import CONTAINER
from hasteward_sql.mysql import MYSQL


def describe_scratch_pod(context: EngineContext, cluster: ClusterRef, options: DrillOptions) -> ScratchPod:
    """Describe a pod like the members' pods."""
    pods = member_pods(context, cluster)
    member_pod = pods[0] if pods else None
    helper = helper_like(member_pod, CONTAINER, options)
    return ScratchPod(context, cluster, options, helper, pods=pods, port=MYSQL.port)
