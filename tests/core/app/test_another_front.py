"""A front end that bypasses the command line and works on two clusters concurrently."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from hasteward.app.front import (
    Access,
    BackupRequest,
    BackupsRequest,
    ClusterRequest,
    Confirmation,
    InitRequest,
    Job,
    JobsRequest,
    PasswordText,
    RepositoryRequest,
    RestoreRequest,
    TriageRequest,
    World,
    run,
)
from hasteward.domain.cluster import ClusterRef
from hasteward.domain.errors import ExitCode, Refused, WrongPassword
from hasteward.ports.kubernetes import LEASES
from hasteward.testing import ToyWorld

SITES = ("east", "west")


class Steward:
    """Manages one cluster per site, each with its own API server, repository and password."""

    def __init__(self, folder: Path, entries: list[Any]) -> None:
        self.apis = {}
        self.clusters = {}
        for site in SITES:
            cluster, machine = ClusterRef("toy", site, "box"), ToyWorld()
            machine.add(cluster)
            self.apis[site] = machine.kubernetes
            self.clusters[site] = ClusterRequest(cluster, Access(context=site))
        self.world = World(entry_points=lambda: entries, kubernetes=lambda access: self.apis[access.context])
        self.repositories = {
            site: RepositoryRequest(str(folder / site), PasswordText(f"the one of {site}")) for site in SITES
        }

    def look_after(self, site: str) -> dict[str, Any]:
        """Triage a site, and back it up if it is healthy."""
        cluster, repository = self.clusters[site], self.repositories[site]
        run(InitRequest(repository), world=self.world).result()
        triage = run(TriageRequest(cluster), world=self.world).result()
        assert triage.healthy
        backup = run(BackupRequest(cluster, repository), world=self.world).result()
        return {"healthy": triage.cluster.namespace, "snapshot": backup.snapshot}


@pytest.fixture
def steward(cli: Any, tmp_path: Path) -> Steward:
    return Steward(tmp_path, cli.entries)


def test_two_clusters_are_handled_at_once_each_with_its_own_repository(steward: Steward) -> None:
    with ThreadPoolExecutor(len(SITES)) as threads:
        done = dict(zip(SITES, threads.map(steward.look_after, SITES), strict=True))

    for site in SITES:
        listed = run(BackupsRequest(steward.repositories[site]), world=steward.world).result()
        assert [(one.namespace, one.id) for one in listed.backups] == [(site, done[site]["snapshot"])]
        leases = [namespace for title, namespace, _ in steward.apis[site].objects if title == LEASES.title]
        assert leases == [site]
    crossed = RepositoryRequest(steward.repositories["east"].location, steward.repositories["west"].password)
    with pytest.raises(WrongPassword) as refused:
        run(BackupsRequest(crossed), world=steward.world).result()
    assert "the one of" not in f"{refused.value.message}{refused.value.hint}"


def test_a_failed_job_does_not_stop_the_next_one(steward: Steward) -> None:
    run(InitRequest(steward.repositories["west"]), world=steward.world).result()
    jobs = [
        Job(site, "backup", BackupRequest(steward.clusters[site], steward.repositories[site]))
        for site in SITES
    ]

    finished = run(JobsRequest(jobs), world=steward.world)

    assert finished.status == ExitCode.PARTIAL
    assert [(one.name, one.answer.exit_code) for one in finished.result().jobs] == [("east", 10), ("west", 0)]


def test_live_data_is_replaced_only_if_the_front_confirms_it(steward: Steward) -> None:
    steward.look_after("east")
    request = RestoreRequest(steward.clusters["east"], steward.repositories["east"])

    finished = run(request, world=steward.world)
    assert isinstance(finished.error, Refused)
    assert (finished.error.code, '"code": "gate.yes"' in finished.report()) == ("gate.yes", True)
    planned = run(request, world=steward.world, confirmation=Confirmation(dry_run=True)).result()
    assert (planned.dry_run, planned.plan.gives_up) == (True, ("what is live in box",))
    done = run(request, world=steward.world, confirmation=Confirmation(agreed=True)).result()
    assert done.restored == ("box",)
    assert done.undo.startswith("hasteward undo ")
