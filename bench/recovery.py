"""`restore --at` against the same steps by hand.

By hand, a scratch server without fsync is recovered, its database is dumped into restic, loaded from there
beside the live one, and renamed. Every tenth order has changed since the backup.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path

import mariadb_server
import postgresql_server
from measure import Taken, hasteward, pipe, run
from page import Row, parsed, parser_for, report, table
from peers import HEADS, OURS, Way, compared
from postgresql_server import WHERE, server
from repositories import Repositories, repositories
from round_trip import Server

from hasteward_lab.programs import postgres_bin

WORK = "UPDATE orders SET price = price + 1 WHERE id % 10 = 0"
ACCIDENT = "DELETE FROM orders WHERE id <= 100"
TOTAL = "SELECT count(*), sum(price) FROM orders"
PGBACKREST = """[global]
repo1-path={home}/archive
lock-path={home}/lock
spool-path={home}/spool
log-level-file=off
compress-type=zst
start-fast=y
[shop]
pg1-path={home}/data
pg1-socket-path={home}
pg1-user=postgres
"""
#: $C leads to the programs, $H is the live server's folder, and $AT the moment in UTC
POSTGRESQL_BY_HAND = """set -e
S=$($C mktemp -d -p "${TMPDIR:-/var/tmp}"); export PGUSER=postgres
end() { [ ! -d $S ] || { $C pg_ctl -D $S -m immediate stop || :; rm -rf $S; }; }; trap end EXIT
$C pgbackrest --config=$H/pgbackrest.conf --stanza=shop --pg1-path=$S --archive-mode=off \
  --type=time --target="$AT+00" --target-action=promote restore
$C pg_ctl -D $S -l $S/log -o "-k $S -c listen_addresses= -c fsync=off" start
while r=$($C psql -h $S -XAtc 'SELECT pg_is_in_recovery()') && [ $r = t ]; do sleep .1; done
$C pg_dump -h $S shop0 | restic backup -q --stdin
end
$C createdb incoming
restic dump latest /stdin | $C psql -Xq -v ON_ERROR_STOP=1 incoming
$C psql -Xc 'ALTER DATABASE shop0 RENAME TO replaced; ALTER DATABASE incoming RENAME TO shop0'
"""
MARIADB_BY_HAND = """set -e
S=$(mktemp -d -p "${TMPDIR:-/var/tmp}"); O="--no-defaults --datadir=$S/data --tmpdir=$S --user=$(id -un)"
end() { [ ! -d $S ] || { kill -KILL $! || :; rm -rf $S; }; }; trap end EXIT
mariadb-install-db $O --skip-test-db --auth-root-authentication-method=normal
/usr/sbin/mariadbd $O --socket=$S/s --skip-networking --innodb-flush-log-at-trx-commit=0 \
  --max-allowed-packet=1G 2>$S/log &
until [ -S $S/s ]; do kill -0 $!; sleep .1; done
restic dump latest /stdin | $C mariadb -S $S/s
TZ=UTC mariadb-binlog --no-defaults --stop-datetime="$AT" $H/data/binlog.0* | $C mariadb -S $S/s
$C mariadb-dump -S $S/s --single-transaction shop0 | restic backup -q --stdin
end
$C mariadb -e 'CREATE DATABASE incoming; CREATE DATABASE replaced'
restic dump latest /stdin | $C mariadb incoming
R=
for t in customers products invoices orders; do R="$R,shop0.$t TO replaced.$t,incoming.$t TO shop0.$t"; done
$C mariadb -e "RENAME TABLE ${R#,}; DROP DATABASE incoming"
"""


@dataclass(frozen=True, slots=True)
class Case:
    """A server with backups in the repositories "ours" and "plain". `ask` runs SQL in its database."""

    title: str
    on: Server
    home: Path
    by_hand: str
    ask: Callable[[str], str]
    settle: Callable[[], object]


@contextmanager
def postgresql(megabytes: int) -> Iterator[Case]:
    """A server that archives with pgBackRest."""
    programs = postgres_bin(None)
    drop = "setpriv --reuid=65534 --regid=65534 --clear-groups " if os.getuid() == 0 else ""
    with repositories() as stored, server(programs, "-c archive_mode=on") as home:
        prefix = f"{drop}env -C / PGHOST={home} PATH={programs}:/usr/bin:/bin"
        on = postgresql_server.Server(f"{prefix} ", (*WHERE, "--via", prefix), stored)
        Path(home, "pgbackrest.conf").write_text(PGBACKREST.format(home=home), encoding="utf-8")
        tool = f"pgbackrest --config={home}/pgbackrest.conf --stanza=shop"
        pipe(f"{prefix} {tool} stanza-create")
        on.psql(f"ALTER SYSTEM SET archive_command = '{tool} archive-push %p'; SELECT pg_reload_conf()")
        size = on.fill("large", megabytes)
        pipe(f"{prefix} {tool} --type=full backup")
        stored.fresh("ours")
        stored.fresh("plain")
        yield Case(
            f"`restore --at`, pgBackRest, {size}",
            on,
            Path(home),
            POSTGRESQL_BY_HAND,
            lambda sql: on.psql(sql, "shop0"),
            lambda: (on.settle(), pipe(f"{prefix} {tool} check")),
        )


@contextmanager
def mariadb(megabytes: int) -> Iterator[Case]:
    """A server whose binary log begins with its backups. Its rows are loaded twice, so it has fewer."""
    with mariadb_server.started("host", 0, "--log-bin=binlog", "--binlog-format=ROW") as on:
        size = on.fill("large", max(1, megabytes // 2))
        on.sql("RESET MASTER; CREATE DATABASE replaced; DROP DATABASE replaced")
        hasteward("backup", *on.where, **on.stored.fresh("ours"))
        dump = f"{on.client}mariadb-dump --single-transaction --databases shop0"
        pipe(f"{dump} | restic backup -q --stdin", **on.stored.fresh("plain"))
        yield Case(
            f"`restore --at`, MariaDB, {size}",
            on,
            on.stored.folder,
            MARIADB_BY_HAND,
            lambda sql: subprocess.check_output(
                [*on.client.split(), "mariadb", "shop0", "-e", sql], text=True
            ),
            lambda: on.sql("FLUSH BINARY LOGS"),
        )


@contextmanager
def borrowed(stored: Repositories, name: str) -> Iterator[dict[str, str]]:
    """A repository that is put back as it was, so that no run finds its dump there already."""
    folder = stored.folder / name
    run(["cp", "-a", str(folder), f"{folder}.before"])
    yield stored.at(name)
    pipe(f"rm -rf {folder} && mv {folder}.before {folder}")


def recoveries(case: Case, options: argparse.Namespace) -> Iterator[Row]:
    """Recover one moment in both ways. Each run must bring back its rows."""
    on = case.on
    case.ask(WORK)
    total = case.ask(TOTAL)
    time.sleep(2)
    moment = f"{datetime.now(UTC):%F %T}"
    time.sleep(1)

    def accident() -> None:
        case.ask(ACCIDENT)
        case.settle()

    def ours() -> Taken:
        with borrowed(on.stored, "ours") as variables:
            taken = hasteward(*on.restore_arguments("--at", f"{moment} UTC"), **variables)
            hasteward("discard", *on.where, "--yes", **variables)
        assert case.ask(TOTAL) == total
        return taken

    def by_hand() -> Taken:
        with borrowed(on.stored, "plain") as variables:
            taken = pipe(case.by_hand, C=on.client, H=str(case.home), AT=moment, **variables)
        case.ask("DROP DATABASE replaced")
        assert case.ask(TOTAL) == total
        return taken

    yield from compared(case.title, {OURS: Way(ours, accident), "by hand": Way(by_hand, accident)}, options)


def rows(options: argparse.Namespace) -> Iterator[Row]:
    for started in (postgresql, mariadb):
        with started(options.megabytes) as case:
            yield from recoveries(case, options)


if __name__ == "__main__":
    options = parsed(parser_for(__doc__, megabytes=100, has_table=False))
    report(table(HEADS, rows(options)), options)
