"""PostgreSQL servers with data: on this host, far away, or in the lab. The settings are the defaults."""

from __future__ import annotations

import os
import re
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from pathlib import Path

from distant_host import distant_host, distant_port
from measure import Taken, run
from repositories import Repositories, repositories

from hasteward_lab.lab import Lab
from hasteward_lab.ports import free_port
from hasteward_lab.programs import postgres_bin

WHERE = ("-e", "standalone", "-n", "bench", "-c", "pg", "--db-type", "postgres")
#: pg_dump locks every table, and the default has room for a few thousand.
MANY_LOCKS = "-c max_locks_per_transaction=2048"
#: what the server logs of a COPY, after the seconds since 1970
LOGGED_COPY = re.compile(r"^([\d.]+) LOG:  statement: COPY .* FROM stdin", re.MULTILINE)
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

    def fill(self, statements: str, databases: int = 1) -> None:
        """Create so many databases, each with what the statements create."""
        self.drop()
        self.databases = [f"shop{number}" for number in range(databases)]
        self.psql("CREATE DATABASE shop0")
        self.psql(f"{statements}VACUUM (FREEZE, ANALYZE);", "shop0")
        self.psql("".join(f"CREATE DATABASE {name} TEMPLATE shop0;" for name in self.databases[1:]))

    def ask(self, sql: str) -> str:
        """Run statements in the first database."""
        return self.psql(sql, self.databases[0])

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

    def first_row(self, restore: Callable[[], object]) -> Taken:
        """Run a restore, and return only the time until its first COPY. The server must be on this host."""
        log = Path(self.psql("SHOW unix_socket_directories").strip(), "log")
        logging = "ALTER SYSTEM SET log_statement = mod; ALTER SYSTEM SET log_line_prefix = '%n ';"
        self.psql(f"{logging} SELECT pg_reload_conf();")
        begun = time.time()
        restore()
        self.psql("ALTER SYSTEM RESET ALL; SELECT pg_reload_conf();")
        copies = map(float, LOGGED_COPY.findall(log.read_text(errors="replace")))
        return Taken(min(moment for moment in copies if moment > begun) - begun, cpu=0, processes=0)

    @property
    def dump(self) -> str:
        """The shell command that prints a dump of the databases."""
        return f"{self.client}pg_dumpall -U postgres </dev/null"

    @property
    def load(self) -> str:
        """The shell command that loads such a dump."""
        return f"{self.client}psql -Xq -U postgres -d postgres"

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
def started(place: str, megabytes: int = 0, settings: str = "") -> Iterator[Server]:
    """Start three members in the "lab", or a server: on this "host", behind "ssh" or on the "network"."""
    with repositories() as stored:
        if place == "lab":
            with Lab.up(volume_size=f"{max(3072, megabytes * 10)}Mi") as lab:
                client = f"kubectl exec -i -n {lab.namespace} {lab.primary} -c postgres -- "
                yield Server(client, ("-e", "cnpg", "-n", lab.namespace, "-c", lab.cluster), stored, lab)
            return
        programs, port = postgres_bin(None), free_port()
        listening = f"-c listen_addresses=127.0.0.1 -p {port}" if place == "network" else ""
        with server(programs, f"{settings} {listening}") as socket:
            clients = f"env PATH={programs}:/usr/bin:/bin "
            local = f"{clients}PGHOST={socket} "
            if place == "host":
                yield Server(local, (*WHERE, "--via", local), stored)
            elif place == "ssh":
                with distant_host(stored.folder / "ssh") as ssh:
                    yield Server(
                        f"{ssh} {local}", (*WHERE, "--via", f"{ssh} {local}"), stored, shortcut=local
                    )
            else:
                with distant_port(port) as far:
                    where = (
                        *WHERE,
                        "--via",
                        clients,
                        "--db-host=127.0.0.1",
                        f"--db-port={far}",
                        "--db-user=postgres",
                    )
                    client = f"{clients}PGHOST=127.0.0.1 PGPORT={far} "
                    yield Server(client, where, stored, shortcut=f"{local}PGPORT={port} ")
