"""After TRUNCATE, new rows have the keys of lost rows. No command takes them for the same rows."""

from __future__ import annotations

import pytest

from tests.engines.sql.comparison.support.comparison_kit import Shop, only_postgresql

pytestmark = pytest.mark.servers


def create(shop: Shop, counter: str = "") -> None:
    """Three users, of whom Ann is an administrator and has a post."""
    counter = counter or ("serial" if shop.is_postgresql else "int AUTO_INCREMENT")
    shop.sql(f"""
        CREATE TABLE users (id {counter} PRIMARY KEY, login varchar(20) UNIQUE, role varchar(20));
        CREATE TABLE posts (id int PRIMARY KEY, author int, FOREIGN KEY (author) REFERENCES users (id));
        INSERT INTO users (login, role) VALUES ('ann', 'it''s admin'), ('bob', 'user'), ('cy', 'user');
        INSERT INTO posts VALUES (10, 1)""")  # noqa: S608  test data


def truncate_and_sign_up(shop: Shop) -> None:
    """Two of the three keys are in use again, so only the counter tells what has happened."""
    if shop.is_postgresql:
        shop.sql("TRUNCATE users RESTART IDENTITY CASCADE")
    else:
        shop.sql("SET foreign_key_checks = 0; TRUNCATE users; TRUNCATE posts")
    shop.sql("""INSERT INTO users (login, role) VALUES ('zoe', 'user'), ('yan', 'user');
        INSERT INTO posts VALUES (20, 1)""")


def test_a_comparison_leaves_reused_keys_alone_and_lists_their_lost_rows(shop: Shop) -> None:
    create(shop)
    shop.backup()
    truncate_and_sign_up(shop)

    report = shop.diff()
    shop.apply()

    columns = {"login": 2, "role": 1}
    expected = {"missing": 1, "changed": 2, "columns": columns, "inserts": 1, "conflicts": 2, "reused": 2}
    assert report.counts("users") == expected
    assert (shop.rows("users"), shop.rows("posts")) == (["1|zoe|user", "2|yan|user", "3|cy|user"], ["20|1"])
    listed = [line for line in shop.script.read_text().splitlines() if line.startswith("-- (")]
    assert [line.replace("'", "") for line in listed] == [
        "-- (1, ann, its admin),",
        "-- (2, bob, user),",
        "-- (10, 1),",
    ]


@only_postgresql
@pytest.mark.long
def test_an_identity_that_went_back_is_seen(shop: Shop) -> None:
    create(shop, "int GENERATED ALWAYS AS IDENTITY")
    shop.backup()
    truncate_and_sign_up(shop)

    assert "2 keys" in shop.diff().notes("users")["rows.reused_key"]


@pytest.mark.long
@pytest.mark.parametrize("server", ["mariadb"], indirect=True)
def test_a_sequence_of_mariadb_that_went_back_is_seen(shop: Shop) -> None:
    shop.sql("CREATE SEQUENCE ids NOCACHE")
    create(shop, "int DEFAULT nextval(ids)")
    shop.backup()
    shop.sql("ALTER SEQUENCE ids RESTART")
    truncate_and_sign_up(shop)

    assert "2 keys" in shop.diff().notes("users")["rows.reused_key"]


def test_the_posts_of_a_user_who_has_only_changed_need_no_trust(shop: Shop) -> None:
    create(shop)
    shop.backup()
    shop.sql("DELETE FROM posts; UPDATE users SET role = 'guest'")

    assert shop.diff().doubted_keys == []
    shop.apply()

    assert shop.rows("posts") == ["10|1"]
