"""The text output of `run`."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward.cli.command import Text
from hasteward.cli.paint import Paint
from hasteward.cli.render.console import complete_line, one_line
from hasteward.cli.render.hints import indented_hint, with_label
from hasteward.cli.render.units import seconds, table
from hasteward.cli.suggestions import Suggester
from hasteward.domain.errors import ExitCode
from hasteward.domain.suggestion import Hint
from hasteward_monitoring.findings import gaps_of
from hasteward_monitoring.prometheus import gauge

if TYPE_CHECKING:
    from hasteward.app.output.results import Envelope
    from hasteward_hosts.jobs.results import Job, JobData, JobsData


@dataclass(frozen=True, slots=True)
class JobView:
    """A job, the function that formats its answer, and the one that completes the commands in it.

    `keys` has the key in the job's table for each flag.
    """

    job: Job
    text: Text
    suggest: Suggester
    keys: Mapping[str, str]


def jobs_text(
    entries: Sequence[JobView], *, quiet: bool = False, known_errors: Mapping[str, str] | None = None
) -> Callable[[JobsData, Paint], Iterable[str]]:
    """Return the function that formats the result of `run`: details, then a table of the jobs.

    Details are shown for jobs that failed or have a gap, and for all in a dry run. With `quiet`, the table
    leaves out the jobs that went well. Nothing is shown then of a job that repeats the code which
    `known_errors` has for its key, because cron would mail that every few minutes.
    """

    def is_known(done: JobData) -> bool:
        code = done.answer.errors[0].code if done.answer and done.answer.errors else None
        return quiet and code == (known_errors or {}).get(done.key, "")

    def text(data: JobsData, paint: Paint) -> Iterable[str]:
        for entry, done in zip(entries, data.jobs, strict=True):
            if done.skipped or is_known(done):
                continue
            if done.answer and (data.dry_run or not _is_well(done.answer)):
                yield paint.bold(str(entry.job))
                yield from _answer_lines(entry.text, entry.suggest, entry.keys, done.answer, paint)
        rows = [
            (
                job.name,
                job.command,
                job.cluster,
                job.repository,
                *_status_cells(job, paint, dry_run=data.dry_run),
            )
            for job in data.jobs
            if not (quiet and job.answer and _is_well(job.answer)) and not is_known(job)
        ]
        if rows:
            header = ("JOB", "COMMAND", "CLUSTER", "REPOSITORY", "STATUS", "TOOK")
            yield from table(header, rows, right=("TOOK",))
        if rows and len(rows) < len(data.jobs):
            yield f"Done: {len(data.jobs) - len(rows)} of {len(data.jobs)}."
        elif not (data.jobs or quiet):
            yield "Nothing to do."

    return text


def _is_well(answer: Envelope) -> bool:
    """Whether the job has succeeded, and reports no gap (missing data) that the user has not accepted."""
    return answer.success and all(gap.accepted for gap in gaps_of(answer))


def explanation(
    text: Text, complete: Callable[[str], str], keys: Mapping[str, str], again: str, answer: Envelope
) -> list[str]:
    """Return the lines that explain a job's failure in a notification, with a command to run next.

    `again`, the command that retries the job, is suggested if the output names no other command. `text`
    formats the answer, `complete` adds the job's flags to suggested commands, and `keys` maps each flag to
    its key in the configuration file.
    """
    lines = _answer_lines(text, complete, keys, answer, Paint())
    return lines if with_label("next", lines) else [*lines, f"    next: {again}"]


def _answer_lines(
    text: Text, complete: Callable[[str], str], keys: Mapping[str, str], answer: Envelope, paint: Paint
) -> list[str]:
    """Return the indented output of a job's command, or its errors if the answer has no data.

    `text` formats the data, and `complete` adds the job's flags to suggested commands. For a flag that a hint
    mentions, a further hint names its key in the configuration file, from `keys`.
    """
    lines = _error_lines(answer, paint) if answer.data is None else text(answer.data, paint)
    indented = [Hint("  ", complete_line(line, complete)) for line in lines]
    return indented + [f"    hint: {hint}" for hint in key_hints(with_label("hint", indented), keys)]


def key_hints(hints: Iterable[str], keys: Mapping[str, str]) -> list[str]:
    """Return a further hint for each flag that the `hints` recommend.

    A job takes no flags, so the user has to know the matching key of ``[jobs.NAME]``. `keys` maps flags to
    these keys.
    """
    flags = [flag for flag in dict.fromkeys(re.findall(r"--[\w-]+", " ".join(hints))) if flag in keys]
    return [f"in the job's config section, {flag} is the key {keys[flag]}" for flag in flags]


def _error_lines(answer: Envelope, paint: Paint) -> Iterator[str]:
    for error in answer.errors:
        yield f"{paint.bad('error:')} {one_line(error.message)}"
        yield from indented_hint(error.hint)


def _status_cells(done: JobData, paint: Paint, *, dry_run: bool) -> tuple[str, str]:
    """Return the STATUS and TOOK cells of a job's row."""
    if done.answer is None or done.skipped:
        not_started = "would run" if dry_run else "not started"
        return paint.dim("skipped" if done.skipped else not_started), ""
    took = seconds(done.answer.duration_ms / 1000)
    match done.answer.exit_code:
        case ExitCode.OK if not _is_well(done.answer):
            return paint.warn("done with a gap"), took
        case ExitCode.OK:
            return paint.good("would run" if dry_run else "done"), took
        case ExitCode.PARTIAL:
            return paint.warn("done in part"), took
        case ExitCode.INTERRUPTED:
            return paint.warn("interrupted"), took
        case _:
            return paint.bad("would fail" if dry_run else "failed"), took


def metrics(data: JobsData) -> Iterator[str]:
    """Yield Prometheus gauges with the exit status, start and duration of each job that has really run."""
    exit_codes = []
    starts = []
    durations = []
    for job in data.jobs:
        if not job.answer or data.dry_run or job.skipped:
            continue
        labels = {
            "job": job.name,
            "command": job.command,
            "cluster": job.cluster,
            "repository": job.repository,
        }
        exit_codes.append((labels, job.answer.exit_code))
        starts.append((labels, job.answer.timestamp.timestamp()))
        durations.append((labels, job.answer.duration_ms / 1000))
    yield from gauge("job_exit_code", "Exit code of the job; 0: done.", exit_codes)
    yield from gauge("job_timestamp", "Time of its start.", starts)
    yield from gauge("job_duration_seconds", "How long it took.", durations)
