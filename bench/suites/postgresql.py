"""Backup and restore of PostgreSQL on this host against its own tools, which go to and from restic too."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from postgresql_server import MANY_LOCKS, Server, started
from round_trip import PIPE, Tool, by_hand, files_of, ours, round_trip, shell_tool
from shapes import ORDERS, POSTGRESQL, application, tiny_tables
from trial import Comparison, Trial


def two_jobs(server: Server) -> Tool:
    """The directory is not compressed, because restic does that."""
    files, client = files_of(server), server.client
    dump = f"{client}pg_dump -U postgres -Fd -j2 -Z0 -f {files} shop0"
    load = f"{client}pg_restore -U postgres -C -d postgres -j2 {files}"
    return shell_tool(
        "`-j2`",
        back_up=f"{dump} && restic backup -q {files}",
        restore=f"restic restore -q latest:{files} --target {files} && {load}",
    )


def first_row(trial: Trial, server: Server, data: str) -> Iterator[Comparison]:
    """The pipe loads its first row as soon as restic has opened the repository."""
    yield from trial.against(
        f"first row of a restore, {data}",
        partial(server.first_row, ours(server, *server.restore_arguments())),
        PIPE,
        partial(server.first_row, by_hand(server, f"restic dump latest /stdin | {server.load}")),
        server.drop,
    )


def many_tables(trial: Trial, server: Server) -> Iterator[Comparison]:
    count = trial.amount(small=20, usual=2000)
    server.fill(tiny_tables(trial.random(), POSTGRESQL, count))
    yield from round_trip(trial, server, f"{count:,} tables")
    rows = f"restic dump latest /stdin | sed -n '/^COPY public.{ORDERS} /,/^\\\\.$/p'"
    live = f"{server.client}psql -XU postgres -d shop0 -c 'COPY {ORDERS} TO STDOUT'"
    yield from trial.against(
        f"`diff --rows`, one of {count:,} tables",
        ours(server, "diff", "--rows", *server.where, "--database=shop0", f"--table=public.{ORDERS}"),
        "`diff`",
        by_hand(server, f"diff <({rows} | sed '1d;$d') <({live})"),
    )


def comparisons(trial: Trial) -> Iterator[Comparison]:
    with started("host", settings=MANY_LOCKS) as server:
        megabytes = trial.amount(small=1, usual=400)
        server.fill(application(trial.random(), POSTGRESQL, megabytes))
        yield from round_trip(trial, server, f"{megabytes:,} MB", two_jobs(server))
        yield from first_row(trial, server, f"{megabytes:,} MB")
        count = trial.amount(small=2, usual=50)
        server.fill(application(trial.random(), POSTGRESQL, 0.5), count)
        yield from round_trip(trial, server, f"{count} databases")
        yield from many_tables(trial, server)
