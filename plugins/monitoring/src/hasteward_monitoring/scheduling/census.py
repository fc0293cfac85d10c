"""The census of a repository: which clusters have backups in it.

The operator never opens a repository. Its ``stats`` Jobs do, and report a census when they end. The operator
compares the census with its records to notice backups that have vanished.
"""

from __future__ import annotations

import zlib
from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.gaps import BackupGap, digest
from hasteward_monitoring.scheduling.promise import Promise, PromiseRecord, TaskKind, utc_minute

#: the code of the gap that is opened when all backups of a cluster have gone from a repository
VANISHED = "backup.vanished"
#: how many clusters fit into the termination message of a pod
_MAX_CLUSTERS = 80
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
    """The backups that a repository held at `time`, for the clusters whose key is in the range `covered`."""

    time: datetime
    spans: Mapping[int, Span]
    covered: range = _ALL_KEYS

    def covers(self, cluster: str) -> bool:
        """Return whether the census has counted the cluster with this full name."""
        return _key(cluster) in self.covered

    def span_of(self, cluster: str) -> Span | None:
        """Return the span of the cluster's backups, or None if it has no backups or is not covered."""
        return self.spans.get(_key(cluster))


def _key(cluster: str) -> int:
    """Return the number that stands for a cluster's full name in a census.

    A number is short, and cannot be mistaken for a secret and redacted from the termination message.
    """
    return zlib.crc32(cluster.encode())


def encode_census(spans: Mapping[str, Span], time: datetime) -> dict[str, Any]:
    """Return which clusters have backups in a repository, as JSON for a Job's termination message.

    `spans` is keyed by full cluster name. The message is small, so names become numeric keys, times become
    ages at `time`, and only the range of keys in ``covered`` is reported.
    """
    timestamp = int(time.timestamp())
    time = datetime.fromtimestamp(timestamp, UTC)
    by_key = {_key(cluster): span for cluster, span in spans.items()}
    covered = _keys_to_report(sorted(by_key), timestamp)
    ages = []
    for key, span in by_key.items():
        if key in covered:
            oldest_age = (time - span.oldest) // _SECOND
            newest_age = (time - span.newest) // _SECOND
            ages.append([key, oldest_age, newest_age, span.count])
    return {"time": timestamp, "covered": [covered.start, covered.stop], "ages": ages}


def _keys_to_report(sorted_keys: list[int], timestamp: int) -> range:
    """Return the range of cluster keys that the census covers.

    If the clusters do not fit into one termination message, they are split into parts that take hourly turns.
    """
    borders = [_ALL_KEYS.start, *sorted_keys[_MAX_CLUSTERS::_MAX_CLUSTERS], _ALL_KEYS.stop]
    hour = timestamp // 3600
    part = hour % (len(borders) - 1)
    return range(borders[part], borders[part + 1])


def decode_census(document: Any) -> Census | None:
    """Parse the output of `encode_census`. Return None if the document is missing or was truncated.

    Each row of ``ages`` has a key, the ages in seconds of the oldest and the newest backup, and the count::

        {"time": 1772366400, "covered": [0, 4294967296], "ages": [[91527361, 604800, 3600, 7]]}
    """
    try:
        time = datetime.fromtimestamp(document["time"], UTC)
        spans = {}
        for key, oldest, newest, count in document["ages"]:
            spans[key] = Span(time - oldest * _SECOND, time - newest * _SECOND, count)
        return Census(time, spans, range(*document["covered"]))
    except KeyError, TypeError, ValueError, OverflowError:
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
    """Return the record of a backup or copy, corrected by what the census has found in its repository.

    The record is marked `missing` if the last backup has gone. It gets a gap if all earlier backups have
    gone, and loses that gap when they are back.

    `previous` is the time of the previous census, or of a later prune; None if it is not known. A cluster
    that had backups then must still have one from before that time, unless its `retention` keeps nothing that
    old. This way a new backup cannot hide the loss. `is_writing` means that a run is in progress or was
    interrupted.
    """
    if not census.covers(cluster):
        return record
    span = census.span_of(cluster)
    # Old backups do not prove that the lost ones are back if a new copy may have brought them: it lacks those
    # that the source has pruned.
    may_be_new_copies = promise.kind is TaskKind.COPY and (is_writing or not record.missing)
    if span is not None and not may_be_new_copies:
        record = _close_gaps_of_returned_backups(record, span)
    # Nothing can be lost if the cluster had no backups here when the census was taken.
    if record.stored_since is None or record.stored_since >= census.time:
        return record
    last_success = record.succeeded or record.stored_since
    had_backups_at = max(record.stored_since, previous or last_success)
    if span is not None and (span.oldest <= had_backups_at or _fills_retention(span, retention)):
        has_last_backup = (
            promise.kind is TaskKind.COPY or last_success >= census.time or _has_last_backup(record, span)
        )
        return replace(record, missing=not has_last_backup)
    gaps = (*record.gaps, _vanished_gap(cluster, promise, noticed=census.time, made_until=had_backups_at))
    if span is None and last_success < census.time:
        return replace(record, gaps=gaps, stored_since=None, missing=True, baseline="")
    return replace(record, gaps=gaps, stored_since=max(last_success, census.time))


def _fills_retention(span: Span, retention: Policy | None) -> bool:
    """Return whether the retention keeps only the newest backups, and at least that many are left.

    A prune then explains why all older backups have gone. The operator does not learn of a prune by a person
    or by another scheduler, and such a prune must not raise an alert.
    """
    if retention is None or retention.within:
        return False
    # A rule such as "1 daily" keeps only the newest backup; with 2 or more it would keep an older one.
    periods = max(retention.daily, retention.weekly, retention.monthly, retention.yearly)
    return periods <= 1 and span.count >= retention.last


def _has_last_backup(record: PromiseRecord, span: Span) -> bool:
    """Return whether the repository still has the backup of the last successful run; True if unknown."""
    if record.succeeded is None or record.seconds is None:
        return True
    # A snapshot is dated at the start of its run, but the record has the end.
    run_started = record.succeeded - timedelta(seconds=record.seconds)
    return span.newest >= run_started - _ROUNDING


def _close_gaps_of_returned_backups(record: PromiseRecord, span: Span) -> PromiseRecord:
    """Return the record without its "backups have vanished" gaps, if those backups are back.

    They count as back if the oldest backup in `span` is from before the loss, as after a bucket was restored.
    """
    gaps = tuple(gap for gap in record.gaps if gap.code != VANISHED or span.oldest > gap.since)
    if gaps == record.gaps:
        return record
    return replace(record, gaps=gaps, stored_since=span.oldest)


def _vanished_gap(cluster: str, promise: Promise, *, noticed: datetime, made_until: datetime) -> BackupGap:
    """Return the gap which reports that all of the cluster's backups up to `made_until` have gone."""
    repository = promise.target or promise.repository
    return BackupGap(
        id=digest(cluster, repository, noticed.isoformat())[:8],
        code=VANISHED,
        subject=repository,
        text=f"all backups that it had in {repository} at {utc_minute(made_until)} are gone",
        since=made_until,
        hint="if the bucket or volume was changed or emptied by mistake, bring it back",
        lost=True,
    )
