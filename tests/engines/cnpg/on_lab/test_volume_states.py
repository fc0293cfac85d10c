"""Every state of a member's volume has a way out, on real servers. The cases of a lab share its cluster."""

from __future__ import annotations

import contextlib
import json
import tarfile
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
from way_out import Way, way_out

from hasteward_cnpg.resources import DATA_DIRECTORY
from hasteward_lab.conformance import Hasteward, cheap_repository
from hasteward_lab.lab import Lab
from hasteward_lab.state import LabError
from hasteward_lab.walker import Patient

from tests.engines.cnpg.support.real_kit import CLUSTER, SETTLES_WITHIN

pytestmark = [pytest.mark.servers, pytest.mark.timeout(1500)]

#: what happens in the data directory
DAMAGE = {
    "emptied": "find . -mindepth 1 -delete",
    "removed": 'rm -r "$PWD"',
    "moved aside": 'mv "$PWD" "$PWD.before"',
    "configuration": "find . -mindepth 1 ! -name '*.conf' -delete",
    "without global": "rm -r global PG_VERSION",
    "without base": "rm -r base PG_VERSION",
    "half copied": "rm -r global/pg_control pg_wal/0* pg_xact && touch backup_label",
    "no logins": "rm global/pg_filenode.map",
    "without a database": "rm -r base/1",
    "unreadable": "chmod 0 global/pg_control",
}


@dataclass
class Site:
    """A lab, and the rows that its clients have committed."""

    lab: Lab
    patient: Patient
    acknowledged: set[str]

    def damage(self, member: str, state: str) -> None:
        """Commit a row, damage the member's files under its server, and wait until triage has a verdict."""
        lab = self.lab
        lab.wait_ready(timeout=SETTLES_WITHIN)
        mark = f"row-{len(self.acknowledged)}"
        lab.psql(lab.primary, "CREATE TABLE IF NOT EXISTS marks (m text)")
        lab.psql(lab.primary, f"INSERT INTO marks VALUES ('{mark}')")  # noqa: S608  ours
        self.acknowledged.add(mark)
        lab.wait(lambda: all(mark in (marks or ()) for marks in _held(lab).values()), SETTLES_WITHIN)
        done = lab.exec(member, ["sh", "-c", f"cd {DATA_DIRECTORY} && {DAMAGE[state]}"])
        assert done.returncode == 0, done.stderr
        if state not in {"no logins", "without a database"}:
            lab.kill(member)  # instead of waiting until the server ends itself
        deadline = time.monotonic() + 2 * SETTLES_WITHIN
        while self._is_early(member):
            assert time.monotonic() < deadline
            time.sleep(2)

    def _is_early(self, member: str) -> bool:
        output = self.patient.hasteward("triage", *CLUSTER, "--output", "json").stdout
        findings = json.loads(output)["data"]["diagnoses"]
        if any(finding["id"] == "cnpg-member-returning" for finding in findings):
            return True
        return not any(
            finding["member"] == member and finding["severity"] == "critical" for finding in findings
        )

    def walk(self, choice: int = 0) -> Way:
        way = way_out(self.patient, choice=choice)
        print("\n\n".join(way.transcript))  # shown with -rP
        return way

    def captures(self) -> int:
        return sum(backup["type"] == "diverged" for backup in self.patient.hasteward.backups())


def _held(lab: Lab) -> dict[str, set[str] | None]:
    held: dict[str, set[str] | None] = {}
    for member in lab.cluster_object()["status"]["instanceNames"]:
        try:
            held[member] = set(lab.psql(member, "SELECT m FROM marks").split())
        except LabError:
            held[member] = None
    return held


@contextlib.contextmanager
def _site(folder: Path, **spec: object) -> Iterator[Site]:
    with Lab.up(members=2, time_scale=0.4, spec=spec) as lab, Hasteward.on(lab, folder) as tool:
        cheap_repository(tool.repository)
        acknowledged: set[str] = set()
        patient = Patient(tool, CLUSTER, acknowledged, held=lambda: _held(lab), captured=lambda _: set())
        yield Site(lab, patient, acknowledged)


@pytest.fixture(scope="module")
def site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    """A cluster that fails over only after an hour, so that a damaged primary stays the primary."""
    with _site(tmp_path_factory.mktemp("site"), failoverDelay=9000) as shared:
        yield shared


def _replica(lab: Lab) -> str:
    return next(name for name in lab.cluster_object()["status"]["instanceNames"] if name != lab.primary)


@pytest.mark.parametrize(
    ("state", "is_decision", "captures"),
    [
        ("emptied", False, 0),
        ("without global", True, 1),
        ("without a database", True, 0),
        pytest.param("removed", False, 0, marks=pytest.mark.long),
        pytest.param("configuration", False, 1, marks=pytest.mark.long),
        pytest.param("without base", False, 0, marks=pytest.mark.long),
        pytest.param("half copied", True, 1, marks=pytest.mark.long),
        pytest.param("unreadable", True, 0, marks=pytest.mark.long),
    ],
)
def test_a_replica_has_a_way_out(site: Site, state: str, is_decision: bool, captures: int) -> None:
    before = site.captures()
    site.damage(_replica(site.lab), state)

    way = site.walk()

    assert way.commands
    assert (bool(way.decision), site.captures() - before) == (is_decision, captures)


@pytest.mark.long
@pytest.mark.parametrize("state", ["emptied", "removed", "without base", "half copied", "unreadable"])
def test_a_primary_that_the_operator_does_not_replace_has_a_way_out(site: Site, state: str) -> None:
    site.damage(site.lab.primary, state)

    assert site.walk().decision


@pytest.mark.long
def test_a_directory_that_was_moved_aside_outlives_the_repair(site: Site) -> None:
    replica = _replica(site.lab)
    site.damage(replica, "moved aside")

    assert not site.walk().decision
    assert site.lab.exec(replica, ["rm", "-r", f"{DATA_DIRECTORY}.before"]).returncode == 0


@pytest.mark.long
def test_the_wal_volume_of_an_emptied_primary_is_captured_after_the_failover(tmp_path: Path) -> None:
    with _site(tmp_path, walStorage={"size": "384Mi"}) as own:
        own.damage("pg-1", "emptied")
        own.lab.wait(lambda: own.lab.primary == "pg-2", SETTLES_WITHIN)

        assert own.walk().decision

        archive = tmp_path / "files.tar"
        own.patient.hasteward.told("export", *CLUSTER, "-i", "1", "--raw", "-o", str(archive))
        with tarfile.open(archive) as files:
            assert any(name.startswith("./pg_wal/00000001") for name in files.getnames())


@pytest.mark.long
def test_a_damaged_primary_that_stays_ready_has_a_way_out(tmp_path: Path) -> None:
    with _site(tmp_path) as own:
        own.damage("pg-1", "no logins")

        assert own.walk().commands[0].startswith("kubectl delete pod pg-1")
