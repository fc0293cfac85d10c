"""Decide whether anybody relies on a cluster's point-in-time recovery, so that its loss needs attention.

A binary log alone says nothing: some servers write one anyway, and replication needs one. Nor does a native
backup, which may be a volume snapshot without any archive.
"""

from __future__ import annotations

from collections.abc import Sequence

from hasteward_monitoring.scheduling.evidence import Fact, Gaps, PointInTime, Promised, SavedLogs, Scheduled
from hasteward_monitoring.scheduling.promise import TaskKind
from hasteward_monitoring.scheduling.saved_logs import log_failure

#: gap code: a backup that was asked for a position in the log has none
NO_POSITION = "dump.no_recovery"
#: the errors of a recovery that finds no backup to start from
NO_BASE = frozenset({"recovery.no_base", "recovery.no_base_backup"})
_OFF = "recovery.off"
_RECOVERY_TASKS = (TaskKind.NATIVE_VERIFY, TaskKind.LOGS)


def needs_attention(fact: PointInTime, facts: Sequence[Fact]) -> bool:
    """Return whether the missing recovery is a reason of its own. `facts` are all about the same cluster."""
    if is_declined(facts) or not _is_expected(facts):
        return False
    if any(map(_has_position_gap, facts)) or any(map(_has_stopped_logs, facts)):
        return False
    if fact.code == _OFF and not fact.configured and any(map(_awaits_first_logs, facts)):
        return False
    return not (fact.code in NO_BASE and any(map(is_first_backup_missing, facts)))


def recovery_notes(facts: Sequence[Fact]) -> list[PointInTime]:
    """Return why a cluster has no point-in-time recovery, if nobody has asked for it or declined it."""
    if is_declined(facts) or _is_expected(facts):
        return []
    return [fact for fact in facts if isinstance(fact, PointInTime) and not fact.unread]


def is_declined(facts: Sequence[Fact]) -> bool:
    """Return whether the user has said that the cluster needs no point-in-time recovery."""
    return any(isinstance(fact, PointInTime) and fact.wanted is False for fact in facts)


def _is_expected(facts: Sequence[Fact]) -> bool:
    return any(map(_asks_for_recovery, facts))


def _asks_for_recovery(fact: Fact) -> bool:
    """Return whether the fact is a setting, an archive or a scheduled task that is only of use for that."""
    match fact:
        case PointInTime():
            return bool(fact.wanted) or fact.configured
        case SavedLogs():
            return True
        case Scheduled():
            return fact.command in _RECOVERY_TASKS
        case Promised():
            return fact.promise.kind in _RECOVERY_TASKS and fact.record.due is not None
        case _:
            return False


def _has_stopped_logs(fact: Fact) -> bool:
    """Return whether the fact already says why no more logs are saved."""
    return bool(log_failure(fact) or (isinstance(fact, SavedLogs) and fact.broken))


def _awaits_first_logs(fact: Fact) -> bool:
    """Return whether a log job has yet to begin the recovery. If it is late or fails, that is the reason."""
    return isinstance(fact, Scheduled) and fact.command == TaskKind.LOGS and fact.last is None


def _has_position_gap(fact: Fact) -> bool:
    """Return whether a backup's gap reports the problem. It may have been accepted."""
    return isinstance(fact, Gaps) and any(gap.code == NO_POSITION for gap in fact.gaps)


def is_first_backup_missing(fact: Fact) -> bool:
    """Return whether the fact already says that a scheduled backup has never been made."""
    match fact:
        case Scheduled():
            return fact.command == TaskKind.BACKUP and fact.last is None and fact.due is None
        case Promised():
            return fact.promise.kind is TaskKind.NATIVE and fact.missing
        case _:
            return False
