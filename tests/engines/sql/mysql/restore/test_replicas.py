# ruff: noqa: S608 - statements of a test
"""Filters of replication: a replica follows a restore, or the restore is refused."""

from __future__ import annotations

import contextlib
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
from local_servers import free_port

from hasteward import Refused
from hasteward_sql.mysql.restore.preflight.replica_filters import ReplicaFilters

from tests.engines.sql.mysql.support.death_kit import GOOD
from tests.engines.sql.mysql.test_ordinary_schemas import cut_everywhere
from tests.engines.standalone.support import standalone_kit


@pytest.mark.parametrize(
    ("setting", "blocks", "passes"),
    [
        ("binlog_do_db", "shop", ""),
        ("binlog_ignore_db", "mysql,shop", "mysql,shopping"),
        ("replicate_do_table", "shop.t", ""),
        ("replicate_ignore_table", "shop.cache", "blog.shop"),
        ("replicate_wild_do_table", "shop.%", "sh%.%,hasteward\\_%.%"),
        ("replicate_wild_ignore_table", "%.tmp%", "mysql.%"),
        ("replicate_rewrite_db", "shop->store", "blog->news"),
    ],
)
def test_only_a_filter_on_one_side_of_the_rename_refuses(setting: str, blocks: str, passes: str) -> None:
    def check(value: str) -> list[str]:
        followers = ReplicaFilters(followed=True, filters={"db-1": {setting: value}})
        return followers.check(moved=["shop", "hasteward_new_1"], force=False)

    assert check(passes) == []
    with pytest.raises(Refused, match=f"{setting}={blocks} in db-1"):
        check(blocks)


@contextlib.contextmanager
def started(*options: str) -> Iterator[standalone_kit.MariaDB]:
    with tempfile.TemporaryDirectory(prefix="hsm-", dir="/tmp") as folder:
        server = standalone_kit.MariaDB(Path(folder), options=options)
        try:
            server.start()
            yield server
        finally:
            server.stop()


@pytest.mark.servers
def test_a_restore_speaks_of_no_replicas_and_no_live_schemas_if_there_are_none(tmp_path: Path) -> None:
    with started("--server-id=1", "--log-bin=log") as server:
        server.sql(GOOD, password="")
        via = standalone_kit.HostRef(server.prefix)
        steward = standalone_kit.Steward(standalone_kit.local(tmp_path), via, {"db_type": "mariadb"})
        steward.backup()
        server.sql("DROP DATABASE tiny", password="")

        steward.restore()

    plan = steward.approval.plans[-1]
    assert "under its own name" in str(plan.steps)
    assert "replica" not in str(plan.notes)
    assert "beside the live schemas" not in str(steward.reporter.events)


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.parametrize("log_format", ["MIXED", "ROW"])
def test_a_filtered_replica_follows_all_that_is_not_refused(tmp_path: Path, log_format: str) -> None:
    port = free_port()
    network = (
        "--skip-networking=0",
        "--bind-address=127.0.0.1",
        f"--port={port}",
        f"--binlog-format={log_format}",
    )
    with (
        started(*network, "--server-id=1", "--log-bin=log", "--binlog-do-db=tiny") as first,
        started("--server-id=2", "--replicate-do-table=tiny.a", "--replicate-do-table=tiny.log") as second,
    ):
        primary, replica = partial(first.sql, password=""), partial(second.sql, password="")
        replica(
            f"CHANGE MASTER TO MASTER_HOST='127.0.0.1', MASTER_PORT={port}, MASTER_USER='root'; START SLAVE"
        )
        primary(GOOD)
        via = standalone_kit.HostRef(first.prefix)
        steward = standalone_kit.Steward(standalone_kit.local(tmp_path), via, {"db_type": "mariadb"})
        cut_everywhere(steward)
        primary("DROP DATABASE tiny")

        steward.restore("tiny")
        steward.restore("tiny", rename="copy")

        primary("USE tiny; INSERT INTO a VALUES (3)")
        wait = f"SELECT MASTER_GTID_WAIT('{primary('SELECT @@gtid_binlog_pos').strip()}', 30)"
        assert replica(f"{wait}; SELECT COUNT(*) FROM tiny.log") == "0\n3\n"
        assert "hasteward" not in replica("SHOW CREATE TABLE tiny.a; SHOW TRIGGERS FROM tiny")
        for command in (
            steward.restore,
            steward.undo,
            partial(steward.restore, "tiny", table="a", rename="b"),
        ):
            with pytest.raises(Refused, match="binlog_do_db=tiny"):
                command()
