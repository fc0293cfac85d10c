"""MariaDB against mydumper, myloader and its own programs, which go to and from restic too: `make bench`.

On this host the server has its default settings, with fsync. Each restore finds its databases dropped.

usage: peers_mariadb.py [--megabytes N] [--rounds N] [--shape NAME] [--place NAME] [--large-pool] [--write]
"""

from __future__ import annotations

import json
import os
import pwd
import re
import shutil
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field

from galera import CLIENT, settled
from measure import hasteward, pipe, run
from peers import CORES, HEADS, OURS, Asked, Repositories, Row, in_turn, main, repositories, side_by_side
from run import print_table, table

from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import hand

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
PIECE = re.compile(r"(tables|rows|indexes|foreign keys) of .*: ([\d.]+) s")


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

    def sql(self, text: str) -> None:
        """Run statements, and wait until all members have applied them."""
        words = ["sh", "-c", f"{self.client}mariadb"]
        subprocess.run(words, input=text, text=True, env=os.environ | self.variables, check=True)
        self.settle()

    def settle(self) -> None:
        """Wait until all members have applied everything."""
        if self.lab:
            settled(self.lab)

    def fill(self, shape: str, megabytes: int) -> str:
        """Create the databases; returns the name of the shape in the table."""
        self.drop()
        self.databases = [f"shop{number}" for number in range(50 if shape == "50 databases" else 1)]
        rows = {"large": megabytes, "3 MB": 3}.get(shape, 1) * 1_000_000 // ORDER_BYTES
        sql = SHOP.format(orders=rows, customers=rows // 10, products=rows // 20, invoices=rows // 5)
        sql = "".join(map(TABLE.format, range(2000))) if shape == "2,000 tables" else sql
        self.sql("".join(f"CREATE DATABASE {name}; USE {name}; {sql}" for name in self.databases))
        return f"{megabytes} MB" if shape == "large" else shape

    def drop(self) -> None:
        """Drop the databases, and the files of mydumper."""
        self.sql("".join(f"DROP DATABASE IF EXISTS {name};" for name in self.databases))
        self.clean()

    def clean(self) -> None:
        """Remove the files of mydumper."""
        shutil.rmtree(self.stored.folder / "files", ignore_errors=True)

    def ours(self, *more: str) -> tuple[str, ...]:
        """The arguments that restore the databases."""
        return ("restore", *self.where, *(f"--database={name}" for name in self.databases), "--yes", *more)


@contextmanager
def started(place: str, megabytes: int, *options: str) -> Iterator[Server]:
    """A server on this host with these `options`, or a Galera cluster of three in the lab."""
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


def compared(on: Server, what: str, rounds: int, *, only_myloader: bool = False) -> Iterator[Row]:
    """Back up and restore in every way. mydumper cuts tables, so that both of its threads have work."""
    stored, client, variables, files = on.stored, on.client, on.variables, on.stored.folder / "files"
    options = f"--single-transaction --routines --events --databases {' '.join(on.databases)}"
    dump = f"{client}mariadb-dump {options} </dev/null | restic backup -q --stdin"
    threads = f"--threads 2 --user root --socket {stored.folder}/socket"
    my_dump = f"mydumper {threads} --rows 100000 --regex '^shop' -o {files} && restic backup -q {files}"
    backups = {
        OURS: lambda: hasteward("backup", *on.where, **stored.fresh("ours"), **variables).wall,
        "mariadb-dump": lambda: pipe(dump, **stored.fresh("plain"), **variables),
        "mydumper, 2 threads": lambda: pipe(my_dump, **stored.fresh("threads")),
    }
    load = f"restic dump latest /stdin | {client}mariadb"
    my_load = f"restic restore -q latest:{files} --target {files} && myloader {threads} -d {files}"
    restores = {
        OURS: lambda: hasteward(*on.ours(), **stored.at("ours"), **variables).wall,
        "mariadb": lambda: pipe(load, **stored.at("plain"), **variables),
        "myloader, 2 threads": lambda: pipe(my_load, **stored.at("threads")),
    }
    if on.lab:  # the image has no mydumper
        backups.popitem()
        restores.popitem()
    if only_myloader:
        del backups["mariadb-dump"], restores["mariadb"]
        for back_up in backups.values():
            back_up()
    else:
        yield from in_turn(f"backup, {what}", backups, rounds, on.clean)
    yield from in_turn(f"restore, {what}", restores, rounds, on.drop)


def critical_path(on: Server) -> Iterator[Row]:
    """The time of each piece of one restore through two sessions, and what follows for more cores: the rows
    shared evenly, the indexes of each table in one session, and everything else as long as it took.
    """
    on.drop()
    report = on.stored.folder / "report.json"
    taken = hasteward(*on.ours("--parallel=2", f"--report={report}"), **on.stored.at("ours"))
    pieces: dict[str, list[float]] = {"tables": [], "rows": [], "indexes": [], "foreign keys": []}
    for event in json.loads(report.read_text())["events"]:
        if found := PIECE.fullmatch(event.get("message", "")):
            pieces[found[1]].append(float(found[2]))

    def shared(cores: int) -> float:
        return sum(pieces["rows"]) / cores + side_by_side(pieces["indexes"], cores)

    for kind, times in pieces.items():
        yield f"measured: {kind}", f"{', '.join(f'{one:.2f}' for one in sorted(times, reverse=True))} s"
    yield "measured: all of it; peak memory", f"{taken.wall:.2f} s; {taken.mib:.0f} MiB"
    for cores in CORES:
        yield f"**calculated** for {cores} cores", f"{taken.wall - shared(2) + shared(cores):.1f} s"


def with_large_pool(asked: Asked) -> Iterator[Row]:
    """Compare on a server whose buffer pool holds the large database."""
    with started("host", asked.megabytes, "--innodb-buffer-pool-size=1G") as on:
        what = f"{on.fill('large', asked.megabytes)}, buffer pool of 1 GiB"
        yield from compared(on, what, asked.rounds, only_myloader=asked.only_large_pool)


def measured(asked: Asked) -> Iterator[str]:
    """The lines of its part of the page."""
    if "host" in asked.shapes and not shutil.which("mydumper"):
        sys.exit("mydumper is missing: apt-get install mydumper")
    path: list[Row] = []

    def rows(place: str) -> Iterator[Row]:
        with started(place, asked.megabytes) as on:
            for shape in asked.shapes[place]:
                yield from compared(on, on.fill(shape, asked.megabytes), asked.rounds)
                if (place, shape) == ("host", "large"):
                    path.extend(critical_path(on))
        if place == "host" and "large" in asked.shapes[place]:
            yield from with_large_pool(asked)

    if asked.only_large_pool:
        yield from table(("on one host", *HEADS[1:]), with_large_pool(asked))
        return
    for place in asked.shapes:
        yield from table(("in the lab" if place == "lab" else "on one host", *HEADS[1:]), rows(place))
    if path:
        print_table(("restore of the large database, by pieces", OURS), path)


if __name__ == "__main__":
    main("hasteward against the tools of MariaDB", __file__, measured, megabytes=224)
