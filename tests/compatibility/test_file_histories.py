"""Today's code reads what 4a3ececa has stored about a cache of files, and about a rejected dump.

`files.tar.xz` has the disks of a host at these points of `file_histories`, with that release's answers:

- `cache`: the manifests have learnt that some files are a cache, which is empty now. A file was renamed.
- `rejected-dump`: the check of a simple engine has rejected the second of two dumps.
"""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from tests.compatibility.mariadb_host import LISTINGS, STRICTEST
from tests.compatibility.released_files import unpack
from tests.compatibility.test_mariadb_histories import UpgradedHost, alerts, backups

pytestmark = [pytest.mark.servers, pytest.mark.no_cover]


@pytest.fixture
def host(history: str, tmp_path: Path) -> UpgradedHost:
    unpack("4a3ececa", "files.tar.xz", tmp_path)
    return UpgradedHost(tmp_path / history)


def files_in(folder: Path) -> dict[str, bytes]:
    return {file.name: file.read_bytes() for file in folder.glob("[!.]*")}


@pytest.mark.parametrize("history", ["cache", "rejected-dump"])
def test_the_backups_have_the_same_alerts_and_a_prune_keeps_what_the_release_keeps(
    host: UpgradedHost,
) -> None:
    today = {name: host.answer(*command, at=host.upgrade_time) for name, command in LISTINGS.items()}
    kept_by_release = set(host.released["kept"]).intersection(host.snapshot_ids())

    prune = host.answer("prune", *STRICTEST, "--yes", at=host.upgrade_time)

    assert {name: alerts(today[name]) for name in today} == {
        name: alerts(host.released[name]) for name in today
    }
    assert backups(today["backups"]) == backups(host.released["backups"])
    assert (prune["exitCode"], kept_by_release - set(host.snapshot_ids())) == (0, set())


@pytest.mark.parametrize("history", ["rejected-dump"])
def test_a_rejected_dump_is_not_the_latest_and_a_good_backup_closes_its_gap(host: UpgradedHost) -> None:
    restored = host.answer("restore", "-c", "shop", "--yes", "--no-keep-old")

    assert (restored["errors"], (host.folder / "srv/diary").read_text()) == ([], "saved")
    assert host.answer("backup", "-c", "shop")["exitCode"] == 0
    assert host.answer("get", "backups")["data"]["openGaps"] == []


@pytest.mark.parametrize("history", ["cache"])
def test_a_backup_that_knows_a_cache_restores_and_is_compared_with_the_next(host: UpgradedHost) -> None:
    shop = host.folder / "srv/shop"
    saved = files_in(shop)
    newest = host.released["backups"]["data"]["backups"][0]["id"]
    (shop / "catalog").unlink()

    (gap,) = host.answer("backup", "-c", "shop")["data"]["gaps"]
    shutil.rmtree(shop)
    restored = host.answer("restore", "-c", "shop", "--snapshot", gap["lastWithout"], "--yes")

    assert (gap["lastWithout"], restored["errors"]) == (newest, [])
    assert files_in(shop) == saved
