"""Restores of directories one after the other, side by side, and with others at work in between."""

from __future__ import annotations

import contextlib
import itertools
import json
import os
import shutil
import sqlite3
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.errors import Refused, RunFailed
from hasteward.domain.events import Warned
from hasteward_commands.kept import pipeline as kept
from hasteward_kit.domain.kept_data import Unwanted

from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import (
    ELSEWHERE,
    busybox,
    exported,
    killed_at,
    texts,
    with_tool,
    write,
)

SAVED, LIVE = (dict.fromkeys(("one", "sub/two"), text) for text in ("saved", "live"))
RELEASED = json.loads((Path(__file__).parents[4] / "compatibility/4866807c/files.json").read_text())


@pytest.fixture
def keeper(streamed: Any, site: Path) -> Any:
    write(site, SAVED)
    streamed.backup()
    write(site, LIVE)
    return streamed


@pytest.fixture
def both(streamed: Any, site: Path) -> tuple[Path, Path]:
    folders = site, site.with_name("second")
    streamed.options["path"] = tuple(map(str, folders))
    for folder in folders:
        write(folder, SAVED)
    streamed.backup()
    for folder in folders:
        write(folder, LIVE)
    return folders


def another(folder: Path, tmp_path: Path) -> Any:
    """With other local locks and other ids."""
    return replace(standalone_kit.of_directory(folder, tmp_path / "other"), runs=100)


def changing_contexts(keeper: Any, change: Callable[[Any], Any]) -> None:
    context = keeper.context
    keeper.context = lambda **options: change(context(**options))


def meanwhile(keeper: Any, word: str, act: Callable[[], object]) -> None:
    """Act once, before the first command that has `word` in it."""
    waiting = [act]

    def tell(argv: Any) -> None:
        if waiting and word in " ".join(argv):
            waiting.pop()()

    keeper.host = standalone_kit.Watched(keeper.host, tell)


def discard(keeper: Any, *names: str) -> Any:
    context = keeper.context()
    return kept.discard(standalone_kit.engine(), context, standalone_kit.CLUSTER, Unwanted(names)).removed


def repository_at(path: str, text: str) -> dict[str, str]:
    return {f"{path}/{name}": text for name in ("config", "data/pack", f"keys/{'0' * 64}")}


def released(site: Path, state: str) -> None:
    shutil.rmtree(site)
    write(site, {name: text for name, text in RELEASED[state].items() if text is not None})
    for name in (name for name, text in RELEASED[state].items() if text is None):
        (site / name).mkdir(parents=True, exist_ok=True)


@contextlib.contextmanager
def mounted(source: Path, target: Path, mode: str = "rw") -> Iterator[None]:
    target.mkdir(exist_ok=True)
    if subprocess.run(["mount", "-o", f"bind,{mode}", source, target], check=False).returncode:
        pytest.skip("this process may not mount")
    try:
        yield
    finally:
        subprocess.run(["umount", target], check=True)


def test_repositories_and_passwords_stay_through_a_restore_and_its_undo(streamed: Any, site: Path) -> None:
    write(site, SAVED | repository_at("sub/deep/backups", "saved") | {"secrets/password": "saved"})
    streamed.backup()
    write(site, LIVE | (needed := repository_at("sub/deep/backups", "live") | {"secrets/password": "live"}))
    (site / "link").symlink_to("secrets")
    changing_contexts(streamed, lambda context: replace(context, own_paths=lambda: [f"{site}/link/password"]))

    streamed.restore()

    assert (texts(site), (site / "link").is_symlink()) == (SAVED | needed, True)
    notes = streamed.approval.plans[-1].notes
    assert [note.split(" stays")[0] for note in notes if " stays" in note] == [
        f"{site}/{path}" for path in ("link", "secrets/password", "sub/deep/backups")
    ]
    write(site, (second := repository_at("new/backups", "new")) | {"new/since": "new"})
    streamed.undo()
    assert texts(site) == LIVE | needed | second


def test_runs_of_one_second_are_undone_in_their_order(streamed: Any, both: tuple[Path, Path]) -> None:
    started, (first, second) = streamed.context().run.started, both
    changing_contexts(streamed, lambda context: replace(context, run=replace(context.run, started=started)))
    streamed.restore()
    write(second, {"one": "later"})
    streamed.restore(path=(str(second),))

    streamed.undo()

    assert (texts(first), texts(second)) == (SAVED, SAVED | {"one": "later"})
    with pytest.raises(Refused, match="undone already"):
        streamed.undo()
    for folder in both:
        streamed.restore(path=(str(folder),))
    with pytest.raises(Refused, match="no last restore in common"):
        streamed.undo()


def test_a_swap_that_fails_takes_the_earlier_ones_back(
    streamed: Any, both: tuple[Path, Path], tmp_path: Path
) -> None:
    script = "case $PWD:$3 in */second:.hasteward-*/sub) ! grep -q ^in .hasteward-swap || exit 1 ;; esac"
    full = with_tool(tmp_path, "mv", script)
    for command, before, after in ((streamed.restore, LIVE, SAVED), (streamed.undo, SAVED, LIVE)):
        streamed.via = full
        with pytest.raises(RunFailed, match="was reverted"):
            command()
        assert list(map(texts, both)) == [before, before]
        streamed.via = ELSEWHERE
        command()
        assert list(map(texts, both)) == [after, after]


@pytest.mark.parametrize("stop", ["*", "*./sub*"], ids=["before", "during"])
def test_discard_spares_each_directorys_files_from_before_the_first_try(
    streamed: Any, both: tuple[Path, Path], tmp_path: Path, stop: str
) -> None:
    script = f"case $PWD:$* in */second:{stop}) kill -KILL $PPID; exit 1 ;; esac"
    streamed.via = with_tool(tmp_path, "mv", script)
    with pytest.raises(RunFailed, match="stopped"):
        streamed.restore()
    streamed.via = ELSEWHERE
    streamed.restore()

    with pytest.raises(Refused, match="interrupted and run again"):
        discard(streamed)

    streamed.undo()
    assert list(map(texts, both)) == [LIVE, LIVE]


@pytest.mark.parametrize("stop", ["./sub", ".hasteward-new-*/one"], ids=["out", "in"])
def test_what_is_written_after_a_kill_is_never_overwritten(
    keeper: Any, site: Path, tmp_path: Path, stop: str
) -> None:
    keeper.via = killed_at(tmp_path, "mv", f"*' '{stop}' '*")
    with pytest.raises(RunFailed, match="stopped"):
        keeper.restore()
    keeper.via = ELSEWHERE
    write(site, {"one": "by hand"})
    with pytest.raises(Refused, match="a swap that was interrupted"):
        discard(keeper)

    (folder,) = keeper.undo().kept

    assert (texts(site), Path(folder, "one").read_text()) == (LIVE, "by hand")


@pytest.mark.parametrize("moment", ["-f:./sub", "-n:.hasteward-new-*/one"], ids=["out", "in"])
def test_a_file_that_is_made_during_the_swap_is_kept(
    keeper: Any, site: Path, tmp_path: Path, moment: str
) -> None:
    keeper.via = with_tool(tmp_path, "mv", f"case $1:$3 in {moment}) printf again >one ;; esac")

    (folder,) = keeper.restore().outcome.kept

    assert (texts(site), Path(folder, ".hasteward-since/one").read_text()) == (SAVED, "again")


def test_an_interrupted_swap_says_that_it_may_be_half_done(keeper: Any, site: Path, tmp_path: Path) -> None:
    once = tmp_path / "interrupted"
    interrupt = f"mkdir {once} 2>/dev/null && kill -INT {os.getpid()} && exec sleep 60"
    keeper.via = with_tool(tmp_path, "mv", f"case $1 in -n) {interrupt} ;; esac")

    with pytest.raises(KeyboardInterrupt):
        keeper.restore()

    (warning,) = (event.text for event in keeper.reporter.events if isinstance(event, Warned))
    assert warning.startswith(f"{site} may be half swapped; run the same command again")
    keeper.restore()
    assert texts(site) == SAVED


def test_a_new_directory_that_somebody_fills_meanwhile_is_not_replaced(keeper: Any, site: Path) -> None:
    into = site.with_name("new")
    meanwhile(keeper, "-xpf", lambda: write(into, LIVE))

    with pytest.raises(Refused, match="files were put into"):
        keeper.restore(into=str(into), keep_old=False)

    assert (texts(into), list(into.glob(".*"))) == (LIVE, [])


@pytest.mark.parametrize("way", ["without flock and find", "from a container"])
def test_a_running_restore_keeps_others_off_all_that_overlaps(
    keeper: Any, site: Path, tmp_path: Path, way: str
) -> None:
    other, refusals = another(site, tmp_path), []
    if way == "from a container":
        other.via = standalone_kit.HostRef(("unshare", "--pid", "--fork", "--mount-proc"))
        if subprocess.run([*other.via.prefix, "true"], check=False).returncode:
            pytest.skip("this process may not make namespaces")
    else:
        keeper.via = other.via = busybox(tmp_path)
        for name in ("flock", "find"):
            (tmp_path / "busybox" / name).unlink(missing_ok=True)
    site.with_name("link").symlink_to(site)
    write(site.with_name("beside"), LIVE)

    def interfere() -> None:
        for command, folder in (
            (other.undo, site.with_name("link")),
            (other.undo, site / "sub"),
            (other.backup, site.parent),
        ):
            with pytest.raises(Refused, match=f"run {keeper.last} ") as refusal:
                command(path=(str(folder),))
            refusals.append(refusal.value.code)
        with pytest.raises(Refused, match=f"run {keeper.last} "):
            discard(other)
        other.undo(path=(str(site.with_name("beside")),))

    write(site, {".hasteward-lock-dead-0": "", ".hasteward-old-20260101T000000Z/one": ""})
    meanwhile(keeper, "-xpf", interfere)
    keeper.restore()

    assert (refusals, texts(site), list(site.glob(".*-lock-*"))) == (["lock.held"] * 3, SAVED, [])


def test_a_restore_that_has_lost_its_lock_moves_nothing(keeper: Any, site: Path) -> None:
    meanwhile(keeper, "-xpf", lambda: next(site.glob(".hasteward-lock-*")).unlink())

    with pytest.raises(Refused, match="lost its lock"):
        keeper.restore()

    assert texts(site) == LIVE


def test_the_restore_of_a_subdirectory_ends_backups_and_tokens_above_it(
    keeper: Any, site: Path, tmp_path: Path
) -> None:
    def token() -> str:
        keeper.approval.answer = False
        keeper.restore()
        keeper.approval.answer = True
        return keeper.approval.plans[-1].token

    other, before = another(site / "sub", tmp_path), token()
    other.backup()
    meanwhile(keeper, "-cf - .", other.restore)

    with pytest.raises(Refused, match="while they were read"):
        keeper.backup()

    assert token() != before


def test_a_backup_only_reads_and_has_no_record_of_restores(either: Any, site: Path) -> None:
    write(site, LIVE | {"sub/.hasteward-restores/x": "", "sub/.hasteward-old-20260101T000000Z/two": ""})
    with mounted(site, site, "ro"):
        either.backup()

    assert sorted(exported(either).getnames()) == [".", "./one", "./sub", "./sub/two"]


def test_discard_follows_no_link_crosses_no_mount_and_leaves_nothing_half_to_undo(
    keeper: Any, site: Path, tmp_path: Path
) -> None:
    write(outside := site.with_name("outside"), LIVE)
    for name in ("link", ".hasteward-old-20260101T000000Z"):
        (site / name).symlink_to(outside)
    (folder,), run = keeper.restore().outcome.kept, keeper.last
    with mounted(outside, Path(folder, "sub")), pytest.raises(RunFailed, match="sub is mounted"):
        discard(keeper)
    keeper.via = killed_at(tmp_path, "rm", "-rf*")
    with pytest.raises(RunFailed):
        discard(keeper)
    keeper.via = ELSEWHERE
    with pytest.raises(Refused, match="left nothing"):
        keeper.undo(run)

    assert [data.name for data in discard(keeper, run)] == [folder]

    assert (texts(site), texts(outside), Path(folder).exists()) == (SAVED, LIVE, False)


@pytest.mark.parametrize("state", ["kept in part", "undoing", "moving out", "moving in"])
def test_what_4866807c_has_left_is_undone(streamed: Any, site: Path, state: str) -> None:
    released(site, state)

    streamed.undo()

    assert texts(site) == LIVE


def test_a_restore_of_one_file_leaves_live_what_was_written_since_4866807c_was_killed(
    keeper: Any, site: Path
) -> None:
    released(site, "moving out")
    write(site, {"one": "by hand"})

    keeper.restore(include_path=("two",), keep_old=False)

    assert texts(site) == SAVED | {"one": "by hand"}
    assert [path.read_text() for path in site.glob(".hasteward-old-*/one")] == ["live"]


def test_a_repository_that_4866807c_has_kept_is_never_deleted(streamed: Any, site: Path) -> None:
    released(site, "kept repository")
    write(site, newer := repository_at("backups", "newer"))

    (undone,) = streamed.undo().undone
    with pytest.raises(Refused, match="is a repository"):
        discard(streamed)

    assert (texts(site), f"except {site}/backups" in undone) == (LIVE | newer, True)
    assert [path.read_text() for path in site.glob(".hasteward-old-*/backups/config")] == ["live"]


def test_a_volume_with_a_repository_is_not_entered(keeper: Any, site: Path) -> None:
    write(site.parent, repository := repository_at("disk", "live"))
    with mounted(site.with_name("disk"), site / "disk"):
        keeper.restore(keep_old=False)

        assert (texts(site), list(site.glob("disk/.*"))) == (SAVED | repository, [])


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("exclude", [(), ("cache",)], ids=["whole", "listed"])
@pytest.mark.parametrize("command", ["restore", "undo"])
def test_an_undo_follows_a_kill_at_every_rename(
    keeper: Any, site: Path, tmp_path: Path, command: str, exclude: tuple[str, ...]
) -> None:
    calls = tmp_path / "calls"
    database = {"app.db": "SQLite format 3", "app.db-wal": "commits"}
    for at in itertools.count(1):
        shutil.rmtree(site)
        write(site, live := LIVE | database | {"sub/cache": "live", "sub/three": "live"})
        if command == "undo":
            keeper.restore(exclude_path=exclude)
        calls.write_text("")
        script = f"echo >>{calls}; [ $(wc -l <{calls}) != {at} ] || {{ kill -KILL $PPID; exit; }}"
        keeper.via = with_tool(tmp_path, "mv", script)
        with contextlib.suppress(RunFailed):
            getattr(keeper, command)(exclude_path=exclude)
            break
        keeper.via = ELSEWHERE

        keeper.undo()

        assert texts(site) == live, at
    assert at > len(live)


def test_an_undo_notices_files_that_were_moved_back_by_hand(keeper: Any, site: Path) -> None:
    keeper.restore()
    next(site.glob(".hasteward-old-*/sub/two")).rename(site / "sub/two")

    with pytest.raises(Refused, match="will lack 1 file taken out of") as caught:
        keeper.undo()

    assert texts(site) == {"one": "saved", "sub/two": "live"}
    assert "except 1 file taken out of" in keeper.undo(caught.value.hint.split()[-1]).undone[-1]
    assert texts(site) == {"one": "live"}


def test_nothing_is_restored_into_the_folders_of_a_repository(keeper: Any, tmp_path: Path) -> None:
    write(tmp_path, repository_at("backups", "live") | {"backups/snapshots/first": "live"})
    keeper.options["into"] = str(tmp_path / "backups/data")

    with pytest.raises(Refused, match="is a part of the repository"):
        keeper.restore(force=True, keep_old=False)


@pytest.mark.parametrize("keep_old", [True, False])
def test_a_program_with_a_replaced_file_open_is_named_and_keeps_it(
    keeper: Any, site: Path, keep_old: bool
) -> None:
    with (site / "sub/two").open():
        (folder,) = keeper.restore(keep_old=keep_old).outcome.kept

        assert f"(process {os.getpid()}) has sub/two open" in str(keeper.reporter.events)
        assert keeper.in_use() == [folder]
    assert keeper.in_use() == []


def test_kept_files_are_in_use_once_they_are_written_to_but_not_if_they_are_read(
    keeper: Any, site: Path
) -> None:
    with contextlib.closing(sqlite3.connect(site / "app.db")) as database:
        database.executescript("PRAGMA journal_mode = WAL; CREATE TABLE orders (id)")
    os.utime(site / "one", (2**32, 2**32))
    os.link(site / "one", outside := site.with_name("outside"))
    (folder,) = keeper.restore().outcome.kept
    with contextlib.closing(sqlite3.connect(f"file:{folder}/app.db?mode=ro", uri=True)) as database:
        database.execute("SELECT * FROM orders").fetchall()
    with outside.open():
        assert keeper.in_use() == []

    Path(folder, "sub/two").write_text("new work")

    assert keeper.in_use() == [folder]


def test_an_undo_after_a_discard_is_refused(keeper: Any) -> None:
    keeper.restore()
    keeper.discard()

    with pytest.raises(Refused, match="the copy was discarded"):
        keeper.undo()


def test_a_restore_of_only_excluded_files_is_another_clusters(keeper: Any) -> None:
    keeper.restore(include_path=("sub",))
    keeper.options["exclude_path"] = ("sub",)

    assert keeper.discard().removed == ()
    with pytest.raises(Refused, match="has replaced only files that"):
        keeper.undo()


def test_an_excluded_volume_is_another_clusters(keeper: Any, site: Path, tmp_path: Path) -> None:
    write(volume := site.with_name("volume"), SAVED)
    keeper.options["exclude_path"] = ("sub",)
    with mounted(volume, site / "sub"):
        other = another(site / "sub", tmp_path)
        other.via = keeper.via
        other.backup()
        keeper.restore()
        run = keeper.last
        (theirs,) = other.restore().outcome.kept

        assert keeper.undo().run == run
        keeper.discard()

        assert Path(theirs).exists()
