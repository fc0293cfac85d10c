"""Restore drills in a lab, by the command line."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path
from typing import Any, Self

from hasteward_lab.conformance import cheap_repository
from hasteward_lab.lab import Lab

NAMESPACE = "drills"


class Drills:
    """A lab with a namespace for drills, and hasteward's command line on it."""

    def __init__(self, lab: Lab, folder: Path, *where: str) -> None:
        self.lab = lab
        self.where = where
        body = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
        lab.client.call("POST", "/api/v1/namespaces", body)
        own = {name: value for name, value in os.environ.items() if not name.startswith(("HASTE", "RESTIC"))}
        self.environment = own | {
            "KUBECONFIG": str(lab.kubeconfig),
            "HASTEWARD_BACKUPS_PATH": str(folder / "repository"),
            "RESTIC_PASSWORD": "x",
            "XDG_STATE_HOME": str(folder / "state"),
        }

    def hasteward(self, *words: str, status: int = 0) -> Any:
        """Run a command; its JSON."""
        done = subprocess.run(
            ["hasteward", *words, "--output", "json"],
            env=self.environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == status, done.stdout + done.stderr
        return json.loads(done.stdout)

    def verify(self, *more: str, status: int = 0) -> Any:
        """A drill of the newest backup."""
        return self.hasteward("verify", *self.where, "--scratch-namespace", NAMESPACE, *more, status=status)

    def left(self) -> list[str]:
        """The pods and claims left in the drill namespace."""
        kinds = ("pods", "persistentvolumeclaims")
        rows = [self.lab.client.call("GET", f"/api/v1/namespaces/{NAMESPACE}/{kind}") for kind in kinds]
        return [item["metadata"]["name"] for row in rows for item in row["items"]]

    def saved(self) -> Self:
        """Create the repository and take one backup."""
        cheap_repository(Path(self.environment["HASTEWARD_BACKUPS_PATH"]), "x")
        self.hasteward("backup", *self.where)
        return self
