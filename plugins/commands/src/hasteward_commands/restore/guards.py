"""The guards of a restore or undo, and the extra rules if it runs for a DatabaseRestore (``--object``)."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING

from hasteward.domain.errors import InvalidInput, NotInRepository
from hasteward.domain.suggestion import suggestions_in

if TYPE_CHECKING:
    from hasteward.app.execution import Execution
    from hasteward.domain.events import Event
    from hasteward.domain.plan import Plan
    from hasteward.ports.context import EngineContext, Reporter
    from hasteward.ports.request import ClusterRequest

#: The messages of these errors reveal which backups other users have in the repository.
_REVEALING = frozenset({"snapshot.none", "snapshot.other", "snapshot.unknown"})


@dataclass(frozen=True, slots=True)
class _Reporters:
    """Passes each event to several reporters."""

    reporters: tuple[Reporter, ...]

    def emit(self, event: Event) -> None:
        for reporter in self.reporters:
            reporter.emit(event)


@contextlib.contextmanager
def guarded_context(owner: str, run: Execution, request: ClusterRequest) -> Iterator[EngineContext]:
    """Yield the engine context for a restore or undo, in which plugins can veto the run.

    The plugins' guards are called as the context's `check_lease`, and raise to stop the run.

    `owner` is the DatabaseRestore that asks for the run, as ``NAME/UID``, or "". With an owner, the plan's
    confirmation token is valid only for that object, and errors that would reveal other users' backups are
    replaced.
    """
    if owner:
        run.plugins.require("operator", "--object")
    guards = run.plugins.collect("restore_guard", run=run, cluster=request, owner=owner)

    def check() -> None:
        for guard in guards:
            guard()

    context = replace(run.context(request), check_lease=check)
    if reporters := run.plugins.collect("restore_reporter", run=run, cluster=request, owner=owner):
        context = replace(context, reporter=_Reporters((context.reporter, *reporters)))
    if not owner:
        yield context
        return

    def approve(plan: Plan) -> bool:
        # The token of a deleted object must not confirm a new object with the same name.
        about = plan.about or (plan.title,)
        # An offered command would put the repository's location into the object's status.
        notes = tuple(note for note in plan.notes if not suggestions_in(note, "restore"))
        return context.approve(replace(plan, about=(owner, *about), notes=notes))

    try:
        yield replace(context, approve=approve)
    except InvalidInput as error:
        if error.code not in _REVEALING:
            raise
        raise NotInRepository(
            "the repository holds no such backup of the source",
        ) from None
