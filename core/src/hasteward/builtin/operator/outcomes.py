"""Describe the outcome of a task: as annotations on the cluster's object, and as an Event."""

from __future__ import annotations

import contextlib
import json
import re
import shlex
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import date, datetime, timedelta
from functools import partial

from hasteward.app.document import dumps, stamp
from hasteward.builtin.operator.policies.promises import LAST
from hasteward.builtin.operator.policies.rules import ClusterPolicy
from hasteward.builtin.triage.request import TriageData
from hasteward.domain.errors import ExitCode
from hasteward.domain.gaps import SAVED_WITH_GAP, SHRUNK
from hasteward.domain.units import counted, size
from hasteward.scheduling.tasks import Outcome, Purpose, Task, TaskKind
from hasteward.scheduling.verdict import DAMAGED

#: the annotation with the last backups of a cluster, and their number
RECENT, _MAX_RECENT = "recent-backups", 5
#: the annotation that says on which days a cluster was backed up, and their number
DAYS, _MAX_DAYS = "backup-days", 30
#: all annotations of an object may have 256 KiB
_MAX_REPORT = 32 * 1024


@dataclass(frozen=True, slots=True)
class EventText:
    """The content of an Event. `reason` is one word in CamelCase."""

    reason: str
    message: str
    warning: bool = False


def annotations_of(task: Task, outcome: Outcome, policy: ClusterPolicy) -> dict[str, str]:
    """The annotations to change, without their prefix. A failure changes none.

    The time of the next backup is for users who may not read the BackupPolicy.
    """
    name = LAST.get(task.kind)
    if name is None or not outcome.is_done:
        return {}
    found = {name: stamp(outcome.ended.replace(microsecond=0))}
    if task.kind is TaskKind.BACKUP:
        found["last-backup-duration"] = f"{(outcome.ended - outcome.begun).total_seconds():.0f}s"
    if task.kind in {TaskKind.BACKUP, TaskKind.NATIVE} and policy.backup:
        found["next-backup"] = stamp(policy.backup.next(outcome.ended))
    return found


def _rows(recent: str) -> list[dict[str, object]]:
    """Whoever may change the cluster's object may have written anything there."""
    try:
        return [one for one in json.loads(recent) if isinstance(one, dict)]
    except (ValueError, TypeError):
        return []


def largest_backup(recent: str) -> int | None:
    """The largest size in the annotation `RECENT`; None if it has none."""
    sizes = (row.get("size") for row in _rows(recent))
    return max((one for one in sizes if type(one) is int and one > 0), default=None)


def recent_backups(before: str, task: Task, outcome: Outcome) -> str:
    """The annotation `RECENT` after a backup: JSON with one line for each, the newest first."""
    rows = _rows(before)
    new = {
        "snapshot": str(outcome.facts.get("snapshot"))[:8],
        "time": stamp(outcome.begun.replace(microsecond=0)),
        "size": number_in(outcome.facts, "size"),
        "repository": task.repository,
    }
    rows = sorted(
        (new, *(one for one in rows if one != new)), key=lambda one: str(one.get("time")), reverse=True
    )
    return _lines(rows[:_MAX_RECENT])


def remaining_backups(recent: str, repository: str, before: datetime) -> str:
    """The annotation `RECENT` without a repository's backups from `before` that time; "" if none remains."""
    # a run begins a moment before the time of its snapshot
    border = stamp(before - timedelta(seconds=2))
    rows = [
        row for row in _rows(recent) if row.get("repository") != repository or str(row.get("time")) >= border
    ]
    return _lines(rows) if rows else ""


def _lines(rows: Sequence[Mapping[str, object]]) -> str:
    return "[" + ",\n ".join(map(json.dumps, rows)) + "]"


def backup_days(before: str, day: date) -> str:
    """The annotation `DAYS` after a backup: ``2026-03-04 pp-p`` has a letter for each day up to that one."""
    found = re.fullmatch(r"(\d{4}-\d\d-\d\d) ([p-]+)", before)
    days = {day.toordinal()}
    with contextlib.suppress(ValueError):
        last, letters = (date.fromisoformat(found[1]), found[2]) if found else (day, "")
        days |= {last.toordinal() - ago for ago, letter in enumerate(reversed(letters)) if letter == "p"}
    shown = range(min(days), max(days) + 1)[-_MAX_DAYS:]
    return f"{date.fromordinal(max(days))} {''.join('p' if one in days else '-' for one in shown)}"


def triage_report(data: TriageData | None) -> str | None:
    """The annotation with the answer of a triage; None if the cluster is healthy, or the answer too long."""
    text = "" if data is None or data.healthy else dumps(replace(data, details={}))
    return text if 0 < len(text) <= _MAX_REPORT else None


def event_of(task: Task, outcome: Outcome, command: Sequence[str]) -> EventText:
    """The Event for an outcome. It ends with the command that does the same as the task."""
    kind, shown = camel_case(task.kind), shlex.join(command)
    if task.purpose is Purpose.UNPAUSE:
        kind = "Unpause"
    if outcome.succeeded:
        return EventText(f"{kind}Succeeded", f"{result_of(task, outcome)}   [{shown}]")
    text = with_hint(failure_of(task, outcome)[1], outcome.hint)
    return EventText(f"{kind}Failed", f"{text}   [{shown}]", warning=True)


def camel_case(kind: str) -> str:
    """A kind of task, as the reason of an Event has it."""
    return kind.title().replace("-", "")


def with_hint(text: str, hint: str) -> str:
    """A cause and its advice, in one line."""
    return "; ".join((text, *(f"hint: {line}" for line in hint.splitlines())))


def failure_of(task: Task, outcome: Outcome) -> tuple[str, str]:
    """The code and the text of what made a task fail. A run with a result may have reported no error."""
    facts, status = outcome.facts, outcome.status
    if task.kind is TaskKind.BACKUP and status is ExitCode.PARTIAL:
        sizes = (
            f"{size(number_in(facts, 'size'))} instead of the usual {size(number_in(facts, 'shrunkFrom'))}"
        )
        code = outcome.error if outcome.error in SAVED_WITH_GAP else SHRUNK
        return code, outcome.message or f"the backup was saved, but has {sizes}"
    if task.kind is TaskKind.CHECK and status is ExitCode.UNPROVEN:
        return DAMAGED, outcome.message or _listed(facts.get("findings")) or "the check has found damage"
    if (
        task.kind is TaskKind.VERIFY
        and not outcome.error
        and (differences := _listed(facts.get("differences")))
    ):
        return "verify.differs", f"the restored backup differs: {differences}"
    if task.kind is TaskKind.REPAIR and status is ExitCode.UNHEALTHY and facts.get("done"):
        return outcome.error or "repair.failed", f"{_listed(facts['done'])}; the cluster is not healthy yet"
    ended = "without an exit status" if status is None else f"with exit status {status.value}"
    text = outcome.message or _listed(facts.get("failed")) or f"it has ended {ended}"
    return outcome.error or f"{task.kind}.failed", text


def _listed(texts: object) -> str:
    if isinstance(texts, Mapping):
        texts = [f"{name}: {text}" for name, text in texts.items()]
    return "; ".join(map(str, texts)) if isinstance(texts, list | tuple) else ""


def result_of(task: Task, outcome: Outcome) -> str:  # noqa: C901  a case for each kind
    """What a task has done that has succeeded."""
    facts: Mapping[str, object] = outcome.facts
    count = partial(number_in, facts)
    snapshot = f"snapshot {str(facts.get('snapshot'))[:8]}"
    match task.kind:
        case TaskKind.BACKUP:
            text = f"{snapshot} in {task.repository}, {size(count('size'))}"
        case TaskKind.RESTORE | TaskKind.PLAN:
            done = f"{snapshot} was restored" if facts.get("snapshot") else "undone"
            text = f"{done}: {_listed(facts.get('restored')) or 'nothing'}"
        case TaskKind.NATIVE:
            text = f"backup {facts.get('native')} is completed (reported by the database's operator)"
        case TaskKind.REPAIR if facts.get("done"):
            text = _listed(facts["done"])
        case TaskKind.REPAIR:
            treated = facts.get("treated") or {}
            members = treated.items() if isinstance(treated, Mapping) else ()
            text = (
                ", ".join(f"{member} repaired by {how}" for member, how in members) or "no repair was needed"
            )
        case TaskKind.COPY:
            text = f"{counted(count('copied'), 'backup')} copied from {task.repository} to {task.target}"
        case TaskKind.VERIFY:
            text = f"{snapshot} was restored and compared: {facts.get('verdict')}"
        case TaskKind.NATIVE_VERIFY:
            text = "the data was recovered from the database's own logs, and read"
        case TaskKind.PRUNE:
            text = f"{counted(count('removed'), 'backup')} removed, {count('kept')} kept"
        case TaskKind.CHECK:
            text = "no damage found"
        case TaskKind.STATS:
            text = f"{counted(count('backups'), 'backup')}, {size(count('stored'))}"
    return f"{text}; its last commit is of {facts['lastCommit']}" if facts.get("lastCommit") else text


def number_in(facts: Mapping[str, object], name: str) -> int:
    """A number in the facts of an outcome; 0 if they lack it."""
    found = facts.get(name)
    return found if isinstance(found, int) else 0
