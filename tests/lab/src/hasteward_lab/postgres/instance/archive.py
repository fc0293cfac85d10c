"""Writes WAL and base backups to the folder that stands in for an object store."""

from __future__ import annotations

import datetime as dt
import json
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

from .door import Door
from .settings import ARCHIVE_LINK, OBJECT_STORE, conninfo, read

PLUGIN = "barman-cloud.cloudnative-pg.io"
_SEGMENT_SIZE = 16 << 20


def folder(location: dict[str, str]) -> Path:
    """Return a server's folder in the object store; raise OSError if the operator could not resolve it."""
    if "error" in location:
        raise OSError(location["error"])
    return OBJECT_STORE / location["path"]


def restore_from(location: dict[str, str]) -> None:
    """Point `wal-restore` at an archive. With an empty `location`, it finds no WAL."""
    link = ARCHIVE_LINK.with_suffix(".new")
    link.unlink(missing_ok=True)
    link.symlink_to(OBJECT_STORE / location.get("path", ""))
    link.replace(ARCHIVE_LINK)


def put_wal(path: str) -> None:
    """Archive a WAL segment or history file atomically, as a sparse copy. `path` is relative to PGDATA."""
    wal = read().pgdata / path
    target = _own_archive_folder() / "wals" / wal.name
    target.parent.mkdir(parents=True, exist_ok=True)
    partial = target.parent.with_name(f"upload-{wal.name}")
    if subprocess.run(["cp", "--sparse=always", wal, partial], check=False).returncode:
        raise OSError("unexpected failure invoking barman-cloud-wal-archive: exit status 4")
    partial.replace(target)


def _own_archive_folder() -> Path:
    """Ask the API for the folder to which this Cluster archives."""
    context = Door(read()).cluster() or {}
    return folder(context["archive"])


def _new_backup_folder(server: Path) -> Path:
    """Return a path named after the current second, waiting for the next second if it is taken."""
    while True:
        target = server / "base" / time.strftime("%Y%m%dT%H%M%S", time.gmtime())
        if not target.exists():
            return target
        time.sleep(0.1)


def base_backup() -> int:
    """Take a base backup without WAL, print the catalog, and return the exit status.

    On a standby, nothing waits until the backup's last WAL segment is archived.
    """
    server = _own_archive_folder()
    target = _new_backup_folder(server)
    started = dt.datetime.now(dt.UTC)
    argv = ["pg_basebackup", "-D", str(target), "-Ft", "-X", "none", "-c", "fast", "--no-sync"]
    code = subprocess.run([*argv, "-d", conninfo("127.0.0.1", "barman_cloud_backup")], check=False).returncode
    if code:
        return code
    wal = json.loads((target / "backup_manifest").read_bytes())["WAL-Ranges"][0]
    info = {
        "backup_id": target.name,
        "begin_time_iso": started.isoformat(),
        "end_time_iso": dt.datetime.now(dt.UTC).isoformat(),
        "timeline": wal["Timeline"],
    }
    for side, position in (("begin", wal["Start-LSN"]), ("end", wal["End-LSN"])):
        high, low = lsn(position)
        info[f"{side}_xlog"] = position
        info[f"{side}_wal"] = f"{wal['Timeline']:08X}{high:08X}{low // _SEGMENT_SIZE:08X}"
    (target / "backup.info").write_text(json.dumps(info), encoding="utf-8")
    json.dump(catalog(server), sys.stdout)
    return 0


def catalog(server: Path) -> list[dict[str, Any]]:
    """Return a server's complete base backups, oldest first."""
    return [json.loads(path.read_bytes()) for path in sorted(server.glob("base/*/backup.info"))]


def lsn(text: str) -> list[int]:
    """Parse an LSN such as `0/3000060` into its high and low halves, which compare in WAL order."""
    return [int(half, 16) for half in text.split("/")]
