"""Delete the helper pods that dead runs have left."""

from __future__ import annotations

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.events import StepDone
from hasteward.domain.plan import Plan, Reversal, Step
from hasteward.pipelines.common.site import site_of
from hasteward.ports.context import EngineContext


def offer_cleanup(context: EngineContext, cluster: ClusterRef, pods: list[str]) -> bool:
    """Delete the helper pods of dead runs if the user agrees. Return whether none is left."""
    if not pods:
        return True
    title = f"clean up after dead runs on {cluster.namespace}/{cluster.name}"
    if not context.approve(Plan(title, cleanup_steps(pods))):
        return False
    delete_helpers(context, cluster, pods)
    return True


def cleanup_steps(pods: list[str]) -> tuple[Step, ...]:
    """Return the plan steps that delete these helper pods."""
    return tuple(
        Step(f"delete helper pod {name}, which another run left", Reversal.READ_ONLY) for name in pods
    )


def delete_helpers(context: EngineContext, cluster: ClusterRef, pods: list[str]) -> None:
    """Delete the helper pods that other runs have left.

    A triage that runs at the same time may lose its helper pod. It then reports what it could not read.
    """
    for name in pods:
        site_of(context).end_helper(context, cluster, name)
        context.reporter.emit(StepDone("helper", f"deleted helper pod {name}, which another run left"))
