"""The Job of `bootstrap.recovery`: unpack a base backup, replay the archive, promote, and stop."""

from __future__ import annotations

import datetime as dt
import shutil
import signal
import sys
import time
from pathlib import Path
from typing import Any

from . import archive, commands, conf, logs, tablespaces, wire
from .door import Door
from .server import Server, fast, run
from .settings import WAL_VOLUME, Settings, read

Object = dict[str, Any]

_TARGETS = {"targetTLI": "timeline", "targetXID": "xid", "targetName": "name", "targetLSN": "lsn"}
#: A replay needs these at least as high as the source had them; by their names in `pg_controldata`.
_ENFORCED = {
    "max_connections": "max_connections",
    "max_wal_senders": "max_wal_senders",
    "max_worker_processes": "max_worker_processes",
    "max_prepared_xacts": "max_prepared_transactions",
    "max_locks_per_xact": "max_locks_per_transaction",
}
#: A lab-only file in the server's folder: while it exists, a recovery waits before its replay.
HOLD = "hold"
_DRAIN = 0.2


def restore() -> int:
    """One attempt. After a failure the Job starts another from the beginning."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    logs.follow_collector()
    try:
        _restore(read())
    except (OSError, wire.ServerError) as error:
        time.sleep(_DRAIN)
        logs.error("Error while restoring a backup", error=str(error))
        logs.error("restore error", error=f"while restoring cluster: {error}")
        return 1
    logs.info("restore command execution completed without errors")
    return 0


def _restore(settings: Settings) -> None:
    door = Door(settings)
    told = door.cluster() or {}
    recovery = told["cluster"]["spec"]["bootstrap"]["recovery"]
    target = recovery.get("recoveryTarget") or {}
    commands.make_room(settings)
    if told["archive"] and any(archive.folder(told["archive"]).glob("wals/*")):
        raise OSError("WAL archive check failed: Expected empty archive")
    logs.info("Recovering from external cluster", sourceName=recovery.get("source"))
    source = archive.folder(told["source"])
    backup = choose(archive.catalog(source), target)
    logs.info("Target backup found", backup=backup)
    if not (source / "wals" / backup["begin_wal"]).exists():
        raise OSError(
            "encountered an error while checking the presence of first needed WAL in the archive: "
            f"object storage or file not found {backup['begin_wal']}: WAL not found"
        )
    _unpack(source / "base" / backup["backup_id"], settings)
    while (source / HOLD).exists():
        time.sleep(0.1)
    _configure(settings, told, target)
    server = Server(settings)
    server.start()
    _until_promoted(server)
    # The second start matters: its checkpoints remove replayed WAL and overwrite pg_control.
    _stop(server)
    server.start()
    _until_promoted(server)
    _make_application(server, recovery)
    for statement in door.initial_sql():
        server.sql(statement, 60.0)
    _stop(server)
    commands.mark_initialized(settings)


def choose(catalog: list[Object], target: Object) -> Object:
    """The named base backup, or the newest before the target. A target timeline admits only its own."""
    if wanted := target.get("backupID"):
        for backup in catalog:
            if backup["backup_id"] == wanted:
                return backup
        raise OSError(f"no backup found with ID {wanted}")
    for backup in reversed(catalog):
        if target.get("targetTLI", "") not in {"", "latest", str(backup["timeline"])}:
            continue
        if target.get("targetTime") and _time(backup["end_time_iso"]) > _time(target["targetTime"]):
            continue
        if not target.get("targetLSN") or archive.lsn(backup["end_xlog"]) < archive.lsn(target["targetLSN"]):
            return backup
    raise OSError("no target backup found")


def _time(text: str) -> dt.datetime:
    parsed = dt.datetime.fromisoformat(text)
    return parsed.replace(tzinfo=parsed.tzinfo or dt.UTC)


def _unpack(backup: Path, settings: Settings) -> None:
    logs.info("Starting barman-cloud-restore")
    _untar(backup / "base.tar", settings.pgdata)
    for line in (settings.pgdata / "tablespace_map").read_text(encoding="utf-8").splitlines():
        oid, path = line.split(" ", 1)
        _untar(backup / f"{oid}.tar", Path(path))
    settings.standby_signal.unlink(missing_ok=True)
    if WAL_VOLUME.exists():
        settings.wal.symlink_to(shutil.move(settings.wal, commands.wal_folder()))
    logs.info("Restore completed")


def _untar(tar: Path, folder: Path) -> None:
    for argv in (["mkdir", "-pm700", str(folder)], ["tar", "-xf", str(tar), "-C", str(folder)]):
        if run(argv, "barman-cloud-restore"):
            raise OSError("General error (exit code 4)")


def _configure(settings: Settings, told: Object, target: Object) -> None:
    """The new Cluster's parameters replace the source's, but what ALTER SYSTEM set there stays in force."""
    tablespaces.make_folders(told["cluster"])
    conf.write(settings, told)
    archive.restore_from(told["source"])
    values = {f"recovery_target_{name}": target[key] for key, name in _TARGETS.items() if target.get(key)}
    if target.get("targetTime"):
        values["recovery_target_time"] = _time(target["targetTime"]).isoformat(" ")
    if target.get("targetImmediate"):
        values["recovery_target"] = "immediate"
    values["recovery_target_inclusive"] = not target.get("exclusive")
    values |= {"recovery_target_action": "promote", "restore_command": conf.RESTORE_COMMAND}
    # A failing archiver delays the shutdown by seconds, so it runs only where its WAL is wanted later.
    values |= {"archive_command": "false"} if told["archive"] else {"archive_mode": "off"}
    control = conf.control_data(settings.pgdata)
    wished = told["cluster"]["spec"].get("postgresql", {}).get("parameters", {})
    for key, name in _ENFORCED.items():
        values[name] = max(int(control[f"{key} setting"]), int(wished.get(name, 0)))
    text = "".join(f"{name} = '{value}'\n" for name, value in values.items())
    logs.info("Generated recovery configuration", configuration=text)
    (settings.pgdata / "override.conf").write_text(text, encoding="utf-8")
    (settings.pgdata / "recovery.signal").touch(mode=0o600)


def _stop(server: Server) -> None:
    server.checkpoint()
    server.stop(fast(60.0))


def _until_promoted(server: Server) -> None:
    try:
        while server.wait_accepting(float("inf")):
            if server.sql("SELECT pg_is_in_recovery()", 60.0) == [["f"]]:
                return
            time.sleep(0.1)
    except (OSError, wire.ServerError) as error:
        raise OSError(f"while waiting for PostgreSQL to stop recovery mode: {error}") from error
    raise OSError("while activating instance: error starting PostgreSQL instance: exit status 1")


def application(recovery: Object) -> tuple[str, str]:
    """The application's database and its owner, with the operator's defaults."""
    database = recovery.get("database") or "app"
    return database, recovery.get("owner") or database


def _make_application(server: Server, recovery: Object) -> None:
    """Create that role and database if the recovered data lacks them."""
    database, owner = application(recovery)
    logs.info("Configuring new PostgreSQL instance")
    if [owner] not in server.sql("SELECT rolname FROM pg_roles", 60.0):
        server.sql(f'CREATE ROLE "{owner}" LOGIN', 60.0)
    if [database] not in server.sql("SELECT datname FROM pg_database", 60.0):
        server.sql(f'CREATE DATABASE "{database}" OWNER "{owner}"', 60.0)
