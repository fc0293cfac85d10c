"""What a prune keeps of generated histories. Run with a release, this prints that release's `kept.json`."""

from __future__ import annotations

import json
import random
import sys
from dataclasses import replace
from datetime import UTC, datetime, timedelta

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.snapshots.gaps import StoredGap, gaps_tag
from hasteward.domain.snapshots.listing import PROOF, Snapshot, SnapshotTags, entries, manifest_path
from hasteward_commands.prune.rules import decide

#: a cluster, its upgrade, their clones, a namesake, and backups that could not read all identifiers
IDENTITIES = (
    "system=1&uid=1",
    "system=2&uid=1",
    "system=1&uid=2",
    "system=2&uid=3",
    "system=4&uid=4",
    "uid=1",
    "",
)
PATH = "db/pg/dump.sql"


def kept(seed: int) -> list[int]:
    """The numbers of the backups that stay.

    985aa077 could open a closed gap again when another cluster took the name. A backup that is kept only for
    such a gap does not count in its record: any prune in between would have removed it.
    """
    chance = random.Random(seed)  # noqa: S311  the same history for the same seed
    time, snapshots = datetime(2026, 1, 25, tzinfo=UTC), []
    running = [chance.choice(IDENTITIES)]
    last_good: dict[tuple[str, str], Snapshot] = {}
    for number in range(30):
        time += timedelta(hours=chance.choice([0, 6, 24, 24, 100]))
        if chance.random() < 0.15:
            running = [*running[-1:] * chance.randrange(2), chance.choice(IDENTITIES)]
        identity, selection = chance.choice(running), chance.choice(["", "", "", "database:shop"])
        tags = SnapshotTags("cnpg", "pg", "db", "backup", f"job{number}", f"run{number}", proof=PROOF)
        tags = replace(
            tags, identity=identity, selection=selection, schedule_name=chance.choice(["", "nightly"])
        )
        backup = Snapshot(f"{number:02}", time, PATH, tags, f"tree{number}", chance.choice([100, 900, 1000]))
        snapshots.append(backup)
        if chance.random() < 0.1:
            continue  # it stays unproven
        gaps = []
        if (good := last_good.get((identity, selection))) and chance.random() < 0.4:
            seconds = int(good.time.timestamp())
            gaps.append(StoredGap(good.id, "key", "dump.stale", good_run=good.tags.run, good_time=seconds))
        else:
            last_good[identity, selection] = backup
        proof = replace(tags, type="manifest", gaps=gaps_tag(gaps))
        snapshots.append(Snapshot(f"manifest{number}", time, manifest_path(PATH), proof, ""))
    policy = Policy(chance.randint(1, 3), chance.randrange(4), chance.randrange(3), chance.randrange(2))
    jobs = decide(entries(snapshots), policy, time)
    return sorted(int(job.entries[0].snapshot.id) for job in jobs if job.kept)


if __name__ == "__main__":
    print(json.dumps([kept(seed) for seed in range(int(sys.argv[1]))], separators=(",", ":")))
