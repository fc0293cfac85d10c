"""Missing rows that a trigger of MariaDB or MySQL creates itself when their parent comes back."""

from __future__ import annotations

import shlex

import pytest

from tests.engines.sql.comparison.support.comparison_kit import DATABASE, Shop, only_mariadb_and_mysql

pytestmark = [pytest.mark.servers, pytest.mark.long, only_mariadb_and_mysql]

#: abstracts have no foreign key and sort before films; ratings have a key of their own
TABLES = """
CREATE TABLE films (id int PRIMARY KEY, title varchar(9));
CREATE TABLE abstracts (film int PRIMARY KEY, body varchar(9), FULLTEXT (body));
CREATE TABLE ratings (id int AUTO_INCREMENT PRIMARY KEY, film int UNIQUE, stars int,
  FOREIGN KEY (film) REFERENCES films (id) ON DELETE CASCADE);
CREATE TABLE votes (id int PRIMARY KEY, rating int,
  FOREIGN KEY (rating) REFERENCES ratings (id) ON DELETE CASCADE);
CREATE PROCEDURE rate(film_id int) INSERT INTO ratings (film) VALUES (film_id);
CREATE TRIGGER rated AFTER INSERT ON films FOR EACH ROW CALL rate(NEW.id);
CREATE TRIGGER described AFTER INSERT ON films FOR EACH ROW INSERT abstracts VALUES (NEW.id, NEW.title);
INSERT films VALUES (1, 'one'), (2, 'two'), (3, 'three'); INSERT votes VALUES (1, 1);
UPDATE abstracts SET body = 'edited' WHERE film = 1; UPDATE ratings SET stars = 5;
"""
CONTENT = "SELECT * FROM films; SELECT * FROM abstracts; SELECT * FROM ratings; SELECT * FROM votes"


@pytest.fixture
def before(shop: Shop) -> list[str]:
    """The content before an accident, for which the script is written."""
    content = shop.sql(TABLES + CONTENT)
    shop.backup()
    shop.sql("DELETE FROM films WHERE id < 3; DELETE FROM abstracts; DELETE FROM ratings")
    shop.diff()
    return content


def test_rows_that_triggers_create_get_the_reviewed_values(shop: Shop, before: list[str]) -> None:
    shop.apply()

    assert shop.sql(CONTENT) == before
    assert "applied already" in shop.apply_is_stopped()


def test_a_row_of_the_application_is_not_taken_for_that_of_a_trigger(shop: Shop, before: list[str]) -> None:
    writes = {
        "abstracts": "INSERT abstracts VALUES (3, 'later')",
        "ratings": "INSERT ratings VALUES (0, 3, 1)",
    }
    shop.sql("INSERT ratings VALUES (50, NULL, 0)")  # a new key is not in the same gap as the missing ones
    meanwhile = ""
    for table, write in writes.items():
        shop.sql(write)
        assert f"STOPPED: table {table}" in shop.apply_is_stopped()
        shop.sql(f"DELETE FROM {table} WHERE film = 3")  # noqa: S608  a name from the test
        other = [shop.server.kind, "-uroot", "--init-command=SET innodb_lock_wait_timeout = 1", DATABASE]
        meanwhile += f"system {shlex.join([*other, '-e', write])}\n"
    script = shop.script.read_text().replace("-- Put the rows back.\n", f"DO 0 */;\n{meanwhile}/*!\n")

    session = f"SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED;\n{script}"
    done = shop.server.client(session.encode(), DATABASE)

    assert done.stderr.count(b"Lock wait timeout") == 2
    shop.sql("DELETE FROM ratings WHERE id = 50")
    assert shop.sql(CONTENT) == before


def test_a_row_that_would_be_there_twice_stops_the_script(shop: Shop) -> None:
    shop.sql("""CREATE TABLE users (id int PRIMARY KEY);
        CREATE TABLE credits (id int AUTO_INCREMENT PRIMARY KEY, user int, reason varchar(9));
        CREATE TRIGGER greeted AFTER INSERT ON users FOR EACH ROW
          INSERT credits VALUES (NULL, NEW.id, 'welcome');
        INSERT users VALUES (1), (2)""")
    shop.backup()
    shop.sql("DELETE FROM users WHERE id = 1; DELETE FROM credits WHERE user = 1")
    shop.diff()

    assert "credits: a trigger has added rows" in shop.apply_is_stopped()

    shop.strike_out("'welcome'")
    shop.apply()
    assert shop.sql("SELECT user FROM credits ORDER BY user") == ["1", "2"]
