"""What a policy promises, and from which moment a promise counts as broken."""

from __future__ import annotations

import time
from dataclasses import replace
from datetime import UTC, datetime, timedelta, timezone

import pytest

from hasteward.domain.snapshots.gaps import BackupGap
from hasteward_monitoring.scheduling.promise import Breach, Promise, PromiseRecord, TaskKind, find_breach
from hasteward_monitoring.scheduling.schedule import Schedule
from hasteward_operator.policies.rules import ClusterPolicy, Maintenance, Method, PolicyGap
from hasteward_operator.policies.scheduled_tasks import policy_breaches, promises

BACKUP, VERIFY, CHECK, PRUNE = (Schedule(f"0 {hour} * * *") for hour in range(4))
POLICY = ClusterPolicy(
    "default",
    backup=BACKUP,
    verify=VERIFY,
    repositories=("a", "b"),
    copy_to=("far",),
    upkeep=(Maintenance("a", check=CHECK), Maintenance("far", prune=PRUNE)),
)
NATIVE = [(Promise(TaskKind.NATIVE), BACKUP)]
DUMPS = [
    (Promise(TaskKind.BACKUP, "a"), BACKUP),
    (Promise(TaskKind.BACKUP, "b"), BACKUP),
    (Promise(TaskKind.COPY, "a", "far"), None),
]
VERIFIES = [(Promise(TaskKind.VERIFY, "a"), VERIFY)]
UPKEEP = [(Promise(TaskKind.CHECK, "a"), CHECK), (Promise(TaskKind.PRUNE, "far"), PRUNE)]
#: 02:00 UTC
DUE = datetime(2026, 3, 1, 4, tzinfo=timezone(timedelta(hours=2)))
SINCE = "has succeeded since one was due at 2026-03-01 02:00 UTC"


def at(minutes: float) -> datetime:
    return (DUE + timedelta(minutes=minutes)).astimezone(UTC)


@pytest.mark.parametrize(
    ("policy", "promised"),
    [
        (POLICY, DUMPS + VERIFIES + UPKEEP),
        (replace(POLICY, method=Method.BOTH), NATIVE + DUMPS + VERIFIES + UPKEEP),
        (replace(POLICY, method=Method.NATIVE), NATIVE + UPKEEP),
        (replace(POLICY, method=Method.BOTH, backup=None), VERIFIES + UPKEEP),
        (replace(POLICY, verify=None), DUMPS + UPKEEP),
        (replace(POLICY, repositories=()), UPKEEP),
        (replace(POLICY, suspended=True), []),
    ],
)
def test_what_a_policy_promises(policy: ClusterPolicy, promised: list[object]) -> None:
    assert list(promises(policy)) == promised


@pytest.mark.parametrize(
    ("record", "minutes", "code", "why"),
    [
        (PromiseRecord(DUE), 12, "task.unrecorded", "no run is recorded; is hasteward's operator running?"),
        (
            PromiseRecord(DUE, begun=at(5), error="dump.failed", obstacle="no space"),
            12,
            "dump.failed",
            "no space",
        ),
        (PromiseRecord(DUE, queued=at(5)), 65, "task.waiting", "it waits for other runs to end"),
        (
            PromiseRecord(DUE, queued=at(0), begun=at(5)),
            65,
            "task.slow",
            "it has been running since 2026-03-01 02:05 UTC, for the first time",
        ),
        (
            PromiseRecord(DUE, seconds=600, begun=at(5)),
            27,
            "task.slow",
            "it has been running since 2026-03-01 02:05 UTC, and usually takes 10 min 00 s",
        ),
        (
            PromiseRecord(DUE, seconds=2400, begun=at(5)),
            65,
            "task.slow",
            "it has been running since 2026-03-01 02:05 UTC, and usually takes 40 min 00 s",
        ),
    ],
)
def test_a_promise_is_broken_from_its_deadline_on(
    record: PromiseRecord, minutes: int, code: str, why: str
) -> None:
    promise = Promise(TaskKind.BACKUP, "a")

    assert find_breach(promise, record, at(minutes - 0.01)) is None
    assert find_breach(promise, record, at(minutes)) == Breach(
        "backup", "a", DUE, code, f"no backup to a {SINCE}: {why}"
    )


@pytest.mark.parametrize(
    ("promise", "repository", "text"),
    [
        (Promise(TaskKind.COPY, "a", "far"), "far", "copy to far"),
        (Promise(TaskKind.NATIVE), "", "native backup"),
        (Promise(TaskKind.CHECK, "a"), "a", "check"),
    ],
)
def test_a_breach_names_the_task_and_where_it_writes(promise: Promise, repository: str, text: str) -> None:
    breach = find_breach(promise, PromiseRecord(DUE, error="e", obstacle="why"), at(12))

    assert breach == Breach(promise.kind, repository, DUE, "e", f"no {text} {SINCE}: why")


def test_a_success_clears_the_advice_of_a_failure_but_neither_gaps_nor_baseline() -> None:
    gaps = (BackupGap("a1", "dump.rights", "shop", "shop cannot be read", DUE),)
    record = PromiseRecord(DUE, gaps=gaps, baseline="shop")

    failed = record.after_failure(at(1), "dump.failed", "no answer", hint="start it")
    succeeded = failed.after_success(at(2), 5, at(60))

    assert failed.hint == "start it"
    assert (succeeded.hint, succeeded.gaps, succeeded.baseline) == ("", gaps, "shop")


def test_a_task_that_is_not_due_is_never_overdue() -> None:
    assert find_breach(Promise(TaskKind.CHECK, "a"), PromiseRecord(error="e"), at(10_000)) is None


@pytest.mark.parametrize(("usual", "took", "then"), [(None, 0.2, 0), (100, 200, 200), (100, 10, 90)])
def test_the_usual_time_rises_at_once_and_falls_slowly(usual: int | None, took: float, then: int) -> None:
    record = PromiseRecord(DUE, seconds=usual, begun=at(1), error="e", obstacle="why")

    assert record.after_success(at(5), took, at(60)) == PromiseRecord(at(60), at(5), then)


@pytest.mark.parametrize(("due", "then"), [(DUE, DUE), (at(60), at(5)), (None, at(5))])
def test_a_failed_run_is_due_from_its_failure_at_the_latest(due: datetime | None, then: datetime) -> None:
    record = PromiseRecord(due, at(-60), 30, queued=at(0), begun=at(1))

    assert record.after_failure(at(5), "e", "x" * 601) == PromiseRecord(
        then, at(-60), 30, None, None, "e", "x" * 600
    )


def test_gaps_are_those_of_the_policy_and_the_repositories_that_are_known_to_be_gone() -> None:
    policy = replace(POLICY, upkeep=(), gaps=(PolicyGap("policy.gone", "it is gone"),))
    own = Breach("policy", "", DUE, "policy.gone", "it is gone")

    assert list(policy_breaches(policy, ["a"], DUE)) == [
        own,
        Breach("policy", "", DUE, "repository.gone", "there is no BackupRepository b"),
        Breach("policy", "", DUE, "repository.gone", "there is no BackupRepository far"),
    ]
    assert list(policy_breaches(policy, None, DUE)) == [own]
    assert list(policy_breaches(replace(policy, suspended=True), [], DUE)) == []


def test_times_are_in_utc_whatever_the_zone_of_the_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TZ", "Asia/Tokyo")
    time.tzset()

    breach = find_breach(Promise(TaskKind.CHECK, "a"), PromiseRecord(DUE), at(12))

    monkeypatch.undo()
    time.tzset()
    assert breach is not None
    assert SINCE in breach.text


def test_a_backup_counts_while_it_is_stored() -> None:
    first, last = datetime(2026, 3, 1, tzinfo=UTC), datetime(2026, 3, 2, tzinfo=UTC)
    gone = PromiseRecord(succeeded=first, stored_since=first, missing=True)
    replaced = gone.after_success(last, 1, None)

    assert (gone.last_stored, replaced.last_stored, replaced.stored_since) == (None, last, first)
    assert PromiseRecord(stored_since=first).last_stored == first
