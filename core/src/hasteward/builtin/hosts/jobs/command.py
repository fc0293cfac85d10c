"""``hasteward run``."""

from __future__ import annotations

from typing import TYPE_CHECKING

from hasteward.builtin.hosts.jobs.settings import DUE, FAILED, ONLY, PARALLEL, QUIET, TIMING
from hasteward.cli.command import Argument, Command, Work
from hasteward.cli.shared import DRY_RUN
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.inputs import Inputs


def _work(inputs: Inputs) -> Work:
    from hasteward.builtin.hosts.jobs.selection import work

    return work(inputs)


COMMAND = Command(
    _work,
    "For machines without the operator; a timer calls it with --due. Jobs are the [jobs.NAME] tables of the"
    " configuration file, and run in that order, the clusters of each side by side. What fails does not stop"
    " the rest.",
    settings=(ONLY, DUE, FAILED, PARALLEL, QUIET, *TIMING, DRY_RUN),
    arguments=(Argument("name", required=False, several=True),),
    exit_codes={
        ExitCode.INVALID: "the configuration file is invalid or has no jobs; no job was started",
        ExitCode.PARTIAL: "a job did not end with 0",
        ExitCode.REFUSED: "a hook refused the run, or another run does all its jobs; no job was started",
    },
    notes={"dry_run": "Check and plan every job, print the plans, change nothing."},
    data="hasteward.builtin.hosts.jobs.results:JobsData",
    metrics="hasteward.builtin.hosts.jobs.text:metrics",
    examples=("hasteward run backup prune --dry-run", "hasteward run --due --quiet"),
    may_idle=True,
)
