"""A restore gives no role the access that it has lost."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward import LackKind, RestoreOutcome

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import Steward

pytestmark = pytest.mark.servers

SERVER = """
CREATE ROLE editor LOGIN; CREATE ROLE bob LOGIN; CREATE ROLE former LOGIN SUPERUSER;
CREATE ROLE alice LOGIN SUPERUSER IN ROLE pg_read_all_data; GRANT alice TO bob;
COMMENT ON ROLE alice IS 'DBA';
CREATE DATABASE wiki OWNER editor STRATEGY file_copy; CREATE DATABASE payroll STRATEGY file_copy;
\\connect payroll
CREATE TABLE salaries AS SELECT 1 n;
\\connect wiki
CREATE TABLE pages AS SELECT 1 n; ALTER TABLE pages OWNER TO alice; GRANT SELECT ON pages TO bob;
"""
DROP_ROLES = "DROP ROLE alice, editor, former"
ACCESS = """
SELECT concat_ws(' ', rolname, CASE WHEN rolcanlogin THEN 'login' END, CASE WHEN rolsuper THEN 'super' END,
 (SELECT string_agg(roleid::regrole::text, ' ') FROM pg_auth_members WHERE member = r.oid))
FROM pg_roles r WHERE rolname IN ('alice', 'bob', 'editor', 'former') ORDER BY 1
"""
ENABLE_ALICE = 'ALTER ROLE "alice" LOGIN SUPERUSER; GRANT "alice" TO "bob"'


@pytest.fixture
def server(clean: Postgres, keeper: Steward) -> Postgres:
    """A server with two databases, and its backup."""
    clean.psql(SERVER)
    keeper.backup()
    return clean


def restore_wiki(keeper: Steward, **options: Any) -> RestoreOutcome:
    return keeper.restore("wiki", **options).outcome


def lacks(keeper: Steward) -> list[tuple[LackKind, str, str]]:
    return [(lack.kind, lack.name, lack.remedy) for lack in keeper.approval.plans[-1].lacks]


def test_dropped_roles_own_their_objects_again_and_stay_locked_until_a_takeover(
    server: Postgres, keeper: Steward
) -> None:
    before = server.psql(ACCESS)
    server.psql(f"REASSIGN OWNED BY alice, editor TO CURRENT_USER; {DROP_ROLES}", "wiki")

    (off,) = restore_wiki(keeper, rename="copy").switched_off[:1]
    assert off.startswith(f"the login of alice: {ENABLE_ALICE}")
    assert (server.psql(ACCESS).splitlines(), lacks(keeper)) == (["alice", "bob login", "editor"], [])

    assert restore_wiki(keeper).switched_off == (off,)
    assert lacks(keeper) == [(LackKind.LOGIN, "editor", 'ALTER ROLE "editor" LOGIN;')]
    assert server.psql(ACCESS).splitlines() == ["alice", "bob login", "editor"]

    keeper.take_over("wiki")
    assert (server.psql(ACCESS), lacks(keeper)) == (before, [])
    assert server.psql("SELECT shobj_description('alice'::regrole, 'pg_authid')") == "DBA"


def test_a_lost_database_gets_its_login_back_unless_other_data_is_public(
    server: Postgres, keeper: Steward
) -> None:
    server.psql(f"DROP DATABASE wiki; {DROP_ROLES}")
    (off,) = restore_wiki(keeper).switched_off
    assert server.psql(ACCESS).splitlines() == ["alice", "bob login", "editor login"]
    server.psql(off.partition(": ")[2])
    assert server.psql(ACCESS).splitlines()[:2] == ["alice login super pg_read_all_data", "bob login alice"]

    server.psql("DROP DATABASE wiki; DROP ROLE editor")
    server.psql("GRANT SELECT ON salaries TO PUBLIC", "payroll")
    restore_wiki(keeper)
    assert lacks(keeper) == [(LackKind.LOGIN, "editor", 'ALTER ROLE "editor" LOGIN;')]


def test_a_revoked_privilege_keeps_its_role_out_of_a_copy_and_is_named_in_a_restore(
    server: Postgres, keeper: Steward
) -> None:
    may_connect = "SELECT has_database_privilege('bob', 'copy', 'CONNECT')"
    server.psql("REVOKE alice FROM bob; REVOKE SELECT ON pages FROM bob", "wiki")

    (off,) = restore_wiki(keeper, rename="copy").switched_off
    assert server.psql(may_connect) == "f"
    assert server.psql(off.partition(": ")[2] + may_connect) == "t"

    restore_wiki(keeper)
    regained = "role bob gets back what it has lost in wiki: SELECT on table public.pages"
    assert regained in keeper.approval.plans[-1].notes
