"""What the manager does besides running an instance: jobs, and the hooks PostgreSQL calls."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import time
from pathlib import Path
from typing import Any

from . import archive, conf, logs
from .door import Door, DoorError, request
from .server import run
from .settings import LOCAL_PORT, WAL_VOLUME, Settings, conninfo, read

#: A lab-only Cluster annotation that throttles clones, so that tests can observe one in progress.
CLONE_RATE = "lab.hasteward/clone-rate"
#: A lab-only Cluster annotation: the value `failing` makes WAL archiving fail.
ARCHIVE = "lab.hasteward/archive"
# Seconds that pg_basebackup spends in fsync after copying, as for 500 MB on a busy disk.
_FSYNC_SECONDS = 8.0

_LAST_MESSAGE_FILE = Path("/controller/tmp/archiving")


def init() -> int:
    """Make the first data directory of a cluster, with its roles and its database."""
    settings = read()
    door = Door(settings)
    context = door.cluster() or {}
    argv = ["initdb", "-D", str(settings.pgdata), "-U", "postgres", "-E", "UTF8", "--locale=C.UTF-8", "-k"]
    if WAL_VOLUME.exists():
        argv += ["--waldir", str(wal_folder())]
    code = subprocess.run([*argv, "--no-sync"], check=False).returncode
    if code:
        return code
    conf.write(settings, context)
    script = ";\n".join(door.initial_sql()) + ";\n"
    single = ["postgres", "--single", "-F", "-j", "-D", str(settings.pgdata)]
    quiet = ["-c", "archive_mode=off", "-c", "log_min_messages=warning", "postgres"]
    # In single-user mode with -j a statement ends at a semicolon and an empty line.
    result = subprocess.run([*single, *quiet], input=script.replace(";\n", ";\n\n").encode(), check=False)
    mark_initialized(settings)
    return result.returncode


def join() -> int:
    """Clone the primary into this instance's volumes, as a replica."""
    settings = read()
    context = Door(settings).cluster() or {}
    make_room(settings)
    argv = ["pg_basebackup", "-D", str(settings.pgdata), "-d"]
    argv += [conninfo(settings.service, f"{settings.pod}-join"), "-X", "stream", "-c", "fast", "--no-sync"]
    if WAL_VOLUME.exists():
        argv += ["--waldir", str(wal_folder())]
    rate = context["cluster"]["metadata"].get("annotations", {}).get(CLONE_RATE)
    if rate:
        argv += ["--max-rate", rate]
    code = run(argv, "pg_basebackup")
    if code:
        return code
    if rate:
        time.sleep(_FSYNC_SECONDS * float(context["scale"]))
    conf.write(settings, context)
    settings.standby_signal.touch(mode=0o600)
    mark_initialized(settings)
    return 0


def wal_folder() -> Path:
    """Delete any existing pg_wal directory on the WAL volume, and return its path."""
    folder = WAL_VOLUME / "pg_wal"
    shutil.rmtree(folder, ignore_errors=True)
    return folder


def mark_initialized(settings: Settings) -> None:
    """Mark the data directory as this instance's."""
    for path in settings.pgdata.glob("cnpg_initialized-*"):
        path.unlink()
    (settings.pgdata / f"cnpg_initialized-{settings.pod}").touch(mode=0o600)


def make_room(settings: Settings) -> None:
    """Rename a valid data directory out of the way; remove an invalid one."""
    if not settings.pgdata.exists():
        return
    if (settings.pgdata / "PG_VERSION").exists() and conf.control_data(settings.pgdata):
        settings.pgdata.rename(settings.pgdata.with_name(f"pgdata_{time.strftime('%Y%m%d%H%M%S')}"))
    else:
        shutil.rmtree(settings.pgdata)


def wal_archive(argv: list[str]) -> int:
    """Run as PostgreSQL's archive_command, and report the result in the ContinuousArchiving condition.

    Only the current primary may archive, unless `--force` is given. Without a backup configuration there is
    nothing to do, and the command succeeds.
    """
    cluster: dict[str, Any] = {}
    with contextlib.suppress(OSError, ValueError):
        code, body = request(("127.0.0.1", LOCAL_PORT), "GET", "/cache/cluster", timeout=5.0)
        cluster = json.loads(body) if code == 200 else {}
    pod = os.environ.get("POD_NAME", "")
    current = cluster.get("status", {}).get("currentPrimary", "")
    if "--force" not in argv and current != pod:
        logs.emit(
            "wal-archive", "switchover in progress, refusing archiving", "error", currentPrimary=current
        )
        return 1
    try:
        _archive(cluster, argv[-1])
    except (OSError, DoorError) as error:
        logs.emit("wal-archive", str(error), "error")
        _report_archiving(holds=False, message=str(error))
        return 1
    _report_archiving(holds=True, message="Continuous archiving is working")
    return 0


def _archive(cluster: dict[str, Any], path: str) -> None:
    """Archive a WAL file if the Cluster has an object store.

    Raise OSError if the archiver is an unknown plugin, or if a test has asked for archiving to fail.
    """
    spec = cluster.get("spec", {})
    plugins = {plugin["name"]: plugin for plugin in spec.get("plugins", []) if plugin.get("enabled", True)}
    for name, plugin in plugins.items():
        if plugin.get("isWALArchiver") and name != archive.PLUGIN:
            raise OSError(f"requested plugin {name} is not available")
    if cluster.get("metadata", {}).get("annotations", {}).get(ARCHIVE) == "failing":
        raise OSError("unexpected failure invoking barman-cloud-wal-archive: exit status 4")
    if archive.PLUGIN in plugins or spec.get("backup", {}).get("barmanObjectStore"):
        archive.put_wal(path)


def _report_archiving(*, holds: bool, message: str) -> None:
    """Set the ContinuousArchiving condition, unless this message was the last one sent. Ignore errors."""
    outcome = "Success" if holds else "Failing"
    with contextlib.suppress(OSError):
        if _LAST_MESSAGE_FILE.read_text(encoding="utf-8") == message:
            return
    with contextlib.suppress(DoorError, OSError):
        Door(read()).set_condition("ContinuousArchiving", holds, f"ContinuousArchiving{outcome}", message)
        _LAST_MESSAGE_FILE.write_text(message, encoding="utf-8")
