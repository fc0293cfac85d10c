"""Finds the members' pods, and a container in which a member's files can be read."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from hasteward import (
    PODS,
    ClusterRef,
    DrillOptions,
    EngineContext,
    HastewardError,
    Helper,
    Mount,
    PodRef,
    RunFailed,
    Suggestion,
    helper_like,
    helper_pod,
    helper_pods,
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
        raise RunFailed(
            f"{member} has no pod with a PVC that a helper pod could mount",
            hint=Suggestion("triage", cluster.flags),
            code="vault.files",
        )
    with helper_pod(context, cluster.namespace, _helper(context, cluster, stateful_set, pod)) as place:
        yield place


@contextlib.contextmanager
def helpers_started(
    context: EngineContext, cluster: ClusterRef, stateful_set: SetFacts, members: Sequence[str]
) -> Iterator[None]:
    """Start the helper pods of these members side by side, for `at_files` to use within the block.

    A failure shows when `at_files` needs the pod.
    """
    pods: Mapping[str, Mapping[str, Any]] = {}
    if len(members) > 1 and stateful_set.claim:
        with contextlib.suppress(HastewardError):
            pods = list_pods(context, cluster, stateful_set)
    helpers = [_helper(context, cluster, stateful_set, pods[name]) for name in members if name in pods]
    with helper_pods(context, cluster.namespace, helpers):
        yield


def _helper(
    context: EngineContext, cluster: ClusterRef, stateful_set: SetFacts, pod: Mapping[str, Any]
) -> Helper:
    """Describe the helper pod that mounts the volume of a member's `pod`."""
    member = name_of(pod)
    return replace(
        helper_like(dict(pod), stateful_set.container, DrillOptions()),
        name=f"hasteward-{member}-{context.run.id}",
        mounts=(Mount(f"{stateful_set.claim}-{member}", stateful_set.data),),
        node=str(pod["spec"].get("nodeName") or ""),
        account=str(pod["spec"].get("serviceAccountName") or ""),
        seconds=_HELPER_SECONDS,
        idle=_HELPER_IDLE_SECONDS,
        cluster=cluster,
    )
