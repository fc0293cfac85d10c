"""Compares the GTIDs of a server with those of the primary. Pure.

Without ``log_slave_updates``, a server's binary log has only what was written on it, and of all that it has
replicated it knows just the last GTID. The operator erases both when the primary changes.
"""

from __future__ import annotations

from dataclasses import dataclass

from hasteward_galera.evidence import Gtid, ReplicationFacts


@dataclass(frozen=True, slots=True)
class Comparison:
    """The last transactions of a server that the primary lacks (`errant`), or has no record of any more."""

    errant: tuple[Gtid, ...] = ()
    unknown: tuple[Gtid, ...] = ()


def compare(server: ReplicationFacts, primary: ReplicationFacts, *, older: bool) -> Comparison:
    """The primary must have been read last. `older` is set if the server's GTIDs may date from before the
    primary was promoted.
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
        if replicated_past or (older and not (applied or same or ahead)):
            unknown.append(gtid)
        else:
            errant.append(gtid)
    return Comparison(tuple(errant), tuple(unknown))


def has_more(server: ReplicationFacts, primary: ReplicationFacts) -> bool:
    """Whether it is ahead. Two servers that accept writes can reach one number by different transactions."""
    return any(
        gtid not in primary.position
        and all(gtid.number >= one.number for one in primary.position if one.domain == gtid.domain)
        for gtid in server.position
    )
