"""What `backup --method logs` costs: one run, a large backlog, and the pieces of a week for other commands.

A week of runs would take a week. So the repository gets the state of its last day before the prune: seven
daily backups with their pieces, and 288 real runs' worth of superseded pieces and index files.
"""

from __future__ import annotations

import argparse
import json
import shutil
from collections.abc import Iterator
from pathlib import Path

from mariadb_server import Server, started
from measure import Taken, hasteward, pipe
from page import Row, parsed, parser_for, report, table
from peers import HEADS, OURS, Way, compared
from repositories import Sealed, restic

RUNS_A_DAY = 288
DAYS = 7
#: Rows of 2 KB that compress to a half. The table is emptied, so that only the log grows.
TRAFFIC = (
    "INSERT INTO traffic.rows_ SELECT seq, HEX(RANDOM_BYTES(1000)) FROM traffic.seq_1_to_{rows};"
    "TRUNCATE traffic.rows_;"
)
TABLE = "CREATE DATABASE traffic; CREATE TABLE traffic.rows_ (id INT, text VARBINARY(2000)) ENGINE=MEMORY"
ROW_BYTES = 2020
ROWS_AT_ONCE = 500
OPTIONS = ("--log-bin=log", "--binlog-format=ROW")


def write(server: Server, megabytes: float) -> None:
    """Let the binary log grow by this much."""
    transactions = max(1, round(megabytes * 1_000_000 / ROW_BYTES / ROWS_AT_ONCE))
    server.sql(TRAFFIC.format(rows=ROWS_AT_ONCE) * transactions)


def save_logs(server: Server, repository: str) -> Taken:
    return hasteward("backup", "--method", "logs", *server.where, **server.stored.at(repository))


def copy_logs(server: Server) -> Taken:
    """The manual way: restic saves the server's log files, and skips those that are unchanged."""
    return pipe(f"restic backup -q {server.stored.folder}/data/log.0*", **server.stored.at("peer"))


def begin(server: Server) -> None:
    """Start both repositories anew, with an empty log and a backup."""
    server.sql("RESET MASTER")
    server.stored.fresh("peer")
    hasteward("backup", *server.where, **server.stored.fresh("ours"))
    save_logs(server, "ours")


def single_runs(server: Server, options: argparse.Namespace) -> Iterator[Row]:
    """The last piece has half of its full size, as it has on average."""
    begin(server)
    write(server, 32)
    save_logs(server, "ours")
    copy_logs(server)
    for work, prepare in (("nothing new", lambda: None), ("1 MB new", lambda: write(server, 1))):
        ways = {
            "restic on the files": Way(lambda: copy_logs(server), prepare),
            OURS: Way(lambda: save_logs(server, "ours"), prepare),
        }
        yield from compared(work, ways, options)


def backlog(server: Server, megabytes: int, options: argparse.Namespace) -> Iterator[Row]:
    """It is measured once: its memory is what matters."""
    begin(server)
    write(server, megabytes)
    ways = {
        "restic on the files": Way(lambda: copy_logs(server)),
        OURS: Way(lambda: save_logs(server, "ours"), lambda: server.stored.forget("peer")),
    }
    once = argparse.Namespace(rounds=1, busy=options.busy)
    yield from compared(f"{megabytes / 1000:g} GB new", ways, once)


def add_superseded(location: Path) -> None:
    """Add a day's copies of the last piece, each with an index file, as the runs leave them."""
    key = Sealed(json.loads(restic(location, "cat", "masterkey")))
    *_, piece = json.loads(restic(location, "snapshots", "--json", "--tag", "type=logs"))
    piece = {name: value for name, value in piece.items() if name not in {"id", "short_id"}}
    smallest = min((location / "index").iterdir(), key=lambda file: file.stat().st_size)
    index = json.loads(restic(location, "cat", "index", smallest.name))
    for _ in range(RUNS_A_DAY):
        key.write(location / "snapshots", piece)
        key.write(location / "index", index)


def other_commands(server: Server, options: argparse.Namespace) -> Iterator[Row]:
    stored = server.stored
    server.sql("RESET MASTER")
    for name in ("plain", "week"):
        stored.fresh(name)
    for _ in range(DAYS):
        for name in ("plain", "week"):
            hasteward("backup", *server.where, **stored.at(name))
        write(server, 1)
        save_logs(server, "week")
    add_superseded(stored.folder / "week")
    commands = {
        "`get backups`": ("get", "backups"),
        "`restore --dry-run`": ("restore", *server.where, "--dry-run"),
        "`prune --dry-run`": ("prune", "--dry-run"),
        "`backup`, 1 MB": ("backup", *server.where),
    }
    for work, argv in commands.items():
        ways = {
            "without logs": Way(lambda argv=argv: hasteward(*argv, **stored.at("plain"))),
            OURS: Way(lambda argv=argv: hasteward(*argv, **stored.at("week"))),
        }
        for way in ways.values():
            way.run()  # restic has its cache from the runs of the week
        yield from compared(work, ways, options)


def rows(options: argparse.Namespace) -> Iterator[Row]:
    with started("host", 0, *OPTIONS) as server:
        if shutil.disk_usage(server.stored.folder).free < options.megabytes * 1_700_000:
            raise SystemExit(f"this needs {options.megabytes * 1.7:.0f} MB in TMPDIR; or lower --megabytes")
        server.fill("small", 1)
        server.sql(TABLE)
        yield from single_runs(server, options)
        yield from other_commands(server, options)
        for megabytes in (options.megabytes // 10, options.megabytes):
            yield from backlog(server, megabytes, options)


if __name__ == "__main__":
    arguments = parsed(parser_for(__doc__, megabytes=10_000))
    report(table(HEADS, rows(arguments)), arguments)
