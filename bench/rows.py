"""`hasteward diff --rows` against a copy and pt-table-sync, in one run on one machine: `make bench`.

Since the backup, a hundredth of the rows each were deleted, changed and added. By hand, the backup is loaded
into a second database of the live server, and `pt-table-sync --print` compares the two. The servers have
default settings. After the last run our file is applied, and the table is checked.

usage: rows.py [--megabytes N] [--rounds N] [--write]    --write updates docs/reference/performance.md
"""

from __future__ import annotations

import statistics
import subprocess
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime

import peers_mariadb
import verify
from measure import RATIO, Taken, hasteward, machine, page_of, pipe
from peers import Repositories, repositories

from hasteward_lab.programs import postgres_bin

ROW_BYTES = 114
CREATE = (
    "CREATE TABLE orders (id int PRIMARY KEY, customer int, price decimal(8, 2), placed date,"
    " code char(32), note text)"
)
INSERT = (
    "INSERT INTO orders SELECT seq, seq % 99991, seq % 1000 * 0.99, '2026-01-01', md5(concat(seq)),"
    " concat('please deliver to ', md5(concat(seq % 997))) FROM {numbers}"
)
ACCIDENT = """
DELETE FROM orders WHERE id % 100 = 1 AND id <= {rows};
UPDATE orders SET price = -1 WHERE id % 100 = 2 AND id <= {rows};
"""
TOTALS = "SELECT count(*), sum(id), sum(customer), sum(price), sum(length(note)) FROM orders"
HEADS = ("", "rows", "copy and pt-table-sync", "hasteward", RATIO, "peak memory", "largest child process")


@dataclass(frozen=True, slots=True)
class Shop:
    """A server with the database `shop`."""

    name: str
    #: runs the statements of its standard input in that database
    client: tuple[str, ...]
    #: our flags for the server
    where: tuple[str, ...]
    #: a table with the numbers from {first} to {last} in its column `seq`
    numbers: str
    stored: Repositories

    def sql(self, text: str) -> str:
        return subprocess.run(self.client, input=text, text=True, stdout=subprocess.PIPE, check=True).stdout

    def insert(self, first: int, last: int) -> None:
        self.sql(INSERT.format(numbers=self.numbers.format(first=first, last=last)))


@contextmanager
def mariadb() -> Iterator[Shop]:
    with peers_mariadb.started("host", 0) as server:
        server.sql("CREATE DATABASE shop")
        client = (*server.client.split(), "mariadb", "shop")
        yield Shop("MariaDB", client, server.where, "seq_{first}_to_{last}", server.stored)


@contextmanager
def postgresql() -> Iterator[Shop]:
    programs = postgres_bin(None)
    with repositories() as stored, verify.server(programs, "-c listen_addresses=") as socket:
        psql = (f"{programs}/psql", "-Xq", "-v", "ON_ERROR_STOP=1", "-h", socket, "-U", "postgres")
        subprocess.run([*psql, "-c", "CREATE DATABASE shop"], check=True)
        where = (*verify.WHERE, "--via", f"env PGHOST={socket}")
        yield Shop("PostgreSQL", (*psql, "shop"), where, "generate_series({first}, {last}) seq", stored)


def with_hasteward(shop: Shop, differing: int) -> Taken:
    script = shop.stored.folder / "back.sql"
    script.unlink(missing_ok=True)
    flags = ("--database=shop", "--changed=orders.price", "-o", str(script))
    taken = hasteward("diff", "--rows", *shop.where, *flags, **shop.stored.at("ours"))
    (table,) = taken.data["databases"][0]["tables"]
    for count in ("missing", "changed", "new", "inserts", "updates"):
        assert table["counts"][count] == differing, table
    return taken


def by_hand(shop: Shop, differing: int) -> float:
    """The seconds that loading a copy and comparing it take."""
    home = shop.stored.folder
    shop.sql("CREATE DATABASE copy")
    seconds = pipe(f"restic dump latest /stdin | HOME={home} mariadb copy", **shop.stored.at("raw"))
    tables = f"h=localhost,S={home}/socket,u=root,D=copy,t=orders D=shop"
    # It exits with status 2 if the tables differ.
    seconds += pipe(f"pt-table-sync --no-version-check --print {tables} >{home}/sync.sql; [ $? = 2 ]")
    shop.sql("DROP DATABASE copy")
    statements = Counter(line.split()[0] for line in (home / "sync.sql").read_text().splitlines())
    assert statements == dict.fromkeys(("INSERT", "UPDATE", "DELETE"), differing), statements
    return seconds


def compared(
    server: Callable[[], AbstractContextManager[Shop]], *, rows: int, rounds: int, with_peer: bool = False
) -> tuple[str, ...]:
    """The cells of one line of the table."""
    differing = rows // 100
    with server() as shop:
        shop.sql(CREATE)
        shop.insert(1, rows)
        hasteward("backup", *shop.where, **shop.stored.fresh("ours"))
        if with_peer:
            dump = f"HOME={shop.stored.folder} mariadb-dump --single-transaction shop"
            pipe(f"{dump} | restic backup -q --stdin", **shop.stored.fresh("raw"))
        shop.insert(rows + 1, rows + differing)
        totals = shop.sql(TOTALS)
        shop.sql(ACCIDENT.format(rows=rows))

        ours, theirs = [], []
        for _ in range(rounds):
            ours.append(with_hasteward(shop, differing))
            if with_peer:
                theirs.append(by_hand(shop, differing))

        shop.sql((shop.stored.folder / "back.sql").read_text())
        assert shop.sql(TOTALS) == totals

    seconds = statistics.median(taken.wall for taken in ours)
    peer_time, ratio = "-", "-"
    if theirs:
        peer_time = f"{statistics.median(theirs):.2f} s"
        ratio = f"{statistics.median(theirs) / seconds:.2f}"
    memory = f"{max(taken.mib for taken in ours):.0f} MiB"
    child_memory = f"{max(taken.child_mib for taken in ours):.0f} MiB"
    return shop.name, f"{rows:,}", peer_time, f"{seconds:.2f} s", ratio, memory, child_memory


def printed(cells: tuple[str, ...]) -> str:
    line = f"| {' | '.join(cells)} |"
    print(line, flush=True)
    return line


def measured(megabytes: int, rounds: int) -> Iterator[str]:
    """The lines of its part of the page."""
    rows = round(megabytes * 1_000_000 // ROW_BYTES, -2)
    peer = subprocess.run(["pt-table-sync", "--version"], capture_output=True, text=True, check=True)
    yield f"Measured {datetime.now(UTC).date()} on {machine()}; {peer.stdout.strip()}."
    yield f"Runs per tool: {rounds} with about {megabytes} MB of rows, and one at ten times the size."
    yield ""
    yield printed(HEADS)
    yield printed(("---",) * len(HEADS))
    yield printed(compared(mariadb, rows=rows, rounds=rounds, with_peer=True))
    yield printed(compared(postgresql, rows=rows, rounds=rounds))
    yield printed(compared(mariadb, rows=rows * 10, rounds=1))
    yield printed(compared(postgresql, rows=rows * 10, rounds=1))


if __name__ == "__main__":
    page_of("hasteward diff --rows against pt-table-sync", __file__, measured, megabytes=114, rounds=3)
