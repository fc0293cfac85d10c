"""A backup that could not read one table: its status, and what restores of it refuse and advise."""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from toy_cli import CLUSTER, STORE, Cli, Done

from hasteward import DumpProof, Gap, Lack, LackKind
from hasteward.testing import VirtualClock
from hasteward_testing.toy.servers import END

ROWS = b"orders 1\naudit_log 1\n" + END
WITHOUT_LOG = b"orders 1\norders 2\n" + END
LATER = b"orders 3\naudit_log 2\n" + END
UNREAD = Gap("dump.unread_table", "audit_log is torn", "box.audit_log", missing=True, database="box")


class Box:
    """Runs commands on ``toy/db/box``, each a minute after the last."""

    def __init__(self, cli: Cli) -> None:
        self.cli = cli
        self.servers = cli.machine.servers
        self.servers.live = ROWS
        self.clock = VirtualClock()
        cli.clock = lambda: self.clock
        cli.toy.events = ()

    def __call__(self, verb: str, *more: str) -> Done:
        self.clock.sleep(60)
        return self.cli(verb, *CLUSTER, *STORE, *more)

    def backup(self, *more: str) -> str:
        return str(self("backup", *more, "--output", "json").data["snapshot"])[:8]

    def damage(self, *, is_in_catalog: bool = True) -> None:
        """Let the dumps lack the rows of audit_log. Release 0.2 had no entry in the catalog for that."""
        toy: Any = self.cli.toy
        whole = toy.dumped

        def dumped(*arguments: Any) -> DumpProof:
            without_rows = {"box": ["audit_log"]} if is_in_catalog else {}
            return replace(whole(*arguments), catalog={"databases": ["box"], "without_rows": without_rows})

        toy.dumped = dumped
        toy.events = (UNREAD,)
        self.servers.live = WITHOUT_LOG

    def run_printed(self, line: str) -> Done:
        self.clock.sleep(60)
        return self.cli(*shlex.split(line.partition("hasteward ")[2]), "--yes")


@pytest.fixture
def box(cli: Cli) -> Box:
    return Box(cli)


def printed(done: Done) -> list[str]:
    """Return the lines with a restore. The result repeats those of the plan."""
    lines = (done.err + done.out).splitlines()
    return list(dict.fromkeys(line for line in lines if "hasteward restore" in line))


def lacking(done: Done) -> list[tuple[str, str]]:
    """Return the kind and name of each lack, which the plan must have announced."""
    data = done.envelope["data"]
    assert data["lacks"] == data["plan"]["lacks"]
    return [(lack["kind"], lack["name"]) for lack in data["lacks"]]


def test_every_backup_exits_with_5_while_the_damage_lasts_even_the_first(box: Box) -> None:
    box.damage()

    assert [box("backup").code for _ in range(3)] == [5, 5, 5]


@pytest.mark.parametrize("is_in_catalog", [True, False])
def test_a_restore_refuses_to_empty_the_table_and_names_the_last_backup_with_it(
    box: Box, is_in_catalog: bool
) -> None:
    box.backup()
    good = box.backup()
    box.damage(is_in_catalog=is_in_catalog)
    box.backup()
    box.backup()
    box.servers.live = LATER

    done = box("restore", "--yes")

    assert (done.code, box.servers.live) == (21, LATER)
    assert f"the last backup that has them is {good} of " in done.err
    older, forced, table = printed(done)
    assert (box.run_printed(older).code, box.servers.live) == (0, ROWS)
    assert (box.run_printed(forced).code, box.servers.live) == (5, WITHOUT_LOG)
    assert table.endswith(f"--snapshot {good} --database box --table audit_log --replace-table")


@pytest.mark.parametrize("is_in_catalog", [True, False])
def test_a_restore_of_that_table_alone_takes_the_last_backup_with_its_rows(
    box: Box, is_in_catalog: bool
) -> None:
    box.backup()
    good = box.backup()
    box.damage(is_in_catalog=is_in_catalog)
    newest = [box.backup() for _ in range(14)][-1]
    one_table = ("restore", "--database", "box", "--yes", "--table")

    unread = box(*one_table, "audit_log", "--as", "old")
    intact = box(*one_table, "orders", "--as", "copy")

    assert (unread.code, f"from snapshot {good}" in unread.out) == (0, True)
    assert f"lacks table audit_log of database box, so an older one is used: {good}" in unread.err
    assert (intact.code, f"from snapshot {newest}" in intact.out) == (0, True)


def test_a_restore_of_that_table_from_a_named_backup_is_sent_to_the_older_backup(box: Box) -> None:
    good = box.backup()
    box.damage()
    torn = box.backup()

    done = box(
        "restore", "--snapshot", torn, "--database", "box", "--table", "audit_log", "--as", "old", "--yes"
    )

    assert done.code == 3
    (older,) = printed(done)
    assert (older.endswith(f"--snapshot {good}"), box.run_printed(older).code) == (True, 0)


def test_the_result_names_the_missing_rows_and_their_restore_but_a_dry_run_exits_with_0(box: Box) -> None:
    good = box.backup()
    box.damage()
    box.backup()
    assert box("restore", "--force", "--dry-run").code == 0

    done = box("restore", "--database", "box", "--force", "--yes", "--output", "json")

    (error,) = done.envelope["errors"]
    data = done.envelope["data"]
    assert (done.code, error["code"], data["missingRows"]) == (5, "restore.rows_missing", ["box.audit_log"])
    assert data["missingRowsHints"] == [error["hint"]]
    assert error["hint"].endswith(f"--snapshot {good} --database box --table audit_log --replace-table")


def test_rows_that_the_user_has_excluded_leave_the_status_at_0(box: Box) -> None:
    box.damage()
    box.cli.toy.events = ()
    box.backup("--exclude-table-data", "audit_log")

    assert box("restore", "--yes", "--force").code == 0


def test_a_restore_into_an_empty_server_says_how_to_get_the_table(box: Box) -> None:
    good = box.backup()
    box.damage()
    box.backup()
    box.servers.live = b""

    done = box("restore", "--yes")

    assert (done.code, box.servers.live) == (5, WITHOUT_LOG)
    assert "lacks:    the rows of box.audit_log: they could not be read" in done.out
    (advice,) = printed(done)
    assert advice.endswith(f"--snapshot {good} --database box --table audit_log --replace-table")


def test_a_restore_says_if_no_backup_has_the_table(box: Box) -> None:
    box.damage()
    box.backup()

    assert box("restore", "--yes").code == 21
    assert "no earlier backup was found that has them" in box("restore", "--yes", "--force").err


def test_the_last_backup_with_the_table_is_still_named_after_the_table_was_excluded(box: Box) -> None:
    good = box.backup()
    box.damage()
    box.backup()
    box.cli.toy.events = ()
    box.servers.live = LATER
    excluding = box.backup("--exclude-table-data", "audit_log")

    done = box("restore", "--snapshot", excluding, "--yes")

    assert f"the last backup that has them is {good} of " in done.err


def test_a_copy_under_another_name_is_pointed_to_a_copy_of_the_older_backup(box: Box) -> None:
    good = box.backup()
    box.damage()
    box.backup()

    done = box("restore", "--from-cluster", "db/box", "--database", "box", "--as", "copy", "--yes")

    assert (done.code, "for a copy of database box" in done.out) == (5, True)
    (advice,) = printed(done)
    assert advice.endswith(f"--snapshot {good} --database box --from-cluster toy/db/box --as box_{good}")
    assert box.run_printed(advice).code == 0


def test_an_engine_without_parts_is_pointed_to_the_older_database(box: Box) -> None:
    box.cli.toy.features = frozenset()
    good = box.backup()
    box.damage()
    box.backup()

    assert printed(box("restore", "--yes"))[-1].endswith(f"--snapshot {good} --database box")


def test_a_table_that_a_summary_of_gaps_hides_is_protected_too(box: Box) -> None:
    good = box.backup()
    box.damage()
    box.cli.toy.events = (*(replace(UNREAD, subject=f"box.a{number}") for number in range(20)), UNREAD)
    box.backup()
    box.backup()

    done = box("restore", "--database", "box", "--table", "audit_log", "--as", "old", "--yes")

    assert f"so an older one is used: {good} of " in done.err


def test_a_comparison_of_the_table_is_sent_to_the_older_backup(box: Box) -> None:
    good = box.backup()
    box.damage()
    box.backup()

    of_table = box("diff", "--rows", "--database", "box", "--table", "audit_log")
    of_all = box("diff", "--rows", "--database", "box")

    assert (of_table.code, of_all.code) == (3, 0)
    for done in (of_table, of_all):
        assert f"{good} --database box --table audit_log" in done.err


def test_an_export_and_a_restore_test_say_what_the_backup_lacks(box: Box, tmp_path: Path) -> None:
    good = box.backup()
    assert "gap" not in box("export", "-o", str(tmp_path / "whole")).err
    box.damage()
    box.backup()

    for done in (
        box("export", "-o", str(tmp_path / "torn")),
        box("verify", "--scratch-namespace", "scratch"),
    ):
        assert done.code == 0
        assert "this backup has a gap: audit_log is torn" in done.err
        assert f"--snapshot {good}" in done.err


def test_torn_data_gives_status_5_to_its_backup_and_its_restore_until_it_is_accepted(box: Box) -> None:
    good = box.backup()
    box.cli.toy.events = (Gap("dump.torn", "orders changed", "no lock", hint="lock", torn=("box.orders",)),)
    assert box("backup").code == 5
    assert box("restore", "--dry-run").code == 0

    done = box("restore", "--yes", "--output", "json")

    (error,) = done.envelope["errors"]
    assert (done.code, error["code"], lacking(done)) == (5, "restore.torn", [("torn", "box.orders")])
    assert f"--snapshot {good}" in error["hint"]
    assert "lacks:    a consistent state of box.orders" in box("restore", "--yes").out
    assert box("accept", "--yes").code == 0
    assert [box("backup").code, box("restore", "--yes").code] == [0, 0]


def test_a_stale_replica_gives_status_5_unless_that_member_was_asked_for(box: Box) -> None:
    box.cli.toy.events = (Gap("dump.stale", "it lags by a day", "lag"),)

    assert [box("backup").code, box("backup", "-i", "2").code] == [5, 0]


def test_a_restore_without_the_torn_data_exits_with_0(box: Box, tmp_path: Path) -> None:
    box.cli.toy.events = (Gap("dump.torn", "posts changed", "no lock", torn=("blog.posts",)),)
    box.backup()

    assert box("restore", "--database", "box", "--yes").code == 0
    assert box("restore", "--yes").code == 5
    assert "has a gap: posts changed" in box("export", "-o", str(tmp_path / "dump")).err


def test_an_accepted_table_is_not_missing_but_its_live_rows_are_still_protected(box: Box) -> None:
    box.backup()
    box.damage()
    box.backup()
    box("accept", "--yes")

    assert [box("restore", "--yes", *more).code for more in ((), ("--force",))] == [21, 0]


def test_any_open_gap_in_the_restored_data_is_a_lack_until_it_is_accepted(box: Box) -> None:
    good = box.backup()
    box.cli.toy.events = (
        Gap("dump.excluded", "blog is not readable", "blog", missing=True, database="blog"),
    )
    box.backup()

    done = box("restore", "--yes", "--output", "json")

    (error,) = done.envelope["errors"]
    assert (done.code, error["code"], lacking(done)) == (5, "restore.gap", [("gap", "blog")])
    assert error["hint"].endswith(f"--snapshot {good}")
    assert box("restore", "--dry-run").out.count("blog is not readable") == 1
    assert box("restore", "--database", "box", "--yes").code == 0
    box("accept", "--yes")
    assert box("restore", "--yes").code == 0


def test_rows_that_an_engine_would_empty_need_a_force_of_this_run_and_are_listed_once(
    box: Box, monkeypatch: pytest.MonkeyPatch
) -> None:
    good = box.backup()
    box.cli.toy.events = (
        Gap("dump.unlogged", "it is unlogged", "box.sessions", missing=True, database="box"),
    )
    box.backup()
    box.cli.toy.planned_lacks = (Lack(LackKind.ROWS, "box.sessions", "a standby has none", empties=True),)
    box.servers.live = LATER
    monkeypatch.setenv("HASTEWARD_FORCE", "true")

    refused = box("restore", "--yes")

    assert (refused.code, box.servers.live) == (21, LATER)
    older, forced = printed(refused)
    assert (older.endswith(f"--snapshot {good}"), box.run_printed(forced).code) == (True, 5)
    assert lacking(box("restore", "--yes", "--force", "--output", "json")) == [("rows", "box.sessions")]
    box("accept", "--yes")
    assert [box("restore", "--yes", *more).code for more in ((), ("--force",))] == [21, 0]
