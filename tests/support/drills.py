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
        namespace = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": NAMESPACE}}
        lab.client.call("POST", "/api/v1/namespaces", namespace)
        inherited = {
            name: value for name, value in os.environ.items() if not name.startswith(("HASTE", "RESTIC"))
        }
        self.environment = inherited | {
            "KUBECONFIG": str(lab.kubeconfig),
            "HASTEWARD_BACKUPS_PATH": str(folder / "repository"),
            "RESTIC_PASSWORD": "x",
            "XDG_STATE_HOME": str(folder / "state"),
        }

    def hasteward(self, *arguments: str, status: int = 0) -> Any:
        """Run a command, assert its exit status, and return its JSON output."""
        result = subprocess.run(
            ["hasteward", *arguments, "--output", "json"],
            env=self.environment,
            capture_output=True,
            text=True,
            check=False,
        )
        assert result.returncode == status, result.stdout + result.stderr
        return json.loads(result.stdout)

    def verify(self, *flags: str, status: int = 0) -> Any:
        """Run a restore test of the latest backup, and return its JSON output."""
        return self.hasteward("verify", *self.where, "--scratch-namespace", NAMESPACE, *flags, status=status)

    def left(self) -> list[str]:
        """Return the names of the pods and PVCs that are left in the scratch namespace."""
        names = []
        for resource in ("pods", "persistentvolumeclaims"):
            listing = self.lab.client.call("GET", f"/api/v1/namespaces/{NAMESPACE}/{resource}")
            names += [item["metadata"]["name"] for item in listing["items"]]
        return names

    def saved_by_go(self, dump: str, path: str, *tags: str) -> str:
        """Save a dump as the Go program does, and return the snapshot's short id."""
        command = [
            "restic",
            "backup",
            "--repo",
            self.environment["HASTEWARD_BACKUPS_PATH"],
            "--json",
            "--quiet",
        ]
        command += ["--stdin", f"--stdin-filename={path}", *(f"--tag={tag}" for tag in tags)]
        saved = subprocess.run(
            command, input=dump, env=self.environment, capture_output=True, text=True, check=True
        )
        return str(json.loads(saved.stdout)["snapshot_id"][:8])

    def saved(self) -> Self:
        """Create the repository and take one backup."""
        cheap_repository(Path(self.environment["HASTEWARD_BACKUPS_PATH"]), "x")
        self.hasteward("backup", *self.where)
        return self
