"""What a run costs however small the database is: against the plain pipe, and in the repository of a fleet.

usage: small.py [--megabytes N] [--rounds N] [--write]    --write updates docs/reference/performance.md
"""

from __future__ import annotations

import base64
import hashlib
import json
import os
import shutil
import statistics
import subprocess
import tempfile
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

from distant import CREDENTIALS, bucket
from fleet import processor_time
from many import Sealed
from measure import RATIO, hasteward, machine, page_of, pipe
from verify import FILL, ROW_BYTES, WHERE, server

from hasteward import __version__
from hasteward.domain.snapshots.listing import PROOF, SnapshotTags, manifest_path
from hasteward_lab.programs import postgres_bin

CLUSTERS, SNAPSHOTS, DELAY = 100, 14_600, 0.03
#: each snapshot adds one, and prune merges them: these are of one week
INDEXES = 7 * 2 * CLUSTERS
PASSWORD = "bench"  # noqa: S105 (of a repository that lasts a minute)


def restic(folder: Path, *arguments: str) -> str:
    """What it prints."""
    argv = ["restic", "--no-cache", "-r", str(folder), *arguments]
    return subprocess.run(argv, check=True, capture_output=True, text=True).stdout


def create(folder: Path) -> Sealed:
    """A repository with a key of the usual cost. Restic chooses a cheaper one if the machine is busy."""
    restic(folder, "init")
    master, (file,) = json.loads(restic(folder, "cat", "masterkey")), (folder / "keys").iterdir()
    key = json.loads(file.read_bytes()) | {"N": 2**15, "r": 8, "p": 5}
    salt = base64.b64decode(key["salt"])
    derived = hashlib.scrypt(PASSWORD.encode(), salt=salt, n=key["N"], r=key["r"], p=key["p"], maxmem=2**26)
    encrypt, k, r = (base64.b64encode(part).decode() for part in (derived[:32], derived[32:48], derived[48:]))
    sealed = Sealed({"encrypt": encrypt, "mac": {"k": k, "r": r}}).write(folder.parent, master)
    content = json.dumps(key | {"data": base64.b64encode(sealed.read_bytes()).decode()}).encode()
    file.unlink()
    file.with_name(hashlib.sha256(content).hexdigest()).write_bytes(content)
    return Sealed(master)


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


def taken(once: Callable[[], object]) -> tuple[float, float]:
    """Its time, and the CPU time of all its programs."""
    before, begun = processor_time(), datetime.now(UTC)
    once()
    return (datetime.now(UTC) - begun).total_seconds(), processor_time() - before


def against_pipe(folder: Path, client: str, via: tuple[str, ...], rounds: int) -> Iterator[str]:
    """The first table. `client` precedes the name of a program of PostgreSQL."""
    ours, theirs = (str(shutil.copytree(folder, folder.with_name(name))) for name in ("ours", "theirs"))
    psql = f"{client}/psql -X -q -o /dev/null"
    pipes = {
        ("backup",): f"{client}/pg_dumpall | restic -r {theirs} backup --stdin",
        ("restore", "--yes"): f"restic -r {theirs} dump latest stdin | {psql}",
    }
    yield f"|  | raw | hasteward | {RATIO} | CPU time: raw | hasteward |"
    yield "| --- | --- | --- | --- | --- | --- |"
    for words, line in pipes.items():
        turns = []
        for _ in range(rounds):
            if "restore" in words:
                pipe(f"{psql} -c 'DROP DATABASE app'")
            raw = taken(partial(pipe, line))
            turns.append((*raw, *taken(partial(hasteward, *words, *via, HASTEWARD_BACKUPS_PATH=ours))))
        raw_time, raw_cpu, time, cpu = map(statistics.median, zip(*turns, strict=True))
        times = f"{raw_time:.2f} s | {time:.2f} s | {raw_time / time:.2f}"
        yield f"| {words[0]} | {times} | {raw_cpu:.2f} s | {cpu:.2f} s |"


def on_s3(folder: Path, via: tuple[str, ...], megabytes: int) -> Iterator[tuple[str, str]]:
    """Each command, with an empty cache and then with the one that it has left."""
    with bucket(folder, DELAY) as served:
        saved = hasteward("backup", *via, HASTEWARD_BACKUPS_PATH=served.location, **CREDENTIALS).data
        commands = {
            "backup": via,
            "backup --usual-size": (str(megabytes * 10**6), *via),
            "restore": (*via, "--yes"),
            "restore --manifest": (saved["manifest"], "--snapshot", saved["snapshot"], *via, "--yes"),
            "get backups": (),
        }
        for command, words in commands.items():
            cache = tempfile.mkdtemp(dir=folder.parent)
            own = CREDENTIALS | {"HASTEWARD_BACKUPS_PATH": served.location, "RESTIC_CACHE_DIR": cache}
            for state in ("cold", "warm"):
                served.requests = 0
                time, cpu = taken(partial(hasteward, *command.split(), *words, **own))
                yield f"`{command}`, {state}", f"{time:.1f} s | {cpu:.1f} s | {served.requests:,}"


def measured(megabytes: int, rounds: int) -> Iterator[str]:
    """The lines of its part of the page."""
    programs = postgres_bin(None)
    with tempfile.TemporaryDirectory(prefix="hasteward-small-") as scratch, server(programs) as socket:
        os.environ.update(dict.fromkeys(("HOME", "XDG_CACHE_HOME", "XDG_STATE_HOME"), scratch))
        os.environ.update(RESTIC_PASSWORD=PASSWORD)
        folder, via = Path(scratch, "repository"), (*WHERE, "--via", f"env PGHOST={socket}")
        key = create(folder)
        client = f"PGHOST={socket} PGUSER=postgres {programs}"
        rows = FILL.format(rows=megabytes * 1_000_000 // ROW_BYTES)
        pipe(f"{client}/createdb app && {client}/psql -d app -qc '{rows}'")
        _, opening = taken(partial(restic, folder, "--no-lock", "cat", "config"))
        yield f"Measured {datetime.now(UTC):%Y-%m-%d} on {machine()}; load average {os.getloadavg()[0]:.0f}."
        yield f"{rounds} runs with {megabytes} MB of rows in PostgreSQL, on one host."
        yield f"restic needs {opening:.2f} s of CPU time to open the repository."
        yield ""
        yield from against_pipe(folder, client, via, rounds)
        yield ""
        yield (
            f"| one run on S3, {DELAY * 1000:.0f} ms away | empty: time | CPU time | requests"
            f" | {SNAPSHOTS:,} snapshots: time | CPU time | requests |"
        )
        yield "| --- | --- | --- | --- | --- | --- | --- |"
        empty = dict(on_s3(folder, via, megabytes))
        crowd(folder, key)
        for title, figures in on_s3(folder, via, megabytes):
            yield f"| {title} | {empty[title]} | {figures} |"


def printed(megabytes: int, rounds: int) -> Iterator[str]:
    """The same lines, shown as they come."""
    for line in measured(megabytes, rounds):
        print(line, flush=True)
        yield line


if __name__ == "__main__":
    page_of(__doc__, __file__, printed, megabytes=3, rounds=5)
