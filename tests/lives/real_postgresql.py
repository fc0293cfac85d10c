# ruff: noqa: S608 - all names and values are the test's own
"""A real PostgreSQL with a streaming replica, and what its administrator and its accidents do to it."""

from __future__ import annotations

import re
import shlex
import shutil
import time
from pathlib import Path

from pgbackrest_server import AS_OWNER, eventually

from .sites import DATABASES, FIRST_DATABASES, NOTES, WIKI, Commit
from tests.engines.sql.postgresql.support.wal_kit import Postgres

_TOOLS = Path(__file__).parents[2] / ".tools"
PROGRAMS = {
    13: _TOOLS / "postgresql-13" / "bin",
    15: Path("/usr/lib/postgresql/15/bin"),
    18: _TOOLS / "postgresql-18" / "bin",
}
#: Only `purge_log` recycles WAL.
_SETTINGS = "wal_keep_size=1GB\nwal_retrieve_retry_interval=50ms\nshared_buffers=16MB\n"
#: writes WAL without a transaction
_RECORD = "SELECT pg_create_restore_point('here')"


class RealPostgreSQL:
    """Implements `Server`. Its replica streams from its first commit on."""

    def __init__(self, programs: Path, folder: Path) -> None:
        folder.mkdir()
        if AS_OWNER:
            shutil.chown(folder, "postgres")
        self.folder = folder
        self._server = Postgres(programs, folder)
        self._server.run("mkdir", "-m", "1777", folder / "tmp")
        self._replica: RealPostgreSQL | None = None
        self._is_replica_cut_off = False
        self._replicas = 0

    @property
    def settings(self) -> dict[str, str | int]:
        via = shlex.join([*self._server.prefix, f"TMPDIR={self.folder}/tmp"])
        return {"db_type": "postgres", "via": via}

    def create(self) -> None:
        self._server.create()
        self._append("postgresql.conf", _SETTINGS)
        self._server.psql("SELECT pg_reload_conf()")

    def destroy(self) -> None:
        self._drop_replica()
        self._server.destroy()
        shutil.rmtree(self.folder, ignore_errors=True)

    def commits(self) -> frozenset[Commit]:
        return frozenset(
            Commit(int(number), database)
            for database in self._databases()
            for number in self._server.psql("SELECT number FROM commits", database).split()
        )

    def has_notes(self) -> bool:
        return "shop" in self._databases() and bool(self._server.psql(f"SELECT id FROM {NOTES}", "shop"))

    def gtids(self) -> dict[str, int]:
        """Return the end of each timeline, by its number and its start."""
        system, file, end = self._server.psql(
            "SELECT system_identifier, pg_walfile_name(lsn), lsn"
            " FROM pg_control_system(), pg_current_wal_flush_lsn() lsn"
        ).split("|")
        history = self._server.data / "pg_wal" / f"{file[:8]}.history"
        forks = re.findall(r"(?m)^(\d+)\t(\w+/\w+)", history.read_text()) if history.exists() else []
        ends, start = {}, 0
        for timeline, lsn in [*forks, (int(file[:8], 16), end)]:
            ends[f"{system} {timeline}@{start}"] = _position(lsn)
            start = _position(lsn)
        return ends

    def create_tables(self) -> None:
        for database in FIRST_DATABASES:
            self._create_database(database)
        self._server.psql(f"CREATE TABLE {NOTES} (id INT PRIMARY KEY)", "shop")

    def write_notes(self) -> None:
        self._server.psql(f"INSERT INTO {NOTES} VALUES (1)", "shop")

    def write(self, commit: Commit) -> None:
        if not self._replica:
            self._set_up_replica()
        if commit.database == WIKI and WIKI not in self._databases():
            self._create_database(WIKI)
        self._server.psql(f"INSERT INTO commits VALUES ({commit.number})", commit.database)

    def restart(self) -> None:
        self._server.stop()
        self._server.start()

    def crash(self) -> None:
        self._server.stop("immediate")
        self._server.start()

    def purge_log(self) -> None:
        """The replica keeps its own WAL."""
        self._server.psql(f"{_RECORD}; SELECT pg_switch_wal(); {_RECORD}")
        if self._replica and not self._is_replica_cut_off:
            self._replica._catch_up_with(self)
        self._set("wal_keep_size", "0")
        self._server.psql("CHECKPOINT; CHECKPOINT")
        self._set("wal_keep_size", "1GB")

    def save_files(self) -> None:
        self._server.stop()
        shutil.rmtree(self.folder / "saved-files", ignore_errors=True)
        self._server.run("cp", "-a", self._server.data, self.folder / "saved-files")
        self._server.start()

    def put_files_back(self, *, with_logs: bool) -> None:
        assert with_logs
        self._drop_replica()
        self._server.destroy()
        self._server.run("cp", "-a", self.folder / "saved-files", self._server.data)
        self._server.start()

    def cut_off_replica(self) -> None:
        replica = self._replica or self._set_up_replica()
        replica._catch_up_with(self)
        replica._set("primary_conninfo", "")
        eventually(lambda: not replica._server.psql("SELECT pid FROM pg_stat_wal_receiver"))
        self._is_replica_cut_off = True

    def promote_replica(self, *, is_behind: bool) -> RealPostgreSQL:
        """Stop this server, and return its promoted replica."""
        if not self._replica or (self._is_replica_cut_off and not is_behind):
            self._set_up_replica()
        replica, self._replica = self._replica, None
        assert replica
        if is_behind:
            self._server.stop("immediate")
        else:
            replica._catch_up_with(self)
            self.stop()
        replica._promote()
        return replica

    def take_over_from(self, primary: RealPostgreSQL) -> None:
        """Start as a replica of `primary`, and be promoted."""
        self._follow(primary)
        self._catch_up_with(primary)
        primary.stop()
        self._promote()

    def stop(self) -> None:
        """A replica gets all WAL before the server has stopped."""
        self._drop_replica()
        self._server.stop()

    def start(self) -> None:
        self._server.start()

    def _set_up_replica(self) -> RealPostgreSQL:
        self._drop_replica()
        self._replicas += 1
        folder = self.folder.with_name(f"{self.folder.name}.{self._replicas}")
        replica = self._replica = RealPostgreSQL(self._server.programs, folder)
        self._server.run("pg_basebackup", "-D", replica._server.data, "--checkpoint=fast", "--no-sync")
        for name in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf"):
            replica._append(name, (self.folder / name).read_text().replace(str(self.folder), str(folder)))
        replica._follow(self)
        return replica

    def _drop_replica(self) -> None:
        if self._replica:
            self._replica.destroy()
        self._replica, self._is_replica_cut_off = None, False

    def _follow(self, primary: RealPostgreSQL) -> None:
        self._append("data/standby.signal", "")
        connection = f"host={primary.folder} port=5439 user=postgres"
        self._append("data/postgresql.auto.conf", f"primary_conninfo='{connection}'\n")
        self._server.start()

    def _catch_up_with(self, primary: RealPostgreSQL) -> None:
        end = primary._server.psql("SELECT pg_current_wal_flush_lsn()")
        is_there = (
            f"SELECT pg_last_wal_replay_lsn() >= '{end}' FROM pg_stat_wal_receiver WHERE status = 'streaming'"
        )
        eventually(lambda: self._server.psql(is_there) == "t")

    def _promote(self) -> None:
        assert self._server.psql("SELECT pg_promote()") == "t"
        # Times are saved in whole seconds, and no job runs within the second of a failover.
        time.sleep(1 - time.time() % 1)

    def _set(self, name: str, value: str) -> None:
        self._server.psql(f"ALTER SYSTEM SET {name} = '{value}'; SELECT pg_reload_conf()")
        eventually(lambda: self._server.psql(f"SHOW {name}") == value)

    def _append(self, file: str, text: str) -> None:
        self._server.run("tee", "-a", self.folder / file, text=text)

    def _create_database(self, name: str) -> None:
        self._server.psql(f"CREATE DATABASE {name}")
        self._server.psql("CREATE TABLE commits (number INT PRIMARY KEY)", name)

    def _databases(self) -> list[str]:
        return [
            name for name in self._server.psql("SELECT datname FROM pg_database").split() if name in DATABASES
        ]


def _position(lsn: str) -> int:
    high, low = lsn.split("/")
    return int(high, 16) << 32 | int(low, 16)
