# ruff: noqa: F811, S608 - imported fixtures; statements of a test
"""The application stays up during a restore: it writes, and it keeps transactions open."""

from __future__ import annotations

import contextlib
import re
import threading
from collections.abc import Iterator
from typing import Any

import pytest

from hasteward import RunFailed
from hasteward_sql import mysql
from hasteward_sql.mysql.restore.swap.schemas import finish_interrupted

from tests.engines.sql.mysql.restore.test_concurrent_changes import (  # noqa: F401 - a fixture
    HAS,
    SWAPPED,
    connected,
    kill_restore,
    reading,
    server,
    watched,
)
from tests.engines.sql.mysql.restore.test_schema_copies import become, oracle, warned  # noqa: F401 - a fixture
from tests.engines.sql.mysql.support.mysql_kit import needs_mysql

pytestmark = pytest.mark.servers

#: a schema with partitions is loaded under its own name
IN_PLACE = "CREATE TABLE tiny.parts (n INT) PARTITION BY HASH (n) PARTITIONS 1;"
WRITES = ("INSERT IGNORE INTO tiny.a VALUES (7)", "UPDATE tiny.a SET n = n + 10", "DELETE FROM tiny.a")
CLOSED = "hasteward has not finished restoring this table"
#: The option "cron" is the last row, and the table has no trigger.
OPTIONS = """DROP DATABASE tiny; CREATE DATABASE tiny; USE tiny;
CREATE TABLE options (id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(40) UNIQUE, value TEXT);
CREATE TABLE meta (option_id INT, FOREIGN KEY (option_id) REFERENCES options (id));
INSERT INTO options (name) WITH RECURSIVE s (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM s WHERE n < 150)
  SELECT CONCAT(a.n, '-', b.n) FROM s a, s b;
INSERT INTO options (name) VALUES ('cron');"""
STORE_CRON = "INSERT INTO tiny.options (name) VALUES ('cron') ON DUPLICATE KEY UPDATE value = 'new';"
FEW = "GRANT {} ON tiny.* TO few@localhost"
TABLE_RIGHTS = "SELECT, INSERT, UPDATE, DELETE, CREATE, ALTER, DROP, REFERENCES"


@contextlib.contextmanager
def writing(steward: Any, server: Any) -> Iterator[None]:
    """The application tries to add a row before each of our commands, and adds one at the end."""
    numbers = iter(range(3, 999))

    def write() -> None:
        with contextlib.suppress(AssertionError):
            server.sql(f"INSERT INTO tiny.a VALUES ({next(numbers)})")

    with watched(steward, write):
        yield
    server.sql("INSERT INTO tiny.a VALUES (999)")


@contextlib.contextmanager
def storing_cron(server: Any) -> Iterator[None]:
    """The application stores its option all the time, also in the middle of one of our sessions."""
    stop = threading.Event()

    def store() -> None:
        while not stop.is_set():
            with contextlib.suppress(AssertionError):
                server.sql(STORE_CRON)

    application = threading.Thread(target=store)
    application.start()
    try:
        yield
    finally:
        stop.set()
        application.join()


@pytest.mark.parametrize("rights", ["", pytest.param(f"{TABLE_RIGHTS}, LOCK TABLES", marks=pytest.mark.long)])
def test_the_application_cannot_take_a_key_of_the_backup(server: Any, steward: Any, rights: str) -> None:
    server.sql(OPTIONS + IN_PLACE)
    steward.backup()
    server.sql("DROP DATABASE tiny")
    if rights:
        become(steward, server, FEW.format(rights))

    with storing_cron(server):
        steward.restore("tiny")

    rows = "SELECT SUM(name = 'cron'), COUNT(*) FROM tiny.options USE INDEX ()"
    assert server.sql(STORE_CRON + rows).split() == ["1", "22501"]
    assert "hasteward" not in server.content("tiny")


@needs_mysql
@pytest.mark.long
@pytest.mark.parametrize("server", ["oracle"], indirect=True)
def test_a_user_who_cannot_keep_writers_out_is_not_told_to_give_up_a_key(server: Any, steward: Any) -> None:
    # The dump lacks the decimals, so the load meets a duplicate whose origin it cannot know.
    server.sql(
        f"{OPTIONS} CREATE TABLE sizes (f FLOAT UNIQUE); INSERT INTO sizes VALUES (7.1), (7.2);"
        " ALTER TABLE sizes MODIFY f FLOAT(9, 0)"
    )
    steward.backup()
    server.sql("DROP DATABASE tiny")
    become(steward, server, FEW.format(TABLE_RIGHTS))

    with pytest.raises(RunFailed, match="an application may have written to tiny") as raised:
        steward.restore("tiny")

    assert (raised.value.code, "--force" in raised.value.hint) == ("restore.failed", False)


def test_a_table_that_a_crash_left_without_triggers_opens_only_with_them(server: Any, steward: Any) -> None:
    steward.backup()
    kill_restore(steward, server, when=SWAPPED)
    server.sql("USE tiny; DROP TRIGGER noted; RENAME TABLE a TO hasteward_in_0")

    with writing(steward, server):
        finish_interrupted(*connected(steward))

    assert server.sql("SELECT n FROM tiny.a") == server.sql("SELECT n FROM tiny.log")


@pytest.mark.parametrize("more", ["", IN_PLACE], ids=["beside", "in place"])
def test_no_write_passes_a_table_before_its_trigger(server: Any, steward: Any, more: str) -> None:
    server.sql(more)
    before = server.content("tiny")
    steward.backup()
    server.sql("DROP DATABASE tiny")

    with writing(steward, server):
        steward.restore()

    assert server.sql("SELECT n FROM tiny.a") == server.sql("SELECT n FROM tiny.log")
    server.sql("DELETE FROM tiny.a WHERE n > 2; DELETE FROM tiny.log WHERE n > 2")
    assert server.content("tiny") == before


@pytest.mark.parametrize("way_out", ["discard", pytest.param("its backup", marks=pytest.mark.long)])
def test_a_killed_restore_leaves_the_table_closed(server: Any, steward: Any, way_out: str) -> None:
    server.sql(IN_PLACE)
    steward.backup()
    server.sql("DROP DATABASE tiny")
    kill_restore(steward, server, when=HAS.format("tiny", "parts"))
    for write in WRITES:
        with pytest.raises(AssertionError, match=CLOSED):
            server.sql(write)

    if way_out == "discard":
        context, client = connected(steward)
        mysql.discard(context, client, mysql.list_kept(context, client))
        assert "may lack rows and triggers" in warned(steward, "restore.incomplete")[-1]
    else:
        snapshot = steward.backup().snapshot
        server.sql("DROP DATABASE tiny")
        steward.restore(snapshot=snapshot, force=True)

    server.sql(";".join(WRITES))
    assert "hasteward" not in server.content("tiny")


@pytest.mark.long
def test_the_plan_names_a_blocker_and_the_swap_goes_on_when_it_is_ended(server: Any, steward: Any) -> None:
    steward.backup()
    server.sql("DELETE FROM tiny.a")
    ended: list[str] = []

    def end_it_as_told() -> None:
        if not ended and (texts := warned(steward, "restore.swap_again")):
            ended.extend(re.findall(r"KILL \d+", texts[0]))
            server.sql(ended[0])

    with reading(server, "tiny.a"), watched(steward, end_it_as_told):
        steward.restore()

    (kill,) = ended
    named = rf"of root@localhost \(idle in a transaction for \d+ s; {kill} ends it\)"
    assert re.search(named, " ".join(steward.approval.plans[-1].notes))
    assert server.sql("SELECT n FROM tiny.a") == "1\n2\n"


@pytest.mark.long
def test_a_blocked_undo_of_one_table_names_the_connection(server: Any, steward: Any) -> None:
    steward.backup()
    server.sql("DROP TABLE tiny.a")
    steward.restore("tiny", table="a")
    run, before = steward.last, (server.content("tiny"), server.schemas())

    with reading(server, "tiny.a"), pytest.raises(RunFailed, match=r"root@localhost .* KILL \d+ ends it"):
        steward.undo()

    assert (server.content("tiny"), server.schemas()) == before
    assert steward.undo().run == run
