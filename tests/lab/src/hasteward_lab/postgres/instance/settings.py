"""Where things are inside a database pod, and what the lab tells its instance manager."""

from __future__ import annotations

import json
import os
from dataclasses import dataclass
from pathlib import Path
from typing import Any

CONTROLLER = Path("/controller")
CERTIFICATES = CONTROLLER / "certificates"
SOCKETS = CONTROLLER / "run"
LOGS = CONTROLLER / "log"
HANDSHAKE = CONTROLLER / "tmp/lab.json"
OBJECT_STORE = Path("/srv/object-store")
#: leads to the server's folder in the object store from which WAL is restored
ARCHIVE_LINK = CONTROLLER / "tmp/archive"
DATA = Path("/var/lib/postgresql/data")
WAL_VOLUME = Path("/var/lib/postgresql/wal")
TABLESPACES = Path("/var/lib/postgresql/tablespaces")
REPLICATION_USER = "streaming_replica"
LOCAL_PORT = 8010
STATUS_PORT = 8000


@dataclass(frozen=True)
class Settings:
    """The identity and paths of this instance."""

    pod: str
    namespace: str
    cluster: str
    pgdata: Path
    door: tuple[str, int]
    token: str

    @property
    def service(self) -> str:
        """The name under which the primary is reached."""
        return f"{self.cluster}-rw"

    @property
    def wal(self) -> Path:
        """The folder of the write-ahead log, on whatever volume it is."""
        return self.pgdata / "pg_wal"

    @property
    def standby_signal(self) -> Path:
        """The file that makes a data directory a replica's."""
        return self.pgdata / "standby.signal"

    def holds_primary(self) -> bool:
        """Whether the data directory is a primary's, judged only by the absence of standby.signal."""
        return not self.standby_signal.exists()


def read() -> Settings:
    """Read the settings from the container's environment and the lab's handshake file."""
    handshake: dict[str, Any] = json.loads(HANDSHAKE.read_bytes())
    env = os.environ
    return Settings(
        pod=env["POD_NAME"],
        namespace=env["NAMESPACE"],
        cluster=env["CLUSTER_NAME"],
        pgdata=Path(env["PGDATA"]),
        door=(handshake["host"], int(handshake["port"])),
        token=handshake["token"],
    )


def slot_name(prefix: str, pod: str) -> str:
    """Return a member's replication slot name. Each run of invalid characters becomes one underscore."""
    name = ""
    previous_was_invalid = False
    for char in pod.lower():
        is_valid = (char.isascii() and char.isalnum()) or char == "_"
        if is_valid:
            name += char
        elif not previous_was_invalid:
            name += "_"
        previous_was_invalid = not is_valid
    return prefix + name


def conninfo(host: str, application: str) -> str:
    """Return the connection string with which the replication user connects to `host`."""
    parts = {
        "host": host,
        "user": REPLICATION_USER,
        "port": "5432",
        "sslkey": f"{CERTIFICATES}/{REPLICATION_USER}.key",
        "sslcert": f"{CERTIFICATES}/{REPLICATION_USER}.crt",
        "sslrootcert": f"{CERTIFICATES}/server-ca.crt",
        "application_name": application,
        "sslmode": "verify-ca",
        "dbname": "postgres",
        "tcp_user_timeout": "5000",
    }
    return " ".join(f"{key}={value}" for key, value in parts.items())
