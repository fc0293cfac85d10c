"""Directories are saved as a proven tar, restored next to the live data and moved in; kills anywhere."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.errors import InvalidInput, Refused, RunFailed, Unproven
from hasteward_standalone.files.collect.traces import read_traces
from hasteward_standalone.files.restore.swap import recover

from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.files_kit import killed_at, with_tool


def picture(folder: Path) -> dict[str, tuple[Any, ...]]:
    """Kind, mode, owner, time and content of everything in a folder, except hasteward's own files."""
    found = {}
    for path in sorted(folder.rglob("*")):
        name = str(path.relative_to(folder))
        if name.startswith(".hasteward-"):
            continue
        stat = path.lstat()
        facts = (oct(stat.st_mode), stat.st_uid, stat.st_gid, stat.st_nlink)
        if path.is_symlink():
            found[name] = (*facts, str(path.readlink()))
        elif path.is_dir():
            found[name] = facts[:3]
        else:
            found[name] = (*facts, int(stat.st_mtime), path.read_bytes())
    return found


@pytest.fixture
def data() -> Iterator[Path]:
    # Use tmpfs: a restore calls fsync, which is slow on a busy disk.
    memory = Path("/dev/shm")
    root = Path(tempfile.mkdtemp(prefix="hsf-", dir=memory if os.access(memory, os.W_OK) else "/tmp"))
    fill(root / "da ta")
    yield root / "da ta"
    shutil.rmtree(root)


def fill(folder: Path) -> None:
    (folder / "sub" / "empty").mkdir(parents=True)
    (folder / "plain").write_bytes(bytes(range(256)) * 500)
    (folder / ".hidden").write_text("seen")
    (folder / "..odd").write_text("too")
    (folder / "-rf").write_text("a name like an option")
    (folder / "new\nline").write_text("x")
    (folder / "sub" / "run").write_text("#!/bin/sh\n")
    (folder / "sub" / "run").chmod(0o4750)
    (folder / "link").symlink_to("sub/run")
    (folder / "twin").hardlink_to(folder / "plain")


@pytest.fixture
def keeper(tmp_path: Path, data: Path) -> Any:
    return standalone_kit.of_directory(data, tmp_path / "locks")


def spoil(data: Path) -> None:
    (data / "plain").write_text("spoilt")
    (data / ".hidden").unlink()
    (data / "later").write_text("since then")


@pytest.mark.smoke
def test_a_directory_comes_back_with_modes_links_and_odd_names(keeper: Any, data: Path) -> None:
    before = picture(data)
    result = keeper.backup()
    spoil(data)
    spoilt = picture(data)
    done = keeper.restore()
    old = Path(done.outcome.kept[0])
    assert picture(data) == before != spoilt
    assert (old.name, picture(old)) == (".hasteward-old-20260102T030605Z", spoilt)
    assert result.path == "here/shop-db/files.tar"
    assert done.outcome.restored == (str(data),)
    again = keeper.backup()
    assert again.size == result.size


def test_without_keep_old_only_the_restored_files_are_there(keeper: Any, data: Path) -> None:
    before = picture(data)
    keeper.backup()
    spoil(data)
    keeper.restore(keep_old=False)
    assert picture(data) == before
    assert [path.name for path in data.glob(".hasteward-*")] == [".hasteward-restores"]


def test_a_dry_run_touches_nothing(keeper: Any, data: Path) -> None:
    keeper.backup()
    spoil(data)
    before = picture(data)
    keeper.approval.answer = False
    assert keeper.restore().dry_run
    assert (picture(data), list(data.glob(".hasteward-*"))) == (before, [])
    assert keeper.approval.plans[-1].gives_up == (
        f"the files in {data} (kept in .hasteward-old-20260102T030605Z)",
    )


@pytest.mark.timeout(400)
@pytest.mark.parametrize("stride", [7, pytest.param(1, marks=pytest.mark.long)])
def test_dying_at_any_command_leaves_old_or_new_files(keeper: Any, data: Path, stride: int) -> None:
    good = picture(data)
    keeper.backup()
    alive = keeper.host
    keeper.host = counted = standalone_kit.DyingHost(alive, 0, done=False)
    keeper.restore(keep_old=False)
    found = set()
    for at in range(counted.calls, 0, -stride):
        for done in (False, True):
            for entry in list(data.glob("*")) + list(data.glob(".[!.]*")) + list(data.glob("..?*")):
                subprocess.run(["rm", "-rf", "--", str(entry)], check=True)
            keeper.host = alive
            keeper.restore(keep_old=False)
            spoil(data)
            spoilt = picture(data)
            keeper.host = standalone_kit.DyingHost(alive, at, done=done)
            with contextlib.suppress(standalone_kit.Death):  # the lock's command ends after all others
                keeper.restore(keep_old=False)
            now = picture(data)
            assert now in (good, spoilt), (at, done)
            found.add(now == good)
            keeper.host = alive
            keeper.restore(keep_old=False)
            assert picture(data) == good
            assert not list(data.glob(".hasteward-new-*"))
    assert found == {True, False}


@pytest.mark.parametrize(("way", "expected"), [("out", "spoilt"), ("in", "good")])
def test_a_move_that_stopped_in_the_middle_is_finished_or_taken_back(
    keeper: Any, data: Path, way: str, expected: str
) -> None:
    """Killed between two renames; the marker records where every entry belongs."""
    good = picture(data)
    keeper.backup()
    spoil(data)
    spoilt = picture(data)
    old, new = data / ".hasteward-old-J", data / ".hasteward-new-J"
    done = keeper.restore()
    kept = Path(done.outcome.kept[0])
    (kept / ".hasteward-run").unlink()
    if way == "out":  # some of the old entries are still where they were
        new.mkdir()
        subprocess.run(
            ["rm", "-rf", *(str(data / n) for n in good if "/" not in n and n[0] != "-")], check=True
        )
        (data / "-rf").unlink()
        kept.rename(old)
        (old / "later").rename(data / "later")
        (old / "sub").rename(data / "sub")
    else:  # some of the new ones have not arrived
        kept.rename(old)
        new.mkdir()
        (data / "sub").rename(new / "sub")
        (data / "-rf").rename(new / "-rf")
    (data / ".hasteward-swap").write_text(f"{way} {new.name} {old.name} feed restore\n")
    with pytest.raises(Refused, match="was interrupted while it moved entries"):
        keeper.backup()
    keeper.approval.answer = True
    context = keeper.context()
    recover(context, keeper.via, read_traces(context, keeper.via, [str(data)]).at)
    assert picture(data) == (spoilt if expected == "spoilt" else good)
    assert not (data / ".hasteward-swap").exists()


@pytest.mark.parametrize(
    ("tool", "stop"),
    [
        ("mv", "*' ./plain '*"),
        ("mv", "*.hasteward-old-*/plain*"),
        ("rm", "*/.hasteward-run"),
        ("rm", "'-f .hasteward-swap'"),
    ],
    ids=["out", "in", "emptied", "removed"],
)
def test_an_undo_that_stopped_in_the_middle_is_finished_by_the_same_command(
    keeper: Any, data: Path, tmp_path: Path, tool: str, stop: str
) -> None:
    keeper.backup()
    spoil(data)
    spoilt = picture(data)
    keeper.restore()
    direct, keeper.via = keeper.via, killed_at(tmp_path, tool, stop)
    with pytest.raises(RunFailed, match=r"back in .* stopped"):
        keeper.undo()
    keeper.via = direct

    keeper.undo()

    assert (picture(data), (data / ".hasteward-swap").exists()) == (spoilt, False)


def test_an_undo_that_stopped_between_two_directories_is_finished_by_the_same_command(
    keeper: Any, data: Path, tmp_path: Path
) -> None:
    both = (data, data.with_name("second"))
    fill(both[1])
    path = tuple(str(one) for one in both)
    keeper.backup(path=path)
    for one in both:
        spoil(one)
    spoilt = [picture(one) for one in both]
    keeper.restore(path=path)
    direct, keeper.via = (
        keeper.via,
        with_tool(tmp_path, "mkdir", "case $PWD in */second) kill -KILL $PPID; exit ;; esac"),
    )
    with pytest.raises(RunFailed, match=r"second back in .* stopped"):
        keeper.undo(path=path)
    keeper.via = direct

    assert len(keeper.undo(path=path).kept) == len(both)
    assert [picture(one) for one in both] == spoilt


def test_replaced_files_that_cannot_be_deleted_are_named_and_no_undo_brings_a_part_of_them_back(
    keeper: Any, data: Path, tmp_path: Path
) -> None:
    keeper.backup()
    keeper.via = with_tool(tmp_path, "rm", 'case $1$3 in -rf/*-old-*) rm "$3/plain"; exit 1 ;; esac')

    done = keeper.restore(keep_old=False)

    assert done.outcome.kept == (f"{data}/.hasteward-old-20260102T030605Z",)
    assert keeper.reporter.warnings() == ["restore.old_stayed"]
    with pytest.raises(Refused, match=r"left nothing.*it replaced nothing, or"):
        keeper.undo(keeper.last)


def test_bytes_that_are_not_the_proven_ones_are_never_moved_in(keeper: Any, data: Path) -> None:
    result = keeper.backup()
    spoil(data)
    before = picture(data)
    stored = bytearray(keeper.repository.files[result.snapshot])
    stored[5000] ^= 1
    keeper.repository.files[result.snapshot] = bytes(stored)
    with pytest.raises(Unproven):
        keeper.restore()
    assert (picture(data), list(data.glob(".hasteward-*"))) == (before, [])


def test_what_cannot_be_is_refused_by_name(keeper: Any, data: Path, tmp_path: Path) -> None:
    with pytest.raises(InvalidInput, match="there is no directory or regular file /nowhere/at/all"):
        keeper.backup(path=("/nowhere/at/all",))
    (tmp_path / "void" / ".hasteward-old-J").mkdir(parents=True)
    with pytest.raises(Refused, match=r"void on this host is empty: .* would hide that"):
        keeper.backup(path=(str(tmp_path / "void"),))
    with pytest.raises(InvalidInput, match="needs at least one --path"):
        keeper.backup(path=())
    with pytest.raises(InvalidInput, match="is not an absolute path"):
        keeper.backup(path=("/tmp/../etc",))
    with pytest.raises(InvalidInput, match="is inside"):
        keeper.backup(path=(str(data.parent), str(data)))
    with pytest.raises(InvalidInput, match="--path is for --db-type files"):
        keeper.backup(db_type="mysql")
    with pytest.raises(InvalidInput, match="--db-type is required"):
        keeper.backup(db_type=None)
    keeper.backup()
    (tmp_path / "other").mkdir()
    with pytest.raises(InvalidInput, match=r"the snapshot has no directory .*other"):
        keeper.restore(snapshot=keeper.repository.listed[-1].id, path=(str(tmp_path / "other"),))
    with pytest.raises(InvalidInput, match=r"no proven backup of .* with .*other"):
        keeper.restore(path=(str(tmp_path / "other"),))


def test_a_directory_with_nothing_in_it_makes_no_backup(keeper: Any, tmp_path: Path) -> None:
    """`tar` succeeds on an empty directory, which would be recorded as a backup of size 0."""
    (tmp_path / "void").mkdir()
    with pytest.raises(Refused, match="is empty"):
        keeper.backup(path=(str(tmp_path / "void"),))
    assert keeper.repository.listed == []


def test_a_volume_that_was_just_formatted_makes_no_backup(keeper: Any, tmp_path: Path) -> None:
    (tmp_path / "void" / "lost+found").mkdir(parents=True)
    with pytest.raises(Refused, match="is empty"):
        keeper.backup(path=(str(tmp_path / "void"),))


def test_a_directory_that_cannot_be_listed_is_not_called_empty(keeper: Any, tmp_path: Path) -> None:
    keeper.via = with_tool(tmp_path, "ls", "echo 'ls: Permission denied' >&2; exit 2")
    with pytest.raises(RunFailed, match="cannot be read: ls: Permission denied"):
        keeper.backup()


def test_a_file_that_grows_while_it_is_read_is_named_only_by_the_restore(
    keeper: Any, data: Path, tmp_path: Path
) -> None:
    (data / "log").write_bytes(bytes(1 << 20))
    grow = f"--checkpoint=20 --checkpoint-action=exec=\"echo >>'{data}/log'\""
    keeper.via = with_tool(tmp_path, "tar", f'[ "$1" = --help ] || set -- {grow} "$@"')

    keeper.backup()

    assert keeper.reporter.warnings() == []
    keeper.approval.answer = False
    keeper.restore()
    assert f"changed during the backup: {data}/log" in keeper.approval.plans[-1].notes


def test_files_that_come_and_go_are_ordinary(keeper: Any, data: Path, tmp_path: Path) -> None:
    """As with sessions and caches: a file is listed, then deleted before it is read."""
    (data / "sub" / "a").write_bytes(bytes(1 << 20))
    for number in range(50):
        (data / "sub" / f"session{number}").write_text("")
    tools = tmp_path / "tools"
    tools.mkdir()
    late = f"cd '{data}'; rm -f sub/session*; touch sub"
    (tools / "tar").write_text(
        '#!/bin/sh\nPATH=${PATH#*:}\n[ "$1" != --help ] || exec tar --help\n'
        f'exec tar --sort=name --checkpoint=20 --checkpoint-action=exec="{late}" "$@"\n'
    )
    (tools / "tar").chmod(0o755)
    keeper.via = standalone_kit.HostRef(("sh", "-c", f'PATH={tools}:$PATH; exec "$@"', "sh"))

    result = keeper.backup()

    assert result.snapshot
    assert keeper.reporter.warnings() == []
