# ruff: noqa: S608 - statements of the tests
"""Saved logs stay whole through `prune` and `copy`, and the other commands know them."""

from __future__ import annotations

import re

import pytest

from tests.engines.sql.mysql.support.binlog_kit import LoggedSite, logged_site

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

ONLY_THE_LAST = ("--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")


def save(site: LoggedSite, number: int) -> None:
    site.sql(f"INSERT INTO a.t VALUES ({number}, '')")
    site.save_logs()


def test_a_copy_of_a_pruned_repository_recovers_alone() -> None:
    with logged_site() as site:
        tool = site.tool
        site.said("backup")
        save(site, 2)
        save(site, 3)
        site.said("backup")
        save(site, 4)

        plan = tool.said("prune", *ONLY_THE_LAST, "--dry-run")
        assert re.search(r"keep +starts the saved logs", plan)
        assert "keep all saved logs, and remove 2 duplicates" in plan
        save(site, 5)
        token = re.findall(r"--confirm (\w+)", plan)[0]
        assert tool.json("prune", *ONLY_THE_LAST, "--confirm", token)["removed"] == []
        assert tool.json("get", "backups")["pieces"] == 2
        assert len(tool.json("prune", *ONLY_THE_LAST, "--keep-logs=0")["removed"]) == 1
        assert re.search(
            r"Saved logs of standalone/here/\S+: from .* UTC to .* UTC\n", tool.said("get", "backups")
        )
        assert tool.json("stats")["clusters"][0]["storedLogs"] > 0

        copy = str(tool.folder / "copy")
        tool.said("init", "--backups-path", copy)
        tool.said("copy", "--to", copy)
        save(site, 6)
        assert "1 piece of saved logs copied, 1 already there" in tool.said("copy", "--to", copy)
        tool.said("prune", "--backups-path", copy)
        assert "nothing new" in tool.said("copy", "--to", copy)
        site.replace_server()
        site.said("restore", "--at", "latest", "--backups-path", copy, "--yes")
        assert site.numbers() == "1,2,3,4,5,6"


def test_a_check_names_a_damaged_piece_and_the_job_saves_it_again() -> None:
    with logged_site() as site:
        tool = site.tool
        site.said("backup")
        save(site, 2)
        site.sql("FLUSH BINARY LOGS")
        site.save_logs()
        before = set(tool.repository.glob("data/*/*"))
        save(site, 3)
        for pack in set(tool.repository.glob("data/*/*")) - before:
            pack.chmod(0o600)
            pack.write_bytes(bytes(16) + pack.read_bytes()[16:])

        text = tool.said("check", "--read-data", status=22)
        assert re.search(
            rf"Saved logs of standalone/here/{site.name}: 1 damaged piece; no recovery gets past", text
        )
        for command in re.findall(r"hasteward (restic .*-- (?:repair packs|forget) [0-9a-f ]+)", text):
            tool.said(*command.split())
        tool.said("check", "--read-data")

        site.save_logs()
        site.replace_server()
        site.said("restore", "--at", "latest", "--yes")
        assert site.numbers() == "1,2,3"
