"""The operator's messages and pings, with a real mail server."""

from __future__ import annotations

import time
from pathlib import Path

from fast_operator import FastOperator, Fate
from receivers import Inbox, Mailbox

from hasteward.builtin.operator.policies.kinds import POLICIES
from hasteward.domain.errors import ExitCode

HOURLY = "5 * * * *"
BROKEN = Fate(status=ExitCode.FAILED, error="toy.key", message="the key broke")


def test_one_message_tells_of_all_that_fail_together_and_one_that_they_are_well(
    tmp_path: Path, mailbox: Mailbox
) -> None:
    (tmp_path / "default.notify").write_bytes(f"\ufeff# on call\r\n{mailbox.url}\r\n".encode())
    (tmp_path / "other.notify").write_text(mailbox.url.replace("ada", "grace"))
    operator = FastOperator(notify=tmp_path, backupSchedule=HOURLY)
    operator.cluster("crate", policy="default")
    operator.fate = lambda _kind, _job: BROKEN
    operator.wait(70)
    operator.fate = lambda _kind, _job: Fate()
    operator.wait(70)

    assert [subject for subject, _ in mailbox.received] == [
        "hasteward operator: 2 failed",
        "hasteward operator: 2 well again",
    ]
    assert mailbox.received[0][1].splitlines()[:3] == [
        "toy/db/box: backup, repository near",
        "  no backup to near has succeeded since one was due at 2026-03-01 12:05 UTC: the key broke",
        "    next: hasteward get status -n db",
    ]


def test_a_deleted_policy_is_told_once_the_mail_server_answers_and_an_excluded_cluster_is_not_well(
    tmp_path: Path, mailbox: Mailbox
) -> None:
    (tmp_path / "default.notify").write_text(mailbox.url)
    operator = FastOperator(notify=tmp_path, backupSchedule=HOURLY)
    operator.api.remove(POLICIES, "", "default")
    mailbox.refusing = True
    operator.wait(2)
    mailbox.refusing = False
    operator.wait(2)
    operator.annotate(exclude="true")
    operator.wait(3)

    assert operator.unsent[0].startswith("no message was sent by mailto://")
    assert [subject for subject, _ in mailbox.received] == ["hasteward operator: toy/db/box: policy failed"]


def test_an_unhealthy_cluster_is_told(tmp_path: Path, mailbox: Mailbox) -> None:
    (tmp_path / "notify").write_text(mailbox.url)
    operator = FastOperator(notify=tmp_path, triages=1, triageSchedule="* * * * *")
    operator.toy.harm("torn", "box-3")
    while not operator.events():  # triage has a thread of its own
        time.sleep(0.05)
        operator.wait(1)
    operator.wait(2)

    ((subject, text),) = mailbox.received
    assert subject == "hasteward operator: toy/db/box: triage failed"
    assert text.splitlines()[-1] == "    next: hasteward triage -e toy -c box -n db"


def test_each_backup_is_pinged(tmp_path: Path, inbox: Inbox) -> None:
    (tmp_path / "ping").write_text(f"http://{inbox.address}/all")
    (tmp_path / "default.ping").write_text(f"http://{inbox.address}/{{namespace}}-{{cluster}}")
    operator = FastOperator(notify=tmp_path, backupSchedule=HOURLY)
    operator.fate = lambda _kind, _job: BROKEN
    operator.wait(10)
    operator.fate = lambda _kind, _job: Fate()
    operator.wait(15)

    assert [path for path, _ in inbox.received] == [
        "/db-box/start",
        "/db-box/fail",
        "/db-box/start",
        "/db-box",
    ]
