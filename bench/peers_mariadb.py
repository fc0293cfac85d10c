"""Backup and restore of MariaDB against its own programs and mydumper, which go to and from restic too."""

from __future__ import annotations

import argparse
import shutil
import sys
from collections.abc import Iterator, Sequence

from mariadb_server import Server, started
from page import Row
from round_trip import Tool, files_of, main, round_trip, shell_tool

SHAPES_BY_PLACE = {"host": ("large", "50 databases"), "lab": ("one table",)}


def the_pipe(server: Server) -> Tool:
    options = f"--single-transaction --routines --events --databases {' '.join(server.databases)}"
    return shell_tool(
        "the pipe",
        back_up=f"{server.client}mariadb-dump {options} </dev/null | restic backup -q --stdin",
        restore=f"restic dump latest /stdin | {server.client}mariadb",
    )


def mydumper(server: Server) -> Tool:
    """It cuts tables into chunks, so that both threads have work. restic compresses its files."""
    if not shutil.which("mydumper"):
        sys.exit("mydumper is missing: apt-get install mydumper")
    files = files_of(server)
    options = f"--threads 2 --user root --socket {server.stored.folder}/socket"
    return shell_tool(
        "mydumper",
        back_up=f"mydumper {options} --rows 100000 --regex '^shop' -o {files} && restic backup -q {files}",
        restore=f"restic restore -q latest:{files} --target {files} && myloader {options} -d {files}",
    )


def rows(place: str, shapes: Sequence[str], options: argparse.Namespace) -> Iterator[Row]:
    with started(place, options.megabytes) as server:
        for shape in shapes:
            data = server.fill(shape, options.megabytes)
            peers = [the_pipe(server)]
            if place == "host":
                peers.append(mydumper(server))
            yield from round_trip(server, data, peers, options)


if __name__ == "__main__":
    main(__doc__, rows, SHAPES_BY_PLACE, megabytes=90)
