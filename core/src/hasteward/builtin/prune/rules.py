"""Decide which backups a policy keeps, and why.

Counting works as in restic: newest first, and `daily` keeps the newest backup of each of the last N days that
have one. These rules are different:

- The snapshots of one job count as one and are kept or removed together.
- Each cluster is counted separately, even if another has the same name. After a change (a major upgrade, a
  new resource) a cluster continues its count; a copy that is backed up at the same time does not.
- Each selection of a cluster is a series of its own.
- A worse backup never displaces a better one. Damaged and unproven snapshots, those that a drill found to
  differ, those of an empty successor and those that may share known damage count as worse. Each is counted
  only with those that are at least as good.
- A doubtful date and an incomplete database are flaws that cannot be ranked: the backup may still be the best
  one of another database, and the clock that is wrong may be ours. It displaces only those with its flaws.
- The newest proven and the newest verified backup of a series are always kept.
- So is the last backup without a gap, while that is open.
- A pinned backup is kept until the period after the loss has passed.
- A backup belongs to the day that it was made on in the time zone that it records.
- A recovered snapshot is not counted. It is kept until it expires.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import Enum, auto

from hasteward.domain import zone
from hasteward.domain.gaps import accepted_ids, stored_gaps
from hasteward.domain.history import needed_for_gaps
from hasteward.domain.order import SKEW
from hasteward.domain.pins import Pin, in_force
from hasteward.domain.records import open_records
from hasteward.domain.retention_policy import Policy, before
from hasteward.domain.series import lineages, series_of
from hasteward.domain.snapshot import BESIDE, Snapshot, SnapshotEntry, SnapshotType, manifest_path
from hasteward.domain.verdict import VerdictResult

#: snapshots carry the start time of their run, which may wait for a confirmation or a member before it writes
#: them
_LONGEST_WAIT = timedelta(days=1)
#: a longer pause between backups may be a jump of the clock; it is believed after the same time again
_PAUSE = timedelta(days=7)


class _Doubt(Enum):
    """Why the date of a backup may be wrong."""

    FUTURE = auto()
    OUT_OF_ORDER = auto()


@dataclass(frozen=True, slots=True)
class PruneDecision:
    """Whether the snapshots of a job are kept, and the reasons."""

    entries: tuple[SnapshotEntry, ...]
    kept: bool
    reasons: tuple[str, ...]


#: (damaged, unproven, found to differ, of an empty successor, may share damage):
#: the greater, the worse
_Rank = tuple[bool, bool, bool, bool, bool]


@dataclass(frozen=True, slots=True)
class _Job:
    """Snapshots that count as one. The job has the time and the cluster of `best`."""

    entries: tuple[SnapshotEntry, ...]
    best: Snapshot
    rank: _Rank
    #: texts are incomplete databases
    flaws: frozenset[_Doubt | str]
    #: the time in the zone of the backup
    local: datetime


def decide(found: Sequence[SnapshotEntry], policy: Policy, now: datetime) -> list[PruneDecision]:
    """The decision for every job in `found`, newest first."""
    expiring = [
        PruneDecision((entry,), now < expiry, (f"expire{'s' if now < expiry else 'd'} {expiry:%Y-%m-%d}",))
        for entry in found
        if (expiry := entry.snapshot.expires)
    ]
    found = [entry for entry in found if not entry.snapshot.expires]
    series: dict[Hashable, list[_Job]] = defaultdict(list)
    for job in sorted(_jobs(found, now), key=lambda job: (job.best.time, job.best.id), reverse=True):
        # each kind of backup has its own file and is counted separately; captures of a repair count together
        diverged = job.best.tags.type == SnapshotType.DIVERGED
        files = () if diverged else tuple(sorted({entry.snapshot.path for entry in job.entries}))
        series[series_of(job.best), files].append(job)
    needed = _pinned(found, policy.after_loss, now) | needed_for_gaps(found)
    decisions = [_spared(one, needed) for jobs in series.values() for one in _judge_warily(jobs, policy, now)]
    return sorted(decisions + expiring, key=lambda one: one.entries[0].snapshot.time, reverse=True)


def _pinned(found: Sequence[SnapshotEntry], days: int, now: datetime) -> dict[str, str]:
    """The ids of the backups that a pin keeps, each with the reason."""
    reasons = {}
    for entry in found:
        if pins := in_force(entry.pins, days, now):
            pin = max(pins, key=lambda pin: pin.since)
            reasons[entry.snapshot.id] = f"pinned until {pin.until(days):%Y-%m-%d}: {pin.reason}"
    return reasons


def _spared(decision: PruneDecision, needed: dict[str, str]) -> PruneDecision:
    """`needed` are reasons to keep a snapshot, by its id."""
    if reasons := [needed[entry.snapshot.id] for entry in decision.entries if entry.snapshot.id in needed]:
        return replace(decision, kept=True, reasons=(*(decision.reasons if decision.kept else ()), *reasons))
    return decision


def _jobs(found: Sequence[SnapshotEntry], now: datetime) -> Iterator[_Job]:
    doubts = _doubtful_dates(found, now)
    groups: dict[Hashable, list[tuple[_Rank, SnapshotEntry]]] = defaultdict(list)
    for entry in found:
        snapshot = entry.snapshot
        # include the cluster: two with the same name may have been backed up in the same second
        groups[_cluster_key(snapshot), snapshot.tags.job or snapshot.id].append((_rank(entry), entry))
    for ranked in groups.values():
        rank, best = min(ranked, key=lambda pair: pair[0])
        local = best.snapshot.time.astimezone(zone.from_tag(best.snapshot.tags.zone))
        flaws = {*best.snapshot.incomplete, *doubts.get(best.snapshot.id, ())}
        yield _Job(tuple(entry for _, entry in ranked), best.snapshot, rank, frozenset(flaws), local)


def _rank(entry: SnapshotEntry) -> _Rank:
    differs = entry.verdict is not None and entry.verdict.result is VerdictResult.DIFFERS
    return entry.damaged, not entry.proven, differs, entry.predecessor is not None, entry.suspect


def _doubtful_dates(found: Sequence[SnapshotEntry], now: datetime) -> dict[str, list[_Doubt]]:
    """The backups whose date may be wrong, by id."""
    doubts: dict[str, list[_Doubt]] = defaultdict(list)
    proven = [entry for entry in found if entry.proven]
    misdated = _misdated([entry.snapshot for entry in proven])
    for entry in proven:
        if entry.snapshot.time > now:
            doubts[entry.snapshot.id].append(_Doubt.FUTURE)
        if entry.followers or entry.snapshot.id in misdated:
            doubts[entry.snapshot.id].append(_Doubt.OUT_OF_ORDER)
    return doubts


def _misdated(found: Sequence[Snapshot]) -> set[str]:
    """The ids of snapshots that are dated after they were written, or before one that existed already."""
    wrong = {backup.id for backup in found if backup.made and backup.time > backup.made + SKEW}
    latest: dict[Hashable, datetime] = {}
    written = [(one.made, one.time, one) for one in found if one.made is not None and one.time <= one.made]
    for made, time, one in sorted(written, key=lambda each: each[:2]):
        before = latest.setdefault((_cluster_key(one), one.path), time)
        if time >= before:
            latest[_cluster_key(one), one.path] = time
        elif made - time > _LONGEST_WAIT:
            wrong.add(one.id)
    return wrong


def _judge_warily(jobs: Sequence[_Job], policy: Policy, now: datetime) -> Iterator[PruneDecision]:
    """Also keep what was kept before a jump. While the clock is ahead, nothing else tells that it is."""
    spared: set[str] = set()
    if first := _after_a_jump(jobs, now):
        earlier = _judge([job for job in jobs if job.best.time < first.best.time], policy, now)
        # without the first, the end of the pause would stay recent for ever
        spared = {decision.entries[0].snapshot.id for decision in earlier if decision.kept} | {
            first.entries[0].snapshot.id
        }
    for decision in _judge(jobs, policy, now):
        is_spared = not decision.kept and decision.entries[0].snapshot.id in spared
        yield replace(decision, kept=True, reasons=("the clock may have jumped",)) if is_spared else decision


def _after_a_jump(jobs: Sequence[_Job], now: datetime) -> _Job | None:
    """The first backup after a recent pause that is unusual for its series."""
    written = {job.best.made: job for job in jobs if job.best.made and not any(job.rank)}
    times = sorted(written)
    for earlier, last, made in zip(times, times[1:], times[2:], strict=False):
        if made - last > max(_PAUSE, 2 * (last - earlier)) and now - made < _PAUSE:
            return written[made]
    return None


def _cluster_key(snapshot: Snapshot) -> Hashable:
    return series_of(snapshot), snapshot.tags.identity


def _judge(jobs: Sequence[_Job], policy: Policy, now: datetime) -> Iterator[PruneDecision]:
    for rank, flaws in dict.fromkeys((job.rank, job.flaws) for job in jobs):
        rivals = [job for job in jobs if job.flaws <= flaws]
        stay = _always_kept(rivals, policy.min_backups)
        for history in _histories([job for job in rivals if job.rank <= rank]):
            for job, keeps, against in _count(history, policy, now):
                if (job.rank, job.flaws) == (rank, flaws):
                    reasons = (*keeps, *stay[job.best.id])
                    yield PruneDecision(job.entries, bool(reasons), reasons or (against,))


def _histories(jobs: Sequence[_Job]) -> Iterator[list[_Job]]:
    """Jobs that are counted together: those of a cluster, before and after it changed."""
    backups = [(job.best.time.timestamp(), job.best.tags.identity) for job in reversed(jobs)]
    for identities in lineages(backups, for_removal=True):
        yield [job for job in jobs if job.best.tags.identity in identities]


def _by_cluster(jobs: Iterable[_Job]) -> Iterable[list[_Job]]:
    clusters: dict[str, list[_Job]] = defaultdict(list)
    for job in jobs:
        clusters[job.best.tags.identity].append(job)
    return clusters.values()


def _always_kept(jobs: Iterable[_Job], least: int) -> dict[str, list[str]]:
    """The jobs that no policy removes, by the id of their best snapshot, with the reasons."""
    reasons: dict[str, list[str]] = defaultdict(list)
    for own in _by_cluster(sorted(jobs, key=lambda job: job.rank)):
        proven = [job for job in own if any(entry.proven for entry in job.entries)]
        for place, job in enumerate(proven[: max(1, least)]):
            reasons[job.best.id].append("min-backups" if place else "newest proven")
        for job in [job for job in proven if any(entry.verified for entry in job.entries)][:1]:
            reasons[job.best.id].append("newest verified")
    return reasons


def _count(jobs: Sequence[_Job], policy: Policy, now: datetime) -> Iterator[tuple[_Job, list[str], str]]:
    """Each job with the rules that keep it, and the reason to remove it if there are none."""
    keeps: list[list[str]] = [["last"] if place < policy.last else [] for place in range(len(jobs))]
    instead: dict[int, str] = {}
    since = before(min(now, jobs[0].best.time), policy.within)
    for place, job in enumerate(jobs):
        if policy.within and job.best.time > since:
            keeps[place].append(f"within {policy.within}")
    rules: tuple[tuple[int, str, str, Callable[[datetime], Hashable]], ...] = (
        (policy.daily, "daily", "day", datetime.date),
        (policy.weekly, "weekly", "week", lambda time: time.isocalendar()[:2]),
        (policy.monthly, "monthly", "month", lambda time: (time.year, time.month)),
        (policy.yearly, "yearly", "year", lambda time: time.year),
    )
    for count, rule, period, of in rules:
        left = count
        kept: _Job | None = None
        for place, job in enumerate(jobs):
            same = kept is not None and of(kept.local) == of(job.local)
            # if there are fewer than the rule asks for, also keep the oldest, as restic does
            if left > 0 and (not same or place == len(jobs) - 1):
                keeps[place].append(f"oldest {rule}" if same else rule)
                kept = job
                left -= 1
            elif same and kept is not None:
                instead.setdefault(place, f"{kept.best.short_id} is kept for that {period}")
            else:
                break
    for place, job in enumerate(jobs):
        yield job, keeps[place], instead.get(place, "older than the policy reaches")


def leftovers(found: Sequence[Snapshot]) -> set[str]:
    """The ids of manifests and verdicts whose data snapshot is not in `found`, of all checks but the
    last, of the records of damage that is settled, and of acceptances of gaps that no backup has.
    """
    data = [one for one in found if one.tags.type not in BESIDE]
    manifests = {(one.tags.run, manifest_path(one.path)) for one in data}
    trees = {one.tree for one in data}
    checks = sorted((one.time, one.id) for one in found if one.tags.type == SnapshotType.CHECK)
    damage = {one.id for one in found if one.tags.type == SnapshotType.DAMAGE}
    records = {identity for _, identity in checks[:-1]} | (damage - {one.id for one in open_records(found)})
    records.update(_needless_acceptances(found, manifests))
    return records | {
        one.id
        for one in found
        if (one.tags.type == SnapshotType.MANIFEST and (one.tags.run, one.path) not in manifests)
        or (one.tags.type == SnapshotType.VERDICT and one.tags.subject.partition("-")[0] not in trees)
    }


def spent_pins(found: Sequence[Snapshot], days: Callable[[Snapshot], int], now: datetime) -> set[str]:
    """The ids of the records whose pin is released, or has expired and lost its backup.

    `found` has the records of all clusters, but only the backups of those that are pruned. `days` gives the
    period for the cluster of a backup.
    """
    backups: dict[str, list[Snapshot]] = defaultdict(list)
    for snapshot in found:
        if snapshot.tags.type == SnapshotType.BACKUP:
            backups[f"{snapshot.tags.engine}/{snapshot.cluster}"].append(snapshot)
    accepted, spent = accepted_ids(found), set()
    for record in found:
        pin, own = Pin.of(record), backups[record.tags.subject]
        if pin is None or not own:
            continue
        # While the backup exists, a prune with a longer period may still need the pin.
        is_needed = any(map(pin.names, own)) or in_force([pin], days(own[0]), now)
        if pin.is_released(accepted) or not is_needed:
            spent.add(record.id)
    return spent


def _needless_acceptances(found: Sequence[Snapshot], manifests: set[tuple[str, str]]) -> Iterator[str]:
    """`found` has the records of all clusters, but only the backups of those that are pruned."""
    gaps: dict[str, set[str]] = defaultdict(set)
    for manifest in found:
        if (manifest.tags.run, manifest.path) in manifests:
            gaps[f"{manifest.tags.engine}/{manifest.cluster}"].update(gap.id for gap in stored_gaps(manifest))
    for record in found:
        ids, name = accepted_ids([record]), record.tags.subject
        if ids and name in gaps and ids.isdisjoint(gaps[name]):
            yield record.id
