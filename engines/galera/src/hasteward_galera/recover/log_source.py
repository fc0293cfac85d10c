"""The binary logs of one member, for ``backup --method logs``."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import BinaryIO

from hasteward import ClusterRef, EngineContext, LogBreak, LogPosition, LogRange, LogSource
from hasteward_galera.collect.identity import HISTORY, object_identifiers, volume_identifiers
from hasteward_galera.recover.members import LogMembers
from hasteward_galera.recover.settings import naming_settings
from hasteward_sql.mysql.recovery.binlog.logs import find_logs
from hasteward_sql.mysql.recovery.log_source import BinlogSource

#: the key of `LogRange.details` for Galera's position, which the range has at least reached
_SEQNO = "seqno"


def logs(context: EngineContext, cluster: ClusterRef, wanted: str) -> LogSource:
    """List the logs of the `wanted` member, or of another one if it is gone. Raise if it may be back soon."""
    members = LogMembers(context, cluster)
    facts = members.facts
    if wanted and facts.galera and members.is_gone(wanted):
        wanted = ""
    member = members.connect(wanted)
    with naming_settings(context, member.server):
        listed = find_logs(context, member.server)
    members.require_unchanged(member)

    identifiers = object_identifiers(context, cluster)
    if member.state:
        return _GaleraLogs(
            listed, identifiers | {HISTORY: member.state.uuid}, member.name, member.state.seqno
        )
    if facts.replication:
        return _PrimaryLogs(listed, identifiers, member.name)
    return BinlogSource(listed, identifiers | volume_identifiers(context, facts, member.server), member.name)


@dataclass(frozen=True, slots=True)
class _GaleraLogs(BinlogSource):
    """The logs of a Synced member, which had reached `seqno` before they were listed."""

    seqno: int

    def read(self, start: LogPosition, limit: int, last: LogRange | None, into: BinaryIO) -> LogRange:
        """Read a range, and record Galera's position with it."""
        saved = BinlogSource.read(self, start, limit, last, into)
        return replace(saved, details={**saved.details, _SEQNO: str(self.seqno)})

    def check(self, saved: LogRange, until: datetime) -> LogBreak | None:
        """Look for a break. Galera's position, not the log, tells whether the data is still there.

        A state transfer replaces a member's log, even by an older file of the donor, and loses no data.
        """
        found = BinlogSource.check(self, saved, until)
        if found is None:
            return None
        if self.seqno < int(saved.details.get(_SEQNO, 0)):
            return LogBreak("the cluster has started again from an earlier state", has_data=False)
        if found.has_data:
            return found
        reason = f"{self.member} no longer has what was saved of {saved.file}, as after a state transfer"
        return LogBreak(reason, has_data=True)


class _PrimaryLogs(BinlogSource):
    """The logs of the primary of asynchronous replication."""

    def check(self, saved: LogRange, until: datetime) -> LogBreak | None:
        """Look for a break. The identity stays when all volumes are lost, so it must not vouch for data."""
        found = BinlogSource.check(self, saved, until)
        return replace(found, has_data=bool(found.has_data)) if found else None
