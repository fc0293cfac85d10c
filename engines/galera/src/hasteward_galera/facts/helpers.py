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
    """Return the path of a member's data directory in a helper pod."""
    return f"{MOUNT}/{SHARED_FOLDER}" if facts.shared_volume else MOUNT


def config_folder(facts: ClusterFacts) -> str:
    """Return the path of a member's configuration directory in a helper pod that mounts all its volumes."""
    return f"{MOUNT}/{SHARED_CONFIG}" if facts.shared_volume else CONFIG_MOUNT


def writable_mounts(facts: ClusterFacts, member: str) -> tuple[Mount, ...]:
    """Return writable mounts of a member's data PVC and, if it is separate, its configuration PVC."""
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
    """Describe a helper pod that mounts a member's volumes, on the member's node and as its server's user.

    Settings are copied from the member's pod, or else from the StatefulSet's template. If the pod of a
    recovery Job has the volume, the helper goes to that pod's node. `more` are further fields of `Helper`.
    """
    pod = member.pod.value if isinstance(member.pod, Known) else facts.template
    volume_user = member.job.pod if member.job is not None else pod
    return Helper(
        name=name,
        image=facts.image,
        mounts=mounts,
        node=volume_user.node if volume_user is not None else "",
        user=pod.user if pod is not None else USER,
        group=pod.group if pod is not None else USER,
        account=pod.account if pod is not None else "",
        pull_secrets=pod.pull_secrets if pod is not None else (),
        tolerations=pod.tolerations if pod is not None else (),
        cluster=cluster,
        provisions=pod.provisions if pod is not None else Provisions(),
        **more,
    )


def reader_pod(cluster: ClusterRef, facts: ClusterFacts, member: MemberEvidence, run: str) -> Helper:
    """Describe the helper pod that reads a member's files, with a scratch volume to recover its position."""
    mounts = (Mount(claim_of(member.name), MOUNT),)
    name = f"hasteward-{member.name}-{run}"
    return helper_on(cluster, facts, member, mounts, name=name, scratch=(RECOVERY_SCRATCH,))


def writer_pod(
    cluster: ClusterRef, facts: ClusterFacts, member: MemberEvidence, run: str, **more: Any
) -> Helper:
    """Describe the helper pod that changes a member's files. `more` are further fields of `Helper`."""
    name = f"hasteward-heal-{member.name}-{run}"
    return helper_on(cluster, facts, member, writable_mounts(facts, member.name), name=name, **more)


def as_argument(cluster: ClusterRef, helper: Helper, run: str) -> str:
    """Return the helper pod's manifest as JSON, for the `MANIFEST` argument of a repair step.

    A manifest in that argument is tried out before the repair makes its first change.
    """
    return json.dumps(manifest(cluster.namespace, helper, run))
