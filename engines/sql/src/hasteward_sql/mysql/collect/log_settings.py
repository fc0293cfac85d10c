"""The settings that turn a server's binary log on and keep it from filling the disk, and where they go."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import timedelta

from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.facts.session_settings import (
    AUTO_PURGE,
    BASEDIR,
    EXPIRY_DAYS,
    EXPIRY_SECONDS,
    REPLICAS_FOR_PURGE,
    SIZE_LIMITS,
)

#: it outlasts a weekend's outage of the repository
ADVISED_EXPIRY = timedelta(days=3)
RDS_RETENTION = "binlog retention hours"
#: With the prefix, a release before MariaDB 11.4 ignores the line, and does not refuse to start.
PURGE_WITHOUT_REPLICAS = f"loose_{REPLICAS_FOR_PURGE}=0"
_DAY = timedelta(days=1)
#: what the `BASEDIR` of Amazon's servers contains
_RDS = "/rdsdbbin/"
_AURORA = "/rdsdbbin/oscar"


def is_rds(server: Server) -> bool:
    """Return whether this is Amazon RDS or Aurora. Its procedures cannot tell: a login may not see them."""
    return _RDS in server.found.get(BASEDIR, "")


def settings_place(server: Server) -> str:
    """Return where the user sets this server's variables."""
    return "the parameter group" if is_rds(server) else "the server's option file"


def with_restart(server: Server) -> str:
    """Return the end of a hint that changes a setting of the log which needs a restart."""
    return f"in {settings_place(server)}, restart the server, and make a backup"


def how_to_log(server: Server) -> str:
    """Return the hint for a server that writes no binary log."""
    if not is_rds(server):
        more_settings = "".join(f", {line}" for line in _logging_lines(server))
        return f"set log_bin{more_settings} in the server's option file, restart it, and make a backup"
    retention = rds_retention_sql(ADVISED_EXPIRY // timedelta(hours=1))
    if _AURORA in server.found[BASEDIR]:
        first = "set binlog_format=ROW in Aurora's cluster parameter group, reboot the writer"
    else:
        first = "turn on the automated backups of RDS, set binlog_format=ROW in the parameter group"
    return f"{first}, {retention}, and make a backup"


def _logging_lines(server: Server) -> list[str]:
    """Return the options that a server needs beside ``log_bin``."""
    lines = purge_lines(server.found)
    if server.galera:
        return ["log_slave_updates=ON", *lines]
    if server.flavour is Flavour.MARIADB and REPLICAS_FOR_PURGE not in server.found:
        lines.append(PURGE_WITHOUT_REPLICAS)  # or an upgrade would end the purges
    return ["binlog_format=ROW", *lines] if server.flavour is Flavour.MARIADB else lines


def rds_retention_sql(hours: int) -> str:
    """Return the statement that makes Amazon RDS keep its logs for so long."""
    return f"CALL mysql.rds_set_configuration('{RDS_RETENTION}', {hours})"


def expiry_of(variables: Mapping[str, str]) -> timedelta | None:
    """Return the age at which a server with these variables purges a log file; None if it never does."""
    if variables.get(AUTO_PURGE) == "OFF":
        return None
    seconds = float(variables.get(EXPIRY_SECONDS, 0))
    days = float(variables.get(EXPIRY_DAYS, 0))
    return timedelta(seconds=seconds) or timedelta(days=days) or None


def has_limit(variables: Mapping[str, str]) -> bool:
    """Return whether the age or the total size of the log files is limited."""
    return expiry_of(variables) is not None or any(int(variables.get(name, 0)) for name in SIZE_LIMITS)


def expiry_line(variables: Mapping[str, str], keep_for: timedelta = timedelta()) -> str:
    """Return the option that keeps the logs for the advised time, and at least for `keep_for`."""
    expiry = max(ADVISED_EXPIRY, keep_for)
    if EXPIRY_SECONDS in variables:
        return f"{EXPIRY_SECONDS}={expiry.total_seconds():.0f}"
    return f"{EXPIRY_DAYS}={-(-expiry // _DAY)}"  # before MariaDB 10.6


def purge_lines(
    variables: Mapping[str, str], keep_for: timedelta = timedelta(), *, replicas: int = 0
) -> list[str]:
    """Return the options without which a server that has so many `replicas` never purges a log file."""
    lines = []
    if not has_limit(variables):
        if variables.get(AUTO_PURGE) == "OFF":
            lines.append(f"{AUTO_PURGE}=ON")
        if not has_limit({**variables, AUTO_PURGE: "ON"}):
            lines.append(expiry_line(variables, keep_for))
    if int(variables.get(REPLICAS_FOR_PURGE, 0)) > replicas:
        lines.append(PURGE_WITHOUT_REPLICAS)
    return lines


def own_domain_line(variables: Mapping[str, str]) -> str:
    """Return the option that keeps a Galera member's local ids apart from the cluster's; "" if they are.

    Under ``wsrep_gtid_mode``, a write that Galera does not replicate, as to an Aria table, takes the next
    number of ``gtid_domain_id``. If that is Galera's domain too, Galera issues the number again.
    """
    shared = int(variables["wsrep_gtid_domain_id"])
    return f"gtid_domain_id={shared + 1}" if int(variables["gtid_domain_id"]) == shared else ""
