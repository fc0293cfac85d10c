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
from repositories import Repositories, repositories

from hasteward_lab.lab import Lab
from hasteward_lab.mariadb import hand

CLIENT = 'exec "$0" -uroot -p"$MARIADB_ROOT_PASSWORD" "$@"'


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

    def fill(self, statements: str, databases: int = 1) -> None:
        """Create so many databases, each with what the statements create."""
        self.drop()
        self.databases = [f"shop{number}" for number in range(databases)]
        creations = (f"CREATE DATABASE {name}; USE {name}; {statements}" for name in self.databases)
        self.sql("SET foreign_key_checks = 0;" + "".join(creations))

    def ask(self, sql: str) -> str:
        """Run statements in the first database."""
        return self.sql(f"USE {self.databases[0]}; {sql}")

    def content(self) -> str:
        """A summary of the last database, which a restore must bring back."""
        use = f"USE {self.databases[-1]};"
        tables = self.sql(f"{use} SHOW TABLES").split()
        return self.sql(use + "".join(f"SELECT COUNT(*) FROM {table};" for table in tables))

    def drop(self) -> None:
        """Drop the databases."""
        self.sql("".join(f"DROP DATABASE IF EXISTS {name};" for name in self.databases))

    @property
    def dump(self) -> str:
        """The shell command that prints a dump of the databases."""
        options = f"--single-transaction --routines --events --databases {' '.join(self.databases)}"
        return f"{self.client}mariadb-dump {options} </dev/null"

    @property
    def load(self) -> str:
        """The shell command that loads such a dump."""
        return f"{self.client}mariadb"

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
