"""Today's code continues the gaps, acceptances and restores that 985aa077 has recorded.

`gaps.tar.xz` has the disks /srv and /mnt of a host, and that release's answers to ``get``:

- `site` was backed up, lost its file `rows`, and was backed up again. The gap ``backup.shrunk`` is open.
- `archive` has the same history, but its gap was accepted.
- `wiki` was restored twice: over a page with the text "first", and then over one with "second".
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from own_machine import NOBODY, Machine

from tests.compatibility.released_files import unpack

ROWS = "row\n" * 500_000
ONLY_THE_LAST = ("--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")


class UpgradedHost(Machine):
    def answer(self, *argv: str, status: int = 0) -> Any:
        """Run a command of today, and return the data of its answer."""
        options = ("--config", "/srv/config.toml", "--output", "json")
        done = self.run("hasteward", *argv, *options, RESTIC_PASSWORD="released")
        assert done.returncode == status, done.stdout + done.stderr
        return json.loads(done.stdout)["data"]

    def released_answer(self, cluster: str) -> Any:
        return json.loads((self.folder / f"{cluster}.json").read_text())["data"]


@pytest.fixture
def host(tmp_path: Path) -> UpgradedHost:
    unpack("985aa077", "gaps.tar.xz", tmp_path)
    return UpgradedHost(tmp_path, uid=NOBODY, name="web1")


def columns(rows: list[Any], *names: str) -> list[dict[str, Any]]:
    return [{name: row[name] for name in names} for row in rows]


def gaps_of(backup: Any) -> list[dict[str, Any]]:
    return columns(backup["gaps"], "id", "code", "since", "accepted", "lastWithout")


def test_an_open_gap_continues_and_keeps_its_last_good_backup_until_the_data_is_back(
    host: UpgradedHost,
) -> None:
    released = host.released_answer("site")
    shrunk, good = released["backups"]

    host.answer("backup", "-c", "site", status=5)
    host.answer("prune", "-c", "site", *ONLY_THE_LAST, "--yes")

    listed = host.answer("get", "backups", "-c", "site")
    newest = listed["backups"][0]
    assert newest["id"] != shrunk["id"]
    assert gaps_of(newest) == gaps_of(shrunk)
    assert listed["openGaps"] == released["openGaps"] != []

    host.answer("restore", "-c", "site", "--snapshot", good["id"], "--yes")
    host.answer("backup", "-c", "site")

    assert (host.folder / "srv/site/rows").read_text() == ROWS
    assert host.answer("get", "backups", "-c", "site")["openGaps"] == []


def test_an_open_gap_is_accepted_by_the_id_that_the_release_has_printed(host: UpgradedHost) -> None:
    (gap,) = host.released_answer("site")["openGaps"]

    host.answer("accept", "-c", "site", "--gap", gap, "--yes")

    assert host.answer("backup", "-c", "site")["gaps"] == []


def test_an_accepted_gap_stays_accepted_and_the_new_size_is_the_usual_one(host: UpgradedHost) -> None:
    host.answer("backup", "-c", "archive")

    listed = host.answer("get", "backups", "-c", "archive")

    newest, shrunk, _ = listed["backups"]
    assert gaps_of(shrunk) == gaps_of(host.released_answer("archive")["backups"][0])
    assert [gap["accepted"] for gap in shrunk["gaps"]] == [True]
    assert newest["gaps"] == listed["openGaps"] == []


def test_kept_data_is_listed_and_the_last_restore_is_undone(host: UpgradedHost) -> None:
    released = host.released_answer("wiki")["kept"]
    compared = ("name", "of", "kind", "run", "time")

    listed = host.answer("get", "kept", "-c", "wiki")["kept"]
    host.answer("undo", "-c", "wiki", "--yes")

    assert columns(listed, *compared) == columns(released, *compared)
    assert (host.folder / "srv/wiki/page").read_text() == "second\n"
