"""The operator's messages and pings, with a real mail server."""

from __future__ import annotations

import time
from pathlib import Path

import pytest
from fast_operator import BACKED_UP, FastOperator, Fate
from receivers import Inbox, Mailbox

from hasteward import ClusterRef
from hasteward.domain.errors import ExitCode
from hasteward.domain.snapshots.gaps import BackupGap
from hasteward.testing import VirtualClock
from hasteward_monitoring.notifications import notice_part, reason_part
from hasteward_monitoring.scheduling.attention import HEALTH, attention_reasons
from hasteward_monitoring.scheduling.evidence import Fact, Gaps, RefusedRepair, Triaged
from hasteward_operator.policies.kinds import POLICIES
from hasteward_operator.publishing.messenger import Messenger

pytestmark = pytest.mark.no_cover

HOURLY = "5 * * * *"
BROKEN = Fate(status=ExitCode.FAILED, error="toy.key", message="the key broke")


def test_one_message_tells_of_all_that_fail_together_and_one_that_they_are_well(
    tmp_path: Path, mailbox: Mailbox
) -> None:
    (tmp_path / "default.notify").write_bytes(f"\ufeff# on call\r\n{mailbox.url}\r\n".encode())
    (tmp_path / "other.notify").write_text(mailbox.url.replace("ada", "grace"))
    operator = FastOperator(backed_up=True, notify=tmp_path, backupSchedule=HOURLY)
    operator.cluster("crate", policy="default", promises=BACKED_UP)
    operator.fate = lambda _kind, _job: BROKEN
    operator.wait(70)
    operator.fate = lambda _kind, _job: Fate()
    operator.wait(70)

    assert [subject for subject, _ in mailbox.received] == [
        "db/box: backup failed, and 1 more - hasteward operator",
        "db/box: backup OK again, and 1 more - hasteward operator",
    ]
    assert mailbox.received[0][1].splitlines()[:3] == [
        "db/box: backup failed",
        "Cause: no backup to near has succeeded since one was due at 2026-03-01 12:05 UTC: the key broke",
        "Repository: near",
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

    assert operator.unsent[0].startswith("no notification was sent by mailto://")
    assert [subject for subject, _ in mailbox.received] == [
        "db/box: policy is not carried out - hasteward operator"
    ]


def test_an_unhealthy_cluster_is_told(tmp_path: Path, mailbox: Mailbox) -> None:
    (tmp_path / "notify").write_text(mailbox.url)
    operator = FastOperator(notify=tmp_path, triages=1, triageSchedule="* * * * *")
    operator.toy.harm("torn", "box-3")
    while not operator.events():  # triage has a thread of its own
        time.sleep(0.05)
        operator.wait(1)
    operator.wait(2)

    ((subject, text),) = mailbox.received
    assert subject == "db/box: unhealthy - hasteward operator"
    assert text.splitlines()[-1] == "    next: hasteward triage -e toy -c box -n db"


def test_a_gap_is_told_each_week_until_it_is_accepted_and_a_notice_once(
    tmp_path: Path, mailbox: Mailbox
) -> None:
    (tmp_path / "notify").write_text(mailbox.url)
    clock, box = VirtualClock(), ClusterRef("toy", "db", "box")
    messenger = Messenger(tmp_path, clock, pytest.fail)
    gap = BackupGap("0a1b2c3d", "toy.live", "a", "a was in use", clock.now())
    (reason,) = attention_reasons([Gaps("near", (gap,), box.flags)], clock.now())
    messenger.update(box, "gaps", [reason_part(box, reason)], ["default"])
    clock.sleep(60)
    messenger.notice(notice_part(box, "backup.dropped", "b was dropped", "", "hasteward get backups"), [])
    clock.sleep(7 * 86400)
    messenger.update(box, "gaps", [], ["default"], accepted=[gap.id])
    clock.sleep(60)

    assert [subject.removesuffix(" - hasteward operator") for subject, _ in mailbox.received] == [
        "db/box: backup has a gap",
        "db/box: b was dropped",
        "db/box: backup has a gap (still)",
        "db/box: backup gap accepted",
    ]


def test_a_refusal_that_ends_is_no_good_news_while_the_cluster_is_unhealthy(
    tmp_path: Path, mailbox: Mailbox
) -> None:
    """It also ends if the policy changes to ``mode: triage``, in the middle of a split brain."""
    (tmp_path / "notify").write_text(mailbox.url)
    clock, box = VirtualClock(), ClusterRef("toy", "db", "box")
    messenger = Messenger(tmp_path, clock, pytest.fail)
    facts: dict[str, Fact] = {
        HEALTH: Triaged("split-brain", "two primaries", box.flags),
        "promises": RefusedRepair("the members have diverged", "", box.flags),
    }
    for aspect, fact in facts.items():
        (reason,) = attention_reasons([fact], clock.now())
        messenger.update(box, aspect, [reason_part(box, reason)], ["default"])
    clock.sleep(60)
    for aspect in ("promises", HEALTH):
        messenger.update(box, aspect, [], ["default"])
        clock.sleep(60)

    assert [subject.removesuffix(" - hasteward operator") for subject, _ in mailbox.received] == [
        "db/box: split-brain, and 1 more",
        "db/box: health OK again",
    ]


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
