"""Saves the files of a member whose server does not run, without changing anything.

Its own container is used if it runs, else a helper pod that mounts the volumes read-only. If a server starts
on them meanwhile, nothing is saved.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace

from hasteward import (
    Captures,
    ClusterRef,
    EngineContext,
    Helper,
    InvalidInput,
    Json,
    Mount,
    Plan,
    Step,
    helper_pod,
)
from hasteward_cnpg.capture.pgdata import save_pgdata
from hasteward_cnpg.collect.clusters import data_claims, member_pods
from hasteward_cnpg.collect.files import DataLocation
from hasteward_cnpg.collect.triage import cluster_body
from hasteward_cnpg.evidence.cluster import ContainerState
from hasteward_cnpg.facts.names import claim_of_tablespace
from hasteward_cnpg.facts.objects import helper_facts, mapping, parse_pod, parse_volumes
from hasteward_cnpg.resources import (
    DATA_DIRECTORY,
    TABLESPACE_MOUNT,
    pod_of,
)

#: a capture may take hours; an abandoned helper ends as soon as nothing reads from it
_DEADLINE_SECONDS = 24 * 3600
_IDLE_SECONDS = 120


def capture_member(context: EngineContext, cluster: ClusterRef, captures: Captures, instance: int) -> None:
    """Save the files of the member with this number. Raises InvalidInput if it has no volume."""
    member = f"{cluster.name}-{instance}"
    volumes = parse_volumes(data_claims(context, cluster))
    if member not in volumes.claims:
        raise InvalidInput(
            f"{cluster.namespace}/{cluster.name} has no volume of a member {member}",
            hint=f"give the number of an existing member: {', '.join(sorted(volumes.claims)) or 'none'}",
            code="member.unknown",
        )
    steps = (
        Step(f"read the data directory of {member}, whose server does not run, without changing it"),
        Step("save it as a snapshot of type diverged, unless a server used it meanwhile"),
    )
    if not context.approve(Plan(f"capture the files of {cluster.namespace}/{member}", steps)):
        return
    with _file_access(context, cluster, member) as place:
        save_pgdata(context, cluster, captures, member=member, ordinal=instance, place=place)


@contextlib.contextmanager
def _file_access(context: EngineContext, cluster: ClusterRef, member: str) -> Iterator[DataLocation]:
    """Yield where the member's files can be read: its own container if that runs, else a new helper pod."""
    body = cluster_body(context, cluster)
    pods = member_pods(context, cluster)
    if member in pods and parse_pod(pods[member]).container is ContainerState.RUNNING:
        yield DataLocation(pod_of(cluster, member), "")
        return
    with helper_pod(context, cluster.namespace, _capture_helper(context, cluster, member, body, pods)) as pod:
        yield DataLocation(pod, DATA_DIRECTORY)


def _capture_helper(
    context: EngineContext, cluster: ClusterRef, member: str, body: Json, pods: dict[str, Json]
) -> Helper:
    """Describe a helper pod that mounts all of the member's volumes, including tablespaces, for a capture."""
    facts = helper_facts(body, pods.get(member), pods)
    helper = facts.on_volumes(cluster, member, f"hasteward-capture-{member}-{context.run.id}")
    tablespaces = [
        str(mapping(row).get("name")) for row in mapping(body.get("spec")).get("tablespaces") or ()
    ]
    tablespace_mounts = [
        Mount(claim_of_tablespace(member, name), f"{TABLESPACE_MOUNT}/{name}") for name in tablespaces
    ]
    return replace(
        helper, mounts=(*helper.mounts, *tablespace_mounts), seconds=_DEADLINE_SECONDS, idle=_IDLE_SECONDS
    )
