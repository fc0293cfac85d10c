"""PostgreSQL against pg_dump, pg_restore and psql, which go to and from restic too: `make bench`.

On this host the server has its default settings, with fsync. Each restore finds its databases dropped.

usage: peers_postgresql.py [--megabytes N] [--rounds N] [--shape NAME] [--place NAME] [--write]
"""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from measure import hasteward, pipe
from peers import CORES, HEADS, OURS, Asked, Repositories, Row, in_turn, main, repositories, side_by_side
from run import print_table, table
from verify import WHERE, server

from hasteward_lab.lab import Lab
from hasteward_lab.programs import postgres_bin

SHOP = """
CREATE TABLE customers AS SELECT n AS id, md5(n::text) AS name, md5((-n)::text) || '@example.org' AS mail
  FROM generate_series(1, {rows} / 10) n;
CREATE TABLE products AS SELECT n AS id, md5(n::text) AS name, repeat(md5((n % 997)::text), 4) AS about
  FROM generate_series(1, {rows} / 20) n;
CREATE TABLE invoices AS SELECT n AS id, 1 + n % ({rows} / 10) AS customer, n * 0.37 AS total
  FROM generate_series(1, {rows} / 5) n;
CREATE TABLE orders AS SELECT n::bigint AS id, 1 + (n * 7919::bigint % ({rows} / 10))::int AS customer,
  1 + (n * 104729::bigint % ({rows} / 20))::int AS product,
  timestamptz '2026-01-01' + n * interval '7 s' AS at,
  n % 1000 * 0.99 AS price, md5(n::text) AS code, repeat(md5((n % 997)::text), 3) AS note
  FROM generate_series(1, {rows}) n;
ALTER TABLE customers ADD PRIMARY KEY (id), ADD UNIQUE (mail);
ALTER TABLE products ADD PRIMARY KEY (id);
ALTER TABLE invoices ADD PRIMARY KEY (id), ADD FOREIGN KEY (customer) REFERENCES customers;
ALTER TABLE orders ADD PRIMARY KEY (id), ADD FOREIGN KEY (customer) REFERENCES customers,
  ADD FOREIGN KEY (product) REFERENCES products;
CREATE INDEX ON orders (customer);
CREATE INDEX ON orders (product);
CREATE INDEX ON orders (at);
CREATE INDEX ON orders (code);
"""
#: on disk, with its share of the indexes and the other tables
ORDER_BYTES = 350
TABLES = """
SELECT format('CREATE TABLE t%s (id int PRIMARY KEY, name text)', t), format('CREATE INDEX ON t%s (name)', t),
  format('INSERT INTO t%s SELECT n, md5(n::text) FROM generate_series(1, 100) n', t)
FROM generate_series(1, 2000) t \\gexec
"""
LARGEST = "SELECT pg_table_size('orders') / sum(pg_table_size(relid)) FROM pg_stat_user_tables"
PIECE = re.compile(r".*, stage (\d+), (.*): ([\d.]+) s")


@dataclass
class Server:
    """`client` is the start of a shell command that runs a client program; `where` are our flags."""

    client: str
    where: tuple[str, ...]
    stored: Repositories
    lab: Lab | None = None
    databases: list[str] = field(default_factory=list)

    @property
    def variables(self) -> dict[str, str]:
        """What the commands need to reach it."""
        return {"KUBECONFIG": str(self.lab.kubeconfig)} if self.lab else {}

    def psql(self, sql: str, database: str = "postgres") -> str:
        """Run statements, and return what they print."""
        given = " ".join(f"{name}={value}" for name, value in self.variables.items())
        line = f"{given} {self.client}psql -XAtq -v ON_ERROR_STOP=1 -U postgres -d {database}"
        return subprocess.run(
            ["sh", "-c", line], input=sql, text=True, stdout=subprocess.PIPE, check=True
        ).stdout

    def fill(self, shape: str, megabytes: int) -> str:
        """Create the databases; returns the name of the shape in the table."""
        self.drop()
        self.databases = [f"shop{number}" for number in range(50 if shape == "50 databases" else 1)]
        size = {"large": megabytes, "3 MB": 3}.get(shape, 1)
        sql = TABLES if shape == "2,000 tables" else SHOP.format(rows=size * 1_000_000 // ORDER_BYTES)
        self.psql("CREATE DATABASE shop0")
        self.psql(f"{sql}\nVACUUM (FREEZE, ANALYZE);", "shop0")
        self.psql("".join(f"CREATE DATABASE {name} TEMPLATE shop0;" for name in self.databases[1:]))
        stored = int(self.psql("SELECT pg_database_size('shop0')"))
        return f"{stored / 1e6:.0f} MB" if shape == "large" else shape

    def drop(self) -> None:
        """Drop the databases."""
        self.psql("".join(f"DROP DATABASE IF EXISTS {name} WITH (FORCE);" for name in self.databases))
        self.settle()

    def settle(self) -> None:
        """What the last run left the servers to do is done before the next one is measured."""
        self.psql("CHECKPOINT")
        if self.lab:
            ask = "SELECT bool_and(replay_lsn >= pg_current_wal_flush_lsn()) FROM pg_stat_replication"
            self.lab.wait(lambda: self.psql(ask) == "t\n", timeout=300)

    def ours(self, *more: str) -> tuple[str, ...]:
        """The arguments that restore the databases."""
        return ("restore", *self.where, *(f"--database={name}" for name in self.databases), "--yes", *more)


@contextmanager
def started(place: str, megabytes: int) -> Iterator[Server]:
    """A server on this host, or a cluster of three in the lab."""
    with repositories() as stored:
        if place == "host":
            programs = postgres_bin(None)
            with server(programs, "-c listen_addresses=") as socket:
                prefix = f"env PGHOST={socket} PATH={programs}:/usr/bin:/bin"
                yield Server(f"{prefix} ", (*WHERE, "--via", prefix), stored)
            return
        with Lab.up(volume_size=f"{max(3072, megabytes * 8)}Mi") as lab:
            client = f"kubectl exec -i -n {lab.namespace} {lab.primary} -c postgres -- "
            yield Server(client, ("-e", "cnpg", "-n", lab.namespace, "-c", lab.cluster), stored, lab)


def compared(on: Server, what: str, rounds: int) -> Iterator[Row]:
    """Back up and restore in every way. Directories are not compressed, because restic does that."""
    stored, client, variables = on.stored, on.client, on.variables
    folder, each = stored.folder / "directories", f"for d in {' '.join(on.databases)}; do"
    clean = ["rm", "-rf", str(folder)]
    dump = f"{client}pg_dumpall -U postgres </dev/null | restic backup -q --stdin"
    dump_jobs = (
        f"mkdir {folder}; {each} {client}pg_dump -U postgres -Fd -j2 -Z0 -f {folder}/$d $d || exit; done"
    )
    backups = {
        OURS: lambda: hasteward("backup", *on.where, **stored.fresh("ours"), **variables).wall,
        "pg_dumpall": lambda: pipe(dump, **stored.fresh("plain"), **variables),
        "pg_dump -Fd -j2": lambda: pipe(f"{dump_jobs}; restic backup -q {folder}", **stored.fresh("jobs")),
    }
    load = f"restic dump latest /stdin | {client}psql -Xq -U postgres -d postgres"
    load_jobs = f"{each} {client}pg_restore -U postgres -C -d postgres -j2 {folder}/$d || exit; done"
    restores = {
        OURS: lambda: hasteward(*on.ours(), **stored.at("ours"), **variables).wall,
        "psql": lambda: pipe(load, **stored.at("plain"), **variables),
        "pg_restore -j2": lambda: pipe(f"{fetch(folder)} && {load_jobs}", **stored.at("jobs")),
    }
    if on.lab:  # the directories would need a volume in the pod
        backups.popitem()
        restores.popitem()
    yield from in_turn(
        f"backup, {what}", backups, rounds, lambda: (subprocess.run(clean, check=True), on.settle())
    )
    yield from in_turn(
        f"restore, {what}", restores, rounds, lambda: (subprocess.run(clean, check=True), on.drop())
    )


def fetch(folder: Path) -> str:
    """The command that brings back the directories of pg_dump."""
    return f"restic restore -q latest:{folder} --target {folder}"


def critical_path(on: Server) -> Iterator[Row]:
    """The time of each piece of one restore through two sessions, and what follows for more cores.

    Ours: stage after stage, the rows shared evenly but no faster than restic delivers them, and everything
    else as long as it took. pg_restore gets the same times, and only what it cannot avoid: fetching its
    files; the large table's rows in one session, its key, its indexes side by side, its foreign keys.
    """
    stored, largest = on.stored, float(on.psql(LARGEST, "shop0"))
    on.drop()
    # each piece shall use one core
    on.psql(
        "ALTER SYSTEM SET max_parallel_maintenance_workers = 0; ALTER SYSTEM SET max_parallel_workers = 0;"
    )
    on.psql("SELECT pg_reload_conf()")
    report = stored.folder / "report.json"
    taken = hasteward(*on.ours("--parallel=2", f"--report={report}"), **stored.at("ours"))
    on.psql("ALTER SYSTEM RESET ALL; SELECT pg_reload_conf()")
    stages: dict[str, list[tuple[str, float]]] = {}
    for event in json.loads(report.read_text())["events"]:
        if found := PIECE.fullmatch(event.get("message", "")):
            stages.setdefault(found[1], []).append((found[2], float(found[3])))
    opening = pipe("restic cat config", **stored.at("plain"))
    reading = pipe("restic dump latest /stdin | cat", **stored.at("plain")) - opening
    fetching = pipe(fetch(stored.folder / "directories"), **stored.at("jobs"))

    def of(start: str, end: str = "") -> list[float]:
        pieces = (piece for stage in stages.values() for piece in stage)
        return [seconds for name, seconds in pieces if name.startswith(start) and name.endswith(end)]

    def ours(cores: int) -> float:
        total = 0.0
        for stage in stages.values():
            chains: dict[object, float] = {}
            for number, (name, seconds) in enumerate(stage):
                key = name if name.startswith("foreign") else number
                chains[key] = chains.get(key, 0) + seconds
            shared = max(reading, sum(chains.values()) / cores)
            total += shared if stage[0][0] == "rows" else side_by_side(chains.values(), cores)
        return total

    def theirs(cores: int) -> float:
        large = sum(of("rows")) * largest + sum(of("keys", ".orders")) + sum(of("foreign", ".orders"))
        return fetching + max(large + side_by_side(of("indexes", ".orders"), cores), sum(of("")) / cores)

    for kind in ("statements", "rows", "keys", "indexes", "foreign"):
        times = ", ".join(f"{seconds:.2f}" for seconds in sorted(of(kind), reverse=True))
        yield f"measured: {kind.replace('foreign', 'foreign keys')}", f"{times} s", ""
    fixed = taken.wall - ours(2)
    yield "measured: start, checks and swap; restic restore", f"{fixed:.2f} s", f"{fetching:.2f} s"
    yield "measured: peak memory", f"{taken.mib:.0f} MiB", ""
    for cores in CORES:
        yield f"**calculated** for {cores} cores", f"{fixed + ours(cores):.1f} s", f"{theirs(cores):.1f} s"


def measured(asked: Asked) -> Iterator[str]:
    """The lines of its part of the page."""
    path: list[Row] = []

    def rows(place: str) -> Iterator[Row]:
        with started(place, asked.megabytes) as on:
            for shape in asked.shapes[place]:
                yield from compared(on, on.fill(shape, asked.megabytes), asked.rounds)
                if (place, shape) == ("host", "large"):
                    path.extend(critical_path(on))

    for place in asked.shapes:
        yield from table(("in the lab" if place == "lab" else "on one host", *HEADS[1:]), rows(place))
    if path:
        print_table(("restore of the large database, by pieces", OURS, "pg_restore -j"), path)


if __name__ == "__main__":
    main("hasteward against PostgreSQL's own tools", __file__, measured, megabytes=1900)
