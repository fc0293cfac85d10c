"""Lost tables and files on real servers: what a backup names, and that its restores bring them back."""

from __future__ import annotations

import argparse
import json
import os
import shlex
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.snapshots.gaps import BackupGap
from hasteward.domain.snapshots.lost_data import MovedTable

from tests.engines.standalone.support.files_kit import *  # noqa: F403  fixtures
from tests.engines.standalone.support.files_kit import texts, write


def run_restores(steward: Any, gap: BackupGap) -> None:
    parser = argparse.ArgumentParser()
    parser.add_argument("--snapshot")
    parser.add_argument("--table", default="")
    parser.add_argument("--replace-table", action="store_true")
    parser.add_argument("--database", action="append", default=[])
    parser.add_argument("--include-path", action="append", default=argparse.SUPPRESS)
    for flags in gap.restores:
        options = vars(parser.parse_args(shlex.split(flags)))
        if "include_path" in options:
            options["include_path"] = tuple(options["include_path"])
        steward.restore(*options.pop("database"), **options)


def forget_measurements(steward: Any) -> None:
    """Make the manifests look like those of 0.2.1."""
    for snapshot in steward.repository.listed:
        if snapshot.tags.type == "manifest":
            document = json.loads(steward.repository.files[snapshot.id])
            del document["history"]
            catalog = document["catalog"]
            for entry in catalog.get("databases", catalog.get("schemas")).values():
                del entry["rows"], entry["referenced"]
            steward.repository.files[snapshot.id] = json.dumps(document).encode()


@pytest.mark.servers
@pytest.mark.parametrize("after_upgrade", [False, True])
def test_postgresql_names_its_lost_tables_and_restores_them(
    app: Any, keeper: Any, after_upgrade: bool
) -> None:
    app.psql(
        """CREATE TABLE teams (id int PRIMARY KEY); INSERT INTO teams SELECT generate_series(1, 3);
        CREATE TABLE "All users" (id int PRIMARY KEY, team int REFERENCES teams,
            boss int REFERENCES "All users");
        INSERT INTO "All users" SELECT generate_series(1, 200), 1;
        CREATE TABLE posts (author int REFERENCES "All users");
        INSERT INTO posts SELECT generate_series(1, 50);
        CREATE TABLE log AS SELECT md5(g::text) FROM generate_series(1, 3000) g;
        CREATE TABLE notes AS SELECT g, md5(g::text) FROM generate_series(1, 100) g;
        CREATE TABLE events (month int, text text) PARTITION BY LIST (month);
        CREATE TABLE events_1 PARTITION OF events FOR VALUES IN (1);
        CREATE TABLE events_2 PARTITION OF events FOR VALUES IN (2, 3);
        INSERT INTO events SELECT g % 3 + 1, md5(g::text) FROM generate_series(1, 900) g""",
        "app",
    )
    keeper.backup()
    if after_upgrade:
        forget_measurements(keeper)
    app.psql("DROP TABLE events_1, notes; ALTER TABLE log RENAME TO journal", "app")
    migrated = keeper.backup()
    # Earlier releases did not record whose partition a table is.
    expected = ["public.events_1"] * after_upgrade + ["public.notes"]
    assert (migrated.gaps, [loss.name for loss in migrated.losses]) == ((), expected)
    keeper.backup(), keeper.backup()
    app.psql("TRUNCATE teams CASCADE", "app")

    (gap,) = keeper.backup().gaps

    assert [loss.name for loss in gap.losses] == ["public.teams", "public.All users", "public.posts"]
    run_restores(keeper, gap)
    assert app.psql('SELECT count(*) FROM posts JOIN "All users" ON id = author', "app").strip() == "50"
    assert keeper.backup().gaps == ()
    app.psql("TRUNCATE teams CASCADE", "app")
    assert keeper.backup().gaps


@pytest.mark.servers
def test_postgresql_follows_a_widened_table_and_restores_a_cycle(app: Any, keeper: Any) -> None:
    app.psql(
        """CREATE TABLE teams (id int PRIMARY KEY, owner int); INSERT INTO teams VALUES (1, 1);
        CREATE TABLE users (id int PRIMARY KEY, team int REFERENCES teams); INSERT INTO users VALUES (1, 1);
        ALTER TABLE teams ADD FOREIGN KEY (owner) REFERENCES users;
        CREATE TABLE log AS SELECT g, md5(g::text) FROM generate_series(1, 3000) g""",
        "app",
    )
    keeper.backup(), keeper.backup(), keeper.backup()
    app.psql(
        "ALTER TABLE log RENAME TO journal; ALTER TABLE journal ADD note text; TRUNCATE users, teams", "app"
    )

    (gap,) = keeper.backup().gaps

    assert {loss.name for loss in gap.losses} == {"public.teams", "public.users"}
    run_restores(keeper, gap)
    assert app.psql("SELECT count(*) FROM users JOIN teams ON owner = users.id", "app").strip() == "1"


@pytest.mark.servers
def test_mariadb_names_its_lost_tables_and_restores_them(shop: Any, steward: Any) -> None:
    shop.sql(
        """CREATE TABLE teams (id INT PRIMARY KEY) SELECT seq id FROM seq_1_to_3;
        CREATE TABLE `all users` (team INT, FOREIGN KEY (team) REFERENCES teams (id))
            SELECT 1 team FROM seq_1_to_9;
        CREATE TABLE log SELECT seq, MD5(seq) FROM seq_1_to_3000""",
        "shop",
    )
    steward.backup()
    shop.sql("RENAME TABLE log TO journal; INSERT INTO journal VALUES (0, '')", "shop")
    renamed = steward.backup()
    assert (renamed.gaps, renamed.losses) == ((), ())
    shop.sql("ALTER TABLE journal RENAME TO diary, ADD note TEXT DEFAULT 'a, b' AFTER seq", "shop")
    widened = steward.backup()
    assert (widened.gaps, widened.losses) == ((), ())
    shop.sql("ALTER TABLE diary RENAME TO daybook, DROP note", "shop")
    narrowed = steward.backup()
    assert (narrowed.gaps, narrowed.moved_tables) == ((), (MovedTable("shop", "diary", "daybook"),))
    shop.sql("DROP TABLE `all users`; DELETE FROM teams", "shop")

    (gap,) = steward.backup().gaps

    assert [loss.text for loss in gap.losses] == [
        "table teams in shop is empty",
        "table all users in shop has gone",
    ]
    run_restores(steward, gap)
    assert shop.sql("SELECT COUNT(*) FROM `all users` JOIN teams ON id = team", "shop").strip() == "9"
    assert steward.backup().gaps == ()


def test_a_folder_raises_an_alert_each_time_unless_it_is_a_log(either: Any, site: Path) -> None:
    photos = site / "photos [1]"
    write(site, {"page": "old", "photos [1]/a": "x" * 90_000})
    os.utime(photos / "a", (0, 0))
    either.backup()
    for _ in range(2):
        shutil.rmtree(photos)
        write(site, {"page": "new"})
        (gap,) = either.backup().gaps
        run_restores(either, gap)
        assert (texts(site)["page"], either.backup().gaps) == ("new", ())

    write(site, {"photos [1]/b": "y" * 200_000})
    either.backup()
    shutil.rmtree(photos)
    assert either.backup().gaps

    alerts = []
    for size in (900_000, 0, 300_000, 600_000, 900_000, 0):
        write(site, {"photos [1]/app.log": "z" * size})
        alerts.append(bool(either.backup().gaps))
    assert alerts == [False, True, True, False, False, False]


@pytest.mark.servers
def test_postgresql_knows_a_queue_by_its_keys_and_a_move_by_its_rows(app: Any, keeper: Any) -> None:
    check_queue_and_move(keeper, lambda text: app.psql(text, "app"), "generate_series(1, 3000) seq")


@pytest.mark.servers
def test_mariadb_knows_a_queue_by_its_keys_and_a_move_by_its_rows(shop: Any, steward: Any) -> None:
    check_queue_and_move(steward, lambda text: shop.sql(text, "shop"), "seq_1_to_3000")


def check_queue_and_move(steward: Any, execute: Callable[[str], object], numbers: str) -> None:
    """Both parents change each night: `accounts` in its first column, and `jobs` in its key."""
    execute(
        """CREATE TABLE accounts (balance int, id int PRIMARY KEY);
        INSERT INTO accounts VALUES (10, 1), (20, 2);
        CREATE TABLE jobs (class int, id int PRIMARY KEY); INSERT INTO jobs VALUES (1, 1), (1, 2);
        CREATE TABLE links (account int, job int,
            FOREIGN KEY (account) REFERENCES accounts (id), FOREIGN KEY (job) REFERENCES jobs (id))"""
    )
    execute(f"CREATE TABLE sales AS SELECT seq, md5(concat(seq)) item FROM {numbers}")  # noqa: S608  fixed
    for _ in range(2):
        execute("UPDATE accounts SET balance = balance + 1; UPDATE jobs SET id = id + 10")
        steward.backup()
    execute(
        """DELETE FROM accounts; DELETE FROM jobs;
        CREATE TABLE wide AS SELECT seq, item, repeat(item, 4) address FROM sales WHERE seq <= 2600;
        DROP TABLE sales"""
    )

    (gap,) = steward.backup().gaps

    assert [loss.name.removeprefix("public.") for loss in gap.losses] == ["accounts", "sales"]
