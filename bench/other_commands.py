"""`verify`, `copy` and the backup of a directory, against the same work by hand."""

from __future__ import annotations

import argparse
import os
import random
import shutil
from collections.abc import Iterable, Iterator
from functools import partial
from itertools import chain
from pathlib import Path

import postgresql_server
from measure import Taken, hasteward, pipe, run
from page import Row, parsed, parser_for, report, table
from peers import HEADS, OURS, Way, compared
from postgresql_server import WHERE, Server
from repositories import PASSWORD, Repositories, create, repositories

from hasteward_lab.programs import postgres_bin

#: as in a scratch server
NO_DURABILITY = "-c fsync=off -c wal_level=minimal -c max_wal_senders=0 -c shared_buffers=128MB"
FILES, CHANGED_FILES, FILES_IN_FOLDER = 50_000, 100, 100
DIRECTORY = ("-e", "standalone", "-n", "bench", "-c", "site", "--db-type", "files", "--via", "")


def verify(server: Server, data: str, options: argparse.Namespace) -> Iterator[Row]:
    """By hand, the dump is loaded into a running, empty server, which is then dumped into nothing."""
    programs, environment = postgres_bin(None), server.stored.at("source")

    def by_hand() -> Taken:
        with postgresql_server.server(programs, NO_DURABILITY) as socket:
            load = f"restic dump latest --tag type=backup /bench/pg/pgdumpall.sql | {programs}/psql -Xq"
            return pipe(f"{load} && {programs}/pg_dumpall", **environment, PGHOST=socket, PGUSER="postgres")

    def ours() -> Taken:
        taken = hasteward("verify", *WHERE, "--via", "", "--programs", programs, **environment)
        assert taken.data["verdict"] == "verified"
        return taken

    yield from compared(f"`verify`, {data}", {OURS: Way(ours), "load and dump": Way(by_hand)}, options)


def copy(stored: Repositories, data: str, options: argparse.Namespace) -> Iterator[Row]:
    source, target, empty = (stored.folder / name for name in ("source", "target", "empty-target"))
    create(empty)

    def empty_target() -> None:
        stored.forget(target.name)
        shutil.copytree(empty, target)

    ours = partial(hasteward, "copy", "--to", str(target), **stored.at(source.name))
    origin = {"RESTIC_FROM_REPOSITORY": str(source), "RESTIC_FROM_PASSWORD": PASSWORD}
    by_hand = partial(run, ["restic", "copy", "-q"], **stored.at(target.name), **origin)
    ways = {OURS: Way(ours, empty_target), "`restic copy`": Way(by_hand, empty_target)}
    yield from compared(f"`copy`, {data}", ways, options)


def database_rows(options: argparse.Namespace) -> Iterator[Row]:
    with postgresql_server.started("host") as server:
        data = server.fill("large", options.megabytes)
        hasteward("backup", *server.where, **server.stored.fresh("source"))
        yield from verify(server, data, options)
        yield from copy(server.stored, data, options)


def write_files(folder: Path, numbers: Iterable[int], average_size: int) -> None:
    for number in numbers:
        file = folder / str(number // FILES_IN_FOLDER) / str(number)
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_bytes(os.urandom(random.randrange(2 * average_size)))  # noqa: S311 (only a size)


def directory_rows(options: argparse.Namespace) -> Iterator[Row]:
    """The first backups are not measured. Some files change before each later one."""
    with repositories() as stored:
        site = stored.folder / "site"
        average_size = options.megabytes * 1_000_000 // FILES
        write_files(site, range(FILES), average_size)
        ours = partial(hasteward, "backup", *DIRECTORY, f"--path={site}", **stored.fresh("ours"))
        by_hand = partial(run, ["restic", "backup", "-q", str(site)], **stored.fresh("restic"))
        ours()
        by_hand()

        def change_files() -> None:
            write_files(site, random.sample(range(FILES), CHANGED_FILES), average_size)

        ways = {OURS: Way(ours, change_files), "`restic backup`": Way(by_hand, change_files)}
        yield from compared(f"backup, {FILES:,} files, {CHANGED_FILES} changed", ways, options)


if __name__ == "__main__":
    options = parsed(parser_for(__doc__, megabytes=100))
    report(table(HEADS, chain(database_rows(options), directory_rows(options))), options)
