"""What ``backup``, ``prune`` and ``get status`` say about lost tables."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest
from nightly_site import Server
from toy_cli import Entry

from hasteward.hookspecs import ENGINE_GROUP
from hasteward.testing import VirtualClock

ONLY_THE_LAST = ("--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")


@pytest.fixture
def tables(cli: Any) -> dict[str, range]:
    server = Server()
    server.databases = {"shop": 1000}
    server.columns = {}
    server.tables = {"shop": {"orders": range(1000), "notes": range(2000, 2100)}}
    clock = VirtualClock()

    def a_minute_later() -> VirtualClock:
        clock.sleep(60)
        return clock

    cli.clock = a_minute_later
    cli.entries[0] = Entry("toy", ENGINE_GROUP, server)
    return server.tables["shop"]


def test_a_lost_table_is_named_with_its_restore_and_its_backup_is_counted(
    cli: Any, there: Sequence[str], tables: dict[str, range], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    good = cli("backup", *there, "--output", "json").data["snapshot"]
    tables["notes"] = range(0)
    monkeypatch.setenv("HASTEWARD_SUMMARY", f"{tmp_path}/summary")

    done = cli("backup", *there)

    assert (done.code, "Lost since the last backup: table notes in shop is empty" in done.out) == (0, True)
    assert f"--snapshot {good[:8]} --database shop --table notes --replace-table --dry-run" in done.out
    assert "table notes in shop is empty" in (tmp_path / "summary").read_text()
    assert "2 stay (1 only pinned after losses)" in cli("prune", *there, *ONLY_THE_LAST, "--dry-run").out
    assert "pinned after losses: 1 backup" in cli("get", "status", "--fleet", *there).out


def test_a_table_whose_rows_have_moved_is_named(
    cli: Any, there: Sequence[str], tables: dict[str, range], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HASTEWARD_SUMMARY", f"{tmp_path}/summary")
    cli("backup", *there)
    tables["sales"] = tables.pop("orders")
    as_text = cli("backup", *there)
    tables["deals"] = tables.pop("sales")
    as_json = cli("backup", *there, "--output", "json")

    assert (as_text.code, as_json.code) == (0, 0)
    assert "Moved since the last backup: orders in shop is now sales" in as_text.out
    assert as_json.data["movedTables"] == [{"database": "shop", "name": "sales", "newName": "deals"}]
    assert "sales in shop is now deals" in (tmp_path / "summary").read_text()


def test_a_table_that_is_emptied_regularly_is_named_without_a_warning(
    cli: Any, there: Sequence[str], tables: dict[str, range]
) -> None:
    for tables["notes"] in (range(2000, 2100), range(0), range(3000, 3100)):
        cli("backup", *there)
    tables["notes"] = range(0)

    done = cli("backup", *there)

    assert ("As happens regularly: table notes in shop is empty" in done.out, "warning" in done.err) == (
        True,
        False,
    )
