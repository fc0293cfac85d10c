"""Read, write and query the records of promises.

The records of a cluster are in an annotation of its object, those of a repository in its status. So whoever
may see an object can judge its promises, also while the operator is down.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING, Any

from hasteward.app.output.document import dumps, stamp
from hasteward.domain.kubernetes_objects import parse_timestamp
from hasteward.domain.snapshots.gaps import BackupGap
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward_commands.gap_output import gaps_of
from hasteward_monitoring.scheduling.promise import WRITING_KINDS, Promise, PromiseRecord, TaskKind
from hasteward_operator.policies.rules import (
    PREFIX,
    ClusterPolicy,
    Method,
)
from hasteward_operator.policies.scheduled_tasks import promises

if TYPE_CHECKING:
    from hasteward.ports.kubernetes import Json

Records = Mapping[Promise, PromiseRecord]

#: the annotation with the records of a cluster
ANNOTATION = "promises"
#: the annotations with the time of the last successful task of a kind
LAST_SUCCESS_ANNOTATIONS = {
    TaskKind.BACKUP: "last-backup",
    TaskKind.NATIVE: "last-native-backup",
    TaskKind.VERIFY: "last-verify",
    TaskKind.NATIVE_VERIFY: "last-native-verify",
    TaskKind.REPAIR: "last-repair",
}
#: these tasks work on a backup: one in their repository, or a native one if they have none
_NEEDING_BACKUP = (TaskKind.LOGS, TaskKind.VERIFY, TaskKind.NATIVE_VERIFY)
#: These kinds are stored as a verify with their name as its target, and a native verify without a repository
#: as a bare verify. An older release that met an unknown kind would drop all records of the cluster.
_NEWER_KINDS = (TaskKind.LOGS, TaskKind.NATIVE_VERIFY)
_STORED_NATIVE_VERIFY = Promise(TaskKind.VERIFY)
_NATIVE_VERIFY = Promise(TaskKind.NATIVE_VERIFY)
_TIME_FIELDS = ("due", "succeeded", "queued", "begun", "retry")
#: anybody may edit an annotation; with values beyond these, times could not be computed
_YEARS = range(1970, 9000)
_MAX_SECONDS = 10**8
_TABLE_ID = re.compile("[0-9a-f]{8}")


def awaits_first_backup(
    promise: Promise, cluster: FoundCluster, policy: ClusterPolicy, records: Records
) -> bool:
    """Return whether the promise has no backup to restore or to continue yet, and so is not due."""
    if promise.kind not in _NEEDING_BACKUP:
        return False
    backup = Promise(TaskKind.BACKUP if promise.repository else TaskKind.NATIVE, promise.repository)
    if backup not in dict(promises(policy)):
        return False
    if promise.kind is TaskKind.LOGS:
        return is_missing(backup, records)
    if records:
        record = records.get(backup, PromiseRecord())
        return record.succeeded is None or record.missing
    # Earlier releases wrote no records.
    return annotated_time(cluster, LAST_SUCCESS_ANNOTATIONS[backup.kind]) is None


def is_missing(promise: Promise, records: Records) -> bool:
    """Return whether the `records` show that a scheduled backup or copy is not in its repository.

    It was never made, or has vanished. A copy counts as missing only if there is a backup to copy. Other
    kinds of tasks store nothing, and are never missing.
    """
    if records.get(promise, PromiseRecord()).last_stored:
        return False
    if promise.kind is TaskKind.COPY:
        return not is_missing(Promise(TaskKind.BACKUP, promise.repository), records)
    return promise.kind in {TaskKind.BACKUP, TaskKind.NATIVE}


def idle_records(records: Records, policy: ClusterPolicy | None) -> dict[Promise, PromiseRecord]:
    """Return the records that must outlast their task's schedule, with their pending times cleared.

    While a policy is suspended or broken, all records are kept, because the usual duration and the last
    failure count again afterwards. So are all records of a repository, for which `policy` is None. Otherwise
    only the backup records with gaps or a baseline are kept: a user can still request a backup, which is
    compared with them.
    """
    keeps_all = policy is None or bool(policy.gaps) or not policy.active
    dumped_to = policy.repositories if policy and policy.method is not Method.NATIVE else ()
    on_request = {Promise(TaskKind.BACKUP, repository) for repository in dumped_to}
    kept = {}
    for promise, record in records.items():
        is_needed_on_request = promise in on_request and (record.gaps or record.baseline)
        if keeps_all or is_needed_on_request:
            kept[promise] = replace(record, due=None, queued=None, begun=None, retry=None)
    return kept


def triage_due(cluster: FoundCluster, policy: ClusterPolicy, now: datetime) -> datetime | None:
    """Return when the triage after the last published one is due; None if no triage is scheduled.

    A time in the past means that the published result is outdated.
    """
    if not policy.active or not policy.triage:
        return None
    created = cluster.declared_by.created if cluster.declared_by else None
    last = annotated_time(cluster, "last-triage") or annotated_time(cluster, "managed-since") or created
    return policy.triage.next(min(last or now, now))


def cluster_records(cluster: FoundCluster) -> dict[Promise, PromiseRecord]:
    """Return the records in the cluster's annotation, or {} if the annotation is missing or invalid.

    Records that name another cluster are ignored. An object that was created from another cluster's manifest
    has that cluster's records, but not its backups.
    """
    name = str(cluster.cluster)
    try:
        rows = json.loads(cluster.annotations.get(PREFIX + ANNOTATION, "[]"))
        # Earlier releases did not record the name.
        return records_of([row for row in rows if row.get("cluster", name) == name])
    except ValueError, TypeError, AttributeError, RecursionError:
        return {}


def records_of(rows: Any) -> dict[Promise, PromiseRecord]:
    """Parse the output of `rows_of`. Return {} if any row is invalid.

    A row looks like ``{"kind": "backup", "repository": "s3", "due": "2026-03-01T02:00:00Z", "seconds": 40}``.
    """
    try:
        return {_parse_promise(row): _parse_record(row) for row in rows or ()}
    except ValueError, KeyError, TypeError, OverflowError:
        return {}


def _parse_record(row: Json) -> PromiseRecord:
    """Parse the record in a stored row. Its duration is capped, because anybody may edit an annotation."""
    times: dict[str, Any] = {name: _parse_time(row[name]) for name in _TIME_FIELDS if name in row}
    seconds = min(abs(int(row["seconds"])), _MAX_SECONDS) if "seconds" in row else None
    return PromiseRecord(
        **times,
        seconds=seconds,
        error=str(row.get("error", "")),
        obstacle=str(row.get("obstacle", "")),
        hint=str(row.get("hint", "")),
        gaps=_parse_gaps(row),
        baseline=str(row.get("baseline", "")),
        stored_since=_stored_since(row),
        missing=bool(row.get("missing")),
        lost_at=tuple(_TABLE_ID.findall(str(row.get("lostAt", "")))),
    )


def rows_of(records: Records) -> list[Json]:
    """Return the records as JSON rows for an annotation or a status, in a stable order."""
    return [_row_of(promise, record) for promise, record in sorted(records.items())]


def _row_of(promise: Promise, record: PromiseRecord) -> Json:
    """Return a record as JSON, without empty values."""
    stored = _stored_promise(promise)
    row: Json = {"kind": stored.kind.value, "repository": stored.repository, "target": stored.target}
    for name in _TIME_FIELDS:
        if time := getattr(record, name):
            row[name] = stamp(time.replace(microsecond=0))
    row |= {
        "seconds": record.seconds,
        "error": record.error,
        "obstacle": record.obstacle,
        "hint": record.hint,
        "baseline": record.baseline,
        "lostAt": " ".join(record.lost_at),
    }
    if record.stored_since:
        row["storedSince"] = stamp(record.stored_since)
    if record.missing:
        row["missing"] = True
    row = {name: value for name, value in row.items() if value not in {None, ""}}
    if record.gaps:
        row["gaps"] = json.loads(dumps(record.gaps))
    return row


def annotation_of(records: Records, cluster: str) -> str:
    """Return the value of `ANNOTATION` that stores the records of the cluster with this full name."""
    rows = [row | {"cluster": cluster} for row in rows_of(records)]
    return json.dumps(rows, separators=(",", ":"))


def _stored_promise(promise: Promise) -> Promise:
    """Return a promise with a kind that older releases know."""
    if promise.kind in _NEWER_KINDS and promise.repository:
        return Promise(TaskKind.VERIFY, promise.repository, promise.kind.value)
    return _STORED_NATIVE_VERIFY if promise == _NATIVE_VERIFY else promise


def _parse_promise(row: Json) -> Promise:
    """Parse the promise of a stored row; the reverse of `_stored_promise`."""
    stored = Promise(TaskKind(row["kind"]), str(row.get("repository", "")), str(row.get("target", "")))
    if stored.kind is TaskKind.VERIFY and stored.target in _NEWER_KINDS:
        return Promise(TaskKind(stored.target), stored.repository)
    return _NATIVE_VERIFY if stored == _STORED_NATIVE_VERIFY else stored


def _stored_since(row: Json) -> datetime | None:
    """Return since when the repository has had backups according to a stored row, or None if it has none."""
    if "storedSince" in row:
        return _parse_time(row["storedSince"])
    # Earlier releases recorded only the last success.
    if row["kind"] in WRITING_KINDS and "succeeded" in row and not row.get("missing"):
        return _parse_time(row["succeeded"])
    return None


def _parse_gaps(row: Json) -> tuple[BackupGap, ...]:
    """Parse the gaps of a stored row. Raise ValueError if one of their times cannot be calculated with."""
    gaps = gaps_of(row)
    for gap in gaps:
        for time in filter(None, (gap.since, gap.last_without_time)):
            _parse_time(time.isoformat())
    return gaps


def _parse_time(text: str) -> datetime:
    """Parse an ISO time. Raise ValueError if it has no zone, or a year at which arithmetic could overflow."""
    time = parse_timestamp(text)
    if time is None or time.year not in _YEARS:
        raise ValueError(text)
    return time
