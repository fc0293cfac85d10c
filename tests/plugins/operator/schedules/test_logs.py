"""A policy's logsSchedule saves the logs every few minutes, quietly and beside the other tasks."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

from fast_operator import NAMESPACE, FastOperator, Fate
from receivers import Mailbox

from hasteward.domain.errors import ExitCode
from hasteward_monitoring.scheduling.tasks import TaskKind
from hasteward_operator.policies.rules import PREFIX
from hasteward_operator.runners.jobs import JOBS
from hasteward_testing.toy.engine import BOXES

LOGS = TaskKind.LOGS
UNTIL = "2026-03-01T12:00:00Z"
SAVED = Fate(1, facts={"snapshot": "piece", "logsUntil": UNTIL})
FAILED = Fate(1, ExitCode.DEPENDENCY, "toy.down", "the server is down")
BROKEN = Fate(1, ExitCode.PARTIAL, "logs.broken", "the saved logs end at noon", {"size": 0}, hint="restore")
RESTARTED = Fate(
    1, ExitCode.PARTIAL, "logs.broken", "new ones are saved", {"logsUntil": UNTIL, "logsBackup": "abcd"}
)


def operator(**spec: Any) -> FastOperator:
    site = FastOperator(**{"has_logs": True, "backed_up": True, "logsSchedule": "*/5 * * * *"} | spec)
    let(site, logs=SAVED)
    return site


def let(site: FastOperator, **fates: Fate) -> None:
    site.fate = lambda kind, _: fates.get(kind, Fate())


def commands(site: FastOperator, kind: TaskKind = LOGS) -> list[str]:
    metas = [job["metadata"] for job in site.jobs]
    return [meta["annotations"][f"{PREFIX}command"] for meta in metas if meta["name"].startswith(kind)]


def listings(site: FastOperator) -> list[str]:
    """Return the start times of the runs that were not told the last piece."""
    runs = zip(site.started(LOGS), commands(site), strict=True)
    return [time for time, command in runs if "--last-piece" not in command]


def test_logs_go_to_the_first_repository_with_the_selection_and_leave_no_traces() -> None:
    site = operator(repositories=["near", "far"], logsMayContain=["audit_*"])
    site.annotate(exclude_table_data="audit_*", may_shrink="queue", logs_may_contain="neighbour")

    site.wait(17)

    assert site.started(LOGS) == ["12:05", "12:10", "12:15"]
    assert commands(site)[-1] == (
        "hasteward backup --engine=toy --namespace=db --cluster=box --backups-path=kubernetes:near"
        " '--exclude-table-data=audit_*' --method=logs --restart-chain --last-piece=piece"
        " '--schedule=*/5 * * * *' '--logs-may-contain=audit_*' --may-shrink=queue"
    )
    assert site.events("LogsSucceeded") == site.events() == []
    (saved_until,) = site.metric("logs_saved_until_timestamp").values()
    assert list(site.metric("recovery_point_timestamp").values()) == [saved_until]
    names = [job["metadata"]["name"] for job in site.api.list(JOBS, NAMESPACE)]
    assert sum(name.startswith("logs") for name in names) == 1


def test_a_cluster_without_such_logs_is_left_alone() -> None:
    site = operator(has_logs=False)

    site.wait(30)

    assert (site.started(LOGS), site.events(), site.status().broken) == ([], [], ())


def test_an_annotation_overrides_the_schedule() -> None:
    site = operator()
    site.annotate(logs_schedule="7 * * * *")

    site.wait(20)

    assert site.started(LOGS) == ["12:07"]


def test_logs_wait_quietly_for_the_first_backup() -> None:
    site = operator(backed_up=False, backupSchedule="0 3 * * *")
    let(site, logs=SAVED, backup=Fate(20))

    site.wait(26)

    assert (site.started(TaskKind.BACKUP), site.started(LOGS), site.events()) == (
        ["12:02"],
        ["12:22", "12:25"],
        [],
    )


def test_neither_a_long_backup_nor_the_limit_nor_a_waiting_prune_holds_them_up() -> None:
    site = operator(limit=1, backupSchedule="3 12 * * *", pruneSchedule="4 12 * * *")
    let(site, logs=SAVED, backup=Fate(90), prune=Fate(7))

    site.wait(105)

    every_five_minutes = [f"{12 + minute // 60}:{minute % 60:02}" for minute in range(5, 95, 5)]
    assert site.started(TaskKind.PRUNE) == ["13:34"]
    assert site.started(LOGS) == [*every_five_minutes, "13:41", "13:45"]


def test_a_prune_gets_its_turn_although_some_logs_are_always_being_saved() -> None:
    site = operator(logsSchedule="* * * * *", pruneSchedule="4 12 * * *")
    site.cluster("crate", policy="default", logs_schedule="2-59 * * * *")
    let(site, logs=Fate(2))

    site.wait(8)

    assert site.started(TaskKind.PRUNE) == ["12:05"]


def test_an_outage_is_overdue_within_minutes_and_made_up_by_one_run() -> None:
    site = operator()
    site.wait(7)
    site.kill()

    site.wait(16)
    assert [row.promise for row in site.status().broken] == [LOGS]
    site.restart()
    site.wait(1)

    assert (site.started(LOGS), site.status().broken) == (["12:05", "12:23"], ())


def test_failures_keep_the_schedule_and_make_one_event_also_after_a_restart() -> None:
    site = operator()
    let(site, logs=FAILED)

    site.wait(12)
    site.restart()
    site.wait(20)

    assert site.started(LOGS) == ["12:05", "12:10", "12:15", "12:20", "12:25", "12:30"]
    assert len(site.events("LogsFailed")) == 1
    assert [(row.promise, row.obstacle) for row in site.status().broken] == [(LOGS, "toy.down")]


def test_each_break_makes_one_event_and_one_message(tmp_path: Path, mailbox: Mailbox) -> None:
    (tmp_path / "notify").write_text(mailbox.url)
    site = operator(notify=tmp_path)

    for fate, minutes in ((RESTARTED, 5), (SAVED, 25), (BROKEN, 30)):
        let(site, logs=fate)
        site.wait(minutes)

    assert sorted(event.partition(" [")[0] for event in site.events("LogsFailed")) == [
        "LogsFailed: new ones are saved",
        "LogsFailed: the saved logs end at noon; hint: restore",
    ]
    assert ["new ones are saved" in body for _, body in mailbox.received] == [True, False]


def test_the_repository_is_listed_after_a_backup_after_a_failure_and_every_hour() -> None:
    site = operator(backupSchedule="13 12 * * *")
    let(site, logs=SAVED, backup=Fate(3))
    site.wait(27)
    let(site, logs=FAILED)
    site.wait(5)
    let(site, logs=SAVED)

    site.wait(65)

    assert listings(site) == ["12:05", "12:20", "12:35", "13:30"]


def test_the_scheduled_backup_after_that_of_a_break_lists_the_repository() -> None:
    site = operator(backupSchedule="2-59/10 * * * *")
    backup = Fate(1, facts={"snapshot": "abcd", "size": 100, "baseline": "b"})

    for fate in (SAVED, RESTARTED, SAVED, SAVED):
        let(site, logs=fate, backup=backup)
        site.wait(10)

    assert ["--baseline" in command for command in commands(site, TaskKind.BACKUP)] == [
        False,
        True,
        False,
        True,
    ]


def test_a_tenant_learns_no_names_from_a_refusal() -> None:
    site = operator(logsMayContain=["canary_one"])
    let(site, logs=Fate(1, ExitCode.REFUSED, "logs.excluded", "they leave out canary", hint="allow canary"))

    site.wait(30)

    seen = str([site.events(), site.api.get(BOXES, "db", "box"), site.condition("Kept")])
    assert "spec.logsMayContain" in seen
    assert "canary" not in seen


def test_its_record_has_a_kind_that_older_releases_know() -> None:
    site = operator()
    site.wait(7)

    rows = json.loads(site.api.get(BOXES, "db", "box")["metadata"]["annotations"][f"{PREFIX}promises"])

    assert [(row["kind"], row["target"]) for row in rows] == [("verify", "logs")]


def test_logs_that_are_not_saved_get_a_native_verify_only_if_the_cluster_asks_for_it() -> None:
    site = operator(logsSchedule="", nativeVerifySchedule="1 * * * *")
    site.wait(4)
    assert (site.started(TaskKind.NATIVE_VERIFY), site.status().broken) == ([], ())

    site.annotate(native_verify_schedule="6 * * * *")
    site.wait(4)
    assert site.started(TaskKind.NATIVE_VERIFY) == ["12:06"]


def test_a_native_verify_of_such_logs_gets_the_repository_and_a_scratch_namespace() -> None:
    site = operator(nativeVerifySchedule="1 * * * *")

    site.wait(4)
    site.restart()

    (command,) = commands(site, TaskKind.NATIVE_VERIFY)
    assert "kubernetes:near" in command
    assert "hasteward-drills" in command
    assert (site.events(), site.status().broken) == ([], ())


def test_saved_logs_are_noted_as_untested_until_a_test_by_hand_has_passed() -> None:
    site = operator()
    site.wait(7)
    status = site.status()
    assert ([note.code for note in status.notes], status.reasons) == (["logs.untested"], ())

    site.annotate(last_log_replay=UNTIL)
    assert site.status().notes == ()


def test_a_failed_replay_is_one_alert_until_the_next_backup() -> None:
    site = operator(nativeVerifySchedule="1 * * * *", backupSchedule="30 * * * *")
    let(site, logs=SAVED, **{"native-verify": Fate(1, ExitCode.UNPROVEN, "recovery.replay", "error 1146")})
    site.wait(3)
    failure = {"time": "2026-03-01T12:02:00Z", "code": "recovery.replay", "message": "error 1146"}
    site.annotate(native_verify_failure=json.dumps(failure))
    site.wait(15)
    (reason,) = site.status().reasons
    assert (reason.code, reason.next) == ("recovery.replay", "hasteward backup -e toy -c box -n db")

    site.wait(15)
    status = site.status()
    assert (status.reasons, status.broken) == ((), ())
    assert [note.code for note in status.notes] == ["recovery.replay"]
