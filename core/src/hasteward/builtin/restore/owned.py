"""The guards of a restore or undo, and what holds for one that is run for somebody else (``--object``)."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.domain.errors import InvalidInput

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.plan import Plan
    from hasteward.ports.context import EngineContext
    from hasteward.ports.request import ClusterRequest

#: the texts of these errors tell which backups others have in the repository
_REVEALING = frozenset({"snapshot.none", "snapshot.other", "snapshot.unknown"})


@contextlib.contextmanager
def owned_by(owner: str, run: Execution, request: ClusterRequest) -> Iterator[EngineContext]:
    """The context for a run of the object `owner`, given as ``NAME/UID``; "" if no object asks for it."""
    if owner:
        run.plugins.require("operator", "--object")
    guards = run.plugins.collect("restore_guard", run=run, cluster=request, owner=owner)

    def check() -> None:
        for guard in guards:
            guard()

    context = replace(run.context(request), check_lease=check)
    if not owner:
        yield context
        return

    def approve(plan: Plan) -> bool:
        # so the token of a deleted object does not confirm its successor
        return context.approve(replace(plan, about=(owner, *(plan.about or (plan.title,)))))

    try:
        yield replace(context, approve=approve)
    except InvalidInput as error:
        if error.code not in _REVEALING:
            raise
        raise InvalidInput(
            "the repository holds no such backup of the source", code="snapshot.none"
        ) from None
