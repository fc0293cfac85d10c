"""`doctor` calls it a problem if a program is missing or too old for the next backup."""

from __future__ import annotations

import json
from pathlib import Path

import pytest
from office import Office

from tests.engines.sql.mysql.recovery.test_log_job import LOG_JOB, configure
from tests.engines.sql.mysql.support.binlog_kit import logged_site
from tests.engines.sql.postgresql.support.postgres_kit import Postgres, programs_of

pytestmark = pytest.mark.servers


def path_without(folder: Path, *patterns: str) -> str:
    """Return a prefix whose PATH has the programs of /usr/bin, except those that match a pattern."""
    programs = folder / "programs"
    programs.mkdir()
    for program in Path("/usr/bin").iterdir():
        if not any(map(program.match, patterns)):
            (programs / program.name).symlink_to(program)
    return f"env PATH={programs}"


@pytest.mark.parametrize(
    ("db_type", "missing", "text"),
    [
        ("files", ["tar"], "lacks tar"),
        ("mariadb", ["mariadb-dump", "mysqldump"], "there is no dump program"),
        ("mongo", ["mongo*"], "there is no mongodump"),
    ],
)
def test_a_missing_program(tmp_path: Path, db_type: str, missing: list[str], text: str) -> None:
    office = Office(tmp_path)
    # The address is of no server: the programs are looked for first.
    address = {"files": f'path = ["{tmp_path}"]', "mongo": 'db_host = "127.0.0.1"\ndb_port = 1'}
    office.configured(
        f'[clusters.shop]\ndb_type = "{db_type}"\nvia = "{path_without(tmp_path, *missing)}"\n'
        + address.get(db_type, f'db_host = "{tmp_path}/socket"')
    )

    done = office("doctor", "--output", "json")

    problems = [check for check in json.loads(done.stdout)["data"]["checks"] if check["state"] == "problem"]
    assert (done.returncode, len(problems)) == (4, 1)
    assert text in problems[0]["text"]
    assert "install" in problems[0]["next"]


def test_a_pg_dump_that_is_older_than_the_server(tmp_path: Path) -> None:
    if any(int(folder.name) >= 18 for folder in Path("/usr/lib/postgresql").iterdir()):
        pytest.skip("the system's PostgreSQL is 18 or newer, so its pg_dump would be found")
    server = Postgres(programs_of("18"), hba="local all all trust\n")
    try:
        office = Office(tmp_path)
        via = f"env PGHOST={server.folder} PGPORT={server.port} PATH=/usr/bin:/bin"
        office.configured(f'[clusters.shop]\ndb_type = "postgres"\ndb_user = "postgres"\nvia = "{via}"')

        done = office("doctor")
    finally:
        server.stop()

    assert done.returncode == 4
    assert "install the client programs of PostgreSQL 18" in done.stdout


def test_a_log_job_without_its_program() -> None:
    with logged_site() as site:
        via = path_without(site.tool.folder, "mariadb-binlog", "mysqlbinlog")
        for job, status in (("[jobs.backup]\n", 0), (LOG_JOB, 4)):
            flag, file = configure(site, job)
            Path(file).write_text(Path(file).read_text().replace('via = ""', f'via = "{via}"'))

            done = site.tool("doctor", flag, file)

            assert ("lacks mariadb-binlog" in done.stdout, done.returncode) == (bool(status), status)
