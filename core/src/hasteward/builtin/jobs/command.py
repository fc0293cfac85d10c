"""``hasteward run``."""

from __future__ import annotations

import os
from typing import TYPE_CHECKING

from hasteward.cli.shared import DRY_RUN
from hasteward.cli.verb import Answer, Argument, Kind, Setting, Verb
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.cli.session import Session

ONLY = Setting("only", Kind.LIST, "Only the jobs with these names.", metavar="NAME...", in_file=False)


def _run(session: Session) -> Answer:
    from hasteward.builtin.jobs.request import JobsRequest
    from hasteward.builtin.jobs.tables import Jobs
    from hasteward.builtin.jobs.text import jobs

    entries = Jobs(session).entries([*session.settings.items("only"), *session.words("name")])
    file = os.path.realpath(str(session.settings.file.path))
    return session.perform(JobsRequest([one.job for one in entries], file), jobs(entries))


VERB = Verb(
    _run,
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
    metrics="hasteward.cli.render.prometheus:jobs",
)
