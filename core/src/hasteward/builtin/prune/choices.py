"""What a person can do if a prune leaves too little space."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Sequence
from datetime import datetime
from functools import partial
from shlex import quote

from hasteward.adapters.restic.location import command_for
from hasteward.builtin.prune.configured import ConfiguredRetention
from hasteward.builtin.prune.retentions import Key, cluster_key, key_of
from hasteward.builtin.prune.rules import decide
from hasteward.domain.retention_policy import Policy
from hasteward.domain.series import series_of
from hasteward.domain.snapshot import SnapshotEntry
from hasteward.domain.units import counted
from hasteward.ports.request import RepositoryRequest

#: of each kind of choice
_NAMED = 3
#: every rule is given, because one that is not has its default
_NOTHING_ELSE = (
    *(f"--keep-{rule}=0" for rule in ("daily", "weekly", "monthly", "yearly")),
    "--keep-within=0h",
    "--min-backups=1",
)


def choices(
    repository: RepositoryRequest,
    configured: Sequence[ConfiguredRetention],
    left: Sequence[SnapshotEntry],
    now: datetime,
) -> Iterator[str]:
    """The lines of a hint, the least loss first. `left` is what stays in the repository, of all clusters."""
    prune = partial(command_for, repository.location, repository.words, "prune")
    if repository.claim:
        yield f"to give up nothing, raise the storage request of PersistentVolumeClaim {repository.claim}"
    else:
        yield "to give up no backup, enlarge the storage or delete other files on it"
    # a prune by hand also keeps what the defaults keep
    for retention in [retention for retention in configured if _removes(retention, left, now)][:_NAMED]:
        kind, _, name = retention.source.partition(" ")
        command = (
            f"hasteward run {quote(name)}"
            if kind == "job"
            else f"{prune('--by-policy')} {retention.clusters[0].flags}"
        )
        yield f"to give up only what {retention.source} does not keep: {command}"
    for _, key, kind, last, lost in sorted(_halved(left, now), reverse=True)[:_NAMED]:
        engine, namespace, cluster = key
        which = ("-e", engine, "-n", namespace, "-c", cluster, "-t", kind)
        yield (
            f"to give up {lost} for good, check the list and run it without --dry-run:"
            f" {prune(*which, f'--keep-last={last}', *_NOTHING_ELSE, '--dry-run')}"
        )
    yield "or back up to another repository, which starts without history; this one can still be read"


def _removes(retention: ConfiguredRetention, left: Sequence[SnapshotEntry], now: datetime) -> bool:
    keys = set(map(cluster_key, retention.clusters))
    backups = [entry for entry in left if entry.snapshot.tags.type == "backup"]
    covered = [entry for entry in backups if not keys or key_of(entry.snapshot) in keys]
    return not all(job.kept for job in decide(covered, retention.policy, now))


def _halved(left: Sequence[SnapshotEntry], now: datetime) -> Iterator[tuple[int, Key, str, int, str]]:
    """If only the newer half stays: the size of the rest, its cluster and type, the count, and the loss."""
    groups: dict[tuple[Key, str], list[SnapshotEntry]] = {}
    for entry in left:
        groups.setdefault((key_of(entry.snapshot), entry.snapshot.tags.type), []).append(entry)
    for (key, kind), group in groups.items():
        last = max(1, max(Counter(series_of(entry.snapshot) for entry in group).values()) // 2)
        decisions = decide(group, Policy(last, 0, 0, 0), now)
        if gone := [entry.snapshot for job in decisions if not job.kept for entry in job.entries]:
            noun = "backup" if kind == "backup" else "diverged capture"
            days = f"{gone[-1].time:%Y-%m-%d} to {gone[0].time:%Y-%m-%d}"
            lost = f"{len(gone)} of {counted(len(group), noun)} of {gone[0].cluster} ({days})"
            yield sum(snapshot.size or 0 for snapshot in gone), key, kind, last, lost
