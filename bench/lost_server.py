"""From a lost PostgreSQL server to its first query: the saved WAL against pgBackRest and pg_restore.

Both archives are encrypted, and have a base backup and the WAL of a later update, which the dump lacks. The
peers use two processes. The other rows compare runs of the log job.
"""

from __future__ import annotations

import argparse
import os
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import mariadb_server
import postgresql_server
import saved_logs
from machine import metered
from measure import Taken, hasteward, pipe
from page import Row, parsed, parser_for, report, table
from peers import HEADS, OURS, Way, compared
from postgresql_server import WHERE, server
from recovery import PGBACKREST, TOTAL
from repositories import repositories

from hasteward_lab.programs import postgres_bin

#: about as much WAL as the dump has bytes
WORK = "UPDATE orders SET price = price + 1 WHERE id % 10 = 0 AND id <= (SELECT max(id) / 4 FROM orders)"
#: After its last change, a server logs which transactions are running, within 15 seconds.
_QUIET_SECONDS = 20
_SETTINGS = "-c archive_mode=on -c wal_keep_size=8GB -c autovacuum=off -c checkpoint_timeout=1h"
_OPTIONS = "process-max=2\nrepo1-cipher-type=aes-256-cbc\nrepo1-cipher-pass=bench\n[shop]"
#: $C leads to the programs, and $H is the lost server's folder.
START = """$C pg_ctl -D $H/new -l $H/new.log -o "-k $H -c listen_addresses=" -w -t 3600 start"""
PGBACKREST_RESTORE = f"""set -e
$C pgbackrest --config=$H/pgbackrest.conf --stanza=shop --pg1-path=$H/new --archive-mode=off restore
{START}
while r=$($C psql -U postgres -XAtc 'SELECT pg_is_in_recovery()') && [ $r = t ]; do sleep .1; done
"""
PG_RESTORE = f"""set -e
$C initdb -D $H/new -U postgres -A trust
{START}
$C pg_restore -U postgres -j2 -C -d postgres $H/dump
"""


def rows(options: argparse.Namespace) -> Iterator[Row]:
    programs = postgres_bin(None)
    drop = "setpriv --reuid=65534 --regid=65534 --clear-groups " if os.getuid() == 0 else ""
    with repositories() as stored, server(programs, _SETTINGS) as home:
        via = f"env PGHOST={home} PATH={programs}:/usr/bin:/bin"
        prefix = f"{drop}env -C / {via}"
        on = postgresql_server.Server(f"{prefix} ", (*WHERE, "--via", via), stored)
        text = PGBACKREST.format(home=home).replace("[shop]", _OPTIONS)
        Path(home, "pgbackrest.conf").write_text(text, encoding="utf-8")
        tool = f"pgbackrest --config={home}/pgbackrest.conf --stanza=shop"
        pipe(f"{prefix} {tool} stanza-create")
        on.psql(f"ALTER SYSTEM SET archive_command = '{tool} archive-push %p'; SELECT pg_reload_conf()")
        size = on.fill("large", options.megabytes)
        pipe(f"{prefix} {tool} check && {prefix} pg_dump -U postgres -Fc -f {home}/dump shop0")

        def save() -> Taken:
            return hasteward("backup", "--method", "logs", *on.where, **stored.at("wal"))

        ways = {
            "pgBackRest": Way(lambda: pipe(f"{prefix} {tool} --type=full backup")),
            OURS: Way(save, lambda: stored.fresh("wal")),
        }
        yield from compared(f"first base backup, dump of {size}", ways, options)
        dumped = on.psql(TOTAL, "shop0")
        on.psql(WORK, "shop0")
        newest = on.psql(TOTAL, "shop0")
        pipe(f"{prefix} {tool} check")
        save()
        time.sleep(_QUIET_SECONDS)
        save()
        with mariadb_server.started("host", 0, *saved_logs.OPTIONS) as mariadb:
            mariadb.fill("small", 1)
            saved_logs.begin(mariadb)
            ways = {
                "the same for MariaDB": Way(lambda: saved_logs.save_logs(mariadb, "ours")),
                OURS: Way(save),
            }
            yield from compared("log job, nothing new", ways, options)

        def lose() -> None:
            stop = f"for d in data new; do {prefix} pg_ctl -D {home}/$d -m immediate stop || :; done"
            pipe(f"{stop}; rm -rf {home}/new; {prefix} mkdir -m 700 {home}/new; sync")

        def ours() -> Taken:
            into = ("--at", "latest", "--into", f"{home}/new", "--original-is-gone", "--yes")
            taken = hasteward("restore", *on.where, *into, **stored.at("wal"))
            pipe(START, C=prefix, H=home)
            return taken

        def to_first_query(restore: Callable[[], Taken], expected: str) -> Way:
            def run() -> Taken:
                with metered() as usage:
                    mib = restore().mib
                    on.psql("SELECT 1", "shop0")
                assert on.psql(TOTAL, "shop0") == expected
                return Taken(usage.wall, usage.cpu, usage.processes, mib=mib)

            return Way(run, lose)

        ways = {
            "pgBackRest": to_first_query(lambda: pipe(PGBACKREST_RESTORE, C=prefix, H=home), newest),
            "`pg_restore -j2`": to_first_query(lambda: pipe(PG_RESTORE, C=prefix, H=home), dumped),
            OURS: to_first_query(ours, newest),
        }
        try:
            yield from compared(f"lost server, dump of {size}", ways, options)
        finally:
            lose()
            pipe(START.replace("/new", "/data"), C=prefix, H=home)


if __name__ == "__main__":
    arguments = parsed(parser_for(__doc__, megabytes=400))
    report(table(HEADS, rows(arguments)), arguments)
