"""Repairs of one member on three real servers, by command line and under write load."""

from __future__ import annotations

from pathlib import Path

import pytest
from galera_site import MEMBERS, Site

from hasteward_lab.conformance.ledger import Ledger

pytestmark = [pytest.mark.servers, pytest.mark.wide, pytest.mark.timeout(600)]


@pytest.fixture
def site(galera_lab: Site, tmp_path: Path) -> Site:
    galera_lab.settle()
    return Site(galera_lab.lab, tmp_path, patience=400)


def test_a_primary_that_is_a_second_empty_cluster_is_brought_back_while_the_others_serve(site: Site) -> None:
    """All pods are ready, and the operator sends clients to a server without their tables."""
    site.lead("db-0")
    site.found_a_cluster("db-0")

    with Ledger(site) as ledger:
        answer = site.hasteward("repair", "--yes", "--no-escrow")

    site.is_well(ledger)
    assert [one["member"] for one in answer["data"]["treated"]] == ["db-0"]
    assert site.lab.primary in MEMBERS[1:]
