"""Compares the GTIDs of a server with those of the primary. Pure.

Without ``log_slave_updates``, a server's binary log has only what was written on it, and of all that it has
replicated it knows just the last GTID. At a server's first promotion the operator erases that GTID, but the
numbers go on from it. Before 26.10, the operator also erases the binary logs of all other servers.
"""

from __future__ import annotations

from dataclasses import dataclass

from hasteward_galera.evidence import BinlogStart, Gtid, ReplicationFacts


@dataclass(frozen=True, slots=True)
class Comparison:
    """The last transactions of a server that the primary lacks (`errant`), or has no record of any more."""

    errant: tuple[Gtid, ...] = ()
    unknown: tuple[Gtid, ...] = ()


def compare(
    server: ReplicationFacts, primary: ReplicationFacts, *, older: bool, start: BinlogStart | None = None
) -> Comparison:
    """The primary must have been read last. `older` is set if the server's GTIDs may date from before the
    primary was promoted. The `start` of the primary's binary logs overrules that, where it can tell.
    """
    errant, unknown = [], []
    for gtid in sorted({*server.logged, *server.applied}):
        applied = [one for one in primary.applied if one.domain == gtid.domain]
        known = applied + [one for one in primary.logged if one.domain == gtid.domain]
        same = [one.number for one in known if one.server == gtid.server]
        if any(number >= gtid.number for number in same):
            continue
        replicated_past = any(one.number > gtid.number for one in applied)
        ahead = bool(known) and all(one.number <= gtid.number for one in known)
        may_predate = _predates_promotion(gtid, primary, start or BinlogStart(), default=older)
        if replicated_past or (may_predate and not (applied or same or ahead)):
            unknown.append(gtid)
        else:
            errant.append(gtid)
    return Comparison(tuple(errant), tuple(unknown))


def _predates_promotion(gtid: Gtid, primary: ReplicationFacts, start: BinlogStart, *, default: bool) -> bool:
    """In its first term, the primary has given every number from `start` on to a transaction of its own."""
    for oldest in start.gtids:
        if (oldest.domain, oldest.server) != (gtid.domain, primary.server_id):
            continue
        if gtid.number >= oldest.number:
            return False
        if not start.purged:
            return True
    return default


def has_more(server: ReplicationFacts, primary: ReplicationFacts) -> bool:
    """Whether it is ahead. Two servers that accept writes can reach one number by different transactions."""
    return any(
        gtid not in primary.position
        and all(gtid.number >= one.number for one in primary.position if one.domain == gtid.domain)
        for gtid in server.position
    )
