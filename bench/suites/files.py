"""Directories and SQLite, against restic."""

from __future__ import annotations

import sqlite3
from collections.abc import Iterable, Iterator
from contextlib import closing
from functools import partial
from pathlib import Path
from random import Random

from measure import hasteward, pipe
from repositories import Repositories, repositories
from trial import OURS, Comparison, Trial, Way

WHERE = ("-e", "standalone", "-n", "bench", "-c", "site", "--db-type", "files", "--via", "")
AVERAGE_BYTES = 2000
SWAP = """set -e
D=$(mktemp -d "$SITE-XXXXXX"); mkdir $D/old
restic restore -q latest:$SITE --target $D/new
find $SITE -maxdepth 1 -type f -exec mv -t $D/old {} +
find $D/new -type f -exec mv -t $SITE {} +
"""


def write_files(random: Random, files: Iterable[Path]) -> None:
    """Most are small, and a few are large."""
    for file in files:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(random.randbytes(round(random.expovariate(1 / AVERAGE_BYTES))))


def first_backup(
    trial: Trial, stored: Repositories, data: str, site: Path, by_hand: str
) -> Iterator[Comparison]:
    ours = partial(hasteward, "backup", *WHERE, f"--path={site}", **stored.at(OURS))
    ways = {
        OURS: Way(ours, partial(stored.fresh, OURS)),
        "restic": Way(partial(pipe, by_hand, **stored.at("plain")), partial(stored.fresh, "plain")),
    }
    return trial.compare(f"first backup, {data}", ways)


def tree(trial: Trial, stored: Repositories) -> Iterator[Comparison]:
    random, count, site = trial.random(), trial.amount(small=50, usual=50_000), stored.folder / "tree"
    folders = [site]
    for number in range(count // random.randint(30, 150)):
        folders.append(random.choice(folders[:50]) / f"folder-{number}")
    files = [random.choice(folders) / str(number) for number in range(count)]
    write_files(random, files)
    data, by_hand, changed = f"{count:,} files", f"restic backup -q {site}", max(1, count // 500)
    yield from first_backup(trial, stored, data, site, by_hand)
    yield from trial.against(
        f"next backup, {data}, {changed:,} changed",
        partial(hasteward, "backup", *WHERE, f"--path={site}", **stored.at(OURS)),
        "restic",
        partial(pipe, by_hand, **stored.at("plain")),
        lambda: write_files(random, random.sample(files, changed)),
    )
    listing = partial(hasteward, "ls", *WHERE[:6], "--recursive", "--limit=0", **stored.at(OURS))
    yield from trial.against(
        f"`ls`, {data}", listing, "restic", partial(pipe, "restic ls latest", **stored.at("plain"))
    )


def flat_folder(trial: Trial, stored: Repositories) -> Iterator[Comparison]:
    """The restore replaces live files. By hand, it goes into another folder, which then takes their place."""
    count, site = trial.amount(small=20, usual=2000), stored.folder / "flat"
    write_files(trial.random(), (site / str(number) for number in range(count)))
    where = (*WHERE, f"--path={site}")
    hasteward("backup", *where, **stored.fresh(OURS))
    pipe(f"restic backup -q {site}", **stored.fresh("plain"))
    yield from trial.against(
        f"restore, {count:,} files in one folder",
        partial(hasteward, "restore", *where, "--yes", **stored.at(OURS)),
        "restic, `mv`",
        partial(pipe, SWAP, SITE=str(site), **stored.at("plain")),
    )


def sqlite(trial: Trial, stored: Repositories) -> Iterator[Comparison]:
    megabytes, site, copy = trial.amount(small=1, usual=100), stored.folder / "app", stored.folder / "copy.db"
    site.mkdir()
    random = trial.random()
    with closing(sqlite3.connect(site / "app.db")) as database, database:
        database.execute("CREATE TABLE notes (id INTEGER PRIMARY KEY, text)")
        notes = ((random.randbytes(random.randrange(500)).hex(),) for _ in range(megabytes * 2000))
        database.executemany("INSERT INTO notes (text) VALUES (?)", notes)
    by_hand = f"sqlite3 {site}/app.db '.backup {copy}' && restic backup -q {copy} && rm {copy}"
    yield from first_backup(trial, stored, f"SQLite, {megabytes:,} MB", site, by_hand)


def comparisons(trial: Trial) -> Iterator[Comparison]:
    for part in (tree, flat_folder, sqlite):
        with repositories() as stored:
            yield from part(trial, stored)
