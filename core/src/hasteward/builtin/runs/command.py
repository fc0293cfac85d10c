"""``hasteward get runs``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import Argument, Command, Work
from hasteward.config.setting import Kind, per_run
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

LIMIT = per_run("limit", Kind.INTEGER, "List only the newest N.", default=20, metavar="N")


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.runs.request import RunsRequest
    from hasteward.builtin.runs.text import run_log, run_table

    run = inputs.word("id")
    return Work(RunsRequest(run, inputs.settings.integer("limit") or 0), run_log if run else run_table)


COMMAND = Command(
    _work,
    "Newest first: what this user has run here, by hand, by a timer or through the console, except triage and"
    " dry runs. With an id, or its beginning, the log of that run and why it failed.",
    settings=(LIMIT,),
    arguments=(Argument("id", required=False),),
    exit_codes={ExitCode.INVALID: "there is no such run"},
    data="hasteward.builtin.runs.request:RunsData",
    examples=("hasteward get runs", "hasteward get runs 3f9c2a71"),
)
