"""Assess a cluster's saved logs from its snapshots alone."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from itertools import pairwise
from typing import NamedTuple

from hasteward.domain.backups.naming import Naming
from hasteward.domain.recovery.timeline import Timeline
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
from hasteward.domain.snapshots.log_chains import RENEWAL, RETIRED_LOGS, LogChain, made_at
from hasteward.domain.snapshots.selection import Selection
from hasteward_commands.fleet.rules import RecordedSchedule
from hasteward_monitoring.listings import RepositoryContents
from hasteward_monitoring.scheduling.evidence import SavedLogs
from hasteward_pitr.domain.break_verdict import newest_data, way_back_to

_NEVER = datetime.min.replace(tzinfo=UTC)


class ChainAssessment(NamedTuple):
    """The fact about a chain, and the snapshot that the last run has added to it."""

    fact: SavedLogs
    last_trace: Snapshot


def stored_logs(contents: RepositoryContents, cluster: str, naming: Naming) -> tuple[SavedLogs, ...]:
    """Return the facts about the logs that a repository holds of ``ENGINE/NAMESPACE/NAME``."""
    backups = contents.backups.get(cluster, ())
    assessments = assess_logs(
        contents.chains.get(cluster, ()), backups, contents.retired.get(cluster, {}), naming
    )
    was_replayed = cluster in contents.replayed
    return tuple(replace(assessment.fact, was_replayed=was_replayed) for assessment in assessments)


def assess_logs(
    chains: Sequence[LogChain],
    backups: Sequence[SnapshotEntry],
    retired: Mapping[str, datetime],
    naming: Naming,
    *,
    with_unscheduled: bool = False,
) -> Iterator[ChainAssessment]:
    """Assess the current chain of each server under a cluster's name, unless it has ended on purpose.

    `chains` and `backups` are newest first, and `retired` is the cluster's entry in `retirements`. A chain
    without a schedule ends with the next backup, because nobody has promised to continue it;
    `with_unscheduled` assesses it anyway.
    """
    retired_at = retired.get(RETIRED_LOGS, _NEVER)
    timeline = Timeline([entry for entry in backups if entry.proven], chains)
    for chain in timeline.current_chains():
        traces = [snapshot for snapshot in _snapshots_of(chain) if snapshot.time > retired_at]
        if not traces:
            continue
        scheduled = next((trace for trace in traces if trace.tags.schedule and not trace.copied), None)
        is_followed = _is_followed(chain, traces[0], backups)
        if is_followed and not (scheduled or with_unscheduled):
            continue
        fact = _describe(chain, backups, naming)
        if fact.broken and fact.base:
            fact = _with_way_back(fact, chain, timeline)
        if is_followed:
            fact = replace(fact, has_crashed=False, has_swap=False)
        if timetable := RecordedSchedule.of(scheduled) if scheduled else None:
            fact = replace(fact, due=timetable.next(fact.saved + RENEWAL))
        yield ChainAssessment(fact, traces[0])


def _with_way_back(fact: SavedLogs, chain: LogChain, timeline: Timeline) -> SavedLogs:
    """Add to the fact of a broken chain the newest data to go back to, and whether the server needs that."""
    if way_back := way_back_to(newest_data(timeline, chain)):
        fact = replace(fact, base=way_back.backup[:8], base_time=way_back.time)
    breaks = chain.ending_breaks
    if breaks and breaks[-1].record.is_continued:
        return replace(fact, has_data=True)
    return replace(fact, has_data=False) if any(found.record.has_lost_data for found in breaks) else fact


def _snapshots_of(chain: LogChain) -> list[Snapshot]:
    """Return the snapshots that runs have added to the chain, newest first."""
    snapshots = [stored.snapshot for stored in chain.pieces] + [found.snapshot for found in chain.breaks]
    return sorted([*snapshots, *chain.superseded], key=made_at, reverse=True)


def _is_followed(chain: LogChain, last_trace: Snapshot, backups: Sequence[SnapshotEntry]) -> bool:
    """Return whether a backup was made after the last run. That of an empty replacement does not count."""
    for entry in backups:
        backup = entry.snapshot
        if entry.proven and not entry.damaged and not (backup.empty and entry.predecessor):
            return chain.precedes(backup) and made_at(backup) > made_at(last_trace)
    return False


def _last_backup(chain: LogChain, base: Snapshot, backups: Sequence[SnapshotEntry]) -> datetime:
    """Return when the chain's newest `base` was begun, or a backup of all its data that no run has seen."""
    selection = Selection.of(base.selection)
    for entry in backups:
        backup = entry.snapshot
        is_later = (
            entry.proven and not entry.damaged and chain.is_of(backup.identifiers) and chain.precedes(backup)
        )
        if is_later and not Selection.of(backup.selection).lacks(selection):
            return made_at(backup)
    return made_at(base)


def _describe(chain: LogChain, backups: Sequence[SnapshotEntry], naming: Naming) -> SavedLogs:
    """Return up to when the chain can be recovered, and what is wrong with it."""
    last = chain.last_snapshot
    fact = SavedLogs(naming.repository, until=None, saved=chain.reached, flags=naming.flags)
    bases = chain.bases(backups)
    # for each part from which anything can be recovered: its earliest backup, and its end
    periods = []
    for part in chain.parts():
        if usable := [entry for base, entry in bases if part.offset_of(base.position) is not None]:
            periods.append((usable[-1].snapshot.time, part.until))
            if fact.until is None:
                fact = replace(fact, until=part.until, base=usable[0].snapshot.short_id)
    holes = [(end, start) for (start, _), (_, end) in pairwise(periods) if end < start]
    fact = replace(fact, hole=next(iter(holes), None))
    if bases:
        newest = bases[0][1].snapshot
        fact = replace(
            fact, backed_up=_last_backup(chain, newest, backups), selection=Selection.of(newest.selection)
        )
    # What has happened to the server is reported for the repository that its job writes to.
    if chain.open_break and not last.copied:
        return replace(fact, broken=chain.open_break.record.reason)
    if not chain.base_of_end(backups):
        return replace(fact, broken="the repository has lost their backup, or a piece after it")
    if last.copied:
        return fact
    return replace(fact, has_crashed=bool(chain.last.crash), has_swap=chain.last.swap is not None)
