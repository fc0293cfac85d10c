"""A dump whose statements are only attempted loads as it does otherwise, where nothing is denied."""

from __future__ import annotations

import pytest

from hasteward_sql.postgresql.facts.statements import edited
from hasteward_sql.postgresql.restore.scripts.attempts import AttemptedContent, parse_report, report

from tests.engines.sql.postgresql.support import regress_kit
from tests.engines.sql.postgresql.support.postgres_kit import programs_of
from tests.engines.sql.postgresql.support.postgres_oracle import Oracle


@pytest.mark.servers
@pytest.mark.long
@pytest.mark.timeout(900)
def test_nothing_of_the_regression_database_is_left_out() -> None:
    oracle, suite, edit = Oracle(programs_of("15")), regress_kit.suite_of("15"), AttemptedContent()
    try:
        server = oracle.server("source")
        regress_kit.run(server, suite, regress_kit.schedule(suite))

        def dump(database: str) -> str:
            return server.program("pg_dump", "-U", server.superuser, "-Ox", "--restrict-key=k", database)

        plain = dump(regress_kit.DATABASE)
        server.psql("CREATE DATABASE plain; CREATE DATABASE attempted")
        server.psql(plain, "plain")
        output = server.psql(b"".join(edited([plain.encode()], edit)).decode() + report("t"), "attempted")
        edit.end()

        assert parse_report(output, "t") == []
        assert sorted(dump("attempted").splitlines()) == sorted(dump("plain").splitlines())
    finally:
        oracle.stop()
