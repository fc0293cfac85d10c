"""`get status`, conditions, Events, metrics and messages give the same reasons."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from fast_operator import NAMESPACE, START, FastOperator, Fate
from receivers import Mailbox

from hasteward.app.output.document import stamp
from hasteward.domain.errors import ExitCode
from hasteward.domain.snapshots.gaps import BackupGap
from hasteward.ports.kubernetes import ApiForbidden, ApiUnavailable
from hasteward_commands.gap_output import gap_facts
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.policies.kinds import REPOSITORIES
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.runners.jobs import JOBS
from hasteward_testing.toy.engine import BOXES

OFTEN = "1/10 * * * *"
SHOP = BackupGap("aaaaaaaa", "toy.unread", "shop", "shop cannot be read", START, lost=True)
BLOG = BackupGap("bbbbbbbb", "toy.live", "blog", "blog was copied live", START)


def saved(*gaps: BackupGap, **facts: Any) -> Fate:
    facts |= {"snapshot": "abcdef01", "size": 7, "gaps": gap_facts(gaps)}
    if any(gap.lost for gap in gaps):
        return Fate(1, ExitCode.PARTIAL, "backup.gap", "it lacks data", facts)
    return Fate(1, facts=facts)


def jobs(site: FastOperator, **fates: Fate) -> None:
    site.fate = lambda kind, _job: fates.get(kind, Fate(1))


def codes(site: FastOperator) -> list[str]:
    """The codes of `get status`, which the metric and the condition must have too."""
    reasons, condition = site.status().reasons, site.condition("NeedsAttention")
    found = sorted(reason.code for reason in reasons)
    assert sorted(re.findall('code="(.*?)"', str(site.metric("needs_attention")))) == found
    assert condition["status"] == str(bool(reasons))
    for reason in reasons:
        assert f"{reason.summary} ({reason.code}): {reason.message}" in condition["message"]
    return found


def subjects(mailbox: Mailbox) -> list[str]:
    return [subject.removesuffix(" - hasteward operator") for subject, _ in mailbox.received]


@pytest.fixture
def notify(tmp_path: Path, mailbox: Mailbox) -> Path:
    (tmp_path / "notify").write_text(mailbox.url)
    return tmp_path


def test_the_retry_of_a_lost_backup_is_told_the_table_also_by_a_new_leader() -> None:
    site = FastOperator(backupSchedule="1 * * * *")
    jobs(site, backup=Fate(1, ExitCode.FAILED, "dump.connection_lost", facts={"lostAt": "0123abcd"}))
    site.wait(5)
    site.kill()
    site.restart()
    jobs(site)

    site.wait(60)

    assert len(site.started(TaskKind.BACKUP)) == 3
    arguments = [job["spec"]["template"]["spec"]["containers"][0]["args"] for job in site.jobs]
    assert ["--lost-at=0123abcd" in args for args in arguments if args[0] == "backup"] == [False, True, False]


def test_a_backup_that_the_log_job_has_lost_is_retried_as_a_backup_that_knows_the_table() -> None:
    site = FastOperator(backupSchedule="1 * * * *", logsSchedule="*/5 * * * *", has_logs=True)
    jobs(site)
    site.wait(4)
    jobs(site, logs=Fate(1, facts={"logsBackupLostAt": "0123abcd"}))
    site.wait(3)
    jobs(site)

    site.wait(30)

    arguments = [job["spec"]["template"]["spec"]["containers"][0]["args"] for job in site.jobs]
    backups = [args for args in arguments if args[0] == "backup" and "--method=logs" not in args]
    assert ["--lost-at=0123abcd" in args for args in backups] == [False, True]
    assert "--lost-at=0123abcd" not in arguments[-1]


def test_a_backup_that_may_have_crashed_its_server_waits_for_its_schedule() -> None:
    site = FastOperator(backupSchedule="1 * * * *")
    jobs(site, backup=Fate(1, ExitCode.FAILED, "dump.server_gone"))

    site.wait(65)

    assert site.started(TaskKind.BACKUP) == ["12:01", "13:01"]
    assert "dump.server_gone" in codes(site)


@pytest.mark.parametrize("gap", [SHOP, BLOG], ids=["lost", "inconsistent"])
def test_a_backup_with_a_gap_is_copied_and_verified_but_not_repeated(gap: BackupGap) -> None:
    site = FastOperator(backupSchedule="1 * * * *", verifySchedule="5 * * * *", copyTo=["far"])
    jobs(site, backup=saved(gap))

    site.wait(30)

    kinds = TaskKind.BACKUP, TaskKind.COPY, TaskKind.VERIFY
    assert list(map(site.started, kinds)) == [["12:01"], ["12:02"], ["12:05"]]
    assert (codes(site), site.condition("Kept")["status"]) == ([gap.code], "False")


def test_a_gap_outlasts_a_restart_a_failure_and_a_lost_result_until_a_backup_is_without_it() -> None:
    site = FastOperator(backupSchedule=OFTEN)
    jobs(site, backup=saved(SHOP))
    site.wait(5)
    for job in site.api.list(JOBS, NAMESPACE):
        site.api.remove(JOBS, NAMESPACE, job["metadata"]["name"])
    jobs(site, backup=Fate(1, ExitCode.FAILED, "toy.key"))
    site.restart()
    site.wait(5)
    assert codes(site) == ["toy.key", "toy.unread"]

    jobs(site)
    site.wait(15)
    assert codes(site) == ["toy.unread"]

    jobs(site, backup=saved(baseline="0f"))
    site.wait(20)
    assert codes(site) == []
    assert "--baseline=0f" in str(site.jobs[-1])


def test_the_annotation_accepts_the_listed_gap_at_once_and_no_later_one(
    notify: Path, mailbox: Mailbox
) -> None:
    site = FastOperator(notify=notify, backupSchedule=OFTEN)
    jobs(site, backup=saved(SHOP))
    site.wait(4)
    command = f"kubectl annotate --overwrite {BOXES.title} box -n db {PREFIX}accept-gaps=aaaaaaaa"
    for text in (site.status().reasons[0].hint, site.events("BackupGap")[0], mailbox.received[0][1]):
        assert command in text

    site.annotate(accept_gaps="aaaaaaaa, all")
    site.wait(2)
    assert (codes(site), site.condition("Kept")["status"]) == ([], "True")
    assert "is not a list of the ids" in site.events("PolicyProblem")[0]

    jobs(site, backup=saved(BLOG))
    site.wait(8)
    assert codes(site) == ["toy.live"]
    assert subjects(mailbox) == [
        "db/box: backup lacks shop",
        "db/box: backup gap accepted",
        "db/box: backup has a gap",
    ]


def test_the_command_below_a_gap_accepts_no_other_loss() -> None:
    def offered() -> list[str]:
        return [reason.hint.rpartition("=")[2] for reason in site.status().reasons]

    site = FastOperator(backupSchedule=OFTEN)
    others = replace(SHOP, id="cccccccc", subject="wiki"), replace(BLOG, id="dddddddd", subject="news")
    jobs(site, backup=saved(SHOP, BLOG, *others))
    site.wait(4)
    assert offered() == ["aaaaaaaa", "bbbbbbbb,dddddddd", "cccccccc", "bbbbbbbb,dddddddd"]

    site.annotate(accept_gaps="aaaaaaaa")
    assert offered()[1] == "aaaaaaaa,cccccccc"


def test_a_gap_that_was_accepted_in_the_repository_is_not_well_again(notify: Path, mailbox: Mailbox) -> None:
    site = FastOperator(notify=notify, backupSchedule=OFTEN)
    for fate in (saved(SHOP), saved(accepted=SHOP.id)):
        jobs(site, backup=fate)
        site.wait(8)

    assert subjects(mailbox) == ["db/box: backup lacks shop", "db/box: backup gap accepted"]


def test_a_gap_with_a_spoilt_time_does_not_stop_the_operator() -> None:
    site = FastOperator(backupSchedule=OFTEN)
    gap = gap_facts([SHOP])[0] | {"since": "0001-01-01T00:00:00"}
    site.annotate(promises=json.dumps([{"kind": "backup", "repository": "near", "gaps": [gap]}]))

    site.restart()
    site.wait(5)

    assert codes(site) == []


def test_a_failure_has_its_hint_and_its_retry_and_is_told_after_that(notify: Path, mailbox: Mailbox) -> None:
    site = FastOperator(notify=notify, backupSchedule="* * * * *")
    jobs(site, backup=Fate(1, ExitCode.REFUSED, "freeze.on", "it is frozen", hint="ask Ada"))
    site.wait(5)

    status = site.status()
    assert (codes(site), status.reasons[0].hint, status.broken) == (["freeze.on"], "ask Ada", ())
    assert f"{status.clusters[0].policy.next_run:%H:%M}" == "12:12"
    assert (site.condition("Kept")["status"], subjects(mailbox)) == ("True", [])
    site.wait(10)
    assert site.started(TaskKind.BACKUP) == ["12:01", "12:12"]
    assert (site.condition("Kept")["status"], subjects(mailbox)) == ("False", ["db/box: backup failed"])
    for event in ("BackupFailed", "BackupOverdue"):
        assert "it is frozen; hint: ask Ada" in site.events(event)[0]


def test_health_is_in_the_verdict_but_breaks_no_promise() -> None:
    site = FastOperator(triages=1, triageSchedule="1 * * * *")
    site.toy.harm("torn", "box-3")
    site.restart()  # an operator triages as it starts, so the first one may have seen no harm yet
    site.wait_for_triage()
    assert codes(site) == ["health.unhealthy"]

    site.restart()
    site.wait(1)

    assert (codes(site), site.metric("promise_broken_seconds")) == (["health.unhealthy"], {})
    assert site.condition("NeedsAttention")["reason"] == "HealthUnhealthy"
    assert site.condition("Kept")["status"] == "True"


def test_a_published_triage_that_is_overdue_is_not_green_and_is_made_up_for() -> None:
    site = FastOperator(triages=1, triageSchedule="1 12 * * *")
    site.wait_for_triage()
    site.annotate(suspend="true")
    site.wait(1)
    site.clock.sleep(26 * 3600)
    assert site.status(published=True).reasons == ()

    site.annotate(suspend=None)
    assert [reason.code for reason in site.status(published=True).reasons] == ["triage.late"]
    assert site.status().reasons == ()
    site.wait_for_triage()
    assert site.status(published=True).reasons == ()


@pytest.mark.parametrize(
    ("kind", "error", "more"),
    [
        ("backuppolicies", ApiForbidden, []),
        ("backuppolicies", ApiUnavailable, ["policy.unread"]),
        ("backuprepositories", ApiForbidden, ["policy.unread"]),
    ],
)
def test_only_a_tenant_is_excused_from_reading_what_is_scheduled(
    kind: str, error: type[Exception], more: list[str]
) -> None:
    def refuse(call: str) -> None:
        if call == f"list {kind}":
            raise error("no")

    site = FastOperator(backupSchedule=OFTEN)
    jobs(site, backup=saved(SHOP))
    site.wait(3)
    site.api.on_call = refuse

    assert [reason.code for reason in site.status().reasons] == ["toy.unread", *more]
    site.annotate(promises=None, managed=None, managed_since=None)
    assert site.status().status is not ExitCode.OK


def test_a_policy_is_not_kept_while_clusters_cannot_be_listed(notify: Path, mailbox: Mailbox) -> None:
    site = FastOperator(notify=notify)
    site.errors["list boxes"] = ApiForbidden("not allowed")
    site.restart()
    site.wait(55)
    assert (site.condition("Kept")["status"], subjects(mailbox)) == (
        "False",
        ["db/box: database cannot be seen"],
    )
    assert site.metric("needs_attention")['about="health",code="status.unlisted"'] == 1
    assert codes(site) == ["cluster.unseen", "status.unlisted"]
    site.errors["list boxes"] = ApiForbidden("still not allowed")
    site.wait(12)
    assert subjects(mailbox)[1:] == ["operator cannot list the clusters of toy"]

    site.errors.clear()
    site.wait(6)

    assert (codes(site), site.condition("Kept")["status"]) == ([], "True")


def test_a_policy_that_has_become_invalid_needs_attention() -> None:
    site = FastOperator()
    site.policy(mode="heal")
    site.wait(1)

    assert site.condition("NeedsAttention")["reason"] == "PolicyGone"


@pytest.mark.parametrize(("kind", "name"), [("backup", "near"), ("copy", "far")])
def test_a_repository_that_fills_up_is_a_reason_and_then_not_ready_until_it_is_enlarged(
    kind: str, name: str
) -> None:
    def is_ready() -> bool:
        return bool(site.api.get(REPOSITORIES, "", name)["status"]["ready"])

    site = FastOperator(backupSchedule=OFTEN, copyTo=["far"], checkSchedule="8/10 * * * *")
    short = Fate(1, facts={"shortage": "1 MiB of 1 GiB free", "free": 1 << 20})
    jobs(site, stats=short, **{kind: saved(nearlyFull=True)})
    site.wait(10)
    assert (codes(site), is_ready(), len(site.events("NearlyFull"))) == (["repository.space"], True, 1)
    assert "prune --dry-run --by-policy" in site.status().reasons[0].next

    jobs(site, stats=short, **{kind: Fate(1, ExitCode.FAILED, "restic.full", "no space left")})
    when_full = site.fate
    site.fate = lambda kind, job: when_full(kind, job) if f"/srv/{name}" in str(job["spec"]) else Fate(1)
    site.wait(5)
    site.restart()
    site.wait(55)
    assert (codes(site), is_ready()) == (["repository.space", "restic.full"], False)

    jobs(site)
    site.wait(60)
    assert (codes(site), is_ready()) == ([], True)


def test_snapshots_are_added_up_and_counted_again_after_a_prune() -> None:
    def counts() -> list[int]:
        return [site.api.get(REPOSITORIES, "", name)["status"]["snapshotCount"] for name in ("a", "b")]

    site = FastOperator(
        backupSchedule="5/10 * * * *", repositories=["a"], copyTo=["b"], pruneSchedule="0 13 * * *"
    )
    jobs(
        site,
        stats=Fate(1, facts={"backups": 2}),
        copy=Fate(1, facts={"copied": 1}),
        prune=Fate(1, facts={"removed": 6}),
    )
    site.repository("a")
    site.repository("b")
    site.wait(30)
    site.restart()
    site.wait(29)
    assert counts() == [9, 9]
    site.wait(5)
    assert counts() == [2, 2]


def test_a_dropped_database_is_told_once_and_is_no_alarm(notify: Path, mailbox: Mailbox) -> None:
    site = FastOperator(notify=notify, backupSchedule=OFTEN, repositories=["near", "far"])
    jobs(site, backup=saved(dropped="shop"))
    site.wait(5)
    site.restart()
    site.wait(3)

    assert (codes(site), site.events(), len(site.events("DatabaseDropped"))) == ([], [], 1)
    assert subjects(mailbox) == ["db/box: a database was dropped"]


def test_a_cluster_without_a_policy_is_told_once_and_left_alone(notify: Path, mailbox: Mailbox) -> None:
    site = FastOperator(notify=notify)
    site.cluster("old")
    site.cluster("excluded", exclude="true")
    site.api.add(BOXES, {"metadata": {"name": "new", "namespace": "db", "creationTimestamp": stamp(START)}})
    before = site.api.get(BOXES, "db", "old")

    for minutes in (5, 65, 5):
        site.wait(minutes)
        site.restart()

    assert subjects(mailbox) == ["db/old: no backup covers it", "db/new: no backup covers it"]
    assert (site.events(), site.api.get(BOXES, "db", "old")) == ([], before)


def test_a_triage_that_was_wiped_off_the_object_is_no_alarm() -> None:
    site = FastOperator(triages=1, triageSchedule="1 12 * * *")
    site.wait_for_triage()
    site.wait(70)

    site.annotate(last_triage=None, last_triage_result=None, managed=None, managed_since=None)
    site.wait_for_triage()

    assert site.status(published=True).reasons == ()
