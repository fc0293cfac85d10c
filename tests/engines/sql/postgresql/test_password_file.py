"""A password file whose lines name single databases is enough for a restore too."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from hasteward import HostRef
from hasteward_sql.postgresql.collect.client import Login
from hasteward_sql.postgresql.collect.password_file import parse_lines, with_saved_password

from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support.standalone_kit import PASSWORD

LINES = list(
    parse_lines(
        "#db:5432:shop:app:comment\nother:5432:shop:app:elsewhere\ndb:5433:shop:app:other port\n"
        "db:5432:old:app:stale\ndb:*:shop:app:pe\\:a\\\\r\r\nlocalhost:5432:shop:app:local\nbroken\n"
    )
)
ASKS = " failed: fe_sendauth: no password supplied"


@pytest.mark.parametrize(
    ("failure", "password"),
    [
        (f'connection to server at "db" (10.0.0.1), port 5432{ASKS}', "pe:a\\r"),
        (f'connection to server on socket "/run/postgresql/.s.PGSQL.5432"{ASKS}', "local"),
        (f'connection to server on socket "/srv/.s.PGSQL.5432"{ASKS}', None),
        (f'connection to server at "third" (10.0.0.1), port 5432{ASKS}', None),
        (f'"x" has group or world access; connection to server at "db", port 5432{ASKS}', None),
        ('connection to server at "db", port 5432 failed: FATAL: database "x" does not exist', None),
    ],
)
def test_a_password_goes_only_to_the_server_of_its_line(failure: str, password: str | None) -> None:
    login = with_saved_password(Login(HostRef(), "app"), LINES, failure, ["shop"])
    assert (login and login.password) == password


@pytest.mark.servers
def test_a_line_for_one_database_serves_a_backup_a_restore_and_its_undo(
    app: Postgres, keeper: Any, tmp_path: Path
) -> None:
    file = tmp_path / "pgpass"
    file.touch(mode=0o600)
    escaped = PASSWORD.replace("\\", "\\\\").replace(":", "\\:")
    file.write_text(f"{app.folder}:{app.port}:app:postgres:{escaped}\n")
    keeper.via = HostRef((*app.prefix, f"PGPASSFILE={file}"))
    del keeper.options["secret_file"]
    keeper.backup()
    app.psql("DELETE FROM t", "app")

    keeper.restore()

    assert app.psql("SELECT count(*) FROM t", "app") == "2"
    keeper.undo()
    keeper.discard(force=True)
    assert (app.psql("SELECT count(*) FROM t", "app"), app.names()) == ("0", ["app"])
