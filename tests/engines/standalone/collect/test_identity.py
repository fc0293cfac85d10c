"""Two real servers share a name and a repository: each restores its own backup, a new one the newest."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from hasteward.domain.errors import Refused
from hasteward.domain.events import Warned
from hasteward.domain.snapshots.identity import Identity
from hasteward.pipelines.snapshots.ownership import identify

from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.standalone.support import standalone_kit

pytestmark = pytest.mark.servers


@pytest.fixture
def second() -> Iterator[postgres_kit.Postgres]:
    programs = postgres_kit.debian()
    assert programs is not None
    server = postgres_kit.Postgres(programs)
    yield server
    server.stop()


@pytest.fixture
def other_mariadb() -> Iterator[standalone_kit.MariaDB]:
    folder = Path(tempfile.mkdtemp(prefix="hsm-", dir="/tmp"))
    server = standalone_kit.MariaDB(folder)
    server.start()
    word = standalone_kit.PASSWORD.replace("\\", "\\\\").replace("'", "''")
    server.sql(f"ALTER USER root@localhost IDENTIFIED BY '{word}'", password="")
    yield server
    server.stop()
    shutil.rmtree(folder, ignore_errors=True)


def warned(steward: Any) -> set[str]:
    return {event.code for event in steward.reporter.events if isinstance(event, Warned)}


def who(steward: Any) -> Identity:
    found = identify(standalone_kit.engine(), steward.context(), standalone_kit.CLUSTER)
    assert found is not None
    return found


def test_production_never_gets_the_rows_of_staging(
    app: postgres_kit.Postgres, keeper: Any, keep: Any, second: postgres_kit.Postgres
) -> None:
    production, staging = keeper, keep(second)
    staging.repository = production.repository
    production.backup()
    assert who(staging).empty
    staging.restore()
    assert "snapshot.other_cluster" in warned(staging)
    assert not who(staging).empty
    with pytest.raises(Refused, match="contains data"):
        staging.restore()
    second.psql("UPDATE t SET v = 'staging'", "app")
    staging.runs = production.runs
    staging.backup()
    app.psql("DROP TABLE t", "app")

    production.restore()

    assert app.psql("SELECT v FROM t ORDER BY id", "app") == "one\ntwo"


def test_mariadb_is_told_apart_by_its_aria_engine(
    shop: Any, steward: Any, other_mariadb: standalone_kit.MariaDB, tmp_path: Path
) -> None:
    steward.backup()
    there = standalone_kit.Steward(
        standalone_kit.local(tmp_path / "locks"),
        standalone_kit.HostRef(other_mariadb.prefix),
        steward.options,
        repository=steward.repository,
    )
    assert who(there).empty
    assert not who(steward).empty
    assert who(there).identifiers.keys() == who(steward).identifiers.keys() == {"aria-uuid"}
    assert who(there).identifiers != who(steward).identifiers

    there.restore()

    assert other_mariadb.schemas() == [name for name in shop.schemas() if not name.startswith("hasteward_")]


@pytest.mark.parametrize(("digits", "known"), [("1a" * 16, True), ("00" * 16, False)])
def test_any_uuid_of_aria_counts_unless_it_is_all_zeros(
    steward: Any, tmp_path: Path, digits: str, known: bool
) -> None:
    tools = tmp_path / "tools"
    tools.mkdir()
    (tools / "od").write_text(f"#!/bin/sh\necho {digits}\n")
    (tools / "od").chmod(0o755)
    steward.via = standalone_kit.HostRef(
        (*steward.via.prefix, "sh", "-c", f'PATH={tools}:$PATH; exec "$@"', "sh")
    )
    found = identify(standalone_kit.engine(), steward.context(), standalone_kit.CLUSTER)
    assert (found and found.identifiers) == ({"aria-uuid": digits} if known else None)
