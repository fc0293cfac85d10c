"""What the file of ``diff --rows`` does when a parent's trigger creates child rows."""

# ruff: noqa: S608 - the statements are test data

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.engines.sql.postgresql.support.postgres_comparison_kit import Shop

pytestmark = [pytest.mark.servers, pytest.mark.long]

SHARED_KEY = "PRIMARY KEY (owner)"
OWN_KEY = "PRIMARY KEY (id), UNIQUE (owner)"


@pytest.fixture
def shop(clean: Any, keeper: Any, tmp_path: Path) -> Shop:
    return Shop(clean, keeper, tmp_path / "back.sql")


def create_users(shop: Shop, profile_keys: str) -> None:
    shop.create(f"""
        CREATE TABLE users (id int PRIMARY KEY) PARTITION BY RANGE (id);
        CREATE TABLE all_users PARTITION OF users DEFAULT;
        CREATE TABLE profiles (id serial, owner int REFERENCES users ON DELETE CASCADE, bio text,
          {profile_keys});
        CREATE TABLE photos (profile int PRIMARY KEY REFERENCES profiles ON DELETE CASCADE);
        CREATE FUNCTION welcome() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN
          INSERT INTO profiles (owner) VALUES (NEW.id); PERFORM pg_advisory_xact_lock(1); RETURN NEW; END';
        CREATE TRIGGER welcome AFTER INSERT ON users FOR EACH ROW EXECUTE FUNCTION welcome();
        INSERT INTO users VALUES (1), (2), (3); INSERT INTO photos VALUES (1), (2);
        UPDATE profiles SET bio = 'about ' || owner;
    """)


def lose_profiles(shop: Shop) -> str:
    return shop.lose("DELETE FROM users WHERE id = 1; DELETE FROM profiles WHERE owner = 2")


@pytest.mark.parametrize("keys", [SHARED_KEY, OWN_KEY])
def test_a_child_that_a_trigger_creates_gets_the_reviewed_values(shop: Shop, keys: str) -> None:
    create_users(shop, keys)
    before = lose_profiles(shop)

    assert "public.profiles: 2 inserted" in shop.apply()
    assert shop.rows() == before


@pytest.mark.parametrize("keys", [SHARED_KEY, OWN_KEY])
def test_a_child_that_the_application_creates_meanwhile_is_kept(shop: Shop, keys: str) -> None:
    create_users(shop, keys)
    lose_profiles(shop)

    with shop.start_psql("-c", "BEGIN; SELECT pg_advisory_lock(1)", "-f", "-") as application:
        shop.wait_for("state = 'idle in transaction'")
        with shop.start_psql("-f", str(shop.file)) as client:
            shop.wait_for("wait_event_type = 'Lock'")
            application.communicate("INSERT INTO profiles (owner, bio) VALUES (2, 'later'); COMMIT;")
            output, _ = client.communicate()

    assert "another session has just taken" in output
    assert shop.sql("SELECT bio FROM profiles WHERE owner < 3") == "later"


def test_a_later_child_that_a_trigger_only_updates_is_kept(shop: Shop) -> None:
    create_users(shop, OWN_KEY)
    lose_profiles(shop)
    shop.sql("""
        INSERT INTO profiles (owner, bio) VALUES (2, 'later');
        CREATE FUNCTION touch() RETURNS trigger LANGUAGE plpgsql AS
          'BEGIN UPDATE profiles SET bio = bio; RETURN NULL; END';
        CREATE TRIGGER touch AFTER INSERT ON users EXECUTE FUNCTION touch();
    """)

    assert "duplicate key" in shop.stop_message()


def test_a_second_child_stops_the_file_until_it_is_accepted(shop: Shop) -> None:
    create_users(shop, "PRIMARY KEY (id)")
    lose_profiles(shop)
    assert "profiles: a trigger has added rows (1)" in shop.stop_message()

    shop.edit("accept_trigger_changes = off", "accept_trigger_changes = on")

    assert "profiles: accepted 1 added by a trigger" in shop.apply()


def test_a_skipped_trigger_does_not_fire_and_stays_enabled(shop: Shop) -> None:
    create_users(shop, "PRIMARY KEY (id)")
    shop.sql("ALTER TABLE all_users ENABLE ALWAYS TRIGGER welcome")
    before = lose_profiles(shop)
    assert "These can fire: welcome." in shop.stop_message()
    shop.edit("skip_triggers = ''", "skip_triggers = 'welcome, typo'")
    assert "has the enabled trigger typo" in shop.stop_message()
    shop.edit(", typo", "")

    shop.apply()

    assert shop.rows() == before
    assert shop.sql("SELECT tgenabled FROM pg_trigger WHERE tgname = 'welcome' ORDER BY oid") == "O\nA"
