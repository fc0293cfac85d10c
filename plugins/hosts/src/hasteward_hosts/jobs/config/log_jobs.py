"""The jobs of the configuration file that save logs, as ``doctor`` checks them."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import pairwise

from hasteward.cli.inputs import Inputs
from hasteward.domain.errors import HastewardError
from hasteward.domain.text import without_passwords
from hasteward_hosts.jobs.config.tables import Jobs
from hasteward_hosts.jobs.state.history import JobHistory
from hasteward_monitoring.scheduling.schedule import Schedule
from hasteward_pitr.log_setup import LogJob

#: enough runs to meet the night's pause of a schedule such as ``*/5 8-18 * * *``
_SAMPLED_RUNS = 300


def log_jobs_of(inputs: Inputs) -> Iterator[LogJob]:
    """Yield each log job for each of its clusters and repositories. An invalid job is left out."""
    now = inputs.execution.clock.now()
    with suppress(HastewardError):
        file = Jobs(inputs)
        log_jobs = [planned for planned in file.planned() if planned.job.saves_logs]
        for planned in log_jobs:
            saved_to = {other.repository for other in log_jobs if other.cluster == planned.cluster}
            copies = map(without_passwords, file.copies_to(planned.clusters[0]))
            job_inputs = Inputs(planned.settings, inputs.execution)
            last = JobHistory(planned.key).last()
            with suppress(HastewardError):
                yield LogJob(
                    name=planned.job.name,
                    cluster=file.refs(planned.clusters)[0],
                    repository=job_inputs.repository(),
                    period=_longest_pause(planned.job.schedule, now) if planned.job.schedule else None,
                    selection=job_inputs.selection(),
                    may_contain=tuple(planned.settings.items("logs_may_contain")),
                    succeeded=last.succeeded if last else None,
                    only_copied=tuple(name for name in copies if name not in saved_to),
                    follows_copies=planned.job.follows_copies,
                )


def _longest_pause(schedule: Schedule, now: datetime) -> timedelta:
    times = [schedule.next(now)]
    while len(times) < _SAMPLED_RUNS and (len(times) == 1 or times[-1] - now < timedelta(days=8)):
        times.append(schedule.next(times[-1]))
    return max(later - earlier for earlier, later in pairwise(times))
