"""PostgreSQL servers with data: on this host, behind ssh, or in the lab. The settings are the defaults."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from distant_host import distant_host
from measure import run
from repositories import Repositories, repositories

from hasteward_lab.lab import Lab
from hasteward_lab.programs import postgres_bin

WHERE = ("-e", "standalone", "-n", "bench", "-c", "pg", "--db-type", "postgres")
ROUND_TRIP_SECONDS = 0.03
DATABASE_COUNTS = {"10 databases": 10, "50 databases": 50}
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
#: in the dump, with its share of the other tables
ORDER_BYTES = 200
#: about 1 MB on disk
SMALL_SHOP_ORDERS = 2857
TABLES = """
SELECT format('CREATE TABLE t%s (id int PRIMARY KEY, name text)', t), format('CREATE INDEX ON t%s (name)', t),
  format('INSERT INTO t%s SELECT n, md5(n::text) FROM generate_series(1, 100) n', t)
FROM generate_series(1, 2000) t \\gexec
"""
#: a row of some 420 bytes that compresses to a half, as business data does
ONE_TABLE = """CREATE TABLE big AS
SELECT i, md5(i::text) a, md5((-i)::text) || repeat(md5((i % 997)::text), 10) b
FROM generate_series(1, {rows}) i"""
ROW_BYTES = 420
#: the rows and indexes of each table
CONTENT = """
SELECT relname, query_to_xml(format('SELECT count(*) FROM %I', relname), false, true, ''),
  (SELECT count(*) FROM pg_index WHERE indrelid = relid)
FROM pg_stat_user_tables ORDER BY relname
"""


@dataclass
class Server:
    """`client` is the start of a shell command that runs a client program; `where` are our flags."""

    client: str
    where: tuple[str, ...]
    stored: Repositories
    lab: Lab | None = None
    #: replaces `client` for work that is not measured
    shortcut: str = ""
    databases: list[str] = field(default_factory=list)

    @property
    def variables(self) -> dict[str, str]:
        """What the commands need to reach it."""
        return {"KUBECONFIG": str(self.lab.kubeconfig)} if self.lab else {}

    def psql(self, sql: str, database: str = "postgres") -> str:
        """Run statements, and return what they print."""
        line = f"{self.shortcut or self.client}psql -XAtq -v ON_ERROR_STOP=1 -U postgres -d {database}"
        environment = os.environ | self.variables
        return subprocess.check_output(["sh", "-c", line], input=sql, text=True, env=environment)

    def fill(self, shape: str, megabytes: int) -> str:
        """Create the databases, and return their name in a table. `megabytes` is the size of a large dump."""
        self.drop()
        self.databases = [f"shop{number}" for number in range(DATABASE_COUNTS.get(shape, 1))]
        sql = {
            "large": SHOP.format(rows=megabytes * 1_000_000 // ORDER_BYTES),
            "one table": ONE_TABLE.format(rows=megabytes * 1_000_000 // ROW_BYTES),
            "2,000 tables": TABLES,
        }.get(shape, SHOP.format(rows=SMALL_SHOP_ORDERS))
        self.psql("CREATE DATABASE shop0")
        self.psql(f"{sql};\nVACUUM (FREEZE, ANALYZE);", "shop0")
        self.psql("".join(f"CREATE DATABASE {name} TEMPLATE shop0;" for name in self.databases[1:]))
        return f"{megabytes} MB" if shape in {"large", "one table"} else shape

    def content(self) -> str:
        """A summary of the last database, which a restore must bring back."""
        return self.psql(CONTENT, self.databases[-1])

    def drop(self) -> None:
        """Drop the databases."""
        self.psql("".join(f"DROP DATABASE IF EXISTS {name} WITH (FORCE);" for name in self.databases))
        self.settle()

    def settle(self) -> None:
        """Wait until the servers have done what the last run left them to do."""
        self.psql("CHECKPOINT")
        if self.lab:
            ask = "SELECT bool_and(replay_lsn >= pg_current_wal_flush_lsn()) FROM pg_stat_replication"
            self.lab.wait(lambda: self.psql(ask) == "t\n", timeout=300)

    def restore_arguments(self, *more: str) -> tuple[str, ...]:
        """Our arguments that restore the databases."""
        return ("restore", *self.where, *(f"--database={name}" for name in self.databases), "--yes", *more)


@contextmanager
def server(programs: str, settings: str = "") -> Iterator[str]:
    """Start an empty server, and yield the folder of its socket."""
    drop = ["setpriv", "--reuid=65534", "--regid=65534", "--clear-groups"] if os.getuid() == 0 else []
    made = subprocess.run(
        [*drop, "mktemp", "-d", "/tmp/hsb-XXXXXX"], capture_output=True, text=True, check=True
    )
    folder = made.stdout.strip()
    control = [*drop, f"{programs}/pg_ctl", "-D", f"{folder}/data"]
    run([*drop, f"{programs}/initdb", "-D", f"{folder}/data", "-U", "postgres", "-A", "trust", "--no-sync"])
    run(
        [*control, "-w", "-l", f"{folder}/log", "-o", f"-k {folder} -c listen_addresses= {settings}", "start"]
    )
    try:
        yield folder
    finally:
        run([*control, "-m", "immediate", "stop"])
        run(["rm", "-rf", folder])


@contextmanager
def started(place: str, megabytes: int = 0) -> Iterator[Server]:
    """Start a server on this "host", one behind "ssh", or a cluster of three in the "lab"."""
    with repositories() as stored:
        if place == "lab":
            with Lab.up(volume_size=f"{max(3072, megabytes * 8)}Mi") as lab:
                client = f"kubectl exec -i -n {lab.namespace} {lab.primary} -c postgres -- "
                yield Server(client, ("-e", "cnpg", "-n", lab.namespace, "-c", lab.cluster), stored, lab)
            return
        programs = postgres_bin(None)
        with server(programs) as socket:
            local = f"env PGHOST={socket} PATH={programs}:/usr/bin:/bin "
            if place == "host":
                yield Server(local, (*WHERE, "--via", local), stored)
                return
            with distant_host(stored.folder / "ssh", ROUND_TRIP_SECONDS) as ssh:
                yield Server(f"{ssh} {local}", (*WHERE, "--via", f"{ssh} {local}"), stored, shortcut=local)
