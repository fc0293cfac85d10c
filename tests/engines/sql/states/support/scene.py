# ruff: noqa: S608 - the names are the tests' own
"""The database ``shop`` in the servers of a `Topology`, an accident, and hasteward in this process."""

from __future__ import annotations

import shlex
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import count
from pathlib import Path

import pytest
from local_servers import user_databases
from toy_cli import Done

from hasteward.app.front import World
from hasteward.cli.main import main
from hasteward.testing import FakeRepository
from hasteward_sql.mysql.collect.marks import create_marker_sql
from hasteward_sql.postgresql.facts.marks import new_mark

from tests.engines.sql.comparison.support.comparison_kit import Server
from tests.engines.sql.states.support.topology import Topology, follow
from tests.engines.standalone.support.standalone_kit import PASSWORD

_SHOP = """
CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1), (2), (3), (4);
CREATE TABLE notes (id int PRIMARY KEY); INSERT INTO notes VALUES (1);
CREATE TABLE visits (id int PRIMARY KEY);
"""
_ACCIDENT = "DELETE FROM orders WHERE id = 2; DROP TABLE IF EXISTS notes"
#: lets our own statements past default_transaction_read_only
_WRITING = "SET default_transaction_read_only = off;"


class Scene:
    """All servers have the same name for hasteward, and share one repository."""

    def __init__(self, topology: Topology, folder: Path, capture: pytest.CaptureFixture[str]) -> None:
        self.topology = topology
        self.is_postgresql = topology.primary.is_postgresql
        self.file = folder / "back.sql"
        self.repository = FakeRepository(chunk=65536)
        self._secret = folder / "secret"
        self._secret.touch(mode=0o600)
        self._secret.write_text(PASSWORD)
        self._capture = capture
        self._visits = count(1)

    def hasteward(self, server: Server, *arguments: str) -> Done:
        flags = ["-e", "standalone", "-n", "here", "-c", "db", "--db-type", server.kind, "--output=json"]
        flags += ["--via", shlex.join(server.prefix), "--secret-file", str(self._secret)]
        if arguments[0] not in {"undo", "discard"}:
            flags += ["--backups-path", "/nowhere/store"]
        earlier_output = self._capture.readouterr().out
        code = main([*arguments, *flags], World(repository=lambda *_: self.repository))
        done = Done(code, *self._capture.readouterr())
        print(earlier_output, shlex.join(arguments), code, done.err, sep="\n")  # shown if the test fails
        return done

    def must(self, server: Server, *arguments: str) -> Done:
        done = self.hasteward(server, *arguments)
        assert done.code == 0, done.out + done.err
        return done

    def write(self, server: Server, sql: str, database: str = "") -> None:
        """Run statements; those for the replica in its primary. The replica has them afterwards."""
        topology = self.topology
        writer = topology.primary if server is topology.replica else server
        writer.sql(_WRITING * self.is_postgresql + sql, database)
        if server is topology.replica:
            follow(server, writer)

    def open_shop(self, server: Server) -> None:
        self.write(server, "CREATE DATABASE shop")
        self.write(server, _SHOP, "shop")

    def have_accident(self, server: Server) -> None:
        """Lose an order and the table ``notes``."""
        self.write(server, _ACCIDENT, "shop")

    def write_file(self, server: Server, *arguments: str) -> Done:
        self.file.unlink(missing_ok=True)
        return self.must(server, "diff", "--rows", "--database=shop", *arguments, "-o", str(self.file))

    def apply(self, server: Server, *edit: str) -> str:
        """Apply the file, with one text replaced by another. Return the client's error, or ""."""
        text = self.file.read_text()
        if edit:
            assert text.count(edit[0]) == 1
            text = text.replace(*edit)
        done = server.client(text.encode(), "shop")
        return done.stderr.decode().rpartition("--------------")[2] if done.returncode else ""

    def databases(self, server: Server) -> list[str]:
        if self.is_postgresql:
            return server.sql(
                "SELECT datname FROM pg_database WHERE datname !~ '^(template|postgres)' ORDER BY 1"
            )
        return user_databases("\n".join(server.sql("SHOW DATABASES")))

    def tables(self, server: Server) -> list[str]:
        schema = "public" if self.is_postgresql else "shop"
        names = server.sql(
            f"SELECT table_name FROM information_schema.tables WHERE table_schema = '{schema}'", "shop"
        )
        return sorted(names)

    def orders(self, server: Server) -> str:
        """The ids of the orders, as in ``134``."""
        return "".join(server.sql("SELECT id FROM orders ORDER BY id", "shop"))

    def content(self, server: Server) -> object:
        return self.databases(server), self.tables(server), self.orders(server)

    def set_read_only(self, server: Server, *, is_on: bool) -> None:
        value = "ON" if is_on else "OFF"
        if self.is_postgresql:
            self.write(server, f"ALTER ROLE postgres SET default_transaction_read_only = {value}")
        else:
            server.sql(f"SET GLOBAL read_only = {value}")

    def mark_half_loaded(self, server: Server) -> None:
        """Leave the mark of a restore that was killed while it loaded ``shop``."""
        if self.is_postgresql:
            server.sql(f"COMMENT ON DATABASE shop IS '{new_mark('killed', 'shop')}'")
        elif "hasteward_kept" not in self.tables(server):
            server.sql(
                f"{create_marker_sql('shop')}; INSERT INTO shop.hasteward_kept VALUES ('run', 'killed')"
            )

    @contextmanager
    def application(self, server: Server) -> Iterator[None]:
        """Insert visits during the block. Then require each commit in the live data or a kept copy."""
        committed = set()
        has_begun, is_over = threading.Event(), threading.Event()

        def visit() -> None:
            while not is_over.wait(0.1):
                number = next(self._visits)
                if (
                    server.client(f"INSERT INTO visits VALUES ({number})".encode(), *arguments).returncode
                    == 0
                ):
                    committed.add(str(number))
                has_begun.set()

        arguments = ("-vON_ERROR_STOP=1", "shop") if self.is_postgresql else ("shop",)
        thread = threading.Thread(target=visit)
        thread.start()
        try:
            has_begun.wait()
            yield
        finally:
            is_over.set()
            thread.join()
        stored = set()
        for database in self.databases(server):
            if self.is_postgresql:
                server.sql(f'ALTER DATABASE "{database}" ALLOW_CONNECTIONS true')
            stored.update(server.client(b"SELECT id FROM visits", database).stdout.decode().split())
        assert committed
        assert committed <= stored

    def wipe(self) -> None:
        topology = self.topology
        self.set_read_only(topology.primary, is_on=False)
        for server in (topology.primary, topology.successor, topology.namesake):
            quote, options = ('"', "WITH (FORCE)") if self.is_postgresql else ("`", "")
            drops = [f"DROP DATABASE {quote}{name}{quote} {options};" for name in self.databases(server)]
            record = "ALTER ROLE postgres IN DATABASE template0 RESET ALL"
            server.sql(
                "".join(drops)
                + (record if self.is_postgresql else "DROP DATABASE IF EXISTS hasteward_schema")
            )
        follow(topology.replica, topology.primary)
