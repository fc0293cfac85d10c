"""PostgreSQL's saved WAL against pgBackRest and pg_restore.

Both archives are encrypted, and have a base backup and the WAL of a later update, which the dump lacks. The
peers use two processes. A lost server is timed until its first query.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import postgresql_server
from machine import metered
from measure import Taken, pipe
from postgresql_server import WHERE, Server
from recovery import WORK, recoveries
from repositories import repositories
from round_trip import PIPE, ours
from shapes import POSTGRESQL, TOTAL, application
from trial import OURS, Comparison, Trial, Way

from hasteward_lab.programs import postgres_bin

SETTINGS = "-c archive_mode=on -c wal_keep_size=32GB -c autovacuum=off -c checkpoint_timeout=1h"
PGBACKREST = """[global]
repo1-path={home}/archive
lock-path={home}/lock
spool-path={home}/spool
log-level-file=off
compress-type=zst
start-fast=y
process-max=2
repo1-cipher-type=aes-256-cbc
repo1-cipher-pass=bench
[shop]
pg1-path={home}/data
pg1-socket-path={home}
pg1-user=postgres
"""
#: $C leads to the programs, $H is the live server's folder, and $AT the moment in UTC
RECOVERY_BY_HAND = """set -e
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


@dataclass(frozen=True, slots=True)
class Archived:
    """A server in the folder `home`, which also archives with pgBackRest."""

    server: Server
    home: Path

    def pgbackrest(self, command: str) -> Taken:
        return pipe(
            f"{self.server.client}pgbackrest --config={self.home}/pgbackrest.conf --stanza=shop {command}"
        )

    def save_logs(self) -> Taken:
        return ours(self.server, "backup", "--method", "logs", *self.server.where)()

    def save_both(self) -> None:
        self.pgbackrest("check")
        self.save_logs()

    def script(self, text: str) -> Taken:
        return pipe(text, C=self.server.client, H=str(self.home))


@contextmanager
def archived(trial: Trial, megabytes: int) -> Iterator[Archived]:
    programs = postgres_bin(None)
    drop = "setpriv --reuid=65534 --regid=65534 --clear-groups " if os.getuid() == 0 else ""
    with repositories() as stored, postgresql_server.server(programs, SETTINGS) as home:
        via = f"env PGHOST={home} PATH={programs}:/usr/bin:/bin"
        server = Server(f"{drop}env -C / {via} ", (*WHERE, "--via", via), stored)
        found = Archived(server, Path(home))
        Path(home, "pgbackrest.conf").write_text(PGBACKREST.format(home=home), encoding="utf-8")
        found.pgbackrest("stanza-create")
        push = f"pgbackrest --config={home}/pgbackrest.conf --stanza=shop archive-push %p"
        server.psql(f"ALTER SYSTEM SET archive_command = '{push}'; SELECT pg_reload_conf()")
        server.fill(application(trial.random(), POSTGRESQL, megabytes))
        found.pgbackrest("check")
        yield found


def lost_server(trial: Trial, archive: Archived, data: str) -> Iterator[Comparison]:
    server = archive.server
    archive.script("$C pg_dump -U postgres -Fc -f $H/dump shop0")
    dumped = server.ask(TOTAL)
    server.ask(WORK)
    newest = server.ask(TOTAL)
    archive.save_both()

    def lose() -> None:
        stop = "for d in data new; do $C pg_ctl -D $H/$d -m immediate stop || :; done"
        archive.script(f"{stop}; rm -rf $H/new; $C mkdir -m 700 $H/new; sync")

    def with_hasteward() -> Taken:
        into = ("--at", "latest", "--into", f"{archive.home}/new", "--original-is-gone", "--yes")
        taken = ours(server, "restore", *server.where, *into)()
        archive.script(START)
        return taken

    def to_first_query(restore: Callable[[], Taken], expected: str) -> Way:
        def run() -> Taken:
            with metered() as usage:
                mib = restore().mib
                server.ask("SELECT 1")
            assert server.ask(TOTAL) == expected
            return Taken(usage.wall, usage.cpu, usage.processes, mib=mib)

        return Way(run, lose)

    ways = {
        "pgBackRest": to_first_query(partial(archive.script, PGBACKREST_RESTORE), newest),
        "`pg_restore -j2`": to_first_query(partial(archive.script, PG_RESTORE), dumped),
        OURS: to_first_query(with_hasteward, newest),
    }
    try:
        yield from trial.compare(f"lost server, {data}", ways)
    finally:
        lose()
        archive.script(START.replace("/new", "/data"))


def comparisons(trial: Trial) -> Iterator[Comparison]:
    megabytes = trial.amount(small=1, usual=400)
    with archived(trial, megabytes) as archive:
        ways = {
            "pgBackRest": Way(partial(archive.pgbackrest, "--type=full backup")),
            OURS: Way(archive.save_logs, partial(archive.server.stored.fresh, OURS)),
        }
        yield from trial.compare(f"first base backup, {megabytes:,} MB", ways)
        yield from lost_server(trial, archive, f"{megabytes:,} MB")
    megabytes = trial.amount(small=1, usual=50)
    with archived(trial, megabytes) as archive:
        server = archive.server
        server.stored.fresh(OURS)
        server.stored.fresh(PIPE)
        archive.pgbackrest("--type=full backup")
        archive.save_logs()
        server.ask(WORK)
        yield from recoveries(
            trial,
            server,
            f"{megabytes} MB",
            by_hand=RECOVERY_BY_HAND,
            home=archive.home,
            save=archive.save_both,
        )
