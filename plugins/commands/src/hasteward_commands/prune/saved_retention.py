"""Find the retention in the configuration that a host has saved with its backups. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import fields
from typing import Any

from hasteward.domain.backups.retention_policy import ConfiguredRetention, Policy
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.snapshots.listing import Snapshot, SnapshotEntry, SnapshotType
from hasteward.domain.snapshots.series import lineages
from hasteward.domain.snapshots.tags import tag_text

#: the setting of each field of `Policy`
KEYS = {
    rule.name: rule.name if rule.name == "min_backups" else f"keep_{rule.name}" for rule in fields(Policy)
}
#: no more than every prune keeps
_LEAST = Policy(last=1, daily=0, weekly=0, monthly=0, after_loss=0, logs=0)
#: Each container has another host name, and each manifest costs a start of restic.
_MAX_BY_HAND = 3


def current_backups(backups: Sequence[SnapshotEntry]) -> list[SnapshotEntry]:
    """Return those backups of one cluster whose configuration still counts.

    These are the newest that a job has made, and each host's newest by hand since then. So a retention that
    was lowered counts from the next backup, but a backup from a workstation does not hide the host's.
    """
    by_hand: dict[str, SnapshotEntry] = {}
    by_job = []
    for entry in sorted(backups, key=lambda entry: entry.position, reverse=True):
        tags = entry.snapshot.tags
        if tags.type != SnapshotType.BACKUP or not entry.manifest_id or entry.damaged:
            continue
        if tags.schedule_name:
            by_job.append(entry)
            break
        # The escrow of a restore or a repair saves no configuration.
        if tags.reason != "escrow":
            by_hand.setdefault(tags.host, entry)
    return [*list(by_hand.values())[:_MAX_BY_HAND], *by_job]


def namesakes(backups: Sequence[SnapshotEntry]) -> Iterator[tuple[frozenset[str], list[SnapshotEntry]]]:
    """If several clusters have these backups under one name, yield the identity tags and backups of each.

    A cluster with a single backup is left out, because every retention keeps that.
    """
    clusters = lineages(
        sorted((entry.snapshot.time.timestamp(), entry.snapshot.tags.identity) for entry in backups),
        for_removal=True,
    )
    for identities in clusters if len(clusters) > 1 else ():
        own = [entry for entry in backups if entry.snapshot.tags.identity in identities]
        if len(own) > 1:
            yield frozenset(identities), own


def saved_retentions(
    backup: Snapshot, saved: Mapping[str, Any], snapshot_type: str
) -> Iterator[ConfiguredRetention]:
    """Yield what the `saved` configuration keeps of the backup's cluster, in the backup's repository.

    That is the retention of each job that prunes this `snapshot_type` there ("" for all types). Without one,
    it is what the top of the file sets, because a crontab may run ``prune``.
    """
    top = saved["file"]
    tags = backup.tags
    clusters = (ClusterRef(tags.engine, tags.namespace, tags.cluster),)
    host = tag_text(tags.host) or tags.namespace
    jobs = {
        name: top | job
        for name, job in top.get("jobs", {}).items()
        if job.get("command", name) == "prune" and not job.get("by_policy")
        if not snapshot_type or job.get("type", SnapshotType.BACKUP) in {"all", snapshot_type}
        if _covers_cluster(job, saved) and _covers_repository(job, saved, is_copy=bool(backup.copied))
    }
    for name, values in jobs.items():
        yield ConfiguredRetention(f"job {name} on {host}", _policy(values, Policy()), clusters)
    if not jobs and not top.keys().isdisjoint(KEYS.values()):
        yield ConfiguredRetention(f"the configuration of {host}", _policy(top, _LEAST), clusters)


def _covers_cluster(job: Mapping[str, Any], saved: Mapping[str, Any]) -> bool:
    """Return whether a job may prune the cluster. A name without a table may be a container's policy."""
    named = _names(job, "clusters")
    tables = saved["file"].get("clusters", {})
    may_be_by_label = saved["table"] not in tables and not named <= tables.keys()
    return not named or saved["table"] in named or may_be_by_label


def _covers_repository(job: Mapping[str, Any], saved: Mapping[str, Any], *, is_copy: bool) -> bool:
    """Return whether a job may prune the repository that the backup was made in, or else copied to."""
    top = saved["file"]
    default = top.get("backups_path")
    tables = top.get("repositories", {})
    pruned = _names(job, "repositories") or ({default} & tables.keys() if default else set(tables)) or {""}
    made_in = saved["repository"]
    if is_copy:
        # Without tables, the copy may be the same repository in a new place.
        return not tables or pruned != {made_in}
    return made_in in pruned or not made_in


def _names(job: Mapping[str, Any], key: str) -> set[str]:
    names = job.get(key) or ()
    return {names} if isinstance(names, str) else set(names)


def _policy(values: Mapping[str, Any], omitted: Policy) -> Policy:
    """Return the policy that the settings describe. Raises ValueError or InvalidInput for a wrong value."""
    rules: dict[str, Any] = {}
    for rule, key in KEYS.items():
        default = getattr(omitted, rule)
        rules[rule] = default if values.get(key) is None else type(default)(values[key])
    rules["last"] = max(1, rules["last"])
    return Policy(**rules)
