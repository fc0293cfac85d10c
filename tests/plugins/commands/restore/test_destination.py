"""Restores into another cluster, under another name and of one table; backups of a selection."""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path

import pytest
from toy_cli import CLUSTER, STORE, Cli, Done

from hasteward import ClusterRef, Feature, hookimpl
from hasteward.domain.snapshots.listing import SnapshotType
from hasteward.testing import ToyEngine, VirtualClock
from hasteward_testing.toy.servers import END

ROWS = b"orders 1\norders 2\naudit_log 1\n" + END
LATER = b"orders 3\naudit_log 2\n" + END
JSON = ("--output", "json")
WITHOUT_LOG = ("--exclude-table-data", "audit_*")


class Box:
    """Runs commands on ``toy/db/box``, each a minute after the last."""

    def __init__(self, cli: Cli) -> None:
        self.cli, self.servers, self.clock = cli, cli.machine.servers, VirtualClock()
        cli.clock, cli.toy.events, self.servers.live = lambda: self.clock, (), ROWS

    def __call__(self, verb: str, *more: str) -> Done:
        self.clock.sleep(60)
        return self.cli(*verb.split(), *CLUSTER, *STORE, *more)

    def backup(self, *more: str) -> str:
        return str(self("backup", *more, *JSON).data["snapshot"])

    def latest(self, *more: str) -> str:
        return str(self("restore", "--dry-run", "--force", *more, *JSON).data["snapshot"])

    def production(self, identity: str = "p1", rows: bytes = LATER) -> str:
        """Back up ``toy/prod/shop``."""
        self.cli.machine.add(ClusterRef("toy", "prod", "shop"))
        self.servers.files["shop-1"]["live"], self.servers.identity = rows, identity
        self.clock.sleep(60)
        done = self.cli("backup", "-e", "toy", "-n", "prod", "-c", "shop", *STORE, *JSON)
        self.servers.identity = "t1"
        return str(done.data["snapshot"])


class Unable(ToyEngine):
    """Offers to export parts, but not of the format that it finds."""

    @hookimpl
    def export(self) -> bool:
        return False


@pytest.fixture
def box(cli: Cli) -> Box:
    return Box(cli)


def suggested(done: Done) -> list[list[str]]:
    lines = (line.partition("hasteward restore")[2] for line in done.err.splitlines())
    return [["restore", *shlex.split(line)] for line in lines if line]


def test_the_backup_of_another_cluster_is_restored_and_the_plan_says_whose(box: Box) -> None:
    theirs = box.production()
    box.backup()

    plan = box("restore", "--from-cluster", "prod/shop", "--dry-run")
    done = box("restore", "--from-cluster", "toy/prod/shop", "--yes")

    said = " ".join((plan.out + plan.err).split())
    assert f"the data of toy/prod/shop, snapshot {theirs[:8]}" in said
    assert "toy id p1), goes into toy/db/box" in said
    assert (done.code, box.servers.live) == (0, LATER)
    assert box.cli.toy.given[-1].is_copy


def test_a_takeover_is_no_copy_and_the_token_of_a_copy_does_not_confirm_it(box: Box) -> None:
    box.production()
    copy = ("restore", "--from-cluster", "prod/shop")
    token = box(*copy, "--dry-run", *JSON).data["plan"]["token"]

    refused = box(*copy, "--original-is-gone", "--confirm", token)
    done = box(*copy, "--original-is-gone", "--yes")

    assert (refused.code, done.code, box.cli.toy.given[-1].is_copy) == (21, 0, False)
    assert "you confirm that the original is gone" in done.err


def test_the_plan_for_a_namesake_says_that_it_is_no_copy(box: Box) -> None:
    box.servers.identity = "old"
    plan = ("restore", "--snapshot", box.backup(), "--dry-run", *JSON)
    assert "will run here" not in box(*plan).out

    box.servers.identity = "new"

    assert "restore a copy with --from-cluster db/box" in box(*plan).out
    assert "will run here" not in box(*plan, "--original-is-gone").out


def test_copies_show_a_collapse_that_a_new_repository_could_not_see(box: Box) -> None:
    listed, box.servers.live = box.cli.repository.listed, b"orders 1\n" * 5000 + END
    good = box.backup()
    lost, listed[:], box.servers.live = list(listed), [], ROWS
    box.backup()
    box.backup()
    listed[:] = [replace(snapshot, copied=True) for snapshot in listed]
    assert "shrunk" not in box("restore", "--dry-run").err

    listed += lost

    assert f"--snapshot {good[:8]}" in box("restore", "--dry-run").err


def test_a_takeover_keeps_the_names_of_the_original(box: Box) -> None:
    renamed = box("restore", "--original-is-gone", "--from-cluster", "a/b", "--database", "c", "--as", "d")

    assert "what --as restores cannot take the original's place" in renamed.err


def test_a_copy_does_not_change_what_latest_means_for_the_target(box: Box) -> None:
    own = box.backup()
    box.production()
    box("restore", "--from-cluster", "prod/shop", "--yes")

    assert box.latest() == own


def test_the_backup_of_another_engine_is_restored_if_that_is_named(box: Box) -> None:
    box.backup()
    box.cli.machine.back_up_as(ClusterRef("bare", "host", "shop"))
    box.servers.live = LATER

    unnamed = box("restore", "--from-cluster", "host/shop", "--yes")
    named = box("restore", "--from-cluster", "bare/host/shop", "--yes")

    assert "no backup of toy/host/shop; it has backups of bare/host/shop, toy/db/box" in unnamed.err
    assert (named.code, box.servers.live) == (0, ROWS)


def test_latest_verified_of_another_cluster_needs_a_drill(box: Box) -> None:
    box.production()

    done = box("restore", "--from-cluster", "prod/shop", "--snapshot", "latest-verified")

    assert "no verified backup of prod/shop" in done.err


def test_an_id_must_be_of_the_named_cluster(box: Box) -> None:
    box.production()

    done = box("restore", "--from-cluster", "prod/shop", "--snapshot", box.backup(), "--yes")

    assert "not of prod/shop/toy.txt" in done.err


def test_two_sources_of_one_name_are_refused_with_a_command_for_each(box: Box) -> None:
    box.production("p1")
    other = box.production("p2", ROWS)
    box.production("p1")
    box.servers.live = END

    done = box("restore", "--from-cluster", "prod/shop", "--yes", "--force")

    assert (done.code, box.servers.live) == (21, END)
    second = suggested(done)[1]
    assert other[:8] in second
    assert (box.cli(*second, "--yes").code, box.servers.live) == (0, ROWS)


def test_a_source_that_was_created_again_counts_only_once_it_has_its_data(box: Box) -> None:
    lost = box.production("p1", LATER * 9)
    box.production("p2", END)

    refused = box("restore", "--from-cluster", "prod/shop", "--yes")
    filled = box.production("p2", LATER * 9)

    assert refused.code == 21
    assert {"--from-cluster", "prod/shop", lost[:8]} <= set(suggested(refused)[0])
    assert box.latest("--from-cluster", "prod/shop") == filled


def test_a_copy_needs_no_confirmation_and_says_what_is_switched_off(box: Box) -> None:
    box.backup()
    box.servers.live = LATER

    done = box("restore", "--database", "box", "--as", "box_copy")

    assert (box.servers.live, box.cli.machine.read("box_copy", "")) == (LATER, ROWS)
    assert "off:      its clock: toystart box_copy" in done.out
    assert (
        box.cli(*shlex.split(done.out.partition("Undo it: hasteward")[2].splitlines()[0]), "--yes").code == 0
    )
    assert box.cli.machine.read("box_copy", "") is None


def test_one_table_comes_back_beside_the_live_one_and_is_exported(box: Box, tmp_path: Path) -> None:
    box.backup()
    box.servers.live = LATER
    table = ("--database", "box", "--table", "orders")

    box("restore", *table, "--as", "before")
    plan = box("export", *table, "-o", str(tmp_path / "t"), "--dry-run")
    box("export", *table, "-o", str(tmp_path / "t"))

    assert box.servers.live == b"before 1\nbefore 2\n" + LATER
    assert "write orders of box to" in plan.out + plan.err
    assert (tmp_path / "t").read_bytes() == b"orders 1\norders 2\n"


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("restore --as copy", "--as needs exactly one --database"),
        ("restore --as copy --database a --database b", "--as needs exactly one --database"),
        ("restore --as copy --table t", "--table needs exactly one --database"),
        ("restore --database box --table orders", "--table needs --as"),
        ("restore --database box --as ''", "--as is empty"),
        ("restore --from-cluster ''", "--from-cluster is empty"),
        ("restore --from-cluster shop", "is not [ENGINE/]NAMESPACE/CLUSTER"),
        ("restore --from-cluster prod/../x", "is not a Kubernetes name"),
        ("restore --from-cluster db/box -i 2", "exclude each other"),
        ("export -o - --table orders", "--table needs exactly one --database"),
        ("export -o - --database box --raw -i 2", "--raw and --database exclude each other"),
        ("backup --database box --exclude-database box", "both name box"),
        ("backup --database ''", "--database is empty"),
        ("backup --database box -i 2", "a backup with -i is always whole"),
        ("backup --database box --method native", "a backup with --method native is always whole"),
    ],
)
def test_options_that_do_not_fit_touch_nothing(box: Box, line: str, said: str) -> None:
    box.backup()
    before = box.cli.machine.picture()

    done = box(*shlex.split(line))

    assert done.code == 3
    assert said in done.err
    assert box.cli.machine.picture() == before


@pytest.mark.parametrize(
    "line",
    [
        "backup --database box",
        "backup --exclude-database logs",
        "export --database box -o -",
        "export --table orders -o -",
    ],
)
def test_what_the_engine_does_not_offer_is_refused_by_name(box: Box, line: str) -> None:
    box.cli.toy.features = frozenset({Feature.RENAME})

    assert f"engine toy does not offer {line.split()[1]}" in box(*line.split()).err


@pytest.mark.parametrize("name", ["from_cluster", "as", "table"])
def test_no_file_or_variable_redirects_a_restore(
    box: Box, name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    box.backup()
    monkeypatch.setenv(f"HASTEWARD_{name.upper()}", "a/b")
    assert box("restore", "--dry-run").code == 0
    for text in ("", '[clusters.box]\nengine = "toy"\n'):
        (tmp_path / "c.toml").write_text(f'{text}{name} = "a/b"\n')
        assert box("restore", "--dry-run", "--config", str(tmp_path / "c.toml")).code == 3


def test_a_selection_is_listed_and_does_not_push_out_a_whole_backup(box: Box) -> None:
    whole = box.backup()
    older, partial = box.backup(*WITHOUT_LOG), box.backup(*WITHOUT_LOG)

    done = box("restore", "--dry-run")
    counts = [f"--keep-{one}=0" for one in ("daily", "weekly", "monthly", "yearly")]
    pruned = box("prune", "--keep-last=1", *counts, "--dry-run")

    assert f"leaves out the rows of audit_*, so an older one is used: {whole[:8]}" in done.out
    listed = box("get backups", *JSON).data["backups"]
    selections = {one["id"]: one["selection"] for one in listed}
    assert selections == {partial: ["!rows:audit_*"], older: ["!rows:audit_*"], whole: []}
    assert "1 would be removed, 2 stay" in pruned.out


def test_latest_holds_the_database_that_is_asked_for(box: Box) -> None:
    whole = box.backup()
    partial = box.backup("--database", "box")

    assert (box.latest(), box.latest("--database", "box")) == (whole, partial)


def test_a_whole_backup_of_a_namesake_does_not_beat_a_partial_one_of_this_cluster(box: Box) -> None:
    box.backup()
    box.servers.identity = "t2"
    own = box.backup(*WITHOUT_LOG)

    assert box.latest() == own


def test_emptying_a_table_needs_force(box: Box) -> None:
    box.backup(*WITHOUT_LOG)

    refused = box("restore", "--database", "box", "--yes")
    assert (refused.code, box.servers.live) == (21, ROWS)
    plan = box.cli(*suggested(refused)[0], "--dry-run", *JSON).data["plan"]
    assert box.cli(*suggested(refused)[0], "--yes").code == 0

    assert "the rows of box.audit_log, which are not in the backup" in plan["givesUp"]
    assert "the backup leaves out the rows of audit_*" in plan["notes"]
    assert box.servers.live == b"orders 1\norders 2\n" + END


def test_no_force_is_needed_where_no_rows_are_lost(box: Box) -> None:
    box.backup(*WITHOUT_LOG)

    assert box("restore", "--database", "box", "--as", "copy").code == 0
    box.servers.live = b""
    assert box("restore", "--yes").code == 0


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("restore --database box --table audit_log --as old", "leaves out the rows of audit_log"),
        ("export --database box --table audit_log -o -", "leaves out the rows of audit_log"),
        ("restore --database logs --yes --force", "leaves out database logs"),
    ],
)
def test_what_the_selection_left_out_is_named(box: Box, line: str, said: str) -> None:
    box.backup(*WITHOUT_LOG, "--exclude-database", "logs")

    done = box(*line.split())

    assert (done.code, done.out, box.servers.live) == (3, "", ROWS)
    assert said in done.err


def test_a_part_is_never_answered_with_the_whole(box: Box) -> None:
    snapshot = box.backup()
    box.cli.entries[0] = replace(box.cli.entries[0], what=Unable())
    unable = box("export", "--database", "box", "-o", "-")
    listed = box.cli.repository.listed
    listed[:] = [one for one in listed if one.tags.type != SnapshotType.MANIFEST]
    unproven = box("export", "--database", "box", "-o", "-", "--snapshot", snapshot)

    assert (unable.code, unable.out, unproven.code, unproven.out) == (3, "", 21, "")


def test_a_selected_backup_is_verified(box: Box) -> None:
    box.backup()
    partial = box.backup(*WITHOUT_LOG)

    data = box("verify", *WITHOUT_LOG, "--scratch-namespace", "drills", *JSON).data

    assert (data["snapshot"], data["verdict"]) == (partial, "verified")


def test_a_selection_in_the_table_of_a_cluster_or_a_job(box: Box, tmp_path: Path) -> None:
    file = tmp_path / "c.toml"
    file.write_text(
        'backups_path = "/nowhere/store"\n[clusters.box]\nengine = "toy"\nnamespace = "db"\n'
        'database = ["box"]\nexclude_table_data = ["audit_*"]\n'
        '[jobs.backup]\n[jobs.orders]\ncommand = "backup"\nexclude_table_data = ["orders"]\n'
    )
    box.backup()
    partial = box.backup("--config", str(file))

    assert box.latest("--config", str(file)) == partial
    assert box.cli.toy.given[-1].databases == ()
    box.backup("--config", str(file), "-i", "2")
    assert not box.cli.toy.given[-1].selection
    assert box.cli("run", "--config", str(file)).code == 0
    assert [one.selection.exclude_table_data for one in box.cli.toy.given[-2:]] == [("audit_*",), ("orders",)]
