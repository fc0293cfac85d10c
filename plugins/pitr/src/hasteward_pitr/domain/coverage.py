"""Which moments of a cluster can be recovered: its backups, the periods that logs cover, and the holes.

``get status`` prints this answer, and the console draws it. Saved logs count only if `find_recovery_point`
takes them, so that no period is shown which ``restore --at`` would not find.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import datetime, timedelta
from enum import StrEnum
from itertools import pairwise
from typing import NamedTuple

from hasteward.domain.errors import HastewardError
from hasteward.domain.reading import Absent, Known, Reading, Unread
from hasteward.domain.recovery.point import doubts_about, find_recovery_point
from hasteward.domain.recovery.request import LATEST, Holdings, LogUse, RecoveryPoint, Wish
from hasteward.domain.snapshots.descriptions import describe_flagged
from hasteward.domain.snapshots.identity import describe
from hasteward.domain.snapshots.listing import SnapshotEntry, SnapshotFilter
from hasteward.domain.snapshots.log_chains import made_at
from hasteward.domain.snapshots.log_histories import ReachablePart, reachable_parts
from hasteward.domain.snapshots.order import MAX_CLOCK_SKEW
from hasteward.domain.snapshots.relation import is_same_server
from hasteward.domain.snapshots.selection import Selection

_SECOND = timedelta(seconds=1)
_NO_LOGS = "no logs cover it"
_NOT_ARCHIVED = "the running server alone: its newest logs are not archived yet"
_LOST_PIECE = "a piece of the saved logs is missing or damaged"
_FAILED_BASE = "the backup from which the logs start has failed its restore test"


class PeriodKind(StrEnum):
    """What can be recovered of a period."""

    #: any moment, from the logs in a repository
    SAVED = "saved"
    #: any moment, from the server's own logs or archive
    SERVER = "server"
    #: only the backups in it
    HOLE = "hole"
    #: a hole in which saved logs have ended
    BREAK = "break"
    #: the backups in it, and perhaps more
    UNKNOWN = "unknown"


@dataclass(frozen=True, slots=True)
class Period:
    """The time from `since` to `until`, in whole seconds. If logs cover it, that includes both ends.

    `text` names the server's logs, or the cause of a hole or of a doubt. Saved logs are in `repository`. They
    have a `snapshot` if ``--at`` needs that backup's id to find them. `origin` is as in `BackupMark`.
    The server's logs have a `repository` if not all repositories have the backup that they continue.
    """

    kind: PeriodKind
    since: datetime
    until: datetime
    text: str = ""
    repository: str = ""
    snapshot: str = ""
    origin: str = ""


@dataclass(frozen=True, slots=True)
class BackupMark:
    """A backup that a restore accepts. `origin` names its branch or server, if the cluster has several."""

    entry: SnapshotEntry
    repository: str
    origin: str = ""

    @property
    def has_failed(self) -> bool:
        """Whether a restore test, or the database's own check of the dump, has found a fault."""
        return self.entry.has_failed_test or self.entry.snapshot.is_rejected

    @property
    def warning(self) -> str:
        """What a restore of this backup warns of; "" if nothing is known against it."""
        snapshot = self.entry.snapshot
        texts = [doubt.text for doubt in doubts_about(self.entry)]
        if snapshot.incomplete:
            texts.append(describe_flagged(snapshot, snapshot.incomplete))
        return "; ".join(texts)


@dataclass(frozen=True, slots=True)
class ServerWindow:
    """The period that the server's own logs cover.

    With `logs_since`, only the newest backup was examined, and those made since then may serve too. If the
    logs are an archive, the time after `archived` can be recovered only as long as the server lives.
    """

    since: datetime
    until: datetime
    logs_since: datetime | None = None
    archived: Reading[datetime] | None = None


@dataclass(frozen=True, slots=True)
class Coverage:
    """The `backups` and the `periods`, oldest first. Only periods that logs cover can overlap."""

    backups: tuple[BackupMark, ...]
    periods: tuple[Period, ...]

    @property
    def earliest(self) -> datetime | None:
        """The earliest time that is known to be recoverable, or None if there is none."""
        times = [mark.entry.snapshot.time for mark in self.backups if not mark.has_failed]
        times += [each.since for each in self.periods if each.kind in {PeriodKind.SAVED, PeriodKind.SERVER}]
        return min(times, default=None)


class _Cause(NamedTuple):
    """What a hole between `since` and `until` is due to. None means that there is no such limit."""

    kind: PeriodKind
    text: str
    since: datetime | None = None
    until: datetime | None = None

    def explains(self, time: datetime) -> bool:
        return (self.since is None or self.since <= time) and (self.until is None or time < self.until)


def find_coverage(
    repositories: Mapping[str, Reading[Holdings]], server: Reading[ServerWindow], now: datetime
) -> Coverage:
    """Return what can be recovered of one cluster, given its holdings in each repository, by name.

    `server` is Absent if the server keeps no logs from which a moment could be recovered.
    """
    stored = {name: each.value for name, each in repositories.items() if isinstance(each, Known)}
    marks = _marks(stored)
    if isinstance(server, Known) and server.value.logs_since and marks and marks[-1].has_failed:
        server = Unread(_FAILED_BASE)
    # Without a word from the server, it may be a replacement, which takes only the logs that are named.
    is_only_origin = isinstance(server, Known) and not any(mark.origin for mark in marks)
    origins = {mark.entry.snapshot.tags.run: mark.origin for mark in marks}
    covered: list[Period] = []
    breaks: list[_Cause] = []
    failed_bases: list[_Cause] = []
    for name, holdings in stored.items():
        for part in (part for chain in holdings.chains for part in reachable_parts(chain, holdings.entries)):
            if period := _saved_period(holdings, part, is_only_origin=is_only_origin):
                origin = origins.get(part.bases[0].base.run, "")
                covered.append(replace(period, repository=name, origin=origin))
                breaks += _break_after(part, marks)
            failed_bases += _after_failed_bases(part)
    covered = _without_copies(covered, marks)
    end = now = _whole_second(now)
    if isinstance(server, Known):
        since = _whole_second(server.value.since + _SECOND - timedelta.resolution)
        until = min(now, _whole_second(server.value.until))
        if since <= until:
            repository = _repository_of_base(server.value, stored, marks)
            period = Period(PeriodKind.SERVER, since, until, server.source, repository)
            covered += _split_at_archive_end(period, server.value.archived)
        if now - until <= MAX_CLOCK_SKEW:
            end = until  # The window reaches the server's present.
    causes = [*breaks, *failed_bases, *_doubts(repositories, server, marks, breaks)]
    causes.append(_Cause(PeriodKind.HOLE, server.proof if isinstance(server, Absent) else _NO_LOGS))
    holes = _holes(_start(marks, covered) or end, end, covered, causes)
    return Coverage(
        tuple(marks), tuple(sorted([*covered, *holes], key=lambda each: (each.since, each.until)))
    )


def _split_at_archive_end(period: Period, archived: Reading[datetime] | None) -> Iterator[Period]:
    """Yield the part of the server's period that is archived, and the part that needs the server."""
    if isinstance(archived, Unread):
        yield replace(period, text=f"{period.text}, perhaps only while the server runs")
        return
    end = _whole_second(archived.value) if isinstance(archived, Known) else period.until
    if end >= period.until:
        yield period
        return
    if end > period.since:
        yield replace(period, until=end)
    yield replace(period, since=max(end, period.since), text=_NOT_ARCHIVED)


def _marks(stored: Mapping[str, Holdings]) -> list[BackupMark]:
    """Return the undamaged backups, oldest first. A copy counts only if its original is gone or in doubt."""

    def rank(mark: BackupMark) -> tuple[bool, bool, bool]:
        return mark.has_failed, bool(mark.warning), mark.entry.snapshot.copied

    by_run: dict[str, BackupMark] = {}
    for name, holdings in stored.items():
        for entry in holdings.entries:
            run, mark = entry.snapshot.tags.run, BackupMark(entry, name)
            if entry.proven and not entry.damaged:
                by_run[run] = min(by_run[run], mark, key=rank) if run in by_run else mark
    marks = sorted(by_run.values(), key=lambda mark: mark.entry.snapshot.time)
    servers = list({mark.entry.snapshot.tags.identity: mark.entry.snapshot for mark in marks}.values())
    has_several = any(not is_same_server(each.identifiers, servers[0].identifiers) for each in servers[1:])

    def origin(entry: SnapshotEntry) -> str:
        if entry.fork:
            return entry.fork.position.name
        return describe(entry.snapshot.identifiers) if has_several and entry.snapshot.identifiers else ""

    return [replace(mark, origin=origin(mark.entry)) for mark in marks]


def _repository_of_base(
    window: ServerWindow, stored: Mapping[str, Holdings], marks: Sequence[BackupMark]
) -> str:
    """Return where the backup is from which the server's logs were examined; "" if any repository will do."""
    if window.logs_since is None or not marks:
        return ""
    run = marks[-1].entry.snapshot.tags.run
    is_everywhere = all(
        any(entry.snapshot.tags.run == run for entry in holdings.entries) for holdings in stored.values()
    )
    return "" if is_everywhere else marks[-1].repository


def _saved_period(holdings: Holdings, part: ReachablePart, *, is_only_origin: bool) -> Period | None:
    """Return the period that a part of a chain covers, or None if no restore would use it."""
    until = _whole_second(part.part.until)
    entries = (stored.entry for stored in part.bases)
    bases = [entry for entry in entries if not (entry.snapshot.incomplete or entry.has_failed_test)]
    point = _point_with(part, holdings, bases[0].snapshot.id, until) if bases else None
    if point is None:
        return None
    # A backup of some databases is no start for the restore of the others.
    starts = [_usable_from(entry) for entry in bases if not _databases_of(entry).lacks(point.selection)]
    if not starts or min(starts) > until:
        return None
    since = min(starts)
    is_found = is_only_origin and all(_point_with(part, holdings, LATEST, time) for time in (since, until))
    return Period(PeriodKind.SAVED, since, until, snapshot="" if is_found else bases[0].snapshot.id)


def _after_failed_bases(part: ReachablePart) -> Iterator[_Cause]:
    """Yield the times that the part's logs reach from a backup which has failed its restore test."""
    for stored in part.bases:
        if stored.entry.has_failed_test:
            since = _whole_second(stored.entry.snapshot.time)
            yield _Cause(PeriodKind.UNKNOWN, _FAILED_BASE, since, _whole_second(part.part.until))


def _point_with(part: ReachablePart, holdings: Holdings, snapshot: str, at: datetime) -> RecoveryPoint | None:
    """Return the point of ``restore --at TIME --snapshot ID`` if it has the part's chain, otherwise None."""
    with suppress(HastewardError):
        point = find_recovery_point(holdings, Wish((SnapshotFilter(),), snapshot, LogUse.TO_MOMENT, at))
        if any(chain.id == part.chain.id for chain in point.chains):
            return point
    return None


def _databases_of(backup: SnapshotEntry) -> Selection:
    return replace(Selection.of(backup.snapshot.selection), exclude_table_data=())


def _break_after(part: ReachablePart, marks: Sequence[BackupMark]) -> Iterator[_Cause]:
    """Yield why the logs do not go on after a part, unless they may. That holds until the next backup."""
    noticed = until = _whole_second(part.part.until)
    if part.part.last is not part.chain.last:
        text = _LOST_PIECE
    elif found := part.chain.open_break:
        text, noticed = found.record.reason, made_at(found.snapshot)
    else:
        return
    later = (_usable_from(mark.entry) for mark in marks if made_at(mark.entry.snapshot) > noticed)
    yield _Cause(PeriodKind.BREAK, text, until, min(later, default=None))


def _without_copies(periods: Sequence[Period], marks: Sequence[BackupMark]) -> list[Period]:
    """Return the periods without those that another one of the same origin includes."""
    originals = {mark.repository for mark in marks if not mark.entry.snapshot.copied}
    kept: list[Period] = []
    for period in sorted(
        periods, key=lambda each: (each.since - each.until, each.repository not in originals)
    ):
        same_origin = (other for other in kept if other.origin == period.origin)
        if not any(other.since <= period.since and period.until <= other.until for other in same_origin):
            kept.append(period)
    return kept


def _doubts(
    repositories: Mapping[str, Reading[Holdings]],
    server: Reading[ServerWindow],
    marks: Sequence[BackupMark],
    breaks: Sequence[_Cause],
) -> Iterator[_Cause]:
    """Yield the times in which logs may exist that were not examined."""
    # The server's logs do not reach back across a break.
    last_break = max((cause.since for cause in breaks if cause.since), default=None)
    if isinstance(server, Unread):
        yield _Cause(PeriodKind.UNKNOWN, server.reason, last_break)
    elif isinstance(server, Known):
        window = server.value
        yield _Cause(
            PeriodKind.UNKNOWN, f"the end of {server.source} is not known", _whole_second(window.until)
        )
        starts = (_usable_from(mark.entry) for mark in marks)
        first = min((time for time in starts if window.logs_since and window.logs_since < time), default=None)
        if first:
            text = f"{server.source} of the server were only checked from the newest backup on"
            yield _Cause(PeriodKind.UNKNOWN, text, max(first, last_break or first))
    for reading in repositories.values():
        if isinstance(reading, Unread):
            yield _Cause(PeriodKind.UNKNOWN, reading.reason)


def _start(marks: Sequence[BackupMark], covered: Sequence[Period]) -> datetime | None:
    """Return when the periods begin. The time that the first backup of the logs has taken is no hole."""
    first = min((period.since for period in covered), default=None)
    earlier = [mark.entry for mark in marks if first is None or mark.entry.snapshot.time < first]
    if not earlier or (first and len(earlier) == 1 and _usable_from(earlier[0]) >= first):
        return first
    return _whole_second(earlier[0].snapshot.time)


def _holes(
    start: datetime, end: datetime, covered: Sequence[Period], causes: Sequence[_Cause]
) -> list[Period]:
    """Return the periods between `start` and `end` that are not `covered`, each with its first cause."""
    limits = {start, end}
    limits.update(time for period in covered for time in (period.since, period.until))
    limits.update(time for cause in causes for time in (cause.since, cause.until) if time)
    holes: list[Period] = []
    for since, until in pairwise(sorted(time for time in limits if start <= time <= end)):
        if any(period.since <= since and until <= period.until for period in covered):
            continue
        cause = next(cause for cause in causes if cause.explains(since))
        goes_on = holes and (holes[-1].until, holes[-1].kind, holes[-1].text) == (
            since,
            cause.kind,
            cause.text,
        )
        holes.append(Period(cause.kind, holes.pop().since if goes_on else since, until, cause.text))
    return holes


def _usable_from(backup: SnapshotEntry) -> datetime:
    """Return the first whole second after a backup's end. It may hold changes from any time before that."""
    return _whole_second(backup.snapshot.ended or made_at(backup.snapshot)) + _SECOND


def _whole_second(time: datetime) -> datetime:
    return time.replace(microsecond=0)
