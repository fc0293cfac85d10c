"""A part of a directory: left out of a backup, restored alone, restored elsewhere, exported."""

from __future__ import annotations

import contextlib
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.backups.retention_policy import Policy
from hasteward.domain.errors import InvalidInput, Refused, RunFailed
from hasteward.domain.snapshots.listing import entries
from hasteward_commands.prune.rules import decide

from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import (
    ELSEWHERE,
    busybox,
    exported,
    killed_at,
    texts,
    warned,
    write,
)

KEPT = {"index": "saved", "app/conf": "saved", "app/new\nline\\n": "saved", "lib/a.log.txt": "saved"}
LEFT_OUT = {"cache/x": "old", "app/a.log": "old", "app/tmp[$(odd)\n* ": "old", ".a": "old"}
PATTERNS = ("cache/", "*.log", "app/tmp*", ".*")


def leaves_excluded_files_alone(keeper: Any, site: Path) -> None:
    write(site, KEPT | LEFT_OUT)
    keeper.backup(exclude_path=(*PATTERNS, "shm"))
    assert {one.name[2:] for one in exported(keeper) if one.isfile()} == KEPT.keys()
    assert warned(keeper, "files.pattern") == ["--exclude-path shm leaves nothing out"]
    write(site, dict.fromkeys([*KEPT, *LEFT_OUT, "app/later", "later/file"], "live"))
    live, inodes = texts(site), [(site / name).stat().st_ino for name in ("cache", *LEFT_OUT)]

    keeper.restore()

    assert texts(site) == KEPT | dict.fromkeys(LEFT_OUT, "live")
    assert [(site / name).stat().st_ino for name in ("cache", *LEFT_OUT)] == inodes
    assert "what matches *.log, .*, app/tmp*, cache, shm is not restored" in str(
        keeper.approval.plans[-1].notes
    )
    write(site, dict.fromkeys(["since", "app/since", "app/since.log"], "new"))
    keeper.undo()
    assert texts(site) == live | {"app/since.log": "new"}


def test_what_is_excluded_is_not_saved_and_stays_where_it_is(either: Any, site: Path) -> None:
    leaves_excluded_files_alone(either, site)


def test_busybox_leaves_out_the_same(streamed: Any, site: Path, tmp_path: Path) -> None:
    streamed.via = busybox(tmp_path)
    leaves_excluded_files_alone(streamed, site)


def test_patterns_that_leave_nothing_make_no_backup(either: Any, site: Path) -> None:
    write(site, {"app/a.log": ""})
    with pytest.raises(Refused, match="leaves out every file"):
        either.backup(exclude_path=("*.log",))


def test_a_partial_backup_neither_is_the_latest_whole_one_nor_pushes_it_out(
    streamed: Any, site: Path
) -> None:
    write(site, {"index": "saved", "cache/x": "saved"})
    whole, partial = streamed.backup(), streamed.backup(exclude_path=("cache",))
    streamed.approval.answer = False

    assert streamed.restore(exclude_path=("cache",)).snapshot == partial.snapshot
    assert warned(streamed, "snapshot.partial") == []
    assert streamed.restore().snapshot == whole.snapshot
    assert "leaves out cache, so an older one is used" in warned(streamed, "snapshot.partial")[0]
    decisions = decide(
        entries(streamed.repository.listed), Policy(1, 0, 0, 0), streamed.context().run.started
    )
    assert [one.kept for one in decisions] == [True, True]


def test_one_file_comes_back_and_the_others_stay(either: Any, site: Path) -> None:
    write(site, {"app/conf": "saved", "app/other": "saved", "gone/deep/conf": "saved", "gone/other": "saved"})
    either.backup()
    subprocess.run(["rm", "-r", str(site / "gone")], check=True)
    write(site, {"app/conf": "live", "app/other": "live", "later/conf": "live"})
    live = texts(site)
    site.chmod(0o711)

    with pytest.raises(InvalidInput, match="nothing in the snapshot matches --include-path cnof"):
        either.restore(include_path=("conf", "cnof"))
    assert (texts(site), list(site.glob(".hasteward-*"))) == (live, [])
    either.restore(include_path=("conf",))

    assert texts(site) == live | {"app/conf": "saved", "gone/deep/conf": "saved"}
    assert site.stat().st_mode & 0o777 == 0o711
    either.undo()
    assert texts(site) == live


def test_a_file_is_no_sidecar_by_its_name_alone_and_the_plan_names_what_is_replaced(
    streamed: Any, site: Path
) -> None:
    names = ["2024", "2024-journal", "2025", "2025-journal"]
    write(site, dict.fromkeys([*names, "gone/2025", "gone/2025-wal"], "saved"))
    streamed.backup()
    shutil.rmtree(site / "gone")
    write(site, live := dict.fromkeys(names, "live"))

    done = streamed.restore(include_path=("2024-journal", "2025"))

    assert texts(site) == live | dict.fromkeys(["2024-journal", "2025", "gone/2025"], "saved")
    assert streamed.approval.plans[-1].replaced[1:] == (f"{site}/2024-journal", f"{site}/2025")
    assert done.outcome.replaced == (f"{site}/2024-journal, {site}/2025",)
    assert done.outcome.added == (f"{site}/gone",)
    with pytest.raises(InvalidInput, match="nothing was restored"):
        streamed.restore(include_path=("2024",), exclude_path=("20*",))


def test_a_restore_into_another_directory_leaves_the_source_alone(either: Any, site: Path) -> None:
    uploads, into = site.with_name("uploads"), site.with_name("new") / "place"
    write(site, {"conf": "saved"})
    write(uploads, {"conf": "uploaded"})
    both = (str(site), str(uploads))
    either.backup(path=both)
    write(site, {"conf": "live"})

    either.restore(into=str(into))
    assert (texts(into), texts(site), either.approval.plans[-1].gives_up) == (
        {"conf": "saved"},
        {"conf": "live"},
        (),
    )
    with pytest.raises(Refused, match="is not empty"):
        either.restore(into=str(uploads))
    with pytest.raises(InvalidInput, match="uploads/conf is not a writable directory"):
        either.restore(into=str(uploads / "conf" / "below"))
    either.undo(into=str(into))
    assert texts(into) == {}
    either.restore(path=both, into=str(into))
    assert texts(into) == {f"{site}/conf"[1:]: "saved", f"{uploads}/conf"[1:]: "uploaded"}


def test_several_directories_are_exported_as_one_tar_with_their_names(either: Any, site: Path) -> None:
    uploads = site.with_name("uploads")
    write(site, {"conf": "saved"})
    write(uploads, {"conf": "uploaded", "n" * 200: "long"})
    (uploads / "twin").hardlink_to(uploads / "conf")
    either.backup(path=(str(site), str(uploads)))

    tar = exported(either, path=())

    assert {f"/{one.name}": tar.extractfile(one).read() for one in tar if not one.isdir()} == {
        f"{site}/conf": b"saved",
        f"{uploads}/conf": b"uploaded",
        f"{uploads}/twin": b"uploaded",
        f"{uploads}/{'n' * 200}": b"long",
    }
    assert exported(either).getnames() == [".", "./conf"]


def test_the_export_of_one_streamed_directory_is_the_stored_tar(streamed: Any, site: Path) -> None:
    write(site, {"conf": "saved"})
    made = streamed.backup()

    assert exported(streamed).fileobj.getvalue() == streamed.repository.files[made.snapshot]


def test_a_volume_inside_gets_its_own_part(either: Any, site: Path) -> None:
    inner = site / "apps" / "data"
    inner.mkdir(parents=True)
    if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", str(inner)], check=False).returncode:
        pytest.skip("this process may not mount")
    try:
        names = ["index", "apps/a", "apps/data/d", "apps/data/e"]
        write(site, dict.fromkeys(names, "saved"))
        either.backup()
        write(site, live := dict.fromkeys(names, "live"))
        either.restore(include_path=("d",))
        assert texts(site) == live | {"apps/data/d": "saved"}
        either.restore(exclude_path=("e",))
        assert texts(site) == dict.fromkeys(names, "saved") | {"apps/data/e": "live"}
        either.undo()
        assert texts(site) == live | {"apps/data/d": "saved"}
    finally:
        subprocess.run(["umount", str(inner)], check=True)


@pytest.mark.long
@pytest.mark.timeout(1200)
@pytest.mark.parametrize("options", [{"include_path": ("conf",)}, {"exclude_path": ("*.log",)}], ids=str)
def test_dying_at_any_command_leaves_the_old_or_the_new(either: Any, site: Path, options: Any) -> None:
    saved, live = ({"conf": text, "app/conf": text, "app/a.log": text} for text in ("saved", "live"))
    write(site, saved)
    either.backup()
    new, alive, found = saved | {"app/a.log": "live"}, either.host, []
    write(site, live)
    either.host = counted = standalone_kit.DyingHost(alive, 0, done=False)
    either.restore(keep_old=False, **options)
    for at in range(1, counted.calls + 1):
        write(site, live)
        either.host = standalone_kit.DyingHost(alive, at, done=True)
        with contextlib.suppress(standalone_kit.Death):  # the lock's command ends after all others
            either.restore(keep_old=False, **options)
        found.append([live, new].index(texts(site)))
    assert set(found) == {0, 1}


@pytest.mark.parametrize("stop", ["./app/conf", ".hasteward-new-*/app/conf"], ids=["out", "in"])
def test_a_restore_that_stopped_between_two_files_is_undone(
    streamed: Any, site: Path, tmp_path: Path, stop: str
) -> None:
    names = ["a/conf", "app/conf", "app/other", "conf"]
    write(site, dict.fromkeys(names, "saved"))
    streamed.backup()
    write(site, live := dict.fromkeys(names, "live"))
    streamed.via = killed_at(tmp_path, "mv", f"*' '{stop}' '*")
    with pytest.raises(RunFailed, match="stopped"):
        streamed.restore(include_path=("conf",))
    assert texts(site) != live
    streamed.via = ELSEWHERE

    streamed.undo()

    assert texts(site) == live
    assert not list(site.glob(".hasteward-new-*"))
