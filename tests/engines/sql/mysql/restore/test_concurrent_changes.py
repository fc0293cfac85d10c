# ruff: noqa: S608 - statements of a test
"""People and applications act during a restore, at its question, and after it was killed."""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Iterator
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from hasteward import KeptKind, Refused, RunFailed
from hasteward_sql import mysql
from hasteward_sql.mysql.collect.identity import read_identity
from hasteward_sql.mysql.collect.lock import locked
from hasteward_sql.mysql.restore.swap.schemas import finish_interrupted

from tests.engines.sql.mysql.restore.test_schema_copies import become, oracle  # noqa: F401 - a fixture
from tests.engines.sql.mysql.support.death_kit import GOOD, SPOILT
from tests.engines.sql.mysql.support.mysql_kit import PROGRAMS, MySQL, needs_mysql
from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers
LEFT = Path(__file__).parents[4] / "compatibility"
HAS = "SELECT 1 FROM information_schema.TABLES WHERE TABLE_SCHEMA LIKE '{}' AND TABLE_NAME = '{}'"
SWAPPED = HAS.format("%", "hasteward_swapped")


@pytest.fixture(params=["mariadb", pytest.param("oracle", marks=[pytest.mark.long, needs_mysql])])
def server(request: pytest.FixtureRequest, steward: Any) -> Iterator[Any]:
    server = request.getfixturevalue(request.param)
    steward.via = standalone_kit.HostRef(server.prefix)
    server.sql(GOOD)
    yield server
    drops = "".join(f"DROP DATABASE IF EXISTS `{name}`;" for name in [*server.schemas(), "hasteward_schema"])
    server.sql(f"SET foreign_key_checks = 0; {drops} DROP USER IF EXISTS app, idle, few@localhost")


def connected(steward: Any) -> tuple[Any, mysql.Server]:
    context = steward.context()
    return context, mysql.connect(context, steward.via, user="root", password=standalone_kit.PASSWORD)


@contextlib.contextmanager
def watched(steward: Any, act: Callable[[], None]) -> Iterator[None]:
    """`act` runs before each command."""
    alive = steward.host
    steward.host = standalone_kit.Watched(alive, lambda _argv: act())
    try:
        yield
    finally:
        steward.host = alive


def kill_restore(steward: Any, server: Any, *, when: str, **options: Any) -> None:
    def die() -> None:
        if server.sql(when):
            raise standalone_kit.Death

    with watched(steward, die), pytest.raises(standalone_kit.Death):
        steward.restore("tiny", **options)


def reading(server: Any, table: str) -> Any:
    client = str(PROGRAMS / "mysql") if isinstance(server, MySQL) else "mariadb"
    return standalone_kit.idle_after(f"BEGIN; SELECT * FROM {table}", client, server.socket)


@pytest.mark.parametrize("held", ["tiny.quiet", pytest.param("far.child", marks=pytest.mark.long)])
def test_every_write_passes_its_trigger_whether_the_swap_fails_or_not(
    server: Any, steward: Any, held: str
) -> None:
    server.sql(
        "CREATE TABLE tiny.quiet (n INT PRIMARY KEY); CREATE DATABASE far;"
        "CREATE TABLE far.child (n INT, CONSTRAINT up FOREIGN KEY (n) REFERENCES tiny.quiet (n))"
    )
    steward.backup()
    far = server.content("far")

    def write() -> None:
        unlogged = "SELECT n FROM a WHERE n NOT IN (SELECT n FROM log)"
        assert not server.sql(f"USE tiny; INSERT INTO a SELECT MAX(n) + 1 FROM a; {unlogged}")

    with watched(steward, write):
        with reading(server, held), pytest.raises(RunFailed, match=r"ERROR 1205.*not restored: tiny"):
            steward.restore("tiny")
        assert (server.schemas(), server.content("far")) == (["far", "tiny"], far)
        steward.restore("tiny")
    failed, again = steward.approval.plans[-2:]
    assert (again.token, server.content("far")) == (failed.token, far)


@pytest.mark.long
def test_an_undo_that_waits_in_vain_for_a_kept_table_has_changed_nothing(server: Any, steward: Any) -> None:
    steward.backup()
    (kept,) = steward.restore().outcome.kept
    run, before = steward.last, server.content("tiny", kept)

    with reading(server, f"{kept}.a"), pytest.raises(RunFailed, match="ERROR 1205"):
        steward.undo()

    assert (server.content("tiny", kept), steward.undo().run) == (before, run)


def test_a_reverted_swap_keeps_what_was_written_meanwhile(server: Any, steward: Any) -> None:
    steward.backup()
    server.sql(SPOILT)
    before, failures = server.content("tiny"), [RunFailed("the connection is lost")]

    def fail() -> None:
        if failures and server.sql(SWAPPED):
            server.sql("INSERT INTO tiny.a VALUES (3)")
            raise failures.pop()

    with watched(steward, fail), pytest.raises(RunFailed, match="not restored: tiny"):
        steward.restore()

    (aside,) = mysql.list_kept(*connected(steward))
    assert (server.content("tiny"), server.sql(f"SELECT n FROM {aside.name}.log")) == (before, "1\n2\n3\n")


def test_a_failed_restore_frees_the_name_and_keeps_what_was_there(server: Any, steward: Any) -> None:
    steward.backup()
    server.sql("DROP DATABASE tiny")
    failures = [RunFailed("the connection is lost")]

    def fail() -> None:
        if failures and server.sql(HAS.format("tiny", "log")):
            server.sql("CREATE TABLE tiny.invoices AS SELECT 7 AS n")
            raise failures.pop()

    with watched(steward, fail), pytest.raises(RunFailed, match="connection is lost"):
        steward.restore()

    (aside,) = server.schemas()
    assert aside.startswith("hasteward_old_")
    assert (steward.undo().undone, server.sql(f"SELECT n FROM {aside}.invoices")) == ((), "7\n")


def test_a_half_done_swap_is_finished_around_what_a_person_has_made(server: Any, steward: Any) -> None:
    steward.backup()
    server.sql(SPOILT)
    kill_restore(steward, server, when=SWAPPED)
    server.sql(
        "USE tiny; CREATE PROCEDURE p() SELECT 'mine'; CREATE VIEW own AS SELECT 8; CREATE TABLE t (n INT);"
        "CREATE TRIGGER twice BEFORE INSERT ON a FOR EACH ROW SET NEW.n = NEW.n * 2;"
        # as a crash of the server leaves it
        "RENAME TABLE a TO hasteward_in_0"
    )
    context, client = connected(steward)
    with pytest.raises(Refused, match="an interrupted swap still needs"):
        mysql.discard(context, client, mysql.list_kept(context, client))

    finish_interrupted(context, client)

    used = "USE tiny; INSERT INTO a VALUES (5); SELECT MAX(n) FROM log; CALL p(); SHOW TABLES"
    assert server.sql(used).split() == ["10", "mine", "a", "log", "own", "t", "v"]


def test_the_schema_and_accounts_of_a_killed_restore_are_the_users(server: Any, steward: Any) -> None:
    server.sql("CREATE USER app, idle; GRANT SELECT ON tiny.* TO app, idle")
    whole, granted = steward.backup().snapshot, server.sql("SHOW GRANTS FOR idle")
    server.sql("DROP DATABASE tiny; DROP USER app, idle")
    kill_restore(steward, server, when=HAS.format("tiny", "log"))
    server.sql("CREATE TABLE tiny.invoices AS SELECT 7 AS n; ALTER USER app IDENTIFIED BY 'mine'")
    theirs = server.content("tiny"), server.sql("SHOW CREATE USER app")

    flagged = steward.backup()
    stored = steward.repository.files[flagged.snapshot]
    assert (flagged.incomplete, b"`invoices`" in stored, b"hasteward_kept" in stored) == (
        ("tiny",),
        True,
        False,
    )

    steward.runs += 2 * 24 * 60  # two days later, a restore is no second try
    steward.restore("tiny", snapshot=whole)
    assert (steward.approval.plans[-1].replaced, server.sql("SHOW GRANTS FOR idle")) == (
        ("schema tiny",),
        granted,
    )
    steward.undo()
    assert (server.content("tiny"), server.sql("SHOW CREATE USER app")) == theirs

    context, client = connected(steward)
    listed = mysql.list_kept(context, client)
    assert [data.kind for data in listed] == [KeptKind.REPLACED, KeptKind.INCOMPLETE]
    mysql.discard(context, client, listed)
    assert (server.schemas(), server.sql("SHOW TABLES FROM tiny").split()) == (
        ["tiny"],
        ["a", "invoices", "log"],
    )


@pytest.mark.long
@pytest.mark.parametrize("keep_old", [True, False])
def test_the_listed_run_sets_an_incomplete_schema_aside_between_other_restores(
    server: Any, steward: Any, keep_old: bool
) -> None:
    steward.backup()
    server.sql("DROP DATABASE tiny")
    steward.restore("tiny")
    server.sql("DROP DATABASE tiny; CREATE DATABASE tiny")
    kill_restore(steward, server, when=HAS.format("tiny", "log"), keep_old=keep_old)
    steward.restore("tiny", rename="copy")
    (listed,) = mysql.list_kept(*connected(steward))

    (aside,) = steward.undo(listed.run).kept

    tables = [server.sql(f"SHOW TABLES FROM {name} LIKE 'log'") for name in ("tiny", aside, "copy")]
    assert (tables, steward.backup().incomplete) == (["", "log\n", "log\n"], ())


def test_a_kept_schema_is_not_discarded_while_a_live_view_uses_it(server: Any, steward: Any) -> None:
    steward.backup()
    (kept,) = steward.restore().outcome.kept
    server.sql(f"USE {kept}; CREATE VIEW tiny.earlier AS SELECT n FROM a; CREATE VIEW own AS SELECT n FROM a")
    context, client = connected(steward)
    listed = mysql.list_kept(context, client)

    with pytest.raises(Refused, match=f"view tiny.earlier uses {kept}") as caught:
        mysql.discard(context, client, listed)
    server.sql("SELECT n FROM tiny.earlier; DROP VIEW tiny.earlier")
    mysql.discard(context, client, listed)

    assert (caught.value.code, server.schemas()) == ("discard.needed", ["tiny"])


def test_the_lock_is_seen_by_any_login_and_its_loss_is_noticed(
    server: Any, steward: Any, tmp_path: Path
) -> None:
    steward.backup()
    context, client = connected(steward)
    become(steward, server, "GRANT ALL ON tiny.* TO few@localhost")
    steward.host = standalone_kit.local(tmp_path / "elsewhere")
    with (
        locked(context, client, reading=True),
        locked(context, client, reading=True),
        pytest.raises(Refused, match="a backup is working"),
    ):
        mysql.discard(context, client, ())
    with locked(context, client) as held:
        for command in (steward.backup, steward.restore, steward.undo):
            with pytest.raises(Refused) as caught:
                command()
            assert caught.value.code == "lock.held"
        server.sql("KILL " + server.sql("SELECT IS_USED_LOCK('hasteward restore')"))
        with pytest.raises(Refused, match="lock of the server is lost"):
            held.check_lease()


@pytest.mark.long
@pytest.mark.parametrize("server", ["mariadb"], indirect=True)
def test_odd_triggers_are_swapped_under_a_stream_of_writes(server: Any, steward: Any) -> None:
    server.sql(
        "USE tiny; CREATE TABLE `t``ä x` (n INT); CREATE TABLE stop (n INT);"
        "CREATE TRIGGER z BEFORE INSERT ON tiny . `t``ä x` /* FOR EACH */ FOR EACH ROW SET @x = ';;';"
        "CREATE TRIGGER y BEFORE INSERT ON `t``ä x` FOR EACH ROW PRECEDES z SET @x = 1;"
        """SET sql_mode = ANSI; CREATE TRIGGER "q" BEFORE DELETE ON "a" FOR EACH ROW SET @x = 1;"""
        "CREATE TRIGGER IF NOT EXISTS maybe BEFORE UPDATE ON a FOR EACH ROW SET @x = 1"
    )
    triggers = (
        "SELECT TRIGGER_NAME, EVENT_OBJECT_TABLE, ACTION_ORDER, ACTION_STATEMENT, SQL_MODE"
        " FROM information_schema.TRIGGERS ORDER BY 1"
    )
    before = server.sql(triggers)
    steward.backup()
    server.sql("USE tiny; CREATE SEQUENCE s; ALTER TABLE `t``ä x` ADD m INT DEFAULT NEXTVAL(s)")
    writer = server.session(
        "DELIMITER //\nBEGIN NOT ATOMIC DECLARE i INT DEFAULT 9;"
        " DECLARE CONTINUE HANDLER FOR SQLEXCEPTION DO 0; WHILE NOT EXISTS (SELECT 1 FROM stop) DO"
        " SET i = i + 1; INSERT INTO a (n) VALUES (i); DO SLEEP(0.002); END WHILE; END",
        "tiny",
    )
    try:
        steward.restore()
        (restored,) = steward.undo().kept
        assert writer.poll() is None
    finally:
        server.sql("INSERT INTO tiny.stop VALUES (1)")
        writer.wait(60)

    assert server.sql(triggers) == before
    for schema in ("tiny", restored):
        counts = "SELECT COUNT(*) > 2, COUNT(*) - (SELECT COUNT(*) FROM log) FROM a"
        assert server.sql(counts, schema) == "1\t0\n"


@pytest.mark.long
def test_an_owner_with_one_connection_restores_its_missing_schema(server: Any, steward: Any) -> None:
    steward.backup()
    limit = "ALTER USER few@localhost WITH MAX_USER_CONNECTIONS 1"
    become(steward, server, f"GRANT ALL ON tiny.* TO few@localhost; {limit}; DROP DATABASE tiny")

    steward.restore(force=True)

    assert server.sql("SELECT c FROM tiny.v") == "2\n"
    assert "lock.none" in steward.reporter.warnings()


@pytest.mark.long
def test_a_constraint_that_has_moved_to_a_table_with_a_trigger_stops_no_swap(
    server: Any, steward: Any
) -> None:
    key = "ADD CONSTRAINT up FOREIGN KEY (n) REFERENCES a (n)"
    server.sql(f"USE tiny; ALTER TABLE log {key}")
    before = server.content("tiny")
    steward.backup()
    server.sql("USE tiny; ALTER TABLE log DROP FOREIGN KEY up; ALTER TABLE a ADD p INT")
    server.sql(f"USE tiny; ALTER TABLE a {key.replace('n)', 'p)', 1)}")

    steward.restore()

    assert server.content("tiny").split() == before.split()


@pytest.mark.parametrize("server", ["mariadb"], indirect=True)
def test_a_socket_tells_the_same_identity(server: Any, steward: Any) -> None:
    context, client = connected(steward)
    by_socket = replace(client, address=replace(client.address, host=str(server.socket)))

    assert read_identity(context, by_socket).identifiers == read_identity(context, client).identifiers != {}


@pytest.mark.parametrize("server", ["mariadb"], indirect=True)
@pytest.mark.parametrize(
    ("release", "left", "live", "kept"),
    [
        ("4866807c", "incomplete", [], 1),
        ("4866807c", "without-triggers", ["tiny"], 0),
        ("4866807c", "kept", ["tiny"], 1),
        ("4866807c", "copy", ["tiny"], 1),
        ("985aa077", "kept", ["tiny"], 1),
        ("985aa077", "swapped", ["tiny"], 1),
        ("a798272d", "kept", ["tiny"], 1),
        ("a798272d", "swapped", ["tiny"], 1),
    ],
)
def test_what_a_release_has_left_is_undone(
    server: Any, steward: Any, release: str, left: str, live: list[str], kept: int
) -> None:
    """That release was restoring `GOOD` over `SPOILT`, beside it, or into nothing."""
    server.sql(SPOILT)
    spoilt = server.content("tiny")
    server.sql("DROP DATABASE tiny;\n" + (LEFT / release / f"mariadb-{left}.sql").read_text())
    steward.runs = 1000

    result = steward.undo()

    assert server.schemas() == [*result.kept, *live]
    assert [server.content(name) for name in live] == [spoilt] * len(live)
    assert [server.sql(f"SELECT n FROM {name}.a") for name in result.kept] == ["1\n2\n"] * kept


@pytest.mark.long
def test_two_clusters_share_a_server(server: Any, steward: Any) -> None:
    server.sql("CREATE DATABASE blog; CREATE TABLE blog.posts (n INT)")

    standalone_kit.check_shared_server(steward, "blog", "tiny")


def test_a_restore_leaves_the_interrupted_swap_of_another_cluster(server: Any, steward: Any) -> None:
    server.sql("CREATE DATABASE blog; CREATE TABLE blog.posts (n INT)")
    steward.backup()
    kill_restore(steward, server, when=SWAPPED)
    killed, schemas = steward.last, server.schemas()
    steward.select("blog")

    steward.restore("blog")
    steward.undo()
    steward.discard()

    assert server.schemas() == schemas
    steward.select("tiny")
    assert steward.undo().run == killed


def test_after_a_restart_a_kept_schema_is_compared_by_checksum_or_counts_as_used(
    server: Any, steward: Any
) -> None:
    steward.backup()
    steward.restore()
    (written,) = steward.restore().outcome.kept
    (unsummed,) = steward.restore().outcome.kept
    server.sql(f"UPDATE {written}.a SET n = n + 100")
    older_baseline = "JSON_REMOVE(CAST(body AS CHAR), '$.checksums')"
    server.sql(f"UPDATE {unsummed}.hasteward_kept SET body = {older_baseline} WHERE part = 'baseline'")
    server.sql("FLUSH ENGINE LOGS; SHUTDOWN")
    server.process.wait()
    server.start()

    assert steward.in_use() == [written, unsummed]


def test_a_kept_schema_is_in_use_while_it_is_open_and_once_it_is_written_to(
    server: Any, steward: Any
) -> None:
    steward.backup()
    (old,) = steward.restore().outcome.kept
    server.sql(f"SELECT * FROM {old}.a; ANALYZE TABLE {old}.a; FLUSH TABLES")
    assert steward.in_use() == []

    server.sql(f"UPDATE {old}.a SET n = n + 100")
    with pytest.raises(Refused, match="was written to"):
        steward.discard()
    with reading(server, f"{old}.a; USE {old}"), pytest.raises(Refused, match="is open in 1 session"):
        steward.discard()
    steward.discard(force=True)

    assert server.schemas() == ["tiny"]
