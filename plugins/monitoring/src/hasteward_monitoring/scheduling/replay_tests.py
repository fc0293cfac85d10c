"""Decide what the restore tests of a cluster's saved logs say about them now.

A replay fails if the logs need something that their backup lacks. So a later backup ends the alert, although
no test has passed yet.
"""

from __future__ import annotations

from collections.abc import Sequence
from datetime import datetime, timedelta

from hasteward_monitoring.scheduling.evidence import (
    Fact,
    FailedRun,
    Promised,
    ReplayTest,
    SavedLogs,
    Scheduled,
)
from hasteward_monitoring.scheduling.point_in_time import is_declined
from hasteward_monitoring.scheduling.promise import TaskKind
from hasteward_monitoring.scheduling.saved_logs import LOGS_BROKEN, log_failure

#: the code of the error, and of the reason, if logs do not replay onto a backup
REPLAY_FAILED = "recovery.replay"
#: what precedes the command of that test in a hint
TEST_AFTER_BACKUP = "to test the logs after that backup, once the log job has run"


def what_is_at_stake(cause: str) -> str:
    """Return the message for logs that do not replay for this `cause`."""
    return f"if the server is lost, the writes since the last backup cannot all be recovered: {cause}"


def failed_replay(facts: Sequence[Fact]) -> ReplayTest | None:
    """Return the last test of the saved logs if it has failed. `facts` are all about the same cluster."""
    return next((fact for fact in facts if isinstance(fact, ReplayTest) and fact.failure), None)


def is_cured(facts: Sequence[Fact], since: datetime) -> bool:
    """Return whether a backup has followed the logs whose tests have failed from the time `since` on.

    That takes the time of the last test, which may have failed on that backup too.
    """
    if test := failed_replay(facts):
        return test.is_superseded or _has_backup_after(test.time, facts)
    has_passed = any(isinstance(fact, ReplayTest) and fact.time > since for fact in facts)
    return has_passed and _has_backup_after(since, facts)


def _has_backup_after(moment: datetime, facts: Sequence[Fact]) -> bool:
    # Not every backup helps, so a scheduler's word counts only if no repository shows the logs.
    stored = [fact.backed_up for fact in facts if isinstance(fact, SavedLogs)]
    return any(time > moment for time in stored or map(_last_backup, facts) if time)


def has_break(facts: Sequence[Fact]) -> bool:
    """Return whether the saved logs have a break that no new chain has followed yet."""
    is_stored = any(isinstance(fact, SavedLogs) and fact.broken for fact in facts)
    return is_stored or LOGS_BROKEN in map(log_failure, facts)


def are_logs_untested(facts: Sequence[Fact]) -> bool:
    """Return whether logs are saved, and nothing shows that a test has ever replayed them."""
    if is_declined(facts) or has_break(facts):
        return False
    return any(map(_shows_saved_logs, facts)) and not any(map(_shows_test, facts))


def _last_backup(fact: Fact) -> datetime | None:
    """Return when a scheduler's last backup was begun, if the fact is about that."""
    match fact:
        case Scheduled() if fact.command == TaskKind.BACKUP:
            return fact.last
        case Promised() if fact.promise.kind is TaskKind.BACKUP and fact.record.succeeded:
            return fact.record.succeeded - timedelta(seconds=fact.record.seconds or 0)
        case _:
            return None


def _shows_saved_logs(fact: Fact) -> bool:
    if isinstance(fact, Promised) and fact.promise.kind is TaskKind.LOGS:
        return bool(fact.record.due and fact.record.succeeded)
    return isinstance(fact, SavedLogs)


def _shows_test(fact: Fact) -> bool:
    """Return whether the fact is the trace of a test. Before 0.2.3, only its scheduler recorded a success."""
    match fact:
        case ReplayTest():
            return True
        case SavedLogs():
            return fact.was_replayed
        case FailedRun():
            return fact.command == TaskKind.NATIVE_VERIFY or fact.code == REPLAY_FAILED
        case Scheduled():
            return fact.command == TaskKind.NATIVE_VERIFY and fact.last is not None
        case Promised():
            has_ended = fact.record.succeeded or fact.record.error
            return fact.promise.kind is TaskKind.NATIVE_VERIFY and bool(has_ended)
        case _:
            return False
