"""``hasteward undo``."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from hasteward.cli.command import Argument, Command, Work
from hasteward.cli.parsing.global_flags import REPOSITORY_FLAGS
from hasteward.cli.shared import CLUSTER, CONFIRM, YES
from hasteward.cli.shared.selection import SHARE
from hasteward.domain.errors import ExitCode
from hasteward_commands.restore.command import OBJECT

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.undo.request import UndoRequest
    from hasteward_commands.undo.text import undo

    if inputs.typed("instance"):
        inputs.execution.warn("option.unused", "--instance has no effect on undo: it undoes the whole run")
    cluster = inputs.selected_cluster()
    request = UndoRequest(
        cluster,
        run_id=inputs.word("run"),
        owner=inputs.settings.text(OBJECT.name),
        force=inputs.settings.flag("force"),
    )
    engine = inputs.execution.plugins.engine(cluster.cluster.engine)
    text = partial(
        undo,
        has_triage=inputs.has_triage(cluster),
        can_undo=engine.supports("put_back"),
        has_kept=engine.supports("kept"),
    )
    return Work(request, text)


COMMAND = Command(
    _work,
    "If a repair was interrupted or has failed, `undo` lifts its fences, deletes its helper pods and resumes"
    " reconciliation. If the repair is past an irreversible step, `undo` refuses and prints the command that"
    " finishes the repair.\n\n"
    "Otherwise, `undo` reverts the last restore: the pre-restore copy becomes live again, and the restored"
    " data is kept as a copy. To undo an earlier run, give its id as RUN.",
    settings=(YES, CONFIRM, OBJECT, *CLUSTER, *SHARE),
    ignores=REPOSITORY_FLAGS,
    exit_codes={
        ExitCode.PARTIAL: "the restore is undone, but something that it had replaced has not come back",
        ExitCode.INVALID: "a value is invalid, or the unfinished repair belongs to another run",
        ExitCode.DEPENDENCY: "the Kubernetes API cannot be reached, or a privilege is missing",
        ExitCode.REFUSED: "the run can no longer be undone, a fence protects data, confirmation is missing,"
        " or another run is active",
    },
    arguments=(Argument("run", required=False),),
    notes={
        "instance": "Accepted, but has no effect: the repair has recorded its member.",
        "force": "Lift a repair's fence, even if the database's operator may then overwrite data that has no"
        " backup.",
    },
    data="hasteward_commands.undo.request:UndoData",
    examples=("hasteward undo -c shop -n db --dry-run", "hasteward undo -c shop -n db --yes"),
    essential=("cluster", "namespace", "dry_run", "yes", "force"),
)
