"""Assess the backups of a cluster from its snapshots alone.

The next backup of a series is expected by the schedule that its newest scheduled backup records. A manual
backup counts as a backup, but promises no next one. Copies are allowed more time, because it is not recorded
when a copy was made.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from enum import StrEnum
from zoneinfo import ZoneInfo

from hasteward.domain import zone
from hasteward.domain.backups.history import by_cluster, by_series, current_gaps, open_gaps
from hasteward.domain.backups.naming import Naming
from hasteward.domain.backups.retention_policy import subtract_duration
from hasteward.domain.errors import InvalidInput
from hasteward.domain.snapshots.gaps import BackupGap
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry
from hasteward.domain.snapshots.relation import DataState, Relation, relate
from hasteward.domain.snapshots.tags import tag_text
from hasteward.domain.suggestion import Hint, Suggestion
from hasteward_monitoring.scheduling.attention import DAMAGED, DIFFERS, Reason, attention_reasons
from hasteward_monitoring.scheduling.evidence import Damaged, Fact, Gaps, Obstacle, Scheduled
from hasteward_monitoring.scheduling.promise import PATIENCE
from hasteward_monitoring.scheduling.schedule import Schedule

#: how many recent backups are used to estimate how long a backup waits for others
_WAIT_SAMPLES = 5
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

    @property
    def rank(self) -> int:
        """The sort key that puts the worst state first."""
        return list(BackupState).index(self)


#: the state that follows from a reason's code; other reasons, such as a gap, do not change the state
_STATES = {
    DAMAGED: BackupState.DAMAGED,
    DIFFERS: BackupState.DAMAGED,
    "backup.missing": BackupState.MISSING,
    "backup.late": BackupState.LATE,
    "copy.late": BackupState.LATE,
}


_UNNAMED = Naming()


@dataclass(frozen=True, slots=True)
class SeriesAssessment:
    """The state of a series of backups, with the `facts` from which it follows.

    `series` is empty if the cluster has no usable series. `due` is the time of the next backup.
    """

    state: BackupState
    reason: str = ""
    series: Series = ()
    schedule: str = ""
    due: datetime | None = None
    facts: tuple[Fact, ...] = ()


def series_name(selection: Sequence[str]) -> str:
    """Return the name by which messages distinguish a series from the other series of its cluster."""
    return ", ".join(selection) or "the whole cluster"


def has_plausible_date(entry: SnapshotEntry, now: datetime) -> bool:
    """Return whether the backup's time is plausible, that is, not far in the future.

    A backup from a clock that ran ahead must not hide that the backups have stopped.
    """
    return entry.snapshot.time <= now + PATIENCE


def is_good(entry: SnapshotEntry, now: datetime) -> bool:
    """Return whether a backup has a plausible date, and no check or restore test has found a fault in it."""
    has_fault = entry.damaged or entry.snapshot.is_rejected or entry.has_failed_test
    return has_plausible_date(entry, now) and not has_fault


def unretired(backups: Iterable[SnapshotEntry], retired: Mapping[str, datetime]) -> list[SnapshotEntry]:
    """Return the backups that no ``hasteward retire`` covers.

    `retired` has, by selection tag, the time of the last backup before the retirement. Later backups count
    again.
    """
    never = datetime.min.replace(tzinfo=UTC)
    return [
        entry for entry in backups if entry.snapshot.time > retired.get(entry.snapshot.tags.selection, never)
    ]


def assess_backups(
    backups: Sequence[SnapshotEntry],
    retired: Mapping[str, datetime],
    now: datetime,
    max_age: str,
    *,
    naming: Naming = _UNNAMED,
    copied_every: timedelta = WEEKLY,
) -> list[SeriesAssessment]:
    """Assess each active series of a cluster, and return the worst first.

    A series is the proven backups of one selection of data. `backups` are newest first, and `retired` is the
    cluster's entry in `retirements`. `max_age`, such as ``26h``, applies where no schedule is recorded.
    `copied_every` is how often copies are expected. `naming` has the flags for suggested commands.
    """
    command = Suggestion("get backups", naming.flags)
    no_backup = Scheduled("backup", naming.repository, last=None, due=None, next=command)
    dated = [entry for entry in backups if has_plausible_date(entry, now)]
    if not dated:
        return [_assess_future_backups(backups, naming.repository, command)]
    current = unretired(dated, retired)
    if not current:
        return [SeriesAssessment(BackupState.RETIRED)]
    all_series = by_series([entry for entry in current if entry.proven])
    if not all_series:
        unproven = replace(no_backup, why="none of its snapshots is proven")
        return [_conclude(SeriesAssessment(BackupState.UNKNOWN), [unproven], now)]

    hint = Hint("only if its backups have ended on purpose: ", Suggestion("retire", naming.flags, late=True))
    open_gap_ids = {gap.id for gap in open_gaps(current)}
    assessments: list[SeriesAssessment] = []
    for series in _active_series(all_series, current):
        last_backup = replace(no_backup, last=series[0].snapshot.time, hint=hint)
        expected = _expect_next_backup(series, last_backup, now, max_age, copied_every)
        gaps = list(current_gaps(series))
        if open_gap_ids and not assessments:
            # A job that records no schedule is not assessed, so the first series reports its gaps.
            for unscheduled in _series_of_unscheduled_jobs(all_series):
                gaps += current_gaps(unscheduled)
        gaps = [gap for gap in gaps if gap.id in open_gap_ids]
        assessments.append(_conclude(expected, integrity_facts(series, naming, gaps), now))
    return sorted(assessments, key=lambda assessment: (assessment.state.rank, not assessment.reason))


def _assess_future_backups(backups: Series, repository: str, next_command: str) -> SeriesAssessment:
    """Return the state UNKNOWN for a cluster whose backups are all dated in the future.

    The wrong clock is reported as a problem only if the backups were made on a schedule.
    """
    why = "its backups are dated in the future"
    wrong_clock = Obstacle(
        about="backup",
        code="backup.clock",
        summary="a clock is wrong",
        text=why,
        next=next_command,
        repository=repository,
        unread=True,
    )
    facts = (wrong_clock,) if _scheduled_backups(backups) else ()
    return SeriesAssessment(BackupState.UNKNOWN, why, facts=facts)


def _active_series(all_series: Sequence[Series], backups: Sequence[SnapshotEntry]) -> Sequence[Series]:
    """Return the series of a cluster from which more backups are expected.

    These are the scheduled series that no other has replaced. If there is none, the newest series is
    returned, so that the cluster still gets a state.
    """
    scheduled = [series for series in all_series if _scheduled_backups(series)]
    active = []
    for series in scheduled:
        if not any(_replaces(other, series, backups) for other in scheduled):
            active.append(series)
    return active or all_series[:1]


def newest_series(backups: Sequence[SnapshotEntry], selection: str, now: datetime) -> Series:
    """Return the most recently continued series with this `selection` tag, or () if there is none."""
    all_series = by_series([entry for entry in backups if entry.proven and has_plausible_date(entry, now)])
    return next((series for series in all_series if series[0].snapshot.tags.selection == selection), ())


def integrity_facts(series: Series, naming: Naming, gaps: Iterable[BackupGap]) -> Iterator[Fact]:
    """Yield the gaps of a series, and the damage that a check or a restore test has found in it.

    A failed restore test counts until a later backup is tested, because later backups probably differ too.
    """
    newest = series[0]
    last_tested = next((entry for entry in series if entry.verdict), newest)
    yield Gaps(naming.repository, tuple(gaps), naming.flags)
    if newest.damaged:
        why = f"a check has found snapshot {newest.snapshot.short_id} to be damaged"
        yield Damaged(naming.repository, why, naming.repository_flags)
    elif last_tested.has_failed_test:
        why = f"snapshot {last_tested.snapshot.short_id} differs from what was dumped"
        yield Damaged(
            naming.repository, why, f"{naming.flags} --snapshot {newest.snapshot.short_id}", differs=True
        )


def _conclude(assessment: SeriesAssessment, more_facts: Iterable[Fact], now: datetime) -> SeriesAssessment:
    """Add facts to a provisional assessment, and return the final one.

    If the facts show problems, such as a late or damaged backup, the worst sets the state and the reason. A
    problem without a state of its own, such as a gap, sets only the reason.
    """
    facts = (*assessment.facts, *more_facts)
    reasons = attention_reasons(facts, now)
    if not reasons:
        return replace(assessment, facts=facts)

    def state_for(reason: Reason) -> BackupState:
        return _STATES.get(reason.code, assessment.state)

    worst = min(reasons, key=lambda reason: state_for(reason).rank)
    return replace(assessment, state=state_for(worst), reason=worst.text, facts=facts)


def _scheduled_backups(series: Series) -> list[Snapshot]:
    """Return the series' backups that record a schedule; copies only if no original does."""
    scheduled = [entry.snapshot for entry in series if entry.snapshot.tags.schedule]
    return [backup for backup in scheduled if not backup.copied] or scheduled


def _series_of_unscheduled_jobs(all_series: Sequence[Series]) -> list[Series]:
    """Return the newest series of each named job, if that series records no schedule.

    Such a series cannot be late, but its gaps must still be reported. `all_series` are newest first.
    """
    newest_by_job = {}
    for series in reversed(all_series):
        for entry in series:
            newest_by_job[entry.snapshot.tags.schedule_name] = series
    return [series for job, series in newest_by_job.items() if job and not _scheduled_backups(series)]


def _replaces(new: Series, old: Series, backups: Sequence[SnapshotEntry]) -> bool:
    """Return whether the series `new` has taken over from `old`, so that `old` expects no more backups.

    That is so if the job of `old` now backs up another selection of the same cluster, or if the cluster was
    recreated under its name. Both series are scheduled and newest first. `backups` are all backups under that
    name.
    """
    last_old = _scheduled_backups(old)[0]
    last_new = _scheduled_backups(new)[0]
    if last_new.time <= last_old.time:
        return False
    is_same_job = _job_identity(last_new) == _job_identity(last_old)
    is_same_cluster = any(old[0] in group and new[0] in group for group in by_cluster(backups))
    if is_same_cluster:
        return is_same_job
    is_same_selection = last_new.tags.selection == last_old.tags.selection
    # If the two overlap in time, `new` is of a clone or of another cluster with the same name.
    began_afterwards = new[-1].snapshot.time > last_old.time
    # After a failover and back they overlap too, but the position shows that they are one cluster.
    later = DataState.of_backup(last_new, first_saved=new[-1].snapshot.time)
    has_its_data = relate(DataState.of_backup(last_old), later) is Relation.CONTINUES
    return (is_same_job or is_same_selection) and (began_afterwards or has_its_data)


def _job_identity(snapshot: Snapshot) -> str:
    """Return what identifies the job that made a snapshot: the job's name, or else its schedule."""
    return snapshot.tags.schedule_name or snapshot.tags.schedule


def _expect_next_backup(
    series: Series, last_backup: Scheduled, now: datetime, max_age: str, copied_every: timedelta
) -> SeriesAssessment:
    """Return a series' provisional assessment, with a fact that says when its next backup is due.

    That fact is `last_backup` with a due time added; `_conclude` decides whether it has passed. The time
    comes from the recorded schedule, or else from `max_age`. Without `max_age`, copies of scheduled backups
    are due `copied_every` after their originals. Otherwise nothing is due.
    """
    newest = series[0].snapshot
    scheduled = _scheduled_backups(series)
    timetable = RecordedSchedule.of(scheduled[0]) if scheduled else None
    if timetable and not scheduled[0].copied:
        due = timetable.next(newest.time)
        fact = replace(last_backup, due=due, patience=PATIENCE + _usual_delay(scheduled, timetable))
        return SeriesAssessment(
            BackupState.ON_TIME, series=series, schedule=timetable.schedule.text, due=due, facts=(fact,)
        )
    if newest.copied:
        last_backup = replace(last_backup, command="copy")
    if max_age:
        allowed_age = now - subtract_duration(now, max_age)
        why = f"the last backup is older than {max_age}"
        # `max_age` is a hard limit, so there is no grace period
        fact = replace(last_backup, due=newest.time + allowed_age, patience=timedelta.resolution, why=why)
        return SeriesAssessment(BackupState.ON_TIME, series=series, facts=(fact,))
    why_unknown = "these are copies, which have no schedule" if newest.copied else "no schedule is recorded"
    if not timetable:
        return SeriesAssessment(BackupState.UNKNOWN, why_unknown, series)
    why = f"the newest copy is from {newest.time:%Y-%m-%d}; if copies are that rare, give --max-age"
    due = timetable.next(newest.time) + copied_every
    fact = replace(last_backup, due=due, patience=timedelta(days=1), why=why)
    return SeriesAssessment(BackupState.UNKNOWN, why_unknown, series, facts=(fact,))


def _usual_delay(scheduled: Sequence[Snapshot], timetable: RecordedSchedule) -> timedelta:
    """Return how long after its due time a backup usually ends, so that it is not called late too soon.

    That is its wait to start, plus the last backup's duration with a margin. A long wait may come from a
    start by hand or after a downtime. So the shortest recent wait counts, and a single sample is ignored.
    """
    waits = {}
    for backup in scheduled[:_WAIT_SAMPLES]:
        due = timetable.latest(backup.time)
        waits[due] = backup.time - due
    usual_wait = min(waits.values()) if len(waits) > 1 else timedelta()
    last = scheduled[0]
    duration = last.ended - last.made if last.ended and last.made else timedelta()
    return usual_wait + duration * SLOWER


@dataclass(frozen=True, slots=True)
class RecordedSchedule:
    """A recorded schedule. In a zone that is only known by its `offset`, it is read as UTC and shifted."""

    schedule: Schedule
    offset: timedelta

    @classmethod
    def of(cls, snapshot: Snapshot) -> RecordedSchedule | None:
        """Return the schedule in a snapshot's tags, or None if this version cannot parse it."""
        try:
            text = Schedule.parse(tag_text(snapshot.tags.schedule)).text
        except InvalidInput:
            return None
        time_zone = zone.from_tag(snapshot.tags.zone)
        if isinstance(time_zone, ZoneInfo):
            return cls(Schedule(text, time_zone.key), timedelta())
        return cls(Schedule(text), time_zone.utcoffset(None) or timedelta())

    def next(self, after: datetime) -> datetime:
        """Return the first scheduled time after `after`, allowing for the zone's UTC offset."""
        return self.schedule.next(after + self.offset) - self.offset

    def latest(self, until: datetime) -> datetime:
        """Return the last scheduled time that is not after `until`, allowing for the zone's UTC offset."""
        return self.schedule.latest(until + self.offset) - self.offset
