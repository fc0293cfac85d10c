"""Backups and restores follow the primary of a real Patroni cluster across a switchover."""

from __future__ import annotations

import json
import re
import shlex
from collections.abc import Iterator
from typing import Any

import pytest
from serving import until

from tests.engines.standalone.support.patroni_kit import ADDRESSES, SCOPE, Node, patroni_cluster

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

MEMBERS = ",".join(ADDRESSES.values())
BY_LIST = ("-c", SCOPE, "--db-host", MEMBERS)


@pytest.fixture
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[list[Node]]:
    """A new cluster for each test, because the tests need an empty repository and jobs that never ran."""
    with patroni_cluster(tmp_path_factory.mktemp("patroni")) as members:
        primary, _ = by_role(members)
        primary.sql("CREATE DATABASE app")
        primary.sql("CREATE TABLE t AS SELECT 1 AS n; CREATE UNLOGGED TABLE u AS SELECT 10 AS n", "app")
        for node in members:
            node.hasteward("config", "init", "--backups-path", node.repository, RESTIC_PASSWORD="x")
        yield members


def by_role(nodes: list[Node]) -> list[Node]:
    """The primary, then the standby."""
    return sorted(nodes, key=Node.streams)


def data_of(node: Node, *argv: str) -> Any:
    done = node.run("hasteward", *argv, "--output", "json")
    assert done.returncode == 0, done.stdout + done.stderr
    return json.loads(done.stdout)["data"]


def test_jobs_restore_and_undo_follow_a_switchover(nodes: list[Node]) -> None:
    first, second = by_role(nodes)
    skips = [job["skipped"] for job in data_of(second, "run", "--due")["jobs"]]
    assert skips == [f"orders is a standby of {first.address}:5432"] * 5
    before = data_of(first, "run", "backup")["jobs"][0]["answer"]["data"]
    first.sql("UPDATE t SET n = 2; DELETE FROM u", "app")

    undo = shlex.split(data_of(second, "restore", *BY_LIST, "--yes")["undo"])
    assert first.sql("SELECT t.n + u.n FROM t, u", "app") == "11"
    second.take_over(first)

    assert "hasteward_old" in first.hasteward("get", "kept", "-c", SCOPE)
    assert f"standby of {second.address}:5432" in first.run("hasteward", "undo", "-c", SCOPE).stderr
    first.hasteward(*undo[1:], "--yes")
    assert second.sql("TABLE t", "app") == "2"
    after = data_of(second, "run", "backup", "--due")["jobs"][0]["answer"]["data"]
    assert after["path"] == before["path"]


def test_a_standby_is_content_with_the_jobs_of_its_primary(nodes: list[Node]) -> None:
    primary, standby = by_role(nodes)
    standby.hasteward("run")
    assert standby.run("hasteward", "get", "status").returncode != 0

    primary.hasteward("run")

    standby.hasteward("get", "status")
    assert "primary_only is set" in standby.run("hasteward", "backup", "-c", SCOPE).stderr
    standby.hasteward("backup", "-c", SCOPE, "--no-primary-only", "--dry-run")
    init = ("config", "init", "--dry-run", "--backups-path", standby.repository)
    said = standby.hasteward(*init, RESTIC_PASSWORD="x")
    assert "--from-host" not in said

    (keep_wal,) = re.findall("patronictl .*", said)
    primary.run(*shlex.split(keep_wal), "--force").check_returncode()
    for node in nodes:
        until(lambda node=node: node.sql("SHOW wal_keep_size") != "128MB", 60, node.log)


def test_the_hint_removes_a_permanent_slot(nodes: list[Node]) -> None:
    primary, _ = by_role(nodes)
    primary.hasteward("backup", "-c", SCOPE)
    slot = "slots.feed={type: logical, database: app, plugin: pgoutput}"
    count = "SELECT count(*) FROM pg_replication_slots WHERE slot_name = 'feed'"
    primary.run("patronictl", "edit-config", "--force", "--set", slot).check_returncode()
    until(lambda: primary.sql(count) == "1", 60, primary.log)

    refusal = primary.run("hasteward", "restore", "-c", SCOPE, "--yes").stderr
    (command,) = re.findall("patronictl .*", refusal)
    primary.run(*shlex.split(command), "--force").check_returncode()

    until(lambda: primary.sql(count) == "0", 60, primary.log)
    primary.hasteward("restore", "-c", SCOPE, "--yes")
