"""``hasteward run``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.cli.command import Argument, Command, Work
from hasteward.cli.shared import DRY_RUN
from hasteward.cli.shared.output import QUIET
from hasteward.domain.errors import ExitCode
from hasteward_hosts.jobs.settings import DUE, FAILED, LOGS, ONLY, PARALLEL, TIMING

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(inputs: Inputs) -> Work:
    from hasteward_hosts.jobs.selection import work

    return work(inputs)


COMMAND = Command(
    _work,
    "Runs all [jobs.NAME] sections in the order of the file, or only the jobs that you name. Each job works"
    " on its clusters in parallel. A failure does not stop the other clusters or jobs. To run jobs on their"
    " schedules, use `hasteward timer install`.",
    settings=(ONLY, DUE, FAILED, LOGS, PARALLEL, QUIET, *TIMING, DRY_RUN),
    arguments=(Argument("name", required=False, several=True, completes="jobs"),),
    exit_codes={
        ExitCode.INVALID: "the configuration file is invalid or has no jobs; no job was started",
        ExitCode.PARTIAL: "a job exited with a status other than 0",
        ExitCode.REFUSED: "no job was started, because a hook refused or another run is already running"
        " these jobs",
    },
    notes={
        "quiet": "Print only failures and gaps. `get runs` has the log.",
        "dry_run": "Check and plan every job, print the plans, change nothing.",
    },
    data="hasteward_hosts.jobs.results:JobsData",
    metrics="hasteward_hosts.jobs.text:metrics",
    examples=("hasteward run backup prune --dry-run", "hasteward run --due --quiet"),
    may_idle=True,
    essential=("due", "failed", "quiet", "parallel", "dry_run", "config", "quiet", "verbose"),
)
