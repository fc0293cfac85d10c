"""Take the cluster's Lease when the plan is approved. Until then a run only reads.

Without Kubernetes, a lock on this machine takes its place. It cannot see runs that reach the target in
another way, so engines add a lock at the target (`EngineInfo.locks`).
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from dataclasses import replace

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import Refused
from hasteward.domain.plan import Plan
from hasteward.kit.lease import Lease, held
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext


class _LeaseOnApproval:
    def __init__(self, context: EngineContext, cluster: ClusterRef, stack: contextlib.ExitStack) -> None:
        self._context = context
        self._cluster = cluster
        self._stack = stack
        self._lease: Lease | None = None
        self._locked = False

    def approve(self, plan: Plan) -> bool:
        if not self._context.approve(plan):
            return False
        if self._locked or self._lease is not None:
            return True
        if self._context.via is not None:
            self._stack.enter_context(self._context.host.lock(self._context.via))
            self._locked = True
            return True
        self._lease = self._stack.enter_context(held(self._context, self._cluster))
        return True

    def check(self) -> None:
        if self._locked:
            return  # unlike a Lease, the lock cannot expire
        if self._lease is None:
            raise Refused(
                "the plan was not approved, so no Lease is held and nothing may be changed",
                hint="run it again, without --dry-run",
                code="lease.none",
            )
        self._lease.check()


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
    context: EngineContext,
    cluster: ClusterRef,
    stack: contextlib.ExitStack,
    *,
    also: Callable[[], None] = lambda: None,
) -> EngineContext:
    """`context` with an `approve` that also takes the cluster's Lease; `stack` releases it. `also` is called
    after each check of the Lease, which is right before each destructive act.
    """
    gate = _LeaseOnApproval(context, cluster, stack)

    def check() -> None:
        gate.check()
        also()

    return replace(context, approve=gate.approve, check_lease=check)
