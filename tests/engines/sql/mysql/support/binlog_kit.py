"""A MariaDB or MySQL with a binary log, and the command line on it."""

from __future__ import annotations

import contextlib
import json
import secrets
import shlex
import shutil
import subprocess
import tempfile
import time
import zlib
from base64 import urlsafe_b64decode
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from datetime import UTC, datetime
from pathlib import Path
from typing import Any
from urllib.parse import parse_qsl

from hasteward_lab.conformance import Hasteward, cheap_repository

from tests.engines.sql.mysql.support.mysql_kit import MySQL
from tests.engines.standalone.support.standalone_kit import PASSWORD, MariaDB

_REPOSITORY_PASSWORD = "of the repository"
LOGGING = ("--log-bin=log", "--server-id=7")
CONTENT = """CREATE DATABASE a; CREATE DATABASE b;
CREATE TABLE a.t (n INT PRIMARY KEY, x TEXT) SELECT 1 n, 'canary' x; CREATE TABLE b.t LIKE a.t"""


def stamp(seconds: float) -> str:
    return datetime.fromtimestamp(seconds, UTC).isoformat()


def moment() -> str:
    """Waits for the next whole second, which is after all that was done so far."""
    second = int(time.time()) + 1
    time.sleep(second + 0.02 - time.time())
    return stamp(second)


@dataclass
class LoggedSite:
    server: MariaDB | MySQL
    tool: Hasteward
    name: str = field(default_factory=lambda: f"wiki-{secrets.token_hex(3)}")
    #: a program under which the commands beside the server run
    watcher: tuple[str, ...] = ()

    @property
    def flags(self) -> tuple[str, ...]:
        via = " ".join((*self.watcher, *self.server.prefix))
        where = ("-e", "standalone", "-n", "here", "-c", self.name, "--via", via)
        db_type = "mysql" if isinstance(self.server, MySQL) else "mariadb"
        return (*where, "--db-type", db_type, "--secret-file", str(self.tool.folder / "word"))

    @property
    def gtid(self) -> str:
        if isinstance(self.server, MySQL):  # the id of the next transaction, if that has no GTID
            return ":".join(self.sql("SHOW BINARY LOGS").splitlines()[-1].split()[:2])
        return self.sql("SELECT @@gtid_binlog_pos")

    @property
    def scratch_folders(self) -> list[Path]:
        return list((self.tool.folder / "tmp").glob("hasteward-scratch*"))

    def sql(self, text: str) -> str:
        return self.server.sql(text).strip()

    def numbers(self, table: str = "a.t") -> str:
        return self.sql(f"SELECT GROUP_CONCAT(n ORDER BY n) FROM {table}")  # noqa: S608 - a name of the test

    def connections(self) -> int:
        return int(self.sql("SHOW GLOBAL STATUS LIKE 'Connections'").split()[1])

    def said(self, *argv: str, status: int = 0) -> str:
        text = " ".join(self.tool.said(*argv, *self.flags, status=status).split())
        assert "canary" not in text
        return text

    def json(self, *argv: str) -> dict[str, Any]:
        return self.tool.json(*argv, *self.flags)

    def refusal(self, *argv: str, status: int = 21) -> str:
        """Of a restore, by default to the present. It must write nothing, and leave nothing."""
        before = self.gtid
        text = self.said("restore", *(argv or ("--at", moment())), "--yes", status=status)
        assert (self.gtid, self.scratch_folders) == (before, [])
        return text

    def restart(self, *options: str, crash: bool = False) -> None:
        assert self.server.process is not None
        if not crash:
            self.sql("SHUTDOWN")
            self.server.process.wait()
        self.server.stop()
        self.server.socket.unlink(missing_ok=True)
        _start(self.server, options)

    def backups(self) -> list[dict[str, Any]]:
        return self.tool.json("get", "backups", "-c", self.name)["backups"]

    def save_logs(self, *argv: str, status: int = 0) -> str:
        return self.said("backup", "--method", "logs", *argv, status=status)

    def restic(self, *argv: str) -> bytes:
        environment = self.tool.environment | {"RESTIC_PASSWORD": _REPOSITORY_PASSWORD}
        environment.pop("RESTIC_PASSWORD_FILE", None)
        argv = ("restic", "--repo", str(self.tool.repository), *argv)
        return subprocess.run(argv, env=environment, capture_output=True, check=True, timeout=100).stdout

    def watch_restic(self) -> Path:
        """Return a file that gets a line with the arguments of each restic that the commands start."""
        starts = self.tool.folder / "restic-starts"
        shim = self.tool.folder / "shim" / "restic"
        shim.parent.mkdir()
        shim.write_text(f'#!/bin/sh\necho "$*" >>{starts}\nexec {shutil.which("restic")} "$@"\n')
        shim.chmod(0o755)
        self.tool.environment["PATH"] = f"{shim.parent}:{self.tool.environment['PATH']}"
        return starts

    def watch_forks(self) -> Path:
        """Return a file that gets a line for each process that the commands start beside the server."""
        log = self.tool.folder / "forks"
        forks = ("--seccomp-bpf", "--trace=/fork|clone", "--signal=none", "--status=successful")
        self.watcher = ("strace", "-fqqA", *forks, "-o", str(log))
        return log

    def pieces(self) -> list[dict[str, Any]]:
        """The snapshots of the saved logs as restic lists them, oldest first."""
        listed = json.loads(self.restic("snapshots", "--json", "--no-lock", "--tag", "type=logs"))
        return sorted(listed, key=lambda piece: datetime.fromisoformat(piece["summary"]["backup_start"]))

    def saved_files(self) -> list[tuple[str, bytes]]:
        """Return the name and the bytes of each saved range, oldest first, cut as the manual describes."""
        files = []
        for piece in self.pieces():
            content = self.restic("dump", piece["id"], piece["paths"][0])
            (tag,) = (tag.removeprefix("logs=") for tag in piece["tags"] if tag.startswith("logs="))
            values = dict(parse_qsl(tag))
            if packed := values.get("earlier"):
                for file, _start, _end, size, *_ in json.loads(zlib.decompress(urlsafe_b64decode(packed))):
                    files.append((file, content[:size]))
                    content = content[size:]
            files.append((values["file"], content))
        return files

    def purge(self) -> None:
        """Remove all log files but the current one. MariaDB keeps a file until its commits are flushed."""
        deadline = time.monotonic() + 60
        while len(files := self.sql("SHOW BINARY LOGS").splitlines()) > 1:
            assert time.monotonic() < deadline, files
            self.sql(f"FLUSH LOCAL ENGINE LOGS; PURGE BINARY LOGS TO '{files[-1].split()[0]}'")

    @staticmethod
    def ask(connect: str, query: str) -> str:
        """Run a query on a kept server, with the command that a recovery has printed."""
        argv = [*shlex.split(connect), "-NB", "-e", query]
        return subprocess.run(argv, capture_output=True, text=True, check=True, timeout=60).stdout.strip()

    def replace_server(self, *options: str) -> None:
        """Destroy the server with its data and its logs, and start an empty one in its place."""
        self.server.stop()
        self.server.socket.unlink(missing_ok=True)
        shutil.rmtree(self.server.folder / "data")
        _start(self.server, options)
        _set_password(self.server)

    @contextlib.contextmanager
    def migrated_to(self, kind: Callable[[Path], MariaDB | MySQL]) -> Iterator[LoggedSite]:
        """Yield the site with an empty server of another kind, under the same name."""
        folder = self.tool.folder / f"db-{secrets.token_hex(2)}"
        folder.mkdir()
        server = kind(folder)
        try:
            _start(server, ())
            _set_password(server)
            yield LoggedSite(server, self.tool, self.name)
        finally:
            server.stop()


def _set_password(server: MariaDB | MySQL) -> None:
    word = PASSWORD.replace("\\", "\\\\").replace("'", "''")
    server.sql(f"ALTER USER root@localhost IDENTIFIED BY '{word}'", password="")


def _start(server: MariaDB | MySQL, options: tuple[str, ...]) -> None:
    if isinstance(server, MySQL):
        server.start(*options)
    else:
        server.options = options
        server.start()


@contextlib.contextmanager
def logged_site(*options: str, zone: str = "UTC", mysql: bool = False) -> Iterator[LoggedSite]:
    with contextlib.ExitStack() as stack:
        folder = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hsb-", dir="/tmp")))
        tool = stack.enter_context(Hasteward.at(folder, password=_REPOSITORY_PASSWORD))
        cheap_repository(tool.repository, _REPOSITORY_PASSWORD)
        # for the user of the scratch server
        folder.chmod(0o755)
        (folder / "tmp").chmod(0o1777)
        (folder / "word").touch(0o600)
        (folder / "word").write_text(PASSWORD)
        (folder / "db").mkdir()
        server = MySQL(folder / "db") if mysql else MariaDB(folder / "db", box=("env", f"TZ={zone}"))
        stack.callback(server.stop)
        _start(server, (*LOGGING, *options))
        _set_password(server)
        server.sql(CONTENT)
        yield LoggedSite(server, tool)
