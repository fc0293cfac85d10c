"""Finds the members' pods, and a container in which a member's files can be read."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Any

from hasteward import (
    PODS,
    ClusterRef,
    DrillOptions,
    EngineContext,
    Mount,
    PodRef,
    RunFailed,
    helper_like,
    helper_pod,
)
from hasteward_vault.evidence import SetFacts
from hasteward_vault.facts.objects import name_of
from hasteward_vault.resources import pod_of

#: a capture may take this long; the helper pod of a dead run ends as soon as it is idle
_HELPER_SECONDS = 6 * 3600
_HELPER_IDLE_SECONDS = 60


def list_pods(
    context: EngineContext, cluster: ClusterRef, stateful_set: SetFacts
) -> dict[str, Mapping[str, Any]]:
    """Return the pods of the StatefulSet by name: they match its selector and are named like its members."""
    labels = ",".join(f"{key}={value}" for key, value in stateful_set.selector.items())
    pods = {name_of(pod): pod for pod in context.kubernetes.list(PODS, cluster.namespace, labels=labels)}
    prefix = f"{stateful_set.name}-"
    return {name: pod for name, pod in pods.items() if name.startswith(prefix) and _has_ordinal(name)}


def _has_ordinal(name: str) -> bool:
    return name.rpartition("-")[2].isdigit()


@contextlib.contextmanager
def at_files(
    context: EngineContext, cluster: ClusterRef, stateful_set: SetFacts, member: str, *, in_helper: bool
) -> Iterator[PodRef]:
    """Yield a container that has the member's data folder: its own, or that of a helper pod.

    The helper pod mounts the volume read-only, on the member's node. Raises RunFailed if it cannot start.
    """
    if not in_helper:
        yield pod_of(cluster, member, stateful_set.container)
        return
    pod = list_pods(context, cluster, stateful_set).get(member)
    if pod is None or not stateful_set.claim:
        raise RunFailed(f"{member} has no pod with a PVC that a helper pod could mount", code="vault.files")
    helper = replace(
        helper_like(dict(pod), stateful_set.container, DrillOptions()),
        name=f"hasteward-{member}-{context.run.id}",
        mounts=(Mount(f"{stateful_set.claim}-{member}", stateful_set.data),),
        node=str(pod["spec"].get("nodeName") or ""),
        account=str(pod["spec"].get("serviceAccountName") or ""),
        seconds=_HELPER_SECONDS,
        idle=_HELPER_IDLE_SECONDS,
        cluster=cluster,
    )
    with helper_pod(context, cluster.namespace, helper) as place:
        yield place
