"""Triage quotes the log line that explains why a member is down, without leaking rows or secrets."""

from __future__ import annotations

import json
from datetime import UTC, datetime

import pytest

from hasteward_cnpg.evidence.volumes import FailedWrite
from hasteward_cnpg.facts.logs import failed_write, last_error
from hasteward_cnpg.facts.redaction import without_secrets
from hasteward_cnpg.plugin import plugin

from tests.engines.cnpg.support.cnpg_kit import CLUSTER, LocalKubernetes, context_for


def record(severity: str, message: str, **more: str) -> str:
    fields = {"error_severity": severity, "message": message, **more}
    return json.dumps({"level": "info", "ts": "2026-08-21T09:00:00.123456789Z", "record": fields})


def plain(text: str, level: str = "info", **more: str) -> str:
    return json.dumps({"level": level, "msg": text, **more})


READY = record("LOG", "database system is ready to accept connections")
PANIC = record("PANIC", 'could not write to file "pg_wal/xlogtemp.7": Input/output error', user_name="app")
ENDED = plain("PostgreSQL process exited with errors", "error", error="exit status 1")
KILLED = record("LOG", "server process (PID 9) was terminated by signal 9: Killed", detail="INSERT 'row'")


@pytest.mark.parametrize(
    ("lines", "wanted"),
    [
        ([PANIC, KILLED, ENDED], 'PANIC: could not write to file "pg_wal/xlogtemp.7": Input/output error'),
        ([KILLED, ENDED], "server process (PID 9) was terminated by signal 9: Killed"),
        ([ENDED], "PostgreSQL process exited with errors: exit status 1"),
        ([PANIC, READY], ""),
        (
            [plain("09:00 UTC [7] FATAL:  incorrect checksum in control file"), ENDED],
            "FATAL: incorrect checksum in control file",
        ),
        (
            [plain("pg_rewind: error: could not find previous WAL record at 0/3000028"), ENDED],
            "pg_rewind: error: could not find previous WAL record at 0/3000028",
        ),
        ([record("FATAL", "the database system is starting up")], ""),
        ([record("FATAL", "Alice owes 7", user_name="app"), record("ERROR", "Bob owes 8")], ""),
        (["no JSON", "[1]"], ""),
    ],
)
def test_the_decisive_line_is_chosen(lines: list[str], wanted: str) -> None:
    assert last_error(lines) == wanted


@pytest.mark.parametrize(
    "message",
    [
        'invalid connection string syntax: missing "=" after "hunter2" in connection info string',
        'invalid value for parameter "primary_conninfo": "host=a password=hunter2"',
        'invalid value for parameter "x": "a" hunter2 "b"',
        "could not run: wal-g --password='a hunter2' fetch",
        "AWS_SECRET_ACCESS_KEY=hunter2 barman-cloud-wal-restore failed",
        "GET https://me:hunter2@s3.example/b?X-Amz-Signature=hunter2 failed",
        'invalid input syntax for type integer: "hunter2',
    ],
)
def test_values_and_credentials_are_left_out(message: str) -> None:
    assert "hunter2" not in last_error([record("FATAL", message)])


def test_a_line_is_short_and_cannot_move_the_cursor() -> None:
    assert without_secrets("server's\x1b[2J\nhistory") == "server's [2J history"
    assert len(without_secrets("x " * 1000)) < 250


def test_a_failed_write_counts_until_the_next_start() -> None:
    text = 'could not extend file "base/5/16384": Disk quota exceeded'
    now = datetime(2026, 8, 21, 9, 0, 30, 123456, tzinfo=UTC)

    assert failed_write([READY, record("ERROR", text)], now) == FailedWrite(text, 30.0, for_space=False)
    assert failed_write([record("ERROR", text), READY], now) is None
    assert failed_write([record("ERROR", f'invalid input syntax for type integer: "{text}"')], now) is None


def test_the_evidence_of_a_member_that_is_down_has_the_line(api: LocalKubernetes) -> None:
    container = api.pod("pg-2")["status"]["containerStatuses"][1]
    container |= {"ready": False, "restartCount": 5, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}
    container["lastState"] = {"terminated": {"exitCode": 1, "reason": "Error"}}
    api.logs["pg-2"] = "\n".join([record("FATAL", 'could not access file "vector": No such file'), ENDED])

    found = plugin.triage(context_for(api), CLUSTER)

    assert found.assessments[1].evidence[1:] == (
        "its last container ended with exit 1, Error",
        'its log: FATAL: could not access file "vector": No such file',
    )
