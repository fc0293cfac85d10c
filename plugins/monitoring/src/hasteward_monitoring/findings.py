"""Split the answer of a command into the parts that observers report: its own outcome, and its findings."""

from __future__ import annotations

import re
from collections.abc import Iterator
from dataclasses import replace
from typing import TYPE_CHECKING

from hasteward.app import traits
from hasteward.app.observing.assignment import Assignment
from hasteward.app.output.results import Envelope
from hasteward.domain.errors import ExitCode
from hasteward.domain.run import RunPart
from hasteward.domain.snapshots.gaps import MORE_GAPS, UNCOMPARED, BackupGap
from hasteward.domain.suggestion import Advised, CommandHint, Suggestion, suggestions_in
from hasteward.ports.optional import provides
from hasteward_monitoring.notifications import notice_part, reason_part, titled, with_completed_commands

# The modules of `scheduling` are slow to import, and a run without problems needs none of them.
if TYPE_CHECKING:
    from hasteward_monitoring.scheduling.attention import Reason
    from hasteward_monitoring.scheduling.evidence import Fact, FailedRun


def failure_job_key(key: str) -> str:
    """Return the `RunPart.job` of the alarm which says that the job `key` has failed.

    An alarm stays open while its `job` is in `RunOutcome.standing`. The plain key is there as long as the job
    is scheduled, but this one only as long as the job's last attempt is a failure.
    """
    return f"{key} failing"


def gap_key(gap_id: str) -> str:
    """Return the key of a gap's alarm, which is the same whichever command has found the gap."""
    return f"gap {gap_id}"


def damage_key(location: str) -> str:
    """Return the key of a damaged repository's alarm, which is the same whichever command raises it."""
    return f"damage {location}"


def gaps_of(answer: Envelope) -> tuple[BackupGap, ...]:
    """Return the gaps that a `backup` has stored or an `accept` has accepted; none for other commands."""
    if answer.command in {"backup", "accept"} and provides(answer.data, traits.WithGaps):
        return tuple(answer.data.gaps)
    return ()


def parts_of(work: Assignment, answer: Envelope) -> list[RunPart]:
    """Return the parts for observers: the outcome of the work itself, then its findings.

    Findings are gaps, damage to the repository, a lack of space and dropped databases. Each is a part of its
    own, so that it is notified and resolved separately. Its `scope` and `job` say which later check can
    resolve it.
    """
    topic = titled(work.subject, work.task or answer.command)
    if _is_mistake(work, answer):
        return [RunPart(work.key, topic, kind="mistake")]
    covers = _checked_scopes(work, answer)
    outcome = RunPart(work.key, topic, topic=topic, covers=covers)
    if answer.success and not answer.warnings and not gaps_of(answer):
        return [outcome]  # every finding comes from a warning or a gap
    from hasteward_monitoring.scheduling.attention import DAMAGED, GAP, SPACE, attention_reasons

    job = work.key if work.is_job else ""
    facts = list(_findings(work, answer))
    if not answer.success:
        failure = _failure(work, answer)
        facts.insert(0, failure)
        # "explained" is no alarm. It stays so only if a finding, such as a gap, accounts for the failure.
        outcome = replace(outcome, error=failure.code, text=(topic, failure.cause), kind="explained")
    findings = [RunPart(gap_key(gap.id), topic, kind="accepted") for gap in gaps_of(answer) if gap.accepted]
    for reason in attention_reasons(facts, answer.timestamp):
        if reason.about == GAP:
            part = reason_part(work.subject, with_completed_commands(reason, work.completed))
            findings.append(replace(part, key=gap_key(reason.item), scope=_series_scope(work), job=job))
        elif reason.code == DAMAGED:
            key = damage_key(work.location)
            checking_job = job if answer.command == "check" else ""
            findings.append(replace(_repository_part(work, reason), key=key, scope=key, job=checking_job))
        elif reason.about == SPACE:
            # never reported as resolved: after a small backup, the lack of a warning proves nothing
            findings.append(_repository_part(work, reason))
        else:  # the failure of the work itself
            part = reason_part(work.subject, reason)
            outcome = replace(part, key=work.key, job=failure_job_key(job) if job else "")
            if answer.command == "backup" and not work.is_job:
                # Nobody may repeat this command, so any backup that saves its data ends the alarm.
                outcome = replace(outcome, scope=_series_scope(replace(work, selection=work.wider_selection)))
    findings.extend(_dropped_database_notices(work, answer))
    return [replace(outcome, topic=topic, covers=covers), *findings]


def _is_mistake(work: Assignment, answer: Envelope) -> bool:
    """Return whether a person at a terminal has mistyped the command, or was told that it changes nothing.

    The same error is an alarm without a terminal, or if the very command has worked before: a cron line fails
    like that when its database is gone, and nobody reads its output.
    """
    if not work.is_at_terminal or work.has_worked or not answer.errors:
        return False
    is_invalid = answer.exit_code in {ExitCode.USAGE, ExitCode.INVALID}
    is_refused_restore = answer.command == "restore" and answer.exit_code == ExitCode.REFUSED
    return is_invalid or is_refused_restore or answer.errors[0].code == "gate.yes"


def _series_scope(work: Assignment) -> str:
    """Return the scope of alarms about this series of backups, which a later backup of it can resolve."""
    return f"{work.cluster} {work.location} {work.selection}"


def _dropped_database_notices(work: Assignment, answer: Envelope) -> Iterator[RunPart]:
    """Yield a one-time notice for each warning that a database was dropped since the last backup."""
    for warning in answer.warnings:
        if warning.code == "backup.dropped":
            notice = notice_part(
                work.subject,
                warning.code,
                summary="a database was dropped",
                text=warning.message,
                command=work.completed(Suggestion("get backups")),
            )
            yield replace(notice, scope=_series_scope(work))


def _checked_scopes(work: Assignment, answer: Envelope) -> tuple[str, ...]:
    """Return the scopes that the run has fully checked: alarms there are resolved unless found again."""
    if _lists_all_gaps(answer) or (answer.command == "logs" and answer.success):
        return (_series_scope(work),)
    if answer.command == "check" and answer.success:
        return (damage_key(work.location),)
    return ()


def _repository_part(work: Assignment, reason: Reason) -> RunPart:
    """Build the alarm for a problem of the whole repository, not of one cluster."""
    return reason_part(reason.repository, replace(reason, next=work.for_repository(reason.next)))


def _lists_all_gaps(answer: Envelope) -> bool:
    """Return whether the answer is of an ordinary backup that was compared and lists all its gaps.

    Only such a backup proves that an earlier gap has closed.
    """
    snapshot_type = answer.data.type if provides(answer.data, traits.WithSnapshot) else ""
    is_saved = answer.command == "backup" and snapshot_type == "backup"
    return is_saved and all(
        gap.accepted or gap.code not in {*UNCOMPARED, MORE_GAPS} for gap in gaps_of(answer)
    )


def _failure(work: Assignment, answer: Envelope) -> FailedRun:
    """Describe a failed run for a notification, with its cause, a hint and exactly one command to run."""
    from hasteward_monitoring.scheduling.evidence import FailedRun

    code = "job.failed" if work.is_job else "run.failed"
    cause = f"it exited with status {answer.exit_code}"
    lines: list[str] = []
    if answer.errors:
        code = answer.errors[0].code
        cause = "; ".join(error.message for error in answer.errors)
        lines = work.advice(answer.errors[0].hint)
    commands = [line for line in lines if isinstance(line, CommandHint)]
    if len(commands) > 1:
        lines = lines[: lines.index(commands[0])]  # the rest explains the other commands
    hint = "\n".join(line for line in lines if not isinstance(line, CommandHint))
    # A message shows the command last, so a hint that followed it with "then" has to be reworded.
    hint = re.sub(r"(?m)^then ", "after the command below, ", hint)
    command = commands[0] if commands else work.again
    task = work.task or answer.command
    return FailedRun(task, work.repository, code, cause, command, answer.timestamp, work.succeeded, hint)


def _findings(work: Assignment, answer: Envelope) -> Iterator[Fact]:
    """Yield the problems that the answer reveals: open gaps, and a damaged or nearly full repository."""
    from hasteward_monitoring.scheduling.attention import FULL
    from hasteward_monitoring.scheduling.evidence import Damaged, Gaps, NearlyFull

    gaps = gaps_of(answer)
    if answer.command == "backup" and any(not gap.accepted for gap in gaps):
        yield Gaps(work.repository, gaps, "")
    for warning in answer.warnings:
        if warning.code == "repository.damaged":
            yield Damaged(work.repository, warning.message, "")
        elif warning.code == FULL:
            text = warning.message.cause if isinstance(warning.message, Advised) else warning.message
            # For a copy, only the flags of the suggested prune say which of its targets is full.
            prunes = suggestions_in(warning.message, "prune")
            flags = prunes[0].without("--dry-run").flags if prunes else ""
            repository = f"copy of {work.repository}" if answer.command == "copy" else work.repository
            yield NearlyFull(repository, text, flags)
