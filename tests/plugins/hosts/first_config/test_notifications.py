"""`config init --mail-to` on a file that exists, and what `get status` says about a new timer."""

from __future__ import annotations

import json
import os
import time
import tomllib
from pathlib import Path
from typing import Any

import pytest
from own_machine import NOBODY, Machine

from hasteward_hosts.first_config.notifications import mail_url, with_mail
from hasteward_lab.repository import write_repository

URL = mail_url("new@example.org", "localhost:25")
OLD = mail_url("old@example.org", "relay:25")
CONFIG = """\
# ours
backups_path   = "{folder}/backups"   # on the second disk
restic_password = "of the test"

[clusters.papers]   # do not touch
engine = 'standalone'
via = ""
db_type = "files"
path = ["/etc/hasteward"]

[jobs.backup]
"""


@pytest.mark.parametrize(
    ("line", "urls"),
    [
        ("", [URL]),
        ('Notify = "ntfy://far/topic"\n', ["ntfy://far/topic", URL]),
        (f'notify = [\n  "{OLD}",\n  "ntfy://far/topic",  # the phone\n]\n', ["ntfy://far/topic", URL]),
    ],
)
def test_only_our_own_address_is_replaced(line: str, urls: list[str]) -> None:
    text = with_mail(line + CONFIG, URL)

    assert [value for key, value in tomllib.loads(text).items() if key.lower() == "notify"] == [urls]
    assert [kept for kept in text.splitlines() if kept and kept in CONFIG.splitlines()] == list(
        filter(None, CONFIG.splitlines())
    )
    assert ("# the phone" in text) is ("# the phone" in line)


def test_a_file_from_windows_keeps_its_line_ends() -> None:
    text = with_mail(CONFIG.replace("\n", "\r\n"), URL)

    assert text.count("\n") == text.count("\r\n")


def test_an_address_that_gets_no_more_mail_is_named(cli: Any, tmp_path: Path) -> None:
    file = tmp_path / "config.toml"
    file.write_text(CONFIG)
    init = ("config", "init", "--config", str(file), "--mail-server", "127.0.0.1:9", "--mail-to")

    first, again, other = (cli(*init, f"{name}@example.org").err for name in ("a+1", "a+1", "b"))

    assert "replaces" not in first + again
    assert "this replaces a+1@example.org" in other


def test_the_owner_of_a_read_only_file_is_not_sent_to_sudo(tmp_path: Path) -> None:
    file = tmp_path / "config.toml"
    file.write_text(CONFIG)
    file.chmod(0o400)
    init = ("config", "init", "--config", file, "--mail-to", "a@example.org")

    assert f"make {file} and its folder writable" in Machine(tmp_path, NOBODY).hasteward(*init, status=3)


def test_a_bad_address_or_a_dry_run_changes_nothing(cli: Any, tmp_path: Path) -> None:
    file = tmp_path / "config.toml"
    file.write_text(CONFIG)
    init = ("config", "init", "--config", str(file), "--mail-server", "127.0.0.1:9", "--mail-to")

    assert cli(*init, "a b@example.org").code == 3
    assert cli(*init, "a@example.org", "--dry-run").code == 0
    assert "give nothing but --mail-to" in cli(*init, "a@example.org", "--backups-path", "/elsewhere").err
    assert file.read_text() == CONFIG


def test_a_new_timer_is_no_failure_until_it_should_have_started(tmp_path: Path) -> None:
    machine = Machine(tmp_path)
    write_repository(tmp_path / "backups", "of the test")
    file = machine.etc / "hasteward/config.toml"
    file.parent.mkdir()
    (machine.etc / "cron.d").mkdir()
    file.write_text(CONFIG.format(folder=tmp_path))
    file.chmod(0o600)
    (tmp_path / "cron").symlink_to("/bin/sleep")

    def beside_cron(command: str, status: int = 0) -> str:
        done = machine.run("sh", "-c", f"./cron 300 >/dev/null 2>&1 & hasteward {command}")
        assert done.returncode == status, done.stdout + done.stderr
        return done.stdout

    beside_cron("timer install --scheduler cron --force")
    said = beside_cron("get status")
    assert "about to run: the timer runs backup for the first time" in said
    assert "backup is due" in said
    assert "pending" in said
    assert "protected" not in said
    assert "no notifications" in said
    assert "hasteward config init --mail-to ADDRESS" in said

    assert "next: hasteward notify test" in machine.hasteward("config", "init", "--mail-to", "a@example.org")
    assert file.stat().st_mode & 0o777 == 0o600
    for path in (*machine.etc.rglob("*"), *machine.home.rglob("*")):
        os.utime(path, (time.time() - 13 * 60,) * 2)
    file.touch()  # An edit does not make a timer fire.
    data = json.loads(beside_cron("get status --output json", status=20))["data"]
    assert [reason["code"] for reason in data["reasons"]] == ["backup.missing"]
    assert data["machineNotes"] == []

    machine.hasteward("run", "--due")
    file.write_text(f"{file.read_text()}[jobs.check]\n")
    assert "about to run: the timer runs check for the first time" in beside_cron("get status")
