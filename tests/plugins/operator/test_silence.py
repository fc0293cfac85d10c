"""Anything that keeps a run from succeeding raises an alert within 15 minutes; otherwise none fires."""

from __future__ import annotations

import itertools
from collections.abc import Callable
from dataclasses import dataclass, replace
from datetime import timedelta
from pathlib import Path
from typing import Any

import pytest
from fast_operator import NAMESPACE, START, FastOperator, Fate, alerts, promtool

from hasteward.domain.errors import ExitCode, HastewardError
from hasteward.domain.reading import Known
from hasteward.ports.discovery import FoundCluster
from hasteward.ports.kubernetes import ApiForbidden, ApiUnavailable
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.policies.kinds import POLICIES, REPOSITORIES
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.runners.jobs import JOBS
from hasteward_testing.toy.engine import BOXES
from hasteward_testing.toy.world import CLUSTER

OFTEN = "*/30 * * * *"
#: for each kind, a policy that promises it and as little else as possible
POLICY: dict[TaskKind, dict[str, Any]] = {
    TaskKind.BACKUP: {"backupSchedule": OFTEN},
    TaskKind.NATIVE: {"backupSchedule": OFTEN, "method": "native"},
    TaskKind.COPY: {"backupSchedule": OFTEN, "copyTo": ["far"]},
    TaskKind.VERIFY: {"verifySchedule": OFTEN},
    TaskKind.NATIVE_VERIFY: {"nativeVerifySchedule": OFTEN, "repositories": []},
    TaskKind.PRUNE: {"pruneSchedule": OFTEN},
    TaskKind.CHECK: {"checkSchedule": OFTEN},
}
FIRING = 'ALERTS{alertstate="firing"}'
WEBHOOK = ApiUnavailable('failed calling webhook "mcluster.cnpg.io": connection refused')
FORBIDDEN = ApiForbidden("not allowed")
NO_CLAIM = 'persistentvolumeclaim "near" not found'


def unscheduled(message: str) -> Fate:
    return Fate(pending={"conditions": [{"type": "PodScheduled", "status": "False", "message": message}]})


def waiting(reason: str, message: str) -> Fate:
    return Fate(
        pending={"containerStatuses": [{"state": {"waiting": {"reason": reason, "message": message}}}]}
    )


@dataclass(frozen=True)
class Obstacle:
    """`named` is what `get status` says about it. `alert` is "" for the default alert of the task's kind."""

    put: Callable[[FastOperator, TaskKind], object]
    named: str
    alert: str = ""


def jobs(fate: Fate, named: str) -> Obstacle:
    def put(site: FastOperator, hit: TaskKind) -> None:
        site.fate = lambda kind, _job: fate if kind is hit else Fate()

    return Obstacle(put, named)


def refused(calls: str, error: HastewardError, named: str, alert: str = "") -> Obstacle:
    return Obstacle(
        lambda site, kind: site.errors.update(dict.fromkeys(calls.format(kind).split(", "), error)),
        named,
        alert,
    )


def while_down(act: Callable[[FastOperator], object]) -> Callable[[FastOperator, TaskKind], None]:
    def put(site: FastOperator, _: TaskKind) -> None:
        site.kill()
        act(site)
        site.restart()

    return put


def delete_repositories(site: FastOperator, kind: TaskKind) -> None:
    site.api.remove(REPOSITORIES, "", "far" if kind is TaskKind.COPY else "near")


LOST, UNRECORDED = "HastewardProtectionLost", "no run is recorded"
OBSTACLES = {
    "fails": jobs(
        Fate(status=ExitCode.FAILED, error="restic.failed", message="no space left"), "no space left"
    ),
    "partial": jobs(
        Fate(status=ExitCode.PARTIAL, error="prune.locks", message="not all of it"), "not all of it"
    ),
    "untried": jobs(
        Fate(status=ExitCode.DEPENDENCY, error="verify.untried", message="no locale"), "no locale"
    ),
    "fails-without-a-word": jobs(Fate(status=ExitCode.REFUSED), "exit status 21"),
    "out-of-memory": jobs(Fate(status=None), "memory limit"),
    "hangs": jobs(Fate(minutes=None), "has been running since"),
    "job-deleted": jobs(Fate(deleted=True), "was deleted"),
    "claim-missing": jobs(unscheduled(NO_CLAIM), NO_CLAIM),
    "no-node": jobs(unscheduled("0/3 nodes are available: 3 Insufficient memory"), "Insufficient memory"),
    "image": jobs(waiting("ImagePullBackOff", "Back-off pulling image"), "pulling image"),
    "secret": jobs(waiting("CreateContainerConfigError", 'secret "more" not found'), 'secret "more"'),
    "quota": jobs(Fate(refused="exceeded quota: compute"), "exceeded quota"),
    "jobs-forbidden": refused("create {}", FORBIDDEN, "not allowed"),
    "jobs-not-accepted": refused("create {}", WEBHOOK, "failed calling webhook"),
    "status-not-written": refused(
        "patch boxes, patch backuprepositories/status",
        WEBHOOK,
        "calling webhook",
        "HastewardStatusNotWritten",
    ),
    "policy-deleted": Obstacle(lambda site, _: site.api.remove(POLICIES, "", "default"), "no valid", LOST),
    "annotation-gone": Obstacle(lambda site, _: site.annotate(policy=None), "policy is gone", LOST),
    "all-annotations-gone": Obstacle(lambda site, _: site.cluster(CLUSTER.name), "policy is gone", LOST),
    "repository-deleted": Obstacle(delete_repositories, "there is no BackupRepository", LOST),
    "operator-dead": Obstacle(lambda site, _: site.kill(), UNRECORDED, "HastewardDown"),
    "operator-blind-to-jobs": Obstacle(
        while_down(lambda site: site.errors.update({"list jobs": FORBIDDEN})), UNRECORDED, "HastewardStalled"
    ),
    "annotations-gone-while-down": Obstacle(
        while_down(lambda site: site.cluster(CLUSTER.name)), "is gone", LOST
    ),
    "operator-blind-to-clusters": Obstacle(
        while_down(lambda site: site.errors.update({"list boxes": FORBIDDEN})), UNRECORDED, LOST
    ),
}
#: a native backup uses no repository; a restarted operator knows a cluster only by the cluster's own Jobs
NOT_APPLICABLE = {
    ("repository-deleted", TaskKind.NATIVE),
    ("repository-deleted", TaskKind.NATIVE_VERIFY),
    *itertools.product(
        ("annotations-gone-while-down", "operator-blind-to-clusters"), (TaskKind.PRUNE, TaskKind.CHECK)
    ),
}


def cell(name: str, kind: TaskKind) -> dict[str, Any]:
    """One run succeeds at 12:30. Then comes the obstacle, and the run of 13:00 should take two minutes."""
    site, obstacle = FastOperator(start=START + timedelta(minutes=29), **POLICY[kind]), OBSTACLES[name]
    site.wait(10)
    assert (site.status().status, site.events()) == (ExitCode.OK, []), kind
    obstacle.put(site, kind)

    site.wait(21 + (4 if kind is TaskKind.COPY else 2) + 15)

    times, status = [len(site.scrapes) - 1], site.status()
    assert status.status is ExitCode.UNHEALTHY, kind
    assert [one for one in status.broken if obstacle.named in one.message], (kind, status.broken)
    if obstacle.named != UNRECORDED:
        reasons = ("ProtectionLost", "StatusNotWritten", f"{kind.title().replace('-', '')}Overdue")
        assert [text for one in reasons for text in site.events(one) if obstacle.named in text], kind
    if name != "operator-dead":
        site.restart()
        # A task's alerts fire at once, the others once their cause has persisted.
        site.wait(9 if obstacle.alert else 1)
        times.append(len(site.scrapes) - 1)
    which = f'alertname="{obstacle.alert}"' if obstacle.alert else f'promise="{kind}"'
    expected = {f"absent(max_over_time({FIRING}[10m]))": [9], f'ALERTS{{alertstate="firing",{which}}}': times}
    return alerts(f"{name} {kind}", site.scrapes, expected)


@pytest.mark.parametrize("name", OBSTACLES)
@pytest.mark.full_setup
def test_an_obstacle_shows_also_after_a_restart(name: str, tmp_path: Path) -> None:
    """The kinds of task take turns."""
    kinds = [kind for kind in POLICY if (name, kind) not in NOT_APPLICABLE]
    promtool(tmp_path, [cell(name, kinds[list(OBSTACLES).index(name) % len(kinds)])])


@pytest.mark.long
@pytest.mark.parametrize("name", OBSTACLES)
def test_an_obstacle_shows_for_every_kind_of_task_and_after_a_restart(name: str, tmp_path: Path) -> None:
    promtool(tmp_path, [cell(name, kind) for kind in POLICY if (name, kind) not in NOT_APPLICABLE])


@pytest.mark.long
@pytest.mark.timeout(600)
def test_a_week_without_an_obstacle_raises_no_alarm(tmp_path: Path) -> None:
    """Runs take different times and wait for each other, and the operator is replaced every day."""
    site = FastOperator(
        backed_up=True,
        backupSchedule="0 */6 * * *",
        method="both",
        copyTo=["far"],
        verifySchedule="0 18 * * *",
        pruneSchedule="50 5 * * *",
        checkSchedule="40 23 * * 3",
    )
    minutes = {
        TaskKind.BACKUP: 25,
        TaskKind.NATIVE: 8,
        TaskKind.COPY: 15,
        TaskKind.VERIFY: 45,
        TaskKind.PRUNE: 20,
        TaskKind.CHECK: 50,
    }
    more = itertools.cycle((0, 7, 3, 9, 1))
    site.fate = lambda kind, _job: Fate(minutes.get(kind, 1) + next(more))

    for _ in range(7):
        for span in (370, 20, 360, 330, 360):
            site.wait(span)
            assert site.status().broken == ()
        site.restart()

    counts = {kind: len(site.started(kind)) for kind in minutes}
    assert counts == dict(zip(minutes, (28, 27, 27, 7, 14, 2), strict=True))
    assert site.events() == []
    quiet = {f"absent(max_over_time({FIRING}[7d]))": [len(site.scrapes) - 1]}
    promtool(tmp_path, [alerts("week", site.scrapes, quiet)])


def hibernate(site: FastOperator) -> None:
    found = FoundCluster.of("toy", BOXES, site.api.get(BOXES, CLUSTER.namespace, CLUSTER.name))
    site.toy.toy.clusters = Known((replace(found, paused=True),), "the test")
    site.annotate(anything="to be seen")


def exclude_and_clean_up(site: FastOperator) -> None:
    site.annotate(exclude="true")
    site.wait(1)
    site.annotate(exclude=None, policy=None)


def exclude_and_delete(site: FastOperator) -> None:
    site.annotate(exclude="true")
    site.wait(1)
    site.api.remove(BOXES, CLUSTER.namespace, CLUSTER.name)


ALL = {**POLICY[TaskKind.COPY], **POLICY[TaskKind.VERIFY], **POLICY[TaskKind.PRUNE], **POLICY[TaskKind.CHECK]}
ON_PURPOSE: dict[str, Callable[[FastOperator], object]] = {
    "exclude": lambda site: site.annotate(exclude="true", policy=None),
    "exclude-and-clean-up": exclude_and_clean_up,
    "suspend": lambda site: site.annotate(suspend="true"),
    "suspend-the-policy": lambda site: site.policy(**ALL, suspend=True),
    "disable": lambda site: site.annotate(mode="disabled"),
    "hibernate": hibernate,
    "exclude-and-delete": exclude_and_delete,
}


@pytest.mark.parametrize("name", ON_PURPOSE)
@pytest.mark.full_setup
def test_protection_that_is_ended_on_purpose_ends_its_alarms(name: str, tmp_path: Path) -> None:
    site = FastOperator(**ALL)
    site.fate = lambda kind, _job: Fate() if kind is TaskKind.STATS else Fate(1, ExitCode.FAILED)
    site.wait(49)
    assert site.status().broken

    ON_PURPOSE[name](site)
    site.wait(2)
    jobs_before = len(site.jobs) - len(site.started(TaskKind.STATS))
    site.wait(30)
    site.restart()
    site.wait(30)

    jobs_after = len(site.jobs) - len(site.started(TaskKind.STATS))
    assert (site.status().status, jobs_after) == (ExitCode.OK, jobs_before)
    promtool(tmp_path, [alerts(name, site.scrapes, {f"absent(max_over_time({FIRING}[60m]))": [111]})])


def test_a_cluster_that_is_resumed_after_days_is_not_overdue() -> None:
    site = FastOperator(backed_up=True, backupSchedule="0 13 * * *")
    site.wait(70)
    site.annotate(suspend="true")
    site.wait(2)
    site.clock.sleep(3 * 86400)

    site.annotate(suspend=None)
    site.wait(20)

    assert len(site.started(TaskKind.BACKUP)) == 2
    assert site.events() == []
    assert not [one for scrape in site.scrapes for one in scrape if "overdue" in one or "broken" in one]


def test_backups_go_on_while_the_status_cannot_be_written_and_each_is_counted_once() -> None:
    site = FastOperator(backed_up=True, limit=1, backupSchedule="0 * * * *")
    site.errors |= {"patch boxes": WEBHOOK, "patch jobs": WEBHOOK}

    site.wait(3 * 60 + 5)

    assert site.started(TaskKind.BACKUP) == ["13:00", "14:00", "15:00"]
    assert sorted(site.metric("backup_total").values()) == [0, 3]
    site.errors.clear()
    site.wait(2)
    assert site.status().broken == ()
    annotations = site.api.get(BOXES, CLUSTER.namespace, CLUSTER.name)["metadata"]["annotations"]
    assert annotations[f"{PREFIX}last-backup"] == "2026-03-01T15:02:00Z"


def test_how_long_a_backup_is_overdue_survives_a_restart_although_the_status_was_not_written() -> None:
    site = FastOperator(backupSchedule="0 * * * *")
    site.errors["patch boxes"] = WEBHOOK
    site.wait(70)
    site.fate = lambda _kind, _job: Fate(status=ExitCode.FAILED)
    site.wait(229)

    site.restart()
    site.wait(1)

    assert list(site.metric("backup_overdue_seconds").values()) == [3 * 3600]


def test_the_history_counts_although_the_clusters_could_not_be_listed_at_the_start() -> None:
    site = FastOperator(backed_up=True, backupSchedule="10 12 * * *")
    site.errors["patch boxes"] = WEBHOOK
    site.wait(30)
    site.errors["list boxes"] = FORBIDDEN
    site.restart()

    site.errors.clear()
    site.wait(10)

    assert (site.started(TaskKind.BACKUP), site.events("BackupOverdue")) == (["12:10"], [])
    assert site.status().broken == ()


def test_a_promise_that_was_never_kept_is_judged_from_its_first_time_also_without_an_operator() -> None:
    site = FastOperator(backed_up=True, backupSchedule="0 13 * * *")
    site.kill()

    site.wait(71)
    assert site.status().status is ExitCode.OK
    site.wait(1)

    (broken,) = site.status().broken
    assert broken.message.startswith(
        "no backup to near has succeeded since one was due at 2026-03-01 13:00 UTC"
    )


def test_another_schedule_does_not_silence_a_failure_and_a_success_does() -> None:
    site = FastOperator(verifySchedule="10 12 * * *")
    site.fate = lambda _kind, _job: Fate(status=ExitCode.FAILED)
    site.wait(30)

    site.policy(verifySchedule="@yearly")
    site.wait(2)
    assert [one.promise for one in site.status().broken] == ["verify"]
    kept = site.api.get(POLICIES, "", "default")["status"]["conditions"][1]
    assert (kept["type"], kept["status"]) == ("Kept", "False")

    site.fate = lambda _kind, _job: Fate()
    site.wait(20)
    assert site.status().broken == ()
    assert site.api.get(POLICIES, "", "default")["status"]["conditions"][1]["status"] == "True"


@pytest.mark.parametrize(
    "spec",
    [
        {"verifySchedule": "0 25 * * *"},
        {"checkSchedule": "daily"},
        {"backupSchedule": OFTEN, "repositories": []},
    ],
    ids=str,
)
def test_a_policy_that_cannot_be_carried_out_is_an_alarm(spec: dict[str, Any]) -> None:
    site = FastOperator(**spec)

    site.wait(1)

    assert [one.promise for one in site.status().broken] == ["policy"]
    assert len(site.events("ProtectionLost")) == len(site.metric("promise_broken_seconds")) == 1


def test_of_two_objects_for_one_cluster_the_second_is_not_dropped_in_silence() -> None:
    site = FastOperator(backupSchedule=OFTEN)
    site.cluster("twin", policy="default")
    first, second = (FoundCluster.of("toy", BOXES, one) for one in site.api.list(BOXES, ""))
    site.toy.toy.clusters = Known((first, replace(second, cluster=first.cluster)), "the test")

    site.wait(1)

    assert site.events() == [
        "ProtectionLost: twin also declares toy/db/box, and is not backed up: give it another name"
    ]


def test_a_job_that_cannot_start_frees_its_slot_and_its_repository() -> None:
    site = FastOperator(
        limit=1, backupSchedule="10 * * * *", repositories=["near", "far"], pruneSchedule="11 * * * *"
    )
    site.fate = lambda _kind, job: unscheduled(NO_CLAIM) if "/srv/near" in str(job["spec"]) else Fate()

    site.wait(25)

    ended = {
        one["metadata"]["name"]: one["status"].get("conditions") for one in site.api.list(JOBS, NAMESPACE)
    }
    results = sorted((name.split("-")[0], rows[0]["type"]) for name, rows in ended.items() if rows)
    assert {("backup", "Complete"), ("prune", "Complete"), ("backup", "Failed")} <= set(results)
    assert {one.repository for one in site.status().broken} == {"near"}


def test_a_deleted_repository_gets_no_jobs() -> None:
    site = FastOperator(**ALL)
    site.fate = lambda _kind, _job: Fate(1, ExitCode.NO_REPOSITORY, "repository.missing")
    site.repository("third")
    site.wait(5)

    for name in ("near", "far", "third"):
        site.api.remove(REPOSITORIES, "", name)
    site.wait(1)
    before = len(site.jobs)
    site.wait(90)

    assert len(site.jobs) == before


def test_a_verify_waits_for_the_first_backup() -> None:
    site = FastOperator(backed_up=True, backupSchedule="0 14 * * *", verifySchedule="0 13,14 * * *")
    site.fate = lambda _kind, _job: Fate(20)

    site.wait(170)

    assert (site.started(TaskKind.VERIFY), site.events()) == (["14:20"], [])


def test_a_verify_also_waits_for_the_first_backup_in_a_new_repository() -> None:
    spec: dict[str, Any] = {"backupSchedule": "10 * * * *", "verifySchedule": "10 13 * * *"}
    site = FastOperator(**spec)
    site.wait(20)
    site.fate = lambda _kind, _job: Fate(55)

    site.policy(**spec, repositories=["far"])
    site.wait(60)

    assert site.started(TaskKind.VERIFY) == ["13:16"]


def test_a_task_that_waits_for_its_retry_does_not_count_as_a_stuck_queue() -> None:
    site = FastOperator(pruneSchedule="1 12 * * *")
    site.fate = lambda kind, _job: Fate(status=ExitCode.FAILED) if kind is TaskKind.PRUNE else Fate()

    site.wait(9)

    assert site.metric("queue_length")['kind="prune"'] == 1
    assert site.metric("queue_age_seconds") == {}


def test_a_backup_that_has_shrunk_is_named_and_not_repeated() -> None:
    site = FastOperator(backupSchedule="10 12 * * *")
    site.fate = lambda _kind, _job: Fate(status=ExitCode.PARTIAL, facts={"size": 1024, "shrunkFrom": 1 << 20})

    site.wait(90)

    assert site.started(TaskKind.BACKUP) == ["12:02", "12:10"]
    assert "has 1.0 KiB instead of the usual 1.0 MiB" in site.events("BackupFailed")[0]
    assert [one.obstacle for one in site.status().broken] == ["backup.shrunk"]


def test_a_backup_with_an_incomplete_database_is_named_and_not_repeated() -> None:
    site = FastOperator(backupSchedule="10 12 * * *")
    site.fate = lambda _kind, _job: Fate(status=ExitCode.PARTIAL, error="backup.incomplete", message="shop")

    site.wait(90)

    assert site.started(TaskKind.BACKUP) == ["12:02", "12:10"]
    assert [breach.obstacle for breach in site.status().broken] == ["backup.incomplete"]


def test_damage_is_known_until_a_check_finds_none_and_a_failed_check_is_no_damage() -> None:
    site = FastOperator(checkSchedule="10 * * * *")
    unread, damaged = (
        Fate(status=ExitCode.DEPENDENCY),
        Fate(status=ExitCode.UNPROVEN, message="a pack is lost"),
    )
    results = []

    for fate in (unread, damaged, unread, Fate()):
        site.fate = lambda kind, _job, fate=fate: fate if kind is TaskKind.CHECK else Fate()  # type: ignore[misc]
        before = len(site.started(TaskKind.CHECK))
        while len(site.started(TaskKind.CHECK)) == before:
            site.wait(1)
        site.wait(3)
        site.restart()
        site.wait(1)
        texts = [one.message for one in site.status().broken if one.obstacle == "check.damaged"]
        results.append((site.metric("repository_check_result").get('repository="near"'), texts))

    known = (0, ["it is damaged: a pack is lost"])
    assert results == [(None, []), known, known, (1, [])]


def test_damage_that_a_person_has_found_or_cleared_shows_when_the_backups_are_counted() -> None:
    site = FastOperator()
    results = []

    for found in ("2026-03-01T10:00:00Z", None):
        site.fate = lambda _kind, _job, found=found: Fate(facts={"damageFound": found})  # type: ignore[misc]
        site.wait(3)
        site.clock.sleep(86400)
        site.wait(4)
        results.append(site.metric("repository_check_result")['repository="near"'])

    assert results == [0, 1]


def test_a_repository_that_jobs_cannot_use_names_the_remedies() -> None:
    site = FastOperator()
    denied = "not allowed to get secrets restic in namespace db"
    site.fate = lambda _kind, _job: Fate(1, ExitCode.DEPENDENCY, ApiForbidden.code, denied)
    site.repository("seed", volumeClaim=None, passwordSecretRef={"name": "restic", "namespace": "db"})

    site.wait(3)

    text = site.api.get(REPOSITORIES, "", "seed")["status"]["lastError"]
    assert (
        "kubectl create role hasteward-restic -n db --verb=get --resource=secrets --resource-name=restic"
        in text
    )
    assert "--serviceaccount=hasteward:hasteward-run" in text
    assert "set its spec.restic.volumeClaim" in text


def test_a_job_has_the_time_zone_of_its_policy() -> None:
    site = FastOperator(backupSchedule="1 * * * *", timeZone="Asia/Tokyo")

    site.wait(3)

    (container,) = site.jobs[-1]["spec"]["template"]["spec"]["containers"]
    assert {"name": "TZ", "value": "Asia/Tokyo"} in container["env"]


@pytest.mark.parametrize(
    "text",
    ["{", "7", '[{"kind":"backup","repository":"near","due":"9999-12-31T23:59:00Z"}]', '[{"kind":[]}]'],
)
def test_records_that_somebody_has_spoilt_are_written_again(text: str) -> None:
    site = FastOperator(backupSchedule="0 13 * * *")
    site.wait(5)
    site.kill()
    site.annotate(promises=text)
    assert site.status().status is ExitCode.OK

    site.restart()

    annotations = site.api.get(BOXES, CLUSTER.namespace, CLUSTER.name)["metadata"]["annotations"]
    assert '"due":"2026-03-01T13:00:00Z"' in annotations[f"{PREFIX}promises"]
