"""One table of obstacles against all fronts: wherever a front has the evidence, it gives the same reason."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import pytest
from fast_operator import FastOperator, Fate
from receivers import Mailbox

from hasteward.app.output.summary import parse

from . import fronts, obstacles
from .host import Host
from tests.console.support.running_console import started, tokens

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("clean_environment")]


@dataclass(frozen=True)
class Row:
    """Every front gives the reason `code` and no other, except those that are `blind`, each with the cause.
    `beside` are its consequences, which a front may give too.

    The commands in `jobs` then meet the obstacle once more, and the operator's Jobs end as they did. Without
    any, the row is only about a host, which has no condition.
    """

    put: Callable[[Any], None]
    code: str
    jobs: tuple[str, ...] = ("backup",)
    blind: Mapping[str, str] = field(default_factory=dict)
    beside: tuple[str, ...] = ()
    in_kubernetes: bool = False

    def require(self, said: fronts.Said) -> None:
        expected = {front: set() if front in self.blind else {self.code} for front in said}
        assert {front: codes - {*self.beside} for front, codes in said.items()} == expected


NOT_STARTED = {"mail": "no run has met it; a ping would be missed", "serve": "it would start the job"}
NO_JOB_YET = dict.fromkeys(("mail", "serve"), "it may be maintenance, until a job fails")
NO_TIMER = {"serve": "it is used instead of a timer"}
NO_FILE = dict.fromkeys(("console", "serve", "metric"), "it cannot start without its file")

TABLE = (
    Row(obstacles.unreadable_table, "dump.excluded"),
    Row(obstacles.stale_replica, "dump.stale"),
    Row(obstacles.sqlite_copied_live, "files.sqlite"),
    Row(obstacles.files_of_a_server, "files.live_database"),
    Row(obstacles.moving_folder, "files.moving"),
    Row(obstacles.wiped_five_nights_ago, "backup.shrunk"),
    Row(obstacles.binary_log_off, "recovery.lost", ()),
    Row(obstacles.server_stopped, "server.down", (), NO_JOB_YET),
    Row(obstacles.no_position, "dump.no_recovery"),
    Row(obstacles.three_of_three_failed, "files.absent"),
    Row(obstacles.service_does_not_stop, "hook.refused", ()),
    Row(obstacles.bad_backup_of_a_selection, "verify.differs", ()),
    Row(obstacles.copy_30_days_old, "copy.late", (), NOT_STARTED),
    Row(obstacles.timer_switched_off, "backup.late", (), NOT_STARTED),
    Row(obstacles.disk_nearly_full, "repository.space", ("backup", "stats")),
    Row(obstacles.rotten_pack, "check.damaged", ("check",)),
    Row(obstacles.wrong_password, "repository.password", beside=("repository.unread",)),
    Row(obstacles.forgotten_by_hand, "backup.missing", ()),
    Row(obstacles.broken_environment, "timer.dead", (), NO_TIMER),
    Row(obstacles.syntax_error, "config.broken", (), NO_FILE),
    Row(obstacles.emptied_file, "config.no_jobs", (), NO_TIMER),
    Row(obstacles.deleted_default_file, "config.missing", (), NO_TIMER),
    Row(obstacles.lost_clusters, "job.widened", ()),
    Row(obstacles.killed_twice, "timer.dead", (), NO_TIMER, beside=("job.killed",)),
    Row(
        obstacles.may_not_list,
        "status.unlisted",
        beside=("cluster.unseen", "task.unrecorded"),
        in_kubernetes=True,
    ),
    Row(obstacles.torn_member, "health.unhealthy", in_kubernetes=True),
    Row(obstacles.repair_refused, "repair.refused", beside=("health.unhealthy",), in_kubernetes=True),
    Row(obstacles.cluster_deleted, "cluster.gone", in_kubernetes=True),
    Row(obstacles.bucket_emptied, "backup.vanished", in_kubernetes=True),
    Row(obstacles.killed_in_a_pause, "repair.paused", beside=("health.unhealthy",), in_kubernetes=True),
    Row(
        obstacles.killed_without_a_pause,
        "repair.interrupted",
        beside=("health.unhealthy",),
        in_kubernetes=True,
    ),
    Row(obstacles.killed_recovery, "scratch.abandoned", in_kubernetes=True),
    Row(obstacles.archive_removed, "recovery.lost", in_kubernetes=True),
    Row(obstacles.archive_unreadable, "recovery.unread", in_kubernetes=True),
    Row(obstacles.out_of_memory, "job.killed", in_kubernetes=True),
)
COMMANDS = {"backup": ("-c", "site"), "check": ("--read-data",), "stats": ()}


def rows(*, in_kubernetes: bool) -> pytest.MarkDecorator:
    """A row on a host takes ten processes, so CI has one."""
    cases = []
    for row in TABLE:
        if row.in_kubernetes == in_kubernetes:
            is_quick = in_kubernetes or row.put is obstacles.sqlite_copied_live
            cases.append(pytest.param(row, id=row.put.__name__, marks=() if is_quick else pytest.mark.long))
    return pytest.mark.parametrize("row", cases)


@pytest.fixture
def site(tmp_path: Path, mailbox: Mailbox) -> FastOperator:
    """An operator with which all is well."""
    (tmp_path / "notify").write_text(mailbox.url)
    site = FastOperator(notify=tmp_path, triages=1, backupSchedule="1 * * * *", checkSchedule="5 * * * *")
    site.wait(10)
    assert not any(fronts.under_operator(site, mailbox).values())
    return site


def fate_of(host: Host, command: str) -> Fate:
    """From the termination message of a real run."""
    host.printed(command, *COMMANDS[command], HASTEWARD_SUMMARY=f"{host.folder}/summary")
    summary = parse((host.folder / "summary").read_text())
    assert summary
    # The host's census lacks the operator's cluster, whose backups would rightly count as vanished.
    facts = {name: fact for name, fact in summary.facts.items() if name != "census"}
    return Fate(1, summary.status, summary.error, summary.message, facts, hint=summary.hint)


@rows(in_kubernetes=False)
def test_the_fronts_of_a_host_and_of_the_operator_agree(row: Row, host: Host, site: FastOperator) -> None:
    row.put(host)

    said = fronts.on_host(host)
    if "console" not in row.blind:
        said["console"] = fronts.in_console(host)
    if "serve" not in row.blind:
        said["serve"] = fronts.served(host, {row.code})
    row.require(said)

    if fates := {command: fate_of(host, command) for command in row.jobs}:
        host.mailbox.received.clear()
        site.fate = lambda kind, _job: fates.get(kind, Fate(1))
        site.wait(80)
        row.require(fronts.under_operator(site, host.mailbox))


@rows(in_kubernetes=True)
def test_the_fronts_of_the_operator_agree(row: Row, site: FastOperator, mailbox: Mailbox) -> None:
    row.put(site)
    site.wait(80)

    row.require(fronts.under_operator(site, mailbox))


@pytest.mark.long
def test_what_no_backup_covers_is_listed_and_told_once_but_is_no_reason(host: Host) -> None:
    host.configure("clusters.spare", **host.tables["clusters.site"])
    host.configure("jobs.backup", clusters=["site"])
    host.nights(2)

    with started(host.environment, *tokens(host.folder)) as console:
        console.clusters()
        overview, page = console.get("/overview"), console.page("/")

    for front in (host.succeeds("get", "status"), overview):
        assert [data["name"] for data in front["uncovered"]] == ["standalone/office/spare"]
    assert "No cluster needs attention" in page
    assert host.subjects == ["spare: no backup covers it"]
    assert fronts.on_host(host)["metric"] == set()
