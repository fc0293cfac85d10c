# ruff: noqa: S608 - the SQL is built from constants
"""A restore gives no account the access that it has lost."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

import pytest

from hasteward import LackKind

from tests.engines.standalone.support.standalone_kit import Death, DyingHost

pytestmark = pytest.mark.servers

SAVED = """
CREATE DATABASE wiki; CREATE TABLE wiki.t SELECT 1 n; CREATE DATABASE pay; CREATE TABLE pay.t SELECT 2 n;
CREATE USER app@localhost, clerk@localhost, dba@localhost, former@localhost;
GRANT ALL ON wiki.* TO app@localhost; GRANT SELECT (n) ON pay.t TO clerk@localhost;
GRANT ALL ON *.* TO dba@localhost, former@localhost;
CREATE DEFINER = dba@localhost VIEW wiki.own AS SELECT n FROM wiki.t;
CREATE DEFINER = dba@localhost PROCEDURE wiki.peek() SELECT n FROM pay.t
"""
USERS = ("app", "clerk", "dba", "former")
DROP_USERS = "DROP USER IF EXISTS app@localhost, clerk@localhost, dba@localhost, former@localhost"
LOCKS = f"""
SELECT CONCAT(User, IF(JSON_VALUE(Priv, '$.account_locked'), ' locked', '')) FROM mysql.global_priv
WHERE User IN {USERS} ORDER BY 1
"""
GRANTS = ";".join(f"SHOW GRANTS FOR {user}@localhost" for user in USERS)


@pytest.fixture
def server(mariadb: Any, steward: Any) -> Iterator[Any]:
    """A server with two schemas and four accounts, and its backup."""
    mariadb.sql(SAVED)
    steward.backup()
    yield mariadb
    mariadb.sql("".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas()) + DROP_USERS)


def test_only_needed_accounts_come_back_locked_and_without_rights_on_other_data(
    server: Any, steward: Any
) -> None:
    server.sql(DROP_USERS)

    result = steward.restore("wiki")

    assert server.sql(LOCKS).splitlines() == ["app locked", "dba locked"]
    assert server.sql("SELECT n FROM wiki.own") == "1\n"
    with pytest.raises(Exception, match="denied to user 'dba'"):
        server.sql("CALL wiki.peek()")
    (lack,), (off,) = result.lacks, result.outcome.switched_off
    assert (lack.kind, lack.name) == (LackKind.LOGIN, "app@localhost")
    server.sql(lack.remedy + off.partition(": ")[2])
    assert (server.sql(LOCKS).splitlines(), server.sql("CALL wiki.peek()")) == (["app", "dba"], "2\n")


def test_a_lost_schema_gets_its_login_back_and_a_takeover_all(server: Any, steward: Any) -> None:
    server.sql(f"DROP DATABASE wiki; {DROP_USERS}")

    result = steward.restore("wiki")

    assert (server.sql(LOCKS).splitlines(), result.lacks) == (["app", "dba locked"], ())

    steward.take_over("wiki")
    assert (server.sql(LOCKS).split(), server.sql("CALL wiki.peek()")) == (list(USERS), "2\n")


def test_a_replacement_gets_all_grants_from_one_schema_after_the_other(server: Any, steward: Any) -> None:
    before = server.sql(GRANTS)
    server.sql(f"DROP DATABASE wiki; DROP DATABASE pay; {DROP_USERS}")

    steward.restore("wiki")
    steward.restore("pay")
    assert (server.sql(GRANTS), steward.reporter.warnings()) == (before, [])

    revoked = server.sql(f"REVOKE SELECT (n) ON pay.t FROM clerk@localhost; {GRANTS}")
    steward.restore("pay")
    assert server.sql(GRANTS) == revoked


def test_a_replacement_gets_its_logins_from_the_run_after_a_kill(server: Any, steward: Any) -> None:
    before = server.sql(GRANTS)
    server.sql(f"DROP DATABASE wiki; DROP DATABASE pay; {DROP_USERS}")
    alive = steward.host

    class DyingBeforeGrants(DyingHost):
        def run(self, *arguments: Any, **options: Any) -> Any:
            self.dead = self.dead or any("is live" in str(event) for event in steward.reporter.events)
            return super().run(*arguments, **options)

    steward.host = DyingBeforeGrants(alive, 0, done=False)
    with pytest.raises(Death):
        steward.restore()
    steward.host = alive
    assert server.sql("SELECT n FROM wiki.t") == "1\n"

    result = steward.restore()

    assert (server.sql(LOCKS).split(), server.sql(GRANTS), result.lacks) == (list(USERS), before, ())
