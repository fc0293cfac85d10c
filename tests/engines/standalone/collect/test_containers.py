"""Servers in real containers of podman and Docker: by ``--via``, and by their labels."""

from __future__ import annotations

import contextlib
import json
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.hosts.container import LABEL_PREFIX
from hasteward.ports.host import HostRef
from hasteward_kit.processes.streaming import stream_mark
from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_testing.faults import Killed

from tests.engines.sql.postgresql.support.postgres_kit import debian
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.sweep(2), pytest.mark.timeout(600)]
CONTENT = Path(__file__).parents[2] / "sql" / "mysql" / "content.sql"
ROOT = Path(__file__).parents[4]
DOCKER = ROOT / ".tools" / "docker"
RESTIC = Path(shutil.which("restic") or "restic").resolve()
BOTH = ("shop", "we-ird `x")
NAME = f"hasteward-test-{os.getpid()}"


def make_root(folder: Path) -> Path:
    """A root file system that uses the host's programs, so that no image or registry is needed."""
    root = folder / "root"
    for part in ("usr", "etc", "dev", "proc", "sys", "tmp", "run"):
        (root / part).mkdir(parents=True)
    for link in ("bin", "lib", "lib64", "sbin"):
        (root / link).symlink_to(f"usr/{link}")
    return root


def run_options(folder: Path) -> tuple[str, ...]:
    """Options for `run`. The limits are low, because even root may not be allowed to raise them."""
    mounts = ["-v", "/usr:/usr:ro", "-v", "/etc:/etc:ro", "-v", f"{folder}:{folder}", "--tmpfs", "/tmp"]
    limits = ["--ulimit", "nofile=4096:4096", "--ulimit", "nproc=4096:4096"]
    return ("--name", NAME, "--network", "host", *limits, *mounts)


@contextmanager
def podman(folder: Path) -> Iterator[tuple[tuple[str, ...], tuple[str, ...]]]:
    """The command prefix, and the final arguments of `run`."""
    if not shutil.which("podman"):
        pytest.skip("no podman: apt-get install podman runc")
    # podman refuses a run root of more than 50 characters
    with tempfile.TemporaryDirectory(dir="/tmp", ignore_cleanup_errors=True) as short:
        yield (
            ("podman", f"--root={folder}/images", f"--runroot={short}", "--storage-driver=vfs"),
            ("--rootfs", str(make_root(folder))),
        )


@contextmanager
def docker(folder: Path) -> Iterator[tuple[tuple[str, ...], tuple[str, ...]]]:
    """A private Docker daemon in its own mount namespace, which uses no network and pulls no image."""
    if not (DOCKER / "dockerd").exists():
        pytest.skip("no Docker: tools/fetch-docker .tools/docker")
    if os.getuid() != 0:
        pytest.skip("Docker's daemon takes root")
    words = ["unshare", "--mount", "dockerd", "-H", f"unix://{folder}/d", "--storage-driver=vfs"]
    words += ["--bridge=none", "--iptables=false", "--ip6tables=false", f"--data-root={folder}/images"]
    words += [f"--exec-root={folder}/exec", f"--pidfile={folder}/pid"]
    path = {"PATH": f"{DOCKER}:{os.environ['PATH']}", "LD_LIBRARY_PATH": str(DOCKER)}
    with (folder / "daemon").open("wb") as log:
        daemon = subprocess.Popen(words, stdout=log, stderr=log, env=dict(os.environ) | path)
    client = (str(DOCKER / "docker"), "-H", f"unix://{folder}/d")
    try:
        deadline = time.monotonic() + 60
        while not plain(*client, "version"):
            if daemon.poll() is not None or time.monotonic() > deadline:
                pytest.skip(f"dockerd does not run here: {(folder / 'daemon').read_text()[-300:]}")
            time.sleep(0.2)
        archive = subprocess.Popen(["tar", "-C", make_root(folder), "-c", "."], stdout=subprocess.PIPE)
        subprocess.run([*client, "import", "-", "nothing:1"], stdin=archive.stdout, check=True, timeout=60)
        archive.communicate()
        yield client, ("nothing:1",)
    finally:
        daemon.terminate()
        daemon.wait(timeout=60)


def plain(*words: str) -> bool:
    """Whether it succeeds."""
    return subprocess.run(words, capture_output=True, check=False, timeout=60).returncode == 0


@pytest.fixture(scope="module", params=[podman, docker], ids=["podman", "docker"])
def contained(request: pytest.FixtureRequest) -> Iterator[tuple[Any, tuple[str, ...]]]:
    """The server, and the command prefix that runs programs in its container."""
    folder = Path(tempfile.mkdtemp(prefix="hsp-", dir="/tmp"))
    with contextlib.ExitStack() as stack:
        stack.callback(shutil.rmtree, folder)
        client, image = stack.enter_context(request.param(folder))
        words = (*client, "run", *run_options(folder), *image)
        tried = subprocess.run([*words, "true"], capture_output=True, text=True, check=False, timeout=120)
        plain(*client, "rm", "-f", NAME)
        if tried.returncode != 0:
            pytest.skip(f"{client[0]} can run no container here: {tried.stderr.strip()[-200:]}")
        server = standalone_kit.MariaDB(folder, box=words)
        stack.callback(server.stop)
        stack.callback(plain, *client, "rm", "-f", NAME)
        server.start()
        word = standalone_kit.PASSWORD.replace("\\", "\\\\").replace("'", "''")
        server.sql(f"ALTER USER root@localhost IDENTIFIED BY '{word}'", password="")
        server.sql(CONTENT.read_text(encoding="utf-8"))
        yield server, (*client, "exec", "-i", NAME)


@pytest.fixture
def server(contained: tuple[Any, tuple[str, ...]]) -> Any:
    return contained[0]


@pytest.fixture
def far(contained: tuple[Any, tuple[str, ...]], tmp_path: Path) -> Any:
    """hasteward on that container, started as the documentation says."""
    (tmp_path / "secret").write_text(standalone_kit.PASSWORD)
    server, inside = contained
    return standalone_kit.Steward(
        standalone_kit.local(tmp_path / "locks"),
        HostRef((*inside, *server.prefix)),
        {"db_type": "mariadb", "secret_file": str(tmp_path / "secret")},
    )


def test_a_mariadb_in_a_container_comes_back_by_content(server: Any, far: Any) -> None:
    before = server.content(*BOTH)
    far.backup()
    server.sql("UPDATE customer SET name = 'spoilt' WHERE id = 1; DROP VIEW a_second", "shop")
    spoilt = server.content(*BOTH)

    far.restore()

    assert server.content(*BOTH) == before != spoilt
    far.undo(far.last)
    assert server.content(*BOTH) == spoilt
    far.restore(keep_old=False)
    assert server.content(*BOTH) == before


def test_a_run_that_dies_in_a_dump_leaves_no_process_in_the_container(server: Any, far: Any) -> None:
    server.sql("CREATE TABLE slow AS SELECT REPEAT('x', 1000) AS v FROM seq_1_to_20000", "shop")
    died = []

    def die(call: str) -> None:
        died.append(call)
        if "save.write" in died:
            raise Killed

    far.repository.on_call = die
    with pytest.raises(Killed):
        far.backup()
    far.repository.on_call = lambda _call: None

    assert far.repository.listed == []
    deadline = time.monotonic() + 30
    while left := standalone_kit.running(stream_mark(far.via, far.host)):
        assert time.monotonic() < deadline, left
        time.sleep(0.2)
    far.backup()


#: What the official images do at their first start. Every login needs the password.
POSTGRES = """mkdir -p /var/run/postgresql /var/data; chown nobody /var/run/postgresql /var/data
printf %s "$1" >"$POSTGRES_PASSWORD_FILE"; as="setpriv --reuid=nobody --regid=nogroup --clear-groups"
$as initdb -N -D /var/data -U "$POSTGRES_USER" --pwfile "$POSTGRES_PASSWORD_FILE" -A scram-sha-256
exec $as postgres -D /var/data -c listen_addresses= -c fsync=off -k /var/run/postgresql"""
MARIADB = """mkdir -p /run/mysqld
set -- --no-defaults --datadir=/var/data --user=root --innodb-log-file-size=8M
mariadb-install-db "$@" --skip-test-db
echo "ALTER USER root@localhost IDENTIFIED BY '$MARIADB_ROOT_PASSWORD';" >/tmp/init
exec mariadbd "$@" --skip-networking --init-file=/tmp/init --socket=/run/mysqld/mysqld.sock"""


class Project:
    """Containers with the labels that Compose gives them."""

    def __init__(self, client: tuple[str, ...], image: tuple[str, ...]) -> None:
        self.client, self._image = client, image

    def up(self, service: str, *options: str, script: str, word: str = "") -> None:
        labels = ["com.docker.compose.project=shop", f"com.docker.compose.service={service}"]
        more = [f"--label={one}" for one in (*labels, f"{LABEL_PREFIX}policy=default")]
        more += ["--network=none", "--ulimit=nofile=4096:4096", "--ulimit=nproc=4096:4096"]
        more += ["-v", "/usr:/usr:ro", "-v", "/etc:/etc:ro", "--tmpfs=/tmp:mode=1777", "--tmpfs=/var"]
        more += [f"--env=PATH={debian()}:/usr/bin:/usr/sbin", *options, *self._image]
        self._run("run", "-d", f"--name=shop-{service}-1", *more, "sh", "-ec", script, "sh", word)

    def shell(self, service: str, script: str) -> str:
        """Tried until it succeeds, because the server may be starting."""
        waiting = f"for i in $(seq 600); do ({script}) && exit; sleep .2; done; exit 1"
        return self._run("exec", f"shop-{service}-1", "sh", "-c", waiting).strip()

    def _run(self, *argv: str) -> str:
        done = subprocess.run([*self.client, *argv], capture_output=True, text=True, check=False, timeout=300)
        assert done.returncode == 0, done.stderr[-1000:]
        return done.stdout


@pytest.fixture(params=[podman, docker], ids=["podman", "docker"])
def project(request: pytest.FixtureRequest) -> Iterator[Project]:
    with (
        tempfile.TemporaryDirectory(prefix="hsp-", dir="/tmp", ignore_cleanup_errors=True) as folder,
        request.param(Path(folder)) as (client, image),
    ):
        try:
            yield Project(client, image)
        finally:
            for service in ("pg", "maria", "app"):
                plain(*client, "kill", f"shop-{service}-1")
                plain(*client, "rm", "-f", f"shop-{service}-1")


def test_labelled_containers_are_backed_up_and_restored_by_name(project: Project, tmp_path: Path) -> None:
    postgres = ("-e", "PG_MAJOR=15", "-e", "POSTGRES_USER=shop", "-e", "POSTGRES_PASSWORD_FILE=/tmp/secret")
    project.up("pg", *postgres, script=POSTGRES, word="canary $x'")
    project.up("maria", "-e", "MARIADB_VERSION=10", "-e", "MARIADB_ROOT_PASSWORD=canary", script=MARIADB)
    (uploads := tmp_path / "uploads").mkdir()
    project.up("app", "-v", "pages:/pages", "-v", f"{uploads}:/uploads", script="sleep 600")
    psql = 'PGPASSWORD=$(cat /tmp/secret) psql -U shop -qAt -c "{}" {}'.format
    mariadb = 'mariadb -pcanary -N -e "{}"'.format
    project.shell("pg", psql("CREATE DATABASE d", "postgres"))
    project.shell("pg", psql("CREATE TABLE t AS SELECT 1 AS n", "d"))
    project.shell("maria", mariadb("CREATE DATABASE d; CREATE TABLE d.t AS SELECT 1 AS n"))
    project.shell("app", "echo 1 >/pages/n")
    config = tmp_path / "config.toml"
    config.write_text(f'containers = "{shlex.join(project.client)}"\n[jobs.backup]\n')

    with Hasteward.at(tmp_path, HASTEWARD_CONFIG=str(config)) as tool:
        cheap_repository(tool.repository)
        listed = json.loads(tool.told("get", "containers", "--output", "json")[0])["data"]["containers"]
        said = "".join(tool.told("run", "--verbose"))
        status = json.loads(tool.told("get", "status", "--output", "json")[0])["data"]
        project.shell("pg", psql("UPDATE t SET n = 2", "d"))
        project.shell("maria", mariadb("UPDATE d.t SET n = 2"))
        project.shell("app", "echo 2 >/pages/n")
        for one in listed:
            said += "".join(tool.told("restore", "-c", one["name"], "--yes"))

    kinds = {one["name"]: one["what"] for one in listed}
    assert kinds == {"shop-app": "files", "shop-maria": "mariadb", "shop-pg": "postgres"}
    assert (status["reasons"], [mount["name"] for mount in status["uncovered"]]) == (
        [],
        ["shop-app:/uploads"],
    )
    assert project.shell("pg", psql("SELECT n FROM t", "d")) == "1"
    assert project.shell("maria", mariadb("SELECT n FROM d.t")) == "1"
    assert project.shell("app", "cat /pages/n") == "1"
    assert "canary" not in said


def test_the_compose_file_backs_up_its_neighbours(tmp_path: Path) -> None:
    if not shutil.which("docker-compose"):
        pytest.skip("no Compose: apt-get install docker-compose")
    here = Path(shutil.copytree(ROOT / "deploy/compose", tmp_path / "compose"))
    (here / "password").write_text("of the repository")
    config = (here / "config.toml").read_text()
    (here / "config.toml").write_text(config.replace("30 4 * * *", "* * * * *"))
    # in place of the image, this checkout and the programs of this machine
    mounts = [f"{one}:{one}:ro" for one in {"/usr", "/etc", str(ROOT), sys.base_prefix, str(RESTIC.parent)}]
    path = f"PATH={Path(sys.executable).parent}:{RESTIC.parent}:/usr/local/bin:/usr/bin"
    own = {"image": "nothing:1", "entrypoint": ["hasteward"], "volumes": mounts, "environment": [path]}
    own |= {"network_mode": "none", "init": False, "ulimits": {"nofile": 4096, "nproc": 4096}}
    (here / "own.json").write_text(json.dumps({"services": {"hasteward": own}}))

    with (
        tempfile.TemporaryDirectory(prefix="hsp-", dir="/tmp") as folder,
        docker(Path(folder)) as (client, image),
    ):
        given = {
            "DOCKER_SOCKET": f"{folder}/d",
            "DOCKER_PROGRAM": client[0],
            "BACKUPS": str(tmp_path / "backups"),
        }

        def compose(*argv: str) -> str:
            words = ["docker-compose", *client[1:], "-f", "compose.yaml", "-f", "own.json", *argv]
            environment = {"PATH": f"{DOCKER}:/usr/bin", **given}
            done = subprocess.run(
                words, cwd=here, env=environment, capture_output=True, text=True, check=False
            )
            assert done.returncode == 0, done.stdout + done.stderr
            return done.stdout

        project = Project(client, image)
        try:
            project.up("app", "-v", "pages:/pages", script="echo 1 >/pages/n; sleep 600")
            compose("run", "--rm", "hasteward", "init")
            compose("up", "-d")
            deadline = time.monotonic() + 300
            while "proven" not in (
                listed := compose("exec", "-T", "hasteward", "hasteward", "get", "backups")
            ):
                assert time.monotonic() < deadline, compose("logs")
                time.sleep(10)
        finally:
            plain(*client, "rm", "-f", "shop-app-1")
            compose("down")

    assert "shop-app" in listed
