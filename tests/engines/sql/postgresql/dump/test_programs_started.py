"""How many client programs a backup starts: each costs a connection, and Debian's wrapper costs more."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path
from typing import Any

import pytest

from tests.engines.sql.postgresql.support.postgres_kit import Postgres, conninfo
from tests.engines.standalone.support.standalone_kit import HostRef, Watched

pytestmark = pytest.mark.servers

#: two versions, pg_dump's options, and the queries about the server
MOST_FOR_THE_SERVER = 11


def test_each_of_a_few_databases_takes_one_psql_and_one_pg_dump(
    app: Postgres, keeper: Any, tmp_path: Path
) -> None:
    app.psql("CREATE DATABASE b STRATEGY file_copy")
    log = tmp_path / "started"
    for name in ("psql", "pg_dump"):
        script = tmp_path / name
        script.write_text(f"""#!/bin/sh
printf '%s\\n' "{name} $(printf %s "$*" | tr '\\n' ' ' | head -c 300)" >>{log}
exec {app.programs / name} "$@"
""")
        script.chmod(0o755)
    keeper.via = HostRef((*app.prefix, f"PATH={tmp_path}:/usr/bin:/bin"))

    keeper.backup()

    started = log.read_text().splitlines()
    assert [line.split()[0] for line in started if conninfo("b") in line] == ["psql", "pg_dump"]
    assert [line for line in started if "--version" in line] == ["psql --version", "pg_dump --version"]
    databases = ("template1", "postgres", "app", "b")
    assert len(started) <= MOST_FOR_THE_SERVER + 2 * len(databases)


def test_even_one_database_is_dumped_without_the_wrapper(app: Postgres, keeper: Any, tmp_path: Path) -> None:
    """Without PGHOST the wrapper chooses the server, here by a service file."""
    if Path("/usr/bin/pg_dump").resolve().name != "pg_wrapper":
        pytest.skip("needs Debian's wrapper: apt-get install postgresql-client")
    services = tmp_path / "services"
    services.write_text(f"[app]\nhost={app.folder}\nport={app.port}\n")
    keeper.via = HostRef(("env", f"PGSERVICEFILE={services}", "PGSERVICE=app", "PATH=/usr/bin:/bin"))
    commands: list[Sequence[str]] = []
    keeper.host = Watched(keeper.host, commands.append)

    keeper.backup(databases=("app",))

    (dump,) = [argv for argv in commands if "--no-owner" in argv]
    assert {str(app.programs), f"PGHOST={app.folder}", f"PGPORT={app.port}"} <= set(dump)
