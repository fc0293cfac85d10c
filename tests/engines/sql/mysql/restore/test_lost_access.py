"""A restore and its undo name the accounts that lose access."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from hasteward import Warned
from hasteward_sql import lost_access

pytestmark = pytest.mark.servers

SAVED = """
CREATE DATABASE s; CREATE TABLE s.t (n INT); CREATE VIEW s.v AS SELECT n FROM s.t;
CREATE PROCEDURE s.p() DO 1;
CREATE USER app@localhost, kept@localhost; CREATE ROLE auditing;
GRANT SELECT ON s.t TO kept@localhost; GRANT SELECT ON s.v TO kept@localhost;
GRANT EXECUTE ON PROCEDURE s.p TO kept@localhost
"""
LATER = """
CREATE TABLE s.newer (n INT); CREATE PROCEDURE s.later() DO 1; CREATE USER auditor@localhost;
GRANT auditing TO auditor@localhost; GRANT SELECT ON s.newer TO auditing;
GRANT EXECUTE ON PROCEDURE s.later TO kept@localhost
"""
OF_TABLE = "accounts auditing, auditor@localhost lose access to table s.newer, which will be missing"
OF_ROUTINE = "account kept@localhost loses access to procedure s.later, which will be missing"


@pytest.fixture
def server(mariadb: Any, steward: Any) -> Iterator[Any]:
    mariadb.sql(SAVED)
    steward.backup()
    yield mariadb
    mariadb.sql("".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas()))
    mariadb.sql(
        "DROP USER IF EXISTS app@localhost, app@'%', kept@localhost, auditor@localhost; DROP ROLE auditing"
    )


def losses(steward: Any) -> tuple[list[str], list[str]]:
    """Return what the last plan and the result have named."""
    planned = [note for note in steward.approval.plans[-1].notes if " access " in note]
    warnings = [event for event in steward.reporter.events if isinstance(event, Warned)]
    steward.reporter.events.clear()
    return planned, [warning.text for warning in warnings if warning.code == "restore.access"]


def test_grants_on_objects_that_will_be_missing_are_named(server: Any, steward: Any) -> None:
    server.sql(f"{LATER}; DROP VIEW s.v")

    steward.restore("s")

    assert losses(steward) == ([OF_TABLE, OF_ROUTINE],) * 2

    steward.undo()

    assert (
        losses(steward) == (["account kept@localhost loses access to view s.v, which will be missing"],) * 2
    )


def test_routines_of_a_large_backup_are_compared_afterwards(
    server: Any, steward: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(lost_access, "READ_AHEAD", 0)
    server.sql(LATER)

    steward.restore("s")

    assert losses(steward) == ([OF_TABLE], [OF_TABLE, OF_ROUTINE])


def test_an_account_whose_logins_a_restored_account_intercepts_is_named(server: Any, steward: Any) -> None:
    server.sql("GRANT SELECT ON s.* TO app@localhost")
    steward.backup()
    server.sql("RENAME USER app@localhost TO app@'%'")
    steward.restore("s")  # A locked account would shut the renamed one out, so it is not created.
    assert server.sql("SELECT Host FROM mysql.user WHERE User = 'app'") == "%\n"
    server.sql("DROP DATABASE s")

    steward.restore("s")

    line = (
        "account app@% loses access from localhost: such logins will meet the restored account app@localhost,"
        " with the password and grants of the backup"
    )
    assert losses(steward) == ([line], [line])
