"""Older files are put back under a PostgreSQL server, as when a virtual machine is rolled back."""

from __future__ import annotations

import json
import shlex
import subprocess
from pathlib import Path

import pytest
from real_restic import PASSWORD

from hasteward_lab.repository import write_repository

from .test_failover import Member
from tests.engines.sql.postgresql.support import postgres_kit

pytestmark = pytest.mark.servers


def passed_over(member: Member) -> list[dict[str, str]]:
    dry_run = member.run("restore", "-c", "db", "--dry-run", "--output", "json")
    return json.loads(dry_run.stdout)["data"]["passedOver"]


def test_the_backup_before_a_rollback_is_named_until_its_data_is_back(folder: Path) -> None:
    write_repository(folder / "repository", PASSWORD)
    programs = postgres_kit.debian()
    assert programs
    server = postgres_kit.Postgres(programs, "local all all trust\n")
    member = Member("postgres", server.prefix, lambda sql: server.psql(sql, "shop"), folder / "home")

    def while_stopped(script: str) -> None:
        server.program("pg_ctl", "-D", server.data, "-m", "fast", "-w", "stop")
        subprocess.run(["sh", "-ec", script, "sh", server.data], check=True)
        server.start()

    try:
        server.psql("CREATE DATABASE shop")
        member.sql("CREATE TABLE orders AS SELECT 'before' AS item")
        while_stopped('cp -a "$1" "$1.older"')
        member.sql("INSERT INTO orders VALUES ('since'); SELECT pg_switch_wal()")
        assert member.run("backup", "-c", "db").returncode == 0
        while_stopped('rm -r "$1"; mv "$1.older" "$1"')
        assert "may lack commits" in member.run("backup", "-c", "db").stderr

        (line,) = passed_over(member)
        assert member.run(*shlex.split(line["command"])[1:], "--yes").returncode == 0
        assert member.orders() == ["before", "since"]

        assert member.run("backup", "-c", "db").returncode == 0
        assert passed_over(member) == []
    finally:
        server.stop()
