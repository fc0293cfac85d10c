"""The engine of the README, as it stands there, against a real Consul server."""

from __future__ import annotations

import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import tomllib
import uuid
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from local_servers import make_certificate
from office import Office, until

from hasteward_lab.ports import free_port

ROOT = Path(__file__).parents[2]
GUIDE = ROOT / "docs/developers/engines.md"
Client = Callable[..., str]
needs_consul = pytest.mark.skipif(
    not shutil.which("consul"), reason="needs consul, which `make setup` fetches with micromamba"
)


def first_block(page: Path, language: str) -> str:
    return page.read_text(encoding="utf-8").partition(f"```{language}\n")[2].partition("```")[0]


def test_the_guide_begins_with_the_engine_of_the_readme() -> None:
    assert first_block(GUIDE, "python") == first_block(ROOT / "README.md", "python")


@pytest.fixture
def office(tmp_path: Path) -> Office:
    """A machine on which the README's engine has the entry point of the guide."""
    entry_points = tomllib.loads(first_block(GUIDE, "toml"))["project"]["entry-points"]["hasteward.engines"]
    office = Office(tmp_path)
    office.install_engine("consul", entry_points["consul"], first_block(ROOT / "README.md", "python"))
    return office


@pytest.fixture
def consul(office: Office) -> Iterator[Client]:
    """Start a server on loopback that needs a token and a private CA, and yield its command-line client."""
    ports = {name: free_port() for name in ("https", "serf_lan", "server")}
    ports |= dict.fromkeys(("http", "dns", "serf_wan"), -1)
    certificate = make_certificate(office.folder, "server")
    token = str(uuid.uuid4())
    (token_file := office.folder / "token").write_text(token)
    settings = {
        "server": True,
        "bootstrap": True,
        "bind_addr": "127.0.0.1",
        "client_addr": "127.0.0.2",
        "data_dir": str(office.folder / "consul"),
        "disable_update_check": True,
        "performance": {"raft_multiplier": 1},
        "ports": ports,
        "cert_file": str(certificate),
        "key_file": str(certificate.with_suffix(".key")),
        "primary_datacenter": "dc1",
        "acl": {"enabled": True, "default_policy": "deny", "tokens": {"master": token, "agent": token}},
    }
    (file := office.folder / "consul.json").write_text(json.dumps(settings))
    access = {
        "CONSUL_HTTP_ADDR": f"https://127.0.0.2:{ports['https']}",
        "CONSUL_HTTP_TOKEN_FILE": str(token_file),
        "CONSUL_CACERT": str(certificate),
    }
    office.environment |= {f"HASTEWARD_{name}": value for name, value in access.items()}

    def client(*words: str) -> str:
        environment = os.environ | access
        return subprocess.run(
            ["consul", *words], env=environment, capture_output=True, text=True, check=False
        ).stdout

    with subprocess.Popen(["consul", "agent", f"-config-file={file}"], text=True) as server:
        try:
            until(lambda: "Success" in client("kv", "put", "colour", "blue"), server)
            yield client
        finally:
            server.kill()


@pytest.mark.servers
@pytest.mark.always
@needs_consul
def test_it_backs_up_verifies_restores_and_runs_on_a_schedule(office: Office, consul: Client) -> None:
    def run(line: str) -> str:
        done = office(*shlex.split(line.partition("hasteward ")[2]))
        assert done.returncode == 0, done.stderr
        return done.stdout

    backup, verify, restore = first_block(GUIDE, "console").splitlines()
    run(backup)
    assert "loads, but was not compared" in run(verify)
    consul("kv", "put", "colour", "grey")
    consul("kv", "put", "new", "key")

    (way_back,) = re.findall("next: (hasteward restore .*)", run(restore))
    assert consul("kv", "get", "-recurse") == "colour:blue\n"
    run(f"{way_back} --yes")
    assert consul("kv", "get", "-recurse") == "colour:grey\nnew:key\n"

    jobs = "".join(f'[jobs.{name}]\nschedule = "0 3 * * *"\n' for name in ("backup", "verify"))
    office.configured(f'[clusters.main]\nengine = "consul"\nvia = ""\n{jobs}')
    run("hasteward run --due")
    run("hasteward triage -c main")
    listed = office.data("get", "backups", "-e", "consul", "--type", "backup")["backups"]
    assert [backup["verdict"] for backup in listed] == ["loads", "loads"]


@pytest.mark.servers
@pytest.mark.timeout(600)
@needs_consul
def test_it_passes_the_conformance_test_of_the_guide(tmp_path: Path) -> None:
    _, engine, test, *_ = GUIDE.read_text(encoding="utf-8").split("```python\n")
    (tmp_path / "hasteward_consul.py").write_text(engine.partition("```")[0])
    (tmp_path / "test_conformance.py").write_text(test.partition("```")[0])

    command = [sys.executable, "-m", "pytest", "--verbose", "--show-capture=no"]
    done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)

    assert done.returncode == 0, done.stdout
    for subject in ("dry_run_of_a_backup", "dry_run_of_a_restore", "same_evidence", "the_old_or_the_new"):
        assert re.search(rf"{subject}\w* PASSED", done.stdout)
