"""What `get status --fleet` takes over many repositories, each with the key that `restic init` makes.

Restic chooses the cost of a key by the clock, so on a busy machine it is cheaper than usual.

usage: fleet.py [--write]
"""

from __future__ import annotations

import argparse
import json
import os
import resource
import subprocess
import tempfile
from collections.abc import Iterator
from datetime import UTC, datetime, timedelta
from pathlib import Path
from shutil import copytree

from many import Sealed
from measure import hasteward, keep, machine, run

from hasteward import __version__
from hasteward.domain.snapshots.listing import PROOF, SnapshotTags, manifest_path

REPOSITORIES, CLUSTERS, BACKUPS = 20, 100, 5_000


def fill(folder: Path, environment: dict[str, str], clusters: int = CLUSTERS) -> None:
    """One real repository is copied and given other ids; the snapshots are written in its format."""

    def restic(*arguments: str) -> str:
        argv = ["restic", "--no-cache", "-r", str(folder / "model"), *arguments]
        return subprocess.run(
            argv, env=os.environ | environment, check=True, capture_output=True, text=True
        ).stdout

    restic("init")
    restic("backup", "--stdin-filename", "x", "--stdin-from-command", "--", "date")
    (model,) = json.loads(restic("snapshots", "--json"))
    key, config = Sealed(json.loads(restic("cat", "masterkey"))), json.loads(restic("cat", "config"))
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
    tables = (f'[repositories.{one.name}]\nbackups_path = "{one}"\n' for one in folder.glob("host-*"))
    (folder / "config.toml").write_text("".join(tables))


def processor_time() -> float:
    """Of all programs that have ended."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def row(title: str, environment: dict[str, str]) -> str:
    """One run, with the CPU time of hasteward and all its restics."""
    before = processor_time()
    taken = hasteward("get", "status", "--fleet", **environment)
    cpu = processor_time() - before
    clusters = taken.data["fleet"]["clusters"]
    assert [one["state"] for one in clusters] == ["on-time"] * CLUSTERS
    assert sum(one["backups"] for one in clusters) == BACKUPS
    return f"| {title} | {taken.wall:.1f} s | {cpu:.1f} s | {taken.cpu:.1f} s | {taken.mib:.0f} MiB |"


def measured() -> Iterator[str]:
    """The lines of the page."""
    with tempfile.TemporaryDirectory(prefix="hasteward-fleet-") as name:
        folder = Path(name)
        own = dict.fromkeys(("HOME", "XDG_CACHE_HOME", "XDG_STATE_HOME"), name) | {"RESTIC_PASSWORD": "bench"}
        fill(folder, own)
        own["HASTEWARD_CONFIG"] = str(folder / "config.toml")
        yield f"Measured {datetime.now(UTC):%Y-%m-%d} on {machine()}; load average {os.getloadavg()[0]:.0f}."
        yield f"{REPOSITORIES} repositories in directories, {CLUSTERS} clusters, {BACKUPS:,} backups."
        before = processor_time()
        run(["restic", "--no-cache", "--no-lock", "-r", str(folder / "model"), "cat", "config"], **own)
        yield f"restic needs {processor_time() - before:.2f} s of CPU time to open one repository."
        yield ""
        yield "| `get status --fleet` | time | CPU time | hasteward's share | peak memory |"
        yield "| --- | --- | --- | --- | --- |"
        yield row("the first time", own)
        yield row("the second time", own)
        for config in folder.glob("host-*/config"):
            config.chmod(0o400)  # counts as a change
        yield row("after every repository has changed", own)


def main() -> None:
    """Print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--write", action="store_true", help="update the table in the manual")
    write, lines = parser.parse_args().write, list(measured())
    print("\n".join(lines))
    if write:
        keep(__file__, lines)


if __name__ == "__main__":
    main()
