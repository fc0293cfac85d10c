"""`hasteward diff --rows` against a copy and pt-table-sync.

Since the backup, a hundredth of the rows each were deleted, changed and added. By hand, the backup is loaded
into a second database of the live server, and `pt-table-sync --print` compares the two.
After the last run our file is applied, and the table is checked.
"""

from __future__ import annotations

import argparse
from collections import Counter
from collections.abc import Iterator
from functools import partial

from mariadb_server import Server, started
from measure import Taken, hasteward, pipe
from page import Row, parsed, parser_for, report, table
from peers import HEADS, OURS, Way, compared

ROW_BYTES = 114
CREATE = (
    "CREATE TABLE orders (id int PRIMARY KEY, customer int, price decimal(8, 2), placed date,"
    " code char(32), note text)"
)
INSERT = (
    "INSERT INTO orders SELECT seq, seq % 99991, seq % 1000 * 0.99, '2026-01-01', md5(concat(seq)),"
    " concat('please deliver to ', md5(concat(seq % 997))) FROM seq_{first}_to_{last}"
)
ACCIDENT = """
DELETE FROM orders WHERE id % 100 = 1 AND id <= {rows};
UPDATE orders SET price = -1 WHERE id % 100 = 2 AND id <= {rows};
"""
TOTALS = "SELECT count(*), sum(id), sum(customer), sum(price), sum(length(note)) FROM orders"


def with_hasteward(server: Server, differing: int) -> Taken:
    script = server.stored.folder / "back.sql"
    script.unlink(missing_ok=True)
    flags = ("--database=shop", "--changed=orders.price", "-o", str(script))
    taken = hasteward("diff", "--rows", *server.where, *flags, **server.stored.at("ours"))
    (orders,) = taken.data["databases"][0]["tables"]
    for count in ("missing", "changed", "new", "inserts", "updates"):
        assert orders["counts"][count] == differing, orders
    return taken


def by_hand(server: Server, differing: int) -> Taken:
    home = server.stored.folder
    server.sql("CREATE DATABASE copy")
    load = f"restic dump latest /stdin | {server.client}mariadb copy"
    tables = f"h=localhost,S={home}/socket,u=root,D=copy,t=orders D=shop"
    # It exits with status 2 if the tables differ.
    compare = f"pt-table-sync --no-version-check --print {tables} >{home}/sync.sql; [ $? = 2 ]"
    taken = pipe(f"{load} || exit; {compare}", **server.stored.at("plain"))
    server.sql("DROP DATABASE copy")
    statements = Counter(line.split()[0] for line in (home / "sync.sql").read_text().splitlines())
    assert statements == dict.fromkeys(("INSERT", "UPDATE", "DELETE"), differing), statements
    return taken


def measured(options: argparse.Namespace) -> Iterator[Row]:
    rows = round(options.megabytes * 1_000_000 // ROW_BYTES, -4)
    differing = rows // 100
    with started("host") as server:

        def in_shop(sql: str) -> str:
            return server.sql(f"USE shop; {sql}")

        server.sql("CREATE DATABASE shop")
        in_shop(CREATE)
        in_shop(INSERT.format(first=1, last=rows))
        hasteward("backup", *server.where, **server.stored.fresh("ours"))
        dump = f"{server.client}mariadb-dump --single-transaction shop"
        pipe(f"{dump} | restic backup -q --stdin", **server.stored.fresh("plain"))
        in_shop(INSERT.format(first=rows + 1, last=rows + differing))
        totals = in_shop(TOTALS)
        in_shop(ACCIDENT.format(rows=rows))

        ways = {
            OURS: Way(partial(with_hasteward, server, differing)),
            "`pt-table-sync`": Way(partial(by_hand, server, differing)),
        }
        yield from compared(f"`diff --rows`, {rows:,} rows", ways, options)

        in_shop((server.stored.folder / "back.sql").read_text())
        assert in_shop(TOTALS) == totals


if __name__ == "__main__":
    options = parsed(parser_for(__doc__, megabytes=114, has_table=False))
    report(table(HEADS, measured(options)), options)
