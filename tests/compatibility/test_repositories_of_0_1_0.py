"""Repositories that 0.1.0 (c10b297) has made, one per engine: listed, proven, exported and restored.

`repositories/*.tar.xz` were written by `init` and `backup` of that commit, from labs with fifty rows. Their
password is "released".
"""

from __future__ import annotations

import hashlib
import json
import os
import subprocess
import sys
import tarfile
from pathlib import Path
from typing import Any

import pytest

from hasteward_lab.lab import Lab

STORED = Path(__file__).with_name("repositories")
WHERE = {
    "cnpg": ("-e", "cnpg", "-n", "db", "-c", "pg"),
    "files": (
        "-e",
        "standalone",
        "-n",
        "here",
        "-c",
        "box",
        "--via",
        "",
        "--db-type",
        "files",
        "--path",
        "/x",
    ),
    "galera": ("-e", "galera", "-n", "db", "-c", "db"),
    "vault": ("-e", "vault", "-n", "db", "-c", "pg"),
}


class Store:
    """One of them, unpacked."""

    def __init__(self, name: str, folder: Path) -> None:
        with tarfile.open(STORED / f"{name}.tar.xz") as packed:
            packed.extractall(folder, filter="data")
        self.path = folder / name
        self.environment = {
            "PATH": os.environ["PATH"],
            "HOME": str(folder),
            "RESTIC_PASSWORD": "released",
            "HASTEWARD_BACKUPS_PATH": str(self.path),
        }

    def __call__(self, *argv: str, **variables: str) -> Any:
        """The data that a command answers with."""
        done = subprocess.run(
            [sys.executable, "-m", "hasteward.cli.main", *argv, "--output", "json"],
            env=self.environment | variables,
            capture_output=True,
            text=True,
            check=False,
        )
        assert done.returncode == 0, done.stderr
        return json.loads(done.stdout)["data"]


@pytest.mark.parametrize(
    "name",
    [
        "files",
        "vault",
        pytest.param("cnpg", marks=pytest.mark.long),
        pytest.param("galera", marks=pytest.mark.long),
    ],
)
def test_it_is_listed_as_proven_and_exported_byte_by_byte(name: str, tmp_path: Path) -> None:
    store = Store(name, tmp_path)

    (backup,) = store("get", "backups")["backups"]
    written = store("export", *WHERE[name], "-o", str(tmp_path / "dump"))

    assert (backup["proven"], written["proven"], written["size"]) == (True, True, backup["size"])
    restic = ["restic", "-r", store.path, "dump", "--no-lock", backup["id"], f"/{backup['path']}"]
    stored = subprocess.run(restic, env=store.environment, capture_output=True, check=True, timeout=60).stdout
    assert hashlib.sha256((tmp_path / "dump").read_bytes()).digest() == hashlib.sha256(stored).digest()


@pytest.mark.servers
def test_postgresql_gets_its_rows_back(tmp_path: Path) -> None:
    store = Store("cnpg", tmp_path)
    with Lab.up() as lab:
        flags = ("-e", "cnpg", "-n", lab.namespace, "-c", lab.cluster, "--yes")
        store("restore", *flags, KUBECONFIG=str(lab.kubeconfig))
        assert lab.psql(lab.primary, "SELECT count(*), max(s) FROM t", "app") == "50|row 9"


@pytest.mark.servers
def test_mariadb_gets_its_rows_back(tmp_path: Path) -> None:
    store = Store("galera", tmp_path)
    with Lab.up(part="mariadb") as lab:
        flags = ("-e", "galera", "-n", lab.namespace, "-c", lab.cluster, "--yes")
        store("restore", *flags, KUBECONFIG=str(lab.kubeconfig))
        assert lab.mariadb("db-0", "SELECT COUNT(*), MAX(s) FROM t", "shop") == "50\trow 9"


@pytest.mark.parametrize(
    ("name", "place", "entries"),
    [
        ("cnpg", ["app"], [("public.t", None)]),
        ("files", ["/tmp/fixdata"], [("a.txt", 4), ("sub", None)]),
        pytest.param("galera", ["shop"], [("t", None)], marks=pytest.mark.long),
    ],
)
def test_what_it_holds_is_listed(name: str, place: list[str], entries: list[Any], tmp_path: Path) -> None:
    listed = Store(name, tmp_path)("ls", *place)["entries"]

    assert [(entry["name"], entry["size"]) for entry in listed] == entries
