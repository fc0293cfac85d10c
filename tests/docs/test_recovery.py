"""Runs the page "Restore without hasteward" as written, with only restic and the databases' clients."""

from __future__ import annotations

import base64
import json
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from local_servers import free_port
from pages import run_in_shell, steps, unprinted_lines

from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_lab.lab import Lab
from hasteward_lab.programs import openbao_bin

from tests.engines.sql.mysql.support.mysql_kit import TOOLS, MySQL, needs_mysql
from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers

ROOT = Path(__file__).parents[2]
PAGE = (ROOT / "docs" / "reference" / "plain-restic.md").read_text(encoding="utf-8")
ROWS = "SELECT count(*), sum(n), max(word) FROM t"
FILL = "CREATE TABLE t (n int PRIMARY KEY, word text); INSERT INTO t VALUES (1, 'one'), (20, 'twenty');"


class Machine:
    """A machine without hasteward, with the repository and its password where the page expects them."""

    def __init__(self, folder: Path, tool: Hasteward) -> None:
        self.folder, self.tool = folder, tool
        self.programs = folder / "bin"
        self.programs.mkdir()
        self.has("restic")
        shutil.copy(tool.folder / "password", folder / ".restic-password")

    def has(self, name: str, path: str = "") -> None:
        (self.programs / name).symlink_to(shutil.which(name, path=path or None) or name)

    def follow(self, section: str, **environment: str) -> list[str]:
        """Run the page's commands for one kind of database; returns their output."""
        first, own = (list(steps(self._part(title))) for title in ("Find the backup", section))
        found = [*first, *own]
        commands = [step.command.replace("/backups/restic", str(self.tool.repository)) for step in found]
        known = {"HOME": str(self.folder), "PATH": f"{self.programs}:/usr/bin:/bin", "LC_ALL": "C.UTF-8"}
        assert shutil.which("hasteward", path=known["PATH"]) is None

        statuses, said = run_in_shell(commands, self.folder, known | environment, interpreter="bash")
        said = [text.replace(str(self.tool.folder), "") for text in said]

        assert statuses == [0] * len(found), "".join(said)
        assert list(unprinted_lines(found, said)) == [], "".join(said)
        return said[len(first) :]

    @staticmethod
    def _part(title: str) -> str:
        return PAGE.partition(f"\n## {title}\n")[2].partition("\n##")[0]


def secret(lab: Lab, name: str) -> dict[str, str]:
    """A Secret of the lab, decoded."""
    data = lab.client.call("GET", f"/api/v1/namespaces/{lab.namespace}/secrets/{name}")["data"]
    return {key: base64.b64decode(value).decode() for key, value in data.items()}


@pytest.fixture
def tool(tmp_path: Path) -> Callable[[Lab | None], Hasteward]:
    """The hasteward that takes the backups, with an empty repository."""

    def make(lab: Lab | None) -> Hasteward:
        folder = tmp_path / "before"
        folder.mkdir()
        found = Hasteward.on(lab, folder) if lab else Hasteward.at(folder)
        cheap_repository(found.repository)
        return found

    return make


def test_postgresql_of_a_cluster_comes_back(tool: Any, tmp_path: Path) -> None:
    with Lab.up(members=1, namespace="shop") as lab:
        lab.psql(lab.primary, FILL, "app")
        lab.psql(lab.primary, "CREATE ROLE clerk LOGIN PASSWORD 'not-a-secret'; GRANT clerk TO app")
        machine = Machine(tmp_path, tool(lab))
        machine.tool.said("backup", "-e", "cnpg", "-c", "pg", "-n", "shop")
        password = lab.psql(lab.primary, "SELECT rolpassword FROM pg_authid WHERE rolname = 'clerk'")
    programs = postgres_kit.debian()
    assert programs is not None
    server = postgres_kit.Postgres(programs, hba="local all all trust\n")
    try:
        way = {"PGHOST": str(server.folder), "PGPORT": str(server.port), "PGUSER": "postgres"}
        errors, _ = machine.follow("PostgreSQL", **way)

        assert errors == ""
        assert server.psql(ROWS, "app") == "2|21|twenty"
        assert server.psql("SELECT rolpassword FROM pg_authid WHERE rolname = 'clerk'") == password
    finally:
        server.stop()


@pytest.fixture
def mariadb(tmp_path: Path) -> Iterator[Any]:
    """An empty MariaDB server that the client connects to by default."""
    server = standalone_kit.MariaDB(tmp_path)
    server.start()
    yield server
    server.stop()


def test_mariadb_of_a_cluster_comes_back(mariadb: Any, tool: Any, tmp_path: Path) -> None:
    with Lab.up(part="mariadb", members=1, namespace="shop", cluster="mariadb") as lab:
        lab.mariadb("mariadb-0", f"CREATE DATABASE shop; USE shop; {FILL}")
        machine = Machine(tmp_path, tool(lab))
        machine.tool.said("backup", "-e", "galera", "-c", "mariadb", "-n", "shop")
        password = secret(lab, "mariadb-root")["password"]

    assert machine.follow("MariaDB and MySQL") == [""]

    assert mariadb.sql(ROWS, "shop", password=password) == "2\t21\ttwenty\n"


@pytest.mark.long
def test_a_mariadb_without_a_cluster_comes_back(mariadb: Any, tool: Any, tmp_path: Path) -> None:
    (tmp_path / "old").mkdir()
    _come_back(standalone_kit.MariaDB(tmp_path / "old"), "mariadb", tool(None), tmp_path)

    assert mariadb.sql(ROWS, "shop", password=ROOT) == "2\t21\ttwenty\n"


@needs_mysql
@pytest.mark.long
def test_a_mysql_comes_back(tool: Any, tmp_path: Path) -> None:
    for name in ("old", "new"):
        (tmp_path / name).mkdir()
    new = MySQL(tmp_path / "new")
    new.start()
    try:
        (tmp_path / ".my.cnf").write_text((new.folder / ".my.cnf").read_text())
        _come_back(MySQL(tmp_path / "old"), "mysql", tool(None), tmp_path)

        # The new server's root password is unchanged.
        assert new.run("mysql", "-NB", "shop", text=ROWS, password="") == "2\t21\ttwenty\n"
    finally:
        new.stop()


ROOT = "not-a-secret"


def _come_back(old: Any, kind: str, tool: Hasteward, folder: Path) -> None:
    """Back up the old server, then follow the page to restore into the new one."""
    machine = Machine(folder, tool)
    (tool.folder / "root").write_text(ROOT)
    (tool.folder / "root").chmod(0o600)
    via = " ".join(old.prefix)
    where = ["-e", "standalone", "-n", "shop", "-c", "mariadb", "--db-type", kind, "--via", via]
    try:
        old.start()
        text = f"CREATE DATABASE shop; USE shop; {FILL}; ALTER USER root@localhost IDENTIFIED BY '{ROOT}'"
        old.sql(text, password="")
        tool.said("backup", *where, "--secret-file", str(tool.folder / "root"))
    finally:
        old.stop()
    if kind == "mysql":
        # The page shows MariaDB's client, and says to substitute MySQL's.
        machine.has("mariadb", str(TOOLS / "bin" / "mysql"))
    assert machine.follow("MariaDB and MySQL") == [""]


class Bao:
    """The client of an OpenBao server."""

    def __init__(self, address: str, home: Path) -> None:
        self.way = {"BAO_ADDR": address, "HOME": str(home), "PATH": "/usr/bin:/bin"}

    def __call__(self, *argv: str, **way: str) -> str:
        """Run a command, retrying while the server is not ready."""
        deadline = time.monotonic() + 30
        while True:
            words = [f"{openbao_bin()}/bao", *argv]
            done = subprocess.run(words, env=self.way | way, capture_output=True, text=True, check=False)
            if done.returncode == 0:
                return done.stdout
            assert time.monotonic() < deadline, done.stderr
            time.sleep(0.1)


@pytest.fixture
def bao(tmp_path: Path) -> Iterator[Bao]:
    """A new server, initialised and unsealed, whose client is logged in."""
    folder, port = tmp_path / "new", free_port()
    folder.mkdir()
    client = Bao(f"http://127.0.0.1:{port}", tmp_path)
    (folder / "server.hcl").write_text(
        f'storage "raft" {{ path = "{folder}"\n node_id = "new" }}\n'
        f'listener "tcp" {{ address = "127.0.0.1:{port}"\n tls_disable = true }}\n'
        f'api_addr = "{client.way["BAO_ADDR"]}"\ncluster_addr = "http://127.0.0.1:{free_port()}"\n'
    )
    words = [f"{openbao_bin()}/bao", "server", f"-config={folder / 'server.hcl'}"]
    with (folder / "log").open("wb") as log:
        server = subprocess.Popen(words, stdout=log, stderr=log)
    try:
        made = json.loads(client("operator", "init", "-key-shares=1", "-key-threshold=1", "-format=json"))
        client("operator", "unseal", made["unseal_keys_b64"][0])
        client.way["BAO_TOKEN"] = made["root_token"]
        yield client
    finally:
        server.kill()
        server.wait()


def test_openbao_comes_back(bao: Bao, tool: Any, tmp_path: Path) -> None:
    with Lab.up(part="openbao", members=1, cluster="bao", namespace="vault") as lab:
        door = {"pod": "bao-0", "method": "POST", "path": "kv/door", "body": {"value": "open"}}
        assert lab.client.lab("POST", "openbao", door) == {}
        machine = Machine(tmp_path, tool(lab))
        machine.tool.said("backup", "-e", "vault", "-c", "bao", "-n", "vault")
        old = secret(lab, "bao-unseal")
    (tmp_path / "unseal-key").write_text(old["unseal-key"] + "\n")
    machine.has("bao", openbao_bin())

    machine.follow("Vault and OpenBao", BAO_ADDR=bao.way["BAO_ADDR"], BAO_TOKEN=bao.way["BAO_TOKEN"])

    assert bao("read", "-field=value", "kv/door", BAO_TOKEN=old["root-token"]) == "open"


@pytest.mark.parametrize("via", ["", "env"])
def test_directories_come_back(tool: Any, tmp_path: Path, via: str) -> None:
    machine = Machine(tmp_path, tool(None))
    for name in ("wiki", "uploads"):
        folder = machine.tool.folder / "srv" / name
        folder.mkdir(parents=True)
        (folder / "page").write_text(f"of {name}")
    paths = [f"--path={machine.tool.folder}/srv/{name}" for name in ("wiki", "uploads")]
    where = ["-e", "standalone", "-c", "wiki", "-n", "office", "--via", via, "--db-type", "files"]
    machine.tool.said("backup", *where, *paths)

    machine.follow("Directories of other machines" if via else "Directories of this machine")

    restored = tmp_path if via else Path(f"{tmp_path}/restored{machine.tool.folder}/srv")
    assert (restored / "wiki" / "page").read_text() == "of wiki"
    assert (restored / "uploads" / "page").read_text() == "of uploads"
