"""What a repository of many backups costs to look through: `get backups` and the plan of `prune`.

Restic would need an hour to make them, so their snapshots are written here, with its key and in its format.

usage: many.py [--backups N]       each has a manifest: that is twice as many snapshots
"""

from __future__ import annotations

import argparse
import json
from datetime import UTC, datetime, timedelta
from pathlib import Path

import machine
from measure import hasteward
from repositories import create, repositories, restic

from hasteward.domain.snapshots.listing import PROOF, SnapshotTags, manifest_path

CLUSTERS = 20
_IDS = ("id", "short_id")
APART = timedelta(hours=6)


def fill(location: Path, count: int) -> None:
    """So many proven backups of some clusters, one every few hours."""
    key = create(location)
    restic(location, "backup", "--quiet", "--stdin-filename", "x", "--stdin-from-command", "--", "date")
    (model,) = json.loads(restic(location, "snapshots", "--json"))
    now, path = datetime.now(UTC).replace(microsecond=0), "db/pg/pgdumpall.sql"
    for number in range(count):
        time = (now - APART * (number // CLUSTERS)).isoformat()
        model |= {"time": time, "hostname": "hasteward"}
        model["summary"]["backup_start"] = time
        for kind, place in (("manifest", manifest_path(path)), ("backup", path)):
            tags = SnapshotTags("cnpg", f"pg-{number % CLUSTERS}", "db", kind, run=f"{number:x}", proof=PROOF)
            snapshot = model | {"paths": [f"/{place}"], "tags": tags.pairs()}
            key.write(location / "snapshots", {name: snapshot[name] for name in snapshot if name not in _IDS})


def main() -> None:
    """Print a line for each command, the second time it is asked: restic has its cache then."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--backups", type=int, default=5_000)
    count = parser.parse_args().backups
    with repositories() as stored:
        fill(stored.folder / "many", count)
        print(f"{count} backups of {CLUSTERS} clusters, {2 * count} snapshots; {machine.description()}")
        for words in (["get", "backups"], ["prune", "--dry-run"]):
            for _ in range(2):
                taken = hasteward(*words, **stored.at("many"))
            used = f"{taken.wall:.2f} s, of that {taken.own_cpu:.2f} s ours, {taken.mib:.0f} MiB"
            print(f"{' '.join(words):<16} {used}")


if __name__ == "__main__":
    main()
