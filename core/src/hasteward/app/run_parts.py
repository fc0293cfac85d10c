"""Gather the facts in the answer of a command, and make parts for observers of their verdict."""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from datetime import datetime

from hasteward.app.news import notice_part, reason_part, titled
from hasteward.app.results import Envelope
from hasteward.domain.gaps import MORE, NOT_COMPARED, BackupGap
from hasteward.domain.run import RunPart
from hasteward.scheduling.evidence import Damaged, Fact, FailedRun, Gaps, NearlyFull
from hasteward.scheduling.verdict import DAMAGED, FULL, GAP, SPACE, Reason, verdict


@dataclass(frozen=True, slots=True)
class Assignment:
    """What a command or a job was to do. `key` is the same whenever it is done.

    `name` and `repository` are the names that people know; `cluster`, `location` and `selection` tell the
    data from other data. `advice` turns a hint into lines, with commands that lead to this data. `again` is
    the command after a failure that suggests none.
    """

    key: str
    cluster: tuple[str, str, str]
    name: str
    advice: Callable[[str], list[str]]
    again: str
    repository: str = ""
    location: str = ""
    selection: str = ""
    succeeded: datetime | None = None
    is_job: bool = False
    #: completes a command that is about the whole repository
    for_repository: Callable[[str], str] = str

    @property
    def subject(self) -> str:
        """Which data, for people."""
        return self.name or self.repository

    def completed(self, command: str) -> str:
        """The command with the flags that lead to this data."""
        return self.advice(command)[0].partition(": ")[2]


def failing(key: str) -> str:
    """The `job` of a job's own failure, which does not stand any longer than the job's history has it."""
    return f"{key} failing"


def gap_key(gap_id: str) -> str:
    """The key of a gap's part, whoever has found the gap."""
    return f"gap {gap_id}"


def damage_key(location: str) -> str:
    """The key of the part for a damaged repository, whoever has found the damage."""
    return f"damage {location}"


def gaps_of(answer: Envelope) -> tuple[BackupGap, ...]:
    """Those that the command has stored or accepted."""
    return tuple(getattr(answer.data, "gaps", ())) if answer.command in {"backup", "accept"} else ()


def parts_of(work: Assignment, answer: Envelope) -> list[RunPart]:
    """The part of the work itself, then what it has found."""
    series, damage = f"{work.cluster} {work.location} {work.selection}", damage_key(work.location)
    job, topic = work.key if work.is_job else "", titled(work.subject, answer.command)
    own, facts = RunPart(work.key, topic), list(_findings(work, answer))
    if not answer.success:
        facts.insert(0, failure := _failure(work, answer))
        own = replace(own, error=failure.code, text=(topic, failure.cause), kind="explained")
    found = [RunPart(gap_key(gap.id), topic, kind="accepted") for gap in gaps_of(answer) if gap.accepted]
    is_check = answer.command == "check"
    for reason in verdict(facts, answer.timestamp):
        if reason.about == GAP:
            part = reason_part(work.subject, replace(reason, next=work.completed(reason.next)))
            found.append(replace(part, key=gap_key(reason.item), scope=series, job=job))
        elif reason.code == DAMAGED:
            part = _of_repository(work, reason)
            found.append(replace(part, key=damage, scope=damage, job=job if is_check else ""))
        elif reason.about == SPACE:
            # it is never "well again": after a small backup, the lack of a warning proves nothing
            found.append(_of_repository(work, reason))
        else:
            own = replace(reason_part(work.subject, reason), key=work.key, job=job and failing(job))
    for warning in answer.warnings:
        if warning.code == "backup.dropped":
            said = "a database was dropped", warning.message, work.completed("hasteward get backups")
            found.append(replace(notice_part(work.subject, warning.code, *said), scope=series))
    covers = (series,) if _knows_gaps(answer) else (damage,) if is_check and answer.success else ()
    return [replace(own, topic=topic, covers=covers), *found]


def _of_repository(work: Assignment, reason: Reason) -> RunPart:
    return reason_part(reason.repository, replace(reason, next=work.for_repository(reason.next)))


def _knows_gaps(answer: Envelope) -> bool:
    """Only an ordinary backup that was compared, and names all its gaps, shows that one has closed."""
    is_saved = answer.command == "backup" and getattr(answer.data, "type", "") == "backup"
    return is_saved and all(gap.accepted or gap.code not in {NOT_COMPARED, MORE} for gap in gaps_of(answer))


def _failure(work: Assignment, answer: Envelope) -> FailedRun:
    code, cause = "job.failed" if work.is_job else "run.failed", f"it ended with exit code {answer.exit_code}"
    lines: list[str] = []
    if answer.errors:
        code, cause = answer.errors[0].code, "; ".join(error.message for error in answer.errors)
        lines = work.advice(answer.errors[0].hint)
    commands = [line for line in lines if line.startswith("next: ")]
    if commands[1:]:
        lines = lines[: lines.index(commands[0])]  # the rest explains the other commands
    hint = "\n".join(line.removeprefix("hint: ") for line in lines if line not in commands)
    hint = re.sub(r"(?m)^then ", "after the command below, ", hint)
    command = commands[0].removeprefix("next: ") if commands else work.again
    return FailedRun(
        answer.command, work.repository, code, cause, command, answer.timestamp, work.succeeded, hint
    )


def _findings(work: Assignment, answer: Envelope) -> Iterator[Fact]:
    gaps = gaps_of(answer)
    if answer.command == "backup" and any(not gap.accepted for gap in gaps):
        yield Gaps(work.repository, gaps, "")
    for warning in answer.warnings:
        if warning.code == "repository.damaged":
            yield Damaged(work.repository, warning.message, "")
        elif warning.code == FULL:
            # only the command in the warning says which target of a copy it is
            text, _, remedy = warning.message.partition("; ")
            flags = remedy.partition("hasteward prune ")[2].removesuffix("--dry-run").strip()
            yield NearlyFull(
                f"copy of {work.repository}" if answer.command == "copy" else work.repository, text, flags
            )
