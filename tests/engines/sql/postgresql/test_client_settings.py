"""A user's psqlrc, variables and service file change neither a backup nor a restore."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import HostRef

pytestmark = pytest.mark.servers

ORDERS = """
CREATE TABLE orders (note text, at timestamptz); INSERT INTO orders VALUES ('Grüße', '2026-02-01 12:00+00');
CREATE ROLE "Jürgen"; ALTER TABLE orders OWNER TO "Jürgen";
"""
CONTENT = (
    "SELECT note, extract(epoch FROM at)::int, tableowner FROM orders, pg_tables WHERE tablename = 'orders'"
)
VARIABLES = (
    "PGTZ=Asia/Tokyo",
    "PGDATESTYLE=German",
    "PGCLIENTENCODING=SJIS",
    "PGOPTIONS=-c default_transaction_read_only=on",
    "PG_COLOR=always",
)


def test_the_same_rows_are_saved_and_come_back(app: Postgres, keeper: Any, tmp_path: Path) -> None:
    def saved_row() -> bytes:
        dump = keeper.repository.files[keeper.backup(databases=("app",)).snapshot]
        return next(line for line in dump.splitlines() if "Grüße".encode() in line)

    app.psql(ORDERS, "app")
    before = app.psql(CONTENT, "app")
    plain_row = saved_row()
    (tmp_path / "psqlrc").write_text("\\set AUTOCOMMIT off\n\\x\n\\timing\nSELECT 1;\n")
    (tmp_path / "services").write_text("[mine]\nclient_encoding=LATIN1\n")
    files = (f"PSQLRC={tmp_path}/psqlrc", f"PGSERVICEFILE={tmp_path}/services", "PGSERVICE=mine")
    keeper.via = HostRef((*app.prefix, *VARIABLES, *files))

    assert saved_row() == plain_row
    app.psql('DROP TABLE orders; DROP ROLE "Jürgen"', "app")
    keeper.restore("app")

    assert app.psql(CONTENT, "app") == before
