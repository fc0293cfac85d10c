"""A split brain on real Galera members: the repair, and then the rows that only the losing branch had."""

from __future__ import annotations

import shlex
from pathlib import Path

import pytest
from galera_site import Site, broken
from test_real_scenarios import SPLIT, captured_marks, outcome, repaired

from hasteward_lab.scenarios import load

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(900)]


def scratch_pods(site: Site) -> list[str]:
    names = [pod["metadata"]["name"] for pod in site.lab.get("pods")]
    return [name for name in names if "-scratch-" in name]


def kill_at(site: Site, argv: list[str], progress: str) -> None:
    assert site.tool is not None
    process = site.tool.start(*argv)
    assert process.stderr is not None
    assert any(progress in line for line in process.stderr)
    process.kill()
    process.communicate()


def test_the_command_of_a_repair_shows_the_rows_in_the_files_of_the_losing_branch(tmp_path: Path) -> None:
    with broken(load.scenario("galera-same-uuid-split"), tmp_path) as site:
        assert site.tool is not None
        site.sql("db-0", "INSERT INTO shop.item VALUES (100, 'winner')")
        site.sql("db-2", "INSERT INTO shop.item VALUES (100, 'loser'), (101, 'only here')")
        site.lab.operator_up()
        answer, progress = repaired(site, SPLIT)
        assert outcome(answer) == "reseed", progress
        site.settle()
        members = site.pods()
        (branch,) = answer["data"]["branches"]
        command = shlex.split(branch["command"])[1:]

        # the member's own dump needs no permission to create a pod
        dumped = site.hasteward("export", "-i", "2", "-o", "dumped.sql", role="view")
        kill_at(site, command, "recovering the files of db-2")
        abandoned = scratch_pods(site)
        compared = site.tool.answer(*command, HASTEWARD_CONTEXT="repair")
        print(branch, compared, *site.tool.told(*command))
        site.tool.answer(*command, "--database", "shop", "--table", "item", "-o", str(tmp_path / "rows.sql"))
        site.sql("db-0", (tmp_path / "rows.sql").read_text())
        extracted = site.hasteward("export", "-i", "2", "-o", "extracted.sql")

        assert "recovering the files of db-2" in compared["said"]
        assert site.sql("db-0", "SELECT word FROM shop.item WHERE n >= 100") == "winner\nonly here\n"
        assert extracted["data"]["snapshot"] != dumped["data"]["snapshot"]
        assert captured_marks(site, 2, tmp_path) == {"before", "minor"}
        assert len(abandoned) == 1
        assert scratch_pods(site) == abandoned
        assert site.pods() == members

        site.hasteward("restore", "-i", "2", "--database", "shop", "--yes")
        assert site.sql("db-0", "SELECT word FROM shop.item WHERE n >= 100") == "loser\nonly here\n"
