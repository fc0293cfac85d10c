"""Names what ``spec.myCnf`` lacks for point-in-time recovery. mariadb-operator sets none of it for Galera."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from hasteward import EngineContext, Refused
from hasteward_sql import mysql

SAME_IDS = "wsrep_gtid_mode=ON"
#: the line for ``spec.myCnf`` of each variable; no recovery is possible without these
_REQUIRED = {"log_bin": "log_bin", "log_slave_updates": "log_slave_updates=ON"}
_ADVISED = {"wsrep_gtid_mode": SAME_IDS, "sync_binlog": "sync_binlog=1"}


def missing_settings(context: EngineContext, server: mysql.Server) -> list[str]:
    """Return the required and the advised lines whose variables are off."""
    lines = _REQUIRED | _ADVISED
    if not server.galera:
        del lines["wsrep_gtid_mode"]
    (values,) = server.table(context, "SELECT " + ", ".join(f"@@GLOBAL.{name}" for name in lines))
    return [line for line, value in zip(lines.values(), values, strict=True) if value in {"0", "OFF"}]


@contextmanager
def naming_settings(context: EngineContext, server: mysql.Server | None) -> Iterator[None]:
    """Give a refusal of the server's log the remedy for a MariaDB object."""
    try:
        yield
    except Refused as refusal:
        if server and refusal.code in {"recovery.off", "recovery.log_filtered"}:
            missing = missing_settings(context, server)
            if not set(missing).isdisjoint(_REQUIRED.values()):
                refusal.hint = f"add {', '.join(missing)} to spec.myCnf of the MariaDB, and make a backup"
        raise
