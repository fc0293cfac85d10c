"""What the toy engine's restores leave: their record, and files named ``kept.RUN.restore`` or ``.undo``."""

from __future__ import annotations

from dataclasses import replace

from hasteward.domain.plan import Plan
from hasteward.ports.context import EngineContext
from hasteward.ports.host import Place
from hasteward_kit.domain.kept_data import KeptData, KeptKind
from hasteward_kit.domain.restore_history import KeptBy, Restores
from hasteward_testing.toy.heal import tell
from hasteward_testing.toy.tables import COPY


def _run_of(file_name: str) -> str:
    """Return the run's id in a file name such as ``kept.RUN.restore`` or ``copy.RUN.NAME``."""
    return file_name.split(".")[1]


def undoable(context: EngineContext, place: Place) -> dict[str, str]:
    """Map the run id of each restore that can be undone to the file that it has kept or added."""
    names = tell(context, place, "toylist").split()
    return {_run_of(name): name for name in names if name.endswith(".restore") or name.startswith(COPY)}


def read_restores(context: EngineContext, place: Place) -> Restores:
    """Read the server's record of past restores, together with the runs that have left a file there."""
    kept = [KeptBy("", run, undo=False) for run in undoable(context, place)]
    return Restores.read(tell(context, place, "toyrestores"), kept)


def approved(context: EngineContext, place: Place, plan: Plan, planned: Restores) -> bool:
    """Ask for approval of the plan, and return the answer.

    Raises Refused if the record of restores is no longer `planned`: another run came in between.
    """
    if not context.approve(replace(plan, after=planned.last)):
        return False
    read_restores(context, place).require_unchanged(planned)
    return True


def list_kept(context: EngineContext, place: Place) -> tuple[KeptData, ...]:
    """List the files that restores and undos have kept, and the file ``new`` of an unfinished load."""
    names = tell(context, place, "toylist").split()
    restores = read_restores(context, place)
    jobs = {entry.run: entry.when for entry in restores.entries}
    runs = {name: _run_of(name) for name in names if name.endswith((".restore", ".undo"))}
    kept = [
        KeptData(name, "box", run, jobs.get(run, ""), caution=restores.caution(run))
        for name, run in runs.items()
    ]
    if "new" in names:
        kept.append(KeptData("new", "box", "", "", KeptKind.LEFTOVER))
    return tuple(kept)
