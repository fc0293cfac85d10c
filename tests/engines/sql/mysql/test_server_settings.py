"""Neither global server settings nor the connecting account may change what a backup contains."""

from __future__ import annotations

import os
import shlex
import shutil
import tempfile
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.errors import Refused, RunFailed
from hasteward_sql.mysql.dump import run as dump_run

from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers
#: global settings: the test value and the original
FOR_ALL = {
    "sql_select_limit": ("1", "DEFAULT"),
    "autocommit": ("0", "1"),
    "sql_mode": ("'ORACLE'", "DEFAULT"),
    "sql_big_selects": ("0", "1"),
    "sql_safe_updates": ("1", "0"),
    "completion_type": ("'RELEASE'", "'NO_CHAIN'"),
    "tx_read_only": ("1", "0"),
    "explicit_defaults_for_timestamp": ("0", "1"),
    "max_statement_time": ("20", "0"),
    "time_zone": ("'+05:00'", "'SYSTEM'"),
}


def test_settings_for_all_sessions_change_neither_a_backup_nor_a_restore(shop: Any, steward: Any) -> None:
    shop.sql(
        "SET time_zone = '+05:00'; CREATE TABLE o (at TIMESTAMP NOT NULL, day DATE AS (DATE(at)) STORED);"
        "INSERT INTO o (at) VALUES ('2026-03-02 01:00:00'), ('2026-03-02 23:00:00')",
        "shop",
    )
    before = shop.content("shop")
    try:
        shop.sql("".join(f"SET GLOBAL {name} = {value[0]};" for name, value in FOR_ALL.items()))
        steward.backup()
        shop.sql("SET SESSION tx_read_only = 0, autocommit = 1; DROP TABLE shop.o")
        steward.restore("shop")
    finally:
        shop.sql("".join(f"SET GLOBAL {name} = {value[1]};" for name, value in FOR_ALL.items()))
    assert shop.content("shop") == before
    assert shop.sql("SELECT DISTINCT day FROM o", "shop") == "2026-03-02\n"


@pytest.mark.long
def test_a_row_that_the_server_takes_in_no_statement_is_what_the_failure_names(
    shop: Any, steward: Any
) -> None:
    shop.sql("CREATE TABLE big (b LONGBLOB); INSERT INTO big VALUES (REPEAT('\\'', 900000))", "shop")
    steward.backup()
    shop.sql("SET GLOBAL max_allowed_packet = 1048576")
    try:
        with pytest.raises(RunFailed, match="max_allowed_packet") as caught:
            steward.restore("shop")
    finally:
        shop.sql("SET GLOBAL max_allowed_packet = 16777216")
    shop.sql(str(caught.value.hint).partition("   ")[0])
    steward.restore("shop")
    assert shop.sql("SELECT LENGTH(b) FROM big", "shop") == "900000\n"


def test_a_user_who_does_not_see_everything_makes_no_backup(shop: Any, steward: Any) -> None:
    shop.sql(
        "CREATE USER few@localhost IDENTIFIED BY 'x'; GRANT SELECT, SHOW VIEW, EVENT ON *.* TO few@localhost"
    )
    try:
        steward.options = {**steward.options, "db_user": "few"}
        Path(str(steward.options["secret_file"])).write_text("x")
        with pytest.raises(Refused, match=r"cannot see everything.* it lacks TRIGGER on \*\.\*") as caught:
            steward.backup()
        assert "GRANT TRIGGER ON *.*" in str(caught.value.hint)
    finally:
        shop.sql("DROP USER few@localhost")


@pytest.mark.parametrize(
    "made", ["VIEW v AS SELECT 1", "TRIGGER g BEFORE INSERT ON t FOR EACH ROW SET @x = 1"]
)
def test_a_user_who_could_not_create_the_programs_of_others_again_drops_none(
    mariadb: Any, steward: Any, made: str
) -> None:
    mariadb.sql(
        f"CREATE DATABASE s; USE s; CREATE TABLE t (n INT); CREATE {made};"
        "CREATE USER adm@localhost IDENTIFIED BY 'x'; GRANT ALL ON *.* TO adm@localhost;"
        "REVOKE SUPER, SET USER ON *.* FROM adm@localhost"
    )
    try:
        before = mariadb.content("s")
        steward.backup()
        Path(str(steward.options["secret_file"])).write_text("x")
        with pytest.raises(Refused, match="other definers"):
            steward.restore(db_user="adm")
        assert (mariadb.schemas(), mariadb.content("s")) == (["s"], before)
    finally:
        mariadb.sql("DROP DATABASE s; DROP USER adm@localhost")


@pytest.mark.long
def test_a_failing_grant_is_reported_and_the_others_are_applied(shop: Any, steward: Any) -> None:
    """A grant outlives its table, but cannot be made again; the next run reports that too."""
    shop.sql("DROP DATABASE `we-ird ``x`")
    before = shop.sql("SHOW GRANTS FOR reader; SHOW GRANTS FOR 'clerk'@'%'").splitlines()
    steward.backup()
    shop.sql("DROP USER 'clerk'@'%'; DROP ROLE reader")
    assert steward.take_over("shop").lacks == ()
    after = shop.sql("SHOW GRANTS FOR reader; SHOW GRANTS FOR 'clerk'@'%'").splitlines()
    missing = [line for line in before if line not in after]
    assert missing == ["GRANT SELECT (`n`) ON `we-ird ``x`.`t` TO `clerk`@`%`"]
    assert "restore.account" in steward.reporter.warnings()
    steward.reporter.events.clear()
    steward.restore("shop")
    assert "restore.account" in steward.reporter.warnings()
    assert any(
        "lacks grants that it has in the snapshot" in note for note in steward.approval.plans[-1].notes
    )


def test_a_replica_that_can_be_written_to_is_not_restored_into(shop: Any, steward: Any) -> None:
    """As all but one cluster are in mariadb-operator's multiCluster."""
    steward.backup()
    shop.sql("CHANGE MASTER TO MASTER_HOST = '127.0.0.1', MASTER_PORT = 9")
    try:
        with pytest.raises(Refused, match="replicates from 127") as caught:
            steward.restore("shop")
    finally:
        shop.sql("RESET SLAVE ALL")
    assert "--force" in caught.value.hint


@pytest.mark.long
def test_lost_and_found_and_lower_case_table_names_are_supported(tmp_path: Path) -> None:
    """Jira and migrated servers use lower_case_table_names; every new ext4 volume has `lost+found`."""
    server = standalone_kit.MariaDB(
        Path(tempfile.mkdtemp(prefix="hsl-")), options=("--lower-case-table-names=1", "--log-bin=log")
    )
    try:
        server.start()
        (server.folder / "data" / "lost+found").mkdir()
        made = "CREATE DATABASE Shop; CREATE TABLE Shop.Orders (id INT); INSERT INTO shop.orders VALUES (1)"
        server.sql(made, password="")
        host = standalone_kit.local(tmp_path)
        keeper = standalone_kit.Steward(host, standalone_kit.HostRef(server.prefix), {"db_type": "mariadb"})
        keeper.backup()
        server.sql("DELETE FROM shop.orders", password="")

        keeper.restore()

        assert server.sql("SELECT id FROM shop.orders", password="") == "1\n"
        keeper.backup()

        # A failed undo is reverted here too: a table with a trigger cannot move to another schema.
        (kept,) = server.sql("SHOW DATABASES LIKE 'hasteward_old%'", password="").split()
        trigger = "CREATE TRIGGER {0}.own BEFORE INSERT ON {0}.orders FOR EACH ROW SET NEW.id = 1;"
        server.sql(trigger.format("shop") + trigger.format(kept), password="")
        with pytest.raises(RunFailed, match="schema shop is not restored"):
            keeper.undo()
        assert server.sql("SHOW TRIGGERS FROM shop", password="").split()[:1] == ["own"]

        # A function that predates the binary log could be dropped but not recreated.
        trust = "SET GLOBAL log_bin_trust_function_creators ="
        server.sql(f"{trust} 1; CREATE FUNCTION shop.f() RETURNS INT RETURN 1; {trust} 0", password="")
        for act in (keeper.restore, keeper.undo):
            with pytest.raises(Refused, match=r"shop\.f") as caught:
                act()
        assert str(caught.value.hint).startswith(f"{trust} 1")
    finally:
        server.stop()
        shutil.rmtree(server.folder)


def edited_backup(steward: Any, folder: Path, script: str) -> None:
    """Back up with a dump program whose tables go through sed."""
    real, via = f'{shutil.which("mariadb-dump")} "$@"', steward.via
    edit = f"case $* in *--quick*) {real} | sed {shlex.quote(script)} ;; *) exec {real} ;; esac"
    (folder / "mariadb-dump").write_text(f"#!/bin/sh\n{edit}\n")
    (folder / "mariadb-dump").chmod(0o755)
    steward.via = standalone_kit.HostRef((*via.prefix, f"PATH={folder}:{os.environ['PATH']}"))
    steward.backup()
    steward.via = via


def test_an_older_snapshot_that_drops_and_selects_its_schema_leaves_the_live_one_alone(
    shop: Any, steward: Any, tmp_path: Path
) -> None:
    before = shop.content("shop")
    selecting = r"/*!40000 DROP DATABASE IF EXISTS `shop`*/;\nCREATE DATABASE `shop`;\nUSE `shop`;"
    edited_backup(steward, tmp_path, f"/SET @OLD_SQL_MODE=/a {selecting}")
    assert any(b"DROP DATABASE" in stored for stored in steward.repository.files.values())
    shop.sql("CREATE TABLE later (n INT)", "shop")

    steward.restore("shop")

    assert shop.content("shop") == before
    (kept,) = shop.sql("SHOW DATABASES LIKE 'hasteward_old%'").split()
    assert shop.sql("SHOW TABLES LIKE 'later'", kept) == "later\n"


@pytest.mark.long
def test_a_storage_engine_that_the_server_lacks_is_named(
    mariadb: Any, steward: Any, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The test packages have no removable engine, so the backup is rewritten to name an unknown one."""
    entry_of = dump_run._schema_entry
    monkeypatch.setattr(
        dump_run, "_schema_entry", lambda *known: entry_of(*known) | {"tables": {"t": "Gone"}}
    )
    try:
        mariadb.sql("CREATE DATABASE s; CREATE TABLE s.t (n INT)")
        edited_backup(steward, tmp_path, "s/=InnoDB/=Gone/")
        lacks = steward.restore(keep_old=False).lacks
    finally:
        mariadb.sql("DROP DATABASE s")
    assert [lack.name for lack in lacks] == ["the storage engine of s.t"]


def test_a_table_on_another_disk_is_never_renamed_into_another_schema(
    mariadb: Any, steward: Any, tmp_path: Path
) -> None:
    """MariaDB leaves its files under the old name."""
    far = f"DATA DIRECTORY = '{tmp_path}'"
    mariadb.sql(
        f"CREATE DATABASE far; CREATE TABLE far.t (n INT) {far};"
        f"CREATE TABLE far.p (n INT) PARTITION BY HASH (n) (PARTITION p {far})"
    )
    try:
        steward.backup()
        for change in ("DO 0", "DROP TABLE far.t, far.p; CREATE TABLE far.t (n INT)"):
            mariadb.sql(change)
            with pytest.raises(Refused, match=r"DATA DIRECTORY.*: p, t"):
                steward.restore()
            assert mariadb.schemas() == ["far"]
    finally:
        mariadb.sql("DROP DATABASE far")
