"""``diff --rows`` on the toy cluster."""

from __future__ import annotations

import shlex
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from toy_cli import CLUSTER, STORE, Cli, Done, Entry

from hasteward import (
    ClusterRef,
    ComparedTable,
    CompareOptions,
    DumpProof,
    DumpSink,
    EngineContext,
    ExitCode,
    Gap,
    Identity,
    Known,
    RestoreSource,
    RowComparison,
    RowCounts,
    TableNote,
    Warned,
    hookimpl,
)
from hasteward.hookspecs import ENGINE_GROUP
from hasteward.testing import ToyEngine
from hasteward_testing.toy.servers import END

ROWS = ("diff", "--rows", *CLUSTER, *STORE)
COMMAND = "hasteward diff --rows -e toy -c box -n db --backups-path /nowhere/store"
BEFORE = b"users ann\nusers bob\nitems pen\n" + END
AFTER = b"users ann\nusers cy\nusers di\nitems pen\n" + END
AT = ("--at", "2020-06-01 12:00 UTC")


@pytest.fixture(autouse=True)
def after_the_accident(cli: Cli, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)
    cli.toy.events = ()
    cli.toy.log = {datetime(2020, 1, 1, tzinfo=UTC): BEFORE, datetime(2021, 1, 1, tzinfo=UTC): AFTER}
    cli.machine.servers.live = AFTER
    cli.clock = lambda: cli.machine.clock


def back_up(cli: Cli, rows: bytes = BEFORE) -> str:
    cli.machine.clock.sleep(60)
    cli.machine.servers.live = rows
    snapshot: str = cli("backup", *CLUSTER, *STORE, "--output", "json").data["snapshot"]
    cli.machine.servers.live = AFTER
    return snapshot[:8]


def diff(cli: Cli, *words: str) -> Done:
    return cli(*ROWS, *words, "--output", "json")


def missing_and_new(done: Done) -> tuple[int, int]:
    assert done.code == 0, done.err
    counts = done.data["databases"][0]["tables"][-1]["counts"]
    return counts["missing"], counts["new"]


def codes(done: Done, kind: str = "errors") -> list[str]:
    return [entry["code"] for entry in done.envelope[kind]]


def follow(cli: Cli, text: str) -> Done:
    command = text.partition("next: hasteward ")[2].splitlines()[0]
    return cli(*shlex.split(command))


def test_it_counts_rows_and_prints_the_command_that_writes_them(cli: Cli) -> None:
    backup = back_up(cli)
    before = cli.machine.picture()

    counted = cli(*ROWS)
    written = follow(cli, counted.out)

    file = Path(f"box-{backup}.sql")
    assert counted.out.splitlines()[2:8] == [
        "Database box",
        "TABLE  MISSING  CHANGED  NEW  CONFLICTS  CHANGED COLUMNS",
        "users        1        -    2          0",
        "1 other table is equal.",
        "",
        "With -o, hasteward writes a script that inserts 1 row, and updates and deletes nothing.",
    ]
    assert counted.err == "compare: database box\n"
    assert (file.read_text(), file.stat().st_mode & 0o777) == ("users bob\n", 0o600)
    assert written.out.endswith(f"  next: less {file}\n  next: toyinsert < {file}\n")
    assert cli.machine.picture() == before


def test_the_latest_backup_may_be_from_after_the_accident(cli: Cli) -> None:
    backup = back_up(cli, AFTER)

    assert "may be from after the accident" in cli(*ROWS).out
    assert "may be from after the accident" not in cli(*ROWS, backup).out


def test_two_backups_are_ordered_by_time_and_need_no_cluster(cli: Cli) -> None:
    older, newer = back_up(cli), back_up(cli, AFTER)
    cli.connected = 0

    for pair in ((older, newer), (newer, older), ("latest", older)):
        assert missing_and_new(diff(cli, *pair)) == (1, 2)
    assert cli.connected == 0
    assert codes(diff(cli, older, older)) == ["setting.conflict"]
    assert codes(diff(cli, older, newer, "-i", "2")) == ["snapshot.many"]


def test_a_capture_is_the_source_even_if_it_is_newer(cli: Cli) -> None:
    backup = back_up(cli, AFTER)
    capture = cli.machine.with_capture(BEFORE).proven()[0].snapshot.short_id

    for words in (["-i", "2"], [capture], ["-i", "2", capture], [backup, capture], ["-i", "2", backup]):
        assert missing_and_new(diff(cli, *words)) == (1, 2)


@pytest.mark.parametrize("moment", [AT, ("--before", "2")])
def test_a_moment_is_recovered_once_and_nothing_is_restored(cli: Cli, moment: Sequence[str]) -> None:
    before = cli.machine.picture()

    written = follow(cli, cli(*ROWS, *moment).out)

    assert "inserts 1 row" in written.out
    assert [entry.snapshot.tags.type for entry in cli.machine.proven()] == ["recovered"]
    assert replace(cli.machine.picture(), snapshots=()) == before


def test_a_moment_is_compared_with_a_backup(cli: Cli) -> None:
    assert missing_and_new(diff(cli, *AT, back_up(cli, b"users ed\n" + END), "-o", "f")) == (2, 1)


def test_an_error_after_the_recovery_names_its_snapshot_and_leaves_no_file(cli: Cli) -> None:
    done = cli(*ROWS, *AT, "--table", "users", "--table", "typo", "-o", "back.sql")

    assert f"next: {COMMAND} {cli.machine.proven()[0].snapshot.short_id} --table users" in done.err
    assert list(Path().glob("*back.sql*")) == []


def test_a_moment_before_the_logs_leads_to_the_nearest_backup(cli: Cli) -> None:
    back_up(cli)

    refused = cli(*ROWS, "--database", "box", "--at", "2019-01-01 12:00 UTC")

    assert "to compare that backup" in refused.err
    assert "inserts 1 row" in follow(cli, refused.err).out


@pytest.mark.parametrize(
    ("words", "code"),
    [
        ("--before 2", "setting.conflict"),
        ("--before ' '", "setting.invalid"),
        ("-i 2", "setting.conflict"),
        ("abcd abce", "snapshot.many"),
        ("abcd", "snapshot.unknown"),
        ("--changed users.name --changed users", "setting.invalid"),
        ("--database a --database b --table t", "setting.conflict"),
        ("-o ''", "setting.invalid"),
        ("-o -", "setting.conflict"),
        ("-o no/such/file", "output.directory"),
    ],
)
def test_bad_input_fails_before_the_recovery(cli: Cli, words: str, code: str) -> None:
    assert codes(diff(cli, *AT, *shlex.split(words))) == [code]
    assert cli.machine.proven() == []


def test_data_without_tables_is_refused(cli: Cli) -> None:
    cli.toy.features = frozenset()

    assert codes(diff(cli, *AT)) == ["engine.unsupported"]


def test_only_the_flag_replaces_a_file(cli: Cli, monkeypatch: pytest.MonkeyPatch) -> None:
    back_up(cli)
    Path("back.sql").write_text("reviewed")
    monkeypatch.setenv("HASTEWARD_FORCE", "1")

    assert codes(diff(cli, "-o", "back.sql")) == ["output.exists"]
    assert codes(diff(cli, "-o", "back.sql", "--force")) == []


def test_standard_output_has_only_the_script(cli: Cli) -> None:
    back_up(cli)

    assert cli(*ROWS, "-o", "-").out == "users bob\n"


@pytest.mark.parametrize("source", [(), AT, ("-i", "2")])
def test_a_dry_run_makes_nothing(cli: Cli, source: Sequence[str]) -> None:
    back_up(cli)
    before = cli.machine.with_capture().picture()

    done = cli(*ROWS, *source, "-o", "back.sql", "--dry-run")

    assert "write the script to back.sql" in done.out
    assert (cli.machine.picture(), Path("back.sql").exists()) == (before, False)


def test_the_live_dump_is_not_reported_as_a_backup(cli: Cli) -> None:
    cli.toy.events = (
        Gap("dump.torn", "torn", subject="box.users", database="box"),
        Gap("dump.stale", "stale"),
        Warned("dump.accounts", "no accounts"),
        Warned("toy.worn", "worn"),
    )
    back_up(cli)

    done = diff(cli)

    assert codes(done, "warnings") == ["diff.snapshot_gap", "diff.live_data", "diff.live_data", "toy.worn"]
    assert done.data["plan"] is None


@pytest.mark.parametrize("words", ["--database box", "-o f", "--at 12:00", "-i 2", "--via ''", "--dry-run"])
def test_the_new_flags_need_rows(cli: Cli, words: str) -> None:
    done = cli("diff", *STORE, *shlex.split(words))

    assert (done.code, "without --rows" in done.err) == (2, True)


def test_plain_diff_reads_none_of_the_new_settings(cli: Cli, monkeypatch: pytest.MonkeyPatch) -> None:
    back_up(cli)
    back_up(cli, AFTER)
    expected = cli("diff", *STORE)
    Path("config.toml").write_text('[clusters.other]\nengine = "toy"\nvia = ""\n')
    for name, value in {"CONFIG": "config.toml", "INSTANCE": "no number", "VIA": "'"}.items():
        monkeypatch.setenv(f"HASTEWARD_{name}", value)

    assert (expected.code, cli("diff", *STORE)) == (0, expected)


class CatalogEngine(ToyEngine):
    """Its dumps name `databases`, and every comparison has the same `answer`."""

    def __init__(self, cli: Cli, **tables: int) -> None:
        super().__init__()
        self.databases = {name: {"counts": {"tables": count}} for name, count in tables.items()}
        self.answer = RowComparison(())
        self.compared: list[CompareOptions] = []
        cli.entries = [Entry("toy", ENGINE_GROUP, self)]

    def dumped(self, context: EngineContext, sink: DumpSink, place: Any) -> DumpProof:
        return replace(super().dumped(context, sink, place), catalog={"databases": self.databases})

    @hookimpl
    def compare_rows(
        self, context: EngineContext, cluster: ClusterRef, source: RestoreSource, options: CompareOptions
    ) -> RowComparison:
        self.compared.append(options)
        return self.answer


def test_each_database_with_tables_is_compared_but_a_file_needs_one(cli: Cli) -> None:
    engine = CatalogEngine(cli, postgres=0, shop=1, wiki=1)
    back_up(cli)

    assert diff(cli).code == 0
    assert [options.database for options in engine.compared] == ["shop", "wiki"]
    assert follow(cli, cli(*ROWS, "-o", "f").err).code == 0
    assert "-o needs --database: there are shop, wiki" in cli(*ROWS, *AT, "-o", "g").err
    assert len(cli.machine.proven()) == 1
    assert codes(diff(cli, "--database", "typo")) == ["diff.no_such_database"]


def test_a_backup_without_tables_is_an_error(cli: Cli) -> None:
    CatalogEngine(cli, postgres=0)
    back_up(cli)

    assert codes(diff(cli)) == ["diff.no_such_database"]


def test_a_dropped_database_does_not_hide_the_others(cli: Cli) -> None:
    engine = CatalogEngine(cli, shop=1, wiki=1)
    older = back_up(cli)
    del engine.databases["shop"]

    done = cli(*ROWS, older, back_up(cli))

    assert (done.code, "has no database shop" in done.out) == (ExitCode.PARTIAL, True)
    assert [options.database for options in engine.compared] == ["wiki"]
    assert diff(cli, "--database", "shop").data["source"]["id"][:8] == older


def test_a_branch_is_compared_only_in_the_databases_of_the_cluster(cli: Cli) -> None:
    engine = CatalogEngine(cli, shop=1, wiki=1)
    cli.machine.with_capture()
    Path("config.toml").write_text('[clusters.box]\nengine = "toy"\nnamespace = "db"\ndatabase = ["wiki"]\n')
    words = ("-i", "2", "--config", "config.toml")

    assert codes(diff(cli, *words), "warnings") == []
    assert engine.compared == [CompareOptions("wiki", is_branch=True)]
    assert codes(diff(cli, *words, "--database", "shop"), "warnings") == ["diff.not_selected"]


def test_conflicts_and_changed_columns_get_commands_and_names_are_escaped(cli: Cli) -> None:
    tables = (
        ComparedTable("a\n\x1b[8m", RowCounts(changed=3, columns={"seen": 1, "mail": 3})),
        ComparedTable("orders", RowCounts(missing=3, inserts=1, conflicts=2)),
        ComparedTable("logs", None, (TableNote("space", "too\nbig"),)),
    )
    CatalogEngine(cli, shop=3).answer = RowComparison(tables, ("psql",), ("users",), is_partial=True)
    again = f"  next: {COMMAND} {back_up(cli)} --database shop"

    done = cli(*ROWS, "-o", "f.gz")

    assert done.code == ExitCode.PARTIAL
    assert "f.gz leaves out 2 missing rows" in done.out
    assert [line for line in done.out.splitlines() if line.startswith(("  ", "a"))] == [
        r"a\x0a\x1b[8m        0        3    0          0  seen (1), mail (3)",
        r"  not compared: logs: too\x0abig",
        "  next: zless f.gz",
        "  next: gunzip < f.gz | psql",
        f"{again} --trust-key users --file {Path('f.gz').absolute()} --force",
        rf"{again} --changed $'a\x0a\x1b[8m.mail' --file {Path('f.gz').absolute()} --force",
    ]


def test_no_suggestion_overwrites_or_trusts_reused_keys_and_their_lost_rows_are_offered(cli: Cli) -> None:
    tables = (
        ComparedTable("users", RowCounts(changed=9, columns={"role": 9}, conflicts=9, reused=9)),
        ComparedTable("teams", RowCounts(changed=1, columns={"name": 1})),
        ComparedTable("shops", RowCounts(changed=5, columns={"name": 5})),
    )
    doubted = ("shops", "teams", "users")
    CatalogEngine(cli, shop=3).answer = RowComparison(tables, ("psql",), doubted, suspect_keys=("shops",))
    again = f"  next: {COMMAND} {back_up(cli)} --database shop"

    done = cli(*ROWS, "-o", "f")

    assert [line for line in done.out.splitlines() if line.startswith(("  ", "9", "In "))] == [
        "9 changed rows may be new, with the key of a lost row; see the notes above.",
        "  next: less f",
        "In teams, a key may stand for another row now. Only if equal keys are the same rows:",
        f"{again} --trust-key teams --file {Path('f').absolute()} --force",
        f"{again} --changed teams.name --file {Path('f').absolute()} --force",
    ]


def test_a_backup_of_a_namesake_is_compared_only_by_its_id(cli: Cli) -> None:
    theirs = back_up(cli)
    cli.machine.servers.identity = "another"

    refused = cli(*ROWS)
    named = follow(cli, refused.err)

    assert (refused.code, named.code) == (ExitCode.REFUSED, ExitCode.OK)
    assert "is of another server named toy/db/box" in named.err
    assert codes(diff(cli, theirs, back_up(cli)), "warnings") == ["snapshot.other_cluster"]


def test_a_backup_of_an_empty_successor_is_compared_with_a_warning(cli: Cli) -> None:
    back_up(cli, b"row\n" * 300_000 + END)
    cli.machine.servers.identity = "another"
    back_up(cli)

    assert "snapshot.successor" in codes(diff(cli), "warnings")


def test_an_engine_need_not_identify_its_clusters(cli: Cli) -> None:
    class NamelessEngine(ToyEngine):
        @hookimpl
        def identify(self, context: EngineContext, cluster: ClusterRef) -> Identity:
            return Identity(data=Known(value=True, source="a test"))

    cli.entries = [Entry("toy", ENGINE_GROUP, NamelessEngine())]
    back_up(cli)

    assert missing_and_new(diff(cli)) == (1, 2)


def test_an_unproven_snapshot_is_refused(cli: Cli) -> None:
    backup = back_up(cli)
    cli.repository.listed[:] = [snapshot for snapshot in cli.repository.listed if snapshot.short_id == backup]

    assert codes(diff(cli, backup)) == ["snapshot.unproven"]


@pytest.mark.parametrize("source", [(), AT, ("-i", "2")])
def test_the_source_is_held_against_a_prune(cli: Cli, source: Sequence[str]) -> None:
    back_up(cli)
    cli.machine.with_capture()
    held: list[str] = []
    cli.toy.trouble = lambda: held.extend(cli.repository.held)

    assert diff(cli, *source).data["source"]["id"] in held
    assert cli.repository.held == []


def test_it_needs_the_rights_of_a_dump_but_no_lease(cli: Cli) -> None:
    back_up(cli)
    cli.kubernetes.denied |= {(verb, "leases") for verb in ("get", "create", "update")}
    assert codes(diff(cli)) == []

    cli.kubernetes.denied.add(("create", "pods/exec"))
    assert codes(diff(cli)) == ["permission.missing"]


def test_a_failed_comparison_leaves_the_old_file(cli: Cli) -> None:
    back_up(cli)
    Path("back.sql").write_text("reviewed")

    done = diff(cli, "--table", "users", "--table", "typo", "-o", "back.sql", "--force")

    assert (done.code, Path("back.sql").read_text()) == (ExitCode.INVALID, "reviewed")
