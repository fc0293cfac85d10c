"""List and discard what restores have left in a cluster."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Literal

from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import InvalidInput
from hasteward.pipelines.common.approval import guarded, with_shared_host
from hasteward.plugins import Engine
from hasteward.ports.context import EngineContext
from hasteward_kit.domain.kept_data import KeptData, KeptKind, Unwanted, discard_plan, still_in_use


@dataclass(frozen=True, slots=True)
class DiscardResult:
    """The data that was `removed`, or would be in a dry run. `skipped` maps other names to the reason."""

    removed: tuple[KeptData, ...]
    skipped: Mapping[str, str]


def list_kept(engine: Engine, context: EngineContext, cluster: ClusterRef) -> list[KeptData]:
    """Return the kept data within the cluster's selection, oldest first."""
    _require_hook(engine, "kept")
    listed = engine.hooks.kept(context=context, cluster=cluster)
    if not engine.info.shares:  # this engine also lists the data of other clusters on the same server
        listed = tuple(data for data in listed if context.share.owns(data.database, None))
    return sorted(listed, key=lambda data: (data.job, data.name))


def discard(
    engine: Engine, context: EngineContext, cluster: ClusterRef, unwanted: Unwanted, *, force: bool = False
) -> DiscardResult:
    """Remove what is `unwanted`, if the plan is approved.

    Data that is open or was written to may be the only copy of new work, so it is skipped without `force`.
    So is data that must be named. Raises Refused if that leaves nothing to remove.
    """
    _require_hook(engine, "discard")
    listed = list_kept(engine, context, cluster)
    chosen = unwanted.choose(listed, context.clock.now())
    if not chosen:
        return DiscardResult((), {})
    used = unwanted.spared(chosen) | _in_use(engine, context, cluster, chosen)
    result = _skip_used(chosen, {} if force else used)
    plan = discard_plan(cluster, result.removed, listed)
    fate = "is removed although" if force else "is skipped, because"
    notes = [f"{name} {fate} {reason}" for name, reason in used.items()]
    with guarded(with_shared_host(engine, context, cluster), lock=cluster) as leased:
        if not leased.approve(replace(plan, notes=(*notes, *plan.notes))):
            return result
        if not force:
            # Check again, because the plan may have waited for its confirmation for a long time.
            result = _skip_used(chosen, used | _in_use(engine, leased, cluster, result.removed))
        engine.hooks.discard(context=leased, cluster=cluster, chosen=result.removed)
    return result


def _in_use(
    engine: Engine, context: EngineContext, cluster: ClusterRef, chosen: tuple[KeptData, ...]
) -> dict[str, str]:
    """Return, by name, the reason why each chosen copy of replaced data is still in use.

    The result is empty if the engine cannot tell.
    """
    replaced = tuple(data for data in chosen if data.kind is KeptKind.REPLACED)
    if not replaced or not engine.supports("kept_in_use"):
        return {}
    return dict(engine.hooks.kept_in_use(context=context, cluster=cluster, chosen=replaced))


def _skip_used(chosen: tuple[KeptData, ...], reasons: Mapping[str, str]) -> DiscardResult:
    """Split `chosen` into the data to remove, and the data that is skipped because `reasons` names it.

    Raises Refused if nothing is left to remove.
    """
    unused = tuple(data for data in chosen if data.name not in reasons)
    if not unused:
        raise still_in_use(reasons)
    return DiscardResult(unused, reasons)


def _require_hook(engine: Engine, hook: Literal["kept", "discard"]) -> None:
    if not engine.supports(hook):
        raise InvalidInput(
            f"engine {engine.info.name} does not manage pre-restore copies;"
            " the output of a restore says where its copy is",
            code="engine.unsupported",
        )
