"""Which clusters have backups in a repository, and what follows for the operator's records.

The operator never opens a repository. Its ``stats`` Jobs do, and report a census when they end.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from hasteward.domain.gaps import BackupGap, digest
from hasteward.domain.retention_policy import Policy
from hasteward.scheduling.promise import Promise, PromiseRecord, TaskKind, utc_minute

#: the code of the gap that stands for all backups of a cluster in a repository
VANISHED = "backup.vanished"
#: So many clusters fit into a termination message. If there are more, each hour has another part of them.
_PART = 80
_ALL_KEYS = range(2**32)
_SECOND = timedelta(seconds=1)
#: the times of runs and snapshots are rounded
_ROUNDING = timedelta(seconds=5)


@dataclass(frozen=True, slots=True)
class Span:
    """The times of the oldest and of the newest backup of a cluster, and how many backups it has."""

    oldest: datetime
    newest: datetime
    count: int


@dataclass(frozen=True, slots=True)
class Census:
    """What a repository held at `time`. It only tells of the clusters whose key is `covered`."""

    time: datetime
    spans: Mapping[int, Span]
    covered: range = _ALL_KEYS

    def covers(self, cluster: str) -> bool:
        """Whether it tells anything of the cluster with this full name."""
        return _key(cluster) in self.covered

    def span_of(self, cluster: str) -> Span | None:
        """The backups of the cluster; None if it has none, or is not covered."""
        return self.spans.get(_key(cluster))


def _key(cluster: str) -> int:
    """A number is short, and cannot be mistaken for a secret and removed from the message."""
    return zlib.crc32(cluster.encode())


def encode_census(spans: Mapping[str, Span], time: datetime) -> dict[str, Any]:
    """Return the census as JSON. `spans` are by the full names of the clusters."""
    timestamp = int(time.timestamp())
    time = datetime.fromtimestamp(timestamp, UTC)
    by_key = {_key(cluster): span for cluster, span in spans.items()}
    keys = sorted(by_key)
    borders = [_ALL_KEYS.start, *keys[_PART::_PART], _ALL_KEYS.stop]
    part = timestamp // 3600 % (len(borders) - 1)
    covered = range(borders[part], borders[part + 1])
    ages = []
    for key, span in by_key.items():
        if key in covered:
            ages.append([key, (time - span.oldest) // _SECOND, (time - span.newest) // _SECOND, span.count])
    return {"time": timestamp, "covered": [covered.start, covered.stop], "ages": ages}


def decode_census(document: Any) -> Census | None:
    """The opposite of `encode_census`; None if the document is missing or was cut."""
    try:
        time = datetime.fromtimestamp(document["time"], UTC)
        spans = {}
        for key, oldest, newest, count in document["ages"]:
            spans[key] = Span(time - oldest * _SECOND, time - newest * _SECOND, count)
        return Census(time, spans, range(*document["covered"]))
    except (KeyError, TypeError, ValueError, OverflowError):
        return None


def reconcile(
    record: PromiseRecord,
    census: Census,
    *,
    cluster: str,
    promise: Promise,
    previous: datetime | None,
    retention: Policy | None,
    is_writing: bool = False,
) -> PromiseRecord:
    """Return the record of a backup or copy, corrected by what its repository holds.

    `previous` is the time of the census before, or of a later prune; None if it is not known. A cluster that
    had backups then must still have one that is as old, so that a new backup cannot hide the loss,
    unless its `retention` keeps no backup that old. With `is_writing`, a run is under way or has broken off.
    """
    if not census.covers(cluster):
        return record
    span = census.span_of(cluster)
    # A new copy brings old backups too, but not those that the source has pruned.
    may_be_new_copies = promise.kind is TaskKind.COPY and (is_writing or not record.missing)
    if span is not None and not may_be_new_copies:
        record = _close_returned(record, span)
    if record.stored_since is None or record.stored_since >= census.time:
        return record
    last = record.succeeded or record.stored_since
    expected = max(record.stored_since, previous or last)
    if span is not None and (span.oldest <= expected or _fills_retention(span, retention)):
        is_complete = promise.kind is TaskKind.COPY or last >= census.time or _has_last(record, span)
        return replace(record, missing=not is_complete)
    gaps = (*record.gaps, _vanished(cluster, promise, found=census.time, made_until=expected))
    if span is None and last < census.time:
        return replace(record, gaps=gaps, stored_since=None, missing=True, baseline="")
    return replace(record, gaps=gaps, stored_since=max(last, census.time))


def _fills_retention(span: Span, retention: Policy | None) -> bool:
    """Whether the retention keeps nothing older than these backups.

    The operator does not learn of a prune by a person or by another scheduler, which must raise no alert.
    """
    if retention is None or retention.within:
        return False
    # A rule for a single period keeps only the newest backup.
    periods = max(retention.daily, retention.weekly, retention.monthly, retention.yearly)
    return periods <= 1 and span.count >= retention.last


def _has_last(record: PromiseRecord, span: Span) -> bool:
    """Whether the backup of the last successful run is there. A snapshot has the time when its run began."""
    if record.succeeded is None or record.seconds is None:
        return True
    return span.newest >= record.succeeded - timedelta(seconds=record.seconds) - _ROUNDING


def _close_returned(record: PromiseRecord, span: Span) -> PromiseRecord:
    """Close the gap if the vanished backups are back, for example with the old bucket."""
    gaps = tuple(gap for gap in record.gaps if gap.code != VANISHED or span.oldest > gap.since)
    if gaps == record.gaps:
        return record
    return replace(record, gaps=gaps, stored_since=span.oldest)


def _vanished(cluster: str, promise: Promise, *, found: datetime, made_until: datetime) -> BackupGap:
    repository = promise.target or promise.repository
    return BackupGap(
        id=digest(cluster, repository, found.isoformat())[:8],
        code=VANISHED,
        subject=repository,
        text=f"all backups that it had in {repository} at {utc_minute(made_until)} are gone",
        since=made_until,
        hint="if the bucket or volume was changed or emptied by mistake, bring it back",
        lost=True,
    )
