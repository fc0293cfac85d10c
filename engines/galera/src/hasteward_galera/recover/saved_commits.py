"""Finds out whether a Galera cluster has kept the commits of the saved logs.

That its numbers have passed the saved ones proves nothing: clients may have written after a restart from a
member that was behind, or an installer on new volumes. A log that a state transfer has begun proves nothing
either, because it opens with the donor's numbers of that time. So the evidence must come from a member whose
own log reaches back to the last saved piece.
"""

from __future__ import annotations

from bisect import bisect_right
from datetime import datetime
from enum import Enum, auto

from hasteward import EngineContext, Refused
from hasteward_galera.facts.galera import has_gtid
from hasteward_galera.recover.members import LogMembers
from hasteward_sql import mysql
from hasteward_sql.mysql import find_logs, gtids_by_domain

_GTIDS = "SELECT @@GLOBAL.wsrep_gtid_mode, @@GLOBAL.gtid_binlog_pos, @@GLOBAL.wsrep_gtid_domain_id"
_STARTED = (
    "SELECT CAST(UNIX_TIMESTAMP() - VARIABLE_VALUE AS SIGNED)"
    " FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'UPTIME'"
)


class Finding(Enum):
    """What the members show about the saved commits."""

    #: a member had them, and has had no state transfer since
    KEPT = auto()
    #: the members whose logs reach back far enough have restarted without them
    BEHIND = auto()
    #: no member's log reaches back far enough
    UNKNOWN = auto()


def read_shared_gtid(context: EngineContext, server: mysql.Server) -> str:
    """Return the member's last GTID of those that all members share; "" without ``wsrep_gtid_mode``."""
    ((mode, position, domain),) = server.table(context, _GTIDS)
    return "" if mode in {"0", "OFF"} else gtids_by_domain(position).get(domain, "")


def find_saved_commits(members: LogMembers, gtid: str, until: datetime, *, is_same_uuid: bool) -> Finding:
    """Ask the members for the commits up to `gtid`, which were saved at `until`.

    Raise Refused if there is no evidence while a member is away that may have some, such as a donor.
    """
    context = members.context
    findings = set()
    for name in members.each_synced():
        server = members.connect(name).server
        # Under another UUID, a server that has not restarted is of a second cluster.
        if _has_run_since(context, server, until):
            finding = Finding.KEPT if is_same_uuid else Finding.UNKNOWN
        else:
            finding = _read_from_log(context, server, gtid, until)
        if finding is Finding.KEPT:
            return finding
        findings.add(finding)
    members.require_none_away()
    return Finding.BEHIND if Finding.BEHIND in findings else Finding.UNKNOWN


def _has_run_since(context: EngineContext, server: mysql.Server, until: datetime) -> bool:
    return int(server.plain(context, _STARTED)) <= until.timestamp()


def _read_from_log(context: EngineContext, server: mysql.Server, gtid: str, until: datetime) -> Finding:
    """Judge a member by the first file that it has opened after `until`. Every restart opens one."""
    try:
        logs = find_logs(context, server)
        files = [file for file, size in logs.sizes.items() if size]
        first_later = bisect_right(files, until.timestamp(), key=logs.created_at)
    except Refused:  # this member's log is off, filtered or damaged
        return Finding.UNKNOWN
    if not 0 < first_later < len(files):
        return Finding.UNKNOWN
    return Finding.KEPT if has_gtid(logs.opening_gtids(files[first_later]), gtid) else Finding.BEHIND
