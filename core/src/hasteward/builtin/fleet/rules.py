"""What its snapshots say about the backups of a cluster.

Each series is expected by the schedule that its newest scheduled backup records. A backup that was made by
hand counts as a backup, but promises no next one. When a copy was made is not recorded, so copies get longer.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from zoneinfo import ZoneInfo

from hasteward.domain import zone
from hasteward.domain.errors import InvalidInput
from hasteward.domain.gaps import BackupGap
from hasteward.domain.history import by_cluster, by_series, current_gaps, open_gaps
from hasteward.domain.retention_policy import before
from hasteward.domain.snapshot import Snapshot, SnapshotEntry, SnapshotType
from hasteward.domain.tags import tag_text
from hasteward.domain.verdict import VerdictResult
from hasteward.scheduling.evidence import Damaged, Fact, Gaps, Obstacle, Scheduled
from hasteward.scheduling.promise import PATIENCE
from hasteward.scheduling.schedule import Schedule
from hasteward.scheduling.verdict import DAMAGED, DIFFERS, verdict

#: how many backups show how long one usually waits for others
_COMPARED = 5
#: a backup may take this many times as long as the last one
SLOWER = 1.5
#: how often copies are taken to be made if that is not known
WEEKLY = timedelta(days=7)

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


#: the state for a reason of the verdict, by its code; a gap leaves backups on time
_STATES = {
    DAMAGED: BackupState.DAMAGED,
    DIFFERS: BackupState.DAMAGED,
    "backup.missing": BackupState.MISSING,
    "backup.late": BackupState.LATE,
    "copy.late": BackupState.LATE,
}


@dataclass(frozen=True, slots=True)
class Naming:
    """The name of a repository, and the flags for it and for a cluster."""

    repository: str = ""
    repository_flags: str = ""
    cluster_flags: str = ""

    @property
    def flags(self) -> str:
        """Those for both."""
        return f"{self.cluster_flags} {self.repository_flags}".strip()


_UNNAMED = Naming()


@dataclass(frozen=True, slots=True)
class Judgement:
    """The `facts` of `series`, which is empty if there is none, and their verdict as one state. `due` is the
    time of its next backup.
    """

    state: BackupState
    reason: str = ""
    series: Series = ()
    schedule: str = ""
    due: datetime | None = None
    facts: tuple[Fact, ...] = ()


def name_of(snapshot: Snapshot) -> str:
    """``ENGINE/NAMESPACE/NAME``."""
    return f"{snapshot.tags.engine}/{snapshot.cluster}"


def series_name(selection: Sequence[str]) -> str:
    """What tells a series from others of its cluster."""
    return ", ".join(selection) or "the whole cluster"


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
    backups: Sequence[SnapshotEntry],
    retired: Mapping[str, datetime],
    now: datetime,
    max_age: str,
    *,
    naming: Naming = _UNNAMED,
    copied_every: timedelta = WEEKLY,
) -> list[Judgement]:
    """Judge each series of a cluster that goes on, the worst first. `backups` are newest first. `max_age`,
    such as ``26h``, stands in for a schedule that is not recorded.
    """
    none = Scheduled("backup", naming.repository, None, None, f"hasteward get backups {naming.flags}")
    dated = [entry for entry in backups if is_dated(entry, now)]
    if not dated:
        why = "its backups are dated in the future"
        clock = Obstacle(
            "backup", "backup.clock", "a clock is wrong", why, none.next, none.repository, unread=True
        )
        return [Judgement(BackupState.UNKNOWN, why, facts=(clock,) if _scheduled(backups) else ())]
    current = unretired(dated, retired)
    if not current:
        return [Judgement(BackupState.RETIRED)]
    every = by_series([entry for entry in current if entry.proven])
    if not every:
        unproven = replace(none, why="none of its snapshots is proven")
        return [_concluded(Judgement(BackupState.UNKNOWN), [unproven], now)]
    scheduled = [series for series in every if _scheduled(series)]
    going_on = [old for old in scheduled if not any(_replaces(new, old, current) for new in scheduled)]
    hint = f"only if its backups have ended on purpose: hasteward retire {naming.flags} --late"
    judged: list[Judgement] = []
    still_open = {gap.id for gap in open_gaps(current)}
    for series in going_on or every[:1]:
        last = replace(none, last=series[0].snapshot.time, hint=hint)
        expected = _expected(series, last, now, max_age, copied_every)
        # a job that records no schedule has no judgement of its own
        among = [series] if judged or not still_open else [series, *_of_unscheduled_jobs(every)]
        own = [gap for part in among for gap in current_gaps(part) if gap.id in still_open]
        judged.append(_concluded(expected, soundness(series, naming, own), now))
    return sorted(judged, key=lambda series: (list(BackupState).index(series.state), not series.reason))


def newest_series(backups: Sequence[SnapshotEntry], selection: str, now: datetime) -> Series:
    """The series with this tag `selection` that was continued last; empty if there is none."""
    every = by_series([entry for entry in backups if entry.proven and is_dated(entry, now)])
    return next((series for series in every if series[0].snapshot.tags.selection == selection), ())


def soundness(series: Series, naming: Naming, gaps: Iterable[BackupGap]) -> Iterator[Fact]:
    """A backup that differs counts until a later one is tried: the next one probably differs too."""
    newest = series[0]
    tried = next((entry for entry in series if entry.verdict), newest)
    yield Gaps(naming.repository, tuple(gaps), naming.flags)
    if newest.damaged:
        why = f"a check has found snapshot {newest.snapshot.short_id} to be damaged"
        yield Damaged(naming.repository, why, naming.repository_flags)
    elif differs(tried):
        why = f"snapshot {tried.snapshot.short_id} differs from what was dumped"
        yield Damaged(
            naming.repository, why, f"{naming.flags} --snapshot {newest.snapshot.short_id}", differs=True
        )


def _concluded(judged: Judgement, more: Iterable[Fact], now: datetime) -> Judgement:
    facts = (*judged.facts, *more)
    found = [(_STATES.get(reason.code, judged.state), reason.text) for reason in verdict(facts, now)]
    state, why = min(
        found, key=lambda row: list(BackupState).index(row[0]), default=(judged.state, judged.reason)
    )
    return replace(judged, state=state, reason=why, facts=facts)


def _scheduled(series: Series) -> list[Snapshot]:
    """Its scheduled backups; copies only if there are no others."""
    scheduled = [entry.snapshot for entry in series if entry.snapshot.tags.schedule]
    return [backup for backup in scheduled if not backup.copied] or scheduled


def _of_unscheduled_jobs(every: Sequence[Series]) -> list[Series]:
    """The newest series of each job, if it has recorded no schedule."""
    newest = {entry.snapshot.tags.schedule_name: series for series in reversed(every) for entry in series}
    return [series for job, series in newest.items() if job and not _scheduled(series)]


def _replaces(new: Series, old: Series, backups: Sequence[SnapshotEntry]) -> bool:
    """Whether the job of `old` went on with another selection, or with the successor of its cluster."""
    last, later = _scheduled(old)[0], _scheduled(new)[0]
    if later.time <= last.time:
        return False
    same_job = _job(later) == _job(last)
    if any(old[0] in own and new[0] in own for own in by_cluster(backups)):
        return same_job
    # a namesake or a clone was backed up while the other still was
    return (same_job or later.tags.selection == last.tags.selection) and new[-1].snapshot.time > last.time


def _job(snapshot: Snapshot) -> str:
    return snapshot.tags.schedule_name or snapshot.tags.schedule


def _expected(
    series: Series, last: Scheduled, now: datetime, max_age: str, copied_every: timedelta
) -> Judgement:
    """When the next backup is expected, with the state that the series has until then."""
    newest, scheduled = series[0].snapshot, _scheduled(series)
    timetable = _Timetable.of(scheduled[0]) if scheduled else None
    if timetable and not scheduled[0].copied:
        fact = replace(
            last, due=timetable.next(newest.time), patience=PATIENCE + _usual(scheduled, timetable)
        )
        return Judgement(BackupState.ON_TIME, "", series, timetable.schedule.text, fact.due, (fact,))
    last = replace(last, command="copy") if newest.copied else last
    if max_age:
        due, why = newest.time + (now - before(now, max_age)), f"the last backup is older than {max_age}"
        fact = replace(last, due=due, patience=timedelta.resolution, why=why)
        return Judgement(BackupState.ON_TIME, "", series, facts=(fact,))
    unknown = "these are copies, which have no schedule" if newest.copied else "no schedule is recorded"
    if not timetable:
        return Judgement(BackupState.UNKNOWN, unknown, series)
    why = f"the newest copy is of {newest.time:%Y-%m-%d}; if copies are that rare, give --max-age"
    fact = replace(last, due=timetable.next(newest.time) + copied_every, patience=timedelta(days=1), why=why)
    return Judgement(BackupState.UNKNOWN, unknown, series, facts=(fact,))


def _usual(scheduled: Sequence[Snapshot], timetable: _Timetable) -> timedelta:
    """How long after it was due a backup can be expected in the repository.

    The shortest wait counts, and only if several were seen: a job may also be started by hand, or after its
    machine was down.
    """
    waits = {(due := timetable.latest(one.time)): one.time - due for one in scheduled[:_COMPARED]}
    last = scheduled[0]
    took = last.ended - last.made if last.ended and last.made else timedelta()
    return (min(waits.values()) if len(waits) > 1 else timedelta()) + took * SLOWER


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
