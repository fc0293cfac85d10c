"""The script that follows each start of the timer, with real curl and real servers on loopback."""

from __future__ import annotations

import json
import os
import platform
import shutil
import ssl
import subprocess
import sys
import threading
import time
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import quote

import pytest
from aiosmtpd.controller import Controller
from aiosmtpd.smtp import AuthResult
from local_servers import free_port
from receivers import Inbox, Mailbox

from hasteward import ExitCode
from hasteward.testing import VirtualClock
from hasteward_hosts.alarm.folder import Alarm
from hasteward_hosts.jobs.state.history import KILLED, JobHistory

pytestmark = pytest.mark.skipif(not shutil.which("curl"), reason="needs curl")

HOST = f"hasteward on {platform.node()}"
DEAD, WAS_KILLED, WELL = (
    f"{what} - {HOST}" for what in ("no backups are made", "run was killed", "timer is OK again")
)
JOBS = 'engine = "toy"\nnamespace = "db"\nbackups_path = "/nowhere/store"\n[clusters.box]\n[jobs.backup]\n'
NOON = datetime(2026, 1, 5, 12, tzinfo=UTC)


class Timer:
    """An installed alarm. `python` is its interpreter, which does not exist at first."""

    def __init__(self, cli: Any, folder: Path) -> None:
        self.cli, self.file, self.python = cli, folder / "config.toml", folder / 'the "old" python'
        self.clock, self.alarm = VirtualClock(NOON), Alarm.own()
        cli.clock = lambda: self.clock
        self.file.touch(0o600)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(sys, "executable", str(self.python))
            self.alarm.install(self.file, os.environ["PATH"])

    def tick(self, *notify: str, top: str = "", end: str = "") -> Any:
        self.file.write_text(f"notify = {json.dumps(notify)}\n{top}\n{JOBS}{end}")
        done = self.cli("run", "--due", "--config", str(self.file), "--output", "json")
        self.ended(done.code)
        return done

    def ended(self, *status: int, **variables: str) -> str:
        argv = ["/bin/sh", self.alarm.script, *(f"{number:d}" for number in status)]
        done = subprocess.run(argv, env=os.environ | variables, capture_output=True, text=True, check=False)
        assert done.returncode == sum(status)
        return done.stdout + done.stderr

    def interpreter(self, script: str) -> None:
        self.python.write_text(f"#!/bin/sh\n{script}\n")
        self.python.chmod(0o755)

    def told(self, days_ago: float) -> None:
        for file in self.alarm.folder.glob("*.told-*"):
            os.utime(file, (time.time() - days_ago * 86400,) * 2)


@pytest.fixture
def timer(cli: Any, tmp_path: Path) -> Timer:
    return Timer(cli, tmp_path)


def subjects(mailbox: Mailbox) -> list[str]:
    return [subject for subject, _ in mailbox.received]


def test_a_lost_python_is_told_once_then_weekly_and_when_it_is_over(timer: Timer, mailbox: Mailbox) -> None:
    timer.tick(mailbox.url)

    assert timer.ended(127) == ""
    timer.told(days_ago=6.9)
    timer.ended(EXIT_STATUS="203")
    assert subjects(mailbox) == [DEAD]
    assert mailbox.received[0][1] == (
        f"hasteward cannot start, so install it again: {timer.python} is gone\n\n"
        "Last good backup:\n  2026-01-05 12:00 UTC  box in /nowhere/store\n\n"
        f"next: hasteward timer install --config {timer.file}\n"
    )

    timer.told(days_ago=7.1)
    for status in (127, 127, 0, 0):
        timer.ended(status)
    assert subjects(mailbox) == [DEAD, DEAD, WELL]


def test_a_file_that_does_not_parse_is_told_with_its_line_and_no_secret(
    timer: Timer, mailbox: Mailbox
) -> None:
    timer.interpreter(f'exec {sys.executable} "$@"')
    timer.tick(mailbox.url)

    timer.tick(mailbox.url, top='ping_url = "http://127.0.0.1/canary')

    ((subject, text),) = mailbox.received
    assert (subject, "is not TOML: line 2" in text, "canary" in text) == (DEAD, True, False)


def test_a_wrong_address_is_told_to_the_former_one_and_is_not_well_later(
    timer: Timer, mailbox: Mailbox
) -> None:
    timer.tick(mailbox.url)
    timer.clock.sleep(86400)

    assert [timer.tick("nonsense").code for _ in range(2)] == [3, 3]
    assert subjects(mailbox) == [DEAD]


@pytest.mark.parametrize(
    ("left", "cause"),
    [
        ("", "has no jobs"),
        (None, "does not exist"),
        (JOBS.replace("[clusters.box]\n", ""), "there is no [clusters.NAME]"),
        (f"{JOBS}kep = 1\n", "has no setting 'kep'"),
    ],
    ids=["empty", "missing", "no cluster", "invalid"],
)
def test_a_file_that_has_lost_its_addresses_too_is_told_to_the_former_ones(
    timer: Timer, mailbox: Mailbox, left: str | None, cause: str
) -> None:
    timer.interpreter(f'exec {sys.executable} "$@"')
    timer.tick(mailbox.url)

    if left is None:
        timer.file.unlink()
    else:
        timer.file.write_text(left.replace('"toy"', '"cnpg"'))  # the alarm's own process has no toy
    for _ in range(2):
        timer.ended(timer.cli("run", "--due", "--config", str(timer.file)).code)
    timer.tick(mailbox.url)

    assert subjects(mailbox) == [DEAD, WELL]
    assert cause in mailbox.received[0][1]


def test_a_file_that_has_lost_only_its_jobs_is_well_again_before_a_job_is_due(
    timer: Timer, mailbox: Mailbox
) -> None:
    timer.tick(mailbox.url)

    timer.file.write_text(timer.file.read_text().replace("[jobs.backup]", ""))
    for _ in range(2):
        timer.ended(timer.cli("run", "--due", "--config", str(timer.file)).code)
    for _ in range(2):
        timer.tick(mailbox.url)

    assert subjects(mailbox) == [f"run failed - {HOST}", f"run OK again - {HOST}"]


def test_serve_tells_of_an_emptied_file_once_and_of_its_return(timer: Timer, mailbox: Mailbox) -> None:
    timer.tick(mailbox.url)
    timer.alarm.remove()
    texts = ["", "", "", timer.file.read_text(), timer.file.read_text()]
    statuses = []

    class EditingClock(VirtualClock):
        def sleep(self, seconds: float) -> None:
            for thread in threading.enumerate():
                if thread.name == "remind":
                    thread.join()
            if len(texts) == 3:
                argv = ["hasteward", "get", "status", "--config", timer.file, "--output=json"]
                statuses.append(json.loads(subprocess.run(argv, capture_output=True, check=False).stdout))
            if not texts:
                raise KeyboardInterrupt
            timer.file.write_text(texts.pop(0))
            super().sleep(seconds)

    timer.clock = EditingClock(NOON)
    timer.cli("serve", "--local", "--config", str(timer.file))

    assert subjects(mailbox) == [f"run failed, and 1 more - {HOST}", f"run OK again, and 1 more - {HOST}"]
    assert [reason["code"] for reason in statuses[0]["data"]["reasons"]] == ["config.no_jobs"]


def test_what_hasteward_has_told_and_a_stop_are_no_alarm(timer: Timer, mailbox: Mailbox) -> None:
    timer.tick(mailbox.url)

    for status in (5, 21, 130, 143):
        timer.ended(status)
    timer.ended(EXIT_STATUS="TERM")
    timer.ended(EXIT_STATUS="KILL", SERVICE_RESULT="timeout")
    assert timer.tick(mailbox.url, end="kep = 1\n").code == 3

    ((subject, text),) = mailbox.received
    assert subject != DEAD
    assert "kep" in text


def test_an_error_that_is_gone_already_is_told_only_if_it_returns(timer: Timer, mailbox: Mailbox) -> None:
    timer.interpreter("exit 0")
    timer.tick(mailbox.url)

    for status in (1, 0, 1):
        timer.ended(status)
    assert subjects(mailbox) == []
    timer.ended(1)
    assert subjects(mailbox) == [DEAD]


def test_after_a_kill_it_is_well_only_when_the_job_has_ended(timer: Timer, mailbox: Mailbox) -> None:
    history = JobHistory(timer.tick(mailbox.url).data["jobs"][0]["key"])
    history.add("backup", ExitCode.FAILED, KILLED, begun=NOON, ended=NOON)

    timer.ended(137)
    timer.ended(EXIT_STATUS="KILL", SERVICE_RESULT="oom-kill")
    timer.tick(mailbox.url)
    assert (subjects(mailbox), timer.alarm.recorded_failure()) == ([WAS_KILLED], "killed")

    timer.clock.sleep(3600)
    timer.tick(mailbox.url)
    assert (subjects(mailbox), timer.alarm.recorded_failure()) == ([WAS_KILLED, WELL], "")


def test_a_job_that_runs_for_a_day_is_told_once_while_it_runs(
    timer: Timer, mailbox: Mailbox, monkeypatch: pytest.MonkeyPatch
) -> None:
    state = timer.alarm.folder.parent
    age = f"touch -d '25 hours ago' {state}/running/*"
    wait = f"until ls {state}/alarm/*.told-stuck; do sleep 0.1; done"
    cron = f"sh {timer.alarm.script} 0"
    monkeypatch.setattr("hasteward_hosts.alarm.folder._WATCH_SECONDS", 0.5)

    hook = json.dumps(["sh", "-c", f"{age}; {wait}; {cron}"])
    timer.tick(mailbox.url, top=f"before_backup = {hook}\nbackup_hook_timeout = 60")

    assert subjects(mailbox) == [f"run has not ended for a day - {HOST}", WELL]
    assert "(box in /nowhere/store)" in mailbox.received[0][1]


def test_beside_a_recipient_who_is_gone_the_others_are_told_once(timer: Timer, mailbox: Mailbox) -> None:
    for _ in range(2):
        timer.tick(f"{mailbox.url},gone@example.org", top='before_backup = "false"')
    timer.ended(127)

    assert subjects(mailbox) == [f"box: backup failed - {HOST}", DEAD]


def test_addresses_follow_the_file_and_each_is_tried_until_it_accepts(
    timer: Timer, mailbox: Mailbox, inbox: Inbox
) -> None:
    timer.tick(f"json://{inbox.address}/former")
    urls = mailbox.url, f"json://{inbox.address}/hook?-a=b", f"ntfy://{inbox.address}/backups?mode=private"
    timer.tick(*urls, top=f'ping_url = "http://{inbox.address}/key?x=[1]"')

    mailbox.refusing = True
    assert timer.ended(127) == "hasteward's alarm was not delivered by mail; it is tried again\n"
    mailbox.refusing = False
    timer.ended(127)

    ((_, text),) = mailbox.received
    message = {"type": "failure", "title": DEAD, "message": text}
    assert [(path, body and json.loads(body)) for path, body in sorted(inbox.received)] == [
        ("/", {"topic": "backups", **message}),
        ("/hook?a=b", {"version": "1.0", **message}),
        ("/key/fail?x=[1]", b""),
    ]
    assert not any(path.stat().st_mode & 0o77 for path in timer.alarm.folder.glob("routes/*"))


@pytest.mark.filterwarnings("ignore:Session.login_data")
def test_a_login_is_sent_over_tls_only(timer: Timer, mailbox: Mailbox, tmp_path: Path) -> None:
    pem, password = tmp_path / "pem", 'a"b\\c $d'
    key = ["-newkey", "ed25519", "-nodes", "-keyout", pem, "-out", pem]
    subprocess.run(["openssl", "req", "-x509", "-subj", "/CN=mail", *key], capture_output=True, check=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pem)
    port = free_port()
    secure, login = Mailbox(port), f"mailtos://db:{quote(password)}@"
    server = Controller(
        secure,
        "127.0.0.1",
        port,
        server_hostname="localhost",
        ready_timeout=60,
        tls_context=context,
        auth_required=True,
        authenticator=lambda *asked: AuthResult(success=asked[-1] == (b"db", password.encode())),
    )
    timer.tick(*(f"{box.url.replace('mailto://', login)}&verify=no" for box in (secure, mailbox)))

    server.start()
    try:
        timer.ended(137)
    finally:
        server.stop()

    assert (subjects(secure), subjects(mailbox)) == ([WAS_KILLED], [])
