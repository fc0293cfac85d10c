"""`capture` saves running and stopped members of a real cluster, and leaves them as they are."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward_lab.conformance.picture import nothing_of_ours
from hasteward_lab.scenarios import load

from tests.engines.galera.support.galera_site import MEMBERS, broken

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


def test_the_members_of_a_dead_cluster_are_saved_and_their_rows_can_be_read(tmp_path: Path) -> None:
    with broken(load.scenario("galera-all-killed-one-behind"), tmp_path) as site:
        before = (site.declared(), site.pods(), site.lab.chaos.digests())

        captured = site.hasteward("capture")["data"]["captured"]

        assert {member["member"]: member["files"] for member in captured} == dict.fromkeys(MEMBERS, True)
        assert (site.declared(), site.pods(), site.lab.chaos.digests()) == before
        nothing_of_ours(site.lab)
        site.hasteward("export", "-i", "0", "-o", str(tmp_path / "0.sql"))
        assert "\N{HOT BEVERAGE}" in (tmp_path / "0.sql").read_text()
