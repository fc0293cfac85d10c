"""A --path that is a file: it is saved and restored by itself, and its neighbours are left alone."""

from __future__ import annotations

import contextlib
import os
import shutil
import sqlite3
import stat
import struct
from pathlib import Path
from typing import Any

import pytest

from hasteward import LiveData
from hasteward.domain.errors import InvalidInput, Refused, RunFailed
from hasteward.domain.snapshots.listing import entries
from hasteward.pipelines.snapshots.manifests import read_manifest
from hasteward.pipelines.snapshots.sections import StoredSections
from hasteward_standalone.files.collect.contents import contents
from hasteward_standalone.files.collect.live_data import compare_live

from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import busybox, exported, killed_at, texts, with_tool, write

pytestmark = pytest.mark.servers

ODD = "a [b]\\n *.conf"


def name_paths(keeper: Any, site: Path, *names: str) -> None:
    keeper.options["path"] = tuple(str(site / name) for name in names)


def mode(path: Path) -> int:
    return stat.S_IMODE(path.stat().st_mode)


def statuses(site: Path, *names: str) -> list[tuple[int, int]]:
    return [((site / name).stat().st_ino, (site / name).stat().st_ctime_ns) for name in names]


def only_backup(streamed: Any) -> StoredSections:
    context, repository = streamed.context(), streamed.repository
    (entry,) = entries(repository.snapshots())
    return StoredSections(context, repository, entry.snapshot, lambda: read_manifest(repository, entry))


def comes_back_without_its_neighbours(keeper: Any, site: Path) -> None:
    saved = {ODD: "saved", "gone": "saved", "data/row": "saved"}
    neighbours = {"other": "live", "gone-journal": "no log", "more/x": "live"}
    write(site, saved | neighbours)
    (site / ODD).chmod(0o640)
    name_paths(keeper, site, ODD, "gone", "data")
    assert keeper.gaps() == {}
    assert keeper.verify().result == "verified"
    assert {one.name for one in exported(keeper) if one.isfile()} == {f"{site}/{name}"[1:] for name in saved}
    write(site, {ODD: "newer", "data/row": "newer"})
    (site / ODD).chmod(0o666)
    (site / "gone").unlink()
    live, untouched = texts(site), statuses(site, *neighbours, "more")

    keeper.restore()

    assert (texts(site), mode(site / ODD)) == (saved | neighbours, 0o640)
    site.chmod(0o711)
    keeper.undo()
    assert (texts(site), mode(site)) == (live, 0o711)
    keeper.discard()
    assert list(site.rglob(".hasteward-old-*")) == []
    assert statuses(site, *neighbours, "more") == untouched


def test_files_and_a_directory_come_back_without_their_neighbours(either: Any, site: Path) -> None:
    comes_back_without_its_neighbours(either, site)


def test_busybox_does_the_same(streamed: Any, site: Path, tmp_path: Path) -> None:
    streamed.via = busybox(tmp_path)
    comes_back_without_its_neighbours(streamed, site)


def test_a_file_goes_elsewhere_no_more_readable_than_it_was(either: Any, site: Path) -> None:
    write(site, {"home/key": "secret", "open/other": "live"})
    (site / "home").chmod(0o700)
    name_paths(either, site, "home/key")
    either.backup()

    either.restore(into=str(site / "open"))
    either.restore(into=str(site / "new/key"))

    assert texts(site) == {
        "home/key": "secret",
        "open/key": "secret",
        "new/key": "secret",
        "open/other": "live",
    }
    assert (mode(site / "open"), mode(site / "open/key")) == (0o755, 0o600)
    assert exported(either).getnames() == ["./key"]
    with pytest.raises(Refused, match="exists, and the restore would replace it"):
        either.restore(into=str(site / "open"))
    (site / "home").chmod(0o755)
    with pytest.raises(Refused, match="more users could read"):
        either.restore()


def test_a_file_gets_no_rights_from_the_default_acl_of_its_directory(either: Any, site: Path) -> None:
    write(site, {"key": "secret"})
    (site / "key").chmod(0o640)
    name_paths(either, site, "key")
    either.backup()
    # the owner, the user 1234, the group, the mask and others
    rights = [(0x01, 7, -1), (0x02, 7, 1234), (0x04, 5, -1), (0x10, 7, -1), (0x20, 5, -1)]
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in rights)
    os.setxattr(site, "system.posix_acl_default", acl)

    either.restore()

    assert (mode(site / "key"), os.listxattr(site / "key")) == (0o640, [])


def test_a_lost_directory_of_this_machine_comes_back_as_it_was(walked: Any, site: Path) -> None:
    write(site, {"home/app/key": "secret"})
    (site / "home/app").chmod(0o750)
    name_paths(walked, site, "home/app/key")
    walked.backup()
    shutil.rmtree(site / "home")

    walked.restore()

    assert (texts(site), mode(site / "home/app")) == ({"home/app/key": "secret"}, 0o750)


def test_a_database_behind_a_link_is_copied_through_sqlite(either: Any, site: Path) -> None:
    (site / "disk").mkdir()
    (site / "link").symlink_to("disk/app.db")
    name_paths(either, site, "link")
    with contextlib.closing(sqlite3.connect(site / "disk/app.db", autocommit=True)) as application:
        application.executescript("PRAGMA journal_mode=wal; CREATE TABLE t(a); INSERT INTO t VALUES (1)")
        assert either.gaps() == {}
        application.execute("INSERT INTO t VALUES (2)")
        stale = (site / "disk/app.db-wal").read_bytes()
        with pytest.raises(Refused, match=r"app\.db"):
            either.restore()
    (site / "disk/app.db-wal").write_bytes(stale)

    either.restore()

    assert (site / "link").is_symlink()
    with contextlib.closing(sqlite3.connect(site / "link")) as restored:
        assert restored.execute("SELECT a FROM t").fetchall() == [(1,)]
    assert either.verify().result == "verified"
    assert exported(either).getnames() == ["./link"]
    either.undo()
    assert (site / "disk/app.db-wal").read_bytes() == stale


def test_a_database_is_listed_with_the_size_of_its_copy(streamed: Any, site: Path) -> None:
    name_paths(streamed, site, "app.db")
    with contextlib.closing(sqlite3.connect(site / "app.db", autocommit=True)) as application:
        application.executescript("PRAGMA page_size=4096; PRAGMA journal_mode=wal; CREATE TABLE t(a)")
        streamed.backup()

    listed = contents(only_backup(streamed), (), recursive=False)

    assert [(item.name, item.size) for item in listed.items] == [(str(site / "app.db"), 8192)]


def test_a_link_that_leads_elsewhere_now_is_replaced_and_not_followed(streamed: Any, site: Path) -> None:
    write(site, {"conf": "saved", "etc/shadow": "precious"})
    name_paths(streamed, site, "conf")
    streamed.backup()
    (site / "conf").unlink()
    (site / "conf").symlink_to("etc/shadow")

    streamed.restore()

    assert texts(site) == {"conf": "saved", "etc/shadow": "precious"}
    streamed.undo()
    assert (site / "conf").readlink() == Path("etc/shadow")


def test_a_file_that_shrinks_is_a_gap_and_one_that_is_missing_an_error(either: Any, site: Path) -> None:
    (site / "rows").write_bytes(os.urandom(2_000_000))
    name_paths(either, site, "rows")
    either.backup()
    (site / "rows").write_text("")

    assert [gap.text.count(str(site / "rows")) for gap in either.gaps().values()] == [1]
    (site / "rows").unlink()
    with pytest.raises(InvalidInput, match="there is no directory or regular file"):
        either.backup()


def test_a_file_that_tar_misses_fails_the_backup(streamed: Any, site: Path, tmp_path: Path) -> None:
    write(site, {"conf": "saved"})
    name_paths(streamed, site, "conf")
    away_for_tar = 'case "$*" in *./conf) mv conf away; tar "$@"; mv away conf; exit ;; esac'
    streamed.via = with_tool(tmp_path, "tar", away_for_tar)

    with pytest.raises(RunFailed, match="has gone during the backup"):
        streamed.backup()


def test_a_path_that_has_changed_its_kind_is_not_restored_over(streamed: Any, site: Path) -> None:
    path = site / "conf"
    path.write_text("file")
    name_paths(streamed, site, "conf")
    as_file = streamed.backup().snapshot
    path.unlink()
    write(site, {"conf/part": "directory"})
    streamed.backup()

    with pytest.raises(Refused, match="is a directory now, but a file in the snapshot"):
        streamed.restore(snapshot=as_file)
    shutil.rmtree(path)
    path.write_text("file")
    with pytest.raises(Refused, match="is a file now, but a directory in the snapshot"):
        streamed.restore()


def test_the_restore_of_the_directory_is_not_undone_or_discarded_for_one_file(
    streamed: Any, site: Path
) -> None:
    write(site, {"conf": "saved", "other": "saved"})
    streamed.backup()
    streamed.restore()
    name_paths(streamed, site, "conf")

    with pytest.raises(Refused, match="has replaced other files"):
        streamed.undo()
    streamed.discard()
    assert len(list(site.glob(".hasteward-old-*/other"))) == 1


def test_a_restore_that_is_killed_between_its_moves_is_undone(
    streamed: Any, site: Path, tmp_path: Path
) -> None:
    write(site, {"conf": "saved", "other": "live"})
    name_paths(streamed, site, "conf")
    streamed.backup()
    write(site, {"conf": "live"})
    usual, streamed.via = streamed.via, killed_at(tmp_path, "mv", "*.hasteward-new-*/conf*")
    with pytest.raises(RunFailed):
        streamed.restore()
    streamed.via = usual
    assert texts(site) == {"other": "live"}

    streamed.undo()

    assert texts(site) == {"conf": "live", "other": "live"}


def test_a_link_to_a_saved_file_is_no_gap(streamed: Any, site: Path) -> None:
    write(site, {"disk/rows": "saved", "app/conf": "saved"})
    (site / "app/rows").symlink_to(site / "disk/rows")
    name_paths(streamed, site, "app", "disk/rows")

    assert streamed.gaps() == {}


def test_the_live_file_is_compared_with_the_saved_one(streamed: Any, site: Path) -> None:
    write(site, {"conf": "saved"})
    name_paths(streamed, site, "conf")
    streamed.backup()
    context, source = streamed.context(), only_backup(streamed)

    def compare() -> LiveData:
        return compare_live(context, streamed.via, source, [])

    assert compare() == LiveData(is_empty=False, is_original=True)
    (site / "conf").unlink()
    assert compare() == LiveData(is_empty=True, missing=(str(site / "conf"),))
