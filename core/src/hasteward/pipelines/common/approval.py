"""What happens between a plan and its first change: confirm, hold the snapshot, lock the cluster.

An engine plans and acts within one hook, and calls ``context.approve`` in between. Until then a run only
reads.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import replace

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.plan import Plan
from hasteward.pipelines.common.site import site_of
from hasteward.plugins import Engine
from hasteward.ports.context import Approve, EngineContext


@contextmanager
def guarded(
    context: EngineContext,
    *,
    confirm: Approve | None = None,
    hold: AbstractContextManager[Callable[[], object]] | None = None,
    lock: ClusterRef | None = None,
) -> Iterator[EngineContext]:
    """Yield a context for a hook, whose `approve` confirms the plan, holds the snapshot and takes the lock.

    `confirm` replaces ``context.approve``, `hold` is a `snapshot_hold`, and `lock` is the cluster to lock.
    The hold and the lock are released at the end of the block. With a `lock`, the context's `check_lease`
    raises Refused until a plan was approved.
    """
    with ExitStack() as stack:
        take_hold = stack.enter_context(hold) if hold else None
        confirm_plan = confirm or context.approve
        check_lock: Callable[[], None] = _refuse_without_lock

        def approve(plan: Plan) -> bool:
            """Have the plan confirmed, then protect the snapshot from a prune, and lock the cluster once."""
            nonlocal check_lock
            if not confirm_plan(plan):
                return False
            if take_hold:
                take_hold()
            if lock and check_lock is _refuse_without_lock:
                check_lock = stack.enter_context(site_of(context).lock(context, lock))
            return True

        def check_lease() -> None:
            if lock:
                check_lock()
            context.check_lease()

        yield replace(context, approve=approve, check_lease=check_lease)


def _refuse_without_lock() -> None:
    """Raise Refused. This stands in for the check of the Lease until a plan was approved."""
    raise Refused(
        "the plan was not approved, so the cluster is not locked and nothing may be changed",
        hint="run it again, without --dry-run",
        code="lease.none",
    )


def with_shared_host(
    engine: Engine, context: EngineContext, cluster: ClusterRef, *, reading: bool = False
) -> EngineContext:
    """Return a context that locks only this target, so that other targets on the same host stay free.

    That is safe if the run is only `reading`, or if the engine locks the target itself. Otherwise, and on
    Kubernetes, `context` is returned unchanged.
    """
    if context.via is None or not (reading or engine.info.locks):
        return context
    layout = engine.layout(context.options)
    target = " ".join((str(cluster), layout.file, *layout.selection))
    # with a `reader`, `Host.lock` shares the host with runs for other targets
    return replace(context, via=replace(context.via, reader=target))


def already_approved(plan: Plan) -> bool:
    """Approve the plan of a dump without asking: the user has confirmed it as a step of a larger plan."""
    del plan
    return True
