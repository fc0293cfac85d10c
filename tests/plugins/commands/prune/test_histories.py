"""No prune removes the last good backup, whatever the history and the policy.

Each history is a random sequence of events on two repositories: backups and repairs of clusters that share a
name, unproven snapshots, drills, copies, clock jumps, cluster changes, and prunes with any policy.
"""

from __future__ import annotations

import random
from collections import defaultdict
from collections.abc import Iterable, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest
import sweeps

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.identity import to_tag
from hasteward.domain.snapshots.listing import (
    PROOF,
    Snapshot,
    SnapshotEntry,
    SnapshotTags,
    entries,
    manifest_path,
)
from hasteward.domain.snapshots.verdict import verdict_path, verdict_subject
from hasteward_commands.prune.leftovers import leftovers
from hasteward_commands.prune.rules import decide

HISTORIES, LONG = 100, 4_000
DUMP = ("backup", "dump.sql")


def ids(found: Iterable[SnapshotEntry]) -> set[str]:
    return {one.snapshot.id for one in found}


class History:
    """Two repositories, and the world that is backed up into them."""

    def __init__(self, seed: int) -> None:
        self.chance = random.Random(seed)  # noqa: S311 (the same history for the same number)
        self.now = datetime(2026, 1, 31, 23, tzinfo=UTC)
        self.made = 0
        self.clusters = [
            {"uid": "1", "system": "1"},
            {"uid": "2", "system": "1"},
            {"uid": "3", "system": "3"},
        ]
        self.stores: list[list[Snapshot]] = [[], []]
        self.pruned = 0

    def number(self) -> str:
        self.made += 1
        return f"{self.made:08x}"

    def live(self, steps: int) -> None:
        acts = [self.back_up] * 8 + [self.repair, self.fail, self.fail, self.drill, self.drill, self.copy]
        for _ in range(steps):
            self.now += timedelta(hours=self.chance.choice([1, 12, 24, 24, 200]))
            self.chance.choice([*acts, self.jump, self.change, self.prune, self.prune])()

    # -- events --

    def save(self, *files: tuple[str, str], proven: float = 1.0, ago: timedelta = timedelta()) -> None:
        """Save the snapshots of one run; each gets its manifest with probability `proven`."""
        run, store, time = self.number(), self.chance.choice(self.stores), self.now - ago
        # A cluster whose identity cannot be read is backed up anyway.
        whose = to_tag(self.chance.choice([*self.clusters, *self.clusters, {}]))
        for kind, file in files:
            path, job = f"shop/pg/{file}", f"{time:%Y%m%dT%H%M%SZ}"
            tags = SnapshotTags("toy", "pg", "shop", kind, job, run, proof=PROOF, identity=whose)
            if self.chance.random() < proven:
                beside = replace(tags, type="manifest")
                store.append(Snapshot(self.number(), time, manifest_path(path), beside, self.number()))
            store.append(Snapshot(self.number(), time, path, tags, self.number(), made=self.now))

    def back_up(self) -> None:
        """Save a backup, occasionally with a wrong date."""
        self.save(DUMP, ago=timedelta(days=self.chance.choice([0] * 18 + [90, -90])))

    def fail(self) -> None:
        """Save a snapshot without a manifest, as other tools would."""
        self.save(DUMP, proven=0)

    def repair(self) -> None:
        """Save one job with a backup and the captures of two members."""
        self.save(DUMP, ("diverged", "1-dump.sql"), ("diverged", "2-dump.sql"), proven=0.9)

    def drill(self) -> None:
        store = self.chance.choice(self.stores)
        proven = [one for one in entries(store) if one.proven]
        if proven:
            one = self.chance.choice(proven[:5])
            result = self.chance.choice(["verified", "verified", "differs", "sealed"])
            about = verdict_subject(one.snapshot.tree, one.manifest_tree)
            tags = replace(one.snapshot.tags, type="verdict", subject=about, verdict=result)
            path = verdict_path(one.snapshot.path)
            store.append(Snapshot(self.number(), self.now, path, tags, self.number()))

    def copy(self) -> None:
        """Copy what the other repository lacks; snapshot IDs change, trees do not."""
        source, target = self.chance.sample(self.stores, 2)
        there = {(one.tree, one.path) for one in target}
        target += [replace(one, id=self.number()) for one in source if (one.tree, one.path) not in there]

    def jump(self) -> None:
        self.now += timedelta(days=self.chance.choice([-400, -30, -1, 1, 30, 400]))

    def change(self) -> None:
        """Change a cluster's identity: a major upgrade, a recreated object, or a different cluster."""
        place, new = self.chance.randrange(3), self.number()
        kinds = self.chance.choice([("uid",), ("system",), ("uid", "system")])
        self.clusters[place] = self.clusters[place] | dict.fromkeys(kinds, new)

    def prune(self) -> None:
        counts = [self.chance.choice([0, 0, 1, 2, 7]) for _ in range(5)]
        policy = Policy(*counts, self.chance.choice(["1h", "3d", "1m"]), self.chance.choice([0, 1, 3]))
        kind = self.chance.choice(["backup", "diverged", ""])
        place = self.chance.randrange(2)
        before = self.stores[place]
        found = [one for one in entries(before) if kind in {"", one.snapshot.tags.type}]
        kept = ids(each for one in decide(found, policy, self.now) if one.kept for each in one.entries)
        gone = ids(found) - kept
        left = [one for one in before if one.id not in gone]
        lone = leftovers(left)
        after = [one for one in left if one.id not in lone]
        self.stores[place] = after
        self.pruned += len(gone)
        require_good_backups(entries(before), entries(after))
        require_whole_jobs(found, gone)
        proven = [one for one in found if one.proven]
        for better in (proven, [one for one in proven if self.good(one, proven)]):
            # the gaps in a part of the history look like jumps
            decided = [one for one in decide(better, policy, self.now) if "jumped" not in one.reasons[0]]
            alone = ids(each for one in decided if one.kept for each in one.entries)
            assert alone <= kept, "something good was pushed out by what is worth less"

    def good(self, one: SnapshotEntry, among: Iterable[SnapshotEntry]) -> bool:
        """Whether no drill found a difference, and it is not dated before snapshots that already existed."""
        if one.verdict is not None and one.verdict.result == "differs":
            return False
        time, made = one.snapshot.time, one.snapshot.made or self.now
        there = (each.snapshot for each in among if each.snapshot.tags.identity == one.snapshot.tags.identity)
        before = any(time < each.time <= each.made < made for each in there if each.made)
        return time <= min(self.now, made) and not (before and made - time > timedelta(days=1))


def require_good_backups(before: Sequence[SnapshotEntry], after: Sequence[SnapshotEntry]) -> None:
    """Assert that each cluster with a proven or verified backup keeps one, with its manifest and verdict."""
    remaining = {one.snapshot.id: one for one in after}
    for wanted in ("proven", "verified"):
        had: dict[str, set[str]] = defaultdict(set)
        for one in before:
            if getattr(one, wanted):
                had[one.snapshot.tags.identity].add(one.snapshot.id)
        for whose, those in had.items():
            assert those & remaining.keys(), f"no {wanted} backup of {whose} is left"
            assert all(getattr(remaining[one], wanted) for one in those & remaining.keys())


def require_whole_jobs(found: Iterable[SnapshotEntry], gone: set[str]) -> None:
    jobs: dict[tuple[str, str, str], set[bool]] = defaultdict(set)
    for one in found:
        tags = one.snapshot.tags
        jobs[tags.job, tags.identity, tags.type].add(one.snapshot.id in gone)
    assert all(len(fates) == 1 for fates in jobs.values()), "a job was torn apart"


def sweep(seeds: range) -> int:
    pruned = 0
    for seed in seeds:
        history = History(seed)
        try:
            history.live(60)
        except AssertionError as error:
            raise AssertionError(f"history {seed}: {error}") from error
        pruned += history.pruned
    return pruned


def test_no_history_ends_without_its_last_good_backup() -> None:
    assert sweep(range(HISTORIES)) > HISTORIES


@pytest.mark.long
@pytest.mark.timeout(1800)
def test_no_history_of_many_ends_without_its_last_good_backup() -> None:
    count = sweeps.size(500, LONG)

    assert sweep(range(sweeps.SEED, sweeps.SEED + count)) > count
