"""Keep a prune from removing the snapshot that a run reads."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack, nullcontext
from dataclasses import replace
from functools import cache
from typing import cast

from hasteward.domain.errors import Refused
from hasteward.domain.plan import Plan
from hasteward.domain.snapshot import Snapshot
from hasteward.ports.context import EngineContext
from hasteward.ports.repository import HoldingRepository, Repository


def holding(repository: Repository, snapshot_id: str) -> AbstractContextManager[Callable[[], bool]]:
    """`HoldingRepository.hold`, for any repository."""
    if not hasattr(repository, "hold"):
        return nullcontext(lambda: False)
    return cast("HoldingRepository", repository).hold(snapshot_id)


def hold(repository: Repository, snapshot: Snapshot, stack: ExitStack) -> Callable[[], None]:
    """Begin to hold it until `stack` is closed. The result waits for that, and raises Refused if the snapshot
    is gone.
    """
    is_held = stack.enter_context(holding(repository, snapshot.id))

    @cache
    def require() -> None:
        if not is_held() and all(listed.id != snapshot.id for listed in repository.snapshots()):
            raise Refused(
                f"snapshot {snapshot.short_id} was removed from the repository after this run had chosen it;"
                " nothing was changed",
                hint="hasteward get backups   # select another one with --snapshot ID",
                code="snapshot.gone",
            )

    return require


def held_on_approval(
    context: EngineContext,
    repository: Repository,
    snapshot: Snapshot,
    stack: ExitStack,
    *,
    agreed: bool = False,
) -> EngineContext:
    """`context` with an `approve` that also holds the snapshot. A question that nobody answers must not stop
    all prunes, so it begins earlier only if the plan is `agreed`.
    """
    begin = cache(lambda: hold(repository, snapshot, stack))
    if agreed:
        begin()

    def approve(plan: Plan) -> bool:
        if approved := context.approve(plan):
            begin()()
        return approved

    return replace(context, approve=approve)
