"""A host with a MariaDB server and a repository, and what the installed hasteward answers there.

This module also runs with the releases, so that they and today's code are asked in the same way.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import datetime
from pathlib import Path
from typing import Any

import earlier
from earlier import EarlierClock
from own_machine import NOBODY, Machine

PASSWORD = "released"
CONFIG = "/srv/config.toml"
_VARIABLES = {
    "RESTIC_PASSWORD": PASSWORD,
    "XDG_STATE_HOME": "/srv/state",
    "TMPDIR": "/var/tmp",
    "PYTHONPATH": "/srv/site",  # a history may have an engine of its own
}
#: of the release or of today, whichever runs this module
_CHECKOUT = Path(earlier.__file__).parents[2]
_SOCKET = "/var/mariadb.sock"
_SERVER_OPTIONS = (
    "--no-defaults",
    "--datadir=/var/mariadb",
    "--tmpdir=/var/tmp",
    "--innodb-buffer-pool-size=32M",
    "--innodb-log-file-size=8M",
    "--innodb-flush-log-at-trx-commit=0",
)
_LOGGING = ("--log-bin=log", "--binlog-format=ROW", "--log-slave-updates")

#: the commands that raise alerts, by the name of their recorded answer
LISTINGS = {
    "backups": ("get", "backups"),
    "status": ("get", "status"),
    "fleet": ("get", "status", "--fleet"),
}
#: the options of a prune that keeps as little as it can
STRICTEST = ("--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0", "--keep-logs=0")


class MariadbHost(Machine):
    """The host `db1`. Its config file and state are in /srv, and its repository is /mnt/backups."""

    def __init__(self, folder: Path) -> None:
        super().__init__(folder, uid=NOBODY, name="db1")
        (folder / "var/tmp").mkdir(parents=True)
        (self.etc / "hosts").write_text("127.0.0.1 localhost db1\n")
        self.data_directory = folder / "var/mariadb"

    def _box(self) -> list[str | Path]:
        """The host's own /var would hide a checkout below this machine's."""
        checkout: list[str | Path] = ["--ro-bind", _CHECKOUT, _CHECKOUT]
        return super()._box() + (checkout if _CHECKOUT.is_relative_to("/var") else [])

    def answer(self, *argv: str, at: datetime | None = None) -> Any:
        """Run a command, now or `at` an earlier time, and return its whole JSON document."""
        program = ["hasteward"]
        if at:
            clock = EarlierClock()
            clock.set(at)
            program = clock.program()
        done = self.run(*program, *argv, "--config", CONFIG, "--output", "json", **_VARIABLES)
        assert done.stdout, done.stderr
        return json.loads(done.stdout)

    def snapshot_ids(self) -> list[str]:
        """Return the ids of all snapshots: backups, manifests, pieces of logs and records."""
        return sorted(file.name for file in (self.folder / "mnt/backups/snapshots").iterdir())

    def sql(self, text: str) -> str:
        done = self.run("mariadb", "--no-defaults", "-uroot", f"--socket={_SOCKET}", "-NBe", text)
        assert done.returncode == 0, done.stderr
        return done.stdout.strip()

    def rows(self) -> dict[str, str]:
        """Return the number of rows and the checksum of each table of `shop`, and the orders themselves."""
        tables = self.sql("SELECT table_name FROM information_schema.tables WHERE table_schema = 'shop'")
        rows = {}
        for table in tables.split():
            summary = "GROUP_CONCAT(id ORDER BY id)" if table == "orders" else "COUNT(*)"
            query = f"SELECT {summary}, SUM(CRC32(CONCAT(id, note))) FROM shop.{table}"  # noqa: S608  our own table
            rows[table] = self.sql(query)
        if "readings" in rows:
            rows["floats"] = self.sql("SELECT CAST(value AS DOUBLE) FROM shop.readings ORDER BY id")
        return rows

    @contextmanager
    def server(self, server_id: int) -> Iterator[None]:
        """Run the server during the block. Without a data directory, it starts as a new, empty server."""
        if not self.data_directory.exists():
            as_root = "--auth-root-authentication-method=normal"
            done = self.run("mariadb-install-db", *_SERVER_OPTIONS, "--skip-test-db", as_root)
            assert done.returncode == 0, done.stdout + done.stderr
        options = (*_LOGGING, f"--server-id={server_id}", f"--socket={_SOCKET}", "--skip-networking")
        command = [*self._box(), "mariadbd", *_SERVER_OPTIONS, *options]
        log = self.folder / "mariadb.log"
        with log.open("w") as output:
            process = subprocess.Popen(command, env=self.environment, stdout=output, stderr=output)
        try:
            while "ready for connections" not in log.read_text():
                assert process.poll() is None, log.read_text()
                time.sleep(0.05)
            yield
            self.sql("SHUTDOWN")
            process.wait()
        finally:
            process.kill()
            process.wait()

    def lose_server(self) -> None:
        shutil.rmtree(self.data_directory)

    def restore_into_new_server(self, *options: str) -> dict[str, Any]:
        """Restore into an empty server, and return the exit status, the codes of the errors and the rows."""
        with self.server(server_id=99):
            answer = self.answer("restore", "-c", "shop", *options, "--yes")
            if [error["code"] for error in answer["errors"]] == ["snapshot.newer_logs"]:
                # Earlier releases took the backup, which the refusal offers second.
                backup = answer["errors"][0]["hint"].splitlines()[1].rpartition("--snapshot ")[2][:8]
                answer = self.answer("restore", "-c", "shop", *options, "--snapshot", backup, "--yes")
            rows = self.rows()
        self.lose_server()
        errors = [error["code"] for error in answer["errors"]]
        return {"status": answer["exitCode"], "errors": errors, "rows": rows}
