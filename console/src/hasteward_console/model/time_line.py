"""Lay out what ``get status --cluster`` says can be recovered. It decides nothing itself. No I/O."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import NamedTuple

import hasteward as hw
from hasteward_console.model.overview import Backup, Cluster, full_name

_MINUTE, _HOUR, _DAY = timedelta(minutes=1), timedelta(hours=1), timedelta(days=1)
#: how far back the picture can look, by name; ALL is to the earliest time
SPANS = {"1 hour": _HOUR, "24 hours": _DAY, "7 days": 7 * _DAY, "30 days": 30 * _DAY}
ALL = "All"
_TICK_STEPS = (
    *(timedelta(seconds=count) for count in (2, 5, 10, 15, 30)),
    *(count * _MINUTE for count in (1, 2, 5, 10, 15, 30)),
    *(count * _HOUR for count in (1, 2, 3, 6, 12)),
    *(count * _DAY for count in (1, 2, 4, 7, 14, 30, 60, 120, 240, 480, 960)),
)
#: as many as a phone has room for
_MAX_TICKS = 5
_SHORTEST_AXIS = timedelta(seconds=10)
#: the states of a listed backup that are drawn, each with what there is to say against it
_WARNINGS = {
    "proven": "",
    "verified": "",
    "suspect": "it may need damaged data",
    "differs": "it has failed its restore test",
    "rejected": "the database's own check has rejected it",
}
#: Widths are percentages of the picture. A short break must still be seen, and hit by a finger.
_MIN_WIDTH = {"break": 2.5, "saved": 1.5, "server": 1.5, "hole": 0.0, "unknown": 0.0}
_MARK_DISTANCE = 1.5
_MARK_REACH = 4.0
_LABEL_REACH = 6.0


@dataclass(frozen=True, slots=True)
class Period:
    """A period of ``get status``. `repository` is the console's name for it, or "" for the default."""

    kind: str
    since: datetime
    until: datetime
    text: str = ""
    repository: str = ""
    snapshot: str = ""
    origin: str = ""

    @property
    def has_logs(self) -> bool:
        """Whether any moment of it can be recovered."""
        return self.kind in {"saved", "server"}

    @property
    def middle(self) -> datetime:
        """The whole second in its middle."""
        return (self.since + (self.until - self.since) / 2).replace(microsecond=0)


@dataclass(frozen=True, slots=True)
class Mark:
    """A backup that a restore accepts, perhaps with a `warning`. It has `failed` if a fault was found."""

    id: str
    time: datetime
    repository: str
    verified: bool
    origin: str = ""
    warning: str = ""
    failed: bool = False


class Choice(NamedTuple):
    """A `time` that can be recovered, from a backup or from the logs of a period."""

    time: datetime
    source: Mark | Period


@dataclass(frozen=True, slots=True)
class Recoverable:
    """A cluster's backups and periods, oldest first. `unread` says why there may be more."""

    earliest: datetime | None
    backups: tuple[Mark, ...]
    periods: tuple[Period, ...]
    unread: tuple[str, ...] = ()

    def nearest(self, time: datetime) -> tuple[Choice | None, Choice | None]:
        """Return the last recoverable moment up to `time`, and the first one after it."""
        choices = [Choice(mark.time, mark) for mark in self.backups if not mark.failed]
        for period in self.periods:
            if period.has_logs:
                choices.append(Choice(min(max(time, period.since), period.until), period))
        before = max((each for each in choices if each.time <= time), key=_time_of, default=None)
        return before, min((each for each in choices if each.time > time), key=_time_of, default=None)

    def hole_at(self, time: datetime) -> Period | None:
        """Return the period without logs that has this time; None if there is none, or logs reach it."""
        around = [period for period in self.periods if period.since <= time <= period.until]
        return None if any(period.has_logs for period in around) else next(iter(around), None)


def _time_of(choice: Choice) -> datetime:
    return choice.time


def recoverable_in(status: hw.Json, cluster: Cluster) -> Recoverable | None:
    """Return the cluster's part of an answer of ``get status --cluster``, or None if that has none."""
    rows = (row for row in status["recoverable"] if full_name(row["cluster"]) == cluster.full_name)
    data = next(rows, None)
    if data is None:
        return None

    def read(row: hw.Json, *times: str) -> hw.Json:
        repository = row["repository"] if row["repository"] in cluster.protection.repositories else ""
        return {
            **row,
            **{name: datetime.fromisoformat(row[name]) for name in times},
            "repository": repository,
        }

    return Recoverable(
        datetime.fromisoformat(data["earliest"]) if data["earliest"] else None,
        tuple(Mark(**read(row, "time")) for row in data["backups"]),
        tuple(Period(**read(row, "since", "until")) for row in data["periods"]),
        tuple(data["unread"]),
    )


def only_backups(backups: Sequence[Backup], why: str, now: datetime) -> Recoverable:
    """Return the listed `backups`, with `why` nothing is known of the time between them."""
    marks = [
        Mark(
            backup.id,
            backup.time,
            backup.repository,
            verified=backup.state == "verified",
            warning=_WARNINGS[backup.state],
            failed=backup.state in {"differs", "rejected"},
        )
        for backup in reversed(backups)
        if backup.state in _WARNINGS and not backup.is_derived
    ]
    if not marks:
        return Recoverable(None, (), ())
    first = marks[0].time
    earliest = next((mark.time for mark in marks if not mark.failed), None)
    return Recoverable(earliest, tuple(marks), (Period("unknown", first, max(first, now), why),))


class Bar(NamedTuple):
    """The part of a period that is in the picture. A hole has no `lane`, and is as high as all of them."""

    period: Period
    x: float
    width: float
    lane: int | None


class Pin(NamedTuple):
    """A backup at `x`. A click between `left` and `right` means this one."""

    mark: Mark
    x: float
    left: float
    right: float


class Tick(NamedTuple):
    """A label of the axis. `form` says whether it shows the day, the minute or the second."""

    time: datetime
    x: float
    form: str


@dataclass(frozen=True, slots=True)
class Picture:
    """The time line over `span`, one of `spans`. `crowded` counts the backups for which it has no room.

    Its axis begins at `since`, and is that many `seconds` long.
    """

    span: str
    spans: tuple[str, ...]
    bars: tuple[Bar, ...]
    lanes: int
    pins: tuple[Pin, ...]
    crowded: int
    ticks: tuple[Tick, ...]
    since: datetime
    seconds: float


class _Axis(NamedTuple):
    since: datetime
    until: datetime

    def x(self, time: datetime) -> float:
        return round(100 * ((time - self.since) / (self.until - self.since)), 2)


def picture(recoverable: Recoverable, span: str = "") -> Picture | None:
    """Return the picture, or None if there is nothing to restore. An unknown `span` means the default."""
    starts = [time for time in (recoverable.earliest, *(mark.time for mark in recoverable.backups)) if time]
    if not starts:
        return None
    times = [*(period.until for period in recoverable.periods), *(mark.time for mark in recoverable.backups)]
    until = max(*times, *starts)
    earliest = min(*starts, until - _SHORTEST_AXIS)
    spans = (*(name for name, length in SPANS.items() if length < until - earliest), ALL)
    if span not in spans:
        # Years of monthly backups would leave no room for the logs of the last week.
        last_month = _Axis(until - SPANS["30 days"], until)
        is_lively = any(mark.time > last_month.since for mark in recoverable.backups)
        span = "30 days" if "30 days" in spans and is_lively else ALL
    axis = _Axis(until - SPANS[span] if span in SPANS else earliest, until)
    bars = _bars(recoverable.periods, axis)
    marks = [mark for mark in recoverable.backups if mark.time >= axis.since]
    pins = _pins(marks, axis)
    lanes = 1 + max((bar.lane or 0 for bar in bars), default=0)
    seconds = (axis.until - axis.since).total_seconds()
    return Picture(span, spans, bars, lanes, pins, len(marks) - len(pins), _ticks(axis), axis.since, seconds)


def _bars(periods: Sequence[Period], axis: _Axis) -> tuple[Bar, ...]:
    """Return the bars in the order of painting: those that may be widened come last."""
    lane_ends: list[datetime] = []
    bars = []
    for period in sorted(_visible(periods, axis), key=lambda each: each.since):
        lane = None
        if period.has_logs:
            lane = next((index for index, end in enumerate(lane_ends) if end <= period.since), len(lane_ends))
            lane_ends[lane : lane + 1] = [period.until]
        left, right = axis.x(period.since), axis.x(period.until)
        width = max(right - left, _MIN_WIDTH[period.kind])
        x = min(max((left + right - width) / 2, 0), 100 - width)
        bars.append(Bar(period, round(x, 2), round(width, 2), lane))
    return tuple(sorted(bars, key=lambda bar: bar.width <= _MIN_WIDTH[bar.period.kind]))


def _visible(periods: Sequence[Period], axis: _Axis) -> Iterator[Period]:
    """Yield the periods, cut to the axis. Of the server's logs, only what is not saved too is drawn."""
    for period in periods:
        since = max(period.since, axis.since)
        for saved in periods if period.kind == "server" else ():
            if saved.kind == "saved" and not saved.origin and saved.since <= since + _MINUTE:
                since = max(since, saved.until)
        if since < period.until or since == period.since:
            yield replace(period, since=since)


def _pins(marks: Sequence[Mark], axis: _Axis) -> tuple[Pin, ...]:
    """Return a pin for each backup that no newer one would cover, oldest first."""
    placed: list[tuple[Mark, float]] = []
    for mark in reversed(marks):
        if not placed or placed[-1][1] - axis.x(mark.time) >= _MARK_DISTANCE:
            placed.append((mark, axis.x(mark.time)))
    placed.reverse()
    places = [-100.0, *(x for _, x in placed), 200.0]
    return tuple(
        Pin(
            mark,
            x,
            round(max((before + x) / 2, x - _MARK_REACH), 2),
            round(min((x + after) / 2, x + _MARK_REACH), 2),
        )
        for (mark, x), before, after in zip(placed, places, places[2:], strict=False)
    )


def _ticks(axis: _Axis) -> tuple[Tick, ...]:
    """Return as many round times as there is room for."""
    length = axis.until - axis.since
    # The ends have no label, so one more step than labels may fit.
    steps = [step for step in _TICK_STEPS if length / step <= _MAX_TICKS + 1]
    choices = (tuple(_ticks_every(step, axis)) for step in (*steps, length / _MAX_TICKS))
    return next(ticks for ticks in choices if len(ticks) <= _MAX_TICKS)


def _ticks_every(step: timedelta, axis: _Axis) -> Iterator[Tick]:
    """Yield the multiples of `step`, except those whose labels would stick out at an end."""
    form = "clock" if step < _MINUTE else "hour" if step < _DAY else "day"
    time = axis.since - (axis.since - datetime.fromtimestamp(0, UTC)) % step
    while (time := time + step) < axis.until:
        if _LABEL_REACH <= axis.x(time) <= 100 - _LABEL_REACH:
            yield Tick(time, axis.x(time), form)
