"""The manual's backup account tells a standby that is behind from the standby of an idle primary."""

from __future__ import annotations

import os
import shutil
import subprocess
import time
from collections.abc import Iterator
from dataclasses import replace
from typing import Any

import pytest

from hasteward_sql.postgresql import Login, read_replay
from hasteward_sql.postgresql.collect import replica
from hasteward_sql.postgresql.facts.quoting import literal

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import PASSWORD
from tests.support.pages import documented_grants

pytestmark = pytest.mark.servers


@pytest.fixture
def standby(clean: Postgres) -> Iterator[Postgres]:
    clean.psql("CREATE DATABASE shop STRATEGY file_copy; CREATE TABLE kept ()")
    clean.psql(documented_grants("postgresql", "backup").replace("'change-me'", literal(PASSWORD)))
    seed = clean.folder / "standby"
    clean.program("pg_basebackup", "-U", "postgres", "-D", str(seed), "-R", "--checkpoint=fast", "--no-sync")
    server = Postgres(clean.programs, seed=seed, settings="-c max_standby_streaming_delay=-1")
    shutil.rmtree(seed)
    yield server
    server.stop()


def wait_until(server: Postgres, condition: str) -> None:
    while server.psql(f"SELECT {condition}") != "t":
        time.sleep(0.02)


def test_a_standby_is_behind_if_it_is_stuck_or_still_replays_old_commits(
    clean: Postgres, standby: Postgres, keep: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(replica, "LAG_SECONDS", -1)  # any data counts as old
    keeper = keep(standby)
    login = Login(keeper.via, "hasteward", password=PASSWORD, superuser=False)

    def commit(name: str = "") -> None:
        lsn = clean.psql(f"COMMENT ON TABLE kept IS '{name}.'; SELECT pg_current_wal_flush_lsn()")
        wait_until(standby, f"pg_last_wal_replay_lsn() >= '{lsn}'")

    class ClockWithCommits:
        def sleep(self, seconds: float) -> None:
            commit(str(seconds))

    commit()
    assert not read_replay(keeper.context(), login)["behind"]
    assert read_replay(replace(keeper.context(), clock=ClockWithCommits()), login)["behind"]

    with subprocess.Popen(
        [*standby.prefix, "psql", "-Xq", "-U", "postgres"],
        env={"PATH": os.environ["PATH"], "PGPASSWORD": PASSWORD},
        stdin=subprocess.PIPE,
        text=True,
    ) as report:
        print("BEGIN; LOCK kept IN ACCESS SHARE MODE;", file=report.stdin, flush=True)
        wait_until(standby, "EXISTS (SELECT FROM pg_locks WHERE relation = 'kept'::regclass)")
        clean.psql("TRUNCATE kept")
        wait_until(standby, "EXISTS (SELECT FROM pg_locks WHERE NOT granted)")

        assert read_replay(keeper.context(), login)["behind"]
