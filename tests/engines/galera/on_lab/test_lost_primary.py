"""The primary dies while a member waits for its data and the operator is suspended. On real servers."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hasteward_lab.conformance.ledger import Ledger
from hasteward_lab.lab import Lab

from tests.engines.galera.support.galera_site import Site

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(900)]


def service_leads_to(lab: Lab) -> str:
    (service,) = [row for row in lab.get("services") if row["metadata"]["name"] == "db-primary"]
    return str(service["spec"]["selector"]["statefulset.kubernetes.io/pod-name"])


def test_the_primary_service_moves_before_the_repair_ends(galera_lab: Site, tmp_path: Path) -> None:
    galera_lab.settle()
    lab = galera_lab.lab
    site = Site(lab, tmp_path, patience=600)
    site.lead("db-0")
    old_uid = lab.pod("db-2")["metadata"]["uid"]

    def has_new_pod() -> bool:
        pods = [pod["metadata"] for pod in lab.get("pods")]
        return any(pod["name"] == "db-2" and pod["uid"] != old_uid for pod in pods)

    with ThreadPoolExecutor() as pool:
        repair = pool.submit(site.hasteward, "repair", "-i", "2", "--force", "--yes", "--no-escrow")
        lab.wait(lambda: repair.done() or has_new_pod(), 300)
        lab.stop("db-2")  # stands for a transfer of hours
        lab.shut_down("db-0")
        try:
            lab.wait(lambda: service_leads_to(lab) == "db-1", 90)
            assert not repair.done()
        finally:
            lab.start("db-0")
            lab.start("db-2")
        repair.result()

    with Ledger(site) as ledger:
        site.settle()
    site.is_well(ledger)
