"""What a live server has lost since a backup, and the restores that bring back only that."""

from __future__ import annotations

from dataclasses import replace
from typing import Any

import pytest

from hasteward import LiveData, LostData, Manifest
from hasteward.domain.backups.loss_history import AcceptedLoss, History, Turnover, encode_history
from hasteward.domain.backups.sizes import BackupPart, sizes_of
from hasteward_hosts.first_config.live_losses import judge_losses, partial_restores

BLANK = Manifest("run", "", "toy", "db", "box", "backup", "dump", "toy", 0, (), "", "", "", "", "")
ROWS = {"customers": "50000 a b #500", "orders": "9000 c d #90", "kinds": "40 e #2", "flags": "40 f #2"}
FILES = replace(
    BLANK,
    catalog={"folders": {"/srv": {"bytes": 900_000}}},
    file_sizes={"/srv": 900_000, "/srv/data": 800_000, "/srv/logs": 100_000},
)


def server(rows: dict[str, str], history: History | None = None) -> Manifest:
    shop = {"tables": list(rows), "rows": rows, "referenced": ["kinds", "customers"]}
    return replace(BLANK, catalog={"databases": {"shop": shop}}, history=history and encode_history(history))


def table(name: str, after: int | None) -> LostData:
    return LostData("table", "shop", name, 1, after)


def file(name: str, after: int | None, before: int = 50_000) -> LostData:
    return LostData("file", "/srv", f"/srv/{name}", before, after)


def judged(
    backup: Manifest, *losses: LostData, live: Any = None, shrinks: Any = (), **found: Any
) -> LiveData:
    data = LiveData(**{"is_empty": False, **found}, losses=losses)
    return judge_losses(data, backup, measured=live and sizes_of(server(live)), may_shrink=shrinks, now=0)


def test_parents_come_first_and_a_few_rows_count_only_if_others_refer_to_them() -> None:
    found = judged(server(ROWS), table("orders", None), table("flags", 0), table("kinds", 0))

    assert found.lacks == ("the data of table shop.kinds", "table shop.orders")
    assert found.emptied == ("shop.flags",)


@pytest.mark.parametrize(
    ("customers", "lacks"),
    [("30000 a b #300", ()), ("900 a b #9", ("most of table shop.customers",))],
)
def test_a_table_is_lost_with_more_than_half_of_its_rows(customers: str, lacks: tuple[str, ...]) -> None:
    assert judged(server(ROWS), live=ROWS | {"customers": customers}).lacks == lacks


@pytest.mark.parametrize(
    ("heir", "lacks"),
    [("9000 c d #90", ()), ("3000 c d #30", ("table shop.orders",)), ("9000 x #90", ("table shop.orders",))],
)
def test_a_table_has_moved_only_if_another_has_its_rows(heir: str, lacks: tuple[str, ...]) -> None:
    live = {name: rows for name, rows in ROWS.items() if name != "orders"} | {"sales": heir}

    assert judged(server(ROWS), table("orders", None), table("partition", None), live=live).lacks == lacks


def test_a_queue_may_be_empty_unless_the_whole_server_is() -> None:
    queue = History(turnovers={BackupPart("shop", "orders"): Turnover(frozenset(), 90, 0, credit=3)})
    backup = server(ROWS, queue)
    losses = (LostData("database", "shop", "", 0, 0), table("orders", 0))

    assert judged(backup, *losses).lacks == ()
    assert judged(server(ROWS), *losses, shrinks=["ord*"]).lacks == ()
    assert judged(backup, *losses, is_empty=True).lacks == ("the data of database shop",)
    assert judged(backup, table("orders", None)).lacks == ("table shop.orders",)


@pytest.mark.parametrize(
    ("loss", "new_files", "is_lost"),
    [
        (file("data/a", None), {}, True),
        (file("data/a", None), {"/srv/data/b": 60_000}, False),
        (file("data/a", None), {"/srv/logs/b": 60_000}, True),
        (file("data/lock", None, before=0), {}, False),
        (file("data/app.db", 8192), {"/srv/data/app.db.corrupt": 50_000}, True),
        (file("data/app.db", 40_000), {}, False),
        (file("logs/app.log", 0), {"/srv/logs/app.log.1.gz": 5000}, False),
        (file("logs/app.log.1", 10), {}, False),
    ],
)
def test_a_file_is_lost_unless_it_was_replaced_or_rotated(
    loss: LostData, new_files: dict[str, int], is_lost: bool
) -> None:
    assert judged(FILES, loss, new_files=new_files).losses == ((loss,) if is_lost else ())


def test_files_may_go_if_a_person_has_said_so() -> None:
    accepted = History(accepted={BackupPart("/srv", "/srv/logs"): AcceptedLoss(100_000, 0, 0)})
    gone = file("logs/a", None, before=100_000)

    assert judged(FILES, gone, shrinks=["logs"]).losses == ()
    assert judged(replace(FILES, history=encode_history(accepted)), gone).losses == ()


def test_no_restore_replaces_a_row() -> None:
    losses = [
        LostData("database", "crm", "", 0, None),
        table("gone", None),
        table("empty", 0),
        table('public."Few"', 5),
        LostData("collection", "wiki", "pages", 9, None),
        file("a[1]", None),
    ]

    assert [restore.settings for restore in partial_restores(losses)] == [
        {"database": ("crm",)},
        {"database": ("shop",), "table": "gone"},
        {"database": ("shop",), "table": "empty", "replace_table": True},
        {"database": ("shop",), "table": 'public."Few"', "as": "Few_restored"},
        {"database": ("wiki",), "as": "wiki_restored"},
        {"include_path": ("/srv/a\\[1]",)},
    ]
    assert list(partial_restores([])) == []


def test_a_directory_that_has_gone_is_restored_as_a_whole() -> None:
    losses = tuple(LostData("file", "/srv", name, 9000, None) for name in ("/srv/img/", "/srv/img/a"))

    assert list(partial_restores(losses)) == [({"include_path": ("/srv/img",)}, losses)]
