"""A real PostgreSQL server that archives to pgBackRest, laid out as on Debian: its configuration is outside
the data directory. Everything is in one folder.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

AS_OWNER = ("setpriv", "--reuid=postgres", "--regid=postgres", "--init-groups") if os.getuid() == 0 else ()


def eventually(condition: Callable[[], object]) -> None:
    deadline = time.monotonic() + 120
    while not condition():
        assert time.monotonic() < deadline, "the condition has not come true"
        time.sleep(0.05)


@dataclass
class ArchivingPostgres:
    """A server that trusts its superuser on the socket in `folder`. `prefix` is for ``--via``."""

    programs: Path
    folder: Path

    @property
    def data(self) -> Path:
        return self.folder / "data"

    @property
    def prefix(self) -> tuple[str, ...]:
        return ("env", f"PGHOST={self.folder}", "PGPORT=5439", f"PATH={self.programs}:/usr/bin:/bin")

    @property
    def pgbackrest(self) -> tuple[str, ...]:
        return ("pgbackrest", f"--config={self.folder}/pgbackrest.conf", "--stanza=main")

    def run(self, *argv: str | Path, text: str = "") -> str:
        """Run a program as the server's user."""
        command = [*AS_OWNER, *self.prefix, "PGUSER=postgres", *argv]
        result = subprocess.run(command, input=text, capture_output=True, text=True, cwd="/", check=False)
        assert result.returncode == 0, result.stdout + result.stderr
        return result.stdout.strip()

    def psql(self, text: str, database: str = "postgres") -> str:
        return self.run("psql", "-XAtq", "-v", "ON_ERROR_STOP=1", "-d", database, text=text)

    def now(self) -> str:
        """Return the server's time in the format of ``--at``."""
        return self.psql("SELECT to_json(clock_timestamp())").strip('"')

    def start(self) -> None:
        options = f"-c config_file={self.folder}/postgresql.conf"
        self.run("pg_ctl", "-D", self.data, "-l", self.folder / "log", "-o", options, "-w", "start")

    def stop(self, mode: str = "fast") -> None:
        self.run("pg_ctl", "-D", self.data, "-m", mode, "-w", "stop")

    def base_backup(self) -> None:
        """Take a full backup, and wait for the next second, because pgBackRest records whole seconds."""
        self.run(*self.pgbackrest, "--type=full", "backup")
        time.sleep(1 - time.time() % 1)

    def archive(self) -> str:
        """Archive the current segment; returns its name."""
        name = self.psql("SELECT pg_walfile_name(pg_switch_wal() - 1)")
        eventually(lambda: not (self.data / f"pg_wal/archive_status/{name}.ready").exists())
        return name

    def archived(self, name: str) -> Path:
        """Return the path of an archived WAL file in the repository."""
        (path,) = (path for path in (self.folder / "repo").rglob(f"{name}*") if path.suffix != ".backup")
        return path

    @contextmanager
    def abandoned(self) -> Iterator[None]:
        """Archive the block's commits, then lose them by promoting a standby that does not have them."""
        self.run("pg_basebackup", "-D", self.folder / "standby", "--checkpoint=fast", "--no-sync")
        yield
        self.archive()
        self.stop()
        shutil.rmtree(self.data)
        (self.folder / "standby").rename(self.data)
        self.run("touch", self.data / "standby.signal")
        self.start()
        self.psql("SELECT pg_promote()")


@contextmanager
def archiving_postgres(programs: Path, *initdb: str, below: str = "/tmp") -> Iterator[ArchivingPostgres]:
    """A running server with a stanza, and no base backup yet."""
    folder = Path(tempfile.mkdtemp(prefix="hsb-", dir=below))
    server = ArchivingPostgres(programs, folder)
    if AS_OWNER:
        shutil.chown(folder, "postgres")
    stanza = (
        f"[main]\npg1-path={server.data}\npg1-socket-path={folder}\npg1-port=5439\npg1-user=postgres\n"
        f"[global]\nrepo1-path={folder}/repo\nrepo1-bundle=y\ncompress-type=zst\nstart-fast=y\n"
        f"lock-path={folder}/lock\nlog-path={folder}/logs\nspool-path={folder}/spool\n"
    )
    settings = (
        f"data_directory='{server.data}'\nhba_file='{folder}/pg_hba.conf'\nident_file='{folder}/pg_ident.conf'\n"
        f"listen_addresses=''\nport=5439\nunix_socket_directories='{folder}'\nfsync=off\n"
        f"archive_mode=on\narchive_command='{' '.join(server.pgbackrest)} archive-push %p'\n"
    )
    try:
        default_options = ("-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C.UTF-8", "--no-sync")
        server.run("initdb", "-D", server.data, *default_options, *initdb)
        for name in ("postgresql.conf", "pg_hba.conf", "pg_ident.conf"):
            (server.data / name).rename(folder / name)
        server.run("mkdir", folder / "logs", folder / "spool")
        server.run("tee", folder / "pgbackrest.conf", text=stanza)
        server.run("tee", folder / "postgresql.conf", text=settings)
        server.start()
        server.run(*server.pgbackrest, "stanza-create")
        yield server
    finally:
        if (server.data / "postmaster.pid").exists():
            server.stop("immediate")
        shutil.rmtree(folder, ignore_errors=True)
