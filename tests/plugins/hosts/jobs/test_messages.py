"""What a host tells of gaps and lasting failures, and when it calls them over."""

from __future__ import annotations

import json
import shlex
import socket
import sys
from pathlib import Path
from typing import Any

import pytest
from job_machine import BOTH, HOST, Machine
from receivers import Inbox, Mailbox

from hasteward import Gap, InvalidInput, Warned
from hasteward.app.state import StateFile
from hasteward.domain.suggestion import Advised
from hasteward_hosts.jobs.state.history import JobHistory

pytestmark = pytest.mark.no_cover

BOX = "[clusters.box]\n[jobs.backup]\n"
MONTHLY = 'schedule = "0 0 1 * *"\n'


class Watched(Machine):
    """A machine that sends mail."""

    mailbox: Mailbox

    def configured(self, text: str) -> None:
        super().configured(f'notify = ["{self.mailbox.url}"]\n{text}')

    def emits(self, *events: Warned) -> None:
        self.cli.toy.trouble = lambda: [self.cli.toy.contexts[-1].reporter.emit(event) for event in events]

    def told(self, *argv: str, days: float = 0.01) -> str:
        """The subject of the mail of a command so much later; "" if there is none."""
        before = len(self.mailbox.received)
        self.clock.sleep(days * 86400)
        self(*argv)
        return "".join(subject for subject, _ in self.mailbox.received[before:]).removesuffix(f" - {HOST}")

    @property
    def body(self) -> str:
        return self.mailbox.received[-1][1]


@pytest.fixture
def host(cli: Any, tmp_path: Path, mailbox: Mailbox) -> Watched:
    made = Watched(cli, tmp_path)
    made.mailbox = mailbox
    made.configured(BOX)
    return made


def live(name: str) -> Gap:
    return Gap("toy.live", f"{name} was copied while in use", subject=name)


@pytest.mark.parametrize("command", [("run",), ("backup", "-c", "box")])
def test_a_backup_is_well_again_only_when_its_last_gap_has_closed(command: tuple[str], host: Watched) -> None:
    assert host.told(*command, days=0) == ""
    host.emits(live("a"))
    assert [host.told(*command), host.told(*command)] == ["box: backup has a gap", ""]
    assert host.body.splitlines()[1:-2] == [
        "Cause: a was copied while in use",
        "Repository: /nowhere/store",
        "Last good backup: 2026-01-05 12:00 UTC",
        f"    next: hasteward get backups -c box --config {host.file}",
    ]
    host.emits(live("a"), live("b"))
    assert host.told(*command) == "box: backup has a gap"
    host.breaks("box")
    assert host.told(*command) == "box: backup failed"
    assert ("Resolved:" in host.body, "Last good backup: 2026" in host.body) == (False, True)
    host.emits(live("b"))
    assert host.told(*command) == "box: backup has a gap (still)"
    assert host.told(*command, days=7) == "box: backup has a gap (still)"
    host.emits()
    assert [host.told(*command), host.told(*command, days=8)] == ["box: backup OK again", ""]


def test_a_backup_to_another_repository_heals_nothing(host: Watched) -> None:
    host.emits(live("a"))
    host.told("backup", "-c", "box")
    host.breaks("box")
    host.told("backup", "-c", "box")
    host.emits()

    assert host.told("backup", "-c", "box", "--backups-path", "/nowhere/else") == ""


def test_a_backup_by_hand_is_not_well_again_beside_the_gap_of_another_job(host: Watched) -> None:
    host.configured(f'{BOX}[jobs.part]\ncommand = "backup"\nexclude_database = ["logs"]\n')
    host.emits(live("a"))
    host.told("run", "backup")
    host.emits(live("b"))
    host.told("run", "part")
    host.emits()

    assert host.told("backup", "-c", "box") == "box: backup has a gap (still)"


def test_an_accepted_gap_ends_as_accepted(host: Watched) -> None:
    host.configured(BOX + MONTHLY)
    host.emits(live("a"))
    host.told("run")

    assert host.told("accept", "-c", "box", "--yes") == "box: backup gap accepted"
    assert [host.told("run", "--due", days=8), host.told("run"), host("run", "-q").out] == ["", "", ""]


def test_a_monthly_job_is_told_each_week_until_its_cluster_is_retired(host: Watched) -> None:
    host.configured(BOX + MONTHLY)
    host.emits(live("a"))
    host.told("run", "--due")

    assert [host.told("run", "--due", days=days) for days in (6, 1, 6, 1)] == [
        "",
        "box: backup has a gap (still)",
    ] * 2
    host.configured(BOX.replace("box", "crate"))
    host.emits()
    assert host.told("run", "--due", days=8) == "box: backup has a gap (still)"
    assert host("retire", "-c", "box").code == 0
    assert host.told("run", "--due", days=8) == ""


def test_fifty_gaps_fit_a_phone_and_the_one_command_runs(host: Watched) -> None:
    host.configured(
        '[repositories.far]\nbackups_path = "/nowhere/far"\n[clusters.site]\ncluster = "box"\n'
        'engine = "toy"\n[jobs.backup]\nrepositories = "far"\n'
    )
    host.emits(*(live(f"table{number}") for number in range(50)))

    assert host.told("run").startswith("site: backup has a gap, and ")
    (command,) = (line.partition("next: ")[2] for line in host.body.splitlines() if "hasteward" in line)
    assert command == f"hasteward get backups -c site --backups-path far --config {host.file}"
    assert host.cli(*shlex.split(command)[1:]).code == 0
    assert len(host.body.splitlines()) < 35


def test_notices_are_told_once_and_are_no_alarm(host: Watched, inbox: Inbox) -> None:
    Machine.configured(host, f'notify = ["json://{inbox.address}"]\n{BOTH}clusters = "box"\n')
    host.told("run")
    host.emits(Warned("backup.dropped", "database old is gone"))
    inbox.status = 403
    host.told("run")
    host.emits()
    inbox.status = 200
    for _ in range(3):
        host.told("run", days=8)

    first, _refused, second = (json.loads(body) for _, body in inbox.received)
    assert [(message["title"], message["type"]) for message in (first, second)] == [
        (f"crate: no backup covers it - {HOST}", "success"),
        (f"box: a database was dropped - {HOST}", "success"),
    ]


@pytest.mark.parametrize(
    ("code", "summary", "command"),
    [
        ("repository.space", "repository is nearly full", "prune --dry-run"),
        ("repository.damaged", "backups are damaged", "check"),
    ],
)
def test_a_repository_in_danger_is_told_once_for_all_clusters(
    code: str, summary: str, command: str, host: Watched
) -> None:
    host.configured(BOTH)
    host.emits(Warned(code, "it is in danger"))

    assert host.told("run") == f"/nowhere/store: {summary}"
    assert f"next: hasteward {command} --config {host.file}" in host.body
    assert "it is in danger" in host("run", "-q").err
    host.emits()
    assert host.told("run") == ""


def test_the_cause_of_a_nearly_full_repository_is_whole_and_without_its_advice(host: Watched) -> None:
    host.emits(Warned("repository.space", Advised("1 MiB is free; a backup needs 2 MiB", "buy a disk")))

    host.told("run")

    assert "Cause: 1 MiB is free; a backup needs 2 MiB\n" in host.body


def test_quiet_prints_a_gap_but_no_ordinary_warning(host: Watched) -> None:
    host.emits(live("a"), Warned("toy.grew", "a log has grown"))

    done = host("run", "-q")

    assert (done.code, done.err, "grown" in done.out) == (5, "", False)
    assert "a was copied while in use" in done.out


def test_pings_and_webhooks_are_not_green_beside_an_open_gap(host: Watched, inbox: Inbox) -> None:
    urls = "".join(
        f'{key}_url = "http://{inbox.address}/{key}"\n' for key in ("ping", "backup_ping", "notice")
    )
    Machine.configured(
        host, f'{urls}{BOTH}clusters = "box"\n[jobs.other]\ncommand = "backup"\nclusters = "crate"\n'
    )

    def called(job: str) -> set[str]:
        before = len(inbox.received)
        host.told("run", job)
        return {path for path, _ in inbox.received[before:] if not path.endswith("/start")}

    host.emits(live("a"))
    assert called("backup") == {"/ping/fail", "/backup_ping/fail", "/notice"}
    host.emits()
    assert called("other") == {"/ping/fail", "/backup_ping"}
    assert called("backup") == {"/ping", "/backup_ping"}


def test_a_failure_that_cannot_be_remembered_is_told_once_a_day(host: Watched) -> None:
    StateFile("messages", host.mailbox.url).path().mkdir()  # as on a full disk, it cannot be written
    host.breaks("box")

    told = [host.told("run", days=days) for days in (0, 0, 1)]

    assert told == ["box: backup failed", "", "box: backup failed"]


def test_what_an_earlier_release_has_told_is_not_news(host: Watched) -> None:
    key = host("run", "--output", "json").data["jobs"][0]["key"]
    StateFile("messages", host.mailbox.url).write({"told": {key: "toy.key"}, "untold": []})
    host.breaks("box")

    assert [host.told("run"), host.told("run", days=7)] == ["", "box: backup failed (still)"]


TICK = ("run", "--due")
HOUR = 1 / 24


def test_backups_that_vanish_are_told_within_an_hour_and_then_each_week(host: Watched) -> None:
    host.configured(BOX + MONTHLY)
    host.told(*TICK)
    host.cli.repository.listed.clear()

    told = [host.told(*TICK, days=days) for days in (HOUR / 2, HOUR / 2, HOUR, 6, 1, HOUR)]

    assert told == ["", "box: no backup yet", "", "", "box: no backup yet (still)", ""]
    assert f"next: hasteward run backup --config {host.file}" in host.body
    assert host.told("run", "backup") == "box: backup OK again"


def test_late_backups_are_told_when_no_job_is_left(host: Watched) -> None:
    host.told(*TICK)
    host.configured("[clusters.box]\n")

    assert [host.told(*TICK, days=days) for days in (0, 2, 1)] == ["run failed", "box: backup is late", ""]


def test_a_cluster_that_loses_its_job_under_a_crontab_is_told(host: Watched) -> None:
    host.told("run")
    host.configured('[clusters.box]\n[jobs.verify]\nscratch_namespace = "drills"\n')

    assert [host.told("run"), host.told("run")] == ["box: no backup covers it", ""]


def test_an_unread_repository_ends_no_alarm(host: Watched) -> None:
    host.configured(BOX + MONTHLY)
    host.told(*TICK)
    host.cli.repository.listed.clear()
    host.told(*TICK, days=1)
    host.cli.repository.exists = False

    assert host.told(*TICK, days=1) == "/nowhere/store: repository cannot be read"
    assert "Resolved:" not in host.body


@pytest.mark.parametrize("text", [f'pre_hook = "true"\n{BOX}', f'{BOX}pre_hook = "true"\n'])
def test_a_repository_that_a_hook_mounts_is_not_missed_in_between(text: str, host: Watched) -> None:
    host.configured(text)
    host.told(*TICK)
    host.cli.repository.exists = False

    assert host.told(*TICK, days=HOUR) == ""


def test_what_the_status_has_told_is_no_news_when_a_job_finds_it(host: Watched) -> None:
    Machine.configured(host, BOX + MONTHLY)
    host.emits(live("a"))
    host.told(*TICK)
    host.breaks("box")
    host.told("run")
    host.configured(BOX + MONTHLY)

    assert host.told(*TICK, days=0) == "box: backup failed, and 1 more"
    assert [host.told("run"), host.told(*TICK, days=1)] == ["", ""]
    host.emits()
    assert host.told("run") == "box: backup OK again"


def test_a_job_that_is_due_has_a_day_before_it_is_missed(host: Watched) -> None:
    host.configured(f"{BOX}[jobs.prune]\n")

    told = [host.told("run", "backup", days=days) for days in (0, 0.5, 0.5)]

    assert told == ["", "", "/nowhere/store: no prune yet"]


def test_a_first_backup_that_is_running_is_not_missed(host: Watched) -> None:
    host.configured(BOX + MONTHLY)
    key = host("run", "--output", "json").data["jobs"][0]["key"]
    host.cli.repository.listed.clear()

    with JobHistory(key).running("backup", host.clock.now()):
        assert host.told(*TICK, days=HOUR) == ""
    assert host.told(*TICK, days=HOUR) == "box: no backup yet"


def test_a_status_that_cannot_be_read_is_told(host: Watched) -> None:
    host.configured(f'max_age = "soon"\n{BOX}')

    assert host.told(*TICK) == "status is unknown"


@pytest.mark.parametrize("command", ["doctor", "timer install --scheduler cron --dry-run --force"])
def test_a_mail_server_that_does_not_answer_is_a_warning(command: str, host: Watched) -> None:
    answering = host(*command.split())
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        server = f"127.0.0.1:{closed.getsockname()[1]}"
        Machine.configured(host, f'notify = ["mailto://ada:canary@{server}?from=db@example.org"]\n{BOX}')
        silent = host(*command.split())

    assert "mail server" not in answering.out + answering.err
    assert f"the mail server {server} does not answer" in silent.out + silent.err
    assert "canary" not in silent.out + silent.err
    assert (silent.code, host.mailbox.received) == (answering.code, [])


@pytest.mark.parametrize("part", [(), ("--exclude-database", "logs")])
def test_the_alarm_of_a_backup_by_hand_ends_when_a_job_saves_its_data(
    part: tuple[str], host: Watched
) -> None:
    host.breaks("box")
    assert host.told("backup", "-c", "box", *part) == "box: backup failed"
    host.emits()

    assert host.told("run") == "box: backup OK again"


@pytest.mark.parametrize("part", [(), ("--exclude-database", "logs")])
def test_the_last_good_backup_of_a_failed_one_by_hand_may_be_a_jobs(part: tuple[str], host: Watched) -> None:
    host.told("backup", "-c", "box", *part, days=0)
    host.told("run", days=1)
    host.breaks("box")

    assert host.told("backup", "-c", "box", *part) == "box: backup failed"
    assert "Last good backup: 2026-01-06 12:00 UTC" in host.body


def test_a_job_does_not_stand_in_for_the_backup_of_a_database_that_is_gone(host: Watched) -> None:
    backup = ("backup", "-c", "box", "--database", "wiki")
    host.told("run", days=0)
    host.breaks("box", error=InvalidInput("there is no database wiki"))
    assert host.told(*backup) == "box: backup failed"
    assert "Last good backup: unknown" in host.body
    host.emits()

    assert host.told("run") == ""


def test_a_partial_backup_does_not_call_a_cluster_well_whose_whole_one_has_failed(host: Watched) -> None:
    partial = ("backup", "-c", "box", "--exclude-database", "logs")
    host.breaks("box")
    host.told("backup", "-c", "box")
    host.told(*partial)
    host.emits()

    assert host.told(*partial) == "box: backup failed (still)"
    assert "Resolved:" in host.body


def test_a_mistake_at_a_terminal_is_no_alarm_and_ends_none(
    host: Watched, monkeypatch: pytest.MonkeyPatch
) -> None:
    backup = ("backup", "-c", "box")
    host.told("run")
    host.breaks("box", error=InvalidInput("there is no such database"))
    assert host.told(*backup) == "box: backup failed", "nobody reads the output of cron"
    monkeypatch.setattr(sys.stdin, "isatty", lambda: True)
    monkeypatch.setattr(type(sys.stderr), "isatty", lambda _self: True)

    assert [host.told(*backup), host.told("restore", "-c", "box", "--at", "yesterday")] == ["", ""]
    host.emits()
    assert host.told(*backup) == "box: backup OK again"
    assert host.told(*backup, "--schedule", "nonsense") == ""
    host.breaks("box", error=InvalidInput("there is no such database"))
    assert host.told(*backup) == "box: backup failed", "it has worked before, so it is not mistyped"


def test_a_cluster_that_has_left_the_file_is_not_called_protected(host: Watched) -> None:
    host.configured(BOTH)
    host.told("run", "--due")
    host.configured(BOX)

    lines = host("get", "status").out.splitlines()

    assert [(line.split()[1], line.split()[3], "backup in" in line) for line in lines[1:3]] == [
        ("box", "healthy", True),
        ("crate", "unscheduled", False),
    ]
    assert f"not covered toy/db/crate: no job of {host.file} backs it up any more" in lines
