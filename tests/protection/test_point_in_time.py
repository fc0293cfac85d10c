"""Real servers lose their point-in-time recovery, and ``get status`` and the mail say so if it was wanted."""

from __future__ import annotations

import shlex
from typing import Any

import pytest
from pgbackrest_server import archiving_postgres, eventually

from .host import Host
from tests.engines.sql.mysql.support.binlog_kit import LOGGING
from tests.engines.sql.postgresql.support import postgres_kit

pytestmark = [pytest.mark.servers, pytest.mark.usefixtures("clean_environment"), pytest.mark.timeout(600)]
LOST = "site: no point-in-time recovery"


def status(host: Host) -> tuple[int, list[str], str]:
    """The exit status, the codes of the reasons, and the messages of reasons and notes."""
    answer: Any = host("get", "status")
    reasons, notes = answer["data"]["reasons"], answer["data"]["notes"]
    messages = "; ".join(found["message"] for found in reasons + notes)
    return answer["exitCode"], [reason["code"] for reason in reasons], messages


def test_a_binary_log_counts_only_for_those_who_ask(host: Host) -> None:
    wiki = host.logging_server("site")
    host.succeeds("run")
    assert status(host) == (0, [], "")

    wiki.restart(*LOGGING, "--binlog-ignore-db=b")
    filtered = "the binary log is filtered by binlog_ignore_db, so it may lack changes to any schema"
    assert f"no point-in-time recovery office/site: {filtered}" in host.printed("get", "status")
    host.configure("clusters.site", point_in_time=True)
    host.succeeds("run", "--due")
    assert (status(host), host.subjects) == ((20, ["recovery.lost"], filtered), [LOST])

    wiki.restart(*LOGGING)
    wiki.sql("RESET MASTER")
    assert "the newest backup" in status(host)[2]
    host.succeeds("run")
    assert host.subjects == [LOST, "site: recovery OK again"]

    wiki.server.stop()
    assert status(host)[:2] == (20, ["server.down"])


def test_a_backup_with_binlog_lock_has_a_gap_while_it_gives_no_position(host: Host) -> None:
    wiki = host.logging_server("site")
    host.configure("clusters.site", binlog_lock=True)
    host.succeeds("run")

    wiki.sql("XA START 'x'; INSERT INTO b.t VALUES (1, ''); XA END 'x'; XA PREPARE 'x'")
    host.succeeds("run")
    why = "no point-in-time recovery can start from this backup: an XA transaction is prepared"
    assert (status(host), host.subjects) == ((20, ["dump.no_recovery"], why), [LOST])

    wiki.sql("XA COMMIT 'x'")
    wiki.restart(*LOGGING, "--binlog-do-db=a")
    host.succeeds("run")
    assert status(host) == (20, ["dump.no_recovery"], "the binary log is filtered by binlog_do_db")

    wiki.restart()
    host.succeeds("run")
    assert status(host) == (20, ["dump.no_recovery"], "the server writes no binary log")
    assert host.subjects == [LOST]


def test_a_stanza_asks_for_recovery_even_after_archiving_was_switched_off(host: Host) -> None:
    programs = postgres_kit.debian()
    assert programs
    server = host.cleanup.enter_context(archiving_postgres(programs))
    server.psql("CREATE DATABASE shop")
    del host.tables["clusters.site"]
    host.configure("clusters.site", db_type="postgres", via=shlex.join(server.prefix))
    host.succeeds("run")
    assert host.subjects == [LOST]
    assert "has no base backup" in status(host)[2]

    server.base_backup()
    assert status(host) == (0, [], "")

    (server.folder / "repo").chmod(0)
    server.psql("CREATE TABLE t (); SELECT pg_switch_wal()")
    eventually(lambda: server.psql("SELECT failed_count > 0 FROM pg_stat_archiver") == "t")
    exit_status, codes, message = status(host)
    assert (exit_status, codes, "the archiver fails" in message) == (20, ["recovery.lost"], True)

    server.psql("ALTER SYSTEM SET archive_command = ''; SELECT pg_reload_conf()")
    exit_status, codes, message = status(host)
    assert (exit_status, codes, "does not archive" in message) == (20, ["recovery.lost"], True)

    host.configure("clusters.site", point_in_time=False)
    assert status(host) == (0, [], "")


def test_a_directory_is_reported_only_if_its_own_section_asks(host: Host) -> None:
    host.configure("", point_in_time=True)
    host.succeeds("run")
    assert status(host) == (0, [], "")

    host.configure("clusters.site", point_in_time=True)
    assert status(host) == (20, ["recovery.lost"], "there is none for this kind of cluster")
