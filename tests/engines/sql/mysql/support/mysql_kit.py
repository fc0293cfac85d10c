"""A real MySQL for the tests (`tools/setup` puts 8.4 into `.tools/mysql`, and 5.7 beside it).

HASTEWARD_MYSQL names the folder with the programs of another one.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
from local_servers import user_databases

from tests.engines.standalone.support import standalone_kit

TOOLS = Path(__file__).parents[5] / ".tools" / "mysql"
PROGRAMS = Path(os.environ.get("HASTEWARD_MYSQL") or TOOLS / "bin")
needs_mysql = pytest.mark.skipif(not (PROGRAMS / "mysqld").exists(), reason="no MySQL: run tools/setup")
PROGRAMS_5_7 = TOOLS.with_name("mysql-5.7") / "bin"
needs_mysql_5_7 = pytest.mark.skipif(
    not (PROGRAMS_5_7 / "mysqld").exists(), reason="no MySQL 5.7: run tools/setup"
)


@contextlib.contextmanager
def dumping_with(*options: str) -> Iterator[None]:
    """Let MariaDB's dump program write as it did up to 0.2.2 if an option file had these `options`."""
    added = " ".join(f"--{option}" for option in options)
    script = f'#!/bin/sh\nfirst=$1; shift\nexec {shutil.which("mariadb-dump")} "$first" {added} "$@"\n'
    with tempfile.TemporaryDirectory() as folder, pytest.MonkeyPatch.context() as patch:
        Path(folder, "mariadb-dump").write_text(script)
        Path(folder, "mariadb-dump").chmod(0o755)
        patch.setenv("PATH", folder, prepend=":")
        yield


class MySQL:
    """A real server; its clients come before MariaDB's, which may be on its path too."""

    def __init__(self, folder: Path, programs: Path = PROGRAMS) -> None:
        self.folder = folder
        self.programs = programs
        self.path = folder / "bin"
        self.path.mkdir()
        for program in programs.glob("my*"):
            (self.path / program.name).symlink_to(program)
        self.socket = folder / "s"
        (folder / ".my.cnf").write_text(f"[client]\nsocket={self.socket}\n")
        self.process: subprocess.Popen[bytes] | None = None

    @property
    def prefix(self) -> tuple[str, ...]:
        return ("env", f"HOME={self.folder}", f"PATH={self.path}:/usr/bin:/bin")

    def start(self, *options: str) -> None:
        """Start the server with these options of mysqld. The first start creates its data directory."""
        words = [str(self.programs / "mysqld"), "--no-defaults", f"--datadir={self.folder / 'data'}"]
        words += [f"--tmpdir={self.folder}", "--innodb-flush-method=nosync", "--innodb-doublewrite=OFF"]
        if self.programs == PROGRAMS_5_7:  # this build does not find its error messages
            words += [f"--lc-messages-dir={self.programs.parent / 'share' / 'mysql'}"]
        else:  # Oracle's defaults since 8.0
            words += ["--character-set-server=utf8mb4", "--collation-server=utf8mb4_0900_ai_ci"]
        words += [f"--user={'root' if os.getuid() == 0 else os.environ['USER']}", "--secure-file-priv=NULL"]
        with (self.folder / "log").open("wb") as log:
            if not (self.folder / "data").exists():
                initialize = [*words, "--initialize-insecure"]
                subprocess.run(initialize, stdout=log, stderr=log, check=True, timeout=200)
            self.socket.unlink(missing_ok=True)
            more = [
                "--skip-networking",
                "--loose-mysqlx=OFF",
                f"--socket={self.socket}",
                "--innodb-flush-log-at-trx-commit=0",
                "--sync-binlog=0",
            ]
            more += [f"--pid-file={self.folder / 'pid'}"]
            self.process = subprocess.Popen([*words, *more, *options], stdout=log, stderr=log)
        deadline = time.monotonic() + 120
        while not self.socket.exists() and time.monotonic() < deadline:
            assert self.process.poll() is None, (self.folder / "log").read_text()
            time.sleep(0.1)

    def run(
        self, program: str, *options: str, text: str = "", password: str = standalone_kit.PASSWORD
    ) -> str:
        done = subprocess.run(
            [str(self.programs / program), "--no-defaults", "-uroot", f"--socket={self.socket}", *options],
            input=text.encode("utf-8", "surrogateescape"),
            capture_output=True,
            env=dict(os.environ) | {"MYSQL_PWD": password},
            check=False,
            timeout=100,
        )
        assert done.returncode == 0, done.stderr
        return done.stdout.decode("utf-8", "backslashreplace")

    def session(self, text: str) -> subprocess.Popen[bytes]:
        """An idle client session that has run these statements."""
        return standalone_kit.idle_after(text, str(self.programs / "mysql"), self.socket)

    def stop(self) -> None:
        """Kill the server."""
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    def sql(self, text: str, *, password: str = standalone_kit.PASSWORD) -> str:
        return self.run("mysql", "--default-character-set=utf8mb4", "-NB", text=text, password=password)

    def content(self, *schemas: str) -> str:
        options = ["--skip-dump-date", "--routines", "--events", "--triggers", "--set-gtid-purged=OFF"]
        return self.run("mysqldump", *options, "--databases", *schemas)

    def schemas(self) -> list[str]:
        """The schemas, without the system ones."""
        return user_databases(self.sql("SHOW DATABASES"))


@contextlib.contextmanager
def running(programs: Path, *options: str) -> Iterator[MySQL]:
    """Run a new server whose root has the tests' password."""
    with tempfile.TemporaryDirectory(prefix="hs5-", dir="/tmp") as folder:
        server = MySQL(Path(folder), programs)
        try:
            server.start(*options)
            password = standalone_kit.PASSWORD.replace("\\", "\\\\").replace("'", "''")
            server.sql(f"ALTER USER root@localhost IDENTIFIED BY '{password}'", password="")
            yield server
        finally:
            server.stop()
