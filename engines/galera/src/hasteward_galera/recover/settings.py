"""Names what ``spec.myCnf`` lacks for point-in-time recovery. mariadb-operator sets none of it for Galera."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from hasteward import EngineContext, Refused
from hasteward_sql import mysql
from hasteward_sql.mysql import own_domain_line, purge_lines

MY_CNF = "spec.myCnf of the MariaDB"
SAME_IDS = "wsrep_gtid_mode=ON"
#: the line for ``spec.myCnf`` of each variable; no recovery is possible without these
_REQUIRED = {"log_bin": "log_bin", "log_slave_updates": "log_slave_updates=ON"}
_ADVISED = {"wsrep_gtid_mode": SAME_IDS, "sync_binlog": "sync_binlog=1"}
_DOMAINS = ("gtid_domain_id", "wsrep_gtid_domain_id")


def missing_settings(context: EngineContext, server: mysql.Server) -> list[str]:
    """Return the required and the advised lines that the server lacks."""
    lines = _REQUIRED | _ADVISED
    if not server.galera:
        del lines["wsrep_gtid_mode"]
    values = _read_variables(context, server, [*lines, *(_DOMAINS if server.galera else ())])
    missing = [line for name, line in lines.items() if values[name] in {"0", "OFF"}]
    if server.galera and (line := own_domain_line(values)):
        missing.append(line)
    # The replicas get the same lines, and have no replicas of their own.
    return missing + purge_lines(server.found)


def is_shared_id(context: EngineContext, server: mysql.Server, gtid: str) -> bool:
    """Return whether this id means the same transaction on every member. Local writes are numbered apart."""
    mode, domain = _read_variables(context, server, ["wsrep_gtid_mode", "wsrep_gtid_domain_id"]).values()
    return mode not in {"0", "OFF"} and gtid.partition("-")[0] == domain


def _read_variables(context: EngineContext, server: mysql.Server, names: Sequence[str]) -> dict[str, str]:
    (values,) = server.table(context, "SELECT " + ", ".join(f"@@GLOBAL.{name}" for name in names))
    return dict(zip(names, values, strict=True))


@contextmanager
def naming_settings(context: EngineContext, server: mysql.Server | None) -> Iterator[None]:
    """Give a refusal of the server's log the remedy for a MariaDB object."""
    try:
        yield
    except Refused as refusal:
        if server and refusal.code in {"recovery.off", "recovery.log_filtered"}:
            missing = missing_settings(context, server)
            if not set(missing).isdisjoint(_REQUIRED.values()):
                refusal.hint = f"add {', '.join(missing)} to {MY_CNF}, and make a backup"
        raise
