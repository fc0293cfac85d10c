"""Four servers of one kind: a primary, its replica, a replica that was promoted, and an unrelated server."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from local_servers import free_port
from pgbackrest_server import AS_OWNER, ArchivingPostgres, archiving_postgres, eventually

from hasteward_sql.mysql.facts.quoting import quoted

from tests.engines.sql.comparison.support.comparison_kit import Server
from tests.engines.sql.mysql.support import mysql_kit
from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.standalone.support.standalone_kit import PASSWORD, MariaDB


@dataclass(frozen=True)
class Topology:
    """`successor` has left `primary`, and both have been written to since. `replica` is not read-only."""

    primary: Server
    replica: Server
    successor: Server
    namesake: Server

    @property
    def servers(self) -> tuple[Server, ...]:
        return self.primary, self.replica, self.successor, self.namesake


def follow(replica: Server, primary: Server) -> None:
    """Wait until `replica` has all that `primary` has committed."""
    if primary.is_postgresql:
        (lsn,) = primary.sql("SELECT pg_current_wal_lsn()")
        eventually(lambda: replica.sql(f"SELECT pg_last_wal_replay_lsn() >= '{lsn}'") == ["t"])
    elif primary.kind == "mariadb":
        (position,) = primary.sql("SELECT @@gtid_binlog_pos")
        assert replica.sql(f"SELECT MASTER_GTID_WAIT('{position}', 100)") == ["0"]
    else:
        (executed,) = primary.sql("SELECT @@GLOBAL.gtid_executed")
        assert replica.sql(f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}', 100)") == ["0"]


@contextmanager
def topology_of(kind: str) -> Iterator[Topology]:
    with ExitStack() as stack:
        servers = _postgres(stack) if kind == "postgres" else _mysql(stack, kind)
        topology = Topology(*servers)
        primary, successor = topology.primary, topology.successor
        primary.create("before_failover")
        follow(successor, primary)
        successor.sql("SELECT pg_promote()" if kind == "postgres" else "STOP REPLICA; RESET REPLICA ALL")
        for server in (primary, successor):
            server.sql("DROP DATABASE before_failover")
        yield topology


def _folder(stack: ExitStack) -> Path:
    return Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="hst-", dir="/dev/shm")))


def _postgres(stack: ExitStack) -> list[Server]:
    """The primary archives with pgBackRest."""
    programs = postgres_kit.debian()
    assert programs
    primary, namesake = (
        stack.enter_context(archiving_postgres(programs, "--wal-segsize=1", below="/dev/shm")) for _ in "ab"
    )
    primary.base_backup()
    namesake.base_backup()
    servers = (primary, _standby_of(primary, stack), _standby_of(primary, stack), namesake)
    return [Server("postgres", server.prefix, server.folder) for server in servers]


def _standby_of(primary: ArchivingPostgres, stack: ExitStack) -> ArchivingPostgres:
    standby = ArchivingPostgres(primary.programs, _folder(stack))
    if AS_OWNER:
        shutil.chown(standby.folder, "postgres")
    primary.run("pg_basebackup", "-D", standby.data, "-R", "--checkpoint=fast", "--no-sync")
    settings = (primary.folder / "postgresql.conf").read_text() + (
        f"data_directory='{standby.data}'\nunix_socket_directories='{standby.folder}'\narchive_mode=off\n"
    )
    standby.run("tee", standby.folder / "postgresql.conf", text=settings)
    standby.start()
    stack.callback(standby.stop, "immediate")
    return standby


def _mysql(stack: ExitStack, kind: str) -> list[Server]:
    """The namesake has the primary's server id, as most servers do."""
    port = free_port()
    primary = _start(stack, kind, "--server-id=1", *_listening(port))
    primary.sql("CREATE USER follower IDENTIFIED BY 'x'; GRANT REPLICATION SLAVE ON *.* TO follower")
    replica = _start(stack, kind, "--server-id=2", *_listening(free_port()))
    successor = _start(stack, kind, "--server-id=3")
    for server in (replica, successor):
        _replicate(server, port)
    return [primary, replica, successor, _start(stack, kind, "--server-id=1")]


def _listening(port: int) -> tuple[str, ...]:
    return "--skip-networking=0", "--bind-address=127.0.0.1", f"--port={port}"


def _replicate(replica: Server, port: int, start: str = "") -> None:
    change = "CHANGE MASTER TO master_host = '127.0.0.1', master_port = {}, master_user = 'follower',"
    change += f" master_password = 'x'{start}"
    if replica.kind == "mysql":
        change = change.replace("MASTER", "REPLICATION SOURCE").replace("master", "source")
        change += ", get_source_public_key = 1"
    replica.sql(f"{change.format(port)}; START REPLICA")


@contextmanager
def following_back(topology: Topology) -> Iterator[None]:
    """Let the primary of MariaDB or MySQL replicate from its replica, so that both are primaries."""
    primary, replica = topology.primary, topology.replica
    follow(replica, primary)
    (port,) = replica.sql("SELECT @@port")
    start = ""
    if replica.kind == "mariadb":
        # What earlier tests have written on the replica alone would stop the replication.
        file, offset, *_ = replica.sql("SHOW MASTER STATUS")[0].split("|")
        start = f", master_log_file = '{file}', master_log_pos = {offset}"
    _replicate(primary, int(port), start)
    try:
        for server in (primary, replica):
            eventually(partial(server.sql, "SHOW REPLICAS" if server.kind == "mysql" else "SHOW SLAVE HOSTS"))
        yield
    finally:
        primary.sql("STOP REPLICA; RESET REPLICA ALL")


def _start(stack: ExitStack, kind: str, *options: str) -> Server:
    server: MariaDB | mysql_kit.MySQL
    if kind == "mysql":
        server = mysql_kit.MySQL(_folder(stack))
        server.folder.chmod(0o755)  # The user of a scratch server looks for MySQL's programs there.
        stack.callback(server.stop)
        server.start("--gtid-mode=ON", "--enforce-gtid-consistency=ON", *options)
    else:
        logging = ("--log-bin=log", "--log-slave-updates", "--binlog-format=ROW")
        server = MariaDB(_folder(stack), options=(*logging, *options))
        stack.callback(server.stop)
        server.start()
    server.sql(
        f"SET sql_log_bin = 0; ALTER USER root@localhost IDENTIFIED BY {quoted(PASSWORD)}", password=""
    )
    return Server(kind, server.prefix, server.folder)
