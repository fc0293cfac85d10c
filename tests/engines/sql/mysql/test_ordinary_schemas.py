"""Ordinary schemas are backed up and restored, and compared object by object with `mariadb-dump |
mariadb`.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hasteward_sql.mysql.facts import table_offsets

from tests.engines.sql.mysql.support.binlog_kit import logged_site
from tests.engines.sql.mysql.support.inventory import accounts, differences, objects
from tests.engines.standalone.support import standalone_kit

pytestmark = [pytest.mark.servers, pytest.mark.long, pytest.mark.timeout(900)]
ORDINARY = Path(__file__).with_name("ordinary")
INPUTS = sorted(path.stem for path in ORDINARY.glob("*.sql"))
#: objects that no tool can recreate
LOST = {"counted.rows_by_transaction"}


def new_servers(number: int) -> list[Any]:
    """Create identical servers; initializing the system tables is the slow part."""
    memory = Path("/dev/shm")
    base = memory if os.access(memory, os.W_OK) else Path("/tmp")
    servers = [standalone_kit.MariaDB(Path(tempfile.mkdtemp(prefix="hsw-", dir=base))) for _ in range(number)]
    servers[0].start()
    servers[0].stop()
    servers[0].socket.unlink()
    word = standalone_kit.PASSWORD.replace("\\", "\\\\").replace("'", "''")
    for server in servers:
        if server is not servers[0]:
            shutil.copytree(servers[0].folder / "data", server.folder / "data")
    for server in servers:
        server.start()
        server.sql(f"ALTER USER root@localhost IDENTIFIED BY '{word}'", password="")
    return servers


def stop(servers: list[Any]) -> None:
    """Stop the servers and remove their folders."""
    for server in servers:
        server.stop()
        shutil.rmtree(server.folder, ignore_errors=True)


def by_the_raw_tool(source: Any, target: Any) -> dict[str, str]:
    """Copy with `mariadb-dump | mariadb`, both continuing after errors; returns the target's objects."""
    options = [
        "--all-databases",
        "--routines",
        "--events",
        "--triggers",
        "--force",
        "--ignore-database=mysql",
    ]
    environment = dict(os.environ) | {"MYSQL_PWD": standalone_kit.PASSWORD}
    client = ["--no-defaults", "-uroot"]
    dumped = subprocess.run(
        ["mariadb-dump", *client, f"--socket={source.socket}", *options],
        capture_output=True,
        env=environment,
        check=False,
        timeout=600,
    )
    words = ["mariadb", *client, f"--socket={target.socket}", "--force", "--binary-mode"]
    subprocess.run(words, input=dumped.stdout, capture_output=True, env=environment, check=False, timeout=600)
    return objects(target)


def cut_everywhere(steward: Any) -> None:
    """Back up with every table counting as large, and restore through four sessions from now on."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(table_offsets, "LARGE", 1)
        steward.backup()
    steward.tuning = replace(steward.tuning, parallel=4)


class Copies:
    """One source, copied three ways: by the raw tools, by hasteward into an empty server, and over
    live data.
    """

    def __init__(self, secret: Path) -> None:
        self.source, self.raw, self.empty = new_servers(3)
        try:
            for name in INPUTS:
                self.source.sql("SET NAMES utf8mb4;" + (ORDINARY / f"{name}.sql").read_text(encoding="utf-8"))
            self.before, self.users = objects(self.source), accounts(self.source)
            self.by_raw = by_the_raw_tool(self.source, self.raw)
            steward = standalone_kit.Steward(
                standalone_kit.local(secret.parent / "locks"),
                standalone_kit.HostRef(self.source.prefix),
                {"db_type": "mariadb", "secret_file": str(secret)},
            )
            cut_everywhere(steward)
            self.said = list(steward.reporter.warnings())
            self.verified = steward.verify()
            replace(steward, via=standalone_kit.HostRef(self.empty.prefix)).restore()
            self.into_empty, self.users_there = objects(self.empty), accounts(self.empty)
            for schema in {name.partition(".")[0] for name in self.before if name.startswith("across")}:
                self.source.sql(f"CREATE TABLE {schema}.later (n INT)")
            if "programs" in INPUTS:
                self.source.sql("DROP TABLE programs.numbered; DROP SEQUENCE programs.numbers")
            spoilt = objects(self.source)
            steward.tuning = replace(steward.tuning, parallel=1)
            steward.restore()
            self.over_live, self.users_after = objects(self.source), accounts(self.source)
            steward.undo()
            self.undone = differences(spoilt, objects(self.source))
        except BaseException:
            self.stop()
            raise

    def stop(self) -> None:
        stop([self.source, self.raw, self.empty])


@pytest.fixture(scope="module")
def ways(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Copies]:
    secret = tmp_path_factory.mktemp("ways") / "secret"
    secret.write_text(standalone_kit.PASSWORD)
    made = Copies(secret)
    yield made
    made.stop()


def of(name: str, found: dict[str, str]) -> dict[str, str]:
    """The objects that one input has made."""
    text = (ORDINARY / f"{name}.sql").read_text(encoding="utf-8")
    return {key: value for key, value in found.items() if f"{key.split('.')[0]}" in text.replace("``", "`")}


@pytest.mark.parametrize("name", INPUTS)
def test_an_empty_server_gets_what_the_raw_tool_brings_and_more(ways: Copies, name: str) -> None:
    before = of(name, ways.before)
    assert before
    ours = differences(before, of(name, ways.into_empty))
    assert set(ours) <= LOST, ours
    assert set(ours) <= set(differences(before, of(name, ways.by_raw)))


@pytest.mark.parametrize("name", INPUTS)
def test_live_schemas_are_replaced_by_the_same(ways: Copies, name: str) -> None:
    ours = differences(of(name, ways.before), of(name, ways.over_live))
    assert set(ours) <= LOST, ours


def test_accounts_roles_and_their_rights_are_the_same(ways: Copies) -> None:
    assert differences(ways.users, ways.users_there) == {}
    assert differences(ways.users, ways.users_after) == {}


def test_the_backup_is_verified(ways: Copies) -> None:
    assert (ways.verified.result, ways.verified.differences) == ("verified", ())


def test_an_undo_brings_back_what_was_there(ways: Copies) -> None:
    assert set(ways.undone) <= LOST, ways.undone


def test_what_cannot_be_made_again_is_named(ways: Copies) -> None:
    assert "dump.broken_views" in ways.said


#: Remnants that years of schema changes leave behind.
AGED = """SET NAMES utf8mb4; CREATE DATABASE aged; USE aged;
CREATE TABLE t (a INT PRIMARY KEY, b INT); CREATE TABLE parent (a INT PRIMARY KEY);
CREATE TABLE child (a INT, FOREIGN KEY (a) REFERENCES parent (a));
SET foreign_key_checks = 0; CREATE TABLE orphan (a INT, FOREIGN KEY (a) REFERENCES gone (a));
CREATE VIEW Child AS SELECT a FROM child;
CREATE VIEW v AS SELECT a +
  1, _latin1 X'E4' AS umlaut FROM t;
EXECUTE IMMEDIATE 'CREATE PROCEDURE p() BEGIN -- why\\n SELECT 1; /* and how */ END';
CREATE TRIGGER stale BEFORE DELETE ON t FOR EACH ROW SET @x = OLD.b;
EXECUTE IMMEDIATE 'CREATE TRIGGER sound AFTER DELETE ON t FOR EACH ROW SET @x = -- why\\n 1';
EXECUTE IMMEDIATE 'CREATE TRIGGER star AFTER INSERT ON t FOR EACH ROW SET /* why */ @x = ''*/''';
EXECUTE IMMEDIATE 'CREATE EVENT e ON SCHEDULE EVERY 1 DAY STARTS 20360101 DO SET /* why */ @x = ''*/''';
ALTER TABLE t DROP b;
CREATE ROLE low; CREATE ROLE high; GRANT low TO high; GRANT SELECT, DELETE ON aged.* TO low
"""


def test_an_aged_schema_is_restored_exactly_except_for_a_trigger_that_no_server_accepts(
    mariadb: Any, steward: Any
) -> None:
    try:
        mariadb.sql(AGED)
        before = objects(mariadb)
        steward.backup()
        mariadb.sql("SET foreign_key_checks = 0; DROP TABLE aged.parent")
        mariadb.sql("DROP ROLE high; REVOKE DELETE ON aged.* FROM low")
        spoilt, low = objects(mariadb), mariadb.sql("SHOW GRANTS FOR low")

        lacks = steward.take_over().outcome.lacks

        assert set(differences(before, objects(mariadb))) == {"aged.stale"}
        assert [(lack.name, lack.reason) for lack in lacks] == [
            ("trigger stale in aged", "Unknown column 'b' in 'OLD'")
        ]
        assert mariadb.sql("SHOW GRANTS FOR low") == low
        assert "GRANT `low` TO `high`" in mariadb.sql("SHOW GRANTS FOR high")
        undone = steward.undo()
        assert set(differences(spoilt, objects(mariadb))) == {"aged.stale"}
        assert (undone.undone, undone.lacks) == (("schema aged is put back",), lacks)
    finally:
        drops = "".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas())
        mariadb.sql(f"SET foreign_key_checks = 0; {drops} DROP ROLE IF EXISTS low, high")


def test_an_undo_that_cannot_recreate_a_trigger_exits_with_5() -> None:
    with logged_site() as site:
        site.said("backup")
        site.sql("CREATE TRIGGER a.stale BEFORE DELETE ON a.t FOR EACH ROW SET @x = OLD.x")
        site.sql("ALTER TABLE a.t DROP x")
        site.said("restore", "--database", "a", "--yes")

        text = site.said("undo", "--yes", status=5)

        assert (
            "Not all has come back: lacks: trigger stale in a: Unknown column 'x' in 'OLD' USE `a`;" in text
        )
        assert "as before" not in text
        assert "all changes" not in text
