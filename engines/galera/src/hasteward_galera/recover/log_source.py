"""The binary logs of one member, for ``backup --method logs``."""

from __future__ import annotations

from dataclasses import dataclass, replace
from datetime import datetime
from typing import BinaryIO

from hasteward import (
    BranchPosition,
    ClusterRef,
    EngineContext,
    LogBreak,
    LogPosition,
    LogRange,
    LogSource,
)
from hasteward_galera.collect.identity import HISTORY, object_identifiers, volume_identifiers
from hasteward_galera.facts.galera import began_before
from hasteward_galera.recover.members import LogMembers
from hasteward_galera.recover.saved_commits import Finding, find_saved_commits, read_shared_gtid
from hasteward_galera.recover.settings import MY_CNF, naming_settings
from hasteward_sql.mysql import BinlogSource, find_logs

#: the keys of `LogRange.details` for Galera's position and the members' last GTID, which include the range
_SEQNO = "seqno"
_GTID = "gtid"


def logs(context: EngineContext, cluster: ClusterRef, wanted: str) -> LogSource:
    """List the logs of the `wanted` member, or of another one if it is gone. Raise if it may be back soon."""
    members = LogMembers(context, cluster)
    facts = members.facts
    is_gone = bool(wanted) and facts.galera and members.is_gone(wanted)
    member = members.connect("" if is_gone else wanted)
    with naming_settings(context, member.server):
        listed = find_logs(context, member.server)
    gtid = read_shared_gtid(context, member.server) if facts.galera else ""
    state = members.require_unchanged(member)

    identifiers = object_identifiers(context, cluster)
    if state is None:
        identifiers |= volume_identifiers(context, facts, member.server)
        return BinlogSource(listed, identifiers, member.name, MY_CNF)
    identifiers[HISTORY] = state.uuid
    return _GaleraLogs(
        listed,
        identifiers,
        member.name,
        MY_CNF,
        members=members,
        seqno=state.seqno,
        gtid=gtid,
        is_stand_in=is_gone,
    )


@dataclass(frozen=True, slots=True, kw_only=True)
class _GaleraLogs(BinlogSource):
    """The logs of a Synced member. It had reached `seqno` and `gtid` just after they were listed.

    `is_stand_in` means that the member whose logs were wanted is gone.
    """

    members: LogMembers
    seqno: int
    gtid: str
    is_stand_in: bool

    @property
    def branch(self) -> BranchPosition:
        """Galera's position.

        A cluster that restarts from a member that was behind issues seqnos again. So the position counts as
        evidence by itself only for a stand-in, whose log core does not `check`.
        """
        writes = () if self.is_stand_in else None
        return BranchPosition(self.identifiers[HISTORY], {_SEQNO: self.seqno}, writes=writes)

    def read(self, start: LogPosition, limit: int, last: LogRange | None, into: BinaryIO) -> LogRange:
        """Read a range, and record the cluster's position with it."""
        saved = BinlogSource.read(self, start, limit, last, into)
        details = {**saved.details, _SEQNO: str(self.seqno)}
        if self.gtid:
            details[_GTID] = self.gtid
        return replace(saved, details=details)

    def check(self, saved: LogRange, until: datetime) -> LogBreak | None:
        """Look for a break. The whole cluster, not this log, tells whether the data is still there.

        A state transfer replaces a member's log, even by an older file of the donor, and loses no data.
        """
        if BinlogSource.check(self, saved, until) is None:
            return None
        uuid = self.identifiers[HISTORY]
        # A piece of release 0.2.2 has no branch.
        is_same_uuid = saved.branch.history == uuid if saved.branch else began_before(uuid, until)
        if is_same_uuid and self.seqno < int(saved.details.get(_SEQNO, 0)):
            return LogBreak("the cluster has started again from an earlier state", has_data=False)

        finding = Finding.UNKNOWN
        if gtid := saved.details.get(_GTID):
            finding = find_saved_commits(self.members, gtid, until, is_same_uuid=is_same_uuid)
        if finding is Finding.BEHIND:
            return LogBreak("the cluster may have started again from a member that was behind")
        cause = "as after a state transfer or a purge"
        reason = f"{self.member} no longer has what was saved of {saved.file}, {cause}"
        has_evidence = is_same_uuid or finding is Finding.KEPT
        return LogBreak(reason, has_data=True if has_evidence else None)
