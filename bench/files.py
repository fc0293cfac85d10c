"""The backup of a directory against `restic backup`, in one run on one machine: `make bench`.

Both save the same 50,000 files into a repository of their own, and again each time that 100 of them have
changed, first one way then the other. What counts are the ratios of the medians of these later backups.

usage: files.py [--megabytes N] [--rounds N] [--write]    --write updates docs/reference/performance.md
"""

from __future__ import annotations

import os
import random
import secrets
import shutil
import statistics
import subprocess
import tempfile
from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from pathlib import Path

from measure import hasteward, machine, page_of, run

FILES, CHANGED = 50_000, 100
WHERE = ("-e", "standalone", "-n", "bench", "-c", "site", "--db-type", "files", "--via", "")


def write(folder: Path, numbers: Iterable[int], average: int) -> None:
    """Give these files new content; a directory has a hundred."""
    for number in numbers:
        file = folder / str(number // 100) / str(number)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(os.urandom(secrets.randbelow(2 * average)))


def stored(repository: Path) -> int:
    """The size of its files."""
    return sum(file.stat().st_size for file in repository.rglob("*") if file.is_file())


def measured(megabytes: int, rounds: int) -> Iterator[str]:
    """The lines of its part of the page."""
    with tempfile.TemporaryDirectory(prefix="hasteward-bench-") as scratch:
        site, raw, ours = (Path(scratch, name) for name in ("site", "raw", "ours"))
        environment = {"RESTIC_PASSWORD": "horse", "XDG_STATE_HOME": scratch}
        run(["restic", "init", "-q", "-r", str(raw)], **environment)
        # a copy, so that both have the same chunker, and a key that takes equally long to open
        shutil.copytree(raw, ours)

        def backup(repository: Path) -> tuple[float, int]:
            own, before = {**environment, "RESTIC_CACHE_DIR": f"{repository}-cache"}, stored(repository)
            run(["sync"])
            if repository == raw:
                wall = run(["restic", "backup", "-q", "-r", str(raw), str(site)], **own)
            else:
                wall = hasteward("backup", *WHERE, f"--path={site}", f"--backups-path={ours}", **own).wall
            return wall, stored(repository) - before

        average = megabytes * 1_000_000 // FILES
        write(site, range(FILES), average)
        first = {repository: backup(repository)[0] for repository in (raw, ours)}
        later: dict[Path, list[tuple[float, int]]] = {raw: [], ours: []}
        for turn in range(rounds):
            write(site, random.sample(range(FILES), CHANGED), average)
            for repository in (raw, ours) if turn % 2 else (ours, raw):
                later[repository].append(backup(repository))
    (quick, small), (slow, large) = (map(statistics.median, zip(*later[one], strict=True)) for one in later)
    version = subprocess.run(["restic", "version"], capture_output=True, text=True, check=True).stdout
    yield f"Measured {datetime.now(UTC).date()} on {machine()}; restic {version.split()[1]}."
    yield f"{FILES:,} files of {megabytes} MB in total."
    yield f"{CHANGED} files change before each of {rounds} later backups."
    yield ""
    for row in (
        ("", "restic", "hasteward", "ratio (lower is better)"),
        ("---",) * 4,
        (
            "first backup",
            f"{first[raw]:.2f} s",
            f"{first[ours]:.2f} s",
            f"{first[ours] / first[raw]:.2f} times",
        ),
        ("later backup", f"{quick:.2f} s", f"{slow:.2f} s", f"{slow / quick:.2f} times"),
        ("data added", f"{small / 1024:.0f} KiB", f"{large / 1024:.0f} KiB", f"{large / small:.2f} times"),
    ):
        line = f"| {' | '.join(row)} |"
        print(line, flush=True)
        yield line


if __name__ == "__main__":
    page_of("the backup of a directory against restic", __file__, measured, megabytes=500, rounds=5)
