"""The timer's jobs and the console's API, on a machine with a configuration file."""

from __future__ import annotations

import json
import os
import subprocess
import time
import urllib.request
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from machine import metered
from measure import Taken

#: between two requests for a page that is not complete
RENEWAL_SECONDS = 0.25


def configured(folder: Path, environment: Mapping[str, str], sections: str) -> dict[str, str]:
    """Write a configuration file for the repository of this environment. Return what leads to the file."""
    file, password = folder / "config.toml", folder / "password"
    for private in (file, password):
        private.touch(mode=0o600)
    password.write_text(environment["RESTIC_PASSWORD"])
    location = environment["HASTEWARD_BACKUPS_PATH"]
    file.write_text(f'backups_path = "{location}"\nrestic_password_file = "{password}"\n{sections}')
    caches = {name: value for name, value in environment.items() if name.endswith(("_HOME", "_DIR"))}
    return caches | {"HASTEWARD_CONFIG": str(file)}


@dataclass(frozen=True, slots=True)
class Console:
    url: str
    token: str

    def call(self, path: str, body: object = None) -> bytes:
        """Send a GET, or a POST if there is a body."""
        headers = {"Authorization": f"Bearer {self.token}", "Content-Type": "application/json"}
        data = None if body is None else json.dumps(body).encode()
        with urllib.request.urlopen(urllib.request.Request(self.url + path, data, headers)) as answer:  # noqa: S310 (ours)
            return answer.read()

    def page(self, path: str) -> str:
        """Return a page once no part of it is awaited."""
        while "data-waiting" in (page := self.call(path).decode()):
            time.sleep(RENEWAL_SECONDS)
        return page

    def wait_until_read(self) -> None:
        """Wait for the end of the first reading of the repositories and the clusters."""
        while json.loads(self.call("/api/v1/overview"))["time"] is None:
            time.sleep(RENEWAL_SECONDS)

    def carry_out(self, action: str, cluster: str, **form: str) -> Taken:
        """Ask for a plan, confirm it, and follow the run to its end."""
        with metered() as usage:
            plan = json.loads(self.call(f"/api/v1/plans/{action}", {"cluster": cluster, **form}))
            run = json.loads(self.call("/api/v1/runs", {"plan": plan["id"], "name": cluster}))
            self.call(f"/api/v1/runs/{run['id']}/events")
        ended = json.loads(self.call(f"/api/v1/runs/{run['id']}"))
        assert ended["run"]["state"] == "done", ended
        return Taken(usage.wall, usage.cpu, usage.processes)


@contextmanager
def console(environment: Mapping[str, str], cluster: str) -> Iterator[Console]:
    """Start a console, and wait until it knows the cluster."""
    argv = ["hasteward", "console", "--listen=127.0.0.1:0"]
    with subprocess.Popen(
        argv, env=os.environ | environment, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True
    ) as process:
        try:
            assert process.stdout
            served = Console(*process.stdout.readline().strip().split("/login#"))
            while f'"{cluster}"'.encode() not in served.call("/api/v1/overview"):
                time.sleep(0.1)
            yield served
        finally:
            process.terminate()
