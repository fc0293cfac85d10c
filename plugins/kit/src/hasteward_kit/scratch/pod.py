"""An isolated pod for a scratch server, with its data on a temporary volume.

A NetworkPolicy blocks all traffic of scratch pods in the namespace; it is created once and stays. It owns the
pods, so they end with it. Not every network plugin enforces policies, so the pod itself tests this before it
is used: neither the source cluster nor the API server may be reachable.
"""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Sequence
from dataclasses import replace

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.disk_space import shortage_error
from hasteward.domain.errors import HastewardError, Refused, SettingMissing
from hasteward.pipelines.common.waiting import Wait
from hasteward.ports.context import EngineContext
from hasteward.ports.kubernetes import NETWORK_POLICIES, PODS, ApiConflict, ApiNotFound, Json, PodRef
from hasteward_kit.processes.questions import capture
from hasteward_kit.scratch.folder import ScratchLocation
from hasteward_kit.scratch.port import DrillOptions
from hasteward_kubernetes.helper_pods import (
    OUT_OF_SPACE,
    Helper,
    Scratch,
    abandoned_helpers,
    end_helper,
    helper_pod,
)

_FOLDER = "/scratch"
_POLICY = "hasteward-scratch"
_LABEL = {"hasteward.prplanit.com/scratch": "drill"}
#: deadline of the pod; large databases take hours
_POD_SECONDS = 24 * 3600
#: the pod ends after this time without a stream, because its run has died
_IDLE_SECONDS = 600
#: seconds to wait until the policy is enforced
_POLICY_SECONDS = 10
#: seconds that the kubelet may need to report the end of a container
_STATUS_SECONDS = 2
#: Prints which of "$@" (each HOST:PORT) can be reached. First it tests itself on a closed local port: exit
#: status 3 means that the image cannot test connections.
_REACH = """
try() {
  if command -v bash; then timeout 3 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2"; else nc -w 3 "$1" "$2"; fi
} </dev/null
try 127.0.0.1 1 2>&1 | grep -qi refused || exit 3
for a in "$KUBERNETES_SERVICE_HOST:$KUBERNETES_SERVICE_PORT" "$@"; do
  { try "${a%:*}" "${a##*:}" >/dev/null 2>&1 && echo "$a"; } &
done
wait
"""


#: the namespace that deploy/verify and the chart create
USUAL_NAMESPACE = "hasteward-drills"


def scratch_namespace(options: DrillOptions) -> str:
    """Return the namespace for the pod. Raises InvalidInput if none was given."""
    if not options.namespace:
        raise SettingMissing(
            "the scratch server needs a namespace for its pod, preferably a separate one",
            hint=f"add --scratch-namespace {USUAL_NAMESPACE}   # deploy/verify creates that namespace",
            code="setting.missing",
        ).named("scratch_namespace")
    return options.namespace


@contextlib.contextmanager
def scratch_pod(
    context: EngineContext, options: DrillOptions, helper: Helper, room: int, sources: Sequence[str]
) -> Iterator[ScratchLocation]:
    """Run a network-isolated helper pod with a scratch volume of `room` bytes, for the duration of the block.

    `sources` are the addresses of the source cluster's members, as HOST:PORT. Raises Refused if the pod can
    reach any of them, or the API server. Scratch pods that dead runs have left are deleted first.
    The pod ends before its volume is full, and Untried then replaces the error of the block.
    """
    namespace = scratch_namespace(options)
    cluster = helper.cluster
    if cluster is not None:
        cluster = ClusterRef(cluster.engine, namespace, cluster.name)
        for name in abandoned_helpers(context, cluster):
            end_helper(context, namespace, name)
    uid = _ensure_policy(context, namespace)["metadata"]["uid"]
    helper = replace(
        helper,
        # the network plugin of EKS applies policies only to pods that have an owner
        owner={"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "name": _POLICY, "uid": uid},
        cluster=cluster,
        scratch=(Scratch(_FOLDER, room, claim=True, storage_class=options.storage_class),),
        labels={**helper.labels, **_LABEL},
        seconds=_POD_SECONDS,
        idle=_IDLE_SECONDS,
        # Clients must not find configuration of another server in HOME, and nothing else is writable.
        environment={**helper.environment, "HOME": _FOLDER, "TMPDIR": _FOLDER},
        purpose=f"starting a scratch server in {namespace}",
    )
    with helper_pod(context, namespace, helper) as pod:
        _require_isolated(context, pod, sources)
        try:
            yield ScratchLocation(pod, _FOLDER)
        except HastewardError as error:
            if _has_run_out_of_space(context, pod):
                hint = "--scratch-storage-class CLASS   # with more space; or --programs DIR for this machine"
                raise shortage_error(str(pod), hint) from error
            raise


def _has_run_out_of_space(context: EngineContext, pod: PodRef) -> bool:
    """Return whether the pod has ended itself because its volume was nearly full."""
    context.clock.sleep(_STATUS_SECONDS)
    with contextlib.suppress(HastewardError):  # the error of the work is then all that is known
        status = context.kubernetes.get(PODS, pod.namespace, pod.name).get("status") or {}
        for container in status.get("containerStatuses") or ():
            ended = (container.get("state") or {}).get("terminated") or {}
            return ended.get("exitCode") == OUT_OF_SPACE
    return False


def _ensure_policy(context: EngineContext, namespace: str) -> Json:
    """Return the NetworkPolicy that blocks all traffic of scratch pods, creating it if it does not exist."""
    body = {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": {"name": _POLICY, "namespace": namespace},
        "spec": {"podSelector": {"matchLabels": _LABEL}, "policyTypes": ["Ingress", "Egress"]},
    }
    with contextlib.suppress(ApiNotFound):
        return context.kubernetes.get(NETWORK_POLICIES, namespace, _POLICY)
    with contextlib.suppress(ApiConflict):  # another run has just created it
        return context.kubernetes.create(NETWORK_POLICIES, namespace, body)
    return context.kubernetes.get(NETWORK_POLICIES, namespace, _POLICY)


def _require_isolated(context: EngineContext, pod: PodRef, sources: Sequence[str]) -> None:
    """Raise Refused unless the pod is proven unable to reach the `sources` and the API server.

    Code in a restored snapshot must not reach the live database. The test is repeated for a few seconds,
    because a NetworkPolicy takes a moment to be enforced.
    """
    wait = Wait(context, "scratch", f"NetworkPolicy {_POLICY} to isolate {pod}")
    for _ in range(_POLICY_SECONDS):
        answer = capture(context, pod, ["env", "LC_ALL=C", "sh", "-c", _REACH, "sh", *sources])
        reached = answer.stdout.decode("utf-8", "replace").split()
        if answer.exit_status == 0 and not reached:
            return
        if answer.exit_status != 0:
            raise Refused(
                f"cannot test whether {pod} can reach the source: its image has neither bash nor nc",
                hint="--scratch-image IMAGE   # one that has bash or nc",
                code="scratch.network_unread",
            )
        wait.sleep(1)
    raise Refused(
        f"{pod} can reach {', '.join(reached)}, so code in the snapshot could too: the network does not"
        f" enforce the NetworkPolicy {_POLICY}",
        hint="use a cluster whose network enforces policies, or --programs DIR on a separate machine",
        code="scratch.network",
    )
