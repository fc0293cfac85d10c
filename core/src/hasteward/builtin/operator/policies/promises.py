"""Read and write the records of promises, and determine the policy that is in effect for a cluster.

The records of a cluster are in an annotation of its object, those of a repository in its status. So whoever
may see an object can judge its promises, also while the operator is down.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import replace
from datetime import datetime
from typing import TYPE_CHECKING, Any

from hasteward.app.document import dumps, stamp
from hasteward.app.gaps import gaps_of
from hasteward.builtin.operator.policies.promised import promises
from hasteward.builtin.operator.policies.rules import (
    PREFIX,
    ClusterPolicy,
    Method,
    Mode,
    PolicySpec,
    cluster_policy,
    lost_policy,
)
from hasteward.domain.capability import Capability, Unsupported
from hasteward.domain.gaps import BackupGap
from hasteward.ports.discovery import FoundCluster, annotated_time
from hasteward.scheduling.promise import WRITES, Promise, PromiseRecord, TaskKind

if TYPE_CHECKING:
    from hasteward.plugins import Engine
    from hasteward.ports.kubernetes import Json

Records = Mapping[Promise, PromiseRecord]

#: the annotation with the records of a cluster
ANNOTATION = "promises"
#: the annotations with the time of the last successful task of a kind
LAST = {
    TaskKind.BACKUP: "last-backup",
    TaskKind.NATIVE: "last-native-backup",
    TaskKind.VERIFY: "last-verify",
    TaskKind.NATIVE_VERIFY: "last-native-verify",
    TaskKind.REPAIR: "last-repair",
}
#: the kind of backup that each kind of verify tests
_TESTED = {TaskKind.VERIFY: TaskKind.BACKUP, TaskKind.NATIVE_VERIFY: TaskKind.NATIVE}
#: A native verify is stored as a verify without a repository. An older release that met an unknown kind would
#: drop all records of the cluster, with its open gaps.
_NATIVE_VERIFY, _STORED_AS = Promise(TaskKind.NATIVE_VERIFY), Promise(TaskKind.VERIFY)
_TIMES = ("due", "succeeded", "queued", "begun", "retry")
#: anybody may edit an annotation; with values beyond these, times could not be computed
_YEARS, _MAX_SECONDS = range(1970, 9000), 10**8


def policy_in_effect(
    engine: Engine, found: FoundCluster, specs: Mapping[str, PolicySpec], *, was_managed: bool = False
) -> ClusterPolicy | None:
    """What the operator does for a cluster; None if it has nothing to do with it.

    `was_managed` says that it has managed this cluster, even if no annotation shows that any more.
    """
    annotations = found.annotations
    policy = cluster_policy(specs, annotations, str(found.cluster))
    if policy is not None:
        policy = _invalid(policy, found.problem) if found.problem else _supported(policy, engine, found)
    elif annotations.get(f"{PREFIX}managed", str(was_managed).lower()) == "true":
        policy = lost_policy(annotations)
    return replace(policy, suspended=True) if policy and found.paused else policy


def _invalid(policy: ClusterPolicy, problem: str) -> ClusterPolicy:
    """The policy of a cluster whose object is invalid. Its backups stay due and fail, so that alerts fire."""
    mode = Mode.TRIAGE if policy.mode is Mode.REPAIR else policy.mode
    problems = (*policy.problems, problem)
    return replace(policy, mode=mode, triage=None, verify=None, native_verify=None, problems=problems)


def _supported(policy: ClusterPolicy, engine: Engine, found: FoundCluster) -> ClusterPolicy:
    """The part of a policy that the engine supports for this cluster."""
    triage, drill, heal = map(engine.info.capability, (Capability.TRIAGE, Capability.DRILL, Capability.HEAL))
    if found.untriaged:
        triage = heal = Unsupported(found.untriaged)
    if isinstance(triage, Unsupported):
        policy = replace(policy, triage=None)
    if isinstance(drill, Unsupported):
        policy = replace(policy, verify=None)
    if isinstance(engine.info.capability(Capability.RECOVER), Unsupported):
        policy = replace(policy, native_verify=None)
    if isinstance(heal, Unsupported) and policy.mode is Mode.REPAIR:
        problem = f"mode: {engine.info.name} clusters are only triaged: {heal.reason}"
        problems = (*policy.problems, problem) if policy.triage else policy.problems
        policy = replace(policy, mode=Mode.TRIAGE, problems=problems)
    return policy


def awaits_first_backup(promise: Promise, found: FoundCluster, policy: ClusterPolicy, known: Records) -> bool:
    """Whether it is a verify that has nothing to restore yet. It is not due before the first backup."""
    backup = Promise(_TESTED[promise.kind], promise.repository) if promise.kind in _TESTED else None
    if backup is None or backup not in dict(promises(policy)):
        return False
    if known:
        record = known.get(backup, PromiseRecord())
        return record.succeeded is None or record.missing
    # earlier releases wrote no records
    return annotated_time(found, LAST[backup.kind]) is None


def is_missing(promise: Promise, records: Records) -> bool:
    """Whether it is a backup that is not there, or a copy that is not there although its backup is."""
    if records.get(promise, PromiseRecord()).last_stored:
        return False
    if promise.kind is TaskKind.COPY:
        return not is_missing(Promise(TaskKind.BACKUP, promise.repository), records)
    return promise.kind in {TaskKind.BACKUP, TaskKind.NATIVE}


def paused(records: Records, policy: ClusterPolicy | None) -> dict[Promise, PromiseRecord]:
    """The records that stay even if nothing is due. `policy` is None for those of a repository.

    While a policy is interrupted, that is all: the usual time and the last failure count again afterwards.
    Otherwise it is what a backup on request must compare with.
    """
    interrupted = policy is None or policy.gaps or not policy.active
    dumped_to = policy.repositories if policy and policy.method is not Method.NATIVE else ()
    on_request = {Promise(TaskKind.BACKUP, repository) for repository in dumped_to}
    return {
        promise: replace(record, due=None, queued=None, begun=None, retry=None)
        for promise, record in records.items()
        if interrupted or (promise in on_request and (record.gaps or record.baseline))
    }


def triage_due(found: FoundCluster, policy: ClusterPolicy, now: datetime) -> datetime | None:
    """The first time for which no triage is published; None if none is scheduled."""
    created = found.declared_by.created if found.declared_by else None
    last = annotated_time(found, "last-triage") or annotated_time(found, "managed-since") or created or now
    return policy.triage.next(min(last, now)) if policy.active and policy.triage else None


def cluster_records(found: FoundCluster) -> dict[Promise, PromiseRecord]:
    """The records in the annotation of a cluster; none if it is missing or invalid.

    An object that was made from the manifest of another cluster has that cluster's records, but no backups.
    """
    name = str(found.cluster)
    try:
        rows = json.loads(found.annotations.get(PREFIX + ANNOTATION, "[]"))
        # Earlier releases did not record the name.
        return records_of([row for row in rows if row.get("cluster", name) == name])
    except (ValueError, TypeError, AttributeError, RecursionError):
        return {}


def records_of(rows: Any) -> dict[Promise, PromiseRecord]:
    """The opposite of `rows_of`; none if the rows are invalid."""
    try:
        return {
            _promise(row): PromiseRecord(
                **{name: _time(row[name]) for name in _TIMES if name in row},
                seconds=min(abs(int(row["seconds"])), _MAX_SECONDS) if "seconds" in row else None,
                error=str(row.get("error", "")),
                obstacle=str(row.get("obstacle", "")),
                hint=str(row.get("hint", "")),
                gaps=_gaps(row),
                baseline=str(row.get("baseline", "")),
                stored_since=_stored_since(row),
                missing=bool(row.get("missing")),
            )
            for row in rows or ()
        }
    except (ValueError, KeyError, TypeError, OverflowError):
        return {}


def rows_of(records: Records) -> list[Json]:
    """The records as JSON, without empty values."""
    rows = []
    for promise, record in sorted(records.items()):
        stored = _STORED_AS if promise == _NATIVE_VERIFY else promise
        row: Json = {"kind": stored.kind.value, "repository": stored.repository, "target": stored.target}
        row |= {name: stamp(at.replace(microsecond=0)) for name in _TIMES if (at := getattr(record, name))}
        row |= {"seconds": record.seconds, "error": record.error, "obstacle": record.obstacle}
        row |= {"hint": record.hint, "baseline": record.baseline}
        if record.stored_since:
            row["storedSince"] = stamp(record.stored_since)
        if record.missing:
            row["missing"] = True
        gaps = {"gaps": json.loads(dumps(record.gaps))} if record.gaps else {}
        rows.append({name: value for name, value in row.items() if value not in {None, ""}} | gaps)
    return rows


def annotation_of(records: Records, cluster: str) -> str:
    """The value of `ANNOTATION` for the cluster with this full name."""
    rows = [row | {"cluster": cluster} for row in rows_of(records)]
    return json.dumps(rows, separators=(",", ":"))


def _promise(row: Json) -> Promise:
    stored = Promise(TaskKind(row["kind"]), str(row.get("repository", "")), str(row.get("target", "")))
    return _NATIVE_VERIFY if stored == _STORED_AS else stored


def _stored_since(row: Json) -> Any:
    if "storedSince" in row:
        return _time(row["storedSince"])
    # Earlier releases recorded only the last success.
    if row["kind"] in WRITES and "succeeded" in row and not row.get("missing"):
        return _time(row["succeeded"])
    return None


def _gaps(row: Json) -> tuple[BackupGap, ...]:
    gaps = gaps_of(row)
    for gap in gaps:
        for time in filter(None, (gap.since, gap.last_without_time)):
            _time(time.isoformat())
    return gaps


def _time(text: Any) -> Any:
    found = datetime.fromisoformat(text)
    if found.tzinfo is None or found.year not in _YEARS:
        raise ValueError(text)
    return found
