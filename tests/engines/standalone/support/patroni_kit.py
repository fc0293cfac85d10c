"""A real Patroni cluster on two sandboxed machines, which share a private network and a repository."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
from own_machine import NOBODY, Machine
from serving import until

from hasteward_lab.conformance import cheap_repository

from tests.engines.sql.postgresql.support.postgres_kit import debian

SCOPE = "orders"
ADDRESSES = {"db1": "127.0.0.11", "db2": "127.0.0.12"}


class Node(Machine):
    """A member. It sees only its own socket, at the usual path."""

    def __init__(self, folder: Path, name: str, network_pid: int) -> None:
        super().__init__(folder / name, NOBODY, name)
        self.name, self.address, self.repository = name, ADDRESSES[name], folder / "repository"
        self._network_pid = network_pid
        (self.folder / "run").mkdir()
        (self.etc / "patroni.yml").write_text(json.dumps(self._configuration()))
        (self.etc / "hosts").write_text(f"127.0.0.1 localhost\n{self.address} {name}\n")
        self.environment["PATH"] = f"{debian()}:{self.environment['PATH']}"
        self.environment |= {"PATRONICTL_CONFIG_FILE": "/etc/patroni.yml", "TMPDIR": "/run"}

    def _box(self) -> list[str | Path]:
        return [
            *("nsenter", f"--target={self._network_pid}", "--user", "--net", "--preserve-credentials"),
            *super()._box(),
            *("--share-net", "--bind", self.repository, self.repository),
            *("--bind", self.folder / "run", "/run/postgresql"),
        ]

    def _configuration(self) -> dict[str, object]:
        # a long ttl, so that a busy machine causes no failover
        timing = {"loop_wait": 1, "retry_timeout": 60, "ttl": 300}
        return {
            "scope": SCOPE,
            "name": self.name,
            "restapi": {"listen": f"{self.address}:8008"},
            "etcd3": {"host": "127.0.0.1:2379"},
            "bootstrap": {
                "dcs": timing | {"postgresql": {"parameters": {"wal_level": "logical"}}},
                "initdb": ["no-sync", {"auth": "trust"}],
            },
            "postgresql": {
                "listen": f"{self.address}:5432",
                "data_dir": str(self.folder / "data"),
                "authentication": {"superuser": {"username": "nobody"}, "replication": {"username": "copy"}},
                "basebackup": ["no-sync", {"checkpoint": "fast"}],
                "parameters": {"unix_socket_directories": "/run/postgresql", "fsync": "off"},
            },
        }

    @contextmanager
    def running(self, program: str, *arguments: str) -> Iterator[None]:
        """Run a daemon. All its processes end with the sandbox."""
        argv = [*self._box(), program, *arguments]
        with (
            (self.folder / f"{program}.log").open("wb") as log,
            subprocess.Popen(argv, env=self.environment, stdout=log, stderr=log) as sandbox,
        ):
            try:
                yield
            finally:
                sandbox.kill()

    def sql(self, statement: str, database: str = "postgres") -> str:
        """Return the statement's output, or its error."""
        done = self.run("psql", "-XAtq", "-h", self.address, "-d", database, "-c", statement)
        return (done.stdout + done.stderr).strip()

    def streams(self) -> bool:
        return self.sql("SELECT status FROM pg_stat_wal_receiver") == "streaming"

    def log(self) -> str:
        return (self.folder / "patroni.log").read_text()[-3000:]

    def take_over(self, leader: Node) -> None:
        """Switch over. Patroni declines until it has seen that this member is healthy."""
        request = json.dumps({"leader": leader.name, "candidate": self.name})
        url = f"http://{leader.address}:8008/switchover"
        until(
            lambda: self.run("curl", "-fs", "-d", request, url).returncode == 0 or leader.streams(),
            120,
            leader.log,
        )
        until(leader.streams, 120, leader.log)


@contextmanager
def patroni_cluster(folder: Path) -> Iterator[list[Node]]:
    """Yield the members, once one streams from the other."""
    if not (shutil.which("etcd") and shutil.which("patroni")):
        pytest.skip("etcd or Patroni is missing; tools/setup installs them")
    cheap_repository(folder / "repository", "x")
    holder = [
        "unshare",
        "--map-root-user",
        "--net",
        "sh",
        "-ec",
        "PATH=$PATH:/sbin ip link set lo up; echo; cat",
    ]
    with ExitStack() as stack:
        network = stack.enter_context(subprocess.Popen(holder, stdin=subprocess.PIPE, stdout=subprocess.PIPE))
        assert network.stdout is not None
        assert network.stdout.readline()
        nodes = [Node(folder, name, network.pid) for name in ADDRESSES]
        stack.enter_context(nodes[0].running("etcd", "--data-dir", "/run/etcd"))
        until(lambda: nodes[0].run("curl", "-fs", "http://127.0.0.1:2379/health").returncode == 0, 60)
        for node in nodes:
            stack.enter_context(node.running("patroni", "/etc/patroni.yml"))
        until(lambda: any(node.streams() for node in nodes), 120, nodes[0].log)
        yield nodes
