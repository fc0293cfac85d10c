"""Decide which backups a policy keeps, and why.

Counting works as in restic: newest first, and `daily` keeps the newest backup of each of the last N days that
have one. These rules are different:

- The snapshots of one job count as one and are kept or removed together.
- Each cluster is counted separately, even if another has the same name. After a change (a major upgrade, a
  new resource) a cluster continues its count; a copy that is backed up at the same time does not.
- Each selection of a cluster is a series of its own.
- A worse backup never displaces a better one. Damaged, unproven and rejected snapshots, those that a drill
  found to differ, those of an empty successor and those that may share known damage count as worse. Each is
  counted only with those that are at least as good.
- A doubtful date and an incomplete database are flaws that cannot be ranked: the backup may still be the best
  one of another database, and the clock that is wrong may be ours. Such a backup displaces only backups
  that have the same flaws.
- So does a backup from after a fork: no branch displaces another, until a person gives that one up.
- The newest proven and the newest verified backup of a series are always kept.
- So is the last backup without a gap, while the gap is open.
- A pinned backup is kept until the period after the loss has passed, or the loss has recurred twice.
- If a cluster without identifiers has lost all its data, it may be a new one. While the last backup with
  that data is kept for a pin or a gap, so are those that the policy kept with it.
- A backup belongs to the day that it was made on in the time zone that it records.
- A backup that was made only to start a chain of logs displaces no other, and is kept while it is the newest.
- A recovered snapshot is not counted. It is kept until it expires.
- An imported snapshot is not counted either. It is kept until its hold ends.
- A held snapshot is always kept, and counts as it would without its hold.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Container, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum, auto
from typing import NamedTuple

from hasteward.domain import zone
from hasteward.domain.backups.history import needed_for_gaps
from hasteward.domain.backups.retention_policy import Policy, subtract_duration
from hasteward.domain.hosts.machine import is_of_machine
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotType
from hasteward.domain.snapshots.log_chains import NEW_CHAIN
from hasteward.domain.snapshots.order import MAX_CLOCK_SKEW
from hasteward.domain.snapshots.pins import unexpired_pins
from hasteward.domain.snapshots.series import lineages, series_of
from hasteward.domain.snapshots.verdict import VerdictResult
from hasteward_commands.holds import Holds, describe_hold

#: How long after its date a snapshot may have been written. It is dated at the start of its run, which may
#: then wait for a confirmation or a member.
_LONGEST_WAIT = timedelta(days=1)
#: A longer pause between backups may be a jump of the clock. The new time is trusted after this long again.
_SUSPICIOUS_PAUSE = timedelta(days=7)
_ONLY_THE_NEWEST = Policy(last=1, daily=0, weekly=0, monthly=0)


class _DateDoubt(Enum):
    """Why the date of a backup may be wrong."""

    FUTURE = auto()
    OUT_OF_ORDER = auto()


class _Purpose(Enum):
    """Why a backup was made, if that keeps it from counting."""

    NEW_CHAIN = auto()


@dataclass(frozen=True, slots=True)
class PruneDecision:
    """Whether the snapshots of a job are kept, and the reasons."""

    entries: tuple[SnapshotEntry, ...]
    kept: bool
    reasons: tuple[str, ...]
    #: whether only a pin or an open gap keeps them
    after_loss: bool = False


class _Branch(NamedTuple):
    """A branch that has a rival or was given up."""

    id: str


class _DefectRank(NamedTuple):
    """The defects of a backup, the most serious first. A greater rank is a worse backup."""

    is_damaged: bool
    is_unproven: bool
    differs: bool
    is_of_empty_successor: bool
    may_share_damage: bool


class _CalendarRule(NamedTuple):
    """A rule such as ``--keep-daily``: keep the newest backup in each of `limit` periods."""

    limit: int
    name: str
    period: str
    #: returns the same value for all times within one period
    period_of: Callable[[datetime], Hashable]


@dataclass(frozen=True, slots=True)
class _BackupJob:
    """The snapshots of one job, which count as one backup, with the time and the cluster of `best`."""

    entries: tuple[SnapshotEntry, ...]
    best: Snapshot
    rank: _DefectRank
    #: the doubts about its date, its branch after a fork, its purpose, and its incomplete databases
    flaws: frozenset[_DateDoubt | _Branch | _Purpose | str]
    #: the time in the zone of the backup
    local: datetime


@dataclass(slots=True)
class _JobTally:
    """The rules that keep a job and, if a newer job has taken its place in a period, a note on that."""

    job: _BackupJob
    kept_by: list[str]
    displaced: str = ""


def decide(entries: Sequence[SnapshotEntry], policy: Policy, now: datetime) -> list[PruneDecision]:
    """Decide for the snapshots of each job whether `policy` keeps them. Return the decisions newest first."""
    backups = []
    uncounted = []
    for entry in entries:
        if entry.snapshot.is_imported:
            uncounted.append(PruneDecision((entry,), kept=True, reasons=()))  # see `apply_holds`
        elif expiry := entry.snapshot.expires:
            uncounted.append(_decide_by_expiry(entry, expiry, now))
        else:
            backups.append(entry)
    needed = _pin_reasons(backups, policy.after_loss, now) | needed_for_gaps(backups)
    decisions = []
    for jobs in _group_into_series(_group_into_jobs(backups, now)):
        before_loss = _before_total_losses(jobs, needed, policy, now)
        for decision in _decide_series(jobs, policy, now):
            with_pins = _keep_if_needed(decision, needed)
            decisions.append(with_pins if with_pins.kept else _keep_if_needed(decision, before_loss))
    return sorted(decisions + uncounted, key=lambda decision: decision.entries[0].snapshot.time, reverse=True)


def apply_holds(decisions: Iterable[PruneDecision], holds: Holds, now: datetime) -> list[PruneDecision]:
    """Return the decisions, changed to keep what is held, and to remove the imports that no longer are."""
    changed = []
    for decision in decisions:
        in_force = [hold for entry in decision.entries for hold in holds.in_force(entry.snapshot, now)]
        if in_force:
            reasons = (f"held as {describe_hold(hold.label, hold.until)}" for hold in in_force)
            earlier_reasons = decision.reasons if decision.kept else ()
            changed.append(PruneDecision(decision.entries, kept=True, reasons=(*earlier_reasons, *reasons)))
        elif decision.entries[0].snapshot.is_imported:
            changed.append(PruneDecision(decision.entries, kept=False, reasons=("its hold has ended",)))
        else:
            changed.append(decision)
    return changed


def snapshots_of(decisions: Iterable[PruneDecision], *, kept: bool) -> list[Snapshot]:
    """Return the snapshots that the decisions keep or, with ``kept=False``, remove."""
    snapshots = []
    for decision in decisions:
        if decision.kept == kept:
            snapshots += [entry.snapshot for entry in decision.entries]
    return snapshots


def _decide_by_expiry(entry: SnapshotEntry, expiry: datetime, now: datetime) -> PruneDecision:
    """Keep a recovered snapshot until it expires, whatever the policy says."""
    is_kept = now < expiry
    verb = "expires" if is_kept else "expired"
    return PruneDecision((entry,), kept=is_kept, reasons=(f"{verb} {expiry:%Y-%m-%d}",))


def _group_into_series(jobs: Iterable[_BackupJob]) -> Iterable[list[_BackupJob]]:
    """Group the jobs into the series that are counted separately, each newest first.

    Each kind of backup has its own file name and its own series. The captures of repairs count together.
    """
    series: dict[Hashable, list[_BackupJob]] = defaultdict(list)
    for job in sorted(jobs, key=lambda job: (job.best.time, job.best.id), reverse=True):
        is_capture = job.best.tags.type == SnapshotType.DIVERGED
        files = () if is_capture else tuple(sorted({entry.snapshot.path for entry in job.entries}))
        series[series_of(job.best), files].append(job)
    return series.values()


def _pin_reasons(backups: Sequence[SnapshotEntry], days: int, now: datetime) -> dict[str, str]:
    """Return the reason to keep each backup that has a pin in force, by snapshot id. Pins last for `days`.

    A pin protects the last backup before a loss of data.
    """
    reasons = {}
    for entry in backups:
        if pins := unexpired_pins(entry.pins, days, now):
            pin = max(pins, key=lambda pin: pin.since)
            reasons[entry.snapshot.id] = f"pinned until {pin.until(days):%Y-%m-%d}: {pin.reason}"
    return reasons


def _before_total_losses(
    jobs: Sequence[_BackupJob], needed: Container[str], policy: Policy, now: datetime
) -> dict[str, str]:
    """Return the reason to keep what the policy kept before each total loss, by snapshot id.

    That lasts while the last backup before the loss is `needed`. `jobs` are a series, newest first.
    """
    reasons = {}
    for index, job in enumerate(jobs):
        last = job.entries[0]
        if last.snapshot.id in needed and any(pin.is_total for pin in last.pins):
            for backup in snapshots_of(_apply_policy(jobs[index:], policy, now), kept=True):
                reasons[backup.id] = f"from before the loss of all data after {last.snapshot.short_id}"
    return reasons


def _keep_if_needed(decision: PruneDecision, needed: dict[str, str]) -> PruneDecision:
    """Change a decision to "keep" if one of its snapshots is needed for a pin or an open gap.

    `needed` has the reason to keep each such snapshot, by its id.
    """
    reasons = [needed[entry.snapshot.id] for entry in decision.entries if entry.snapshot.id in needed]
    if not reasons:
        return decision
    earlier_reasons = decision.reasons if decision.kept else ()
    return replace(decision, kept=True, reasons=(*earlier_reasons, *reasons), after_loss=not decision.kept)


def keep_bases(decisions: Iterable[PruneDecision], bases: dict[str, str]) -> list[PruneDecision]:
    """Return the decisions, changed to keep the backups that saved logs need. `bases` has reasons by id."""
    changed = []
    for decision in decisions:
        for_logs = _keep_if_needed(decision, bases)
        changed.append(decision if for_logs is decision else replace(for_logs, after_loss=False))
    return changed


def _group_into_jobs(backups: Sequence[SnapshotEntry], now: datetime) -> Iterator[_BackupJob]:
    """Group the snapshots by the job that made them. A job has the rank and flaws of its best snapshot."""
    doubts = _doubtful_dates(backups, now)
    groups: dict[Hashable, list[SnapshotEntry]] = defaultdict(list)
    for entry in backups:
        snapshot = entry.snapshot
        # The key includes the cluster, because two with the same name may be backed up in the same second.
        groups[_cluster_key(snapshot), snapshot.tags.job or snapshot.id].append(entry)
    for entries in groups.values():
        best = min(entries, key=_rank)
        snapshot = best.snapshot
        branches = [_Branch(best.fork.id)] if best.fork else []
        purposes = [_Purpose.NEW_CHAIN] if snapshot.tags.reason == NEW_CHAIN else []
        yield _BackupJob(
            entries=tuple(entries),
            best=snapshot,
            rank=_rank(best),
            flaws=frozenset({*snapshot.incomplete, *doubts.get(snapshot.id, ()), *branches, *purposes}),
            local=snapshot.time.astimezone(zone.from_tag(snapshot.tags.zone)),
        )


def _rank(entry: SnapshotEntry) -> _DefectRank:
    """Return the defects of a backup as a sort key, by which the best backup comes first."""
    has_failed_test = entry.verdict is not None and entry.verdict.result is VerdictResult.DIFFERS
    return _DefectRank(
        is_damaged=entry.damaged,
        is_unproven=not entry.proven,
        differs=has_failed_test or entry.snapshot.is_rejected,
        is_of_empty_successor=entry.predecessor is not None,
        may_share_damage=entry.suspect,
    )


def _doubtful_dates(backups: Sequence[SnapshotEntry], now: datetime) -> dict[str, list[_DateDoubt]]:
    """Return the reasons to doubt the dates of proven backups, by snapshot id.

    A backup that a wrong clock has dated must not displace backups with a correct date.
    """
    doubts: dict[str, list[_DateDoubt]] = defaultdict(list)
    proven = [entry for entry in backups if entry.proven]
    misdated = _misdated_ids([entry.snapshot for entry in proven])
    for entry in proven:
        if entry.snapshot.time > now:
            doubts[entry.snapshot.id].append(_DateDoubt.FUTURE)
        # `followers` stand for backups that were made after this one, but have an earlier date.
        if entry.followers or entry.snapshot.id in misdated:
            doubts[entry.snapshot.id].append(_DateDoubt.OUT_OF_ORDER)
    return doubts


def _misdated_ids(backups: Sequence[Snapshot]) -> set[str]:
    """Return the ids of the backups whose date (`time`) contradicts when they were written (`made`).

    A backup is misdated if it is dated after it was written. It is also misdated if it is dated before a
    backup that existed already, unless it was written within `_LONGEST_WAIT` of its date: a backup is dated
    at the start of its run, which may then have waited.
    """
    misdated = {backup.id for backup in backups if backup.made and backup.time > backup.made + MAX_CLOCK_SKEW}
    written = [(backup.made, backup) for backup in backups if backup.made and backup.time <= backup.made]
    in_writing_order = sorted(written, key=lambda pair: (pair[0], pair[1].time))
    latest_dates: dict[Hashable, datetime] = {}
    for made, backup in in_writing_order:
        series = (_cluster_key(backup), backup.path)
        if series not in latest_dates or backup.time >= latest_dates[series]:
            latest_dates[series] = backup.time
        elif made - backup.time > _LONGEST_WAIT:
            misdated.add(backup.id)
    return misdated


def _decide_series(jobs: Sequence[_BackupJob], policy: Policy, now: datetime) -> Iterator[PruneDecision]:
    """Decide which backups of one series to keep, guarding against a clock that has jumped ahead.

    Such a clock makes all earlier backups look old, and only a long pause between backups reveals it. After a
    recent pause, the backups that the policy kept before the pause are therefore kept too.
    """
    spared: set[str] = set()
    scheduled = [job for job in jobs if _Purpose.NEW_CHAIN not in job.flaws]
    if first_after_jump := _first_after_clock_jump(scheduled, now):
        earlier_jobs = [job for job in scheduled if job.best.time < first_after_jump.best.time]
        earlier = _apply_policy(earlier_jobs, policy, now)
        spared = {decision.entries[0].snapshot.id for decision in earlier if decision.kept}
        # If this job were removed, the end of the pause would move forward and stay recent for ever.
        spared.add(first_after_jump.entries[0].snapshot.id)
    for decision in _apply_policy(jobs, policy, now):
        if not decision.kept and decision.entries[0].snapshot.id in spared:
            yield replace(decision, kept=True, reasons=("the clock may have jumped",))
        else:
            yield decision


def _first_after_clock_jump(jobs: Sequence[_BackupJob], now: datetime) -> _BackupJob | None:
    """Return the first job after a recent and unusually long pause, which may be a jump of the clock.

    Return None if the series has no such pause. Only jobs without defects are considered.
    """
    by_time_written = {job.best.made: job for job in jobs if job.best.made and not any(job.rank)}
    times = sorted(by_time_written)
    for earlier, previous, made in zip(times, times[1:], times[2:], strict=False):
        usual_interval = previous - earlier
        is_unusual = made - previous > max(_SUSPICIOUS_PAUSE, 2 * usual_interval)
        is_recent = now - made < _SUSPICIOUS_PAUSE
        if is_unusual and is_recent:
            return by_time_written[made]
    return None


def _cluster_key(snapshot: Snapshot) -> Hashable:
    """Return a key for the snapshot's series that differs between two clusters with the same name."""
    return series_of(snapshot), snapshot.tags.identity


def _apply_policy(jobs: Sequence[_BackupJob], policy: Policy, now: datetime) -> Iterator[PruneDecision]:
    """Apply the policy to the jobs of one series, such that a worse backup never displaces a better one.

    The policy is applied once for each quality (rank and flaws) that occurs. Each pass counts only the jobs
    that are at least that good, and decides only on the jobs of exactly that quality.
    """
    qualities = dict.fromkeys((job.rank, job.flaws) for job in jobs)
    for rank, flaws in qualities:
        applied = _ONLY_THE_NEWEST if _Purpose.NEW_CHAIN in flaws else policy
        without_other_flaws = [job for job in jobs if job.flaws <= flaws]
        always_kept = _always_kept(without_other_flaws, applied.min_backups)
        at_least_as_good = [job for job in without_other_flaws if job.rank <= rank]
        for history in _histories(at_least_as_good):
            for tally in _apply_keep_rules(history, applied, now):
                job = tally.job
                if (job.rank, job.flaws) == (rank, flaws):
                    yield _decision(tally, always_kept[job.best.id])


def _decision(tally: _JobTally, other_reasons_to_keep: Sequence[str]) -> PruneDecision:
    """Keep a job if there is any reason to. Otherwise remove it, and say why no rule keeps it."""
    reasons = (*tally.kept_by, *other_reasons_to_keep)
    if reasons:
        return PruneDecision(tally.job.entries, kept=True, reasons=reasons)
    why_removed = tally.displaced or "older than the policy reaches"
    if _Purpose.NEW_CHAIN in tally.job.flaws:
        why_removed = "was made only to start saved logs"
    return PruneDecision(tally.job.entries, kept=False, reasons=(why_removed,))


def _histories(jobs: Sequence[_BackupJob]) -> Iterator[list[_BackupJob]]:
    """Split the jobs of a series into the groups that are counted together.

    A cluster continues its count after a change of identity, such as a major upgrade. Another cluster with
    the same name is counted separately.
    """
    backups = [(job.best.time.timestamp(), job.best.tags.identity) for job in reversed(jobs)]
    for identities in lineages(backups, for_removal=True):
        yield [job for job in jobs if job.best.tags.identity in identities]


def _by_cluster(jobs: Sequence[_BackupJob]) -> Iterable[list[_BackupJob]]:
    """Group the jobs by the identity of their cluster, keeping their order.

    A host's backups of directories that do not identify it count with its first that do.
    """
    machines = {
        job.best.tags.host: job.best.tags.identity
        for job in sorted(jobs, key=lambda job: job.best.time, reverse=True)
        if is_of_machine(job.best.identifiers)
    }
    clusters: dict[str, list[_BackupJob]] = defaultdict(list)
    for job in jobs:
        clusters[job.best.tags.identity or machines.get(job.best.tags.host, "")].append(job)
    return clusters.values()


def _always_kept(jobs: Iterable[_BackupJob], min_backups: int) -> dict[str, list[str]]:
    """Return the reasons to keep the jobs that no policy removes, by the id of their best snapshot.

    Each cluster keeps its newest `min_backups` proven jobs (at least one) and its newest verified job. Jobs
    with fewer defects are preferred.
    """
    reasons: dict[str, list[str]] = defaultdict(list)
    for cluster_jobs in _by_cluster(sorted(jobs, key=lambda job: job.rank)):
        proven = [job for job in cluster_jobs if any(entry.proven for entry in job.entries)]
        for index, job in enumerate(proven[: max(1, min_backups)]):
            reasons[job.best.id].append("newest proven" if index == 0 else "min-backups")
        verified = [job for job in proven if any(entry.verified for entry in job.entries)]
        if verified:
            reasons[verified[0].best.id].append("newest verified")
    return reasons


def _apply_keep_rules(jobs: Sequence[_BackupJob], policy: Policy, now: datetime) -> list[_JobTally]:
    """Return for each job which ``--keep`` rules keep it, counting as restic does. Jobs are newest first."""
    tallies = [_JobTally(job, kept_by=[]) for job in jobs]
    within_since = subtract_duration(min(now, jobs[0].best.time), policy.within)
    for index, tally in enumerate(tallies):
        if index < policy.last:
            tally.kept_by.append("last")
        if policy.within and tally.job.best.time > within_since:
            tally.kept_by.append(f"within {policy.within}")
    for rule in (
        _CalendarRule(policy.daily, "daily", "day", datetime.date),
        _CalendarRule(policy.weekly, "weekly", "week", lambda time: time.isocalendar()[:2]),
        _CalendarRule(policy.monthly, "monthly", "month", lambda time: (time.year, time.month)),
        _CalendarRule(policy.yearly, "yearly", "year", lambda time: time.year),
    ):
        _apply_calendar_rule(rule, tallies)
    return tallies


def _apply_calendar_rule(rule: _CalendarRule, tallies: Sequence[_JobTally]) -> None:
    """Mark the newest job of each period as kept, up to the rule's limit, and the others as displaced."""
    remaining = rule.limit
    last_kept: _BackupJob | None = None
    for tally in tallies:
        if last_kept is None or rule.period_of(last_kept.local) != rule.period_of(tally.job.local):
            if remaining <= 0:
                return
            tally.kept_by.append(rule.name)
            last_kept = tally.job
            remaining -= 1
        elif remaining > 0 and tally is tallies[-1]:
            # If there are fewer periods than the rule asks for, the oldest job is kept too, as in restic.
            tally.kept_by.append(f"oldest {rule.name}")
        elif not tally.displaced:
            tally.displaced = f"{last_kept.best.short_id} is kept for that {rule.period}"
