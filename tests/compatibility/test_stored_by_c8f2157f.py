"""What c8f2157f has stored is read as it was meant.

`office.tar.xz` holds the repository after ``hasteward run`` of that commit with `config.toml` (backup,
verdict, record of the check), and its answer to ``get backups``. `operator.json` holds the objects of the API
server after its operator had looked after the toy cluster for two hours; the second backup failed.
"""

from __future__ import annotations

import json
import tarfile
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from toy_cli import Cli

from hasteward.builtin.operator.task_records import HistoryLimits, TaskRecords
from hasteward.cli.main import main
from hasteward.ports.kubernetes import CONFIG_MAPS
from hasteward.testing import VirtualClock

RELEASE = Path(__file__).with_name("c8f2157f")
pytestmark = pytest.mark.usefixtures("no_settings")


@pytest.fixture
def office(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Any:
    """Runs a command with the configuration file, and returns the data of its answer."""
    with tarfile.open(RELEASE / "office.tar.xz") as packed:
        packed.extraction_filter = getattr(tarfile, "data_filter", None)  # Debian 12's Python has none
        packed.extractall(tmp_path)  # noqa: S202  our own archive
    (tmp_path / "password").write_text("released")
    (tmp_path / "password").chmod(0o600)
    config = tmp_path / "config.toml"
    config.write_text((RELEASE / "config.toml").read_text().replace("/tmp/office", str(tmp_path)))

    def answer(*argv: str) -> Any:
        status = main([*argv, "--config", str(config), "--output", "json"])
        output = capsys.readouterr()
        assert status == 0, output
        return json.loads(output.out)["data"]

    return answer


def test_a_backup_is_listed_with_its_verdict(office: Any, tmp_path: Path) -> None:
    (before,) = json.loads((tmp_path / "backups.json").read_text())["data"]["backups"]

    (today,) = office("get", "backups")["backups"]

    assert {field: today[field] for field in before} == before
    assert today["verdict"] == "verified"


def test_the_last_check_is_known(office: Any) -> None:
    (repository,) = office("get", "repositories")["repositories"]

    assert (repository["backups"], repository["checked"][:16]) == (1, "2026-12-26T23:20")


def test_the_fleet_does_not_call_it_on_time(office: Any) -> None:
    (cluster,) = office("get", "status", "--fleet")["fleet"]["clusters"]

    assert [cluster[name] for name in ("table", "state", "host", "version")] == ["wiki", "unknown", "", ""]
    assert cluster["lastVerified"] == cluster["lastProven"] is not None


@pytest.mark.wide
def test_the_jobs_run_again(office: Any) -> None:
    jobs = office("run")["jobs"]

    assert [(job["name"], job["answer"]["exitCode"]) for job in jobs] == [
        (name, 0) for name in ("backup", "verify", "tidy", "check")
    ]
    assert [backup["verdict"] for backup in office("get", "backups")["backups"]] == ["verified"] * 2


@pytest.fixture
def operated(capsys: pytest.CaptureFixture[str]) -> Cli:
    cli = Cli(capsys)
    objects = json.loads((RELEASE / "operator.json").read_text())
    cli.kubernetes.objects |= {tuple(key): body for key, body in objects}
    cli.toy.clusters = None
    cli.clock = lambda: VirtualClock(datetime(2026, 3, 1, 14, 5, tzinfo=UTC))
    return cli


def test_the_annotations_and_statuses_show_that_nothing_is_overdue(operated: Cli) -> None:
    done = operated("get", "status", "--output", "json")

    (cluster,) = done.data["clusters"]
    assert (cluster["policy"]["lastBackup"], cluster["policy"]["problems"]) == ("2026-03-01T13:00:00Z", [])
    assert (done.code, done.data["broken"]) == (0, [])


def test_the_custom_resources_are_read(operated: Cli) -> None:
    (policy,) = operated("get", "policies", "--output", "json").data["policies"]
    (repository,) = operated("get", "repositories", "--output", "json").data["repositories"]

    assert (policy["timeZone"], policy["keepDaily"], len(policy["clusters"])) == ("Europe/Berlin", 14, 1)
    assert (repository["state"], repository["backups"]) == ("ready", 1)
    assert repository["checked"] == "2026-03-01T13:20:00Z"


def test_the_tasks_are_known_so_that_none_is_run_twice(operated: Cli) -> None:
    records = TaskRecords(operated.kubernetes, CONFIG_MAPS, "hasteward", HistoryLimits()).read()

    outcomes = {f"{record.task.kind} {record.task.due:%H:%M}": record.outcome for record in records}

    assert {task: outcome and (outcome.status, outcome.message) for task, outcome in outcomes.items()} == {
        "backup 13:00": (0, ""),
        "stats 13:01": (0, ""),
        "check 13:20": (0, ""),
        "backup 14:00": (1, "the volume is full"),
    }
