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
_LOG_DRAIN_DELAY = 0.2


def restore() -> int:
    """Try the recovery once, and return the exit status. After a failure, the Job starts from scratch."""
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    logs.follow_collector()
    try:
        _restore(read())
    except (OSError, wire.ServerError) as error:
        time.sleep(_LOG_DRAIN_DELAY)
        logs.error("Error while restoring a backup", error=str(error))
        logs.error("restore error", error=f"while restoring cluster: {error}")
        return 1
    logs.info("restore command execution completed without errors")
    return 0


def _restore(settings: Settings) -> None:
    """Unpack a base backup, replay WAL to the target, set up the accounts, and stop the server."""
    door = Door(settings)
    context = door.cluster() or {}
    recovery = context["cluster"]["spec"]["bootstrap"]["recovery"]
    target = recovery.get("recoveryTarget") or {}
    commands.make_room(settings)
    if context["archive"] and any(archive.folder(context["archive"]).glob("wals/*")):
        raise OSError("WAL archive check failed: Expected empty archive")
    logs.info("Recovering from external cluster", sourceName=recovery.get("source"))
    source = archive.folder(context["source"])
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
    _configure(settings, context, target)
    server = Server(settings)
    server.start()
    _wait_until_promoted(server)
    # The second start matters: its checkpoints remove replayed WAL and overwrite pg_control.
    _stop(server)
    server.start()
    _wait_until_promoted(server)
    _make_application(server, recovery)
    for statement in door.initial_sql():
        server.sql(statement, 60.0)
    _stop(server)
    commands.mark_initialized(settings)


def choose(catalog: list[Object], target: Object) -> Object:
    """Return the base backup that the recovery target names, or else the newest backup before the target.

    If the target names a timeline, only backups of that timeline qualify. Raise OSError if none does.
    """
    if wanted := target.get("backupID"):
        for backup in catalog:
            if backup["backup_id"] == wanted:
                return backup
        raise OSError(f"no backup found with ID {wanted}")
    for backup in reversed(catalog):
        if target.get("targetTLI", "") not in {"", "latest", str(backup["timeline"])}:
            continue
        if target.get("targetTime") and _parse_time(backup["end_time_iso"]) > _parse_time(
            target["targetTime"]
        ):
            continue
        if not target.get("targetLSN") or archive.lsn(backup["end_xlog"]) < archive.lsn(target["targetLSN"]):
            return backup
    raise OSError("no target backup found")


def _parse_time(text: str) -> dt.datetime:
    """Parse an ISO 8601 time, assuming UTC if it has no time zone."""
    parsed = dt.datetime.fromisoformat(text)
    return parsed.replace(tzinfo=parsed.tzinfo or dt.UTC)


def _unpack(backup: Path, settings: Settings) -> None:
    """Extract a base backup and its tablespaces, and move pg_wal to the WAL volume if there is one."""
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


def _configure(settings: Settings, context: Object, target: Object) -> None:
    """Write the configuration that replays the source's archive to `target` and then promotes.

    The new Cluster's parameters replace the source's, but values set with ALTER SYSTEM stay in force.
    """
    tablespaces.make_folders(context["cluster"])
    conf.write(settings, context)
    archive.restore_from(context["source"])
    values = {f"recovery_target_{name}": target[key] for key, name in _TARGETS.items() if target.get(key)}
    if target.get("targetTime"):
        values["recovery_target_time"] = _parse_time(target["targetTime"]).isoformat(" ")
    if target.get("targetImmediate"):
        values["recovery_target"] = "immediate"
    values["recovery_target_inclusive"] = not target.get("exclusive")
    values |= {"recovery_target_action": "promote", "restore_command": conf.RESTORE_COMMAND}
    # A failing archiver delays the shutdown by seconds, so it runs only where its WAL is wanted later.
    if context["archive"]:
        values["archive_command"] = "false"
    else:
        values["archive_mode"] = "off"
    control = conf.control_data(settings.pgdata)
    from_spec = context["cluster"]["spec"].get("postgresql", {}).get("parameters", {})
    for key, name in _ENFORCED.items():
        values[name] = max(int(control[f"{key} setting"]), int(from_spec.get(name, 0)))
    text = "".join(f"{name} = '{value}'\n" for name, value in values.items())
    logs.info("Generated recovery configuration", configuration=text)
    (settings.pgdata / "override.conf").write_text(text, encoding="utf-8")
    (settings.pgdata / "recovery.signal").touch(mode=0o600)


def _stop(server: Server) -> None:
    server.checkpoint()
    server.stop(fast(60.0))


def _wait_until_promoted(server: Server) -> None:
    try:
        while server.wait_accepting(float("inf")):
            if server.sql("SELECT pg_is_in_recovery()", 60.0) == [["f"]]:
                return
            time.sleep(0.1)
    except (OSError, wire.ServerError) as error:
        raise OSError(f"while waiting for PostgreSQL to stop recovery mode: {error}") from error
    raise OSError("while activating instance: error starting PostgreSQL instance: exit status 1")


def application(recovery: Object) -> tuple[str, str]:
    """Return the application's database and its owner, with the operator's defaults."""
    database = recovery.get("database") or "app"
    return database, recovery.get("owner") or database


def _make_application(server: Server, recovery: Object) -> None:
    """Create the application's role and database if the recovered data lacks them."""
    database, owner = application(recovery)
    logs.info("Configuring new PostgreSQL instance")
    if [owner] not in server.sql("SELECT rolname FROM pg_roles", 60.0):
        server.sql(f'CREATE ROLE "{owner}" LOGIN', 60.0)
    if [database] not in server.sql("SELECT datname FROM pg_database", 60.0):
        server.sql(f'CREATE DATABASE "{database}" OWNER "{owner}"', 60.0)
