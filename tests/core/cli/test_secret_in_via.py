"""A password in ``via`` is neither printed nor stored, and suggested commands still run."""

from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from hasteward_lab.repository import write_repository


def test_it_is_in_no_output_and_no_record(tmp_path: Path) -> None:
    site, config = tmp_path / "site", tmp_path / "config.toml"
    site.mkdir()
    (site / "page").write_text("saved")
    write_repository(tmp_path / "repository", "of-the-test")
    config.write_text(
        f'backups_path = "{tmp_path}/repository"\n[jobs.backup]\n[clusters.site]\nengine = "standalone"\n'
        f'via = "env SSHPASS=plum-7741"\ndb_type = "files"\npath = ["{site}"]\n'
    )
    environment = {
        "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
        "HOME": str(tmp_path / "home"),
        "HASTEWARD_CONFIG": str(config),
        "RESTIC_PASSWORD": "of-the-test",
    }

    def run(command: str) -> str:
        done = subprocess.run(
            shlex.split(command), env=environment, capture_output=True, text=True, check=True
        )
        return done.stdout + done.stderr

    output = run("hasteward run --verbose")
    (site / "page").write_text("live")
    output += run("hasteward restore -c site --yes --verbose")
    undo = re.findall("hasteward undo .*", output)[-1]
    output += run(f"{undo} --yes")

    records = b"".join(path.read_bytes() for path in (tmp_path / "home").rglob("*") if path.is_file())
    assert (site / "page").read_text() == "live"
    assert "--via" not in undo
    assert b"restore" in records
    assert b"plum-7741" not in records + output.encode()


class Site:
    """A folder `shop` that is backed up through a wrapper, which is given a password."""

    def __init__(self, home: Path, password: str, wrapper: str) -> None:
        self.home = home
        self.folder = home / "shop"
        self.folder.mkdir()
        write_repository(home / "repository", "of-the-test")
        for name, script in {"wrapper": wrapper, "hook": f"{{ env; cat; }} > {home}/told"}.items():
            (home / name).write_text(f"#!/bin/sh\n{script}\n")
            (home / name).chmod(0o755)
        (home / "config.toml").write_text(
            f'backups_path = "{home}/repository"\npost_hook = "{home}/hook"\n[jobs.backup]\n[clusters.site]\n'
            f'engine = "standalone"\nvia = "env SSHPASS={password} {home}/wrapper"\n'
            f'db_type = "files"\npath = ["{self.folder}"]\n'
        )

    def run(self, arguments: str) -> subprocess.CompletedProcess[str]:
        environment = {
            "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}",
            "HOME": str(self.home),
            "XDG_STATE_HOME": str(self.home / "state"),
            "HASTEWARD_CONFIG": str(self.home / "config.toml"),
            "RESTIC_PASSWORD": "of-the-test",
        }
        command = ["hasteward", *arguments.split()]
        return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.parametrize(
    ("password", "arguments"),
    [("plum-7741", "backup -c site --verbose"), ("quince", "run --output json")],
)
def test_a_wrapper_that_repeats_it_is_quoted_without_it(
    tmp_path: Path, password: str, arguments: str
) -> None:
    site = Site(tmp_path, password, 'echo "login failed for $SSHPASS" >&2; exit 5')

    done = site.run(arguments)

    records = "".join(path.read_text() for path in (tmp_path / "state").rglob("*") if path.is_file())
    for text in (done.stdout + done.stderr, records, (tmp_path / "told").read_text()):
        assert "login failed for ***" in text
        assert password not in text


def test_data_with_the_name_of_the_password_keeps_its_name(tmp_path: Path) -> None:
    site = Site(tmp_path, "shop", 'exec "$@"')
    (site.folder / "page").write_text("saved")
    site.run("backup -c site").check_returncode()

    plan = json.loads(site.run("restore -c site --dry-run --output json").stdout)

    assert str(site.folder) in json.dumps(plan["data"])


def test_a_gap_that_quotes_it_is_stored_without_it(tmp_path: Path) -> None:
    """SQLite's message about the damaged file happens to contain the password."""
    site = Site(tmp_path, "'not a database'", 'exec "$@"')
    (site.folder / "app.db").write_bytes(b"SQLite format 3\0".ljust(4096, b"\0"))
    site.run("backup -c site")
    (tmp_path / "config.toml").write_text(f'backups_path = "{tmp_path}/repository"\n')

    listed = site.run("get backups --output json").stdout

    assert "may be inconsistent: file is ***" in listed
