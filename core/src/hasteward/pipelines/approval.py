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
from hasteward.kit.lease import held
from hasteward.plugins import Engine
from hasteward.ports.context import Approve, EngineContext


@contextmanager
def guarded(
    context: EngineContext,
    *,
    confirm: Approve | None = None,
    hold: AbstractContextManager[Callable[[], None]] | None = None,
    lock: ClusterRef | None = None,
) -> Iterator[EngineContext]:
    """The context for a hook. What its `approve` has taken is released at the end of the block.

    `confirm` is by default ``context.approve``, and `hold` a `snapshot_hold`.
    """
    with ExitStack() as stack:
        take_hold = stack.enter_context(hold) if hold else None
        check_lock = _no_lock

        def approve(plan: Plan) -> bool:
            nonlocal check_lock
            if not (confirm or context.approve)(plan):
                return False
            if take_hold:
                take_hold()
            if lock and check_lock is _no_lock:
                check_lock = _lock(context, lock, stack)
            return True

        def check_lease() -> None:
            if lock:
                check_lock()
            context.check_lease()

        yield replace(context, approve=approve, check_lease=check_lease)


def _lock(context: EngineContext, cluster: ClusterRef, stack: ExitStack) -> Callable[[], None]:
    """Take the cluster's Lease, and return its check.

    Without Kubernetes, a lock on this machine takes its place. It cannot see runs that reach the target in
    another way, so engines add a lock at the target (`EngineInfo.locks`).
    """
    if context.via is None:
        return stack.enter_context(held(context, cluster)).check
    stack.enter_context(context.host.lock(context.via))
    return lambda: None  # unlike a Lease, the lock cannot expire


def _no_lock() -> None:
    raise Refused(
        "the plan was not approved, so no Lease is held and nothing may be changed",
        hint="run it again, without --dry-run",
        code="lease.none",
    )


def sharing_host(
    engine: Engine, context: EngineContext, cluster: ClusterRef, *, reading: bool = False
) -> EngineContext:
    """`context` for a run that leaves other targets on its host free, if it is only `reading` or the engine
    locks its target.
    """
    if context.via is None or not (reading or engine.info.locks):
        return context
    layout = engine.layout(context.options)
    target = " ".join((str(cluster), layout.file, *layout.selection))
    return replace(context, via=replace(context.via, reader=target))


def leased_on_approval(
    context: EngineContext, cluster: ClusterRef, stack: ExitStack, *, also: Callable[[], None] = lambda: None
) -> EngineContext:
    """The released form of `guarded`."""
    return stack.enter_context(guarded(replace(context, check_lease=also), lock=cluster))
