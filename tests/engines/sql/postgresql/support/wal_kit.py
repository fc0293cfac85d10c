"""Real PostgreSQL servers whose WAL hasteward saves, and the command line for them."""

from __future__ import annotations

import hashlib
import shlex
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from pgbackrest_server import AS_OWNER, ArchivingPostgres, eventually

from hasteward_lab.conformance import Hasteward, cheap_repository

ADD = "INSERT INTO orders SELECT max(id) + 1 FROM orders;"


class Postgres(ArchivingPostgres):
    """A server without an archive. As on Debian, its configuration is outside the data directory."""

    def create(self, *initdb: str) -> None:
        options = ("-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C.UTF-8", "--no-sync")
        self.run("initdb", "-D", self.data, *options, "--wal-segsize=1", *initdb)
        for name in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf"):
            (self.data / name).rename(self.folder / name)
        settings = (
            f"data_directory='{self.data}'\nhba_file='{self.folder}/pg_hba.conf'\n"
            f"ident_file='{self.folder}/pg_ident.conf'\nlisten_addresses=''\nport=5439\n"
            f"unix_socket_directories='{self.folder}'\nfsync=off\nwal_keep_size=64MB\nautovacuum=off\n"
        )
        self.run("tee", self.folder / "postgresql.conf", text=settings)
        self.start()

    def destroy(self) -> None:
        if (self.data / "postmaster.pid").exists():
            self.stop("immediate")
        shutil.rmtree(self.data, ignore_errors=True)

    def configure(self, **settings: str) -> None:
        self.psql("".join(f"ALTER SYSTEM SET {name} = $${value}$$;" for name, value in settings.items()))
        self.stop()
        self.start()

    def copy_files(self, name: str = "standby") -> None:
        self.run("pg_basebackup", "-D", self.folder / name, "--checkpoint=fast", "--no-sync")

    def replace_by(self, name: str = "standby", *, promote: bool, with_wal: bool = False) -> None:
        """Lose the server, and start a copy of its files. `with_wal` gives that all that was written."""
        self.stop()
        if with_wal:
            self.run("cp", "-r", self.data / "pg_wal", self.folder / name)
        self.destroy()
        (self.folder / name).rename(self.data)
        if promote:
            self.run("touch", self.data / "standby.signal")
        self.start()
        if promote:
            self.psql("SELECT pg_promote()")

    def recycle_wal(self) -> None:
        self.configure(wal_keep_size="0")
        for _ in range(3):
            self.psql("SELECT txid_current(), pg_switch_wal(); CHECKPOINT")
        self.configure(wal_keep_size="64MB")


@dataclass
class WalSite:
    """A server whose database shop has the order 1, and the command line."""

    db: Postgres
    tool: Hasteward
    #: further flags that lead to the server
    flags: tuple[str, ...] = field(default=())

    @property
    def where(self) -> tuple[str, ...]:
        via = shlex.join([*self.db.prefix, f"TMPDIR={self.db.folder}/tmp"])
        name = "db-" + hashlib.sha256(bytes(self.db.folder)).hexdigest()[:8]
        cluster = ("-e", "standalone", "-n", "here", "-c", name)
        return (*cluster, "--db-type", "postgres", "--via", via, *self.flags)

    def commit(self, sql: str = ADD) -> str:
        """Returns a time just after it."""
        self.db.psql(sql, "shop")
        return self.db.now()

    def next_second(self) -> None:
        """Saved logs end at a whole second."""
        second = self.db.now()[:19]
        eventually(lambda: self.db.now()[:19] != second)

    def orders(self, database: str = "shop") -> str:
        return self.db.psql("SELECT string_agg(id::text, ',' ORDER BY id) FROM orders", database)

    def save(self, *more: str, status: int = 0) -> dict[str, Any]:
        return self.tool.answer("backup", *self.where, "--method", "logs", *more, status=status)

    def dump(self) -> None:
        self.tool.answer("backup", *self.where)

    def restore(self, *more: str, status: int = 0) -> dict[str, Any]:
        answer = self.tool.answer("restore", *self.where, *more, "--yes", status=status)
        assert list((self.db.folder / "tmp").iterdir()) == []
        return answer

    def orders_at(self, at: str, *more: str) -> str:
        self.db.psql("DROP DATABASE IF EXISTS past")
        self.restore("--at", at, "--database", "shop", "--as", "past", *more)
        return self.orders("past")

    def lose(self) -> None:
        """Replace the server by an empty one."""
        self.db.destroy()
        self.db.create()

    def types(self) -> list[str]:
        return sorted(row["type"] for row in self.tool.backups())

    @contextmanager
    def started(self, recovery: dict[str, Any]) -> Iterator[None]:
        """Run the printed command that starts a restored data directory."""
        subprocess.run(shlex.split(recovery["start"]), check=True, cwd="/", stdout=subprocess.DEVNULL)
        try:
            yield
        finally:
            self.db.run("pg_ctl", "-D", recovery["directory"], "-m", "immediate", "-w", "stop")


@contextmanager
def wal_site(programs: Path, home: Path, *initdb: str) -> Iterator[WalSite]:
    folder = Path(tempfile.mkdtemp(prefix="hsw-", dir="/dev/shm"))
    db = Postgres(programs, folder)
    if AS_OWNER:
        shutil.chown(folder, "postgres")
    try:
        db.run("mkdir", "-m", "1777", folder / "tmp")
        folder.chmod(0o755)
        db.create(*initdb)
        db.psql("CREATE DATABASE shop")
        db.psql("CREATE TABLE orders (id int PRIMARY KEY); INSERT INTO orders VALUES (1)", "shop")
        with Hasteward.at(home, password="word") as tool:
            cheap_repository(tool.repository, "word")
            yield WalSite(db, tool)
    finally:
        db.destroy()
        shutil.rmtree(folder, ignore_errors=True)
