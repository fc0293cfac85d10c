"""`get status` judges the jobs of the configuration file by their history and their repositories."""

from __future__ import annotations

import shlex
import shutil
from collections import defaultdict
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from metric_samples import parse_samples
from toy_cli import Cli, Entry

from hasteward import Gap, InvalidInput, RunFailed
from hasteward.app.front import RepositoryRequest
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.ports.storage import Secret
from hasteward.testing import FakeRepository, VirtualClock
from hasteward_testing.toy.engine import ToyEngine

HOUR, DAY = 3600, 86400
FILE = """
backups_path = "near"
[clusters.box]
engine = "toy"
namespace = "db"
[repositories.near]
backups_path = "rest:http://127.0.0.1:1/near"
[repositories.far]
backups_path = "rest:http://127.0.0.1:1/far"
[jobs.backup]
schedule = "0 3 * * *"
"""
VERIFY = '[jobs.verify]\nschedule = "0 4 * * 0"\nscratch_namespace = "drills"\n'
COPY = '[jobs.copy]\nschedule = "0 5 1 * *"\nto = ["far"]\n'


class Server(Cli):
    def __init__(self, capture: pytest.CaptureFixture[str], file: Path) -> None:
        super().__init__(capture)
        self.file, self.time = file, VirtualClock()
        self.clock = lambda: self.time
        self.stores: dict[str, FakeRepository] = defaultdict(FakeRepository)

    def _repository(self, request: RepositoryRequest, secret: Secret) -> FakeRepository:
        return self.stores[request.location.rpartition("/")[2]]

    def status(self, *more: str) -> tuple[int, list[str]]:
        done = self("get", "status", "-o", "json", *more)
        return done.code, [reason["code"] for reason in done.data["reasons"]]

    def follow_advice(self) -> None:
        command = self("get", "status", "-o", "json").data["reasons"][0]["next"]
        done = self(*shlex.split(command)[1:])
        assert done.code == 0, done.err

    def back_up_after(self, days: int) -> None:
        self.time.sleep(days * DAY)
        assert self("run", "backup").code == 0


@pytest.fixture
def server(
    capsys: pytest.CaptureFixture[str],
    clean_environment: None,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> Server:
    made = Server(capsys, tmp_path / "config.toml")
    made.file.write_text(FILE)
    monkeypatch.setenv("HASTEWARD_CONFIG", str(made.file))
    monkeypatch.setenv("TZ", "UTC")
    made.back_up_after(0)
    return made


def test_a_backup_is_late_an_hour_after_its_time(server: Server) -> None:
    server.time.sleep(DAY)
    assert server.status() == (0, [])

    server.time.sleep(HOUR)
    assert server.status() == (20, ["backup.late"])
    cluster = {"engine": "toy", "namespace": "db", "cluster": "box", "repository": "near"}
    assert parse_samples(server("get", "status", "-o", "prometheus").out, "hasteward_needs_attention") == [
        ("hasteward_needs_attention", cluster | {"about": "backup", "code": "backup.late"}, 1)
    ]
    assert server.status("-n", "other") == (0, [])

    server.follow_advice()
    assert server.status() == (0, [])


@pytest.mark.parametrize("mode", [(), ("--fleet",)])
def test_a_config_section_selects_one_cluster(server: Server, mode: tuple[str, ...]) -> None:
    renamed = FILE.replace("[clusters.box]", '[clusters.shop]\ncluster = "box"')
    server.file.write_text(f'{renamed}[clusters.box]\nengine = "toy"\nnamespace = "web"\n')
    server.time.sleep(2 * DAY)

    def namespaces(*flags: str) -> set[str]:
        data = server("get", "status", "-o", "json", *mode, *flags).data
        return {row["cluster"]["namespace"] for row in (data["fleet"] or data)["clusters"]}

    assert namespaces("-c", "shop") == namespaces("-c", "box", "-n", "db") == {"db"}
    assert namespaces("-c", "box") == {"web"}
    assert "backup.late" in server.status(*mode, "-c", "shop")[1]
    assert server("get", "status", *mode, "-c", "nosuch").code == 3
    server.file.write_text(f'engine = "toy"\nnamespace = "db"\ncluster = "box"\n{server.file.read_text()}')
    assert namespaces() == {"db", "web"}


def test_the_schedule_of_the_file_counts_and_not_the_recorded_one(server: Server) -> None:
    server.file.write_text(FILE.replace("0 3 * * *", "0 3 1 * *"))
    server.time.sleep(9 * DAY)

    assert server.status() == (0, [])


def test_a_run_by_hand_closes_a_gap_that_its_job_now_excludes(server: Server) -> None:
    toy, file = ToyEngine(), FILE.replace('schedule = "0 3 * * *"', "")
    server.entries[0] = Entry("toy", ENGINE_GROUP, toy)
    toy.events = (Gap("toy.live", "logs is in use", "logs"),)
    server.file.write_text(file)
    server.time.sleep(DAY)
    server("run", "--due")
    assert server.status() == (20, ["toy.live"])

    toy.events = ()
    server.file.write_text(f'{file}exclude_database = ["logs"]')
    server.time.sleep(60)
    server.back_up_after(0)

    assert server.status() == (0, [])
    assert server("get", "backups", "-o", "json").data["openGaps"] == []

    toy.events = (Gap("toy.other", "main is in use", "main"),)
    server.time.sleep(60)
    assert server("run", "backup").code == 5
    assert "toy.other" in server.status("--fleet")[1]


def test_a_failed_job_is_one_reason_with_its_cause(server: Server) -> None:
    def full() -> None:
        raise RunFailed("the shelf is full", code="toy.full")

    server.time.sleep(2 * DAY)
    healthy, server.toy.trouble = server.toy.trouble, full
    assert server("run").code == 5
    server.toy.trouble = healthy

    assert server.status() == (20, ["toy.full"])
    assert (
        "backup failed (repository near)\n  the shelf is full\n  last good backup: "
        in server("get", "status").out
    )
    server.follow_advice()
    assert server.status() == (0, [])


def test_a_job_that_succeeded_does_not_stand_in_for_its_backup(server: Server) -> None:
    server.stores["near"].listed.clear()
    assert server.status() == (20, ["backup.missing"])

    server.stores["near"].exists = False
    assert server.status() == (5, ["repository.unread"] * 2)


def test_a_drill_is_expected_and_is_known_without_the_history(server: Server, tmp_path: Path) -> None:
    server.file.write_text(FILE + VERIFY)
    assert server.status() == (20, ["verify.missing"])

    server.follow_advice()
    shutil.rmtree(tmp_path / "home/.local/state")
    assert server.status() == (0, [])

    server.back_up_after(8)
    assert server.status() == (20, ["verify.late"])


def test_a_copy_is_judged_by_the_schedule_of_its_job(server: Server) -> None:
    server.file.write_text(FILE + COPY)
    assert server.status() == (20, ["copy.missing"])

    server.stores["far"].listed += [
        replace(snapshot, copied=True) for snapshot in server.stores["near"].listed
    ]
    server.back_up_after(20)
    assert server.status() == server.status("--fleet") == (0, [])

    server.back_up_after(20)
    assert server.status() == server.status("--fleet") == (20, ["copy.late"])


def test_a_cluster_that_has_dropped_out_of_the_file_is_still_expected(server: Server) -> None:
    server.file.write_text('backups_path = "rest:http://127.0.0.1:1/near"')
    server.time.sleep(2 * DAY)
    assert server.status() == (20, ["backup.late"])

    assert server("retire", "-c", "box").code == 0
    assert server.status() == (0, [])


def test_a_cluster_whose_table_cannot_be_used_is_a_reason(server: Server) -> None:
    server.file.write_text(f'{FILE}clusters = ["box"]\n[clusters.wiki]\nengine = "toy"')

    done = server("get", "status")

    assert done.code != 0
    assert "cluster wiki cannot be used" in done.out


def test_jobs_without_their_plugin_lead_to_the_list_of_plugins(
    server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HASTEWARD_DISABLE_PLUGINS", "hosts")

    assert "which is switched off\n  next: hasteward plugins" in server("get", "status").out


def test_a_cluster_without_a_job_is_listed_and_is_no_alarm(server: Server) -> None:
    server.file.write_text(f'{FILE}clusters = ["box"]\n[clusters.wiki]\nengine = "toy"\nnamespace = "db"')

    done = server("get", "status", "--published")

    assert done.code == 0
    assert [line for line in done.out.splitlines() if line.startswith("not covered")] == [
        "not covered toy/db/wiki: no backup of it is scheduled"
    ]


def test_the_last_backup_of_an_unscheduled_cluster_is_shown(server: Server) -> None:
    server.file.write_text(FILE.partition("[jobs")[0])
    server.stores.clear()
    assert server("backup", "-c", "box").code == 0

    done = server("get", "status", "-c", "box", "--published")

    header, row, *_ = done.out.splitlines()
    assert done.code == 0
    assert "unscheduled" in row
    assert row[header.index("LAST BACKUP")].isdigit()


def test_a_job_that_cannot_be_read_is_a_reason(server: Server) -> None:
    server.file.write_text(f"{FILE}[jobs.bakcup]")

    assert server.status() == (20, ["config.unknown_name"])


def test_kubernetes_is_only_needed_where_there_is_nothing_else(server: Server) -> None:
    def none(_call: Any) -> None:
        raise InvalidInput("no Kubernetes cluster is configured", code="kubeconfig.missing")

    server.kubernetes.on_call = none
    assert server.status("--published") == (0, [])
    assert server.status("--published", "--kubeconfig", "typo") == (5, ["status.unlisted"])

    server.file.write_text("[jobs.bakcup]")
    assert server.status() == (20, ["config.unknown_name"])

    server.file.write_text("")
    assert server("get", "status").code == 3


@pytest.mark.parametrize(
    ("crontab", "expected"),
    [
        ("", (20, ["timer.missing"])),
        ("# 0 3 * * * hasteward run", (20, ["timer.missing"])),
        ("0 8 * * * hasteward get status", (20, ["timer.missing"])),
        ("0 3 * * * /opt/bin/hasteward run --quiet", (0, [])),
    ],
)
def test_jobs_that_nothing_has_ever_started_are_a_reason(
    crontab: str,
    expected: tuple[int, list[str]],
    server: Server,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    (tmp_path / "crontab").write_text(f"#!/bin/sh\necho '{crontab}'\n")
    (tmp_path / "crontab").chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    shutil.rmtree(tmp_path / "home/.local/state")
    server.stores["near"].listed.clear()
    assert server("backup", "-c", "box").code == 0

    assert server.status() == expected
    assert server("backup", "-c", "box", "--schedule", "0 3 * * *").code == 0
    assert server.status() == (0, [])


def test_restic_lists_each_repository_once_and_all_begin_before_the_first_is_awaited(server: Server) -> None:
    steps = []

    class Watched(FakeRepository):
        def prefetch(self, question: str, *arguments: str) -> None:
            steps.append(question)

        def snapshots(self) -> Any:
            steps.append("listed")
            return super().snapshots()

    server.stores = defaultdict(Watched)
    server.status()

    assert [step for step in steps if step != "open"] == ["snapshots", "snapshots", "listed", "listed"]
