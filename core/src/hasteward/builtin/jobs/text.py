"""The text output of `run`."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward.cli.command import Text
from hasteward.cli.render.console import Paint, pasted
from hasteward.cli.render.hints import hint_lines
from hasteward.cli.render.prometheus import gauge
from hasteward.cli.render.units import seconds, table
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.builtin.jobs.request import Job, JobData, JobsData


@dataclass(frozen=True, slots=True)
class Entry:
    """A job, the function that formats its answer, and the one that completes the commands in it."""

    job: Job
    text: Text
    complete: Callable[[str], str]


def jobs(entries: Sequence[Entry]) -> Callable[[JobsData, Paint], Iterable[str]]:
    """The answers of failed jobs, or in a dry run of all, then one line per job."""

    def text(data: JobsData, paint: Paint) -> Iterable[str]:
        for entry, done in zip(entries, data.jobs, strict=True):
            if done.answer and (data.dry_run or not done.answer.success):
                yield paint.bold(str(entry.job))
                yield from (f"  {pasted(line, entry.complete)}" for line in _told(entry, done, paint))
        rows = [
            (one.name, one.command, one.cluster, one.repository, *_ending(one, paint, dry_run=data.dry_run))
            for one in data.jobs
        ]
        yield from table(("JOB", "COMMAND", "CLUSTER", "REPOSITORY", "STATUS", "TOOK"), rows, right=("TOOK",))

    return text


def _told(entry: Entry, done: JobData, paint: Paint) -> Iterable[str]:
    """The text output of the job's command."""
    assert done.answer  # noqa: S101  (only called for a job that was started)
    if done.answer.data is not None:
        # the text of a result includes the errors within it
        yield from entry.text(done.answer.data, paint)
        return
    for error in done.answer.errors:
        yield f"{paint.bad('error:')} {error.message}"
        yield from (f"  {mark}: {text}" for mark, text in hint_lines(error.hint) if text)


def _ending(done: JobData, paint: Paint, *, dry_run: bool) -> tuple[str, str]:
    if done.answer is None:
        return paint.dim("would run" if dry_run else "not started"), ""
    took = seconds(done.answer.duration_ms / 1000)
    match done.answer.exit_code:
        case ExitCode.OK:
            return paint.good("would run" if dry_run else "done"), took
        case ExitCode.PARTIAL:
            return paint.warn("done in part"), took
        case ExitCode.INTERRUPTED:
            return paint.warn("interrupted"), took
        case _:
            return paint.bad("would fail" if dry_run else "failed"), took


def metrics(data: JobsData) -> Iterator[str]:
    """The exit code, start and duration of each job."""
    named = [
        (
            {
                "job": one.name,
                "command": one.command,
                "cluster": one.cluster,
                "repository": one.repository,
            },
            one.answer,
        )
        for one in data.jobs
        if one.answer and not data.dry_run
    ]
    yield from gauge(
        "job_exit_code", "Exit code of the job; 0: done.", [(labels, one.exit_code) for labels, one in named]
    )
    yield from gauge(
        "job_timestamp", "Time of its start.", [(labels, one.timestamp.timestamp()) for labels, one in named]
    )
    yield from gauge(
        "job_duration_seconds",
        "How long it took.",
        [(labels, one.duration_ms / 1000) for labels, one in named],
    )
