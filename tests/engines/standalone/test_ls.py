"""`hasteward ls` on real backups: each entry's settings restore that entry, and nothing else."""

from __future__ import annotations

import contextlib
import os
import sqlite3
from pathlib import Path
from typing import Any

import pytest
from ls_kit import entries_by_name, ls, restore_entry

from hasteward import InvalidInput

from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import texts, write

ODD = [
    "a*",
    "a?",
    "a[b]",
    "a\\b",
    "a\n",
    "a\x1b[1m",
    "a\udcff",
    "a\ufffd",
    "-a ",
    "'a\"",
    "...",
    "ä\u202f\udce4",
]
#: what a careless pattern for one of them would match too
SIMILAR = ["a", "ab", "a\udcfe", "-a"]


def test_directories_are_listed_level_by_level_and_in_pages(either: Any, site: Path) -> None:
    write(site, {"b/c/Logo.png": "123", "b.txt": "", "a": "1", "x.log": ""})
    (site / "link").symlink_to("b")
    either.backup(exclude_path=("*.log",))

    top, page = ls(either), ls(either, f"{site}/", offset=1, limit=4, recursive=True)
    file = ls(either, f"{site}/b/c/Logo.png")

    assert [(item.name, item.restore) for item in top.entries] == [(str(site), {"path": (str(site),)})]
    assert (top.kind, top.notes) == ("files", ("the backup leaves out *.log",))
    assert ls(either, str(site.parent)).entries == top.entries
    assert [item.kind for item in ls(either, str(site)).entries] == ["file", "directory", "file", "link"]
    sizes = [(item.name, item.size) for item in page.entries]
    assert (page.total, sizes) == (6, [("b", None), ("c", None), ("Logo.png", 3), ("b.txt", 0)])
    assert ([item.name for item in file.above], file.entries) == ([str(site), "b", "c"], ())
    assert ls(either, recursive=True, match="lOGO").entries == (file.entry,)
    for path in (f"{site}/b/../a", f"{site}/link/c", f"{site}/no/file", f"{site}x", "/etc"):
        with pytest.raises(InvalidInput, match="has no"):
            ls(either, path)


@pytest.mark.parametrize("names", [["a\udcff"], pytest.param(ODD, marks=pytest.mark.long)])
def test_each_odd_name_restores_that_file_alone(either: Any, site: Path, names: list[str]) -> None:
    folder = site / "d\udcff\n"
    write(folder, dict.fromkeys(ODD + SIMILAR, "saved"))
    either.backup()
    write(folder, live := dict.fromkeys(ODD + SIMILAR, "live"))

    items = entries_by_name(either, *entries_by_name(either, str(site))[folder.name].place)

    assert items.keys() == live.keys()
    assert ls(either, recursive=True).entries[2:] == tuple(items.values())
    assert ls(either, *items["a\udcff"].place).entry == items["a\udcff"]
    for name in names:
        restore_entry(either, items[name])
        live[name] = "saved"
        assert texts(folder) == live


def test_sqlite_is_listed_as_its_copy_below_the_name_that_was_given(either: Any, site: Path) -> None:
    (link := site.with_name("current")).symlink_to(site)
    with contextlib.closing(sqlite3.connect(site / "app.db")) as database:
        database.executescript("PRAGMA journal_mode=WAL; CREATE TABLE t AS SELECT zeroblob(50000)")
        either.backup(path=(str(link),))

    _, file = ls(either, recursive=True).entries

    assert (file.place, file.size) == ((f"{link}/app.db",), (site / "app.db").stat().st_size)


def test_a_hard_link_in_a_tar_has_no_size_and_no_restore(streamed: Any, site: Path) -> None:
    write(site, {"a": "123"})
    os.link(site / "a", site / "b")
    streamed.backup()

    listed = ls(streamed, str(site)).entries

    assert {(item.size, bool(item.restore)) for item in listed} == {(3, True), (None, False)}


def test_one_of_two_directories_is_restored_despite_the_exclusions_of_the_other(
    streamed: Any, site: Path
) -> None:
    write(site, {"a/f": "saved", "b/f": "saved"})
    streamed.options |= {"path": (f"{site}/a", f"{site}/b"), "exclude_path": (f"{site}/b/cache",)}
    streamed.backup()
    write(site, {"a/f": "live", "b/f": "live"})

    restore_entry(streamed, ls(streamed).entries[0])

    assert texts(site) == {"a/f": "saved", "b/f": "live"}


@pytest.mark.servers
def test_each_table_of_postgresql_comes_back_by_its_entry(app: Any, keeper: Any) -> None:
    tables = {'"a"."b.c"': 'a."b.c"', '"a.b"."c"': '"a.b".c', 'a.-x\n"*': 'a."-x\n""*"'}
    app.psql('CREATE SCHEMA a; CREATE SCHEMA "a.b"; CREATE VIEW v AS SELECT 1', "app")
    app.psql("".join(f"CREATE TABLE {sql} AS SELECT 7;" for sql in tables.values()), "app")
    keeper.backup(exclude_table_data=("public.t",))
    app.psql(f"DROP TABLE {', '.join(tables.values())}", "app")

    items = entries_by_name(keeper, "app")

    emptied = items.pop("public.t")
    assert (emptied.size, emptied.restore, emptied.note) == (None, None, "saved without rows")
    assert items.keys() == tables.keys()
    for name, sql in tables.items():
        restore_entry(keeper, items[name])
        assert app.psql(f"TABLE {sql}", "app").strip() == "7"
    with pytest.raises(InvalidInput) as refused:
        keeper.restore("app", table="nothing")
    assert refused.value.hint.endswith(f"hasteward ls --snapshot {ls(keeper).snapshot[:8]} --database app")


@pytest.mark.servers
@pytest.mark.parametrize(
    ("most", "sized"), [(20_000, [True] * 3), (4, [True, False, False]), (1, [False] * 3)]
)
def test_all_tables_are_listed_even_if_the_manifest_is_full(
    app: Any, keeper: Any, monkeypatch: pytest.MonkeyPatch, most: int, sized: list[bool]
) -> None:
    for module in ("hasteward_kit.processes.sections", "hasteward.domain.snapshots.manifest"):
        monkeypatch.setattr(f"{module}.MAX_PARTS", most)
    app.psql("CREATE TABLE a AS SELECT 1; CREATE TABLE b AS SELECT 1", "app")
    keeper.backup(databases=("app",))

    items = entries_by_name(keeper, "app")

    assert list(items) == ["public.a", "public.b", "public.t"]
    assert [item.size is not None for item in items.values()] == sized


@pytest.mark.servers
def test_a_table_of_mariadb_comes_back_by_its_entry(shop: Any, steward: Any) -> None:
    odd = "`-a.b ``*'`"
    shop.sql(
        "CREATE DATABASE few; USE few; CREATE TABLE log (n int);"
        f" CREATE TABLE {odd} SELECT REPEAT('x', 9000) v"
    )
    steward.backup(databases=("few",), exclude_table_data=("log",))
    shop.sql(f"DROP TABLE {odd}", "few")

    database, table, emptied = ls(steward, recursive=True).entries
    restore_entry(steward, table)
    restore_entry(steward, database, rename="again")

    assert (table.name, (table.size or 0) // 1000, emptied.restore) == ("-a.b `*'", 9, None)
    assert shop.sql(f"SELECT count(*) FROM few.{odd} a, again.{odd} b").strip() == "1"  # noqa: S608  a constant
