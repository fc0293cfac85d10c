"""``hasteward undo``."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from hasteward.builtin.restore.command import OBJECT
from hasteward.cli.command import Argument, Command, Work
from hasteward.cli.shared import CLUSTER, CONFIRM, YES
from hasteward.cli.shared.selection import SHARE
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.undo.request import UndoRequest
    from hasteward.builtin.undo.text import undo

    if inputs.typed("instance"):
        inputs.execution.warn("option.unused", "--instance has no effect on undo: it undoes the whole run")
    cluster = inputs.selected_cluster()
    request = UndoRequest(
        cluster,
        run_id=inputs.word("run"),
        owner=inputs.settings.text(OBJECT.name),
        force=inputs.settings.flag("force"),
    )
    return Work(request, partial(undo, has_triage=inputs.has_triage(cluster)))


COMMAND = Command(
    _work,
    "Undoes the steps of a repair that was killed or has failed: fences, helper pods, paused reconciliation."
    " After a step that cannot be undone, it refuses and names the command that finishes the repair. If no"
    " repair is unfinished, it undoes the last restore: the replaced data becomes live again, and the"
    " restored data is kept in its place. RUN is the id of an earlier run.",
    settings=(YES, CONFIRM, OBJECT, *CLUSTER, *SHARE),
    exit_codes={
        ExitCode.INVALID: "a value is invalid, or the unfinished repair is that of another run",
        ExitCode.DEPENDENCY: "the API cannot be reached, or a right is missing",
        ExitCode.REFUSED: "it cannot be undone any more, a fence protects data, it was not confirmed, or"
        " another run is active",
    },
    arguments=(Argument("run", required=False),),
    notes={
        "instance": "Accepted; the journal names the member.",
        "force": "Lift the fence of a repair although the operator may then overwrite data that is not"
        " captured.",
    },
    data="hasteward.builtin.undo.request:UndoData",
    examples=("hasteward undo -c shop -n db --dry-run", "hasteward undo -c shop -n db --yes"),
    essential=("dry_run", "yes", "force"),
)
