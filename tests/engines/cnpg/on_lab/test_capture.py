"""`capture` saves running and stopped members of a real cluster, and leaves them as they are."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward_lab.scenarios import load, run

from tests.engines.cnpg.support.real_kit import CLUSTER, picture, tool

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]


def test_commits_that_only_a_stopped_member_has_can_be_read_from_its_capture(tmp_path: Path) -> None:
    scenario = load.scenario("stopped-primary-ahead")
    with run.start(scenario, None, keep=False, say=lambda _message: None) as lab:
        run.reach(lab, scenario)
        hasteward = tool(lab, tmp_path, role="repair").hasteward
        before = (picture(lab), lab.chaos.digests("pg-1"))

        captured = hasteward.json("capture", *CLUSTER)["captured"]

        assert {member["member"]: member["files"] for member in captured} == {
            "pg-1": True,
            "pg-2": False,
            "pg-3": False,
        }
        assert (picture(lab), lab.chaos.digests("pg-1")) == before
        dumps = [hasteward.told("export", *CLUSTER, "-i", number, "-o", "-")[0] for number in "12"]
        assert ["unsent" in dump for dump in dumps] == [True, False]
