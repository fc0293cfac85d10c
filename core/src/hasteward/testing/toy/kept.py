"""What the toy engine's restores leave: their record, and files named ``kept.RUN.restore`` or ``.undo``."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.kept import KeptData, KeptKind
from hasteward.domain.plan import Plan
from hasteward.domain.restores import KeptBy, Restores
from hasteward.ports.context import EngineContext
from hasteward.ports.host import Place
from hasteward.testing.toy.heal import tell
from hasteward.testing.toy.parts import COPY


def undoable(context: EngineContext, place: Place) -> dict[str, str]:
    """By run, the file that it has kept or added."""
    names = tell(context, place, "toylist").split()
    return {name.split(".")[1]: name for name in names if name.endswith(".restore") or name.startswith(COPY)}


def read_restores(context: EngineContext, place: Place) -> Restores:
    """The record in the server."""
    kept = [KeptBy("", run, undo=False) for run in undoable(context, place)]
    return Restores.read(tell(context, place, "toyrestores"), kept)


def approved(context: EngineContext, place: Place, plan: Plan, planned: Restores) -> bool:
    """Whether the plan is approved. Raises Refused if another run came in between."""
    if not context.approve(replace(plan, after=planned.last)):
        return False
    read_restores(context, place).require_unchanged(planned)
    return True


def list_kept(context: EngineContext, place: Place) -> tuple[KeptData, ...]:
    """The kept files, and one that was being loaded."""
    names = tell(context, place, "toylist").split()
    jobs = {entry.run: entry.when for entry in read_restores(context, place).entries}
    runs = {name: name.split(".")[1] for name in names if name.endswith((".restore", ".undo"))}
    kept = [KeptData(name, "box", run, jobs.get(run, "")) for name, run in runs.items()]
    return (*kept, *(KeptData(name, "box", "", "", KeptKind.LEFTOVER) for name in names if name == "new"))
