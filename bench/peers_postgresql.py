"""Backup and restore of PostgreSQL against its own tools, which go to and from restic too."""

from __future__ import annotations

import argparse
from collections.abc import Iterator, Sequence

from page import Row
from postgresql_server import Server, started
from round_trip import Tool, files_of, main, round_trip, shell_tool

SHAPES_BY_PLACE = {
    "host": ("large", "50 databases", "2,000 tables", "1 MB"),
    "ssh": ("10 databases",),
    "lab": ("one table",),
}


def the_pipe(server: Server) -> Tool:
    return shell_tool(
        "the pipe",
        back_up=f"{server.client}pg_dumpall -U postgres </dev/null | restic backup -q --stdin",
        restore=f"restic dump latest /stdin | {server.client}psql -Xq -U postgres -d postgres",
    )


def two_jobs(server: Server) -> Tool:
    """The directories are not compressed, because restic does that."""
    files, client = files_of(server), server.client
    each = f"for d in {' '.join(server.databases)}; do"
    dump = f"{each} {client}pg_dump -U postgres -Fd -j2 -Z0 -f {files}/$d $d || exit; done"
    load = f"{each} {client}pg_restore -U postgres -C -d postgres -j2 {files}/$d || exit; done"
    return shell_tool(
        "`-j2`",
        back_up=f"mkdir {files}; {dump}; restic backup -q {files}",
        restore=f"restic restore -q latest:{files} --target {files} && {load}",
    )


def rows(place: str, shapes: Sequence[str], options: argparse.Namespace) -> Iterator[Row]:
    with started(place, options.megabytes) as server:
        for shape in shapes:
            data = server.fill(shape, options.megabytes)
            peers = [the_pipe(server)]
            if (place, shape) == ("host", "large"):
                peers.append(two_jobs(server))
            yield from round_trip(server, data, peers, options)


if __name__ == "__main__":
    main(__doc__, rows, SHAPES_BY_PLACE, megabytes=400)
