"""The text output of `run`."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING

from hasteward.app.run_parts import gaps_of
from hasteward.cli.command import Text
from hasteward.cli.paint import Paint
from hasteward.cli.render.console import one_line, pasted
from hasteward.cli.render.hints import indented_hint
from hasteward.cli.render.prometheus import gauge
from hasteward.cli.render.units import seconds, table
from hasteward.domain.errors import ExitCode

if TYPE_CHECKING:
    from hasteward.app.results import Envelope
    from hasteward.builtin.hosts.jobs.results import Job, JobData, JobsData


@dataclass(frozen=True, slots=True)
class JobView:
    """A job, the function that formats its answer, and the one that completes the commands in it.

    `keys` has the key in the job's table for each flag.
    """

    job: Job
    text: Text
    complete: Callable[[str], str]
    keys: Mapping[str, str]


def jobs(entries: Sequence[JobView], *, quiet: bool = False) -> Callable[[JobsData, Paint], Iterable[str]]:
    """The answers of jobs that have failed or have a gap, or in a dry run of all, then one line per job.
    `quiet` leaves out the others.
    """

    def text(data: JobsData, paint: Paint) -> Iterable[str]:
        for entry, done in zip(entries, data.jobs, strict=True):
            if done.answer and not done.skipped and (data.dry_run or not _is_well(done.answer)):
                yield paint.bold(str(entry.job))
                yield from _told(entry.text, entry.complete, entry.keys, done.answer, paint)
        rows = [
            (one.name, one.command, one.cluster, one.repository, *_ending(one, paint, dry_run=data.dry_run))
            for one in data.jobs
            if not (quiet and one.answer and _is_well(one.answer))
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
    return answer.success and all(gap.accepted for gap in gaps_of(answer))


def explanation(
    text: Text, complete: Callable[[str], str], keys: Mapping[str, str], again: str, answer: Envelope
) -> list[str]:
    """Why a job has failed, and the next command; if its error names none, the one to try `again`."""
    lines = _told(text, complete, keys, answer, Paint())
    has_next = any(line.lstrip().startswith("next: ") for line in lines)
    return lines if has_next else [*lines, f"    next: {again}"]


def _told(
    text: Text, complete: Callable[[str], str], keys: Mapping[str, str], answer: Envelope, paint: Paint
) -> list[str]:
    """The text output of the job's command. That of a result includes the errors within it."""
    lines = _errors(answer, paint) if answer.data is None else text(answer.data, paint)
    told = [f"  {pasted(line, complete)}" for line in lines]
    return told + [f"    {line}" for line in key_hints(told, keys)]


def key_hints(lines: Iterable[str], keys: Mapping[str, str]) -> list[str]:
    """A job has no flags, so these say how to write the ones in the hints among the lines."""
    hints = " ".join(line for line in lines if line.lstrip().startswith("hint: "))
    flags = [flag for flag in dict.fromkeys(re.findall(r"--[\w-]+", hints)) if flag in keys]
    return [f"hint: in the job's table, {flag} is the key {keys[flag]}" for flag in flags]


def _errors(answer: Envelope, paint: Paint) -> Iterator[str]:
    for error in answer.errors:
        yield f"{paint.bad('error:')} {one_line(error.message)}"
        yield from indented_hint(error.hint)


def _ending(done: JobData, paint: Paint, *, dry_run: bool) -> tuple[str, str]:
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
        if one.answer and not (data.dry_run or one.skipped)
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
