"""Compares the GTIDs of a server with those of the primary. Pure.

Without ``log_slave_updates``, a server's binary log has only what was written on it, and of all that it has
replicated it knows just the last GTID. At a server's first promotion the operator erases that GTID, but the
numbers go on from it. Before 26.10, the operator also erases the binary logs of all other servers.
"""

from __future__ import annotations

from dataclasses import dataclass

from hasteward_galera.evidence import BinlogStart, Gtid, ReplicationFacts


@dataclass(frozen=True, slots=True)
class GtidComparison:
    """The last transactions of a server that the primary lacks (`errant`), or has no record of any more."""

    errant: tuple[Gtid, ...] = ()
    unknown: tuple[Gtid, ...] = ()


def compare(
    server: ReplicationFacts, primary: ReplicationFacts, *, older: bool, start: BinlogStart | None = None
) -> GtidComparison:
    """Find the server's GTIDs that the primary lacks (errant), or can no longer vouch for (unknown).

    The primary must have been read last. `older` is set if the server's GTIDs may date from before the
    primary was promoted. `start`, the beginning of the primary's binary logs, overrules `older` where it is
    conclusive.
    """
    errant = []
    unknown = []
    for gtid in sorted({*server.logged, *server.applied}):
        applied = [other for other in primary.applied if other.domain == gtid.domain]
        on_primary = applied + [other for other in primary.logged if other.domain == gtid.domain]
        same_origin = [other.number for other in on_primary if other.server == gtid.server]
        if any(number >= gtid.number for number in same_origin):
            continue
        # Of all that the primary once replicated it knows only the last GTID, so it may have had earlier
        # ones.
        replicated_past = any(other.number > gtid.number for other in applied)
        ahead = bool(on_primary) and all(other.number <= gtid.number for other in on_primary)
        may_predate = _predates_promotion(gtid, primary, start or BinlogStart(), default=older)
        # A promotion can erase even that GTID. So an older GTID stays unknown, unless the primary's remaining
        # GTIDs show that it never got that far.
        if replicated_past or (may_predate and not (applied or same_origin or ahead)):
            unknown.append(gtid)
        else:
            errant.append(gtid)
    return GtidComparison(tuple(errant), tuple(unknown))


def _predates_promotion(gtid: Gtid, primary: ReplicationFacts, start: BinlogStart, *, default: bool) -> bool:
    """Tell whether `gtid` dates from before the primary's promotion; `default` if its logs cannot tell.

    `start` is where the primary's binary logs begin. From that number on, the primary has written all
    transactions itself. A lower number is older than the promotion, unless earlier logs were purged.
    """
    for oldest in start.gtids:
        if (oldest.domain, oldest.server) != (gtid.domain, primary.server_id):
            continue
        if gtid.number >= oldest.number:
            return False
        if not start.purged:
            return True
    return default


def has_more(server: ReplicationFacts, primary: ReplicationFacts) -> bool:
    """Tell whether the server's position is ahead of the primary's in any replication domain.

    An equal number with another server ID counts as ahead: two servers that both accept writes can reach
    the same number with different transactions.
    """
    for gtid in server.position:
        primary_numbers = [other.number for other in primary.position if other.domain == gtid.domain]
        if gtid not in primary.position and all(gtid.number >= number for number in primary_numbers):
            return True
    return False
