"""How `config init` sets up the saving of logs, in a new file and with --save-logs, on real servers."""

from __future__ import annotations

import json
import shutil
import tomllib
from pathlib import Path

import pytest
from own_machine import NOBODY, Machine

from hasteward_lab.conformance.printed_commands import check_output_of_process
from hasteward_lab.repository import write_repository

PASSWORD = "of the test"
FILE = "home/.config/hasteward/config.toml"
POSTGRESQL = """
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
$bin/initdb --no-sync --auth-local peer --auth-host scram-sha-256 pg >log
$bin/pg_ctl -D pg -l log -o "-F -k /run -h 127.0.0.1" start >log
$bin/createdb -h /run shop
pg() { $bin/psql -h /run -d shop -Atqc "$1"; }
"""
MARIADB = """
small='--innodb-log-file-size=4M --innodb-buffer-pool-size=8M'
my() { mariadb --no-defaults -S /run/mysqld.sock -u root -Ne "$1"; }
mariadb-install-db --no-defaults --datadir="$PWD/my" --skip-test-db $small --force \\
  --auth-root-authentication-method=normal >log
mariadbd --no-defaults --datadir="$PWD/my" --socket=/run/mysqld.sock --skip-networking $small \\
  --log-bin=binlog --binlog-format=ROW >my.log 2>&1 &
until my 'DO 1' 2>log; do kill -0 $!; sleep 0.1; done
"""
#: `paste FILE PATTERN` runs the first printed command that matches
PASTE = """
paste() { eval "$(sed -n 's/^ *next: //p' "$1" | grep -m 1 -e "$2")"; }
"""
WITH_A_COPY = """\
# ours
backups_path = "{folder}/backups"
restic_password = "of the test"
engine = "standalone"

[repositories.offsite]
backups_path = "{folder}/offsite"

[jobs.backup]

[jobs.copy]
to = ["offsite"]

[jobs.logs]   # do not touch
command = "backup"
method = "logs"

[jobs.verify]

[clusters.wiki]
via = ""
db_type = "mariadb"
db_host = "/run/mysqld.sock"

[clusters.shop]
via = ""
db_type = "postgres"
db_host = "/run"
db_user = "nobody"

[clusters.papers]
via = ""
db_type = "files"
path = ["/etc"]
"""


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    machine = Machine(tmp_path, NOBODY)
    for name in ("backups", "offsite"):
        write_repository(tmp_path / name, PASSWORD)
    machine.environment["RESTIC_PASSWORD"] = PASSWORD
    machine.environment["TMPDIR"] = "/run"  # short enough for the socket of a scratch server
    return machine


def play(machine: Machine, script: str) -> None:
    done = machine.run("sh", "-ec", PASTE + script)
    assert done.returncode == 0, done.stdout + done.stderr
    check_output_of_process(done.stdout, machine.environment)


def read(machine: Machine, name: str) -> str:
    return (machine.folder / name).read_text()


def configure(machine: Machine, text: str) -> None:
    file = machine.folder / FILE
    file.parent.mkdir(parents=True)
    file.write_text(text.format(folder=machine.folder))
    file.chmod(0o600)


def log_jobs(answer: str) -> list[tuple[str, str, str]]:
    jobs = [job for job in json.loads(answer)["data"]["jobs"] if job["command"] == "logs"]
    return [(job["name"], job["cluster"], Path(job["repository"]).name) for job in jobs]


@pytest.mark.parametrize(
    ("copy", "repositories"),
    [
        ("", ["backups", "offsite"]),
        ('clusters = ["papers"]\n', ["backups"]),
        ('schedule = "never"\n', ["backups"]),
        ('pre_hook = "mount /usb"\n', ["backups"]),
    ],
)
def test_the_logs_follow_a_copy_whose_destination_is_always_there(
    copy: str, repositories: list[str], machine: Machine
) -> None:
    text = WITH_A_COPY.replace("[jobs.copy]\n", f"[jobs.copy]\n{copy}")
    configure(machine, text.replace('method = "logs"', 'method = "logs"\nfollow_copies = true'))

    done = machine.run("hasteward", "get", "jobs", "--output", "json")

    assert log_jobs(done.stdout) == [("logs", "wiki", name) for name in repositories]


@pytest.mark.parametrize(
    ("words", "cause"),
    [
        (["absent"], "has no single cluster 'absent'"),
        (["papers"], "has no logs that can be saved"),
        (["wiki", "--mail-to", "a@example.org"], "only changes an existing file"),
    ],
)
def test_a_mistake_leaves_the_file_as_it_is(words: list[str], cause: str, machine: Machine) -> None:
    configure(machine, WITH_A_COPY)
    text = read(machine, FILE)

    assert cause in machine.hasteward("config", "init", "--save-logs", *words, status=3)
    assert read(machine, FILE) == text


NEW_FILE = f"""
sed -i '/^local *replication/s/^/#/' pg/pg_hba.conf && pg 'SELECT pg_reload_conf()'
hasteward config init --backups-path "$PWD/backups" >first
cp {FILE} first.toml
hasteward config init --save-logs postgresql 2>refusal && exit 1
echo 'local replication nobody peer' >>pg/pg_hba.conf && pg 'SELECT pg_reload_conf()'
paste first save-logs >second
pg 'SHOW wal_keep_size' >kept
hasteward doctor >before
paste second 'ALTER SYSTEM'
hasteward doctor >after
"""


@pytest.mark.servers
def test_without_a_terminal_the_server_is_unchanged_and_each_obstacle_has_its_command(
    machine: Machine,
) -> None:
    (machine.etc / "postgresql").mkdir()
    (machine.etc / "postgresql/pg_hba.conf").touch()

    play(machine, POSTGRESQL + NEW_FILE)

    first = read(machine, "first")
    for said in ("cannot log in for replication", 'local replication "nobody" peer'):
        assert said in first
        assert said in read(machine, "refusal")
    assert "up to a day of writes" in first
    assert "Not backed up: the servers' configuration in /etc/postgresql" in first
    text = read(machine, "first.toml")
    assert (list(tomllib.loads(text)["clusters"]), "[jobs.logs]" in text) == (["postgresql"], False)
    assert "# [clusters.etc-postgresql]" in text
    jobs = tomllib.loads(read(machine, FILE))["jobs"]
    assert (jobs["logs"]["clusters"], jobs["verify"]) == (["postgresql"], {"replay_logs": True})
    assert read(machine, "kept") == "0\n"
    assert ["wal_keep_size" in read(machine, name) for name in ("before", "after")] == [True, False]


WITH_A_STANDBY = """
$bin/pg_basebackup -h /run -D standby -R -c fast --no-sync
$bin/pg_ctl -D standby -l log -o "-F -k /run -p 5433 -h ''" start >log
until [ "$(pg 'SELECT state FROM pg_stat_replication')" = streaming ]; do sleep 0.1; done
hasteward config init --backups-path "$PWD/backups"
pg 'SHOW wal_keep_size' >kept
"""


@pytest.mark.servers
def test_yes_raises_wal_keep_size_and_adds_the_configuration(machine: Machine) -> None:
    (machine.etc / "postgresql").mkdir()
    (machine.etc / "postgresql/pg_hba.conf").touch()

    said = machine.at_a_terminal(POSTGRESQL + WITH_A_STANDBY, {"or Enter for no: ": "yes"})

    assert read(machine, "kept") != "0\n"
    assert said.count("on the other members too") == 2, said
    assert "ALTER SYSTEM" not in said
    assert tomllib.loads(read(machine, FILE))["clusters"]["etc-postgresql"]["path"] == ["/etc/postgresql"]


EXISTING_FILE = """
my 'CREATE DATABASE wiki; CREATE TABLE wiki.pages (n int PRIMARY KEY)'
pg 'CREATE TABLE orders (n int)'
hasteward get jobs --output json >before.json
hasteward doctor >said || true
paste said 'save-logs wiki'
paste said 'save-logs shop'
hasteward get jobs --output json >after.json
write() { my "INSERT INTO wiki.pages VALUES ($1)"; pg "INSERT INTO orders VALUES ($1)"; }
hasteward run backup copy
write 1; hasteward run logs logs-shop
write 20; hasteward run logs logs-shop; hasteward run copy
write 300; hasteward run logs logs-shop
write 4000
hasteward doctor >again || true
for name in wiki shop; do
  base=$(hasteward get backups -c $name --backups-path offsite --output json | jq -r '.data.backups[0].id')
  hasteward restore -c $name --backups-path offsite --at latest --snapshot $base --database $name --as back -y
done
{ my 'SELECT sum(n) FROM back.pages'; $bin/psql -h /run back -Atc 'SELECT sum(n) FROM orders'; } >sums
"""


@pytest.mark.servers
@pytest.mark.timeout(400)
def test_the_commands_of_doctor_take_all_logs_off_site_beside_the_copy_job(machine: Machine) -> None:
    configure(machine, WITH_A_COPY)

    play(machine, POSTGRESQL + MARIADB + EXISTING_FILE)

    assert log_jobs(read(machine, "before.json")) == [("logs", "wiki", "backups")]
    assert log_jobs(read(machine, "after.json")) == [
        (job, cluster, repository)
        for job, cluster in (("logs", "wiki"), ("logs-shop", "shop"))
        for repository in ("backups", "offsite")
    ]
    assert "[jobs.logs]   # do not touch" in read(machine, FILE)
    assert "--save-logs" not in read(machine, "again")
    assert read(machine, "sums").split() == ["321", "321"]


WITH_PGBACKREST = f"""
printf '%s\\n' [global] repo1-path=$PWD/archive lock-path=$PWD/lock log-level-file=off start-fast=y \\
  compress-type=none [main] pg1-path=$PWD/pg pg1-socket-path=/run pg1-user=nobody >/etc/pgbackrest.conf
pg 'ALTER SYSTEM SET archive_mode = on'
pg "ALTER SYSTEM SET archive_command = 'SECRET=canary pgbackrest --stanza=main archive-push %p'"
$bin/pg_ctl -D pg -l log restart >log
pgbackrest --stanza=main stanza-create
pgbackrest --stanza=main backup 2>log
pg 'CREATE TABLE orders AS SELECT 1 AS n'
mkdir space && pg "CREATE TABLESPACE space LOCATION '$PWD/space'"
hasteward config init --backups-path "$PWD/backups" >first
pg 'DROP TABLESPACE space'
hasteward doctor >checks
hasteward run backup
$bin/pg_ctl -D pg -m immediate stop >log
rm {FILE}
hasteward config init --backups-path "$PWD/backups" --original-is-gone --yes >lost || true
"""


@pytest.mark.servers
@pytest.mark.skipif(not shutil.which("pgbackrest"), reason="needs pgBackRest")
def test_an_archive_of_pgbackrest_is_named_before_and_after_the_loss(machine: Machine) -> None:
    play(machine, POSTGRESQL + WITH_PGBACKREST)

    first, checks, lost = (read(machine, name) for name in ("first", "checks", "lost"))
    assert "Only pgBackRest stanza main has the writes since the nightly backup" in first
    assert "only pgBackRest stanza main has the writes since a backup" in checks
    assert "archived its log to pgBackRest stanza main, which may have newer data" in lost
    assert "canary" not in first + checks + lost
