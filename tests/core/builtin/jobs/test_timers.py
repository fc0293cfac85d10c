"""The shipped systemd timer and cron line run a valid command."""

from __future__ import annotations

import configparser
import os
import shutil
import subprocess
import sys
from datetime import UTC, datetime, timedelta
from pathlib import Path
from zoneinfo import ZoneInfo, available_timezones

import pytest

DEPLOY = Path(__file__).parents[4] / "deploy"
SERVICE = DEPLOY / "systemd" / "hasteward.service"
CONFIG = """\
restic_password_file = "{folder}/password"

[repositories.near]
backups_path = "{folder}/near"

[repositories.far]
backups_path = "{folder}/far"

[clusters.papers]
engine = "standalone"
namespace = "office"
via = ""
db_type = "files"
path = ["{folder}/papers"]

[jobs.backup]
repositories = "near"

[jobs.copy]
to = ["far"]

[jobs.prune]
repositories = "near"

[jobs.check]
repositories = "far"
"""


def service() -> configparser.SectionProxy:
    parser = configparser.ConfigParser(interpolation=None)
    parser.optionxform = str  # type: ignore[assignment, method-assign]  # keys have capitals
    parser.read(SERVICE)
    return parser["Service"]


def test_cron_and_the_timer_start_the_same() -> None:
    *variables, line = (DEPLOY / "cron" / "hasteward").read_text().splitlines()

    assert line.split(maxsplit=6)[5:] == ["root", service()["ExecStart"]]
    assert service()["Environment"] in variables


def test_their_start_time_exists_on_every_day_in_every_time_zone() -> None:
    minute, hour, *_ = (DEPLOY / "cron" / "hasteward").read_text().splitlines()[-1].split()
    assert f"OnCalendar=*-*-* {hour:0>2}:{minute}\n" in SERVICE.with_suffix(".timer").read_text()

    for name in available_timezones():
        first = datetime(2025, 1, 1, int(hour), int(minute), tzinfo=ZoneInfo(name))
        nights = (first + timedelta(days=day) for day in range(365))
        assert all(one.astimezone(UTC).astimezone(one.tzinfo).hour == one.hour for one in nights), name


@pytest.mark.skipif(not shutil.which("systemd-analyze"), reason="systemd is not installed here")
def test_systemd_finds_nothing_wrong_with_the_units(tmp_path: Path) -> None:
    for unit in (DEPLOY / "systemd").iterdir():
        text = unit.read_text().replace("=hasteward run", f"={Path(sys.executable).parent}/hasteward run")
        (tmp_path / unit.name).write_text(text)

    done = subprocess.run(
        ["systemd-analyze", "verify", *tmp_path.iterdir()], capture_output=True, text=True, check=False
    )

    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")


def test_the_command_that_they_start_runs_all_jobs(tmp_path: Path) -> None:
    (tmp_path / "papers").mkdir()
    (tmp_path / "papers" / "letter").write_text("dear all")
    (tmp_path / "password").write_text("open sesame")
    (tmp_path / "password").chmod(0o600)
    (tmp_path / "config.toml").write_text(CONFIG.replace("{folder}", str(tmp_path)))
    variable, _ = service()["Environment"].split("=")
    environment = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "HOME": str(tmp_path),
        variable: str(tmp_path / "config.toml"),
    }

    def started(command: str) -> str:
        done = subprocess.run(
            ["sh", "-c", command], env=environment, capture_output=True, text=True, check=False, timeout=100
        )
        assert done.returncode == 0, done.stderr
        return done.stdout

    started("hasteward init --backups-path near")
    started("hasteward init --backups-path far")
    report = started(service()["ExecStart"]).splitlines()
    assert [line.split()[0] for line in report] == ["JOB", "backup", "copy", "prune", "check"]
    assert all(" done " in line for line in report[1:])
    assert "papers" in started("hasteward get backups --backups-path far")
