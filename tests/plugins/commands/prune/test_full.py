"""The ways out of a repository whose file system has no byte or inode left, by the printed commands."""

from __future__ import annotations

import itertools
import json
import os
import re
import shlex
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from real_restic import PASSWORD, file_system

from hasteward_lab.conformance import Hasteward
from hasteward_restic.disk import Disk

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]
CONFIG = """\
[clusters.papers]
engine = "standalone"
namespace = "office"
via = ""
db_type = "files"
path = ["{papers}"]

[jobs.backup]

[jobs.prune]
keep_last = {last}
keep_daily = 0
keep_weekly = 0
keep_monthly = 0
"""
BACKUP = ("backup", "-c", "papers")


def commands(said: str) -> list[list[str]]:
    return [shlex.split(line) for line in re.findall(r"next: hasteward (.*)", said)]


class Host:
    """A directory with its jobs. The repository, restic's cache and our state share a small disk."""

    def __init__(self, tool: Hasteward) -> None:
        self.tool, self.disk, self.papers = tool, Disk(tool.repository), tool.folder / "papers"
        self.papers.mkdir()
        self.keep(1)

    def keep(self, last: int) -> None:
        Path(self.tool.environment["HASTEWARD_CONFIG"]).write_text(
            CONFIG.format(papers=self.papers, last=last)
        )

    def back_up(self, size: int = 1_000_000, status: int = 0) -> str:
        (self.papers / "letter").write_bytes(os.urandom(size))
        return self.tool.said(*BACKUP, status=status)

    def fill(self, what: str = "bytes", *, reserve: bool = False) -> None:
        """Earlier releases kept no reserve, and a large repository has no empty folders."""
        if not reserve:
            assert self.disk.release_reserve()
        self.disk.remove_empty_folders()
        with suppress(OSError), self.disk.path.with_name("ballast").open("ab", buffering=0) as ballast:
            for number in itertools.count():
                if what == "bytes":
                    ballast.write(bytes(4096))
                else:
                    self.disk.path.with_name(f"ballast-{number}").touch()
        space = self.disk.space()
        assert space
        assert space.is_full

    def follow(self, dry_run: list[str], status: int = 0) -> str:
        """Run a dry run, and the first command that it prints."""
        assert "--dry-run" in dry_run
        return self.tool.said(*commands(self.tool.said(*dry_run))[0], status=status)

    def ids(self) -> list[str]:
        return [backup["id"] for backup in self.tool.backups()]

    def check(self) -> None:
        restic = ["restic", "-r", str(self.disk.path), "check", "--read-data", "--no-lock", "--no-cache"]
        subprocess.run(restic, env=self.tool.environment, check=True)

    def many_files(self) -> None:
        """Their index is larger than the files of a few snapshots."""
        for number in range(1000):
            (self.papers / str(number)).write_text(str(number))


@pytest.fixture
def host(template: Path, tmp_path: Path) -> Iterator[Host]:
    with file_system("size=8m,nr_inodes=600") as mount:
        places = {
            "HASTEWARD_BACKUPS_PATH": str(shutil.copytree(template, mount / "repository")),
            "HASTEWARD_CONFIG": str(tmp_path / "config.toml"),
            "XDG_CACHE_HOME": str(mount / "cache"),
            "XDG_STATE_HOME": str(mount / "state"),
        }
        with Hasteward.at(tmp_path, password=PASSWORD, **places) as tool:
            yield Host(tool)


@pytest.mark.long
@pytest.mark.parametrize("what", ["bytes", "inodes"])
def test_without_a_reserve_the_printed_commands_lead_to_the_next_backup(host: Host, what: str) -> None:
    host.back_up()
    if what == "inodes":
        host.tool.told("run", "prune")  # as on every night before; its lock file stays
        host.back_up()
    host.back_up()
    newest = host.ids()[0]
    host.fill(what)

    (prune,) = commands(host.back_up(700_000, status=1))
    assert "repository is full" in host.tool.said(*prune)
    # the defaults keep all of them, but the job does not
    job, *_ = commands(host.follow(prune, status=1))
    host.follow(job)

    host.tool.told(*BACKUP)
    assert host.ids()[1:] == [newest]
    host.check()


@pytest.mark.long
def test_a_full_repository_offers_to_release_the_pinned_backups(host: Host) -> None:
    (host.papers / "draft").write_bytes(os.urandom(500_000))
    host.back_up()
    (host.papers / "draft").unlink()
    host.back_up()
    newest, _ = host.ids()
    host.fill(reserve=True)

    said = host.tool.said("prune", "--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")

    assert "0 removed" in said
    (release,) = (command for command in commands(said) if "--keep-after-loss 0 " in shlex.join(command))
    host.follow(release)
    assert host.ids() == [newest]
    assert len(list((host.disk.path / "snapshots").iterdir())) == 2


def test_a_token_removes_only_the_backups_that_were_listed(host: Host) -> None:
    dry_run = ["prune", "--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0", "--dry-run"]
    host.back_up(10)
    (outdated,) = commands(host.tool.said(*dry_run))
    host.back_up(10)
    other = ("-e", "standalone", "-n", "office", "-c", "other", "--via=", "--db-type=files")
    host.tool.told("backup", *other, f"--path={host.papers}")

    assert "nothing was removed" in host.tool.said(*outdated, status=21)
    (confirmed,) = commands(host.tool.said(*dry_run))
    assert "1 removed, 2 stay" in host.tool.said(*confirmed)
    assert "0 removed, 2 stay" in host.tool.said(*confirmed)  # as after an interruption


@pytest.mark.long
def test_what_the_defaults_remove_of_another_cluster_is_the_first_choice(host: Host) -> None:
    config = Path(host.tool.environment["HASTEWARD_CONFIG"])
    config.write_text(config.read_text().partition("[jobs.prune]")[0])
    for _ in range(10):
        host.back_up(10)
    host.fill(reserve=True)

    _, defaults, half = commands(host.tool.said("prune", "-c", "other", "--dry-run"))

    assert [command[command.index("--keep-last") + 1] for command in (defaults, half)] == ["7", "5"]
    assert "retry it before you remove more backups" in host.follow(defaults)


@pytest.mark.long
def test_no_other_prune_is_offered_where_nothing_can_be_removed(host: Host) -> None:
    host.back_up(10)
    host.back_up(10)
    host.fill()
    append_only = ["chattr", "+a", str(host.disk.path / "snapshots")]
    if not shutil.which("chattr") or subprocess.run(append_only, check=False).returncode:
        pytest.skip("an append-only folder on tmpfs needs chattr, root and Linux 6")

    said = host.tool.said("run", "prune", status=5)

    assert ("enlarge the storage" in said, "--keep-last" in said) == (True, False)


def test_nothing_is_removed_without_a_lock_while_another_restic_has_one(location: Path, pruning: int) -> None:
    disk = Disk(location)
    disk.keep_reserve()
    for name in ("snapshots/ab", "data/ab/ab-tmp-1"):
        (location / name).touch()
    before = sorted(location.rglob("*"))

    done = disk.release_reserve(), disk.remove_empty_folders(), disk.remove_snapshots(["ab"])

    assert (done, sorted(location.rglob("*"))) == ((False, False, ["ab"]), before)


@pytest.mark.long
def test_the_summaries_of_jobs_tell_the_operator_of_the_space(host: Host, tmp_path: Path) -> None:
    summary = tmp_path / "summary"
    host.tool.environment["HASTEWARD_SUMMARY"] = str(summary)
    for _ in range(2):
        host.back_up(2_200_000)
    assert json.loads(summary.read_text())["facts"]["nearlyFull"]
    host.fill(reserve=True)

    host.tool.said("stats", "--total")

    facts = json.loads(summary.read_text())["facts"]
    assert (facts["free"], facts["shortage"].startswith("0 B of 8.0 MiB free")) == (0, True)


def test_the_nightly_run_gets_out_by_the_reserve(host: Host) -> None:
    host.many_files()
    host.back_up(2_000_000)
    assert "will soon be full" in host.back_up(2_000_000)
    host.fill(reserve=True)

    jobs = host.tool.answer("run", status=5)["data"]["jobs"]

    assert [job["answer"]["exitCode"] for job in jobs] == [1, 0]
    host.back_up(1_500_000)
    host.check()


@pytest.mark.long
def test_if_retention_keeps_everything_the_choices_say_what_they_give_up(host: Host) -> None:
    host.keep(9)
    warned = ["will soon be full" in host.back_up() for _ in range(4)]
    assert warned == [False, False, False, True]
    assert re.search("warning +space", host.tool.said("doctor"))
    ids = host.ids()
    host.fill(reserve=True)
    assert re.search("problem +space", host.tool.said("doctor", status=4))

    said = host.tool.said("prune")
    assert "to give up 2 of 4 backups of office/papers" in said
    assert "2 would be removed" in host.tool.said(*commands(said)[-1])
    assert host.ids() == ids

    host.follow(commands(said)[-1])
    assert host.ids() == ids[:2]
    host.back_up()


@pytest.mark.long
def test_what_a_first_backup_has_left_is_freed(host: Host) -> None:
    (host.disk.path / "data/ab" / ("ab" * 32)).write_bytes(bytes(2_000_000))
    (host.disk.path / "data/ab" / f"{'ab' * 32}-tmp-1").write_bytes(bytes(5000))
    host.fill(reserve=True)

    host.follow(commands(host.back_up(status=1))[0])

    host.back_up()


@pytest.mark.long
@pytest.mark.parametrize("what", ["bytes", "inodes"])
def test_a_full_repository_is_listed_verified_and_restored(host: Host, what: str) -> None:
    host.back_up()
    letter = (host.papers / "letter").read_bytes()
    (host.papers / "letter").write_text("overwritten")
    shutil.rmtree(host.tool.environment["XDG_CACHE_HOME"])
    host.fill(what)

    assert len(host.ids()) == 1
    assert host.tool.json("verify", "-c", "papers")["verdict"] == "verified"
    host.tool.told("restore", "-c", "papers", "--yes")
    assert (host.papers / "letter").read_bytes() == letter


@pytest.mark.long
@pytest.mark.parametrize("deleted", [None, 0, 2, 99])
def test_an_index_that_does_not_fit_twice_is_rebuilt_also_after_a_kill(
    host: Host, deleted: int | None
) -> None:
    """`deleted` is the number of index files that the killed prune has deleted."""
    host.back_up()
    host.many_files()
    host.back_up()
    newest = host.ids()[0]
    host.fill()

    rebuild, *_ = commands(host.tool.said("run", "prune", status=5))
    assert "--rebuild-index" in rebuild
    if deleted is not None:
        host.disk.index_mark.touch()
        for file in sorted(host.disk.path.glob("index/*"), key=os.path.getsize, reverse=True)[:deleted]:
            file.unlink()
    if deleted:
        # its record must not take the room of the index
        _, said = host.tool.told("verify", "-c", "papers", status=4, XDG_STATE_HOME=str(host.tool.folder))
        (rebuild,) = commands(said)
    host.tool.told(*rebuild)

    assert (host.ids(), host.disk.may_lack_index()) == ([newest], False)
    host.back_up(700_000)
    host.check()
