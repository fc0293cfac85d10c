"""The configuration files of a member, as the instance manager writes them at every start and reconcile."""

from __future__ import annotations

import hashlib
import subprocess
from pathlib import Path
from typing import Any

from . import archive, synchronous
from .settings import CERTIFICATES, REPLICATION_USER, Settings, conninfo, slot_name

_DEFAULTS = {
    "archive_mode": "on",
    "archive_timeout": "5min",
    "dynamic_shared_memory_type": "posix",
    "full_page_writes": "on",
    "log_destination": "csvlog",
    "log_directory": "/controller/log",
    "log_filename": "postgres",
    "log_rotation_age": "0",
    "log_rotation_size": "0",
    "log_truncate_on_rotation": "false",
    "logging_collector": "on",
    "max_connections": "100",
    "max_parallel_workers": "32",
    "max_replication_slots": "32",
    "max_wal_senders": "16",
    "max_worker_processes": "32",
    "password_encryption": "scram-sha-256",
    "shared_memory_type": "mmap",
    "ssl_max_protocol_version": "TLSv1.3",
    "ssl_min_protocol_version": "TLSv1.3",
    # Smaller than the operator's defaults (wal_keep_size 512MB), because the lab's volumes are small.
    "shared_buffers": "64MB",
    "wal_keep_size": "64MB",
    "min_wal_size": "48MB",
    "max_wal_size": "256MB",
    "wal_level": "logical",
    "wal_log_hints": "on",
}
_FIXED = {
    "archive_command": "/controller/manager wal-archive --log-destination /controller/log/postgres.json %p",
    "hot_standby": "on",
    "listen_addresses": "*",
    "port": "5432",
    "restart_after_crash": "off",
    "ssl": "on",
    "ssl_ca_file": f"{CERTIFICATES}/client-ca.crt",
    "ssl_cert_file": f"{CERTIFICATES}/server.crt",
    "ssl_key_file": f"{CERTIFICATES}/server.key",
    "unix_socket_directories": "/controller/run",
}
RESTORE_COMMAND = "/controller/manager wal-restore --log-destination /controller/log/postgres.json %f %p"
_HBA = f"""# Grant local access
local all all peer map=local
# Require client certificate authentication for the streaming_replica user
hostssl postgres {REPLICATION_USER} all cert
hostssl replication {REPLICATION_USER} all cert
{{user}}
# Otherwise use the default authentication method
host all all all scram-sha-256
"""
_IDENT = "# Grant local access\nlocal postgres postgres\n{user}\n"
_INCLUDES = "\n# load CloudNativePG custom.conf\ninclude 'custom.conf'\ninclude 'override.conf'\n"
_ALTER_SYSTEM_PARAMETER_SINCE = 17
# wal_retrieve_retry_interval: PostgreSQL's default of 5 s, scaled by `time_scale`.
_RETRY_MS, _MIN_RETRY_MS = 5000, 250
# Lower bound for timeouts, above the scheduling delays of a busy machine.
_MIN_TIMEOUT_MS = 2500


def major(pgdata: Path) -> int:
    """Return the PostgreSQL major version of a data directory."""
    return int((pgdata / "PG_VERSION").read_text(encoding="ascii").split(".")[0])


def _custom_conf(cluster: dict[str, Any], version: int, extra: dict[str, str]) -> str:
    """Render custom.conf with its hash. The spec overrides defaults and `extra`, but no fixed parameter."""
    spec = cluster.get("spec", {}).get("postgresql", {})
    from_spec: dict[str, str] = {key: str(value) for key, value in spec.get("parameters", {}).items()}
    parameters = {**_DEFAULTS, **extra, **from_spec, **_FIXED}
    if cluster.get("metadata", {}).get("annotations", {}).get("cnpg.io/skipWalArchiving") == "enabled":
        parameters["archive_mode"] = "off"
    if version >= _ALTER_SYSTEM_PARAMETER_SINCE:
        parameters["allow_alter_system"] = "on" if spec.get("enableAlterSystem") else "off"
    if libraries := spec.get("shared_preload_libraries"):
        parameters["shared_preload_libraries"] = ",".join(libraries)
    parameters["synchronous_standby_names"] = synchronous.setting(cluster)
    quoted = {key: value.replace("'", "''") for key, value in parameters.items()}
    text = "".join(f"{key} = '{value}'\n" for key, value in sorted(quoted.items()))
    digest = hashlib.sha256(text.encode()).hexdigest()
    return f"{text}cnpg.config_sha256 = '{digest}'\n"


def _override_conf(settings: Settings, cluster: dict[str, Any]) -> str:
    """Render override.conf, which tells a standby how to follow the primary."""
    parameters = {
        "restore_command": RESTORE_COMMAND,
        "recovery_target_timeline": "latest",
        "primary_conninfo": conninfo(settings.service, settings.pod),
    }
    slots = cluster.get("spec", {}).get("replicationSlots", {}).get("highAvailability", {})
    if slots.get("enabled", True):
        parameters["primary_slot_name"] = slot_name(slots.get("slotPrefix", "_cnpg_"), settings.pod)
    return "".join(f"{key} = '{value}'\n" for key, value in parameters.items())


def _write_if_changed(path: Path, text: str) -> bool:
    """Write the file unless it already has this text, and return whether it was written."""
    try:
        if path.read_text(encoding="utf-8") == text:
            return False
    except OSError, ValueError:
        pass
    path.write_text(text, encoding="utf-8")
    path.chmod(0o600)
    return True


def write(settings: Settings, context: dict[str, Any]) -> bool:
    """Write the configuration files from the result of `Door.cluster`, and return whether any changed."""
    cluster = context["cluster"]
    pgdata = settings.pgdata
    spec = cluster.get("spec", {}).get("postgresql", {})
    lines = {name: "\n".join(spec.get(name, [])) for name in ("pg_hba", "pg_ident")}
    # These two come first, so they return to a directory that was emptied.
    changed = [
        _write_if_changed(pgdata / "pg_hba.conf", _HBA.format(user=lines["pg_hba"])),
        _write_if_changed(pgdata / "pg_ident.conf", _IDENT.format(user=lines["pg_ident"])),
    ]
    version = major(pgdata)
    retry_ms = max(_RETRY_MS * float(context.get("scale", 1.0)), _MIN_RETRY_MS)
    extra = {
        "fsync": "on" if context.get("fsync") else "off",
        "wal_retrieve_retry_interval": f"{int(retry_ms)}ms",
        "wal_receiver_timeout": f"{int(max(retry_ms, _MIN_TIMEOUT_MS))}ms",
        "wal_sender_timeout": f"{int(max(retry_ms, _MIN_TIMEOUT_MS))}ms",
    }
    changed += [
        _write_if_changed(pgdata / "custom.conf", _custom_conf(cluster, version, extra)),
        _write_if_changed(pgdata / "override.conf", _override_conf(settings, cluster)),
    ]
    main = pgdata / "postgresql.conf"
    if "include 'override.conf'" not in main.read_text(encoding="utf-8"):
        with main.open("a", encoding="utf-8") as stream:
            stream.write(_INCLUDES)
    _guard_alter_system(pgdata, version, allowed=bool(spec.get("enableAlterSystem")))
    archive.restore_from(context["archive"])
    return any(changed)


def _guard_alter_system(pgdata: Path, version: int, *, allowed: bool) -> None:
    """Before PostgreSQL 17, allow or forbid ALTER SYSTEM in the only way possible: by its file's mode."""
    path = pgdata / "postgresql.auto.conf"
    if version < _ALTER_SYSTEM_PARAMETER_SINCE and path.exists():
        path.chmod(0o600 if allowed else 0o400)


def control_data(pgdata: Path) -> dict[str, str]:
    """Return the output of `pg_controldata` by label, such as `Bytes per WAL segment`; {} if there is
    none.
    """
    result = subprocess.run(["pg_controldata", str(pgdata)], capture_output=True, text=True, check=False)
    pairs = (line.partition(":") for line in result.stdout.splitlines())
    return {key.strip(): value.strip() for key, _, value in pairs}
