"""Runs the page "Disaster recovery" as written: the lab that made the backup is gone, a new one is empty."""

from __future__ import annotations

import json
import os
import shutil
import sys
from pathlib import Path

import pytest
from pages import run_in_shell, steps, unprinted_lines

from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_lab.lab import Lab

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

PAGE = (Path(__file__).parents[2] / "docs/recovery/disaster.md").read_text(encoding="utf-8")
FILL = "CREATE TABLE t (n int PRIMARY KEY, word text); INSERT INTO t VALUES (1, 'one'), (20, 'twenty');"


@pytest.fixture(scope="module")
def kept(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """All that is left: a folder with the off-site copy and the password."""
    before, kept = tmp_path_factory.mktemp("before"), tmp_path_factory.mktemp("kept")
    with Lab.up(members=1, namespace="shop") as lab, Hasteward.on(lab, before) as tool:
        lab.psql(lab.primary, FILL, "app")
        cheap_repository(tool.repository)
        cheap_repository(kept / "offsite")
        tool.told("backup", "-c", "pg", "-n", "shop")
        tool.told("copy", "--to", str(kept / "offsite"))
    shutil.copy(before / "password", kept / ".restic-password")
    shutil.rmtree(before)
    return kept


@pytest.mark.parametrize(
    ("section", "namespace", "name"),
    [
        ("Restore under the old names", "shop", "pg"),
        pytest.param("Restore under new names", "store", "main", marks=pytest.mark.long),
    ],
)
def test_the_database_comes_back(kept: Path, tmp_path: Path, section: str, namespace: str, name: str) -> None:
    titles = ("Open the off-site copy", section)
    found = [
        one for title in titles for one in steps(PAGE.partition(f"\n## {title}\n")[2].partition("\n## ")[0])
    ]
    commands = [one.command.replace("s3:https://s3.example.com", str(kept)) for one in found]
    shutil.copy(kept / ".restic-password", tmp_path)
    (tmp_path / "offsite.env").touch(mode=0o600)
    (tmp_path / "offsite.env").write_text("AWS_ACCESS_KEY_ID=offsite\nAWS_SECRET_ACCESS_KEY=not-a-secret\n")

    # a lab comes up with its one cluster, so the manifest that is applied is that of this cluster
    with Lab.up(members=1, namespace=namespace, cluster=name) as lab:
        manifest = {key: lab.cluster_object()[key] for key in ("apiVersion", "kind", "spec")}
        manifest["metadata"] = {"name": name, "namespace": namespace}
        (tmp_path / f"{namespace}-{name}.yaml").write_text(json.dumps(manifest))
        path = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
        environment = {"HOME": str(tmp_path), "PATH": path, "KUBECONFIG": str(lab.kubeconfig)}

        statuses, said = run_in_shell(commands, tmp_path, environment, interpreter="bash")

        assert statuses == [0] * len(found), "".join(said)
        assert list(unprinted_lines(found, said)) == []
        assert (
            lab.psql(lab.primary, "SELECT count(*), sum(n), max(word) FROM t", "app").strip() == "2|21|twenty"
        )
