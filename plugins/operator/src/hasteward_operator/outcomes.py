"""Describe the outcome of a task: as annotations on the cluster's object, and as an Event."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from functools import partial
from typing import NamedTuple

from hasteward.app.output.document import dumps, stamp
from hasteward.domain.errors import ExitCode
from hasteward.domain.snapshots.gaps import SAVED_WITH_GAP, SHRUNK
from hasteward.domain.units import counted, size
from hasteward_commands.triage.request import TriageData
from hasteward_monitoring.scheduling.attention import DAMAGED
from hasteward_monitoring.scheduling.tasks import Outcome, Purpose, Task, TaskKind
from hasteward_operator.policies.records import LAST_SUCCESS_ANNOTATIONS
from hasteward_operator.policies.rules import PREFIX, ClusterPolicy
from hasteward_operator.repairs.attempts import has_succeeded
from hasteward_operator.repairs.refusals import has_changed_nothing

#: the annotation with the last backups of a cluster
RECENT = "recent-backups"
_MAX_RECENT = 5
#: the annotation that says on which days a cluster was backed up
DAYS = "backup-days"
_MAX_DAYS = 30
#: all annotations of an object may have 256 KiB
_MAX_REPORT = 32 * 1024
#: This error names the databases that a cluster's backups leave out. They may be those of other tenants.
_LOGS_EXCLUDED = "logs.excluded"


@dataclass(frozen=True, slots=True)
class EventText:
    """The content of an Event. `reason` is one word in CamelCase."""

    reason: str
    message: str
    warning: bool = False


def annotations_of(task: Task, outcome: Outcome, policy: ClusterPolicy) -> dict[str, str]:
    """Return the cluster annotations, without prefix, that record a task's success; none after a failure.

    ``next-backup`` is included for users who lack the privilege to read the schedule in the BackupPolicy.
    """
    name = LAST_SUCCESS_ANNOTATIONS.get(task.kind)
    if name is None or not outcome.is_done:
        return {}
    changes = {name: stamp(outcome.ended.replace(microsecond=0))}
    if task.kind is TaskKind.BACKUP:
        changes["last-backup-duration"] = f"{(outcome.ended - outcome.begun).total_seconds():.0f}s"
    if task.kind in {TaskKind.BACKUP, TaskKind.NATIVE} and policy.backup:
        changes["next-backup"] = stamp(policy.backup.next(outcome.ended))
    return changes


def _parse_recent(recent: str) -> list[dict[str, object]]:
    """Parse the annotation ``recent-backups``. Invalid content is ignored, because users can edit it."""
    try:
        return [row for row in json.loads(recent) if isinstance(row, dict)]
    except ValueError, TypeError:
        return []


def largest_backup(recent: str) -> int | None:
    """Return the largest size in bytes in a cluster's annotation ``recent-backups``; None if it has none."""
    sizes = (row.get("size") for row in _parse_recent(recent))
    return max((value for value in sizes if type(value) is int and value > 0), default=None)


def recent_backups(before: str, task: Task, outcome: Outcome) -> str:
    """Add a finished backup to `before`, the value of the cluster's annotation ``recent-backups``.

    The result is JSON with a line for each of the last few backups, the newest first.
    """
    rows = _parse_recent(before)
    new = {
        "snapshot": str(outcome.facts.get("snapshot"))[:8],
        "time": stamp(outcome.begun.replace(microsecond=0)),
        "size": number_in(outcome.facts, "size"),
        "repository": task.repository,
    }
    others = [row for row in rows if row != new]
    rows = sorted([new, *others], key=lambda row: str(row.get("time")), reverse=True)
    return _format_rows(rows[:_MAX_RECENT])


def remaining_backups(recent: str, repository: str, before: datetime) -> str:
    """Return the annotation ``recent-backups`` without the backups that have vanished from `repository`.

    These are its backups older than `before`. The result is "" if no backup is left.
    """
    # a run begins a moment before the time of its snapshot
    cutoff = stamp(before - timedelta(seconds=2))
    rows = [
        row
        for row in _parse_recent(recent)
        if row.get("repository") != repository or str(row.get("time")) >= cutoff
    ]
    return _format_rows(rows) if rows else ""


def _format_rows(rows: Sequence[Mapping[str, object]]) -> str:
    """Format rows as a JSON array with one row per line."""
    return "[" + ",\n ".join(map(json.dumps, rows)) + "]"


def backup_days(before: str, day: date) -> str:
    """Add a backup on `day` to `before`, the value of the cluster's annotation ``backup-days``.

    ``2026-03-04 pp-p`` has a character for each day up to that date: ``p`` for a backup, ``-`` for none.
    """
    days = _parse_backup_days(before) | {day.toordinal()}
    last = max(days)
    shown = range(min(days), last + 1)[-_MAX_DAYS:]
    letters = "".join("p" if ordinal in days else "-" for ordinal in shown)
    return f"{date.fromordinal(last)} {letters}"


def _parse_backup_days(annotation: str) -> set[int]:
    """Return the ordinals of the days with a backup (``p``) in ``2026-03-04 pp-p``; none if it is invalid."""
    match = re.fullmatch(r"(\d{4}-\d\d-\d\d) ([p-]+)", annotation)
    if match is None:
        return set()
    last_date, letters = match.groups()
    try:
        last = date.fromisoformat(last_date).toordinal()
    except ValueError:
        return set()
    return {last - days_ago for days_ago, letter in enumerate(reversed(letters)) if letter == "p"}


def triage_report(data: TriageData | None) -> str | None:
    """Return a triage's result as JSON for an annotation; None if it is missing, healthy or too long."""
    if data is None or data.healthy:
        return None
    text = dumps(replace(data, details={}))
    return text if len(text) <= _MAX_REPORT else None


def event_of(task: Task, outcome: Outcome, command: Sequence[str]) -> EventText:
    """Return the Kubernetes Event for a task's outcome. It ends with `command`, the task's command line."""
    kind = camel_case(task.kind)
    command_line = shlex.join(command)
    if task.purpose is Purpose.UNPAUSE:
        kind = "Unpause"
    if has_succeeded(task.memo, outcome):
        return EventText(f"{kind}Succeeded", f"{describe_success(task, outcome)}   [{command_line}]")
    text = with_hint(failure_of(task, outcome).message, hint_of(outcome))
    return EventText(f"{kind}Failed", f"{text}   [{command_line}]", warning=True)


def camel_case(kind: str) -> str:
    """Convert a kind of task for the reason of an Event: ``native-verify`` becomes ``NativeVerify``."""
    return kind.title().replace("-", "")


def with_hint(text: str, hint: str) -> str:
    """Join an error message and the lines of its hint into one line."""
    hints = [f"hint: {line}" for line in hint.splitlines()]
    return "; ".join([text, *hints])


def hint_of(outcome: Outcome) -> str:
    """Return the advice of a failed task, as those who may see its cluster get it."""
    if outcome.error == _LOGS_EXCLUDED:
        return (
            "list what the log of the Job names in spec.logsMayContain of the BackupPolicy,"
            f" or set the annotation {PREFIX}logs-schedule=never"
        )
    return outcome.hint


class TaskFailure(NamedTuple):
    """The error code and the message of a failed task."""

    code: str
    message: str


def failure_of(task: Task, outcome: Outcome) -> TaskFailure:
    """Return why a task has failed.

    A run can complete with a bad result and no error message, such as a check that finds damage. The reason
    is then built from `outcome.facts`, the summary of its result.
    """
    facts = outcome.facts
    status = outcome.status
    if task.kind is TaskKind.BACKUP and status is ExitCode.PARTIAL:
        sizes = (
            f"{size(number_in(facts, 'size'))} instead of the usual {size(number_in(facts, 'shrunkFrom'))}"
        )
        code = outcome.error if outcome.error in SAVED_WITH_GAP else SHRUNK
        return TaskFailure(code, outcome.message or f"the backup was saved, but has {sizes}")
    if outcome.error == _LOGS_EXCLUDED:
        return TaskFailure(outcome.error, "the backups leave out data, but the logs contain every change")
    if task.kind is TaskKind.CHECK and status is ExitCode.UNPROVEN:
        message = outcome.message or _join_items(facts.get("findings")) or "the check has found damage"
        return TaskFailure(DAMAGED, message)
    if task.kind is TaskKind.VERIFY and not outcome.error:
        differences = _join_items(facts.get("differences"))
        if differences:
            return TaskFailure("verify.differs", f"the restored backup differs: {differences}")
    if task.kind is TaskKind.REPAIR and status is ExitCode.UNHEALTHY and facts.get("done"):
        message = f"{_join_items(facts['done'])}; the cluster is not healthy yet"
        return TaskFailure(outcome.error or "repair.failed", message)
    if task.kind is TaskKind.REPAIR and has_changed_nothing(outcome):
        return TaskFailure("repair.failed", "the repair has changed nothing, and the cluster is not healthy")
    ended = "without an exit status" if status is None else f"with exit status {status.value}"
    message = outcome.message or _join_items(facts.get("failed")) or f"it has ended {ended}"
    return TaskFailure(outcome.error or f"{task.kind}.failed", message)


def _join_items(texts: object) -> str:
    """Join the items of a list or mapping with semicolons. Return "" for any other value."""
    if isinstance(texts, Mapping):
        texts = [f"{name}: {text}" for name, text in texts.items()]
    return "; ".join(map(str, texts)) if isinstance(texts, list | tuple) else ""


def describe_success(task: Task, outcome: Outcome) -> str:  # noqa: C901, PLR0912  a case for each kind
    """Describe in one line what a successful task has done."""
    facts: Mapping[str, object] = outcome.facts
    count = partial(number_in, facts)
    snapshot = f"snapshot {str(facts.get('snapshot'))[:8]}"
    match task.kind:
        case TaskKind.BACKUP:
            text = f"{snapshot} in {task.repository}, {size(count('size'))}"
            if lost_tables := facts.get("lostTables"):
                text += f"; since the last backup, {lost_tables}"
        case TaskKind.LOGS:
            text = f"the logs are in {task.repository} up to {facts.get('logsUntil')}"
        case TaskKind.RESTORE | TaskKind.PLAN:
            done = f"{snapshot} was restored" if facts.get("snapshot") else "undone"
            text = f"{done}: {_join_items(facts.get('restored')) or 'nothing'}"
        case TaskKind.NATIVE:
            text = f"backup {facts.get('native')} is completed (reported by the database's operator)"
        case TaskKind.REPAIR if facts.get("done"):
            text = _join_items(facts["done"])
        case TaskKind.REPAIR:
            treated = facts.get("treated") or {}
            members = treated.items() if isinstance(treated, Mapping) else ()
            text = (
                ", ".join(f"{member} repaired by {how}" for member, how in members) or "no repair was needed"
            )
        case TaskKind.COPY:
            text = f"{counted(count('copied'), 'backup')} copied from {task.repository} to {task.target}"
        case TaskKind.VERIFY:
            verdict = facts.get("verdict")
            compared = f"was restored and compared: {verdict}"
            text = f"{snapshot} {'loads, but was not compared' if verdict == 'loads' else compared}"
        case TaskKind.NATIVE_VERIFY:
            text = "the data was recovered from the database's own logs, and read"
        case TaskKind.PRUNE:
            text = f"{counted(count('removed'), 'backup')} removed, {count('kept')} kept"
            if pinned := count("keptAfterLoss"):
                text += f" ({pinned} only pinned after losses)"
        case TaskKind.CHECK:
            text = "no damage found"
        case TaskKind.STATS:
            text = f"{counted(count('backups'), 'backup')}, {size(count('stored'))}"
    return f"{text}; its last commit was at {facts['lastCommit']}" if facts.get("lastCommit") else text


def number_in(facts: Mapping[str, object], name: str) -> int:
    """Return a number in the facts of an outcome; 0 if they lack it."""
    value = facts.get(name)
    return value if isinstance(value, int) else 0
