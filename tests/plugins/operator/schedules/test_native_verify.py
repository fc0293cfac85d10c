"""A policy's native verify is a promise of its own, beside the verify of the dumps."""

from __future__ import annotations

import json

import pytest
from fast_operator import FastOperator, Fate

from hasteward.domain.errors import ExitCode
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.policies.rules import PREFIX
from hasteward_testing.toy.engine import BOXES

VERIFY, NATIVE_VERIFY = TaskKind.VERIFY, TaskKind.NATIVE_VERIFY
BOTH = {"verifySchedule": "1 * * * *", "nativeVerifySchedule": "1 * * * *"}


@pytest.mark.parametrize("failing", [VERIFY, NATIVE_VERIFY])
def test_neither_verify_counts_as_the_other_also_after_a_restart(failing: TaskKind) -> None:
    site = FastOperator(**BOTH)
    site.fate = lambda kind, _: (
        Fate(1, ExitCode.UNPROVEN, "it.broke", "broken") if kind is failing else Fate()
    )
    passed = [failing is not VERIFY, failing is not NATIVE_VERIFY]

    for minutes in (15, 1):
        site.wait(minutes)
        status = site.status()
        policy = status.clusters[0].policy
        assert [(row.promise, row.obstacle) for row in status.broken] == [(failing, "it.broke")]
        assert [bool(policy.last_verified), bool(policy.last_native_verified)] == passed
        assert [bool(site.metric(f"{of}_verified_age_seconds")) for of in ("backup", "native")] == passed
        assert site.condition("Kept")["message"].startswith(f"toy/db/box: no {failing} has succeeded")
        site.restart()


def test_each_verify_waits_for_the_first_backup_of_its_kind() -> None:
    site = FastOperator(backed_up=True, backupSchedule="20 * * * *", method="both", **BOTH)

    site.wait(30)

    assert (site.started(VERIFY), site.started(NATIVE_VERIFY), site.events()) == (["12:22"], ["12:24"], [])


def test_it_delays_no_backup() -> None:
    site = FastOperator(backed_up=True, backupSchedule="3 * * * *")
    site.fate = lambda kind, _: Fate(None if kind is NATIVE_VERIFY else 1)
    site.annotate(native_verify_schedule="2 * * * *")

    site.wait(4)

    assert (site.started(NATIVE_VERIFY), site.started(TaskKind.BACKUP)) == (["12:02"], ["12:03"])


@pytest.mark.parametrize(("method", "drills"), [("native", 0), ("both", 1)])
def test_the_method_of_the_backups_schedules_none(method: str, drills: int) -> None:
    site = FastOperator(verifySchedule="1 * * * *", method=method)

    site.wait(3)

    assert (len(site.started(VERIFY)), "--method" in str(site.jobs)) == (drills, False)


def test_an_invalid_schedule_is_a_broken_promise() -> None:
    site = FastOperator(nativeVerifySchedule="61 * * * *")

    (broken,) = site.status().broken

    assert broken.message.startswith("BackupPolicy default: spec.nativeVerifySchedule: ")


def test_its_record_has_a_kind_that_older_releases_know() -> None:
    site = FastOperator(**BOTH)

    rows = json.loads(site.api.get(BOXES, "db", "box")["metadata"]["annotations"][f"{PREFIX}promises"])

    assert [(row["kind"], row.get("repository")) for row in rows] == [("verify", None), ("verify", "near")]
