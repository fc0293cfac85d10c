"""A failover after which the old primary returns. Each member has a machine with the same nightly jobs."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from real_restic import PASSWORD

from hasteward_lab.repository import write_repository

from .runs import PROGRAM
from tests.engines.sql.mysql.support import mysql_kit
from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(900)]

CONFIG = """backups_path = {repository}
[clusters.db]
engine = "standalone"
namespace = "here"
db_type = "{kind}"
via = {via}
[jobs.backup]
schedule = "0 3 * * *"
[jobs.prune]
keep_last = 1
keep_daily = 0
keep_weekly = 0
keep_monthly = 0
"""


@dataclass
class Member:
    """A server, and the machine from which it is backed up. `sql` runs in the database ``shop``."""

    kind: str
    prefix: tuple[str, ...]
    sql: Callable[[str], str]
    home: Path

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        self.home.mkdir(exist_ok=True)
        config = self.home / "config.toml"
        repository = json.dumps(str(self.home.with_name("repository")))
        config.write_text(
            CONFIG.format(repository=repository, kind=self.kind, via=json.dumps(shlex.join(self.prefix)))
        )
        environment = {"PATH": os.environ["PATH"], "HOME": str(self.home), "RESTIC_PASSWORD": PASSWORD}
        environment |= {"HASTEWARD_CONFIG": str(config), "LC_ALL": "C.UTF-8"}
        return subprocess.run([PROGRAM, *words], env=environment, capture_output=True, text=True, check=False)

    def backups(self) -> list[dict[str, Any]]:
        return json.loads(self.run("get", "backups", "--output", "json").stdout)["data"]["backups"]

    def orders(self) -> list[str]:
        return self.sql("SELECT item FROM orders ORDER BY item").split()


#: yields the primary, and then the member that is promoted while the primary is down
Failover = Callable[[Path, ExitStack], Iterator[Member]]


def postgres(folder: Path, stack: ExitStack) -> Iterator[Member]:
    def start(name: str, seed: Path | None = None) -> tuple[postgres_kit.Postgres, Member]:
        programs = postgres_kit.debian()
        assert programs
        server = postgres_kit.Postgres(programs, "local all all trust\nlocal replication all trust\n", seed)
        stack.callback(server.stop)
        return server, Member("postgres", server.prefix, lambda sql: server.psql(sql, "shop"), folder / name)

    primary, member = start("a")
    primary.psql("CREATE DATABASE shop")
    yield member
    seed = primary.folder / "seed"
    primary.program("pg_basebackup", "-U", "postgres", "-D", str(seed), "-R", "-c", "fast", "--no-sync")
    standby, member = start("b", seed)
    primary.program("pg_ctl", "-D", primary.data, "-m", "fast", "-w", "stop")
    standby.psql("SELECT pg_promote()")
    primary.start()
    yield member


def mariadb(folder: Path, stack: ExitStack) -> Iterator[Member]:
    """The second member is a physical copy, so both have the same identity."""

    def start(name: str, server_id: int) -> tuple[standalone_kit.MariaDB, Member]:
        (folder / name).mkdir(exist_ok=True)
        server = standalone_kit.MariaDB(folder / name, options=("--log-bin=log", f"--server-id={server_id}"))
        stack.callback(server.stop)
        server.start()
        return server, Member(
            "mariadb",
            server.prefix,
            lambda sql: server.sql(sql, "shop", password=""),
            folder / f"{name}-home",
        )

    primary, member = start("a", 1)
    primary.sql("CREATE DATABASE shop", password="")
    yield member
    assert primary.process
    primary.process.terminate()
    primary.process.wait()
    shutil.copytree(folder / "a/data", folder / "b/data")
    primary.start()
    yield start("b", 2)[1]


def mysql(folder: Path, stack: ExitStack) -> Iterator[Member]:
    """The second member gets a UUID of its own, so only the GTIDs link the two."""
    options = ("--gtid-mode=ON", "--enforce-gtid-consistency=ON")

    def start(name: str) -> tuple[mysql_kit.MySQL, Member]:
        (folder / name).mkdir(exist_ok=True)
        server = mysql_kit.MySQL(folder / name)
        stack.callback(server.stop)
        server.start(*options)
        return server, Member(
            "mysql",
            server.prefix,
            lambda sql: server.sql(f"USE shop; {sql}", password=""),
            folder / f"{name}-home",
        )

    primary, member = start("a")
    primary.sql("CREATE DATABASE shop", password="")
    yield member
    assert primary.process
    primary.process.terminate()
    primary.process.wait()
    shutil.copytree(folder / "a/data", folder / "b/data", ignore=shutil.ignore_patterns("auto.cnf"))
    primary.start(*options)
    yield start("b")[1]


@pytest.mark.parametrize(
    "failover", [postgres, mariadb, pytest.param(mysql, marks=[pytest.mark.long, mysql_kit.needs_mysql])]
)
def test_an_old_primary_that_returns_is_reported_and_displaces_nothing(
    failover: Failover, folder: Path
) -> None:
    write_repository(folder / "repository", PASSWORD)
    with ExitStack() as stack:
        members = failover(folder, stack)
        old = next(members)
        old.sql("CREATE TABLE orders (item varchar(9) PRIMARY KEY); INSERT INTO orders VALUES ('before')")
        assert old.run("run").returncode == 0
        new = next(members)
        new.sql("INSERT INTO orders VALUES ('since')")
        assert new.run("run").returncode == 0, "the failover alone is no reason for an alert"
        real = new.backups()[0]

        assert old.run("run").returncode == 5
        assert old.run("run", "prune").returncode == 0

        status = new.run("get", "status")
        assert (status.returncode, "backups of two branches" in status.stdout) == (20, True)
        new.sql("DELETE FROM orders")
        assert new.run("restore", "-c", "db", "--yes").returncode == 0
        assert new.orders() == ["before", "since"]

        after_offer = status.stdout.partition(f"to keep {real['branch']} (")[2]
        accept = shlex.split(after_offer.splitlines()[1])[2:]
        assert new.run(*accept, "--yes").returncode == 0
        assert new.run("get", "status").returncode == 0
        assert old.run("run", "prune").returncode == 0
        assert real["id"] in [backup["id"] for backup in new.backups()]
