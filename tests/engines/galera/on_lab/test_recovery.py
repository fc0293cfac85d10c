"""`repair` beside the operator's own recovery, on real servers."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from hasteward_lab.mariadb import hand
from hasteward_lab.state import LabError

from tests.engines.galera.support.galera_site import MEMBERS, Site

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

EVERY_COMMIT = dict.fromkeys(MEMBERS, frozenset({0, 1, 2}))


@contextlib.contextmanager
def all_pods_deleted(folder: Path, level: str) -> Iterator[Site]:
    """db-1 stops last, with a commit that the others lack. The operator is down until the servers wait."""
    with hand.well(level=level) as lab:
        site = Site(lab, folder, patience=400)
        site.fill()
        site.hasteward("init")
        lab.operator_down()
        site.writes_to = "db-1"
        for number, pod in enumerate(("db-0", "db-2", "db-1")):
            site.commit(number)
            lab.shut_down(pod)
        replace_pods(site)
        yield site


def replace_pods(site: Site) -> None:
    lab, before = site.lab, set(site.pods().values())
    for pod in MEMBERS:
        lab.delete_pod(pod)
    lab.wait(lambda: len(set(site.pods().values()) - before) == len(MEMBERS), 60)
    lab.wait(lambda: all("gcomm: connecting to group" in log_of(site, pod) for pod in MEMBERS), 60)


def primary_endpoints(site: Site) -> list[str]:
    """The pods that clients of the primary Service reach."""
    body = site.lab.client.call("GET", "/api/v1/namespaces/db/endpoints/db-primary")
    return [row["targetRef"]["name"] for subset in body["subsets"] for row in subset.get("addresses", ())]


def log_of(site: Site, pod: str) -> str:
    try:
        return site.lab.chaos.log(pod)
    except LabError:  # the pod is being replaced
        return ""


def await_bootstrap_from(site: Site, pod: str) -> None:
    """Wait no further: on a busy machine the lab's operator can go on to lose the quorum by its deletions."""
    site.lab.wait(lambda: "New COMPONENT: primary = yes" in log_of(site, pod), 200)


@pytest.mark.parametrize("level", [pytest.param("26.6", marks=pytest.mark.long), "26.10"])
def test_a_correct_recovery_is_only_watched(level: str, tmp_path: Path) -> None:
    with all_pods_deleted(tmp_path, level) as site:
        assert site.tool is not None
        hand.latch(site.lab)
        site.lab.clear_audit()
        repair = site.tool.start("repair", *site.where)
        assert repair.stderr is not None
        watching = next((line for line in repair.stderr if "watching" in line), "")
        site.lab.operator_up()
        await_bootstrap_from(site, "db-1")
        still_watches = repair.poll() is None
        repair.terminate()
        _, progress = repair.communicate()

        assert "from db-1, which stopped last" in watching
        assert still_watches, progress
        ours = [row for row in site.lab.audit() if row["user"].endswith(":hasteward-repair")]
        assert {"get", "patch"} & {row["verb"] for row in ours} == {"get"}, progress


def test_a_recovery_without_evidence_is_fenced_and_the_cluster_is_started(tmp_path: Path) -> None:
    with all_pods_deleted(tmp_path, "26.6") as site:
        assert site.tool is not None
        site.lab.chaos.lose("db-0", "galera.cache")
        replace_pods(site)  # neither a log nor the cache has the position of db-0
        hand.latch(site.lab)
        repair = site.tool.start("repair", *site.where)
        site.lab.wait(lambda: site.lab.cluster_object()["spec"].get("suspend"), 60)
        site.lab.operator_up()
        site.lab.wait(lambda: bool(primary_endpoints(site)) or repair.poll() is not None, 300)
        first_endpoints, was_suspended = (
            primary_endpoints(site),
            site.lab.cluster_object()["spec"].get("suspend"),
        )
        output, progress = repair.communicate()

        assert repair.returncode == 0, progress + output
        assert progress.count("reading the files of") == len(MEMBERS), progress
        assert site.committed() == EVERY_COMMIT
        assert (first_endpoints, was_suspended, site.lab.primary) == (["db-1"], True, "db-1"), progress
        published = [row for row in site.lab.get("services") if row["spec"].get("publishNotReadyAddresses")]
        assert [row["metadata"]["name"] for row in published] == ["db-internal"]


def set_disk_space(site: Site, amount: str | None) -> None:
    """Let every node advertise this much `ephemeral-storage`. With None, no pod that requests some fits."""
    for node in site.lab.client.call("GET", "/api/v1/nodes")["items"]:
        patch = {"status": {"allocatable": {"ephemeral-storage": amount}}}
        site.lab.client.call("PATCH", f"/api/v1/nodes/{node['metadata']['name']}/status", patch)


def test_nodes_without_room_leave_the_outage_to_the_operator(tmp_path: Path) -> None:
    with all_pods_deleted(tmp_path, "26.6") as site:
        assert site.tool is not None
        set_disk_space(site, None)
        before = (site.pods(), site.declared())

        (refusal,) = site.hasteward("repair", status=21)["errors"]

        assert refusal["code"] == "helper.would_not_start"
        assert "Insufficient ephemeral-storage" in refusal["message"]
        assert (site.pods(), site.declared()) == before
        site.lab.operator_up()
        await_bootstrap_from(site, "db-1")


@pytest.mark.long
def test_a_cluster_goes_back_to_the_operator_if_the_room_goes_after_the_trial(tmp_path: Path) -> None:
    with all_pods_deleted(tmp_path, "26.6") as site:
        assert site.tool is not None
        repair = site.tool.start("repair", *site.where)
        site.lab.wait(lambda: site.lab.cluster_object()["spec"].get("suspend"), 60)
        set_disk_space(site, "1Gi")
        site.lab.operator_up()
        output, progress = repair.communicate()

        assert repair.returncode == 21, progress + output
        assert "goes back to its operator unexamined" in progress
        assert "delete PVC" not in progress + output
        await_bootstrap_from(site, "db-1")
