"""What `get status --fleet` takes over 20 repositories with 100 clusters and 5,000 backups."""

from __future__ import annotations

import json
import os
import tempfile
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from shutil import copytree

from measure import hasteward
from page import Row, show, table
from repositories import PASSWORD, create, restic

from hasteward import __version__
from hasteward.domain.snapshots.listing import PROOF, SnapshotTags, manifest_path

REPOSITORIES, CLUSTERS, BACKUPS = 20, 100, 5_000


def fill(folder: Path, clusters: int = CLUSTERS) -> None:
    """One real repository is copied and given other ids; the snapshots are written in its format."""
    key = create(folder / "model")
    restic(folder / "model", "backup", "--stdin-filename", "x", "--stdin-from-command", "--", "date")
    (model,) = json.loads(restic(folder / "model", "snapshots", "--json"))
    config = json.loads(restic(folder / "model", "cat", "config"))
    del model["id"], model["short_id"]
    for host in range(REPOSITORIES):
        location = Path(copytree(folder / "model", folder / f"host-{host}"))
        key.write(location, config | {"id": os.urandom(32).hex()}).replace(location / "config")
    now = datetime.now(UTC).replace(microsecond=0)
    for number in range(BACKUPS):
        host, cluster = f"host-{number % REPOSITORIES}", f"pg-{number % clusters}"
        time, path = (now - timedelta(days=number // clusters)).isoformat(), f"{host}/{cluster}/pgdumpall.sql"
        model["summary"] |= {"backup_start": time, "backup_end": time}
        recorded = {"host": host, "version": __version__, "schedule": f"{now.minute} {now.hour} * * *"}
        for kind, place in (("manifest", manifest_path(path)), ("backup", path)):
            tags = SnapshotTags("cnpg", cluster, host, kind, run=f"{number:x}", proof=PROOF, **recorded)
            snapshot = model | {"time": time, "paths": [f"/{place}"], "tags": tags.pairs()}
            key.write(folder / host / "snapshots", snapshot)
    tables = (f'[repositories.{path.name}]\nbackups_path = "{path}"\n' for path in folder.glob("host-*"))
    (folder / "config.toml").write_text("".join(tables))


def row(title: str, environment: dict[str, str]) -> Row:
    taken = hasteward("get", "status", "--fleet", **environment)
    clusters = taken.data["fleet"]["clusters"]
    assert [cluster["state"] for cluster in clusters] == ["on-time"] * CLUSTERS
    assert sum(cluster["backups"] for cluster in clusters) == BACKUPS
    return title, f"{taken.wall:.1f}", f"{taken.cpu:.1f}", f"{taken.own_cpu:.1f}", f"{taken.mib:.0f}"


def environment_in(folder: Path) -> dict[str, str]:
    """The environment for the repositories that `fill` has put there."""
    homes = dict.fromkeys(("HOME", "XDG_CACHE_HOME", "XDG_STATE_HOME"), str(folder))
    return homes | {"RESTIC_PASSWORD": PASSWORD, "HASTEWARD_CONFIG": str(folder / "config.toml")}


def rows() -> Iterator[Row]:
    with tempfile.TemporaryDirectory(prefix="hasteward-fleet-") as name:
        folder = Path(name)
        fill(folder)
        environment = environment_in(folder)
        yield row("the first time", environment)
        yield row("the second time", environment)
        for config in folder.glob("host-*/config"):
            config.chmod(0o400)  # counts as a change
        yield row("after every repository has changed", environment)


if __name__ == "__main__":
    show(table(("", "seconds", "CPU seconds", "of them hasteward's", "MiB"), rows()))
