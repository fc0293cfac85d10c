"""How to ask MySQL about its binary log, where it differs from MariaDB."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from hasteward import EngineContext
from hasteward_sql.mysql.collect.client import Flavour, Server
from hasteward_sql.mysql.facts.quoting import account
from hasteward_sql.mysql.facts.session_settings import BINLOG_ENGINE, CONNECTIONS

#: older logs have no commit times
OLDEST = (8, 0)
IN_INNODB = "hasteward cannot read a binary log that is kept in InnoDB (binlog_storage_engine)"
#: the server's lock, the session that watches the log, the dump, and one that is just ending
_CONNECTIONS_NEEDED = 4
_SHOWS_KEYS = "show_gipk_in_create_table_and_information_schema"


@dataclass(frozen=True, slots=True)
class LogEnd:
    """Where the next transaction will be logged, and the GTIDs so far."""

    file: str
    offset: int
    gtids: str

    @classmethod
    def parse(cls, line: str) -> LogEnd:
        """Parse a tab-separated row of SHOW BINARY LOG STATUS: file, offset, filters and GTIDs."""
        file, offset, *_filters, gtids = line.split("\t")
        return cls(file, int(offset), gtids.replace("\\n", ""))


def status_sql(server: Server) -> str:
    """Return the statement that shows the binary log's end and filters. MySQL 8.2 has renamed it."""
    renamed = server.flavour is Flavour.MYSQL and server.release >= (8, 2)
    return "SHOW BINARY LOG STATUS" if renamed else "SHOW MASTER STATUS"


def is_in_innodb(server: Server) -> bool:
    """Return whether MariaDB 12.3 or newer keeps its binary log in InnoDB, where events have no offsets."""
    return server.found.get(BINLOG_ENGINE, "").lower() == "innodb"


def filter_option(status: Sequence[str]) -> str:
    """Return the option that filters the binary log, or "". `status` is the row of `status_sql`."""
    # The row has file, position, binlog_do_db and binlog_ignore_db.
    filters = zip(("binlog_do_db", "binlog_ignore_db"), status[2:], strict=False)
    return next((option for option, schemas in filters if schemas), "")


def grant_sql(server: Server, privileges: Sequence[str]) -> str:
    """Return the statement that gives our user these global privileges."""
    user, host = server.privileges.account or (server.user, "%")
    return f"GRANT {', '.join(privileges)} ON *.* TO {account(user, host)}"


def omits_replicated(context: EngineContext, server: Server) -> bool:
    """Return whether the server is a replica that does not log what it replicates.

    Its binary log then lacks the writes of other servers, so a point-in-time recovery cannot use it.
    """
    word = "replica" if server.release >= (8, 0, 26) else "slave"
    logs_replicated_writes, *replication_channels = server.lines(
        context, f"SELECT @@log_{word}_updates; SHOW {word} STATUS"
    )
    return logs_replicated_writes == "0" and bool(replication_channels)


def position_obstacle(context: EngineContext, server: Server) -> str:
    """Return why no dump of this MySQL server can get a binary log position; "" if nothing prevents it.

    A point-in-time recovery replays the log from that position, so the log must also fit the dump.
    """
    if server.release < OLDEST:
        return "that needs MySQL 8.0 or newer"
    if not server.privileges.has_any(["REPLICATION CLIENT", "SUPER"]):
        return f"{server.user} may not see it: {grant_sql(server, ['REPLICATION CLIENT'])}"
    # The user's connection limit; 0 means none.
    if 0 < int(server.found.get(CONNECTIONS, "0")) < _CONNECTIONS_NEEDED:
        return f"{server.user} needs a {CONNECTIONS} of at least {_CONNECTIONS_NEEDED} to find it"
    if omits_replicated(context, server):
        return "without log_replica_updates, the binary log lacks the writes of other servers"
    if server.table(context, f"SHOW VARIABLES LIKE '{_SHOWS_KEYS}'") == [[_SHOWS_KEYS, "OFF"]]:
        return (
            f"a dump lacks the generated primary keys that the binary log has: SET PERSIST {_SHOWS_KEYS} = ON"
        )
    return ""
