"""MariaDB servers with data: on this host, or Galera in the lab. The settings are the defaults."""

from __future__ import annotations

import os
import pwd
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from measure import run
from postgresql_server import DATABASE_COUNTS
from repositories import Repositories, repositories

from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import hand

CLIENT = 'exec "$0" -uroot -p"$MARIADB_ROOT_PASSWORD" "$@"'
SHOP = """
CREATE TABLE customers (id INT PRIMARY KEY, name CHAR(32), mail VARCHAR(80) UNIQUE)
  SELECT seq id, MD5(seq) name, CONCAT(MD5(-seq), '@example.org') mail FROM seq_1_to_{customers};
CREATE TABLE products (id INT PRIMARY KEY, name CHAR(32), about TEXT)
  SELECT seq id, MD5(seq) name, REPEAT(MD5(seq % 997), 4) about FROM seq_1_to_{products};
CREATE TABLE invoices (id INT PRIMARY KEY, customer INT, total DECIMAL(12, 2))
  SELECT seq id, 1 + seq % {customers} customer, seq * 0.37 total FROM seq_1_to_{invoices};
CREATE TABLE orders (id BIGINT PRIMARY KEY, customer INT, product INT, at DATETIME, price DECIMAL(8, 2),
  code CHAR(32), note TEXT)
  SELECT seq id, 1 + seq * 7919 % {customers} customer, 1 + seq * 104729 % {products} product,
  '2026-01-01' + INTERVAL seq * 7 SECOND at, seq % 1000 * 0.99 price, MD5(seq) code,
  REPEAT(MD5(seq % 997), 3) note FROM seq_1_to_{orders};
SET foreign_key_checks = 0;
ALTER TABLE invoices ADD FOREIGN KEY (customer) REFERENCES customers (id);
ALTER TABLE orders ADD KEY (customer), ADD KEY (product), ADD KEY (at), ADD KEY (code),
  ADD FOREIGN KEY (customer) REFERENCES customers (id), ADD FOREIGN KEY (product) REFERENCES products (id);
"""
#: in the dump, with its share of the other tables
ORDER_BYTES = 205
TABLE = """CREATE TABLE t{} (id INT PRIMARY KEY, name CHAR(32), KEY (name))
  SELECT seq id, MD5(seq) name FROM seq_1_to_100;"""
#: a row of some 420 bytes that compresses to a half
BIG_TABLE = "CREATE TABLE big (i BIGINT PRIMARY KEY, a CHAR(32), b VARCHAR(400));"
BIG_ROWS = """INSERT INTO big SELECT seq, MD5(seq), CONCAT(MD5(-seq), REPEAT(MD5(seq MOD 997), 10))
FROM seq_{first}_to_{last};"""
ROW_BYTES = 420
#: Galera limits the size of a transaction.
ROWS_AT_ONCE = 40_000


def one_table(megabytes: int) -> str:
    """The statements that create a table of this size."""
    rows = megabytes * 1_000_000 // ROW_BYTES
    firsts = range(1, rows + 1, ROWS_AT_ONCE)
    inserts = (BIG_ROWS.format(first=first, last=min(rows, first + ROWS_AT_ONCE - 1)) for first in firsts)
    return BIG_TABLE + "".join(inserts)


def shop(megabytes: int) -> str:
    """The statements that create four tables of this size."""
    orders = megabytes * 1_000_000 // ORDER_BYTES
    return SHOP.format(orders=orders, customers=orders // 10, products=orders // 20, invoices=orders // 5)


def settle(lab: Lab) -> None:
    """Wait until all members have applied everything."""
    members = [f"{lab.cluster}-{number}" for number in range(3)]
    lab.wait(lambda: all(hand.wsrep(lab, member)["local_recv_queue"] == "0" for member in members), 600)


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

    def sql(self, text: str) -> str:
        """Run statements, and return what they print when all members have applied them."""
        words = ["sh", "-c", f"{self.client}mariadb --skip-column-names"]
        output = subprocess.check_output(words, input=text, text=True, env=os.environ | self.variables)
        self.settle()
        return output

    def settle(self) -> None:
        """Wait until the servers have done what the last run left them to do."""
        if self.lab:
            settle(self.lab)

    def fill(self, shape: str, megabytes: int) -> str:
        """Create the databases, and return their name in a table. `megabytes` is the size of a large dump."""
        self.drop()
        self.databases = [f"shop{number}" for number in range(DATABASE_COUNTS.get(shape, 1))]
        sql = {
            "large": shop(megabytes),
            "one table": one_table(megabytes),
            "2,000 tables": "".join(map(TABLE.format, range(2000))),
        }.get(shape, shop(1))
        self.sql("".join(f"CREATE DATABASE {name}; USE {name}; {sql}" for name in self.databases))
        return f"{megabytes} MB" if shape in {"large", "one table"} else shape

    def content(self) -> str:
        """A summary of the last database, which a restore must bring back."""
        use = f"USE {self.databases[-1]};"
        tables = self.sql(f"{use} SHOW TABLES").split()
        return self.sql(use + "".join(f"SELECT COUNT(*) FROM {table};" for table in tables))

    def drop(self) -> None:
        """Drop the databases."""
        self.sql("".join(f"DROP DATABASE IF EXISTS {name};" for name in self.databases))

    def restore_arguments(self, *more: str) -> tuple[str, ...]:
        """Our arguments that restore the databases."""
        return ("restore", *self.where, *(f"--database={name}" for name in self.databases), "--yes", *more)


@contextmanager
def started(place: str, megabytes: int = 0, *options: str) -> Iterator[Server]:
    """Start a server on this "host" with these `options`, or a Galera cluster of three in the "lab"."""
    with repositories() as stored:
        if place == "lab":
            with hand.well(volume_size=f"{max(3072, megabytes * 12)}Mi") as lab:
                client = f"kubectl exec -i -n {lab.namespace} {lab.cluster}-0 -c mariadb -- sh -c '{CLIENT}' "
                yield Server(client, ("-e", "galera", "-n", lab.namespace, "-c", lab.cluster), stored, lab)
            return
        home, socket = stored.folder, stored.folder / "socket"
        (home / ".my.cnf").write_text(f"[client]\nuser=root\nsocket={socket}\n")
        data = ["--no-defaults", f"--datadir={home}/data", f"--user={pwd.getpwuid(os.getuid()).pw_name}"]
        data.append(f"--tmpdir={home}")
        run(["mariadb-install-db", *data, "--skip-test-db", "--auth-root-authentication-method=normal"])
        words = ["/usr/sbin/mariadbd", *data, f"--socket={socket}", "--skip-networking", *options]
        with subprocess.Popen(words, stderr=subprocess.DEVNULL) as server:
            try:
                while not socket.exists() and server.poll() is None:
                    time.sleep(0.1)
                where = ("-e", "standalone", "--db-type", "mariadb", "-n", "bench", "-c", "shop")
                yield Server(f"env HOME={home} ", (*where, "--via", f"env HOME={home}"), stored)
            finally:
                server.kill()
