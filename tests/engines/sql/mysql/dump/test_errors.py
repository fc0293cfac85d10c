"""The errors of a MariaDB backup, and its warnings about what it cannot save."""

from __future__ import annotations

import re
import shlex
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from hasteward import RunFailed, Warned
from hasteward.ports.context import Tuning

from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(300)]


def warned(steward: Any, code: str) -> list[str]:
    return [one.text for one in steward.reporter.events if isinstance(one, Warned) and one.code == code]


@pytest.mark.parametrize("table", ["a0_held", "z_held"], ids=["before the dump", "in the dump"])
def test_a_backup_names_a_locked_table_while_it_waits(shop: Any, steward: Any, table: str) -> None:
    shop.sql(f"CREATE TABLE {table} (n INT)", "shop")
    steward.tuning = Tuning(lock_seconds=20)
    warnings = []
    with standalone_kit.idle_after(f"LOCK TABLES shop.{table} WRITE", "mariadb", shop.socket) as holder:
        number = shop.sql("SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND = 'Sleep'").strip()

        def end_when_named(event: object) -> None:
            if isinstance(event, Warned) and event.code == "dump.waiting":
                warnings.append(event.text)
                holder.kill()

        steward.reporter = SimpleNamespace(emit=end_when_named)
        steward.backup()

    (warning,) = warnings
    assert warning.startswith(f"waiting for a lock on table shop.{table} in ")
    assert f"it may be session {number} of root@localhost (idle for " in warning


@pytest.mark.long
def test_a_locked_table_is_named_with_the_session(shop: Any, steward: Any) -> None:
    shop.sql("CREATE TABLE held (n INT); SET GLOBAL lock_wait_timeout = 1", "shop")
    try:
        with standalone_kit.idle_after("LOCK TABLES shop.held WRITE", "mariadb", shop.socket):
            number = shop.sql("SELECT ID FROM information_schema.PROCESSLIST WHERE COMMAND = 'Sleep'").strip()
            with pytest.raises(RunFailed, match=r"a lock on table shop\.held in ") as caught:
                steward.backup()
    finally:
        shop.sql("SET GLOBAL lock_wait_timeout = DEFAULT")

    assert re.search(
        rf"it may be session {number} of root@localhost \(idle for \d+ s\)", caught.value.message
    )
    assert "INSTALL SONAME 'metadata_lock_info'" in caught.value.hint


@pytest.mark.long
def test_a_dump_that_stalls_behind_a_waiting_change_names_the_table(shop: Any, steward: Any) -> None:
    shop.sql("CREATE TABLE held (n INT)", "shop")
    steward.tuning = Tuning(stall_seconds=15, lock_seconds=1)
    with standalone_kit.idle_after(
        "BEGIN; INSERT INTO shop.held VALUES (1)", "mariadb", shop.socket
    ) as holder:
        assert holder.stdin is not None
        with shop.session("ALTER TABLE held COMMENT 'SLEEP'", "shop"):
            with pytest.raises(RunFailed, match=r"a lock on table shop\.held in ") as caught:
                steward.backup()
            holder.stdin.close()

    assert re.findall(r"\((\w+) for \d+ s\)", caught.value.message)[:2] in (
        ["idle", "ALTER"],
        ["ALTER", "idle"],
    )


def test_each_table_that_is_unreadable_is_a_gap_until_it_is_excluded(shop: Any, steward: Any) -> None:
    shop.sql(
        "CREATE DATABASE old; USE old; CREATE TABLE `a.b` (n INT) ENGINE MyISAM;"
        "CREATE SEQUENCE s ENGINE Aria;"
        "CREATE TABLE torn (n INT) ENGINE MyISAM; CREATE TABLE cache (n INT) ENGINE MEMORY"
    )
    steward.backup(databases=("old",))
    Path(shop.sql("FLUSH TABLES; SELECT @@datadir").strip(), "old", "torn.MYI").write_bytes(b"")

    gaps = steward.gaps(databases=("old",))

    assert {key: gap.lost for key, gap in gaps.items()} == {
        ("dump.unread_table", "old.torn"): True,
    }
    steward.gaps(databases=("old",), exclude_table_data=[shlex.split(gap.hint)[-1] for gap in gaps.values()])
    assert steward.reporter.warnings() == []


def test_the_grants_of_the_manual_give_the_same_backup_as_root_makes(shop: Any, steward: Any) -> None:
    shop.sql(f"{standalone_kit.BACKUP_USER}; SET GLOBAL read_only = 1")
    try:
        by_root = steward.backup()
        Path(str(steward.options["secret_file"])).write_text("x")
        by_user = steward.backup(db_user="keeper")
    finally:
        shop.sql("DROP USER keeper@localhost; SET GLOBAL read_only = 0")

    assert warned(steward, "dump.lag_unknown") == [
        "the server is read-only; to see whether it is a stale replica, keeper needs SLAVE MONITOR"
    ]
    assert steward.repository.files[by_user.snapshot] == steward.repository.files[by_root.snapshot]
