"""Releases that know no point-in-time recovery do not take its snapshot for a backup.

They run from their own source, out of git. The repository has backups of four and three days ago, and a
recovered snapshot of today. Their ``diff`` and ``get repositories`` do show it as the newest.

`985aa077/recovered.tar.xz` has a backup and a recovered snapshot of that release, and its list of them.
"""

from __future__ import annotations

import json
import sys
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest
from own_machine import Machine
from real_restic import PASSWORD, write_repository
from toy_cli import CLUSTER

from tests.compatibility.released_files import check_out, unpack

HERE = Path(__file__).parent
ROOT = HERE.parents[1]


@dataclass
class Release:
    machine: Machine
    source: Path

    def __call__(self, *argv: str, days_ago: int = 0, status: int = 0, repository: str = "first") -> Any:
        done = self.machine.run(
            *(sys.executable, HERE / "toy_program.py", str(days_ago), *argv),
            *("--backups-path", self.machine.folder / repository, "--output", "json"),
            PYTHONPATH=str(self.source / "core/src"),
            RESTIC_PASSWORD=PASSWORD,
        )
        assert done.returncode == status, done.stdout + done.stderr
        return json.loads(done.stdout)["data"]


@pytest.fixture(scope="module", params=["4866807c", pytest.param("9cbf24b9", marks=pytest.mark.long)])
def release(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Release:
    folder = tmp_path_factory.mktemp("release")
    check_out(request.param, folder)
    write_repository(folder / "first", PASSWORD)
    return Release(Machine(folder), folder)


@pytest.fixture(scope="module")
def snapshots(release: Release) -> list[dict[str, Any]]:
    """As the release lists them, newest first."""
    for days in (4, 3):
        release("backup", *CLUSTER, days_ago=days)
    Release(release.machine, ROOT)("restore", *CLUSTER, "--at", "2 minutes ago", "--yes")
    rows: list[dict[str, Any]] = release("get", "backups", *CLUSTER)["backups"]
    assert [row["type"] for row in rows if row["proven"]] == ["recovered", "backup", "backup"]
    assert "expires" not in rows[0], "today's code has answered"
    return rows


@pytest.mark.parametrize("command", ["restore --yes", "export -o dump.gz", "verify --scratch-namespace db"])
def test_latest_is_the_last_backup(release: Release, snapshots: list[Any], command: str) -> None:
    assert release(*command.split(), *CLUSTER)["snapshot"] == snapshots[1]["id"]


@pytest.mark.usefixtures("snapshots")
def test_late_backups_stay_late(release: Release) -> None:
    (cluster,) = release("get", "status", "--fleet", "--max-age", "1d", status=20)["fleet"]["clusters"]

    assert cluster["state"] == "late"


def test_a_copy_keeps_its_expiry_and_a_prune_the_last_backup(release: Release, snapshots: list[Any]) -> None:
    release("copy", "--to", str(write_repository(release.machine.folder / "second", PASSWORD)))
    nothing_else = (f"--keep-{period}=0" for period in ("daily", "weekly", "monthly"))

    release("prune", "--type=all", "--keep-last=1", *nothing_else, "--yes", repository="second")

    left = Release(release.machine, ROOT)("get", "backups", *CLUSTER, repository="second")["backups"]
    assert [row["run"] for row in left] == [row["run"] for row in snapshots[:2]]
    assert left[0]["expires"]


def test_a_recovered_snapshot_of_985aa077_keeps_its_expiry_and_is_restored_only_by_name(
    tmp_path: Path,
) -> None:
    unpack("985aa077", "recovered.tar.xz", tmp_path)
    recovered, backup = json.loads((tmp_path / "backups.json").read_text())["backups"]
    today = Release(Machine(tmp_path), ROOT)

    listed = today("get", "backups", *CLUSTER)["backups"][0]
    by_name = today("restore", *CLUSTER, "--snapshot", recovered["id"], "--yes")
    latest = today("restore", *CLUSTER, "--yes")

    assert {field: listed[field] for field in recovered} == recovered
    assert (by_name["snapshot"], latest["snapshot"]) == (recovered["id"], backup["id"])
