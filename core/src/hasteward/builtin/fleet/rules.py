"""Decide from its snapshots whether the backups of a cluster come on time.

Each series is judged by the schedule that its newest scheduled backup records. A backup that was made by hand
counts as a backup, but promises no next one. Nor does a copy: when it was copied is not recorded.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from zoneinfo import ZoneInfo

from hasteward.domain import zone
from hasteward.domain.errors import InvalidInput
from hasteward.domain.identity import IdentityMatch, kinship
from hasteward.domain.retention_policy import before
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotType
from hasteward.domain.tags import tag_text
from hasteward.domain.verdict import VerdictResult
from hasteward.scheduling.promise import PATIENCE
from hasteward.scheduling.schedule import Schedule

#: how many backups show how long one usually waits for others
_COMPARED = 5
#: a backup may take this many times as long as the last one
_SLOWER = 1.5

#: proven backups of one cluster with one selection, newest first
Series = Sequence[SnapshotEntry]


class BackupState(StrEnum):
    """The state of a cluster's backups, the worst first."""

    DAMAGED = "damaged"
    MISSING = "missing"
    LATE = "late"
    UNKNOWN = "unknown"
    ON_TIME = "on-time"
    RETIRED = "retired"


@dataclass(frozen=True, slots=True)
class Judgement:
    """The state of `series`, which is empty if there is none. `due` is the time of its next backup."""

    state: BackupState
    reason: str = ""
    series: Series = ()
    schedule: str = ""
    due: datetime | None = None


def name_of(snapshot: Snapshot) -> str:
    """``ENGINE/NAMESPACE/NAME``."""
    return f"{snapshot.tags.engine}/{snapshot.cluster}"


def retirements(snapshots: Iterable[Snapshot]) -> dict[str, dict[str, datetime]]:
    """By cluster and selection, the time of the last backup before it was retired.

    That is also the time of the record, so that the clock of the machine that retires does not matter.
    """
    found: dict[str, dict[str, datetime]] = defaultdict(dict)
    records = (one for one in snapshots if one.tags.type == SnapshotType.RETIRED)
    for record in sorted(records, key=lambda one: one.time):
        found[record.tags.subject][record.tags.selection] = record.time
    return found


def is_dated(entry: SnapshotEntry, now: datetime) -> bool:
    """Whether its time is possible. A backup from a clock that ran ahead must not hide that others stop."""
    return entry.snapshot.time <= now + PATIENCE


def differs(entry: SnapshotEntry) -> bool:
    """Whether its last drill found a difference."""
    return entry.verdict is not None and entry.verdict.result is VerdictResult.DIFFERS


def unretired(backups: Iterable[SnapshotEntry], retired: Mapping[str, datetime]) -> list[SnapshotEntry]:
    """The backups that were made after their selection was retired, if it ever was."""
    never = datetime.min.replace(tzinfo=UTC)
    return [one for one in backups if one.snapshot.time > retired.get(one.snapshot.tags.selection, never)]


def judge(
    backups: Sequence[SnapshotEntry], retired: Mapping[str, datetime], now: datetime, max_age: str
) -> list[Judgement]:
    """Judge each series of a cluster that goes on, the worst first. `backups` are newest first. `max_age`,
    such as ``26h``, stands in for a schedule that is not recorded.
    """
    dated = [one for one in backups if is_dated(one, now)]
    if not dated:
        return [Judgement(BackupState.UNKNOWN, "its backups are dated in the future")]
    current = unretired(dated, retired)
    if not current:
        return [Judgement(BackupState.RETIRED)]
    every = _series(one for one in current if one.proven)
    if not every:
        return [Judgement(BackupState.MISSING, "none of its snapshots is proven")]
    scheduled = [series for series in every if _scheduled(series)]
    going_on = [old for old in scheduled if not any(_replaces(new, old) for new in scheduled)]
    judged = [_with_damage(_timeliness(series, now, max_age)) for series in going_on or every[:1]]
    return sorted(judged, key=lambda one: list(BackupState).index(one.state))


def _series(proven: Iterable[SnapshotEntry]) -> list[list[SnapshotEntry]]:
    """Clusters that only share their name are kept apart, so that one cannot hide that the other is late."""
    found: list[list[SnapshotEntry]] = []
    for entry in proven:
        for series in found:
            newest = series[0].snapshot
            if newest.tags.selection == entry.snapshot.tags.selection and _is_kin(newest, entry.snapshot):
                series.append(entry)
                break
        else:
            found.append([entry])
    return found


def _is_kin(one: Snapshot, other: Snapshot) -> bool:
    same = one.tags.identity == other.tags.identity
    return same or kinship(one.identifiers, other.identifiers) is not IdentityMatch.OTHER


def _scheduled(series: Series) -> list[Snapshot]:
    return [one.snapshot for one in series if one.snapshot.tags.schedule and not one.snapshot.copied]


def _replaces(new: Series, old: Series) -> bool:
    """Whether the job of `old` went on with another selection, or with the successor of its cluster."""
    last, later = _scheduled(old)[0], _scheduled(new)[0]
    same_job = _job(later) == _job(last)
    if _is_kin(later, last):
        return same_job and later.time > last.time
    # a namesake was backed up while the other still was
    return (same_job or later.tags.selection == last.tags.selection) and new[-1].snapshot.time > last.time


def _job(snapshot: Snapshot) -> str:
    return snapshot.tags.schedule_name or snapshot.tags.schedule


def _timeliness(series: Series, now: datetime, max_age: str) -> Judgement:
    newest, scheduled = series[0].snapshot, _scheduled(series)
    timetable = _Timetable.of(scheduled[0]) if scheduled else None
    if timetable is not None:
        due, text = timetable.next(newest.time), timetable.schedule.text
        if now < due + PATIENCE + _usual(scheduled, timetable):
            return Judgement(BackupState.ON_TIME, "", series, text, due)
        return Judgement(BackupState.LATE, f"a backup was due at {due:%Y-%m-%d %H:%M} UTC", series, text, due)
    if not max_age:
        why = "these are copies, which have no schedule" if newest.copied else "no schedule is recorded"
        return Judgement(BackupState.UNKNOWN, why, series)
    if newest.time < before(now, max_age):
        return Judgement(BackupState.LATE, f"the last backup is older than {max_age}", series)
    return Judgement(BackupState.ON_TIME, "", series)


def _usual(scheduled: Sequence[Snapshot], timetable: _Timetable) -> timedelta:
    """How long after it was due a backup can be expected in the repository.

    The shortest wait counts, and only if several were seen: a job may also be started by hand, or after its
    machine was down.
    """
    waits = {(due := timetable.latest(one.time)): one.time - due for one in scheduled[:_COMPARED]}
    last = scheduled[0]
    took = last.ended - last.made if last.ended and last.made else timedelta()
    return (min(waits.values()) if len(waits) > 1 else timedelta()) + took * _SLOWER


def _with_damage(judged: Judgement) -> Judgement:
    """A backup that differs counts until a later one is tried: the next one probably differs too."""
    newest = judged.series[0]
    tried = next((one for one in judged.series if one.verdict), newest)
    if newest.damaged:
        why = f"a check has found snapshot {newest.snapshot.short_id} to be damaged"
    elif differs(tried):
        why = f"snapshot {tried.snapshot.short_id} differs from what was dumped"
    else:
        return judged
    return replace(judged, state=BackupState.DAMAGED, reason=why)


@dataclass(frozen=True, slots=True)
class _Timetable:
    """A recorded schedule. In a zone that is only known by its `offset`, it is read as UTC and shifted."""

    schedule: Schedule
    offset: timedelta

    @classmethod
    def of(cls, snapshot: Snapshot) -> _Timetable | None:
        """None if this version does not understand it."""
        try:
            text = Schedule.parse(tag_text(snapshot.tags.schedule)).text
        except InvalidInput:
            return None
        place = zone.from_tag(snapshot.tags.zone)
        if isinstance(place, ZoneInfo):
            return cls(Schedule(text, place.key), timedelta())
        return cls(Schedule(text), place.utcoffset(None) or timedelta())

    def next(self, after: datetime) -> datetime:
        return self.schedule.next(after + self.offset) - self.offset

    def latest(self, until: datetime) -> datetime:
        return self.schedule.latest(until + self.offset) - self.offset
