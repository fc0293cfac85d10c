"""``hasteward run``."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from hasteward.cli.command import Argument, Command, Work
from hasteward.cli.shared import DRY_RUN
from hasteward.config.setting import Kind, Setting
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs

ONLY = Setting("only", Kind.LIST, "Only the jobs with these names.", metavar="NAME...", in_file=False)


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.jobs.request import JobsRequest
    from hasteward.builtin.jobs.tables import Jobs
    from hasteward.builtin.jobs.text import jobs

    entries = Jobs(inputs).entries([*inputs.settings.items("only"), *inputs.words("name")])
    file = os.path.realpath(str(inputs.settings.file.path))
    return Work(JobsRequest([one.job for one in entries], file), jobs(entries))


COMMAND = Command(
    _work,
    "For machines without the operator; start it from a timer or cron. Jobs are the [jobs.NAME] tables of the"
    " configuration file, and run in that order. A job that fails does not stop the others.",
    settings=(ONLY, DRY_RUN),
    arguments=(Argument("name", required=False, several=True),),
    exit_codes={
        ExitCode.INVALID: "the configuration file is invalid or has no jobs; no job was started",
        ExitCode.PARTIAL: "a job did not end with 0",
        ExitCode.REFUSED: "a hook refused the run, or another run does all its jobs; no job was started",
    },
    notes={"dry_run": "Check and plan every job, print the plans, change nothing."},
    data="hasteward.builtin.jobs.request:JobsData",
    metrics="hasteward.builtin.jobs.text:metrics",
    examples=("hasteward run --dry-run", "hasteward run backup prune"),
)
