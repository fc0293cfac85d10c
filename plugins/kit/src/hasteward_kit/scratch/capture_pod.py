"""A pod with the captured files of a member, in which the hook `extract` starts its scratch server."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Unproven
from hasteward.domain.events import PhaseStarted
from hasteward.domain.snapshots.manifest import Section
from hasteward.ports.context import EngineContext, RestoreSource
from hasteward.ports.kubernetes import PODS, ApiNotFound, PodRef
from hasteward.streams.proof import Algorithm
from hasteward_kit.processes.streaming import upload
from hasteward_kubernetes.helper_pods import Helper, helper_pod

_LABEL = "hasteward.prplanit.com/scratch"
#: an abandoned pod ends after this time; large databases take hours
_POD_SECONDS = 24 * 3600
#: once its run has died, the pod ends after being idle for this time
_IDLE_SECONDS = 600
#: $1 data directory; reads the tar from standard input
UNPACK = 'mkdir -m 700 "$1" && tar -x -p -f - -C "$1" && cat >/dev/null'


@contextlib.contextmanager
def capture_pod(
    context: EngineContext,
    cluster: ClusterRef,
    source: RestoreSource,
    *,
    helper: Helper,
    section: str,
    folder: str,
) -> Iterator[PodRef]:
    """Run a helper pod that holds a member's captured files, for the duration of the block.

    The tar archive in the capture's `section` is unpacked into the new directory `folder`. Raises Unproven if
    the section is missing, or if the pod receives different bytes than were captured.

    The pod of a killed run ends by itself, and the next run after that deletes it.
    """
    files = source.manifest.section(section)
    if files is None:
        raise Unproven(
            f"capture {source.snapshot_id[:8]} has no section {section}",
            hint="`hasteward export --raw` writes the files as they were saved",
            code="extract.manifest",
        )
    _delete_ended_pods(context, cluster)
    helper = replace(
        helper,
        seconds=_POD_SECONDS,
        idle=_IDLE_SECONDS,
        purpose=f"starting a scratch server for the files of {source.manifest.member}",
        labels={**helper.labels, _LABEL: cluster.name},
        cluster=cluster,
    )
    with helper_pod(context, cluster.namespace, helper) as pod:
        _unpack(context, pod, source, files, folder)
        yield pod


def _delete_ended_pods(context: EngineContext, cluster: ClusterRef) -> None:
    """Delete scratch pods of earlier runs that have ended. A running pod may still be in use."""
    selector = f"{_LABEL}={cluster.name},app.kubernetes.io/managed-by=hasteward"
    for pod in context.kubernetes.list(PODS, cluster.namespace, labels=selector):
        status = pod.get("status") or {}
        if status.get("phase") in {"Failed", "Succeeded"}:
            with contextlib.suppress(ApiNotFound):
                context.kubernetes.delete(PODS, cluster.namespace, pod["metadata"]["name"])


def _unpack(context: EngineContext, pod: PodRef, source: RestoreSource, files: Section, folder: str) -> None:
    """Unpack the captured tar archive `files` into `folder` in the pod. Raise Unproven if its digest
    differs.
    """

    def pieces() -> Iterator[memoryview]:
        for _, chunks in source.read([files.key]):
            yield from chunks

    member = source.manifest.member
    context.reporter.emit(PhaseStarted("extract", f"unpacking the files of {member} in {pod.name}"))
    argv = ["sh", "-c", UNPACK, "sh", folder]
    algorithm = Algorithm(files.algorithm)
    proof = upload(context, pod, argv, pieces(), what="unpacking the files", algorithm=algorithm)
    if proof.digest != files.digest:
        raise Unproven(f"the files unpacked in {pod.name} differ from the capture", code="extract.digest")
