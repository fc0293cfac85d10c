"""The job that saves logs: it runs often and quietly, beside the other jobs, and is no backup."""

from __future__ import annotations

import shutil
from pathlib import Path
from typing import Any

import pytest
from job_machine import HOST, Machine
from receivers import Inbox, Mailbox

from hasteward import ClusterRef, FoundCluster, Known
from hasteward.app.state import StateFile
from hasteward.domain.errors import RepositoryLocked
from hasteward_hosts.jobs.state.history import JobHistory
from hasteward_hosts.jobs.state.locks import JobLocks

pytestmark = pytest.mark.no_cover

LOGS = '[jobs.logs]\ncommand = "backup"\nmethod = "logs"\n'
JOBS = f'[clusters.box]\n[jobs.backup]\nschedule = "0 0 1 * *"\n{LOGS}'
LOG_TIMER = ("run", "--due", "--quiet", "--log-jobs", "only")
MAIN_TIMER = ("run", "--due", "--quiet", "--log-jobs", "skip")


class LoggingHost(Machine):
    """A machine whose cluster has a log, and which sends mail."""

    def __init__(self, cli: Any, folder: Path, mailbox: Mailbox) -> None:
        super().__init__(cli, folder)
        self.logs = cli.with_logs()
        self.clock = cli.machine.clock
        self.mailbox = mailbox
        self.configured(JOBS)

    def configured(self, text: str) -> None:
        super().configured(f'notify = ["{self.mailbox.url}"]\n{text}')

    def tick(self, *argv: str) -> Any:
        """Run a command five minutes later."""
        self.clock.sleep(300)
        return self(*argv)

    @property
    def subjects(self) -> list[str]:
        return [subject.removesuffix(f" - {HOST}") for subject, _ in self.mailbox.received]

    def reasons(self) -> list[str]:
        return [reason["code"] for reason in self("get", "status", "--output", "json").data["reasons"]]

    def snapshots(self, kind: str) -> list[Any]:
        return [snapshot for snapshot in self.cli.repository.listed if snapshot.tags.type == kind]


@pytest.fixture
def host(cli: Any, tmp_path: Path, mailbox: Mailbox) -> LoggingHost:
    return LoggingHost(cli, tmp_path, mailbox)


def test_logs_wait_quietly_for_the_first_backup_and_never_count_as_one(host: LoggingHost) -> None:
    for _ in range(6):
        done = host.tick(*LOG_TIMER)
        assert (done.code, done.out, done.err) == (0, "", "")
    assert host.subjects == []
    assert [code for code in host.reasons() if code.startswith(("backup", "logs"))] == ["backup.missing"]

    host("run", "backup")
    assert host.reasons() == []
    assert host.due(minutes=5) == ["logs box"]
    assert host.snapshots("logs")[-1].tags.schedule
    jobs = host("get", "jobs", "--output", "json").data["jobs"]
    assert [(job["command"], job["schedule"]) for job in jobs] == [
        ("backup", "0 0 1 * *"),
        ("logs", "*/5 * * * *"),
    ]


def test_a_run_that_only_saves_logs_has_no_hook_ping_record_or_message(
    host: LoggingHost, inbox: Inbox
) -> None:
    host.configured(JOBS)
    host("run")
    hooks = f"pre_hook = {host.hook('pre')}\npost_hook = {host.hook('post')}\n"
    observers = f'{hooks}ping_url = "http://{inbox.address}/"\nnotify_when = "always"\n'
    host.configured(observers + JOBS.replace("]\n", f"]\nbefore_backup = {host.hook('before')}\n", 1))
    pieces = len(host.snapshots("logs"))

    for command in (LOG_TIMER, ("run", "--due"), ("run", "logs")):
        host.logs.write()
        assert host.tick(*command).code == 0

    assert len(host.snapshots("logs")) == pieces + 3
    assert (host.logged(), inbox.received, host.subjects) == ([], [], [])
    assert len(host("get", "runs", "--output", "json").data["runs"]) == 1


def test_a_break_is_told_once_and_so_is_its_end(host: LoggingHost) -> None:
    host.configured(f"{JOBS}restart_chain = false\n")
    host("run")
    host.logs.write()
    host.logs.reset()

    first, *later = (host.tick(*LOG_TIMER) for _ in range(3))
    assert "the saved logs end at" in first.out
    assert [(done.code, done.out, done.err) for done in later] == [(5, "", "")] * 2
    host.clock.sleep(3600)
    host(*LOG_TIMER)
    host(*MAIN_TIMER)
    assert host.reasons() == ["logs.broken"]
    (subject,) = host.subjects
    assert "logs" in subject
    assert len(host.snapshots("backup")) == 1

    host("run", "backup")
    assert host.tick(*LOG_TIMER).code == 0
    assert (host.subjects[1:], host.reasons()) == (["box: logs OK again"], [])


def test_the_mail_about_logs_saved_by_hand_does_not_speak_of_backups(host: LoggingHost) -> None:
    save_logs = ("backup", "-c", "box", "--method", "logs")
    host("run")
    host.logs.write()
    host.logs.reset()
    host(*save_logs)

    host("run", "backup")
    host(*save_logs)
    host(*save_logs)

    assert host.subjects[-1] == "box: logs OK again"


def test_the_job_makes_the_backup_that_a_break_needs(host: LoggingHost) -> None:
    host("run")
    host.logs.write()
    host.logs.rotate()
    host.logs.purge()

    assert host.tick(*LOG_TIMER).code == 5
    assert host.reasons() == [], "the job has started a new chain, so there is no run to repeat"
    assert host.tick(*LOG_TIMER).code == 0
    assert [snapshot.tags.reason for snapshot in host.snapshots("backup")] == ["", "logs"]


def recover(host: LoggingHost) -> None:
    """Leave a machine without a history of jobs, whose server has the saved data but not the saved log."""
    host("run")
    host.logs.write()
    host.logs.rotate()
    host.logs.purge()
    shutil.rmtree(StateFile("jobs", "any").path().parent)
    host.clock.sleep(86400)


@pytest.mark.parametrize("timers", [(LOG_TIMER, MAIN_TIMER, LOG_TIMER), (MAIN_TIMER, LOG_TIMER)])
def test_after_a_recovery_no_order_of_the_timers_raises_an_alarm(
    host: LoggingHost, timers: tuple[tuple[str, ...], ...]
) -> None:
    recover(host)

    for timer in timers:
        done = host.tick(*timer)
        assert (done.code, done.out, done.err) == (0, "", "")

    assert (host.subjects, host.reasons()) == ([], [])
    assert [snapshot.tags.reason for snapshot in host.snapshots("backup")] == ["", ""]


def test_after_a_recovery_logs_wait_for_a_running_backup_but_not_for_one_that_does_not_come(
    host: LoggingHost,
) -> None:
    recover(host)
    backup = JobHistory(host("run", "backup", "--dry-run", "--output", "json").data["jobs"][0]["key"])

    assert host.tick(*LOG_TIMER).code == 0
    with backup.running("backup", host.clock.now()):
        assert [host.tick(*LOG_TIMER).code for _ in range(3)] == [0] * 3
        assert "logs.late" not in host.reasons()
    assert host.subjects == []

    assert host.tick(*LOG_TIMER).code == 5
    assert host.subjects == ["box: saved logs have a break"]


def test_a_stopped_job_needs_attention_and_is_told_within_half_an_hour(host: LoggingHost) -> None:
    host("run")
    for _ in range(2):
        host.tick(*MAIN_TIMER)
    assert host.reasons() == []
    for _ in range(2):
        host.tick(*MAIN_TIMER)
    assert host.reasons() == ["logs.late"]
    for _ in range(2):
        host.tick(*MAIN_TIMER)
    assert len(host.subjects) == 1

    host(*LOG_TIMER)
    assert host.reasons() == []


def test_logs_wait_quietly_for_a_prune_but_become_late(host: LoggingHost) -> None:
    def locked(call: str) -> None:
        if call.startswith("save"):
            raise RepositoryLocked("a prune holds the lock")

    host("run")
    host.logs.write()
    host.cli.repository.on_call = locked

    assert [host.tick(*LOG_TIMER).code for _ in range(4)] == [0] * 4
    assert (host.subjects, host.reasons()) == ([], ["logs.late"])


def test_logs_and_other_jobs_do_not_wait_for_each_other(host: LoggingHost) -> None:
    host("run", "backup")
    locks = JobLocks(host.cli.world.host(), str(host.file))
    with locks.schedule_held(), locks.held("backup"):
        assert host.due(days=40) == ["logs box"]
    with locks.held("logs"):
        host.clock.sleep(300)
        jobs = host("run", "--due", "--output", "json").data["jobs"]
    assert [job["skipped"] for job in jobs] == ["", "another run is saving these logs"]
    assert len(host.snapshots("backup")) == 2


@pytest.mark.parametrize(("named", "codes"), [("", []), ('clusters = ["box"]\n', ["method.unavailable"])])
def test_data_without_logs_gets_the_job_only_by_name(
    cli: Any, tmp_path: Path, named: str, codes: list[str]
) -> None:
    machine = Machine(cli, tmp_path)
    machine.configured(f"[clusters.box]\n{LOGS}{named}")

    jobs = machine("run", "--output", "json").data["jobs"]

    assert [job["answer"]["errors"][0]["code"] for job in jobs] == codes


def test_status_shows_how_old_the_logs_are_and_a_removed_job_until_it_is_retired(host: LoggingHost) -> None:
    host("run")
    for _ in range(2):
        host.tick(*LOG_TIMER)
    host.clock.sleep(120)
    header, row, *_notes = host("get", "status").out.splitlines()
    assert row[header.index("LOGS") :].split()[0] == "2m"
    assert row[header.index("NEXT RUN") :].startswith("backup in")
    header, row, _totals, *_notes = host("get", "status", "--fleet").out.splitlines()
    assert row[header.index("LOGS") :].strip() == "7m"

    host.configured(JOBS.removesuffix(LOGS))
    host.clock.sleep(2 * 3600)
    assert host.reasons() == ["logs.late"]
    fleet = host("get", "status", "--fleet")
    assert (fleet.code, "at-risk" in fleet.out, "hasteward retire" in fleet.out) == (20, True, True)

    assert "the saved logs of" in host("retire", "-c", "box", "--late").out
    assert host.reasons() == []
    assert " on-time " in host("get", "status", "--fleet").out


def test_doctor_says_whether_and_up_to_when_logs_are_saved(host: LoggingHost) -> None:
    def checks() -> list[str]:
        data = host("doctor", "-c", "box", "--output", "json").data
        return [f"{check['state']} {check['text']}" for check in data["checks"] if check["name"] == "logs"]

    host.cli.toy.clusters = Known((FoundCluster(ClusterRef("toy", "db", "box")),), "the shelf")
    host.configured("[clusters.box]\n[jobs.backup]\n")
    assert [check[:54] for check in checks()] == ["ok toy/db/box: the server writes logs, but no job save"]

    host.configured(JOBS)
    host("run")
    (saved,) = checks()
    assert saved.startswith("ok toy/db/box: the logs are saved up to 2026")

    host.logs.is_off = True
    assert checks() == [saved, "problem toy/db/box: job logs cannot save the logs: the server keeps no log"]
