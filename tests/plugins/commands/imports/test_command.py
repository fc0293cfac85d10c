"""``hasteward import`` from the command line, with a real repository and a real PostgreSQL."""

from __future__ import annotations

import json
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from office import Office

from tests.engines.sql.postgresql.support import postgres_kit

pytestmark = [pytest.mark.servers, pytest.mark.timeout(600)]

PRUNE = ("prune", "-c", "shop", "--keep-last=1", "--keep-daily=0", "--keep-weekly=0", "--keep-monthly=0")
SHOP = """CREATE DATABASE shop;
\\connect shop
CREATE TABLE t (id int PRIMARY KEY); INSERT INTO t VALUES (1), (2)"""


@pytest.fixture(scope="module")
def running() -> Iterator[postgres_kit.Postgres]:
    programs = postgres_kit.debian()
    if programs is None:
        pytest.skip("PostgreSQL is not installed: apt-get install postgresql")
    server = postgres_kit.Postgres(programs, hba=postgres_kit.BY_SOCKET_ALONE)
    yield server
    server.stop()


@pytest.fixture
def server(running: postgres_kit.Postgres) -> postgres_kit.Postgres:
    running.wipe()
    running.psql(SHOP)
    return running


@pytest.fixture
def office(server: postgres_kit.Postgres, tmp_path: Path) -> Office:
    """A host whose cron script has dumped the database, after which a row was lost."""
    office = Office(tmp_path)
    office.configured(
        f'[clusters.shop]\ndb_type = "postgres"\nvia = {json.dumps(shlex.join(server.prefix))}\n'
    )
    (tmp_path / "shop.sql").write_text(server.program("pg_dump", "-U", "postgres", "--create", "shop"))
    server.psql("DELETE FROM t WHERE id = 2", "shop")
    return office


def listed(office: Office) -> dict[str, str]:
    return {row["id"]: row["type"] for row in office.data("get", "backups")["backups"]}


def test_an_import_is_used_by_its_id_and_stays_until_it_is_released(office: Office, server: Any) -> None:
    file = str(office.folder / "shop.sql")
    imported = office.data("import", file)["snapshot"]
    assert f"next: hasteward restore --snapshot {imported[:8]}" in office("restore").stderr
    backup = office.data("backup")["snapshot"]
    assert office.data("import", file)["snapshot"] == imported

    assert office.data("restore", "--dry-run")["snapshot"] == backup
    assert [item["name"] for item in office.data("ls", "--snapshot", imported)["entries"]] == ["shop"]
    assert "inserts 1 row," in office("diff", "--rows", "--snapshot", imported, "--database", "shop").stdout
    assert office("restore", "--snapshot", imported, "--yes").returncode == 0
    assert server.psql("TABLE t", "shop") == "1\n2"
    office.data(*PRUNE)
    assert listed(office) == {backup: "backup", imported: "imported"}
    office.data("keep", "--snapshot", imported, "--release")
    again = office.data("import", file)["snapshot"]
    office.data(*PRUNE)
    assert listed(office) == {backup: "backup", again: "imported"}


def test_a_dump_is_taken_from_a_snapshot_of_plain_restic_or_from_a_pipe(office: Office) -> None:
    dump = (office.folder / "shop.sql").read_text()
    restic = ["restic", "--repo", f"{office.folder}/store", "backup", "--stdin", "--json", "--quiet"]
    saved = subprocess.run(
        restic, input=dump, env=office.environment, text=True, capture_output=True, check=True
    )
    plain = json.loads(saved.stdout)["snapshot_id"]

    imported = office.data("import", "--from-snapshot", plain)["snapshot"]
    with office.start("import", "-", "--output=json", stdin=subprocess.PIPE, stdout=subprocess.PIPE) as piped:
        answer, _ = piped.communicate(dump)

    assert (json.loads(answer)["data"]["snapshot"], listed(office)) == (imported, {imported: "imported"})
    assert "has no file /other" in office("import", "--from-snapshot", plain, "/other").stderr
    assert office("import", "--from-snapshot", "abcd1234").returncode == 3
