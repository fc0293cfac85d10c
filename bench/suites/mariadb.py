"""MariaDB against its own programs, mydumper and pt-table-sync, which go to and from restic too."""

from __future__ import annotations

from collections.abc import Iterator

from mariadb_server import Server, started
from measure import Taken
from round_trip import Tool, by_hand, files_of, ours, round_trip, shell_tool
from shapes import MARIADB, ORDERS, TOTAL, application
from trial import Comparison, Trial

ACCIDENT = f"DELETE FROM {ORDERS} WHERE id % 100 = 1; UPDATE {ORDERS} SET price = -1 WHERE id % 100 = 2"


def mydumper(server: Server) -> Tool:
    """It cuts tables into chunks, so that both threads have work. restic compresses its files."""
    files = files_of(server)
    options = f"--threads 2 --user root --socket {server.stored.folder}/socket"
    return shell_tool(
        "mydumper",
        back_up=f"mydumper {options} --rows 100000 --regex '^shop' -o {files} && restic backup -q {files}",
        restore=f"restic restore -q latest:{files} --target {files} && myloader {options} -d {files}",
    )


def lost_rows(trial: Trial, server: Server, data: str) -> Iterator[Comparison]:
    """By hand, the backup is loaded into a second database. In the end, our file must undo the accident."""
    home, total = server.stored.folder, server.ask(TOTAL)
    server.ask(ACCIDENT)
    script = home / "back.sql"
    flags = ("--database=shop0", f"--changed={ORDERS}.price", "-o", str(script), "--force")
    load = f"restic dump latest /stdin | sed '/^CREATE DATABASE\\|^USE /s/shop0/copy/' | {server.load}"
    tables = f"h=localhost,S={home}/socket,u=root,D=copy,t={ORDERS} D=shop0"
    # It exits with status 2 if the tables differ.
    compare = f"pt-table-sync --no-version-check --print {tables}; [ $? = 2 ]"

    def with_a_copy() -> Taken:
        taken = by_hand(server, f"{load} || exit; {compare}")()
        server.sql("DROP DATABASE copy")
        return taken

    diff = ours(server, "diff", "--rows", *server.where, *flags)
    yield from trial.against(f"`diff --rows`, {data}", diff, "`pt-table-sync`", with_a_copy)
    server.ask(script.read_text())
    assert server.ask(TOTAL) == total


def comparisons(trial: Trial) -> Iterator[Comparison]:
    with started("host") as server:
        megabytes = trial.amount(small=1, usual=90)
        server.fill(application(trial.random(), MARIADB, megabytes))
        yield from round_trip(trial, server, f"{megabytes} MB", mydumper(server))
        yield from lost_rows(trial, server, f"{megabytes} MB")
        count = trial.amount(small=2, usual=50)
        server.fill(application(trial.random(), MARIADB, 1), count)
        yield from round_trip(trial, server, f"{count} databases", mydumper(server))
