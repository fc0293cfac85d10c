"""Notice jobs that nothing has started yet. No run would report them, so only ``get status`` can."""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path

from hasteward.cli.inputs import Inputs
from hasteward.domain.errors import HastewardError
from hasteward.domain.snapshots.tags import SnapshotTags, text_tag
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward_hosts.jobs.config.tables import Jobs, PlannedJob
from hasteward_hosts.jobs.state.history import JobHistory, next_time
from hasteward_hosts.jobs.state.takeover import takeover_time
from hasteward_hosts.timer.schedulers import Crontab
from hasteward_hosts.timer.units import MARK
from hasteward_monitoring.listings import RepositoryContents
from hasteward_monitoring.scheduling.evidence import Evidence, FirstStart, Obstacle, Remark
from hasteward_monitoring.scheduling.promise import GRACE

#: a line that is no comment, such as ``30 4 * * * root /usr/local/bin/hasteward run --quiet``
_OWN_CALL = re.compile(r"[^#]*\bhasteward[\"']?\s([^#]*\s)?(run|serve|backup)\b")
#: below /etc
_SCHEDULER_FILES = ("crontab", "cron.*/*", "systemd/system/*.service")
#: how long new jobs may wait behind a running job; a first backup can take many hours
_LONGEST_FIRST_RUN = timedelta(days=1)


def first_start_evidence(inputs: Inputs, timer: Iterable[str], config: str) -> Iterator[Evidence]:
    """Yield that a working timer is about to start the new jobs, unless it has had time enough for that.

    That time begins with the last change to the files of the `timer`, or with a recovery. An edit of the
    file `config` counts only if jobs do get started, or it would hide a timer that never fires.
    """
    now = inputs.execution.clock.now()
    places = list(timer)
    with suppress(HastewardError):  # the evidence of the jobs has this error
        places += [config] if _are_jobs_started(inputs, now) else []
    changes = list(filter(None, [takeover_time(config)]))
    for place in map(Path, places):
        if place.is_absolute():
            with suppress(OSError):
                changes.append(datetime.fromtimestamp(place.stat().st_mtime, UTC))
    since = max((time for time in changes if time <= now), default=None)
    if since and (now - since < GRACE or (now - since < _LONGEST_FIRST_RUN and _is_job_running(inputs))):
        yield Evidence("", (FirstStart(since),))


def _are_jobs_started(inputs: Inputs, now: datetime) -> bool:
    """Whether a job runs, or some have run on this machine and none of those has missed its next start."""
    jobs = (planned for planned in Jobs(inputs).planned() if not planned.job.saves_logs)
    attempts = ((planned.job.schedule, JobHistory(planned.key).last()) for planned in jobs)
    due = [time for schedule, last in attempts if last and (time := next_time(schedule, last, now))]
    return (bool(due) and now - min(due) < GRACE) or _is_job_running(inputs)


def _is_job_running(inputs: Inputs) -> bool:
    """Whether a job runs for which others have to wait. None waits for a log job."""
    jobs = (planned for planned in Jobs(inputs).planned() if not planned.job.saves_logs)
    return any(JobHistory(planned.key).is_running() for planned in jobs)


def unstarted_evidence(
    inputs: Inputs, listings: Iterable[RepositoryContents], *, is_served: bool
) -> Iterator[Evidence]:
    """Yield a problem if the configuration has scheduled jobs, but nothing seems to start them.

    The caller has found no timer of ours. The user may have another way, so a cron line, a unit, a scheduled
    backup in `listings` or any past run is enough. A run by hand counts, because it looks like a script's.
    If only such runs speak for a scheduler, and no ``serve --local`` runs the file, that is worth a note.
    """
    try:
        file = Jobs(inputs)
        jobs = file.planned()
    except HastewardError:
        return  # the evidence of the jobs has this error
    if not any(planned.job.schedule for planned in jobs):
        return
    taken_over = takeover_time(file.path)
    if is_served or _has_own_scheduler(inputs):
        return
    if _has_history(jobs) or _has_backup_of_job(file, jobs, listings, taken_over):
        text = f"no timer or cron line of this user is known to start the jobs of {file.path}"
        hint = Hint("unless something else starts them: ", Suggestion("timer install"))
        yield Evidence("", (Remark("timer.not_found", "no timer was found", text, hint),))
        return
    text = f"no timer or cron line starts the jobs of {file.path}"
    fact = Obstacle("timer", "timer.missing", "jobs were never started", text, Suggestion("timer install"))
    # After a recovery, the timer is the one step that is left.
    yield Evidence("", (fact, FirstStart(None)) if taken_over else (fact,))


def _has_history(jobs: Sequence[PlannedJob]) -> bool:
    """Whether one of the jobs has ever run, or runs now, for this user on this machine."""
    histories = (JobHistory(planned.key) for planned in jobs)
    return any(history.last() or history.is_running() for history in histories)


def _has_backup_of_job(
    file: Jobs, jobs: Sequence[PlannedJob], listings: Iterable[RepositoryContents], since: datetime | None
) -> bool:
    """Whether a repository has a scheduled backup of one of the jobs' clusters, made after `since`.

    That shows jobs which run as another user or in a container, and so have their history elsewhere.
    """
    for contents in listings:
        for planned in jobs:
            for cluster in file.full_names(planned):
                backups = (entry.snapshot for entry in contents.backups.get(cluster, ()))
                recent = (backup for backup in backups if since is None or backup.time > since)
                if any(_is_by_scheduler(backup.tags, planned) for backup in recent):
                    return True
    return False


def _is_by_scheduler(tags: SnapshotTags, planned: PlannedJob) -> bool:
    """Whether the backup with these `tags` was made by the job, or by a user's own ``backup --schedule``."""
    if tags.schedule_name:
        return tags.schedule_name == text_tag(f"{planned.job.name}/{planned.cluster}")
    return bool(tags.schedule)


def _has_own_scheduler(inputs: Inputs) -> bool:
    """Whether a cron line or systemd unit that the user has written calls hasteward.

    It may not have run yet, so the jobs' history would not show it.
    """
    texts: list[str] = []
    with suppress(HastewardError):
        texts += map(os.fsdecode, Crontab(inputs.environment()).lines())
    for pattern in _SCHEDULER_FILES:
        for path in Path("/etc").glob(pattern):
            with suppress(OSError):
                texts.append(os.fsdecode(path.read_bytes()))
    # what hasteward has written is the timer of another configuration file
    own_texts = (text for text in texts if MARK not in text)
    return any(_OWN_CALL.match(line) for text in own_texts for line in text.splitlines())
