"""``--owner`` on CloudNativePG, for databases with every kind of object."""

from __future__ import annotations

import pytest

from tests.engines.cnpg.support.cnpg_kit import LocalKubernetes, Server, Stored, restore

pytestmark = pytest.mark.servers

OWNERS = """
SELECT DISTINCT pg_get_userbyid(refobjid) FROM pg_shdepend JOIN pg_database d
  ON d.oid = CASE classid WHEN 'pg_database'::regclass THEN objid ELSE dbid END
WHERE deptype = 'o' AND datname !~ '^hasteward_old'
"""


def test_all_databases_go_to_one_role(single: LocalKubernetes, filled: Server, full: Stored) -> None:
    filled.psql('CREATE ROLE "the ""new"" one"')

    restore(single, full, owner='the "new" one')

    assert filled.psql(OWNERS) == 'the "new" one'
