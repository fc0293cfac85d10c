"""The whole reason that the verdict gives for each kind of fact: its words, its times and its command."""

from __future__ import annotations

import time
from collections.abc import Iterator
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from hasteward.domain.snapshots.gaps import BackupGap
from hasteward_monitoring.scheduling.attention import Reason, attention_reasons, breaks_promise, promise_of
from hasteward_monitoring.scheduling.evidence import (
    AbandonedScratch,
    Damaged,
    Fact,
    FailedRun,
    Gaps,
    InterruptedRepair,
    NearlyFull,
    Obstacle,
    PointInTime,
    Promised,
    RefusedRepair,
    Scheduled,
    Triaged,
    Uncovered,
)
from hasteward_monitoring.scheduling.promise import Breach, Promise, PromiseRecord, TaskKind

NOW = datetime(2026, 3, 2, 12, tzinfo=UTC)
YESTERDAY = NOW - timedelta(days=1)
LAST_WEEK = NOW - timedelta(days=7)
RUN = "hasteward run"
FAILED = FailedRun("backup", "near", "dump.failed", "no answer", RUN, YESTERDAY, LAST_WEEK, hint="start it")
LATE = Scheduled("backup", "near", last=LAST_WEEK, due=YESTERDAY, next=RUN, hint="start the timer")
MISSING = Scheduled("backup", "near", last=None, due=None, next=RUN)
GAP = BackupGap("a1", "dump.rights", "shop", "shop cannot be read", YESTERDAY, last_without_time=LAST_WEEK)


@pytest.fixture
def east_of_utc() -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("TZ", "EAST-9")
        time.tzset()
        yield
    time.tzset()


def only_reason(fact: Fact) -> Reason:
    (reason,) = attention_reasons([fact], NOW)
    return reason


@pytest.mark.parametrize(
    ("state", "summary", "unread"),
    [
        ("degraded", "degraded", False),
        ("unknown", "health is unknown", False),
        ("unread", "health is unknown", True),
    ],
)
def test_an_unhealthy_cluster_leads_to_a_triage(state: str, summary: str, unread: bool) -> None:
    assert only_reason(Triaged(state, "db-2 is silent", "-c db")) == Reason(
        "health",
        "",
        NOW,
        f"health.{state}",
        "db-2 is silent",
        summary,
        "hasteward triage -c db",
        unread=unread,
    )


@pytest.mark.parametrize(
    ("code", "summary"),
    [
        ("dump.failed", "backup failed"),
        ("backup.gap", "backup has a gap"),
        ("backup.shrunk", "backup has shrunk"),
    ],
)
def test_a_failed_run_has_its_cause_and_its_last_success(code: str, summary: str) -> None:
    assert only_reason(replace(FAILED, code=code)) == Reason(
        "backup", "near", YESTERDAY, code, "no answer", summary, RUN, hint="start it", last_good=LAST_WEEK
    )


@pytest.mark.usefixtures("east_of_utc")
def test_a_late_run_says_in_utc_when_it_was_due() -> None:
    text = "a backup was due at 2026-03-01 12:00 UTC"

    assert only_reason(LATE) == Reason(
        "backup", "near", YESTERDAY, "backup.late", text, "backup is late", RUN, "start the timer", LAST_WEEK
    )


def test_each_late_series_is_a_reason_of_its_own() -> None:
    facts = [replace(LATE, series=series, why="none for a week") for series in ("/etc", "/srv")]

    assert [(reason.item, reason.text) for reason in attention_reasons(facts, NOW)] == [
        ("/etc", "none for a week (/etc)"),
        ("/srv", "none for a week (/srv)"),
    ]


def test_a_run_that_never_happened_is_missing() -> None:
    text = "a backup is scheduled, but none was found"

    assert only_reason(MISSING) == Reason("backup", "near", NOW, "backup.missing", text, "no backup yet", RUN)


def test_a_missing_backup_does_not_explain_a_late_copy_of_earlier_backups() -> None:
    reasons = attention_reasons([replace(LATE, command="copy"), MISSING], NOW)

    assert [reason.code for reason in reasons] == ["backup.missing", "copy.late"]


def test_damage_leads_to_the_command_that_has_found_it() -> None:
    assert only_reason(Damaged("near", "a pack is cut", "")) == Reason(
        "check", "near", NOW, "check.damaged", "a pack is cut", "backups are damaged", "hasteward check"
    )
    assert only_reason(Damaged("near", "a row differs", "-c db", differs=True)) == Reason(
        "verify",
        "near",
        NOW,
        "verify.differs",
        "a row differs",
        "backup differs when restored",
        "hasteward verify -c db",
    )


def test_a_nearly_full_repository_leads_to_the_plan_of_a_prune() -> None:
    assert only_reason(NearlyFull("near", "1 MiB free", "-r near")) == Reason(
        "space",
        "near",
        NOW,
        "repository.space",
        "1 MiB free",
        "repository is nearly full",
        "hasteward prune --dry-run -r near",
        hint="enlarge it, or see what a prune would remove",
    )


def test_any_other_obstacle_keeps_its_own_words() -> None:
    obstacle = Obstacle("timer", "timer.dead", "timer is dead", "no Python", RUN, "near")
    expected = Reason("timer", "near", NOW, "timer.dead", "no Python", "timer is dead", RUN, item="no Python")

    assert only_reason(obstacle) == expected
    assert only_reason(replace(obstacle, since=YESTERDAY, unread=True)) == replace(
        expected, since=YESTERDAY, unread=True
    )


@pytest.mark.parametrize(
    ("code", "summary"), [("native.failed", "native backup failed"), ("check.damaged", "backups are damaged")]
)
def test_a_broken_promise_has_the_advice_of_its_last_failure(code: str, summary: str) -> None:
    record = PromiseRecord(YESTERDAY, LAST_WEEK, error=code, obstacle="no bucket", hint="create it")
    text = "no native backup has succeeded since one was due at 2026-03-01 12:00 UTC: no bucket"

    assert only_reason(Promised(Promise(TaskKind.NATIVE), record, RUN)) == Reason(
        "native", "", YESTERDAY, code, text, summary, RUN, hint="create it", last_good=LAST_WEEK
    )


@pytest.mark.parametrize(
    ("code", "summary"), [("dump.rights", "backup has a gap"), ("backup.shrunk", "backup of shop has shrunk")]
)
def test_an_open_gap_is_reported_beside_an_accepted_gap(code: str, summary: str) -> None:
    gaps = replace(GAP, id="b2", accepted=True), replace(GAP, code=code)

    assert only_reason(Gaps("near", gaps, "-c db")) == Reason(
        "gap",
        "near",
        YESTERDAY,
        code,
        "shop cannot be read",
        summary,
        "hasteward get backups -c db",
        hint="if this is intended: hasteward accept -c db",
        last_good=LAST_WEEK,
        item="a1",
    )


def test_the_fix_for_a_gap_comes_before_the_way_to_accept_it() -> None:
    fact = Gaps("near", (replace(GAP, hint="GRANT SELECT"),), "-c db", accept="kubectl annotate")

    assert only_reason(fact).hint == "GRANT SELECT\nif this is intended: kubectl annotate"


@pytest.mark.parametrize(("code", "promise"), [("backup.shrunk", "backup"), ("dump.rights", "gap")])
def test_alerts_know_a_backup_that_has_shrunk_as_a_broken_backup(code: str, promise: str) -> None:
    breach = Breach("gap", "near", NOW, code, "")

    assert (breaks_promise(breach), promise_of(breach)) == (True, promise)


def test_a_backup_that_has_shrunk_as_a_whole_names_no_part() -> None:
    shrunk = replace(GAP, code="backup.shrunk", subject="")

    assert only_reason(Gaps("near", (shrunk,), "")).summary == "backup has shrunk"


def test_an_interrupted_repair_leads_to_another_repair() -> None:
    assert only_reason(InterruptedRepair("r1", "-c db")) == Reason(
        "repair",
        "",
        NOW,
        "repair.interrupted",
        "the repair of run r1 was interrupted",
        "repair is unfinished",
        "hasteward repair -c db",
    )


def test_an_interrupted_repair_says_that_failover_is_off_and_why_a_fence_stays() -> None:
    reason = only_reason(InterruptedRepair("r1", "-c db", failover_off=True, held="db-2 is half cloned"))

    assert (reason.code, reason.summary) == ("repair.paused", "failover is off")
    assert reason.text == (
        "the repair of run r1 was interrupted and has left the database's operator paused, "
        "so failover is off; db-2 is half cloned"
    )


def test_an_abandoned_scratch_cluster_is_to_be_discarded() -> None:
    assert only_reason(AbandonedScratch("db-x", "-c db")) == Reason(
        "scratch",
        "",
        NOW,
        "scratch.abandoned",
        "an interrupted recovery has left the scratch cluster db-x with its volumes",
        "scratch cluster was left",
        "hasteward discard db-x -c db",
        item="db-x",
    )


def test_a_refused_repair_needs_a_decision_until_a_triage_finds_the_cluster_healthy() -> None:
    refused = RefusedRepair("it is full", "enlarge it", "-c db")
    expected = Reason(
        about="repair",
        repository="",
        since=NOW,
        code="repair.refused",
        text="the automatic repair is refused: it is full",
        summary="repair needs your decision",
        next="hasteward repair -c db --dry-run",
        hint="enlarge it",
    )

    assert only_reason(refused) == expected
    assert attention_reasons([refused, Triaged("changing", "", "-c db")], NOW) == [expected]
    assert attention_reasons([refused, Triaged("healthy", "", "-c db")], NOW) == []


def test_a_stopped_server_is_one_reason() -> None:
    down = Obstacle("server", "server.down", "server does not answer", "refused", "hasteward doctor")
    unread = PointInTime("sql.failed", "refused", "", "", "", wanted=True, unread=True)

    def codes(*facts: Fact) -> list[str]:
        return [reason.code for reason in attention_reasons(facts, NOW)]

    assert codes(down, unread) == codes(down, replace(FAILED, code="backup.gap"))[1:] == ["server.down"]
    assert codes(down, FAILED) == ["dump.failed"]
    assert codes(down, replace(FAILED, command="verify")) == ["server.down", "dump.failed"]
    assert codes(down, Uncovered("spare", "no backup of it is scheduled", "hasteward get jobs")) == []
