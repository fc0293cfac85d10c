"""Inspects a member's volumes from the host, whatever the state of its pod."""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from hasteward_lab.mariadb import files
from hasteward_lab.programs import find, galera_library

Object = dict[str, Any]

_TIMEOUT = 60.0
_SMALL_SERVER_OPTIONS = (
    "--innodb-buffer-pool-size=24M",
    "--innodb-log-file-size=8M",
    "--innodb-flush-log-at-trx-commit=0",
)
_GALERA_OPTIONS = (
    "--wsrep-on=ON",
    f"--wsrep-provider={galera_library()}",
    "--wsrep-cluster-address=gcomm://127.0.0.1",
    "--binlog-format=ROW",
    "--default-storage-engine=InnoDB",
    "--innodb-autoinc-lock-mode=2",
)
_NO_DATABASE = "there is no database"


class UnreadableError(ValueError):
    """The data cannot be read; the message says why."""


class Look:
    """Reads copies of data directories with this machine's server."""

    def __init__(self, scratch: Path) -> None:
        self._scratch = scratch

    def state(self, data: Path, config: Path) -> Object:
        """Describe Galera's files on a member's volumes.

        `grastate` is None, "corrupt" or the fields of grastate.dat. `there`, `view` and `bootstrap` say
        whether the system database, gvwstate.dat and 1-bootstrap.cnf exist.
        """
        try:
            state = files.read_state(data)
            grastate: Any = state.to_json() if state else None
        except files.CorruptError:
            grastate = "corrupt"
        return {
            "there": (data / "mysql").is_dir(),
            "grastate": grastate,
            "view": (data / files.VIEW).exists(),
            "bootstrap": (config / files.BOOTSTRAP_CNF).exists(),
        }

    def position(self, data: Path) -> Object:
        """Return the UUID and seqno that `--wsrep-recover` finds in a copy of the data directory."""
        with self._temporary_copy(data) as copy:
            log = self._run_server(copy, "--wsrep-recover", *_GALERA_OPTIONS)
        position = files.recovered(log)
        if position is None:
            raise UnreadableError(_failure_reason(log))
        uuid, seqno = position
        return {"uuid": uuid, "seqno": seqno}

    def rows(self, data: Path, schema: str, table: str, column: str) -> list[str]:
        """Return a column's distinct values from a crash-recovered copy; [] if the table is missing."""
        with self._temporary_copy(data) as copy:
            if not (copy / schema / f"{table}.ibd").exists():
                return []
            query = f"SELECT DISTINCT {column} INTO OUTFILE '/mnt/out' FROM {schema}.{table};\n"  # noqa: S608 - trusted names
            log = self._run_server(copy, "--bootstrap", "--wsrep-on=OFF", "--secure-file-priv=", stdin=query)
            out = copy.parent / "out"
            if not out.exists():
                raise UnreadableError(_failure_reason(log))
            return sorted(out.read_text(encoding="utf-8").split())

    @contextmanager
    def _temporary_copy(self, data: Path) -> Iterator[Path]:
        """Yield a temporary copy of a data directory, so that recovery does not change the original."""
        if not (data / "mysql").is_dir():
            raise UnreadableError(_NO_DATABASE)
        self._scratch.mkdir(parents=True, exist_ok=True)
        folder = Path(tempfile.mkdtemp(dir=self._scratch))
        try:
            shutil.copytree(data, folder / "data", ignore=shutil.ignore_patterns("galera.cache", ".lab-*"))
            yield folder / "data"
        finally:
            shutil.rmtree(folder, ignore_errors=True)

    @staticmethod
    def _run_server(copy: Path, *options: str, stdin: str = "") -> str:
        """Run mariadbd in a sandbox on a copied data directory, and return its output even if it fails."""
        passwd = copy.with_name("passwd")
        passwd.write_text("mysql:x:999:999::/:/bin/sh\n", encoding="ascii")
        argv = [find("bwrap"), "--ro-bind", "/", "/", "--dev", "/dev", "--proc", "/proc", "--tmpfs", "/tmp"]
        argv += ["--ro-bind", str(passwd), "/etc/passwd", "--bind", str(copy.parent), "/mnt"]
        argv += ["--unshare-all", "--uid", "999", "--gid", "999", "--die-with-parent", "--"]
        argv += [
            find("mariadbd"),
            "--no-defaults",
            "--datadir=/mnt/data",
            "--socket=/tmp/s",
            "--skip-networking",
        ]
        argv += ["--pid-file=/tmp/p", "--lc-messages-dir=/usr/share/mysql", *_SMALL_SERVER_OPTIONS, *options]
        result = subprocess.run(
            argv,
            input=stdin,
            capture_output=True,
            text=True,
            errors="replace",
            check=False,
            timeout=_TIMEOUT,
            env={**os.environ, "LC_ALL": "C"},
        )
        return result.stdout + result.stderr


def _failure_reason(log: str) -> str:
    """Return the first error in a server's log, or the first line if there is no error."""
    lines = [line for line in log.strip().splitlines() if line]
    for line in lines:
        if "[ERROR]" in line or "got signal" in line:
            return line
    return lines[0] if lines else "it said nothing"
