"""A MariaDB with asynchronous replication, whose servers answer as a test says."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Any

from hasteward import Json, PodRef
from hasteward_galera.facts.shell import BINLOG_START
from hasteward_testing.kubernetes import Result

from tests.engines.galera.support.galera_kit import Server, Stage, World

PRIMARY = {"read_only": 0, "logged": "0-10-9", "applied": "", "Master_Host": ""}
REPLICA = {"read_only": 1, "position": "0-10-9", "logged": "", "applied": "0-10-9"}
CHANNEL = {
    "Master_Host": "db-0.db-internal",
    "Master_Server_Id": 10,
    "Slave_IO_Running": "Yes",
    "Slave_SQL_Running": "Yes",
    "Last_IO_Errno": 0,
    "Last_SQL_Errno": 0,
    "Seconds_Behind_Master": 0,
    "SQL_Delay": 0,
    "Using_Gtid": "Current_Pos",
}
DETACHED = {"Master_Host": ""}
PURGED = {"Slave_IO_Running": "No", "Last_IO_Errno": 1236, "Seconds_Behind_Master": "NULL"}


@dataclass
class Replicated(World):
    """db-0 is the primary. `columns` are the answers of each server that differ from a healthy one's."""

    columns: dict[str, dict[str, Any]] = field(default_factory=dict)
    replica: Json = field(default_factory=dict)
    seen: Json = field(default_factory=dict)
    #: the first event with a GTID in the primary's binary logs; None if they cannot be read
    binlog_start: str | None = ""
    strict: int = 1
    agent: str = ""

    def __call__(self, pod: PodRef, argv: Sequence[str], stdin: bytes) -> Result:
        if BINLOG_START not in argv:
            return super().__call__(pod, argv, stdin)
        if self.binlog_start is None:
            return Result(exit_status=1)
        return Result(f"@@ strict 0\n{self.strict}\n@@ gtids 0\n{self.binlog_start}\n".encode())

    def _status(self, server: Server) -> str:
        if not server.answers:
            return super()._status(server)
        row = {"id": 10 + server.number, **REPLICA, **CHANNEL, **(PRIMARY if server.number == 0 else {})}
        row |= self.columns.get(server.name, {})
        tables = [["id", *REPLICA], *([CHANNEL] if row["Master_Host"] else [])]
        lines = ["\t".join(line) for names in tables for line in (names, [str(row[one]) for one in names])]
        return "\n".join(["@@ status 0", "WARNING: of the client", *lines, self._disk(server)])

    def _mariadb(self) -> Json:
        self.conditions.setdefault("ReplicationConfigured", ("True", ""))
        body = super()._mariadb()
        body["spec"] |= {"galera": {}, "replication": {"enabled": True, "replica": self.replica}}
        body["spec"]["replication"]["agent"] = {"image": f"mariadb-operator:{self.agent}"}
        body["status"]["replication"] = {"replicas": self.seen}
        return body


def staged(replica: Json | None = None, primary: Json | None = None, /, **world: Any) -> Stage:
    return Stage(Replicated(columns={"db-0": primary or {}, "db-2": replica or {}}, **world))
