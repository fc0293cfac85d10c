"""What a run costs in a bucket that is 30 ms away, when it is empty and when a fleet shares it.

"Cold" means that the caches are empty, as in every Job of the operator.
"""

from __future__ import annotations

import os
import tempfile
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from random import Random

from distant_bucket import CREDENTIALS, bucket
from measure import hasteward
from page import Row, show, table
from postgresql_server import Server, started
from repositories import Sealed, create
from shapes import POSTGRESQL, application

from hasteward import __version__
from hasteward.domain.snapshots.listing import PROOF, SnapshotTags, manifest_path

CLUSTERS, SNAPSHOTS, DELAY = 100, 14_600, 0.03
#: each snapshot adds one, and prune merges them: these are of one week
INDEXES = 7 * 2 * CLUSTERS
HEADS = ("", "seconds", "CPU seconds", "requests")


def crowd(folder: Path, key: Sealed) -> None:
    """Add the snapshots and index files of other clusters, without their data."""
    now = datetime.now(UTC).replace(microsecond=0)
    for number in range(SNAPSHOTS // 2):
        cluster, time = f"pg-{number % CLUSTERS}", (now - timedelta(days=number // CLUSTERS)).isoformat()
        path, name = f"db/{cluster}/pgdumpall.sql", f"{number:016x}"
        summary = {"total_bytes_processed": 10**9, "backup_start": time, "backup_end": time}
        for kind, place in (("manifest", manifest_path(path)), ("backup", path)):
            tags = SnapshotTags("cnpg", cluster, "db", kind, name, name, proof=PROOF, version=__version__)
            snapshot = {"time": time, "tree": os.urandom(32).hex(), "paths": [f"/{place}"]}
            key.write(folder / "snapshots", snapshot | {"tags": tags.pairs(), "summary": summary})
    for _ in range(INDEXES):
        blobs = [{"id": os.urandom(32).hex(), "type": "data", "offset": n, "length": 1} for n in range(100)]
        key.write(folder / "index", {"packs": [{"id": os.urandom(32).hex(), "blobs": blobs}]})


def rows(server: Server, folder: Path) -> Iterator[Row]:
    """Run each command with empty caches, and then with those that it has left."""
    with bucket(folder, DELAY) as served:
        environment = server.stored.at(folder.name) | CREDENTIALS
        environment |= {"HASTEWARD_BACKUPS_PATH": served.location, "RESTIC_REPOSITORY": served.location}
        saved = hasteward("backup", *server.where, **environment).data
        commands = {
            "backup": server.where,
            "backup --usual-size": (str(saved["size"]), *server.where),
            "restore": (*server.where, "--yes"),
            "restore --manifest": (
                saved["manifest"],
                "--snapshot",
                saved["snapshot"],
                *server.where,
                "--yes",
            ),
            "get backups": (),
        }
        for command, arguments in commands.items():
            cache = tempfile.mkdtemp(dir=folder.parent)
            environment |= {"RESTIC_CACHE_DIR": f"{cache}/restic", "XDG_CACHE_HOME": cache}
            for state in ("cold", "warm"):
                served.requests = 0
                taken = hasteward(*command.split(), *arguments, **environment)
                yield f"`{command}`, {state}", f"{taken.wall:.1f}", f"{taken.cpu:.1f}", f"{served.requests:,}"


def main() -> None:
    with started("host") as server:
        server.fill(application(Random(1), POSTGRESQL, 1))  # noqa: S311 (only a shape)
        folder = server.stored.folder / "repository"
        key = create(folder)
        show(["Empty:", *table(HEADS, rows(server, folder))])
        crowd(folder, key)
        show([f"With {SNAPSHOTS:,} snapshots:", *table(HEADS, rows(server, folder))])


if __name__ == "__main__":
    main()
