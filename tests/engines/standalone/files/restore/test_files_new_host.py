"""A directory on a newly installed host."""

from __future__ import annotations

import os
import shutil
import struct
from dataclasses import replace
from pathlib import Path

import pytest

from hasteward import InvalidInput, Refused
from hasteward.adapters import fstab
from hasteward.pipelines.backup.run import BackupOptions, backup
from hasteward_standalone.facts.patterns import Patterns
from hasteward_standalone.files.collect.listing import local_files
from hasteward_standalone.files.collect.new_host import is_system_directory
from hasteward_standalone.files.collect.outline import Outline
from hasteward_standalone.files.collect.owners import ChangedOwner, changed_owners, owner_ids_by_name
from hasteward_standalone.files.restore.ownership import Ownership, ids_by_name, renumber_files

from tests.engines.standalone.support.standalone_kit import CLUSTER, Steward, engine, of_directory


def back_up(keeper: Steward, host: str) -> str:
    context = keeper.context()
    context = replace(context, run=replace(context.run, host=host))
    return backup(engine(), context, CLUSTER, keeper.repository, BackupOptions()).snapshot


@pytest.fixture
def page(tmp_path: Path) -> Path:
    file = tmp_path / "srv/www/index.html"
    file.parent.mkdir(parents=True)
    file.write_bytes(os.urandom(100_000))
    return file


def test_a_missing_directory_is_created_with_its_parents(page: Path, tmp_path: Path) -> None:
    keeper, before = of_directory(page.parent, tmp_path / "locks"), page.read_bytes()
    keeper.backup()
    shutil.rmtree(tmp_path / "srv")

    keeper.restore()

    assert page.read_bytes() == before
    assert "mount that first" in str(keeper.approval.plans[-1].notes)


def test_a_directory_is_not_created_where_its_volume_would_hide_it(
    page: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    keeper = of_directory(page.parent, tmp_path / "locks")
    keeper.backup()
    shutil.rmtree(page.parent)
    monkeypatch.setattr(fstab, "FSTAB", tmp_path / "fstab")
    fstab.FSTAB.write_text(f"#old {tmp_path} xfs\nproc /proc proc\nLABEL=srv\t{tmp_path}/srv/ xfs nofail\n")

    with pytest.raises(InvalidInput, match="srv is in /etc/fstab, but not mounted"):
        keeper.restore()

    assert not page.parent.exists()
    assert not fstab.unmounted_volume("/proc/missing")


def test_the_backup_of_a_default_page_is_not_taken_silently(page: Path, tmp_path: Path) -> None:
    keeper = of_directory(page.parent, tmp_path / "locks")
    good = f"--snapshot {back_up(keeper, 'web1')[:8]}"
    page.write_text("It works!")

    back_up(keeper, "web1")
    keeper.restore()
    back_up(keeper, "web2")
    with pytest.raises(Refused, match="is of a new host") as refused:
        keeper.restore()

    assert "snapshot.shrunk" in str(keeper.reporter.events)
    assert good in refused.value.hint


def test_only_owners_whose_number_means_somebody_else_are_named() -> None:
    assert owner_ids_by_name({(0, 3_999_999)}) == {"user": {"root": 0}, "group": {}}
    changed = changed_owners({"user": {"root": 0}, "group": {"shop": 0}})
    assert list(Ownership(changed).notes()) == ["the files of group shop keep the id 0, which is root there"]


def acl_of(rights_by_user: dict[int, int]) -> bytes:
    users = [(0x02, rights, uid) for uid, rights in rights_by_user.items()]
    entries = [(0x01, 7, -1), *users, (0x04, 5, -1), (0x10, 7, -1), (0x20, 0, -1)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)


def test_a_user_who_is_only_in_an_acl_is_recorded(page: Path) -> None:
    os.setxattr(page, "system.posix_acl_access", acl_of({5001: 4}))
    folder, outline = str(page.parent), Outline()

    list(local_files(folder, Patterns.of([], folder), [], set(), outline))

    assert {uid for uid, _ in outline.owners} == {os.geteuid(), 5001}


@pytest.mark.skipif(os.geteuid() != 0, reason="only root changes owners")
def test_nobody_gets_the_rights_of_a_missing_user(page: Path) -> None:
    os.chown(page, 5002, 0)
    os.setxattr(page, "system.posix_acl_access", acl_of({5001: 7, 5002: 4}))
    page.chmod(0o4770)
    owners = [ChangedOwner("user", "shop", 5002, 5001), ChangedOwner("user", "wiki", 5001, None, "shop")]

    renumber_files(page.parent, ids_by_name(owners, [60800]))

    assert (page.stat().st_uid, page.stat().st_mode & 0o7777) == (5001, 0o4770)
    assert os.getxattr(page, "system.posix_acl_access") == acl_of({5001: 4, 60800: 7})


def test_a_restore_refuses_what_the_snapshot_cannot_give(page: Path, tmp_path: Path) -> None:
    keeper = of_directory(page.parent, tmp_path / "locks")
    keeper.backup()

    with pytest.raises(InvalidInput, match="exclude each other"):
        keeper.restore(ownership_by_name=True, ownership_by_id=True)
    with pytest.raises(InvalidInput, match="is not inside"):
        keeper.restore(exclude_path=("/misspelt/uploads",))


def test_system_directories_are_told_from_data(tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to("/etc")
    system = ["/etc", "/etc/ssh", "/root", "/home", "/usr/local", "/var", "/var/lib", f"{tmp_path}/link"]
    data = ["/srv/www", "/etcetera", "/var/lib/gitea", "/usr/share/nginx", "/var/lib/docker/volumes"]

    assert list(filter(is_system_directory, system + data)) == system
