"""Judge whether a server whose log has broken still has the saved data.

Only then may the log job back it up by itself. A backup of a server that has lost data would become the
newest, and hide the data that the repository has.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, replace
from datetime import datetime
from typing import NamedTuple

from hasteward.domain.recovery.point import find_recovery_point
from hasteward.domain.recovery.request import Holdings, LogUse, Wish
from hasteward.domain.recovery.timeline import RestorableData, Timeline, name_of_passed_end
from hasteward.domain.snapshots.identity import Identity, may_be_same
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.log_chains import LogChain
from hasteward.domain.snapshots.relation import DataState, Relation, relate


class WayBack(NamedTuple):
    """The data of this `time` comes back by ``restore --at latest`` with the id `backup` as its snapshot."""

    backup: str
    time: datetime


@dataclass(frozen=True, slots=True)
class BreakVerdict:
    """Whether there is evidence that the server `has_data` of the chain, and of all that was saved after it.

    If not, `way_back` leads to the newest data that it may lack; None if nothing can be recovered.
    `has_passed_chain` means that the server only has the backup which ``--at latest`` has taken instead of
    the chain. The job goes on, but restores still name the chain.
    """

    has_data: bool
    way_back: WayBack | None = None
    has_passed_chain: bool = False


def judge_break(
    timeline: Timeline,
    chain: LogChain,
    live: Identity,
    *,
    is_in_log: bool = False,
    bases: Collection[str] = (),
) -> BreakVerdict:
    """Compare the `live` server with a `chain` that its log does not continue.

    `is_in_log` means that the server's log proves that it has the chain's commits. `bases` are the runs of
    the backups that the log is known to continue.
    """
    server = timeline.live_state(live)
    # After the restore of a plain backup, the user may yet ask for the saved logs.
    runs = {entry.snapshot.tags.run for entry in timeline.backups}
    running = replace(server, has=(server.has - runs).union(bases))
    if _was_in_doubt(chain, live):
        # New commits and a purge erase the signs of a loss, and a shared counter passes the saved number.
        is_in_log = False
        if running.position and not running.position.writes:
            running = replace(running, position=None)

    lacking = newest_data(timeline, chain, besides=running)
    has_chain = is_in_log or _has_end(timeline, chain, running)
    has_passed_chain = not has_chain and name_of_passed_end(chain) in server.has
    has_newest = (
        lacking is None
        or _is_of_rival(timeline, chain, lacking)
        or _has_newer_data(timeline, chain, lacking, server)
    )
    if (has_chain or has_passed_chain) and has_newest:
        return BreakVerdict(not live.empty, way_back_to(lacking) if live.empty else None, has_passed_chain)
    return BreakVerdict(has_data=False, way_back=way_back_to(lacking or timeline.end_of(chain)))


def may_lack_dump(
    timeline: Timeline, dump: SnapshotEntry, live: Identity, *, is_in_doubt: bool = False
) -> bool:
    """Return whether a base backup of the `live` server could hide the data of a dump.

    Evidence is needed for another server's dump, and for one that a break has put in doubt.
    """
    data, server = timeline.backup_data(dump), timeline.live_state(live)
    if live.empty:
        return True
    if not may_be_same(live.identifiers, dump.snapshot.identifiers):
        return not timeline.is_carried_into(data, server)
    return not relate(replace(data.state, is_broken=is_in_doubt), server).is_unbroken


def newest_data(
    timeline: Timeline, chain: LogChain, besides: DataState | None = None
) -> RestorableData | None:
    """Return what ``restore --at latest`` brings back of a broken chain's cluster; None if nothing.

    Left out are the later backups that the server `besides` is known to continue, because it lacks none of
    their data. So are those that cannot take the chain's place: of an empty server, or of some databases.
    """
    saved = timeline.end_of(chain)
    namesakes = _namesakes_of(timeline, chain)

    def counts(data: RestorableData) -> bool:
        backup = data.entry.snapshot
        if backup.tags.identity in namesakes or (saved and not data.has_databases_of(saved)):
            return False
        if data.time <= chain.reached:
            return True
        return not (backup.empty or (besides and relate(data.state, besides) is Relation.CONTINUES))

    backups = [entry for entry in timeline.backups if counts(timeline.backup_data(entry))]
    holdings = Holdings(backups, timeline.chains, timeline.accepted)
    point = find_recovery_point(holdings, Wish((SnapshotFilter(),), logs=LogUse.TO_END))
    if point.backup is None:
        return None
    end = point.end
    if end and end.chain and not end.chain.precedes(point.backup.snapshot):
        return end
    return timeline.backup_data(point.backup)


def _namesakes_of(timeline: Timeline, chain: LogChain) -> set[str]:
    """Return the identity tags of the servers that only share their name with the chain's server."""
    end = timeline.chain_state(chain)
    later = (data for data in timeline.after(end.time) if relate(end, data.state) is Relation.NAMESAKE)
    earlier = (
        data
        for data in timeline.last_of_servers
        if data.time < end.time and relate(data.state, end) is Relation.NAMESAKE
    )
    return {data.entry.snapshot.tags.identity for data in (*later, *earlier)}


def way_back_to(data: RestorableData | None) -> WayBack | None:
    """Return how `data` is restored."""
    if data is None:
        return None
    backup = data.entry.snapshot
    return WayBack(backup.id, data.chain.until if data.chain else backup.time)


def _was_in_doubt(chain: LogChain, live: Identity) -> bool:
    """Return whether an earlier run has found no evidence that this server has the chain's data."""
    records = (
        found.record for found in chain.breaks if may_be_same(live.identifiers, found.snapshot.identifiers)
    )
    return any(record.has_lost_data or record.is_continued is False for record in records)


def _has_end(timeline: Timeline, chain: LogChain, server: DataState) -> bool:
    """Return whether there is evidence that the server has all that can be recovered of a chain."""
    end = timeline.end_of(chain)
    if end is None:
        return relate(timeline.chain_state(chain), server) is Relation.CONTINUES
    return timeline.is_carried_into(replace(end, state=replace(end.state, is_broken=True)), server)


def _is_of_rival(timeline: Timeline, chain: LogChain, data: RestorableData) -> bool:
    """Return whether data is of another branch than the chain. A backup does not hide it: the fork stays."""
    return data.entry.fork is not None and relate(timeline.chain_state(chain), data.state) is Relation.FORK


def _has_newer_data(timeline: Timeline, chain: LogChain, newest: RestorableData, server: DataState) -> bool:
    """Return whether nothing shows that a server with the chain's data lacks the `newest` data."""
    end = timeline.chain_state(chain)
    was_idle = (
        end.position and end.boot and (end.position, end.boot) == (newest.state.position, newest.state.boot)
    )
    is_newer = newest.time > chain.reached and not was_idle
    return (
        not is_newer or relate(newest.state, server).is_unbroken or timeline.is_carried_into(newest, server)
    )
