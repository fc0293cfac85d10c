"""``hasteward get runs``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import Argument, Command, Work
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

LIMIT = per_run("limit", Kind.INTEGER, "List only the newest N runs.", default=20, metavar="N")


def _work(inputs: Inputs) -> Work:
    from hasteward_commands.runs.request import RunsRequest
    from hasteward_commands.runs.text import run_log, run_table

    run = inputs.word("id")
    return Work(RunsRequest(run, inputs.settings.integer("limit") or 0), run_log if run else run_table)


COMMAND = Command(
    _work,
    "Lists this user's runs, newest first, whether they were started by hand, by a timer or from the"
    " console. Triage and dry runs are not recorded. To see the log and the error of one run, give its ID"
    " from the list, or a prefix of the ID.",
    settings=(LIMIT,),
    arguments=(Argument("id", required=False),),
    exit_codes={ExitCode.INVALID: "there is no such run"},
    data="hasteward_commands.runs.request:RunsData",
    examples=("hasteward get runs", "hasteward get runs --limit 5"),
)
