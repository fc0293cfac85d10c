"""A real ``hasteward console`` in a process of its own, and a machine with directories for it to back up."""

from __future__ import annotations

import contextlib
import json
import os
import shutil
import subprocess
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import requests
from local_servers import free_port

from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_lab.lab import Lab

OPERATE, VIEW = "canary-token-of-olga-5f1c07", "canary-token-of-vera-9b2e44"
PASSWORD = "canary-password-of-the-repository"
#: it would run, or end an attribute or an element, if it were not escaped
HOSTILE = "<img src=x onerror=alert(1)>\"'</td>{{7*7}}&amp;"


@dataclass
class Console:
    """`url` is its origin, and `printed` the line that it has printed."""

    url: str
    printed: str
    process: subprocess.Popen[str]

    def call(self, method: str, path: str, token: str = OPERATE, **more: Any) -> requests.Response:
        headers = ({"Authorization": f"Bearer {token}"} if token else {}) | more.pop("headers", {})
        with requests.Session() as session:
            session.trust_env = False
            return session.request(
                method, self.url + path, headers=headers, allow_redirects=False, timeout=200, **more
            )

    def get(self, path: str, **query: Any) -> Any:
        answer = self.call("GET", f"/api/v1{path}", params=query)
        assert answer.status_code == 200, answer.text
        return answer.json()

    def plan(self, command: str, **fields: Any) -> Any:
        answer = self.call("POST", f"/api/v1/plans/{command}", json=fields)
        assert answer.status_code == 200, answer.text
        return answer.json()

    def confirm(self, plan: Mapping[str, Any]) -> requests.Response:
        return self.call("POST", "/api/v1/runs", json={"plan": plan["id"], "name": plan["nameToType"]})

    def carry_out(self, plan: Mapping[str, Any]) -> Any:
        """Confirm a plan, and return its run when the stream of its events has ended."""
        answer = self.confirm(plan)
        assert answer.status_code == 202, answer.text
        assert self.call("GET", f"{answer.headers['Location']}/events").text.endswith(
            "event: end\ndata: {}\n\n"
        )
        return self.get(f"/runs/{answer.json()['id']}")

    def clusters(self, holds: Any = lambda _: True) -> dict[str, Any]:
        """The clusters by key, once everything was read and `holds` for them."""
        end = time.monotonic() + 200
        while True:
            overview = self.get("/overview")
            found = {one["key"]: one for one in overview["clusters"]}
            pending = any(one["health"]["state"] == "pending" for one in found.values())
            if overview["time"] and not pending and holds(found):
                return found
            assert time.monotonic() < end, overview
            time.sleep(0.2)

    def page(self, path: str) -> str:
        """A page, once no part of it waits for a command."""
        end = time.monotonic() + 200
        while "data-waiting" in (answer := self.call("GET", path)).text:
            assert time.monotonic() < end, answer.text
            time.sleep(0.2)
        assert answer.status_code == 200, answer.text
        return answer.text


def without_settings(**variables: str) -> dict[str, str]:
    """Our environment with these variables, and with no other that leads to a cluster or a repository."""
    own = ("HASTEWARD_", "RESTIC_", "KUBE")
    return {name: value for name, value in os.environ.items() if not name.startswith(own)} | variables


def tokens(folder: Path) -> list[str]:
    """The flags for a file in which olga operates and vera views."""
    (file := folder / "tokens").touch(mode=0o600)
    file.write_text(f"# name, role, token\nolga operate {OPERATE}\nvera view {VIEW}\n")
    return ["--tokens-file", str(file)]


@contextlib.contextmanager
def started(environment: Mapping[str, str], *flags: str) -> Iterator[Console]:
    """Start it on a free port. Afterwards, it must end well, and must have printed no traceback."""
    url = f"http://127.0.0.1:{free_port()}"
    argv = ["hasteward", "console", "--listen", url.removeprefix("http://"), *flags]
    pipe = subprocess.PIPE
    with subprocess.Popen(argv, env=environment, stdout=pipe, stderr=pipe, text=True) as process:
        assert process.stdout
        try:
            if printed := process.stdout.readline().strip():
                yield Console(url, printed, process)
        finally:
            process.terminate()
            errors = process.communicate(timeout=100)[1]
            print(errors)
    assert printed, errors
    assert process.returncode in {0, -9}
    assert "Traceback" not in errors
    assert not [secret for secret in (OPERATE, VIEW, PASSWORD) if secret in errors]


def kubectl(lab: Lab, *argv: str, stdin: str = "") -> str:
    command = ["kubectl", "--kubeconfig", str(lab.kubeconfig), *argv]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout


def published_page(lab: Lab, folder: Path, kind: str, key: str, state: str, finding: str) -> str:
    """The page of a cluster, once an operator with ``mode: repair`` has published this state and finding."""
    group, where = "clinic.hasteward.prplanit.com", ("-n", lab.namespace)
    cluster = (kind, key.rpartition("/")[2], *where)
    spec = {"mode": "repair", "triageSchedule": "* * * * *", "repositories": ["none"]}
    policy = {"apiVersion": f"{group}/v1alpha1", "kind": "BackupPolicy", "metadata": {"name": "watch"}}
    kubectl(lab, "apply", "--server-side", "-k", str(Path(__file__).parents[3] / "deploy" / "crds"))
    kubectl(lab, "apply", "-f", "-", stdin=json.dumps(policy | {"spec": spec}))
    kubectl(lab, "annotate", *cluster, f"{group}/policy=watch")
    with Hasteward.on(lab, folder) as tool:
        ports = (f"--metrics-port={free_port()}", f"--health-port={free_port()}")
        tool.start("serve", "--inside", "--job-namespace", lab.namespace, *where, *ports)
        with started(tool.environment, *tokens(folder), "--published", "--refresh=5", *where) as console:
            path = f"/cluster?name={key}"
            console.clusters(
                lambda found: found[key]["health"]["state"] == state and finding in console.page(path)
            )
            return console.page(path)


@dataclass
class Machine:
    """A configuration whose clusters are directories, which need no server."""

    folder: Path
    environment: dict[str, str]

    @classmethod
    def with_directories(cls, folder: Path, *names: str) -> Machine:
        """The cluster with the nth name has the directory `data(n)`."""
        cheap_repository(folder / "backups", PASSWORD)
        (folder / "password").write_text(PASSWORD)
        variables = {"HASTEWARD_CONFIG": str(folder / "config.toml"), "XDG_STATE_HOME": str(folder / "state")}
        machine = cls(folder, without_settings(HOME=str(folder), **variables))
        command = ["sh", "-c", f"cd {folder}; while [ -e hold ]; do sleep 0.2; done; cat password"]
        text = f"restic_password_command = {json.dumps(command)}\n"
        text += f'[repositories.local]\nbackups_path = "{folder}/backups"\n'
        for number, name in enumerate(names):
            machine.data(number).mkdir()
            (machine.data(number) / "page").write_text("as it was")
            text += (
                f'[clusters.{json.dumps(name)}]\nengine = "standalone"\nnamespace = "office"\nvia = ""\n'
                f'cluster = "files-{number}"\ndb_type = "files"\n'
                f"path = {json.dumps([str(machine.data(number))])}\n"
            )
        (folder / "config.toml").write_text(text)
        return machine

    def data(self, number: int) -> Path:
        """Its name is in plans and logs."""
        return self.folder / f"{number}<img src=x onerror=alert(1)>"

    @contextlib.contextmanager
    def holding(self) -> Iterator[None]:
        """Meanwhile, commands wait for the repository's password."""
        (self.folder / "hold").touch()
        try:
            yield
        finally:
            (self.folder / "hold").unlink()

    def hasteward(self, *argv: str) -> Any:
        """The `data` of a command."""
        argv = (str(shutil.which("hasteward")), *argv, "--output", "json")
        done = subprocess.run(argv, env=self.environment, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout
        return json.loads(done.stdout)["data"]
