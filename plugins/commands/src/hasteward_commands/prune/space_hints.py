"""Suggest ways to free space when a prune has left too little. Every suggested command is a dry run."""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from datetime import datetime
from typing import NamedTuple

from hasteward.adapters.location import command_for
from hasteward.domain.backups.retention_policy import LOG_DAYS, ConfiguredRetention, Policy
from hasteward.domain.snapshots.listing import SnapshotEntry
from hasteward.domain.snapshots.pins import unexpired_pins
from hasteward.domain.snapshots.series import series_of
from hasteward.domain.suggestion import Hint
from hasteward.domain.units import counted
from hasteward.ports.request import RepositoryRequest
from hasteward_commands.holds import Holds
from hasteward_commands.prune.retentions import ClusterKey, cluster_key, key_of
from hasteward_commands.prune.rules import apply_holds, decide, snapshots_of

#: the limit for each kind of suggestion
_MAX_SUGGESTIONS = 3
_COUNTS = ("last", "daily", "weekly", "monthly", "yearly")


#: snapshots by cluster and type
_Groups = Mapping[tuple[ClusterKey, str], Sequence[SnapshotEntry]]


class _PruneSuggestion(NamedTuple):
    """A stricter prune: the size of what it removes, its description, and its flags."""

    size: int
    text: str
    flags: tuple[str, ...]


def ways_to_free_space(
    repository: RepositoryRequest,
    configured: Sequence[ConfiguredRetention],
    remaining: Sequence[SnapshotEntry],
    now: datetime,
    applied: Mapping[ClusterKey, Policy],
    *,
    holds: Holds,
    logged: Collection[ClusterKey] = (),
) -> Iterator[str]:
    """Yield the ways to free space as lines of a hint, starting with those that lose the least.

    `configured` are the retentions of prune jobs and BackupPolicies. `remaining` is what stays in the
    repository, of all clusters. `applied` has this prune's policy for each cluster with pinned backups.
    `logged` are the clusters with saved logs.
    """
    if repository.claim:
        yield f"to give up nothing, raise the storage request of PersistentVolumeClaim {repository.claim}"
    else:
        yield "to give up no backup, enlarge the storage or delete other files on it"
    for engine, namespace, cluster in sorted(logged)[:_MAX_SUGGESTIONS]:
        flags = ("-e", engine, "-n", namespace, "-c", cluster, "--keep-logs=0", "--dry-run")
        command = command_for(repository.location, repository.words, "prune", *flags)
        yield Hint(f"to give up the saved logs of {namespace}/{cluster} before its newest backup: ", command)
    groups: dict[tuple[ClusterKey, str], list[SnapshotEntry]] = {}
    for entry in remaining:
        groups.setdefault((key_of(entry.snapshot), entry.snapshot.tags.type), []).append(entry)
    for suggestions in (
        _suggest_configured(groups, configured, holds, now),
        _suggest_unpinning(groups, applied, holds, now),
        _suggest_halving(groups, configured, holds, now),
    ):
        largest_first = sorted(suggestions, reverse=True)
        for suggestion in largest_first[:_MAX_SUGGESTIONS]:
            command = command_for(
                repository.location, repository.words, "prune", *suggestion.flags, "--dry-run"
            )
            yield Hint(f"{suggestion.text}: ", command)
    if held := sum(bool(holds.in_force(entry.snapshot, now)) for entry in remaining):
        command = command_for(repository.location, repository.words, "get backups")
        yield Hint(f"to choose what `keep --release` gives up of {counted(held, 'held backup')}: ", command)
    yield "or back up to another repository, which starts without history; this one can still be read"


def _suggest_configured(
    groups: _Groups, configured: Sequence[ConfiguredRetention], holds: Holds, now: datetime
) -> Iterator[_PruneSuggestion]:
    """Suggest pruning each cluster by exactly its configured retention.

    That can free space, because a manual prune also keeps what the defaults keep, and may have left other
    clusters alone.
    """
    retentions = configured or [ConfiguredRetention("the default retention", Policy())]
    for retention in retentions:
        keys = {cluster_key(cluster) for cluster in retention.clusters}
        for (key, snapshot_type), group in groups.items():
            applies = not keys or key in keys
            if applies and snapshot_type == "backup":
                yield from _suggest(
                    group, retention.policy, holds, now, f"keep only what {retention.source} keeps"
                )


def _suggest_unpinning(
    groups: _Groups, applied: Mapping[ClusterKey, Policy], holds: Holds, now: datetime
) -> Iterator[_PruneSuggestion]:
    """Suggest giving up the backups that are only kept because they have the last copy of deleted data."""
    for (key, _), group in groups.items():
        policy = applied.get(key)
        if policy is not None and any(unexpired_pins(entry.pins, policy.after_loss, now) for entry in group):
            without_pins = replace(policy, after_loss=0)
            yield from _suggest(group, without_pins, holds, now, "with them the last copy of deleted data")


def _suggest_halving(
    groups: _Groups, configured: Sequence[ConfiguredRetention], holds: Holds, now: datetime
) -> Iterator[_PruneSuggestion]:
    """Suggest, for each cluster, keeping only half as many snapshots as its longest series has."""
    log_days = max([LOG_DAYS, *(retention.policy.logs for retention in configured)])
    for group in groups.values():
        series_lengths = Counter(series_of(entry.snapshot) for entry in group)
        half = max(series_lengths.values()) // 2
        policy = Policy(last=max(1, half), daily=0, weekly=0, monthly=0, logs=log_days)
        yield from _suggest(group, policy, holds, now, "keep the newer half")


def _suggest(
    group: Sequence[SnapshotEntry], policy: Policy, holds: Holds, now: datetime, purpose: str
) -> Iterator[_PruneSuggestion]:
    """Yield the suggestion to apply `policy` to the snapshots of one cluster and type, if it removes any.

    `purpose` ends the description.
    """
    removed = snapshots_of(apply_holds(decide(group, policy, now), holds, now), kept=False)
    if not removed:
        return
    newest = removed[0]
    oldest = removed[-1]
    noun = "diverged capture" if newest.tags.type == "diverged" else "backup"
    days = f"{oldest.time:%Y-%m-%d} to {newest.time:%Y-%m-%d}"
    share = f"{len(removed)} of {counted(len(group), noun)}"
    text = f"to give up {share} of {newest.cluster} ({days}) and {purpose}"
    engine, namespace, cluster = key_of(newest)
    flags = ["-e", engine, "-n", namespace, "-c", cluster, "-t", newest.tags.type]
    # Every rule is given, because an omitted rule would have its default.
    flags += [f"--keep-{rule}={getattr(policy, rule)}" for rule in _COUNTS]
    flags += [f"--keep-within={policy.within or '0h'}", f"--min-backups={policy.min_backups}"]
    if policy.logs != LOG_DAYS:
        flags.append(f"--keep-logs={policy.logs}")
    if any(entry.pins for entry in group):
        flags.append(f"--keep-after-loss={policy.after_loss}")
    yield _PruneSuggestion(sum(snapshot.size or 0 for snapshot in removed), text, tuple(flags))
