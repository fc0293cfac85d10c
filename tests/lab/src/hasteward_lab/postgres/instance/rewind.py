"""Rejoins a former primary with pg_rewind. There is no fallback if that fails."""

from __future__ import annotations

import shutil
from collections.abc import Callable

from . import logs
from .server import run
from .settings import Settings, conninfo

_PAUSES = (5.0, 10.0, 20.0)


def archive_ready(settings: Settings) -> None:
    """Archive all ready segments first: WAL that is rewound may be needed from the archive."""
    folder = settings.wal / "archive_status"
    if not folder.exists():
        return
    for path in sorted(folder.glob("*.ready")):
        code = run(["/controller/manager", "wal-archive", "--force", f"pg_wal/{path.stem}"], "wal-archive")
        if code:
            raise RewindError(f"cannot archive {path.stem}")
        path.rename(path.with_suffix(".done"))


class RewindError(Exception):
    """The data directory could not be brought onto the primary's timeline."""


def rewind(settings: Settings, *, retries: bool, pause: Callable[[float], None]) -> None:
    """Run pg_rewind against the primary, and raise RewindError if it fails.

    With `retries`, retry three times, as some operator versions do. If a failed attempt has emptied
    pg_control, the file is restored.
    """
    control = settings.pgdata / "global/pg_control"
    control_backup = settings.pgdata / "global/pg_control.orig"
    shutil.copyfile(control, control_backup)
    # The file may be read-only to block ALTER SYSTEM, which would make pg_rewind fail midway.
    (settings.pgdata / "postgresql.auto.conf").chmod(0o600)
    argv = [
        "pg_rewind",
        "-P",
        "--source-server",
        conninfo(settings.service, settings.pod),
        "--target-pgdata",
        str(settings.pgdata),
        "--restore-target-wal",
    ]
    pauses = _PAUSES if retries else ()
    try:
        for wait in (*pauses, None):  # no pause follows the last attempt
            if run(argv, "pg_rewind") == 0:
                return
            if control.stat().st_size == 0:
                shutil.copyfile(control_backup, control)
            if wait is not None:
                pause(wait)
    finally:
        control_backup.unlink(missing_ok=True)
    logs.emit("pg_rewind", "Failed to execute pg_rewind", "error")
    raise RewindError("pg_rewind failed")
