"""After TRUNCATE, new rows have the keys of lost rows. No command takes them for the same rows."""

from __future__ import annotations

import re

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


def notes_on_keys(notes: list[str]) -> list[str]:
    """The notes of a plan that concern keys in doubt, without the names of schemas."""
    chosen = [note for note in notes if re.search("reused|different row|unique value|each key|keys of", note)]
    return [re.sub(r"\b(public|store)\.", "", note) for note in chosen]


def plan_of_restore(shop: Shop, *arguments: str) -> list[str]:
    done = shop.hasteward("restore", "--table", "users", "--dry-run", "--output=json", *arguments)
    return notes_on_keys(done.data["plan"]["notes"])


def test_a_restore_and_its_undo_name_the_reused_keys_and_the_rows_that_refer_to_them(shop: Shop) -> None:
    create(shop)
    shop.backup()
    truncate_and_sign_up(shop)
    expected = [
        "2 keys of users may have been reused, and will stand for a different row than now (id 1 to 2)",
        "these rows refer to such a key, and will belong to a different row: 1 row of posts (author)",
    ]

    assert plan_of_restore(shop, "--replace-table") == expected
    done = shop.hasteward("restore", "--table", "users", "--replace-table", "--yes", "--output=json")

    assert shop.rows("users")[0] == "1|ann|it's admin"
    assert notes_on_keys([warning["message"] for warning in done.envelope["warnings"]]) == expected
    undone = shop.hasteward("undo", "--yes", "--output=json")
    assert notes_on_keys(undone.data["plan"]["notes"]) == expected
    assert shop.rows("users") == ["1|zoe|user", "2|yan|user"]


def test_the_restore_of_a_child_names_the_reused_keys_of_its_parent(shop: Shop) -> None:
    create(shop)
    shop.backup()
    restore = ("restore", "--table", "posts", "--output=json")
    shop.sql("UPDATE users SET role = 'x'; ALTER TABLE users ADD phone int")
    ordinary = shop.hasteward(*restore, "--replace-table", "--dry-run")
    assert notes_on_keys(ordinary.data["plan"]["notes"]) == []
    truncate_and_sign_up(shop)
    expected = [
        (
            "1 key of users may have been reused since the backup (id 1); if so, these restored rows"
            " will belong to a different row: 1 row of posts (author)"
        )
    ]

    replaced = shop.hasteward(*restore, "--replace-table", "--yes")
    shop.sql("DROP TABLE posts")
    added = shop.hasteward(*restore, "--yes")

    for done in (replaced, added):
        assert notes_on_keys(done.data["plan"]["notes"]) == expected
        assert notes_on_keys([warning["message"] for warning in done.envelope["warnings"]]) == expected
    assert shop.rows("posts") == ["10|1"]


def test_a_restore_after_an_update_doubts_only_the_links_to_a_row_with_another_unique_value(
    shop: Shop,
) -> None:
    create(shop)
    shop.backup()
    shop.sql("UPDATE users SET role = 'x'; UPDATE users SET login = 'bobby' WHERE id = 2")
    assert plan_of_restore(shop, "--replace-table") == []

    shop.sql("UPDATE users SET login = 'zoe' WHERE id = 1")

    (note,) = plan_of_restore(shop, "--replace-table")
    assert note == (
        "a unique value differs under 2 keys of users (id 1 to 2); if that is another row, these rows will"
        " belong to it: 1 row of posts (author)"
    )


def test_the_restore_of_a_dropped_table_names_the_tables_that_refer_to_it(shop: Shop) -> None:
    create(shop)
    shop.backup()
    shop.sql(
        "DROP TABLE users CASCADE" if shop.is_postgresql else "SET foreign_key_checks = 0; DROP TABLE users"
    )

    (note,) = plan_of_restore(shop)

    assert note.startswith("the rows of posts will refer to the backup's rows by key")


@only_postgresql
@pytest.mark.long
def test_a_partition_is_judged_by_itself_and_a_lost_foreign_key_still_counts(shop: Shop) -> None:
    shop.sql("""
        CREATE TABLE everybody (id int PRIMARY KEY, at timestamptz, data bytea) PARTITION BY RANGE (id);
        CREATE TABLE users PARTITION OF everybody FOR VALUES FROM (0) TO (10);
        CREATE TABLE others PARTITION OF everybody DEFAULT;
        INSERT INTO everybody SELECT n, now(), 'x\\134' FROM generate_series(1, 30) n;
        CREATE TABLE posts (author int CONSTRAINT author REFERENCES users);
        INSERT INTO posts VALUES (1), (2)""")
    shop.backup()
    shop.sql("""ALTER TABLE posts DROP CONSTRAINT author;
        DELETE FROM users WHERE id <> 2; INSERT INTO users VALUES (1, now(), 'y')""")

    assert plan_of_restore(shop, "--replace-table") == [
        "1 key of users may have been reused, and will stand for a different row than now (id 1)",
        "these rows refer to such a key, and will belong to a different row: 1 row of posts (author)",
    ]
