"""`hasteward verify` against a restore and a dump by hand, in one run on one machine: `make bench`.

By hand, `restic dump` is piped into psql in an empty server with the settings of a scratch server, which is
then dumped into nothing. A drill also starts that server, reads both dumps, and compares them.

usage: verify.py [--megabytes N] [--rounds N] [--write]    --write updates docs/reference/performance.md
"""

from __future__ import annotations

import os
import statistics
import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime

from measure import RATIO, hasteward, machine, page_of, pipe, run

from hasteward_lab.programs import postgres_bin

WHERE = ("-e", "standalone", "-n", "bench", "-c", "pg", "--db-type", "postgres")
FILL = """
CREATE TABLE t (id int PRIMARY KEY, body text, at timestamptz);
INSERT INTO t SELECT n, md5(n::text) || repeat(md5((n % 997)::text), 5), now()
  FROM generate_series(1, {rows}) n;
CREATE INDEX ON t (at);
"""
ROW_BYTES = 230
QUIET = "-c listen_addresses= -c fsync=off -c wal_level=minimal -c max_wal_senders=0 -c shared_buffers=128MB"


@contextmanager
def server(programs: str, settings: str = QUIET) -> Iterator[str]:
    """An empty server; the folder of its socket."""
    drop = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"] if os.getuid() == 0 else []
    made = subprocess.run(
        [*drop, "mktemp", "-d", "/tmp/hsb-XXXXXX"], capture_output=True, text=True, check=True
    )
    folder = made.stdout.strip()
    control = [*drop, f"{programs}/pg_ctl", "-D", f"{folder}/data"]
    run([*drop, f"{programs}/initdb", "-D", f"{folder}/data", "-U", "postgres", "-A", "trust", "--no-sync"])
    run([*control, "-w", "-l", f"{folder}/log", "-o", f"-k {folder} {settings}", "start"])
    try:
        yield folder
    finally:
        run([*control, "-m", "immediate", "stop"])
        run(["rm", "-rf", folder])


def measured(megabytes: int, rounds: int) -> Iterator[str]:
    """The lines of its part of the page."""
    programs = postgres_bin(None)
    with tempfile.TemporaryDirectory(prefix="hasteward-bench-") as scratch:
        environment = {
            "RESTIC_PASSWORD": "correct horse",
            "RESTIC_REPOSITORY": f"{scratch}/repository",
            "HASTEWARD_BACKUPS_PATH": f"{scratch}/repository",
            "XDG_STATE_HOME": scratch,
            "RESTIC_CACHE_DIR": f"{scratch}/cache",
        }
        hasteward("init", **environment)
        with server(programs) as source:
            rows = FILL.format(rows=megabytes * 1_000_000 // ROW_BYTES)
            run([f"{programs}/psql", "-h", source, "-U", "postgres", "-qc", rows])
            hasteward("backup", *WHERE, "--via", f"env PGHOST={source}", **environment)
        raw, ours = [], []
        for _ in range(rounds):
            with server(programs) as target:
                psql = f"{programs}/psql -X -q -h {target} -U postgres -d postgres -o /dev/null"
                load = pipe(
                    f"restic dump latest --tag type=backup /bench/pg/pgdumpall.sql | {psql}", **environment
                )
                raw.append(load + pipe(f"{programs}/pg_dumpall -h {target} -U postgres | cat >/dev/null"))
            done = hasteward("verify", *WHERE, "--via", "", "--programs", programs, **environment)
            assert done.data["verdict"] == "verified"
            ours.append(done.wall)
        slow, quick = statistics.median(ours), statistics.median(raw)
        yield f"Measured {datetime.now(UTC).date()} on {machine()}."
        yield f"{rounds} runs with {megabytes} MB of rows in PostgreSQL, on one host."
        yield ""
        took = f"{quick:.2f} s | {slow:.2f} s | {quick / slow:.2f}"
        for line in (
            f"|  | raw | hasteward | {RATIO} |",
            "| --- | --- | --- | --- |",
            f"| verify, raw: restic dump \\| psql, then pg_dumpall | {took} |",
        ):
            print(line, flush=True)
            yield line


if __name__ == "__main__":
    page_of(
        "hasteward verify against a restore and a dump by hand", __file__, measured, megabytes=2500, rounds=3
    )
