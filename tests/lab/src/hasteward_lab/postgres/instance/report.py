"""The `/pg/status` report, the operator's only source of information about a server."""

from __future__ import annotations

from typing import Any

from . import wire
from .archive import lsn
from .settings import Settings

Report = dict[str, Any]

_COMMON = (
    "SELECT pg_is_in_recovery(), (SELECT system_identifier FROM pg_control_system()), "
    "(SELECT timeline_id FROM pg_control_checkpoint()), "
    "EXISTS(SELECT 1 FROM pg_settings WHERE pending_restart), "
    "current_setting('cnpg.config_sha256', true), "
    "CASE WHEN pg_is_in_recovery() THEN '' ELSE pg_current_wal_lsn()::text END, "
    "CASE WHEN pg_is_in_recovery() THEN coalesce(pg_last_wal_receive_lsn(), '0/0')::text ELSE '' END, "
    "CASE WHEN pg_is_in_recovery() THEN coalesce(pg_last_wal_replay_lsn(), '0/0')::text ELSE '' END, "
    "CASE WHEN pg_is_in_recovery() THEN pg_is_wal_replay_paused() ELSE false END, "
    "EXISTS(SELECT 1 FROM pg_stat_wal_receiver), "
    "CASE WHEN pg_is_in_recovery() THEN '' ELSE pg_walfile_name(pg_current_wal_lsn()) END"
)
_ARCHIVER = (
    "SELECT coalesce(last_archived_wal, ''), coalesce(last_archived_time::text, ''), "
    "coalesce(last_failed_wal, ''), coalesce(last_failed_time::text, ''), "
    "coalesce(last_archived_time >= coalesce(last_failed_time, '-infinity'), false) FROM pg_stat_archiver"
)
_REPLICATION = (
    "SELECT application_name, state, sent_lsn, write_lsn, flush_lsn, replay_lsn, sync_state, sync_priority "
    "FROM pg_stat_replication WHERE usename = 'streaming_replica'"
)
_SLOTS = (
    "SELECT slot_name, slot_type, active, restart_lsn, wal_status, safe_wal_size FROM pg_replication_slots"
)


def _is_true(value: str | None) -> bool:
    return value == "t"


def ready_wal_files(settings: Settings) -> int:
    """Return the number of WAL files that wait to be archived."""
    folder = settings.wal / "archive_status"
    return sum(1 for _ in folder.glob("*.ready")) if folder.exists() else 0


def ask(settings: Settings) -> Report:
    """Query the local server for its status report; raise OSError or ServerError on failure."""
    with wire.Connection(timeout=4.0) as connection:
        (row,) = connection.query(_COMMON)
        primary = row[0] == "f"
        report: Report = {
            "systemID": row[1],
            "isPrimary": primary,
            "timeLineID": int(row[2] or 0),
            "pendingRestart": _is_true(row[3]),
            "loadedConfigurationHash": row[4] or "",
            "currentLsn": row[5],
            "receivedLsn": row[6],
            "replayLsn": row[7],
            "replayPaused": _is_true(row[8]),
            "isWalReceiverActive": _is_true(row[9]),
            "currentWAL": row[10],
            "readyWalFiles": ready_wal_files(settings),
        }
        if primary:
            report.update(_primary_fields(connection))
        elif divergence := _divergence(settings, report["replayLsn"]):
            report["divergence"] = divergence
    return {key: value for key, value in report.items() if value != ""}


def _divergence(settings: Settings, replayed: str) -> Report | None:
    """Describe why a standby cannot switch to the newest timeline whose history it has; None if it can."""
    # A segment's name has 24 hex digits, of which the first 8 are its timeline.
    segments = settings.wal.glob("[0-9A-F]" * 24)
    own_timeline = max((int(path.name[:8], 16) for path in segments), default=0)
    history = max(settings.wal.glob("*.history"), default=None)
    if history is None or not 0 < own_timeline < int(history.stem, 16):
        return None
    fork = _fork_lsn(history.read_text(encoding="utf-8"), own_timeline)
    if fork and lsn(replayed) <= lsn(fork):
        return None
    return {
        "timeLineID": own_timeline,
        "primaryTimeLineID": int(history.stem, 16),
        "forkLSN": fork,
        "replayLSN": replayed,
    }


def _fork_lsn(history: str, timeline: int) -> str:
    """Return the LSN at which a history file leaves `timeline`, or "" if it does not list that timeline.

    A line of the file looks like `1  0/3000060  no recovery target specified`.
    """
    for line in history.splitlines():
        fields = line.split()
        if fields and fields[0] == str(timeline):
            return fields[1]
    return ""


def _primary_fields(connection: wire.Connection) -> Report:
    """Return the fields that only a primary reports: archiver, standbys and replication slots."""
    archived, archived_at, failed, failed_at, is_archiving = connection.query(_ARCHIVER)[0]
    names = ("applicationName", "state", "sentLsn", "writeLsn", "flushLsn", "replayLsn", "syncState")
    replication = [
        {**dict(zip(names, row, strict=False)), "syncPriority": row[7]}
        for row in connection.query(_REPLICATION)
    ]
    slots = [
        {
            "slotName": row[0],
            "slotType": row[1],
            "active": _is_true(row[2]),
            "restartLsn": row[3] or "",
            "walStatus": row[4] or "",
            "safeWalSize": int(row[5]) if row[5] else None,
        }
        for row in connection.query(_SLOTS)
    ]
    return {
        "lastArchivedWAL": archived,
        "lastArchivedWALTime": archived_at,
        "lastFailedWAL": failed,
        "lastFailedWALTime": failed_at,
        "isArchivingWAL": _is_true(is_archiving),
        "replicationInfo": replication,
        "replicationSlotsInfo": slots,
    }
