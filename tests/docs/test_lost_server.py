"""Types "Bring back a server" on a new machine, which has only the repository and its password.

`web1.tar.xz` is the repository that `lose` leaves when that release is installed.
"""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
from own_machine import NOBODY, Machine
from pages import Step, steps, unprinted_lines

from hasteward_lab.repository import write_repository

from tests.compatibility.released_files import unpack

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]

TESTS = Path(__file__).parents[1]
PAGE = (TESTS.parent / "docs/recovery/disaster.md").read_text(encoding="utf-8")
SECTION = PAGE.partition("\n## Bring back a server\n")[2].partition("\n##")[0]
PASSWORD = "all that is left"
SERVER = """
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
$bin/initdb --no-sync --auth-local peer --auth-host scram-sha-256 pg >log
$bin/pg_ctl -D pg -l log -o "-F -k /run -h 127.0.0.1" start >log
"""
FIRST_DAY = """
$bin/createdb -h /run shop
$bin/psql -h /run shop -c 'CREATE TABLE orders AS SELECT generate_series(1, 100) AS n'
mkdir /srv/www && echo welcome >/srv/www/index.html
hasteward config init --backups-path /mnt/backups --directory /srv/www
hasteward run backup
"""
NEXT_NIGHT = """
$bin/psql -h /run shop -Atc 'SELECT sum(n) FROM orders' >sum
hasteward run backup
hasteward get status --fleet --output json >fleet
"""


def machine_with_disks(folder: Path, name: str) -> Machine:
    machine = Machine(folder, NOBODY, name)
    for disk in ("srv", "mnt"):
        (folder / disk).mkdir()
    return machine


def answers_in(init: Step) -> dict[str, str]:
    """Return what the page types at each prompt of `config init`."""
    asked = [line.rpartition(" ") for line in init.shown if line.endswith((": yes", ": web1", ".org"))]
    return {f"{question} ": answer for question, _, answer in asked} | {f"{init.shown[0]} ": PASSWORD}


def lose(folder: Path, **variables: str) -> Path:
    old = machine_with_disks(folder, "web1")
    repository = write_repository(folder / "mnt/backups", PASSWORD)
    done = old.run("sh", "-ec", SERVER + FIRST_DAY, RESTIC_PASSWORD=PASSWORD, **variables)
    assert done.returncode == 0, done.stdout + done.stderr
    return repository


@pytest.mark.parametrize(
    ("release", "name"),
    [
        ("today", "web2"),
        pytest.param("4866807c", "web1", marks=pytest.mark.long),
        ("985aa077", "web2"),
        ("a798272d", "web2"),
        pytest.param("9a6f843c", "web2", marks=pytest.mark.long),
        ("4a3ececa", "web2"),
        pytest.param("today", "web1", marks=pytest.mark.long),
        pytest.param("4866807c", "web2", marks=pytest.mark.long),
    ],
)
def test_the_data_comes_back_and_the_backups_go_on(release: str, name: str, tmp_path: Path) -> None:
    new = machine_with_disks(tmp_path / "new", name)
    if release == "today":
        shutil.move(lose(tmp_path / "old"), new.folder / "mnt")
    else:
        unpack(release, "web1.tar.xz", new.folder / "mnt")
    init, *restores, timer = steps(SECTION)
    # no systemd runs there, which the status 20 says
    install = f"{timer.command} --scheduler systemd || test $? = 20"
    typed = "\n".join([init.command, *(restore.command for restore in restores), install])

    said = new.at_a_terminal(SERVER + typed + NEXT_NIGHT, answers_in(init))

    printed = [f"next: {step.command}" for step in (*restores, timer)]
    assert list(unprinted_lines([Step(init.command, shown=init.shown)], [said])) == [], said
    assert [line for line in said.splitlines() if line.startswith("next: ")][:3] == printed
    assert PASSWORD not in said
    assert (new.folder / "sum").read_text() == "5050\n"
    assert (new.folder / "srv/www/index.html").read_text() == "welcome\n"
    assert (new.home / ".config/systemd/user/hasteward.timer").exists()
    fleet = json.loads((new.folder / "fleet").read_text())["data"]["fleet"]["clusters"]
    series = [(row["cluster"]["namespace"], row["host"], row["state"]) for row in fleet]
    assert series == [("web1", name, "on-time")] * 2
    file = (new.home / ".config/hasteward/config.toml").read_text()
    assert ("[jobs.prune]" in file) is (release != "4866807c"), "an unknown retention must not be guessed"
