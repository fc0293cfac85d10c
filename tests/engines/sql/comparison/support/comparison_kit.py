"""`hasteward diff --rows` on a real server, with one interface for PostgreSQL, MariaDB and MySQL."""

from __future__ import annotations

import os
import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from toy_cli import Done

from hasteward.app.front import World
from hasteward.cli.main import main
from hasteward.testing import FakeRepository

from tests.engines.standalone.support.standalone_kit import PASSWORD

DATABASE = "store"
#: for tests that need a second database; it is in no backup
SPARE_DATABASE = "spare"

POSTGRESQL = pytest.param("postgres")
MARIADB = pytest.param("mariadb")
MYSQL = pytest.param("mysql", marks=pytest.mark.long)
only_postgresql = pytest.mark.parametrize("server", [POSTGRESQL], indirect=True)
only_mariadb_and_mysql = pytest.mark.parametrize("server", [MARIADB, MYSQL], indirect=True)


@dataclass(frozen=True)
class Server:
    """A running server. `kind` is its ``--db-type``, and `prefix` points clients at it."""

    kind: str
    prefix: tuple[str, ...]
    folder: Path

    @property
    def is_postgresql(self) -> bool:
        return self.kind == "postgres"

    def client(self, text: bytes, *arguments: str) -> subprocess.CompletedProcess[bytes]:
        """Run the server's own client, with only the login besides these arguments."""
        program = ("psql", "-Upostgres") if self.is_postgresql else (self.kind, "-uroot")
        return subprocess.run(
            [*self.prefix, *program, *arguments],
            input=text,
            capture_output=True,
            env=os.environ | {"PGPASSWORD": PASSWORD, "MYSQL_PWD": PASSWORD},
            check=False,
            timeout=200,
        )

    def sql(self, text: str, database: str = "") -> list[str]:
        """Run statements, and return a line for each row, such as ``1|ann|NULL``."""
        if self.is_postgresql:
            arguments = ["-XAtq", "-Pnull=NULL", "-vON_ERROR_STOP=1", database or "postgres"]
        else:
            arguments = ["-NB", "--default-character-set=utf8mb4", database or "mysql"]
        done = self.client(text.encode(), *arguments)
        assert done.returncode == 0, done.stderr.decode(errors="replace")
        return done.stdout.decode().replace("\t", "|").splitlines()

    def create(self, database: str) -> None:
        options = "" if self.is_postgresql else "CHARACTER SET utf8mb4"
        self.sql(f"CREATE DATABASE {database} {options}")

    def drop_databases(self) -> None:
        options = "WITH (FORCE)" if self.is_postgresql else ""
        self.sql(f"DROP DATABASE {DATABASE} {options}; DROP DATABASE IF EXISTS {SPARE_DATABASE} {options}")

    @contextmanager
    def setting(self, name: str, value: str) -> Iterator[None]:
        """Change a setting for the sessions that start in the block."""
        command = "ALTER ROLE ALL SET" if self.is_postgresql else "SET GLOBAL"
        self.sql(f"{command} {name} = '{value}'")
        try:
            yield
        finally:
            self.sql(f"{command} {name} = DEFAULT")


class Report:
    """The JSON of a comparison. Its tables are named without ``public.``."""

    def __init__(self, data: dict[str, Any]) -> None:
        (database,) = data["databases"]
        self.doubted_keys: list[str] = database["doubtedKeys"]
        self.tables = {table["name"].removeprefix("public."): table for table in database["tables"]}

    def counts(self, table: str) -> dict[str, Any] | None:
        """The counts that are not zero, or None if the table was not compared."""
        counts = self.tables[table]["counts"]
        if counts is None:
            return None
        return {name: count for name, count in counts.items() if count}

    def notes(self, table: str) -> dict[str, str]:
        """The text of each note, by its code."""
        return {note["code"]: note["text"] for note in self.tables[table]["notes"]}


class Shop:
    """One database, and the command line in this process with a real `repository`, or one in memory."""

    def __init__(
        self,
        server: Server,
        folder: Path,
        capture: pytest.CaptureFixture[str],
        *,
        repository: Path | None = None,
    ) -> None:
        self.server = server
        self.is_postgresql = server.is_postgresql
        self.script = folder / "back.sql"
        secret = folder / "secret"
        secret.touch(mode=0o600)
        secret.write_text(PASSWORD)
        self._server_flags = (
            *("-e", "standalone", "-c", "shop", "--db-type", server.kind),
            *("--via", shlex.join(server.prefix), "--secret-file", str(secret)),
        )
        self.flags = (*self._server_flags, "--database", DATABASE)
        in_memory = FakeRepository(chunk=65536)
        self._world = World() if repository else World(repository=lambda *_: in_memory)
        self._repository = str(repository or "/nowhere/store")
        self._capture = capture

    def sql(self, text: str) -> list[str]:
        return self.server.sql(text, DATABASE)

    def rows(self, table: str) -> list[str]:
        return self.sql(f"SELECT * FROM {table} ORDER BY 1")  # noqa: S608  a name from the test

    def hasteward(self, *arguments: str, status: int = 0) -> Done:
        earlier_output = self._capture.readouterr().out
        flags = (*self.flags, "--backups-path", self._repository)
        code = main([*arguments, *(self._server_flags if arguments[0] == "undo" else flags)], self._world)
        output, errors = self._capture.readouterr()
        print(earlier_output, shlex.join(arguments), output, errors, sep="\n")  # shown if the test fails
        assert code == status, output + errors
        return Done(code, output, errors)

    def backup(self, *arguments: str) -> str:
        """Make a backup, and return its id."""
        return str(self.hasteward("backup", *arguments, "--output=json").data["snapshot"])

    def diff(self, *arguments: str) -> Report:
        """Compare, and write `script`."""
        self.script.unlink(missing_ok=True)
        done = self.hasteward("diff", "--rows", *arguments, "-o", str(self.script), "--output=json")
        return Report(done.data)

    def strike_out(self, word: str) -> None:
        """Remove the one line of the script that has this word."""
        lines = self.script.read_text().split("\n")
        (line,) = [line for line in lines if word in line]
        lines.remove(line)
        self.script.write_text("\n".join(lines))

    def apply(self) -> None:
        done = self.server.client(self.script.read_bytes(), DATABASE)
        assert done.returncode == 0, done.stderr.decode(errors="replace")

    def apply_is_stopped(self) -> str:
        """Apply a script that must fail, and return the client's error."""
        done = self.server.client(self.script.read_bytes(), DATABASE)
        assert done.returncode != 0, done.stdout.decode(errors="replace")
        # The client of MariaDB first repeats the statement.
        return done.stderr.decode(errors="replace").rpartition("--------------")[2]


#: Ann has two orders, and Bob has one. Each order has an item.
ORDERS = """
CREATE TABLE customers (id int PRIMARY KEY, name varchar(40), city varchar(40));
CREATE TABLE orders (id int PRIMARY KEY, customer int,
  FOREIGN KEY (customer) REFERENCES customers (id) ON DELETE CASCADE);
CREATE TABLE items (id int PRIMARY KEY, order_id int,
  FOREIGN KEY (order_id) REFERENCES orders (id) ON DELETE CASCADE);
INSERT INTO customers VALUES (1, 'ann', 'Oslo'), (2, 'bob', 'Rome');
INSERT INTO orders VALUES (10, 1), (11, 1), (20, 2);
INSERT INTO items VALUES (100, 10), (110, 11), (200, 20);
"""
