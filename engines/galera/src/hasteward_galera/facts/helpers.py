"""Describes helper pods on a member's volumes."""

from __future__ import annotations

import json
from typing import Any

from hasteward import ClusterRef, Helper, Known, Mount, Provisions, Scratch, manifest
from hasteward_galera.evidence import ClusterFacts, MemberEvidence
from hasteward_galera.resources import (
    CONFIG_MOUNT,
    MOUNT,
    SCRATCH,
    SHARED_CONFIG,
    SHARED_FOLDER,
    USER,
    claim_of,
    config_claim_of,
)

#: limit in KiB for the copy from which a position is recovered; the node needs that much free space
RECOVERY_KIB = 4 * 1024 * 1024
RECOVERY_SCRATCH = Scratch(SCRATCH, RECOVERY_KIB * 1024)


def data_folder(facts: ClusterFacts) -> str:
    """The data directory in a helper pod."""
    return f"{MOUNT}/{SHARED_FOLDER}" if facts.shared_volume else MOUNT


def config_folder(facts: ClusterFacts) -> str:
    """The configuration directory in a helper pod that mounts `volumes`."""
    return f"{MOUNT}/{SHARED_CONFIG}" if facts.shared_volume else CONFIG_MOUNT


def volumes(facts: ClusterFacts, member: str) -> tuple[Mount, ...]:
    """A member's volumes, to write to."""
    data = Mount(claim_of(member), MOUNT, read_only=False)
    if facts.shared_volume:
        return (data,)
    return (data, Mount(config_claim_of(member, shared=False), CONFIG_MOUNT, read_only=False))


def helper_on(
    cluster: ClusterRef,
    facts: ClusterFacts,
    member: MemberEvidence,
    mounts: tuple[Mount, ...],
    *,
    name: str,
    **more: Any,
) -> Helper:
    """A helper pod on some of a member's volumes: on its node, and as the user of its server."""
    pod = member.pod.value if isinstance(member.pod, Known) else facts.template
    beside = member.job.pod if member.job is not None else pod
    return Helper(
        name=name,
        image=facts.image,
        mounts=mounts,
        node=beside.node if beside is not None else "",
        user=pod.user if pod is not None else USER,
        group=pod.group if pod is not None else USER,
        account=pod.account if pod is not None else "",
        pull_secrets=pod.pull_secrets if pod is not None else (),
        tolerations=pod.tolerations if pod is not None else (),
        cluster=cluster,
        provisions=pod.provisions if pod is not None else Provisions(),
        **more,
    )


def reader(cluster: ClusterRef, facts: ClusterFacts, member: MemberEvidence, run: str) -> Helper:
    """The helper pod that reads the files and the position of a member."""
    mounts, name = (Mount(claim_of(member.name), MOUNT),), f"hasteward-{member.name}-{run}"
    return helper_on(cluster, facts, member, mounts, name=name, scratch=(RECOVERY_SCRATCH,))


def writer(cluster: ClusterRef, facts: ClusterFacts, member: MemberEvidence, run: str, **more: Any) -> Helper:
    """The helper pod that changes the files of a member."""
    name = f"hasteward-heal-{member.name}-{run}"
    return helper_on(cluster, facts, member, volumes(facts, member.name), name=name, **more)


def as_argument(cluster: ClusterRef, helper: Helper, run: str) -> str:
    """The pod as the argument `MANIFEST` of a step, which is tried before the first change."""
    return json.dumps(manifest(cluster.namespace, helper, run))
