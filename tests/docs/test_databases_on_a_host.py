"""Types the commands of the database pages on a machine of its own, with real servers at the pages' names."""

from __future__ import annotations

import json
import re
import shlex
import shutil
from pathlib import Path

import pytest
from database_pages import host_steps, read
from own_machine import NOBODY, Machine
from pages import Step, unprinted_lines
from ssh_server import SERVER, SSHD, needs_ssh

from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward_lab.conformance.printed_commands import check_output_of_process
from hasteward_lab.repository import write_repository

from tests.engines.standalone.support.mongo_kit import PROGRAMS, needs_mongo

pytestmark = pytest.mark.servers

#: The sandbox has one user id. These programs only check that the account exists.
RUNUSER = 'id "$2" >/dev/null && shift 3 && exec "$@"'
SUDO = 'id "$2" >/dev/null && shift 2 && exec "$@"'
#: Docker's program, which answers from a file, and whose containers are the sandbox itself.
DOCKER = """
case $1 in
  ps) echo 0a ;;
  container) cat ~/containers.json ;;
  info) echo '{"Name": "web1"}' ;;
  exec) shift 3; exec "$@" ;;
esac
"""
POSTGRESQL = """
bin=$(ls -d /usr/lib/postgresql/*/bin | tail -n 1)
mkdir /run/postgresql
openssl req -x509 -config /dev/null -newkey rsa:2048 -nodes -subj /CN=db.example.com -keyout tls -out ca.crt
$bin/initdb --no-sync --auth-local peer --auth-host scram-sha-256 --pwfile password pg
$bin/pg_ctl -D pg -l log -o "-F -l --ssl_cert_file=$PWD/ca.crt --ssl_key_file=$PWD/tls" start
psql -c "CREATE ROLE app LOGIN PASSWORD '$(cat password)'" -c 'CREATE DATABASE shop OWNER app'
psql shop -c 'SET ROLE app' -c 'CREATE TABLE orders AS SELECT generate_series(1, 100) AS n'
"""
STANDBY = """
$bin/pg_basebackup -D standby -R -c fast --no-sync
$bin/pg_ctl -D standby -l standby.log -o '-F -p 5433' start
"""
MARIADB = """
mkdir /run/mysqld
mariadb-install-db --datadir=$PWD/data --auth-root-authentication-method=normal --skip-test-db
mariadbd --datadir=$PWD/data --skip-networking --innodb-log-file-size=8M 2>log &
until mariadb-admin -uroot ping; do kill -0 $!; sleep 0.2; done
mariadb -uroot -e "CREATE DATABASE staging; CREATE DATABASE wiki; USE wiki;
  CREATE TABLE pages AS SELECT seq FROM seq_1_to_100; CREATE TABLE log_1 AS SELECT 1 AS n;
  ALTER USER root@localhost IDENTIFIED BY '$(cat password)'"
"""
MONGODB = """
mkdir data
openssl rand -hex 16 >key
mongod --dbpath data --replSet rs0 --keyFile key --nounixsocket --wiredTigerCacheSizeGB 0.25 >log &
python - <<'END'
import pathlib, time, pymongo
password = pathlib.Path("password").read_text()
first = pymongo.MongoClient(directConnection=True, serverSelectionTimeoutMS=120_000).admin
first.command("replSetInitiate", {"_id": "rs0", "members": [{"_id": 0, "host": "db1:27017"}]})
while not first.command("hello")["isWritablePrimary"]:
    time.sleep(0.1)
first.command("createUser", "hasteward", pwd=password, roles=["backup", "restore"])
pymongo.MongoClient(username="hasteward", password=password).events.clicks.insert_one({"n": 1})
END
"""
FILES = """
mkdir -p /var/lib/wiki/pages /etc/wiki
echo welcome >/var/lib/wiki/pages/home.md
echo 'title = "Wiki"' >/etc/wiki/settings
"""
VICTORIAMETRICS = """
mkdir -p /mnt/backups/victoria
victoria-metrics -storageDataPath=/var/lib/victoria-metrics -httpListenAddr=127.0.0.1:8428 2>log &
until curl -fs -d 'birds 1' 127.0.0.1:8428/api/v1/import/prometheus; do kill -0 $!; sleep 0.2; done
"""
SSH = f"""
mkdir ~/.ssh
for key in host key; do ssh-keygen -q -t ed25519 -N '' -f $key; done
echo "[db1]:2222 $(cat host.pub)" >~/.ssh/known_hosts
printf 'Port 2222\\nIdentityFile %s/key\\n' "$PWD" >~/.ssh/config
{SSHD} -f sshd_config -o "SetEnv PATH=$PATH"
"""


@pytest.fixture
def machine(tmp_path: Path) -> Machine:
    """A machine with a repository, the pages' accounts and host names, and the file `password`."""
    machine = Machine(tmp_path, NOBODY)
    for folder in ("bin", "mnt", "var/lib", "var/tmp", "home/.config/hasteward"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "var/run").symlink_to("/run")
    accounts = ("postgres", "backup", "_victoria-metrics")
    lines = [f"{name}:x:{NOBODY}:{NOBODY}::{machine.home}:/bin/sh\n" for name in accounts]
    (machine.etc / "passwd").write_text("".join(lines))
    (machine.etc / "hosts").write_text("127.0.0.1 localhost Web1.lan db1 db2 db.example.com\n")
    for name, script in {"runuser": RUNUSER, "sudo": SUDO, "docker": DOCKER}.items():
        (tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "bin" / name).chmod(0o755)
    (tmp_path / "password").touch(0o600)
    (tmp_path / "password").write_text("of the login")
    machine.environment |= {
        "PATH": f"{tmp_path}/bin:{machine.environment['PATH']}",
        "TMPDIR": "/var/tmp",
        "HASTEWARD_BACKUPS_PATH": str(write_repository(tmp_path / "repository", "x")),
        "RESTIC_PASSWORD": "x",
    }
    return machine


def configure(machine: Machine, text: str) -> None:
    (machine.home / ".config/hasteward/config.toml").write_text(text)


def type_in(machine: Machine, preparation: str, steps: list[Step]) -> None:
    """Run the steps at a terminal, and confirm each plan. Each must succeed and print what its page shows."""
    marker = "-- the next step"
    commands = "".join(f"echo '{marker}'\n{step.command}\n" for step in steps)

    output = machine.at_a_terminal(f"umask 077\n{preparation}\n{commands}", {"continue: ": "yes"})

    assert steps
    assert list(unprinted_lines(steps, output.split(marker)[1:])) == [], output
    check_output_of_process(output, machine.environment)


def test_postgresql(machine: Machine) -> None:
    type_in(machine, POSTGRESQL + STANDBY, host_steps("docs/databases/postgresql.md"))


def test_mariadb(machine: Machine) -> None:
    type_in(machine, MARIADB, host_steps("docs/databases/mariadb.md"))


@needs_mongo
def test_mongodb(machine: Machine) -> None:
    machine.environment["PATH"] += f":{PROGRAMS}"

    type_in(machine, MONGODB, host_steps("docs/databases/mongodb.md"))


def test_files(machine: Machine) -> None:
    type_in(machine, FILES, host_steps("docs/databases/files.md"))

    assert (machine.folder / "var/tmp/wiki/pages/home.md").read_text() == "welcome\n"
    assert "home.md" in machine.run("tar", "-tf", "wiki.tar").stdout


@pytest.mark.skipif(not shutil.which("vmbackup"), reason="needs VictoriaMetrics, which tools/setup fetches")
def test_victoriametrics(machine: Machine) -> None:
    page = "docs/databases/victoriametrics.md"
    configure(machine, read(page).partition("```toml\n")[2].partition("```")[0])

    type_in(machine, VICTORIAMETRICS, host_steps(page))

    assert (machine.folder / "var/tmp/metrics-test/data").is_dir()


def container(project: str, image: str, labels: dict[str, str]) -> dict[str, object]:
    """Return what Docker tells of the service `db` of a Compose project."""
    compose = {"com.docker.compose.project": project, "com.docker.compose.service": "db"}
    config = {"Image": image, "Labels": compose | labels, "Env": []}
    return {"Name": f"/{project}-db-1", "State": {"Status": "running"}, "Config": config, "Mounts": []}


def test_connections(machine: Machine) -> None:
    shop = container("shop", "postgres:17", {f"{LABEL_PREFIX}policy": "default"})
    (machine.home / "containers.json").write_text(json.dumps([shop, container("blog", "mariadb", {})]))
    configure(machine, 'containers = "docker"\n')

    type_in(machine, POSTGRESQL, host_steps("docs/databases/connections.md"))


@needs_ssh
@pytest.mark.long
def test_each_command_prefix_of_the_table_reaches_the_server(machine: Machine) -> None:
    page = "docs/databases/connections.md"
    (machine.folder / "sshd_config").write_text(SERVER.format(folder=machine.folder, port=2222))
    backup = host_steps(page)[0]
    without_prefix = backup.command.partition(" --via ")[0]
    prefixes = re.findall(r"\| `--via '(.*)'` \|", read(page))
    steps = [Step(f"{without_prefix} --via {shlex.quote(prefix)}", shown=backup.shown) for prefix in prefixes]

    type_in(machine, POSTGRESQL + SSH, steps)
