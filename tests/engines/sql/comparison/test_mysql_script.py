# ruff: noqa: S608 - statements of a test
"""The script for MariaDB and MySQL applies wholly or not at all, however a client runs it."""

from __future__ import annotations

import re
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import pytest

from tests.engines.sql.comparison.support.comparison_kit import (
    DATABASE,
    SPARE_DATABASE,
    Shop,
    only_mariadb_and_mysql,
)
from tests.engines.standalone.support.standalone_kit import idle_after

pytestmark = [pytest.mark.servers, only_mariadb_and_mysql]

#: teams and people refer to each other, and to a table of another schema
TABLES = """SET foreign_key_checks = 0;
CREATE TABLE teams (id int PRIMARY KEY, head int, site int, FOREIGN KEY (head) REFERENCES people (id),
  FOREIGN KEY (site) REFERENCES spare.sites (id));
CREATE TABLE people (id int PRIMARY KEY, name varchar(9) UNIQUE, team int, boss int, site int,
  FOREIGN KEY (team) REFERENCES teams (id), FOREIGN KEY (boss) REFERENCES people (id),
  FOREIGN KEY (site) REFERENCES spare.sites (id));
CREATE TABLE notes (id int PRIMARY KEY, body varchar(9), author varchar(9));
INSERT INTO teams VALUES (1, 2, 1); INSERT INTO notes VALUES (1, 'right', 'x'), (2, 'lost', 'x');
INSERT INTO people VALUES (1, 'ann', 1, 2, 2), (2, 'bob', 1, NULL, 2), (3, 'orphan', 99, 99, 99);
"""
ACCIDENT = """SET foreign_key_checks = 0; DELETE FROM teams; DELETE FROM people WHERE id < 3;
DELETE FROM notes WHERE id = 2; UPDATE notes SET body = 'wrong';
"""
CONTENT = "SELECT id FROM teams; SELECT name FROM people ORDER BY id; SELECT body FROM notes ORDER BY id;"
DAMAGED = ["orphan", "wrong"]
RESTORED = ["1", "ann", "bob", "orphan", "right", "lost"]
#: a later change, how it is taken back, and the message with which it stops the script
OBSTACLES = [
    ("INSERT notes (id) VALUES (2)", "DELETE FROM notes WHERE id = 2", "notes: the key of a missing row"),
    ("UPDATE notes SET id = 5", "UPDATE notes SET id = 1", "notes: a row to update is gone"),
    ("UPDATE notes SET body = 'Wrong'", "UPDATE notes SET body = 'wrong'", "notes: a column to put back"),
    ("UPDATE notes SET author = 'x '", "UPDATE notes SET author = 'x'", "@hasteward_check_whole_rows"),
    ("UPDATE people SET name = 'BOB'", "UPDATE people SET name = 'orphan'", "people: another row has"),
    (
        "DELETE FROM spare.sites WHERE id = 1",
        "INSERT spare.sites VALUES (1)",
        "teams.*foreign key|foreign key.*teams",
    ),
    ("DELETE FROM spare.sites WHERE id = 2", "INSERT spare.sites VALUES (2)", "people: the parent"),
    ("ALTER TABLE notes ENGINE=MyISAM", "ALTER TABLE notes ENGINE=InnoDB", "notes: it is not transactional"),
    ("ALTER TABLE teams ADD size int NOT NULL", "ALTER TABLE teams DROP size", "size"),
    (
        "CREATE TRIGGER loud BEFORE UPDATE ON notes FOR EACH ROW SET NEW.body = UPPER(NEW.body)",
        "DROP TRIGGER loud",
        "@hasteward_accept_trigger_changes",
    ),
]


@pytest.fixture
def script(shop: Shop) -> str:
    """The script that undoes `ACCIDENT`."""
    shop.server.create(SPARE_DATABASE)
    shop.sql(f"CREATE TABLE spare.sites (id int PRIMARY KEY); INSERT spare.sites VALUES (1), (2); {TABLES}")
    shop.backup()
    shop.sql(ACCIDENT)
    shop.diff("--changed=notes.body")
    return shop.script.read_text()


def errors_of(shop: Shop, text: str, *arguments: str) -> str:
    """Run the client, and return its errors without the statements that it repeats."""
    output = shop.server.client(text.encode(), *arguments).stderr.decode()
    return "\n".join(re.findall(r"^ERROR.*", output, re.MULTILINE))


def test_each_obstacle_stops_everything_even_if_the_client_goes_on(shop: Shop, script: str) -> None:
    for change, reversal, message in OBSTACLES:
        shop.sql(change)
        assert re.search(message, shop.apply_is_stopped())
        for text in (script, f"source {shop.script}\nCOMMIT;"):
            errors = errors_of(shop, text, "--force", "--show-warnings", DATABASE)
            assert re.search(message, errors)
            assert "STOPPED: table " in errors
        assert shop.sql(f"{reversal}; {CONTENT}") == DAMAGED

    shop.apply()

    assert "STOPPED" in shop.apply_is_stopped()
    assert shop.sql(CONTENT) == RESTORED
    assert not re.search("DELETE|TRUNCATE|DROP|REPLACE", script)


def test_a_damaged_file_changes_nothing(shop: Shop, script: str) -> None:
    for mangled in ("'lost", "'lost', 1", "'far too long for it'", "lost"):
        assert errors_of(shop, script.replace("'lost'", mangled), "--force", DATABASE)
    cut_short = shop.server.client("\n".join(script.splitlines()[:-1]).encode(), "--force", DATABASE)

    assert b"the file is cut short" in cut_short.stdout.splitlines()[-1]
    assert shop.sql(CONTENT) == DAMAGED


@pytest.mark.parametrize("stride", [7, pytest.param(1, marks=pytest.mark.long)])
def test_a_cut_file_fails_and_changes_nothing(shop: Shop, script: str, stride: int) -> None:
    """It is cut after each line, and at each character of the rows."""
    line_ends = [match.end() for match in re.finditer("\n", script)][:-1]
    rows = script.index("(2, 'lost'")
    for end in [*line_ends[::-stride], *range(rows, script.index("*/", rows), stride)]:
        done = shop.server.client(script[:end].encode(), DATABASE)
        assert done.returncode != 0, script[:end][-200:]

    assert shop.sql(CONTENT) == DAMAGED


def test_an_overview_and_the_rows_come_first(script: str) -> None:
    first_screen = script.splitlines()[:40]

    assert {"-- notes: inserts 1 row", "-- notes: updates body in 1 row"} <= set(first_screen)
    assert any(line.startswith("(") for line in first_screen)


def test_a_limit_on_the_time_of_statements_is_lifted_and_comes_back(shop: Shop, script: str) -> None:
    name = "max_execution_time" if shop.server.kind == "mysql" else "max_statement_time"
    query = f"SELECT CONCAT('limit ', ROUND(@@{name}))"
    watched = script.replace("-- Put the rows back.", f"{query} */; /*!")

    done = shop.server.client(f"SET {name} = 9000; {watched}{query};".encode(), "-N", DATABASE)

    assert re.findall(rb"limit \d+", done.stdout) == [b"limit 0", b"limit 9000"]


@pytest.mark.parametrize("stride", [15, pytest.param(1, marks=pytest.mark.long)])
def test_a_lost_connection_or_transaction_changes_nothing(shop: Shop, script: str, stride: int) -> None:
    ends = [match.end() for match in re.finditer(r"\*/;", script)]
    ends = [end for end in ends if script.index("SET @hasteward_database") < end < script.rindex("EXECUTE")]
    ends.remove(script.index("*/; USE") + len("*/;"))  # that may be inside a string
    ends.remove(script.index("*/;", script.index("*/; USE") + 1) + len("*/;"))  # and that inside a comment
    for end in ends[::stride]:
        faults = ["connect;"]
        if script.index("SAVEPOINT") < end <= script.index("RELEASE SAVEPOINT"):
            faults.append("ROLLBACK;")
        for fault in faults:
            broken = f"{script[:end]}{fault}\n{script[end:]}"
            assert "STOPPED" in errors_of(shop, broken, "--force", DATABASE)
        assert shop.sql(CONTENT) == DAMAGED


def test_only_the_named_database_is_written_to(shop: Shop, script: str) -> None:
    shop.server.sql(TABLES + ACCIDENT, SPARE_DATABASE)

    done = shop.server.client(f"{script}SELECT DATABASE();".encode(), "-N", "--force", SPARE_DATABASE)
    assert b"STOPPED: the current database" in done.stderr
    assert done.stdout.splitlines()[1:] == [b"spare"]
    assert shop.server.sql(CONTENT, SPARE_DATABASE) == DAMAGED

    for_copy = script.replace("SET @hasteward_database = 'store'", "SET @hasteward_database = 'spare'")
    assert errors_of(shop, for_copy, "--force")
    assert errors_of(shop, for_copy, SPARE_DATABASE) == ""
    assert (shop.sql(CONTENT), shop.server.sql(CONTENT, SPARE_DATABASE)) == (DAMAGED, RESTORED)

    assert errors_of(shop, script) == ""
    assert shop.sql(CONTENT) == RESTORED


@pytest.mark.long
def test_a_session_can_try_again_with_other_settings_and_keeps_its_variables(shop: Shop, script: str) -> None:
    shop.sql(f"UPDATE notes SET author = 'y'; {OBSTACLES[-1][0]}")
    lenient = script.replace("rows = TRUE", "rows = FALSE").replace("changes = FALSE", "changes = TRUE")
    variables = "SELECT @@sql_mode, @@time_zone, @@autocommit, @@foreign_key_checks, @@sql_safe_updates;\n"
    session = variables + script + lenient + lenient + variables

    done = shop.server.client(session.encode(), "-N", "--force", "--safe-updates", DATABASE)

    before, summary, after = [line for line in done.stdout.decode().splitlines() if "cut short" not in line]
    assert before == after
    assert "notes: 1 updated, notes: 1 inserted" in summary
    assert shop.rows("notes") == ["1|RIGHT|y", "2|lost|x"]


@pytest.mark.long
def test_any_row_can_be_struck_out(shop: Shop, script: str) -> None:
    assert errors_of(shop, re.sub(r"(?m)^\(.*\n", "", script), "--binary-mode") == ""
    assert shop.sql(CONTENT) == DAMAGED

    shop.strike_out("'ann'")
    shop.apply()

    assert shop.sql(CONTENT) == ["1", "bob", "orphan", "right", "lost"]


@pytest.mark.long
def test_few_privileges_suffice_on_a_managed_server(shop: Shop, script: str) -> None:
    shop.sql("""CREATE USER owner@localhost IDENTIFIED BY 'x'; GRANT SELECT ON spare.* TO owner@localhost;
        GRANT SELECT, INSERT, UPDATE, CREATE TEMPORARY TABLES ON store.* TO owner@localhost""")
    settings = {"innodb_force_primary_key": "ON"}
    if shop.server.kind == "mysql":
        settings = {
            "sql_require_primary_key": "ON",
            "enforce_gtid_consistency": "ON",
            "binlog_format": "MIXED",
        }

    with ExitStack() as stack:
        for name, value in settings.items():
            stack.enter_context(shop.server.setting(name, value))
        errors = errors_of(shop, script, "-uowner", "-px", DATABASE)

    assert (errors, shop.sql(f"DROP USER owner@localhost; {CONTENT}")) == ("", RESTORED)


@pytest.mark.long
@pytest.mark.parametrize(
    ("write", "then", "message"),
    [
        ("DELETE FROM spare.sites WHERE id = 2", "COMMIT", "people: the parent"),
        ("UPDATE notes SET author = 'y'", "COMMIT", "notes: a row has changed"),
        ("DELETE FROM spare.sites WHERE id = 2", "UPDATE notes SET author = 'y' WHERE id = 1", "Deadlock"),
    ],
)
def test_a_concurrent_write_is_waited_for(
    shop: Shop, script: str, write: str, then: str, message: str
) -> None:
    # the smaller transaction loses a deadlock
    ballast = "INSERT spare.sites VALUES " + ", ".join(f"({number})" for number in range(100, 600))
    waiting = "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'"
    nobody_waits = shop.sql(waiting)
    client = str(shop.server.folder / "bin" / "mysql") if shop.server.kind == "mysql" else "mariadb"
    other = idle_after(f"USE store; BEGIN; {ballast}; {write}", client, shop.server.folder / "s")
    with ThreadPoolExecutor() as pool, other:
        errors = pool.submit(errors_of, shop, script, "--force", DATABASE)
        while shop.sql(waiting) == nobody_waits and not errors.done():
            time.sleep(0.05)
        other.communicate(then.encode())

    assert message in errors.result()
    assert shop.sql(CONTENT) == DAMAGED


@pytest.mark.long
def test_triggers_fire_in_the_usual_time_zone_and_leave_the_reviewed_values(shop: Shop) -> None:
    shop.sql("""
        CREATE TABLE posts (id int PRIMARY KEY, replies int, made datetime(6));
        CREATE TABLE replies (id int PRIMARY KEY, post int,
          FOREIGN KEY (post) REFERENCES posts (id) ON DELETE CASCADE);
        CREATE TABLE zones (name varchar(9) PRIMARY KEY);
        CREATE TRIGGER stamped BEFORE INSERT ON posts FOR EACH ROW SET NEW.made = NOW(6);
        DELIMITER //
        CREATE TRIGGER counted AFTER INSERT ON replies FOR EACH ROW BEGIN
          DECLARE CONTINUE HANDLER FOR SQLEXCEPTION BEGIN END;
          UPDATE posts SET replies = replies + 1 WHERE id = NEW.post;
          INSERT zones VALUES (@@time_zone);
        END//
        INSERT posts (id, replies) VALUES (1, 0); INSERT replies VALUES (1, 1), (2, 1)""")
    before = shop.rows("posts")
    shop.backup()
    shop.sql("DELETE FROM posts")

    report = shop.diff()
    shop.apply()

    assert (shop.rows("posts"), shop.rows("zones")) == (before, ["SYSTEM"])
    assert "counted" in str(report.notes("replies"))


@pytest.mark.long
def test_a_table_may_be_wider_than_strict_mode_allows(shop: Shop) -> None:
    columns = ", ".join(f"field_{number} varchar(50)" for number in range(70))
    shop.sql(f"SET innodb_strict_mode = 0; CREATE TABLE forms (id int PRIMARY KEY, {columns})")
    shop.sql("INSERT forms (id, field_9) VALUES (1, 'lost')")
    shop.backup()
    shop.sql("DELETE FROM forms")

    shop.diff()
    shop.apply()

    assert shop.sql("SELECT field_9 FROM forms") == ["lost"]
