# ruff: noqa: S608 - all names and values are the test's own
"""A real MariaDB or MySQL, and what its administrator and its accidents do to it."""

from __future__ import annotations

import re
import shutil
import subprocess
import time
from pathlib import Path

from local_servers import free_port

from .moves import Variant
from .sites import DATABASES, FIRST_DATABASES, NOTES, WIKI, Commit
from tests.engines.sql.mysql.support.mysql_kit import MySQL
from tests.engines.standalone.support.standalone_kit import MariaDB

_OPTIONS = ("--log-bin=bin", "--binlog-format=ROW", "--skip-networking=0", "--bind-address=127.0.0.1")
_MARIADB_OPTIONS = ("--log-slave-updates", "--debug-no-sync")
_MYSQL_OPTIONS = ("--innodb-redo-log-capacity=8M", "--innodb-buffer-pool-size=32M")
_GTID_OPTIONS = ("--gtid-mode=ON", "--enforce-gtid-consistency=ON")
_SYSTEM_SCHEMAS = {"information_schema", "performance_schema", "mysql", "sys"}


class RealServer:
    """Root has no password. MySQL is slow to initialise, so all servers of a life copy one `template`."""

    def __init__(self, variant: Variant, folder: Path, *, server_id: int, template: Path) -> None:
        self.variant = variant
        self.folder = folder
        self.server_id = server_id
        self.port = free_port()
        folder.mkdir()
        self._data = folder / "data"
        self._saved_files = folder / "saved-files"
        self._server = MySQL(folder) if variant.is_mysql else MariaDB(folder)
        self._template = template
        #: the position in the other server's log up to which this one has its commits
        self._replicated_until = ("", "")

    @property
    def settings(self) -> dict[str, str | int]:
        """How hasteward reaches the server."""
        db_type = "mysql" if self.variant.is_mysql else "mariadb"
        over_tcp = {} if self.variant.has_identifier else {"db_host": "127.0.0.1", "db_port": self.port}
        return {"db_type": db_type, "db_user": "root", "via": " ".join(self._server.prefix), **over_tcp}

    def create(self) -> None:
        """Start the server for the first time."""
        if self.variant.is_mysql:
            if not self._template.exists():
                self._start()
                self._shut_down()
                shutil.move(self._data, self._template)
            # auto.cnf has the server's UUID.
            shutil.copytree(self._template, self._data, ignore=shutil.ignore_patterns("auto.cnf", "bin.*"))
        self._start()

    def destroy(self) -> None:
        self._server.stop()
        shutil.rmtree(self.folder, ignore_errors=True)

    def sql(self, text: str) -> str:
        return self._server.sql(text, password="").strip()

    def commits(self) -> frozenset[Commit]:
        return frozenset(
            Commit(int(number), database)
            for database in DATABASES
            if self._has_table(database, "commits")
            for number in self.sql(f"SELECT number FROM {database}.commits").split()
        )

    def has_notes(self) -> bool:
        return self._has_table("shop", NOTES) and bool(self.sql(f"SELECT id FROM shop.{NOTES}"))

    def gtids(self) -> dict[str, int]:
        if self.variant.is_mysql:
            found = re.findall(r"([\da-f-]{36}):(?:\d+-)?(\d+)", self.sql("SELECT @@gtid_executed"))
        else:
            found = re.findall(r"(\d+-\d+)-(\d+)", self.sql("SELECT @@gtid_binlog_state, @@gtid_slave_pos"))
        numbers: dict[str, int] = {}
        for origin, number in found:
            numbers[origin] = max(int(number), numbers.get(origin, 0))
        return numbers

    def create_tables(self) -> None:
        for database in FIRST_DATABASES:
            self._create_database(database)
        self.sql(f"CREATE TABLE shop.{NOTES} (id INT PRIMARY KEY)")

    def _create_database(self, name: str) -> None:
        """Do it as an installer does, whose statement does not show that the database was missing."""
        self.sql(
            f"CREATE DATABASE IF NOT EXISTS {name}; CREATE TABLE {name}.commits (number INT PRIMARY KEY)"
        )

    def write_notes(self) -> None:
        self.sql(f"INSERT INTO shop.{NOTES} VALUES (1)")

    def write(self, commit: Commit) -> None:
        if commit.database == WIKI and not self._has_table(WIKI, "commits"):
            self._create_database(WIKI)
        self.sql(f"INSERT INTO {commit.database}.commits VALUES ({commit.number})")

    def damage_notes(self) -> None:
        self.sql(f"SET sql_log_bin = 0; ALTER TABLE shop.{NOTES} DISCARD TABLESPACE")

    def restart(self) -> None:
        self._shut_down()
        self._start()

    def crash(self) -> None:
        """Kill the server when all commits are on its disk."""
        # MariaDB flushes nothing while this variable is 0.
        self.sql("SET GLOBAL innodb_flush_log_at_trx_commit = 1; FLUSH LOCAL ENGINE LOGS")
        self._server.stop()
        self._start()

    def reset_log(self) -> None:
        _wait_for_next_second()
        self.sql("RESET BINARY LOGS AND GTIDS" if self.variant.is_mysql else "RESET MASTER")

    def purge_log(self) -> None:
        _wait_for_next_second()
        self.sql("FLUSH LOCAL BINARY LOGS")
        deadline = time.monotonic() + 60
        # MariaDB keeps a file until its commits are flushed.
        while len(files := self.sql("SHOW BINARY LOGS").splitlines()) > 1:
            assert time.monotonic() < deadline, files
            self.sql(f"FLUSH LOCAL ENGINE LOGS; PURGE BINARY LOGS TO '{files[-1].split()[0]}'")

    def save_files(self) -> None:
        self._shut_down()
        shutil.rmtree(self._saved_files, ignore_errors=True)
        shutil.copytree(self._data, self._saved_files)
        self._start()

    def put_files_back(self, *, with_logs: bool) -> None:
        self._server.stop()
        shutil.rmtree(self._data)
        left_out = None if with_logs else shutil.ignore_patterns("bin.*")
        shutil.copytree(self._saved_files, self._data, ignore=left_out)
        self._start()

    def load_from(self, primary: RealServer) -> None:
        """Take the data and the GTIDs of `primary`, like a replica that was set up from its dump."""
        schemas = sorted(set(primary.sql("SHOW DATABASES").split()) - _SYSTEM_SCHEMAS)
        self.sql(primary._dump(schemas))
        self.reset_log()
        if self.variant.is_mysql:
            executed = primary.sql("SELECT @@gtid_executed").replace("\\n", "")
            self.sql(f"SET GLOBAL gtid_purged = '{executed}'")
        else:
            state = primary.sql("SELECT @@gtid_binlog_state")
            self.sql(f"SET GLOBAL gtid_binlog_state = '{state}'")
            self.sql("SET GLOBAL gtid_slave_pos = @@gtid_binlog_pos")

    def step_down_for(self, promoted: RealServer) -> None:
        self._replicated_until = promoted._end_of_log()

    def catch_up_with(self, primary: RealServer) -> None:
        """Replicate what `primary` has logged since this server has stepped down."""
        file, offset = self._replicated_until
        last_file, last_offset = primary._end_of_log()
        if self.variant.is_mysql:
            change, source, replica = "REPLICATION SOURCE", "SOURCE", "REPLICA"
        else:
            change, source, replica = "MASTER", "MASTER", "SLAVE"
        self.sql(
            f"CHANGE {change} TO {source}_HOST = '127.0.0.1', {source}_PORT = {primary.port},"
            f" {source}_USER = 'root', {source}_LOG_FILE = '{file}', {source}_LOG_POS = {offset};"
            f" START {replica}"
        )
        waited = self.sql(f"SELECT {source}_POS_WAIT('{last_file}', {last_offset}, 50)")
        assert waited.isdigit(), self.sql(f"SHOW {replica} STATUS")
        self.sql(f"STOP {replica}; RESET {replica} ALL")

    def _end_of_log(self) -> tuple[str, str]:
        file, size = self.sql("SHOW BINARY LOGS").splitlines()[-1].split()[:2]
        return file, size

    def _dump(self, schemas: list[str]) -> str:
        program = ["mysqldump", "--set-gtid-purged=OFF"] if self.variant.is_mysql else ["mariadb-dump"]
        command = [*self._server.prefix, *program, "-uroot", "--databases", *schemas]
        return subprocess.run(command, capture_output=True, text=True, check=True, timeout=60).stdout

    def _has_table(self, database: str, table: str) -> bool:
        condition = f"table_schema = '{database}' AND table_name = '{table}'"
        return bool(self.sql(f"SELECT 1 FROM information_schema.tables WHERE {condition}"))

    def _shut_down(self) -> None:
        assert self._server.process is not None
        self.sql("SHUTDOWN")
        self._server.process.wait()

    def _start(self) -> None:
        _wait_for_next_second()
        self._server.socket.unlink(missing_ok=True)
        options = (*_OPTIONS, f"--port={self.port}", f"--server-id={self.server_id}")
        if isinstance(self._server, MySQL):
            gtid_options = _GTID_OPTIONS if self.variant.has_gtids else ()
            self._server.start(*options, *_MYSQL_OPTIONS, *gtid_options)
        else:
            self._server.options = (*options, *_MARIADB_OPTIONS)
            self._server.start()


def _wait_for_next_second() -> None:
    """A log file is dated in whole seconds, and no administrator acts within the second of a backup."""
    time.sleep(1 - time.time() % 1)
