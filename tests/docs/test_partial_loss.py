"""Plays "Bring back a server" after a loss of everything, of one database, and of the configuration alone.

The machine has a directory, and PostgreSQL and MariaDB with saved logs. Every printed command is run.
"""

from __future__ import annotations

import json
import shutil
from pathlib import Path

import pytest
from own_machine import Machine
from pages import steps

from hasteward_lab.repository import write_repository

from tests.docs.test_lost_server import PASSWORD, SECTION, answers_in, machine_with_disks

pytestmark = [pytest.mark.servers, pytest.mark.timeout(400)]

#: Starts the servers, and installs those that are not there. Cron cannot run as this user, so a sleeping
#: process bears its name, and `tick` runs the crontab's lines.
BOOT = r"""
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
pg() { $bin/psql -h /run -d shop -Atqc "$1"; }
my() { mariadb --no-defaults -S /run/mysqld.sock -u root -Ne "$1"; }
[ -d pg ] || $bin/initdb --no-sync --auth-local peer --auth-host scram-sha-256 pg >log
[ -d my ] || mariadb-install-db --no-defaults --datadir="$PWD/my" --skip-test-db $SMALL \
  --auth-root-authentication-method=normal >log
mariadbd --no-defaults --datadir="$PWD/my" --socket=/run/mysqld.sock --skip-networking $SMALL \
  --log-bin=binlog --binlog-format=ROW >my.log 2>&1 &
maria=$!
$bin/pg_ctl -D pg -l log -o "-F -k /run -h 127.0.0.1 --wal-keep-size=1GB" start >log
until my 'DO 1' 2>log; do kill -0 $maria; sleep 0.1; done
bin/cron 900 &
tick() { sed -n "s/^[^ ]* . . . . //; /$1/p" crontab | sed 's/\\%/%/g' | sh -e; }
status() { hasteward get status --output json >"$1.json" || true; }
"""
FIRST_DAY = """
$bin/createdb -h /run shop
pg 'CREATE TABLE orders AS SELECT 1 AS n'
my 'CREATE DATABASE wiki; CREATE TABLE wiki.pages (n int PRIMARY KEY); INSERT INTO wiki.pages VALUES (1)'
mkdir /srv/www && echo 1 >/srv/www/old
hasteward config init --backups-path /mnt/backups --directory /srv/www
# restore tests would triple the time
sed -i '/^.jobs.verify/d; /^replay_logs/d' home/.config/hasteward/config.toml
hasteward run backup
my 'INSERT INTO wiki.pages VALUES (20)'
hasteward run logs
# these are in no backup
pg 'INSERT INTO orders VALUES (300)'
my 'INSERT INTO wiki.pages VALUES (300)'
echo 300 >/srv/www/new
$bin/pg_ctl -D pg stop >log
kill $maria && wait $maria
"""
#: `config init` asks at the terminal, and prints its commands into a file
RECOVERY = """
{init} >said
cat said
grep '^next: hasteward restore' said | cut -c 7- >restores || true
. ./restores
status restored
$(grep '^next: hasteward timer' said | cut -c 7-)
status installed
tick 'log-jobs only'
status logged
tick 'log-jobs skip'
# the log timer is not due again for five minutes
hasteward run logs
status done
{{ pg 'SELECT sum(n) FROM orders'; my 'SELECT sum(n) FROM wiki.pages'; cat /srv/www/*; }} >data
hasteward restore -c postgresql --snapshot {snapshot} --dry-run --output json >plan.json
"""
CRONTAB = '#!/bin/sh\nif [ "$1" = -l ]; then cat {0}; else cat >{0}; fi\n'
PARTS = {"postgresql": "pg", "mariadb": "my", "srv-www": "srv/www"}


def web1(folder: Path) -> Machine:
    machine = machine_with_disks(folder, "web1")
    (machine.etc / "hosts").write_text("127.0.0.1 localhost web1\n")
    (folder / "bin").mkdir()
    (folder / "crontab").touch()
    (folder / "bin/cron").symlink_to("/bin/sleep")
    (folder / "bin/crontab").write_text(CRONTAB.format(folder / "crontab"))
    (folder / "bin/crontab").chmod(0o755)
    machine.environment["PATH"] = f"{folder}/bin:{machine.environment['PATH']}"
    machine.environment["SMALL"] = "--innodb-log-file-size=4M --innodb-buffer-pool-size=8M"
    return machine


@pytest.fixture(scope="module")
def before(tmp_path_factory: pytest.TempPathFactory) -> tuple[Path, str]:
    """The machine's disks before the loss, and the id of PostgreSQL's backup."""
    old = web1(tmp_path_factory.mktemp("before"))
    write_repository(old.folder / "mnt/backups", PASSWORD)
    listing = "hasteward get backups -c postgresql --type backup --output json >backups.json"
    done = old.run("sh", "-ec", BOOT + FIRST_DAY + listing, RESTIC_PASSWORD=PASSWORD)
    assert done.returncode == 0, done.stdout + done.stderr
    (backup,) = json.loads((old.folder / "backups.json").read_text())["data"]["backups"]
    return old.folder, backup["id"]


@pytest.mark.parametrize(
    ("lost", "data"),
    [
        (["mariadb", "postgresql", "srv-www"], ["1", "21", "1"]),
        (["mariadb"], ["301", "21", "300", "1"]),
        ([], ["301", "321", "300", "1"]),
    ],
    ids=["everything", "one database", "the configuration"],
)
def test_what_is_lost_comes_back_and_what_has_survived_stays(
    lost: list[str], data: list[str], before: tuple[Path, str], tmp_path: Path
) -> None:
    disks, snapshot = before
    new = web1(tmp_path)
    for part in ("mnt/backups", *(folder for name, folder in PARTS.items() if name not in lost)):
        shutil.copytree(disks / part, tmp_path / part)
    init, *_ = steps(SECTION)
    answers = answers_in(init)

    output = new.at_a_terminal(BOOT + RECOVERY.format(init=init.command, snapshot=snapshot), answers)

    said = (tmp_path / "said").read_text()
    restores = (tmp_path / "restores").read_text().splitlines()
    assert [command.split()[3] for command in restores] == lost, said
    for name in PARTS:
        assert f"{name} {'needs its restore' if name in lost else 'has survived'}" in said
    assert ("Only the configuration was lost" in said) is (not lost)
    assert (tmp_path / "data").read_text().split() == data
    assert "to=admin@example.org" in (new.home / ".config/hasteward/config.toml").read_text()

    def status(moment: str) -> tuple[list[str], list[str]]:
        answer = json.loads((tmp_path / f"{moment}.json").read_text())
        assert answer["exitCode"] == (20 if answer["data"]["reasons"] else 0)
        notes = [note["code"] for note in answer["data"]["machineNotes"]]
        return [reason["next"] for reason in answer["data"]["reasons"]], notes

    assert status("restored") == (["hasteward timer install"], []), output
    assert status("installed") == status("logged") == ([], ["timer.starting"]), output
    assert status("done") == ([], []), output
    notes = json.loads((tmp_path / "plan.json").read_text())["data"]["plan"]["notes"]
    is_original = any("the original server, and has been written to" in note for note in notes)
    assert is_original is ("postgresql" not in lost)
