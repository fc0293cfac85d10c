"""What is a gap in a backup of files, and what is ordinary."""

from __future__ import annotations

import os
import shlex
import shutil
import time
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.snapshots.gaps import BackupGap
from hasteward.domain.snapshots.listing import entries

from tests.engines.standalone.files.dump.test_files_tree import behind
from tests.engines.standalone.support import standalone_kit
from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import ELSEWHERE, busybox, exported, with_tool, write

#: SQLite cannot open it, so its copy fails
BROKEN = "SQLite format 3\0".ljust(512, "x")


def gaps(keeper: Any, **options: Any) -> dict[tuple[str, str], BackupGap]:
    """Those of one more backup."""
    return {(gap.code, gap.subject): gap for gap in keeper.backup(**options).gaps}


def around_each_pass(keeper: Any, tmp_path: Path, site: Path, before: str, after: str = ":") -> None:
    """Run scripts in the directory before and after it is read. Its files are from an earlier second."""
    script = f"""(cd '{site}'; {before}); $program "$@" || exit; cd '{site}'; {after}; exit 0"""
    if keeper.via == ELSEWHERE:
        keeper.via = with_tool(tmp_path, "tar", f'program=tar; case "$*" in *-cf*) {script} ;; esac')
    else:
        behind(
            keeper,
            tmp_path,
            f'program=$restic; case "$*" in *--no-scan*) {script} ;; esac; exec $restic "$@"',
        )
    time.sleep(1.02 - time.time() % 1)


def test_a_folder_that_is_renamed_meanwhile_is_in_the_backup(either: Any, site: Path, tmp_path: Path) -> None:
    write(site, {"photos/2020/1.jpg": "saved", "page": ""})
    around_each_pass(either, tmp_path, site, "mv photos .. 2>&-", "mv ../photos album 2>&-")

    assert gaps(either) == {}

    assert "./album/2020/1.jpg" in exported(either).getnames()
    assert sum(entry.proven for entry in entries(either.repository.snapshots())) == 1


def test_a_folder_that_keeps_moving_is_a_gap(streamed: Any, site: Path, tmp_path: Path) -> None:
    write(site, {"spool/job/letter": "", "page": ""})
    around_each_pass(streamed, tmp_path, site, "mv spool/* spool/$$")

    assert list(gaps(streamed)) == [("files.moving", str(site))]
    assert gaps(streamed, exclude_path=("spool",)) == {}


def test_rotated_logs_and_temporary_files_are_ordinary(streamed: Any, site: Path, tmp_path: Path) -> None:
    write(site, {"logs/log": "", "work/old": "", "cache/a": "", "temporary.db": BROKEN})
    script = "mv logs/log logs/log.1; touch logs/log; rm -r cache work/old *.db; mv work next; touch next/new"
    around_each_pass(streamed, tmp_path, site, script)

    assert (gaps(streamed), streamed.reporter.warnings()) == ({}, [])


def test_a_file_that_moves_out_of_the_way_is_in_the_backup(either: Any, site: Path, tmp_path: Path) -> None:
    name = "a long name " * 10
    write(site, {f"new/{name}": "saved", "cur/other": ""})
    around_each_pass(either, tmp_path, site, "mv new/* ../letter 2>&-", "mv ../letter cur 2>&-")

    assert (gaps(either), either.reporter.warnings()) == ({}, ["files.moved"])

    assert "./cur/letter" in exported(either).getnames()


def test_a_file_that_is_missed_twice_is_a_gap(streamed: Any, site: Path, tmp_path: Path) -> None:
    write(site, {"spool/letter": "saved", "page": ""})
    around_each_pass(streamed, tmp_path, site, "mv spool/* ../letter", "mv ../letter spool/$$")

    assert list(gaps(streamed)) == [("files.moving", str(site))]


@pytest.mark.always
def test_busy_logs_sessions_and_renamed_files_raise_nothing(walked: Any, site: Path, tmp_path: Path) -> None:
    large = "x" * 600_000
    write(site, {"log": large, "state": large, "session": "1", "new/a": "a", "new/b": "b", "cur/c": ""})
    writes = "echo >>log; cp state next; mv next state; echo 2 >session; mv new/a cur"
    around_each_pass(walked, tmp_path, site, writes, "mv new/b cur; echo >>log")

    assert (gaps(walked), walked.reporter.warnings()) == ({}, [])


def rewriting(keeper: Any, tmp_path: Path, script: str) -> None:
    """Run a script in each pass: while tar reads the first large file, or after restic has."""
    (writer := tmp_path / "writer").write_text(script)
    if keeper.via == ELSEWHERE:
        action = f"--checkpoint=40 '--checkpoint-action=exec=sh {writer}'"
        keeper.via = with_tool(
            tmp_path, "tar", f'export LC_CTYPE=C; [ "$1" = --help ] || set -- {action} "$@"'
        )
    else:
        behind(
            keeper,
            tmp_path,
            f'case "$*" in *--no-scan*) $restic "$@" && sh {writer}; exit ;; esac\nexec $restic "$@"',
        )


@pytest.mark.parametrize("growth", ["", "echo >>$f"], ids=["same size", "growing"])
def test_a_file_that_is_rewritten_in_each_pass_is_a_gap(
    either: Any, site: Path, tmp_path: Path, growth: str
) -> None:
    write(site, {"db/é:store": "x" * 600_000})
    rewriting(either, tmp_path, f"cd '{site}'; for f in db/*; do echo $$ 1<>$f; {growth or ':'}; done")

    assert list(gaps(either)) == [("files.changed", f"{site}/db")]
    assert list(gaps(either)) == [("files.changed", f"{site}/db")]

    assert either.reporter.warnings().count("files.moved") == 1, "the second pass is not tried every night"


def test_a_restore_names_a_rewritten_file_only_if_it_brings_it(
    streamed: Any, site: Path, tmp_path: Path
) -> None:
    write(site, {"db/store": "x" * 600_000, "db/conf": ""})
    rewriting(streamed, tmp_path, f"cd '{site}'; echo $$ 1<>db/store")
    streamed.backup()
    streamed.via = ELSEWHERE

    results = [streamed.restore(include_path=(name,)) for name in ("conf", "db")]

    assert [[lack.name for lack in result.lacks] for result in results] == [[], [f"{site}/db/store"]]


def test_a_file_that_is_rewritten_once_is_read_again(streamed: Any, site: Path, tmp_path: Path) -> None:
    write(site, {"store": "x" * 600_000})
    rewriting(streamed, tmp_path, f"cd '{site}'; mkdir ../done 2>&- && printf new 1<>store; exit 0")

    assert gaps(streamed) == {}

    assert exported(streamed).extractfile("./store").read() == (site / "store").read_bytes()


def test_files_that_cannot_be_listed_are_saved_with_a_gap(streamed: Any, site: Path, tmp_path: Path) -> None:
    write(site, {"page": "saved"})
    streamed.via = with_tool(tmp_path, "find", "exit 127")

    assert list(gaps(streamed)) == [("files.sqlite", str(site))]


def test_another_tar_is_a_gap_only_if_it_drops_attributes(streamed: Any, site: Path, tmp_path: Path) -> None:
    write(site, {"page": "", "mail": ""})
    other_tar = with_tool(tmp_path, "tar", '[ "$1" != --help ] || exit 0')
    without_python = with_tool(tmp_path, "python3", "exit 127")
    streamed.via = other_tar
    assert (gaps(streamed), streamed.reporter.warnings()) == ({}, [])
    os.setxattr(site / "mail", "user.origin", b"x")

    assert list(gaps(streamed)) == [("files.attributes", str(site))]
    streamed.via = standalone_kit.HostRef((*without_python.prefix, *other_tar.prefix))
    assert list(gaps(streamed)) == [("files.attributes", str(site))], "the host looks into the volume"
    assert gaps(streamed, exclude_path=("mail",)) == {}


def test_databases_in_use_are_gaps_that_their_hints_close(either: Any, site: Path, tmp_path: Path) -> None:
    running = (
        "pg/PG_VERSION",
        "pg/postmaster.pid",
        "my/ibdata1",
        "my/ibtmp1",
        "mo/WiredTiger",
        "mo/mongod.lock",
    )
    stopped = ("pg/base/1/PG_VERSION", "old/ibdata1", "old/WiredTiger")
    write(site, dict.fromkeys(running + stopped, "1") | {"old/mongod.lock": "", "a [b].db": BROKEN})
    if either.via == ELSEWHERE:
        either.via = busybox(tmp_path)

    found = gaps(either, exclude_path=("*.pid",))

    servers = {("files.live_database", f"{site}/{name}") for name in ("pg", "my", "mo")}
    assert found.keys() == {*servers, ("files.sqlite", f"{site}/a [b].db")}
    patterns = tuple(shlex.split(gap.hint.partition("--exclude-path")[2])[0] for gap in found.values())
    assert gaps(either, exclude_path=patterns) == {}


@pytest.mark.servers
def test_the_files_of_a_server_are_a_gap_while_it_runs(streamed: Any, site: Path) -> None:
    server = standalone_kit.MariaDB(site.parent)
    server.start()
    try:
        (data,) = (str(file.parent) for file in site.parent.rglob("ibdata1"))
        streamed.options |= {"path": (data,), "exclude_path": ("ib_logfile*",)}
        assert list(gaps(streamed)) == [("files.live_database", data)]
        server.sql("SHUTDOWN", password="")
        server.process.wait(60)
    finally:
        server.stop()
    assert gaps(streamed) == {}


@pytest.mark.skipif(os.getuid() != 0, reason="mounts need root")
def test_a_volume_that_had_files_is_missed(streamed: Any, site: Path, tmp_path: Path) -> None:
    write(site, {"page": ""})
    (disk := tmp_path / "disk").mkdir()
    (site / "uploads").mkdir()
    gap = ("files.volume", volume := f"{site}/uploads")
    mount = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" "$1" && shift && exec "$@"')
    streamed.via = mounted = standalone_kit.HostRef((*mount, str(disk), volume))
    assert gaps(streamed) == {}
    write(disk, {"photo": ""})
    assert gaps(streamed) == {}

    streamed.via = ELSEWHERE
    assert [gaps(streamed)[gap].lost for _ in range(2)] == [True, True]
    write(site, {"uploads/2027/written to the bare mount point": "x" * 5000})
    assert gaps(streamed)[gap].lost
    streamed.via = mounted
    assert gaps(streamed) == {}
    (disk / "photo").unlink()
    assert not gaps(streamed)[gap].lost
    assert gaps(streamed, may_be_empty=(volume,)) == {}


@pytest.mark.skipif(os.getuid() != 0, reason="mounts need root")
@pytest.mark.parametrize(("left", "is_gap"), [(10, True), (9000, False)])
def test_an_unmounted_volume_is_missed_unless_its_files_were_copied(
    streamed: Any, site: Path, tmp_path: Path, left: int, is_gap: bool
) -> None:
    write(site, {"page": "x" * 50_000, "var/uploads/photo": "x" * left})
    write(tmp_path, {"disk/photo": "x" * 9000})
    mount = ("unshare", "--mount", "sh", "-c", 'mount --bind "$0" "$1" && shift && exec "$@"')
    streamed.via = standalone_kit.HostRef((*mount, f"{tmp_path}/disk", f"{site}/var/uploads"))
    streamed.backup()

    streamed.via = ELSEWHERE
    assert list(gaps(streamed)) == [("files.volume", f"{site}/var/uploads")] * is_gap


def move_behind_link(path: Path, target: Path) -> None:
    target.parent.mkdir(exist_ok=True)
    shutil.move(path, target)
    path.symlink_to(os.path.relpath(target, path.parent))


def test_data_that_moves_behind_a_link_is_a_gap_until_its_target_is_saved(
    either: Any, site: Path, tmp_path: Path
) -> None:
    write(site, {"page": "x" * 50_000, "uploads/a": "1", "var/my app.db": "2", "theme/a": "3", "log": "4"})
    write(site, {"etc/localtime": "5"})
    (site / "python").symlink_to("/usr/bin/env")
    good = either.backup()
    disk = tmp_path / "disk"
    move_behind_link(site / "uploads", disk / "uploads")
    move_behind_link(site / "var/my app.db", disk / "app.db")
    # None of these hides data that was saved.
    move_behind_link(site / "theme", site / "var/theme")
    (site / "log").unlink()
    (site / "log").symlink_to("/dev/null")
    (site / "etc/localtime").unlink()
    (site / "etc/localtime").symlink_to("/usr/share/zoneinfo/UTC")
    (site / "var/new").symlink_to("/usr")

    found = gaps(either)

    assert {key: (gap.lost, gap.last_without) for key, gap in found.items()} == {
        ("files.symlink", f"{site}/{name}"): (True, good.snapshot) for name in ("uploads", "var/my app.db")
    }
    assert gaps(either) == found
    assert gaps(either, path=(str(site), str(disk))) == {}


def test_a_link_that_comes_some_backups_after_the_move_is_a_gap(
    either: Any, site: Path, tmp_path: Path
) -> None:
    write(site, {"page": "x" * 90_000, "uploads/a": "x" * 9000})
    (site / "python").symlink_to("/usr/bin/env")
    good = either.backup()
    shutil.move(site / "uploads", tmp_path / "disk")
    (site / "python").unlink()
    assert [gaps(either), gaps(either)] == [{}, {}]

    (site / "uploads").symlink_to(tmp_path / "disk")
    (site / "python").symlink_to("/usr/bin/env")

    (gap,) = gaps(either).values()
    assert (gap.subject, gap.last_without) == (f"{site}/uploads", good.snapshot)


def test_links_to_data_outside_are_gaps_and_ordinary_links_are_not(
    either: Any, site: Path, tmp_path: Path
) -> None:
    disk = tmp_path / "disk"
    write(site, {"page": "", "cache/a": "1"})
    write(disk, {"uploads/a": "1", "db/app.db": "2", "tools/run": "#!/bin/sh", "tools/python3": "3"})
    (disk / "tools/run").chmod(0o755)
    (disk / "empty/lost+found").mkdir(parents=True)
    os.mkfifo(disk / "pipe")
    links = {
        "up\nloads": disk / "uploads",
        "var/app.db": disk / "db/app.db",
        "etc/localtime": "/usr/share/zoneinfo/UTC",
        "etc/mtab": "/proc/self/mounts",
        "etc/httpd/logs": "/var/log",
        "etc/cron.daily/run": disk / "tools/run",
        "venv/bin/python": disk / "tools/python3",
        "venv/lib64": "bin",
        "library": "/usr/share",
        "excluded": "cache",
        "empty": disk / "empty",
        "pipe": disk / "pipe",
        "dangling": disk / "gone",
        "loop": "loop",
    }
    for name, target in links.items():
        (site / name).parent.mkdir(parents=True, exist_ok=True)
        (site / name).symlink_to(target)
    either.options["exclude_path"] = ("cache",)

    found = gaps(either)

    outside = (f"{disk}/db/app.db", f"{disk}/uploads")
    assert {key: gap.lost for key, gap in found.items()} == {("files.symlink", one): False for one in outside}
    gap = found["files.symlink", outside[0]]
    assert gap.text == f"{disk}/db/app.db is not saved, though a link leads there: {site}/var/app.db"
    assert f"add --path {disk}/db/app.db;" in gap.hint
    assert gaps(either) == found
    assert gaps(either, path=(str(site), f"{disk}/db", f"{disk}/uploads")) == {}

    # Paths cannot be nested, so the folder of these files cannot just be added.
    write(disk, {"a.key": "1", "b.key": "2"})
    for name in ("a.key", "b.key"):
        (disk / "db" / name).symlink_to(disk / name)
    (gap,) = gaps(either, path=(f"{disk}/db",)).values()
    assert gap.text.startswith(f"{disk}/a.key, {disk}/b.key are not saved")
    assert f"replace --path {disk}/db with --path {disk}," in gap.hint
    assert gaps(either, path=(str(disk),)) == {}


def test_a_link_into_an_excluded_folder_is_a_gap(either: Any, site: Path) -> None:
    write(site, {"page": "x" * 50_000, "var/uploads/a": "1", "tmp/a": ""})
    either.backup(exclude_path=("tmp",))
    move_behind_link(site / "var/uploads", site / "tmp/uploads")

    assert list(gaps(either, exclude_path=("tmp",))) == [("files.symlink", f"{site}/var/uploads")]


def test_a_top_level_folder_that_loses_its_files_pins_the_last_backup(either: Any, site: Path) -> None:
    write(site, {"page": "x" * 90_000, "up loads/2020/a": "x" * 20_000, "tmp/a": "x" * 30_000})
    good = either.backup(exclude_path=("tmp",))
    (site / "up loads/2020/a").unlink()
    (site / "tmp/a").unlink()

    assert gaps(either, exclude_path=("tmp",)) == {}

    (pinned,) = (entry for entry in entries(either.repository.snapshots()) if entry.pins)
    assert pinned.snapshot.id == good.snapshot
    assert pinned.pins[0].reason.startswith(f"{site}/up loads has ")
    assert "more" not in pinned.pins[0].reason


@pytest.mark.parametrize("is_restored", [False, True], ids=["log", "restored"])
def test_a_file_that_is_back_at_once_is_a_log_only_if_it_begins_anew(
    either: Any, site: Path, is_restored: bool
) -> None:
    for text in ("monday\n" * 9000, ""):
        write(site, {"app.log": text, "settings": "x"})
        found = gaps(either)
    assert {code for code, _ in found} == {"backup.shrunk"}
    write(site, {"app.log": ("monday\n" if is_restored else "friday\n") * 9000 + "and more"})
    assert gaps(either) == {}

    write(site, {"app.log": ""})

    assert bool(gaps(either)) is is_restored
