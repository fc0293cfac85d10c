"""Inspects a member's volume directly, independent of its server, the operator and the API.

Works on stopped, crashed, fenced and frozen members without changing them: files are read from the host, and
queries run on a copy that is recovered to the end of its WAL.
"""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from dataclasses import dataclass
from pathlib import Path

from hasteward_lab.programs import find

_CONTROL = "global/pg_control"
_SIGNALS = ("standby.signal", "recovery.signal", "backup_label")
_SEGMENT = re.compile(r"[0-9A-F]{24}")
#: The first column of a row in single-user mode, such as `1: mark = "before"  (typeid = 25, ...)`.
_RESULT = re.compile(r'^\s*1: \w+ = "(.*)"\s+\(typeid', re.MULTILINE)
_REPLAY_SETTINGS = (
    "archive_mode=off",
    "ssl=off",
    "shared_buffers=16MB",
    "primary_conninfo=",
    "primary_slot_name=",
    "restore_command=false",
    "recovery_target_timeline=latest",
    "shared_preload_libraries=",
    "logging_collector=off",
    "log_min_messages=fatal",
)
_TIMEOUT_SECONDS = 60


class UnreadableError(Exception):
    """The data directory cannot be read; the message is PostgreSQL's."""


@dataclass(frozen=True)
class Look:
    """Reads data directories with one PostgreSQL's programs."""

    programs: Path
    scratch: Path

    def files(self, pgdata: Path) -> dict[str, list[str] | bool]:
        """List the signal files, timeline history files and WAL segments."""
        wal = pgdata / "pg_wal"
        names = []
        if wal.is_dir():
            names = sorted(path.name for path in wal.iterdir())
        return {
            "there": (pgdata / _CONTROL).exists(),
            "signals": [name for name in _SIGNALS if (pgdata / name).exists()],
            "history": [name for name in names if name.endswith(".history")],
            "segments": [name for name in names if _SEGMENT.fullmatch(name)],
        }

    def control(self, pgdata: Path) -> dict[str, str]:
        """Return the values of pg_controldata by label; raise UnreadableError on failure or a bad CRC."""
        result = self._run([str(self.programs / "pg_controldata"), "-D", str(pgdata)])
        if result.returncode or b"CRC checksum does not match" in result.stdout + result.stderr:
            output = (result.stderr or result.stdout).decode(errors="replace").strip()
            raise UnreadableError(output.splitlines()[0] if output else "pg_controldata failed")
        lines = result.stdout.decode(errors="replace").splitlines()
        pairs = (line.partition(":") for line in lines)
        return {label.strip(): value.strip() for label, _, value in pairs}

    def replay(self, pgdata: Path, database: str, query: str) -> list[str]:
        """Run a query on a fully recovered copy of the directory; returns the first column."""
        self.scratch.mkdir(parents=True, exist_ok=True)
        folder = Path(tempfile.mkdtemp(dir=self.scratch))
        try:
            copy = folder / "pgdata"
            self._copy_for_recovery(pgdata, copy)
            return self._query_copy(copy, database, query)
        finally:
            shutil.rmtree(folder, ignore_errors=True)

    def _copy_for_recovery(self, pgdata: Path, copy: Path) -> None:
        """Copy a data directory. A standby's copy is set up to replay its own WAL and then end recovery."""
        if not (pgdata / _CONTROL).exists():
            raise UnreadableError("there is no data directory")
        shutil.copytree(pgdata, copy, symlinks=False, ignore=shutil.ignore_patterns("postmaster.*"))
        copy.chmod(0o700)
        if (copy / "standby.signal").exists():
            (copy / "standby.signal").rename(copy / "recovery.signal")
            # A diverged standby has fetched the history of a timeline that its recovery cannot reach.
            newest_timeline = max(
                (path.name[:8] for path in copy.glob("pg_wal/" + "[0-9A-F]" * 24)), default=""
            )
            for history in copy.glob("pg_wal/*.history"):
                if history.stem > newest_timeline:
                    history.unlink()

    def _query_copy(self, copy: Path, database: str, query: str) -> list[str]:
        """Run a query on the copy with a sandboxed single-user server, and return the first column."""
        # PostgreSQL refuses to run as root, which this process is in its user namespace.
        argv = [find("bwrap"), "--ro-bind", "/", "/", "--dev", "/dev", "--proc", "/proc", "--tmpfs", "/tmp"]
        passwd = copy.with_name("passwd")
        passwd.write_text("postgres:x:26:26::/:/bin/sh\n", encoding="ascii")
        argv += ["--ro-bind", str(passwd), "/etc/passwd"]
        argv += ["--bind", str(copy.parent), "/mnt", "--unshare-all", "--uid", "26", "--gid", "26"]
        argv += ["--die-with-parent", "--", str(self.programs / "postgres"), "--single", "-D", "/mnt/pgdata"]
        for setting in _REPLAY_SETTINGS:
            argv += ["-c", setting]
        result = self._run([*argv, database], query.replace("\n", " ").encode() + b"\n")
        if result.returncode:
            log_lines = result.stderr.decode(errors="replace").strip().splitlines()
            errors = [line for line in log_lines if re.search(r"\b(PANIC|FATAL|ERROR):", line)]
            raise UnreadableError((errors or log_lines or ["postgres failed"])[-1])
        return _RESULT.findall(result.stdout.decode(errors="replace"))

    @staticmethod
    def _run(argv: list[str], stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        return subprocess.run(
            argv,
            input=stdin,
            capture_output=True,
            check=False,
            timeout=_TIMEOUT_SECONDS,
            env={**os.environ, "LC_ALL": "C"},
        )
