"""What a new timer is about to do needs no attention, and hides nothing else."""

from __future__ import annotations

from dataclasses import replace
from datetime import UTC, datetime, timedelta

from hasteward_monitoring.scheduling.attention import attention_reasons
from hasteward_monitoring.scheduling.evidence import Fact, FirstStart, PointInTime, SavedLogs, Scheduled

NOW = datetime(2027, 1, 4, 12, tzinfo=UTC)
LONG_AGO = NOW - timedelta(days=2)
START = FirstStart(NOW)
BACKUP = Scheduled("backup", "disk", LONG_AGO, LONG_AGO + timedelta(days=1), "run", has_never_run=True)
LOGS = replace(BACKUP, command="logs")
NO_BASE = PointInTime("recovery.no_base", "no backup", "", "-c db", "off", wanted=True)
BREAK = SavedLogs("disk", LONG_AGO, LONG_AGO, "-c db", base="1a2b", broken="another server", has_data=True)


def codes(*facts: Fact) -> list[str]:
    return [reason.code for reason in attention_reasons(facts, NOW)]


def test_a_first_run_is_awaited_only_while_the_timer_is_new() -> None:
    assert codes(START, BACKUP, LOGS, NO_BASE) == codes(START, LOGS, BREAK) == []
    assert codes(BACKUP, LOGS, NO_BASE) == ["backup.late", "logs.late", "recovery.lost"]


def test_what_no_first_run_puts_right_still_needs_attention() -> None:
    assert codes(START, BACKUP, replace(BACKUP, repository="other", has_never_run=False)) == ["backup.late"]
    assert codes(START, LOGS, replace(BREAK, has_data=False)) == ["logs.broken"]
    assert codes(START, BACKUP, replace(NO_BASE, code="recovery.off")) == ["recovery.lost"]
