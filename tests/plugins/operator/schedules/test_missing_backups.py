"""A cluster is green only while its backups are in the repositories of its policy."""

from __future__ import annotations

import base64
import json
import re
import shutil
from collections.abc import Callable
from dataclasses import replace
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from fast_operator import NAMESPACE, START, FastOperator, Fate, alerts, promtool
from receivers import Mailbox

from hasteward.app.output.document import dumps, stamp
from hasteward.app.output.summary import parse
from hasteward.cli.main import main
from hasteward.domain.errors import ExitCode, RepositoryMissing
from hasteward.domain.reading import Known
from hasteward.domain.snapshots.gaps import SHRUNK, BackupGap
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import SECRETS, Json
from hasteward_monitoring.scheduling.census import Span, encode_census
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.policies.kinds import REPOSITORIES
from hasteward_operator.policies.rules import PREFIX
from hasteward_testing.clock import VirtualClock
from hasteward_testing.toy.engine import BOXES

NIGHTLY = "0 2 * * *"
BACKUP, COPY = TaskKind.BACKUP, TaskKind.COPY


class Site(FastOperator):
    """Its Jobs keep the times of the backups in each repository. Those of a kind in `failing` end so."""

    def __init__(self, *stored: datetime, **spec: Any) -> None:
        self.stored: dict[str, list[datetime]] = {"near": list(stored), "far": []}
        self.failing: dict[TaskKind, Fate] = {}
        super().__init__(fate=self._run, **{"backupSchedule": NIGHTLY} | spec)

    def _run(self, kind: TaskKind, job: Json) -> Fate:
        if kind in self.failing:
            return self.failing[kind]
        times = self.stored[job["metadata"]["annotations"].get(f"{PREFIX}repository", "near")]
        facts: Json = {}
        if kind is BACKUP:
            times.append(self.clock.now())
            facts = {"snapshot": "abcdef01", "size": 7}
        elif kind is COPY:
            self.stored["far"] += times
            facts = {"copied": len(times)}
        elif kind is TaskKind.PRUNE:
            facts = {"removed": len(times) - 1}
            del times[:-1]
        elif kind is TaskKind.STATS:
            spans = {"toy/db/box": Span(min(times), max(times), len(times))} if times else {}
            facts = {"backups": len(times), "census": encode_census(spans, self.clock.now())}
        return Fate(1, facts=facts)


def reasons(site: FastOperator) -> list[str]:
    """Those of `get status`, which the metric and the condition must have too."""
    codes = sorted(reason.code for reason in site.status().reasons)
    assert sorted(re.findall('code="(.*?)"', str(site.metric("needs_attention")))) == codes
    assert sorted(re.findall(r"\(([a-z]+\.\w+)\)", site.condition("NeedsAttention")["message"])) == codes
    return codes


def annotations(site: FastOperator) -> Json:
    return dict(site.api.get(BOXES, "db", "box")["metadata"]["annotations"])


def next_census(site: FastOperator) -> None:
    site.clock.sleep(3600)
    site.wait(2)


def accept(site: FastOperator) -> None:
    site.annotate(accept_gaps=site.status().reasons[0].hint.rpartition("accept-gaps=")[2])
    site.wait(1)


def command(site: FastOperator, *words: str) -> int:
    return main(list(words), replace(site._world(site.api), clock=lambda: VirtualClock(site.clock.now())))


def test_a_new_cluster_is_reported_and_backed_up_at_once_but_wakes_nobody(
    tmp_path: Path, mailbox: Mailbox
) -> None:
    (tmp_path / "notify").write_text(mailbox.url)
    site = Site(notify=tmp_path, copyTo=["far"], method="both", limit=1)
    site.wait(1)
    assert reasons(site) == ["backup.missing"]

    site.wait(15)

    assert (reasons(site), site.events(), mailbox.received) == ([], [], [])
    assert [site.started(kind) for kind in (TaskKind.NATIVE, BACKUP, COPY)] == [
        ["12:00"],
        ["12:03"],
        ["12:04"],
    ]


def test_a_suspended_cluster_is_backed_up_when_it_is_resumed() -> None:
    site = Site(suspend=True)
    site.wait(9)
    site.policy(backupSchedule=NIGHTLY)
    site.wait(3)

    assert site.started(BACKUP) == ["12:10"]


def test_the_delay_after_failures_grows_although_the_repository_can_be_read() -> None:
    site = Site()
    site.failing[BACKUP] = Fate(1, ExitCode.DEPENDENCY, "restic.denied", "Access Denied")

    site.wait(80)

    assert site.started(BACKUP) == ["12:01", "12:12", "12:33", "13:14"]
    assert not site.api.get(REPOSITORIES, "", "near")["status"]["ready"]


def test_a_backup_in_the_former_repository_of_the_policy_does_not_count() -> None:
    site = Site()
    site.wait(5)

    site.policy(backupSchedule=NIGHTLY, repositories=["far"])
    site.wait(1)

    assert (reasons(site), site.status().clusters[0].policy.last_backup) == (["backup.missing"], None)
    site.wait(1)
    assert (reasons(site), len(site.stored["far"])) == ([], 1)


@pytest.mark.parametrize(
    "spec", [{"repositories": ["far"]}, {"repositories": ["near", "far"]}, {"copyTo": ["far"]}], ids=str
)
def test_vanished_backups_are_replaced_and_stay_reported_until_that_is_accepted(spec: Json) -> None:
    site = Site(**spec)
    site.wait(6)
    site.stored["far"].clear()

    next_census(site)
    assert '"far"' not in annotations(site).get(f"{PREFIX}recent-backups", "")
    site.wait(3)
    site.restart()
    next_census(site)

    assert (reasons(site), site.status().reasons[0].repository) == (["backup.vanished"], "far")
    assert (len(site.stored["far"]), site.condition("Kept")["status"]) == (1, "False")
    accept(site)
    assert reasons(site) == []
    site.stored["far"].clear()
    next_census(site)
    assert "backup.vanished" in reasons(site)


@pytest.mark.full_setup
def test_a_loss_just_before_a_scheduled_backup_is_told_everywhere(tmp_path: Path, mailbox: Mailbox) -> None:
    (tmp_path / "notify").write_text(mailbox.url)
    site = Site(notify=tmp_path, backupSchedule="10 * * * *")
    site.wait(6)
    site.stored["near"].clear()
    site.wait(10)
    site.restart()

    site.wait(60)

    assert (reasons(site), len(site.events("BackupGap"))) == (["backup.vanished"], 1)
    assert [subject for subject, _ in mailbox.received] == [
        "db/box: backups have vanished - hasteward operator"
    ]
    firing = 'ALERTS{alertstate="firing"'
    expected = {f"absent(max_over_time({firing}}}[60m]))": [59], f'{firing},code="backup.vanished"}}': [75]}
    promtool(tmp_path, [alerts("vanished", site.scrapes, expected)])


def test_a_prune_that_keeps_only_the_last_backup_is_no_loss() -> None:
    site = Site(backupSchedule="5 * * * *", pruneSchedule="8 * * * *")

    site.wait(12)

    assert (reasons(site), len(site.stored["near"])) == ([], 1)


@pytest.mark.parametrize(("left", "expected"), [(2, []), (1, ["backup.vanished"])])
def test_a_prune_by_hand_is_no_loss_if_it_leaves_what_the_policy_keeps(
    left: int, expected: list[str]
) -> None:
    retention = {"keepLast": 2, "keepDaily": 0, "keepWeekly": 0, "keepMonthly": 0}
    site = Site(backupSchedule="5,8 12 * * *", retention=retention)
    site.wait(11)
    del site.stored["near"][:-left]

    next_census(site)

    assert reasons(site) == expected


def test_a_cluster_made_from_the_manifest_of_another_gets_its_own_first_backup() -> None:
    site = Site()
    site.wait(6)

    site.cluster("twin", **{name.removeprefix(PREFIX): text for name, text in annotations(site).items()})
    site.wait(3)

    assert site.started(BACKUP) == ["12:01", "12:07"]


def test_repositories_that_were_away_for_a_while_leave_nothing_to_accept() -> None:
    site = Site(copyTo=["far"])
    site.wait(6)
    site.failing[TaskKind.STATS] = Fate(1, ExitCode(10), RepositoryMissing.code, "there is no repository")
    next_census(site)
    assert reasons(site).count("backup.vanished") == 2

    site.failing.clear()
    site.wait(5)

    assert reasons(site) == []


def test_a_gap_names_the_annotation_instead_of_a_flag() -> None:
    site = Site()
    hint = "if its size normally varies, add --may-shrink crm"
    gap = BackupGap("0cda14cb", SHRUNK, "crm", "database crm has shrunk", since=START, hint=hint)
    site.failing[BACKUP] = Fate(1, ExitCode.PARTIAL, facts={"gaps": json.loads(dumps([gap]))})

    site.wait(4)

    assert f"add crm to the annotation {PREFIX}may-shrink\n" in site.status().reasons[0].hint


def test_a_repository_that_does_not_answer_has_lost_nothing() -> None:
    site = Site()
    site.wait(5)
    site.failing[TaskKind.STATS] = Fate(1, ExitCode.DEPENDENCY, "restic.unreachable", "no route")

    next_census(site)

    assert reasons(site) == ["repository.unread"]


@pytest.mark.parametrize("is_there", [True, False])
def test_the_record_of_an_earlier_release_is_compared_with_the_repository(is_there: bool) -> None:
    site = Site(*[START - timedelta(hours=10)] * is_there)
    row = {"kind": "backup", "repository": "near", "succeeded": "2026-03-01T02:01:00Z", "seconds": 60}
    site.annotate(promises=json.dumps([row | {"due": "2026-03-02T02:00:00Z"}]))

    site.restart()
    site.wait(8)

    assert (reasons(site), site.started(BACKUP)) == (
        ([], []) if is_there else (["backup.vanished"], ["12:01"])
    )


@pytest.mark.parametrize(("hours", "started"), [(9, []), (11, ["12:01"])])
def test_a_backup_made_by_hand_counts_if_none_was_due_since(hours: int, started: list[str]) -> None:
    site = Site(START - timedelta(hours=hours))

    site.wait(8)

    assert (reasons(site), site.started(BACKUP)) == ([], started)


def created_again(**spec: Any) -> Site:
    site = Site(START - timedelta(hours=2), **spec)
    site.api.remove(BOXES, "db", "box")
    site._created = stamp(START)
    site.cluster("box", policy="default")
    site.restart()
    return site


def test_the_logs_of_a_cluster_that_was_created_again_do_not_wait_for_a_backup() -> None:
    site = created_again(has_logs=True, logsSchedule="*/5 * * * *")

    site.wait(12)

    assert (site.started(TaskKind.LOGS), site.started(BACKUP)) == (["12:05", "12:10"], [])


def test_the_backup_that_restarts_its_logs_counts_at_once() -> None:
    site = created_again(has_logs=True, logsSchedule="*/5 * * * *")
    site.wait(4)
    site.stored["near"].append(site.clock.now())
    site.failing[TaskKind.LOGS] = Fate(1, facts={"logsBackup": "abcd"})

    site.wait(5)

    assert (reasons(site), site.started(BACKUP)) == ([], [])


def test_a_cluster_that_was_created_again_has_an_hour_to_be_restored() -> None:
    site = created_again()

    site.wait(59)
    assert (reasons(site), site.started(BACKUP)) == (["backup.missing"], [])
    site.wait(8)
    assert (reasons(site), site.events()) == ([], [])


def test_a_hibernated_cluster_needs_no_attention() -> None:
    site = Site()
    site.toy.harm("torn", "box-3")
    site.annotate(last_triage_result="unhealthy")
    found = FoundCluster.of("toy", BOXES, site.api.get(BOXES, "db", "box"))
    site.toy.toy.clusters = Known((replace(found, paused=True),), "the test")

    for status in (site.status(), site.status(published=True)):
        (row,) = status.clusters
        assert (status.reasons, row.state, row.policy.suspended) == ((), "untriaged", True)


@pytest.mark.usefixtures("clean_environment")
def test_an_archive_that_was_found_broken_by_hand_is_reported_until_a_test_succeeds() -> None:
    site = FastOperator()
    verify = ("verify", "-e", "toy", "-n", "db", "-c", "box", "--method", "native")
    site.toy.toy.log = {}

    assert command(site, *verify) == 22
    site.wait(1)
    assert reasons(site) == ["recovery.window"]

    site.toy.toy.log = {START: site.toy.servers.live}
    assert command(site, *verify) == 0
    site.wait(1)
    assert reasons(site) == []


@pytest.mark.usefixtures("clean_environment")
def test_nothing_is_written_into_another_repository_until_a_person_accepts_it(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, cheap_repository: Callable[[Path, str], Path]
) -> None:
    """The Jobs run with real restic, and remember nothing."""

    def run(_kind: TaskKind, job: Json) -> Fate:
        if job["metadata"]["annotations"][f"{PREFIX}repository"] != "real":
            return Fate(1)
        monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / job["metadata"]["name"]))
        command(site, *job["spec"]["template"]["spec"]["containers"][0]["args"])
        summary = parse((tmp_path / "summary").read_text())
        assert summary
        return Fate(1, summary.status, summary.error, summary.message, summary.facts)

    monkeypatch.setenv("HASTEWARD_SUMMARY", str(tmp_path / "summary"))
    folder = cheap_repository(tmp_path / "real", "sesame")
    site = FastOperator(fate=run)
    password = {"password": base64.b64encode(b"sesame").decode()}
    site.api.add(SECRETS, {"metadata": {"name": "restic", "namespace": NAMESPACE}, "data": password})
    site.repository("real", repository=str(folder), volumeClaim=None)
    site.policy(backupSchedule="6 12 * * *", repositories=["real"])
    site.wait(5)
    assert reasons(site) == []

    shutil.rmtree(folder)
    cheap_repository(folder, "sesame")
    site.wait(3)
    assert reasons(site) == ["backup.vanished", "repository.changed", "repository.unread"]
    assert command(site, "init", "--backups-path", "kubernetes:real", "--if-missing") == 21
    assert list(folder.glob("snapshots/*")) == []

    assert command(site, "init", "--backups-path", "kubernetes:real", "--force") == 0
    site.wait(5)
    assert reasons(site) == ["backup.vanished"]
    assert len(list(folder.glob("snapshots/*"))) == 2
