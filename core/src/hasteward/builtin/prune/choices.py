"""What a person can do if a prune leaves too little space. Each command is a dry run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime

from hasteward.adapters.restic.location import command_for
from hasteward.builtin.prune.retentions import Key, cluster_key, key_of
from hasteward.builtin.prune.rules import decide
from hasteward.domain.pins import in_force
from hasteward.domain.retention_policy import ConfiguredRetention, Policy
from hasteward.domain.series import series_of
from hasteward.domain.snapshot import SnapshotEntry
from hasteward.domain.units import counted
from hasteward.ports.request import RepositoryRequest

#: of each kind of choice
_NAMED = 3
_COUNTS = ("last", "daily", "weekly", "monthly", "yearly")


def choices(
    repository: RepositoryRequest,
    configured: Sequence[ConfiguredRetention],
    left: Sequence[SnapshotEntry],
    now: datetime,
    applied: Mapping[Key, Policy],
) -> Iterator[str]:
    """The lines of a hint, the least loss first. `left` is what stays in the repository, of all clusters.
    `applied` are the policies of this prune.
    """
    if repository.claim:
        yield f"to give up nothing, raise the storage request of PersistentVolumeClaim {repository.claim}"
    else:
        yield "to give up no backup, enlarge the storage or delete other files on it"
    groups: dict[tuple[Key, str], list[SnapshotEntry]] = {}
    for entry in left:
        groups.setdefault((key_of(entry.snapshot), entry.snapshot.tags.type), []).append(entry)
    # a prune by hand also keeps what the defaults keep, and may have left other clusters alone
    stricter = [
        _loss(group, retention.policy, now, f"keep only what {retention.source} keeps")
        for retention in configured or [ConfiguredRetention("the default retention", Policy())]
        for (key, kind), group in groups.items()
        if kind == "backup" and (not retention.clusters or key in map(cluster_key, retention.clusters))
    ]
    halved = [_loss(group, _newer_half(group), now, "keep the newer half") for group in groups.values()]
    unpinned = [
        _loss(group, replace(applied[key], after_loss=0), now, "with them the last copy of deleted data")
        for (key, _), group in groups.items()
        if key in applied and any(in_force(entry.pins, applied[key].after_loss, now) for entry in group)
    ]
    for losses in (stricter, unpinned, halved):
        for _, text, flags in sorted(filter(None, losses), reverse=True)[:_NAMED]:
            command = command_for(repository.location, repository.words, "prune", *flags, "--dry-run")
            yield f"{text}: {command}"
    yield "or back up to another repository, which starts without history; this one can still be read"


def _newer_half(group: Sequence[SnapshotEntry]) -> Policy:
    longest = max(Counter(series_of(entry.snapshot) for entry in group).values())
    return Policy(max(1, longest // 2), 0, 0, 0)


def _loss(
    group: Sequence[SnapshotEntry], policy: Policy, now: datetime, purpose: str
) -> tuple[int, str, tuple[str, ...]] | None:
    """What `policy` removes of one cluster and type: its size, a text, and the flags of that prune."""
    gone = [entry.snapshot for job in decide(group, policy, now) if not job.kept for entry in job.entries]
    if not gone:
        return None
    (engine, namespace, cluster), kind = key_of(gone[0]), gone[0].tags.type
    noun = "backup" if kind == "backup" else "diverged capture"
    days = f"{gone[-1].time:%Y-%m-%d} to {gone[0].time:%Y-%m-%d}"
    text = (
        f"to give up {len(gone)} of {counted(len(group), noun)} of {gone[0].cluster} ({days}) and {purpose}"
    )
    # every rule is given, because one that is not has its default
    flags = (
        *("-e", engine, "-n", namespace, "-c", cluster, "-t", kind),
        *(f"--keep-{rule}={getattr(policy, rule)}" for rule in _COUNTS),
        f"--keep-within={policy.within or '0h'}",
        f"--min-backups={policy.min_backups}",
    )
    if any(entry.pins for entry in group):
        flags += (f"--keep-after-loss={policy.after_loss}",)
    return sum(snapshot.size or 0 for snapshot in gone), text, flags
