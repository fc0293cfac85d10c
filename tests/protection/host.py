"""A host with real processes, restic and mail, and a clock that is moved from day to day."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from contextlib import ExitStack
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from earlier import EarlierClock
from receivers import Mailbox

from hasteward_lab.repository import write_repository

from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site
from tests.engines.sql.postgresql.support import postgres_kit

PASSWORD = "canary-of-the-repository"
_RENTED = r"""
CREATE USER customer CREATEDB CREATEROLE PASSWORD 'rented';
CREATE DATABASE rdsadmin; REVOKE CONNECT ON DATABASE rdsadmin FROM PUBLIC;
CREATE DATABASE neighbour;
\connect neighbour
CREATE TABLE secret ();
"""


class Host:
    """It has the repositories `near` and `far`, and backs up the directory `site`. `tables` are its file."""

    def __init__(self, folder: Path, mailbox: Mailbox) -> None:
        self.folder, self.mailbox, self.cleanup = folder, mailbox, ExitStack()
        self.clock, self.launcher = EarlierClock(), list[str]()
        self.environment = {
            "PATH": f"{folder}/bin:{postgres_kit.debian()}:{Path(sys.executable).parent}:/usr/bin:/bin",
            "HOME": str(folder),
            "HASTEWARD_CONFIG": f"{folder}/config.toml",
            "LC_ALL": "C.UTF-8",
            "TZ": "UTC",
        }
        self.shell(f"mkdir bin site; ln -s {shutil.which('restic')} bin; echo welcome >site/page")
        self.shell(f"umask 77; touch config.toml; echo {PASSWORD} >password; echo rented >login")
        (folder / "site/photo").write_bytes(os.urandom(200_000))
        #: when jobs are due: half a day from now, so that no test runs into that time
        self.hour = (datetime.now(UTC).hour + 12) % 24
        self.tables: dict[str, dict[str, Any]] = {}
        self.configure(
            "",
            engine="standalone",
            namespace="office",
            backups_path="near",
            restic_password_file=f"{folder}/password",
            notify=[mailbox.url],
            default_schedule=f"0 {self.hour} * * *",
        )
        for name in ("near", "far"):
            write_repository(folder / name, PASSWORD)
            self.configure(f"repositories.{name}", backups_path=f"{folder}/{name}")
        self.configure("clusters.site", via="", db_type="files", path=[f"{folder}/site"])
        self.configure("jobs.backup")

    def configure(self, table: str, **settings: Any) -> None:
        self.tables.setdefault(table, {}).update(settings)
        lines = []
        for name, values in self.tables.items():
            lines += [f"[{name}]\n"] if name else []
            lines += [f"{key} = {json.dumps(value)}\n" for key, value in values.items()]
        (self.folder / "config.toml").write_text("".join(lines))

    def rent_server(self, cluster: str) -> None:
        """We are not its superuser, and may read neither the provider's database nor a neighbour's."""
        programs = postgres_kit.debian()
        assert programs
        self.server = postgres_kit.Postgres(programs, hba=postgres_kit.BY_SOCKET_ALONE)
        self.cleanup.callback(self.server.stop)
        self.server.psql(_RENTED)
        self.tables.pop(f"clusters.{cluster}", None)
        self.configure(
            f"clusters.{cluster}",
            db_type="postgres",
            db_host="127.0.0.1",
            db_port=self.server.port,
            db_user="customer",
            secret_file=f"{self.folder}/login",
        )
        self.create_database("shop", rows=5000)
        self.create_database("blog", rows=100)

    def logging_server(self, cluster: str) -> LoggedSite:
        """A MariaDB with a binary log."""
        site = self.cleanup.enter_context(logged_site())
        self.tables.pop(f"clusters.{cluster}", None)
        self.configure(
            f"clusters.{cluster}",
            db_type="mariadb",
            via=" ".join(site.server.prefix),
            secret_file=f"{site.tool.folder}/word",
        )
        return site

    def sql(self, text: str, database: str = "postgres") -> str:
        return self.server.psql(f"SET ROLE customer; {text}", database)

    def create_database(self, name: str, rows: int) -> None:
        self.sql(f"CREATE DATABASE {name}")
        self.sql(f"CREATE TABLE t AS SELECT md5(generate_series(1, {rows})::text)", name)

    def shell(self, script: str, *, check: bool = True) -> None:
        argv = [*self.launcher, "sh", "-ec" if check else "-c", script]
        subprocess.run(argv, cwd=self.folder, env=self.environment, check=check)

    def add_program(self, name: str, script: str) -> None:
        (self.folder / "bin" / name).write_text(f"#!/bin/sh\n{script}\n")
        (self.folder / "bin" / name).chmod(0o755)

    def argv(self, *words: str) -> list[str]:
        return [*self.launcher, *self.clock.program(), *words]

    def printed(self, *words: str, **variables: str) -> str:
        environment = self.environment | variables
        return subprocess.run(
            self.argv(*words), env=environment, stdout=subprocess.PIPE, text=True, check=False
        ).stdout

    def __call__(self, *words: str) -> Any:
        """The answer of a command."""
        answer = json.loads(self.printed(*words, "--output=json"))
        print(f"{self.clock.now():%F %R}", *words, answer["exitCode"], *answer["errors"])
        return answer

    def succeeds(self, *words: str) -> Any:
        answer = self(*words)
        assert answer["exitCode"] == 0, answer["errors"] or answer["data"].get("reasons")
        return answer["data"]

    def nights(self, count: int = 1) -> None:
        """The timer starts the jobs on so many days, of which today is the last."""
        for days in reversed(range(count)):
            self.clock.behind = timedelta(days=days)
            self("run", "--due")

    @property
    def subjects(self) -> list[str]:
        return [subject.partition(" - hasteward")[0] for subject, _ in self.mailbox.received]
