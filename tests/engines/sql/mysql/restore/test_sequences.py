"""A restored sequence of Galera gives out no number twice. One server is enough to advance it."""

from __future__ import annotations

from typing import Any

import pytest

from hasteward_sql.mysql.collect.catalog import read_schemas
from hasteward_sql.mysql.collect.client import connect
from hasteward_sql.mysql.restore.load.sequences import advance_sequences

from tests.engines.standalone.support.standalone_kit import PASSWORD, HostRef

pytestmark = pytest.mark.servers

#: another member has given out the number 7
BEHIND = """CREATE DATABASE billing; USE billing; CREATE SEQUENCE numbers INCREMENT BY 0;
CREATE TABLE invoices (number INT DEFAULT NEXTVAL(numbers)); INSERT INTO invoices VALUES (7)"""


@pytest.mark.parametrize(("recorded", "next_number"), [({}, 1), ({"numbers": 20}, 20)])
def test_a_sequence_goes_on_at_its_recorded_value(
    mariadb: Any, steward: Any, recorded: dict[str, int], next_number: int
) -> None:
    context = steward.context()
    server = connect(context, HostRef(mariadb.prefix), user="root", password=PASSWORD)
    mariadb.sql(BEHIND)
    try:
        advance_sequences(context, server, read_schemas(context, server)["billing"], "billing", recorded)

        assert int(mariadb.sql("SELECT NEXTVAL(billing.numbers)")) == next_number
    finally:
        mariadb.sql("DROP DATABASE billing")
