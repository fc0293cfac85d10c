"""Leftovers of restores by 0.1.0 (c10b297): the next restore cleans them up, and undo reverts them.

That commit wrote `tests/compatibility/leftovers`. It was restoring `NEW` or `GOOD` over `OLD` or `SPOILT`.
The cluster engines share this code, so they leave the same markers.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.engines.sql.mysql.support.death_kit import GOOD, SPOILT
from tests.engines.sql.postgresql.support.postgres_kit import Postgres
from tests.engines.standalone.support import standalone_kit

LEFT = Path(__file__).parents[2] / "compatibility" / "leftovers"
FILES = json.loads((LEFT / "files.json").read_text())
OLD, NEW = "9", "1,2"
#: later than the runs that wrote the leftovers
LATER = 1000


def rows(server: Postgres, database: str = "app") -> str:
    return server.psql("SELECT string_agg(id::text, ',' ORDER BY id) FROM t", database)


@pytest.fixture
def left(request: pytest.FixtureRequest, app: Postgres, keeper: Any) -> Postgres:
    """A PostgreSQL with a backup and the leftovers of a 0.1.0 restore."""
    keeper.backup()
    app.wipe()
    app.psql((LEFT / f"postgres-{request.param}.sql").read_text())
    keeper.runs = LATER
    return app


@pytest.mark.servers
@pytest.mark.parametrize("left", ["loading", "kept"], indirect=True)
def test_postgres_has_its_old_rows_again_after_undo(left: Postgres, keeper: Any) -> None:
    restored = rows(left) == NEW

    result = keeper.undo()

    assert result.undone
    assert rows(left) == OLD
    assert left.names() == ["app", *result.kept]
    assert [rows(left, name) for name in result.kept] == [NEW] * restored
    assert not left.psql("SELECT rolname FROM pg_roles WHERE rolname ~ 'hasteward'")


@pytest.mark.servers
@pytest.mark.parametrize("left", ["loading", pytest.param("kept", marks=pytest.mark.long)], indirect=True)
def test_postgres_is_restored_and_cleared_up(left: Postgres, keeper: Any) -> None:
    before = [name for name in left.names() if name.startswith("hasteward_old_")]

    kept = keeper.restore().outcome.kept

    assert rows(left) == NEW
    assert left.names() == sorted(["app", *before, *kept])
    assert not left.psql("SELECT rolname FROM pg_roles WHERE rolname ~ 'hasteward'")


@pytest.fixture
def halted(request: pytest.FixtureRequest, mariadb: Any, steward: Any) -> Any:
    """A MariaDB with a backup and the leftovers of a 0.1.0 restore."""

    def wipe() -> None:
        mariadb.sql("".join(f"DROP DATABASE `{name}`;" for name in mariadb.schemas()))

    mariadb.sql(SPOILT)
    spoilt = mariadb.content("tiny")
    wipe()
    mariadb.sql(GOOD)
    steward.backup()
    good = mariadb.content("tiny")
    wipe()
    mariadb.sql((LEFT / f"mariadb-{request.param}.sql").read_text())
    steward.runs = LATER
    yield good, spoilt
    wipe()


@pytest.mark.servers
@pytest.mark.parametrize("halted", ["loading", "before-the-swap", "after-the-swap", "kept"], indirect=True)
def test_mariadb_has_its_old_tables_again_after_undo(halted: Any, mariadb: Any, steward: Any) -> None:
    result = steward.undo()

    assert result.undone
    assert mariadb.content("tiny") == halted[1]
    assert mariadb.schemas() == [*result.kept, "tiny"]


@pytest.mark.servers
@pytest.mark.parametrize(
    "halted", [pytest.param("loading", marks=pytest.mark.long), "after-the-swap"], indirect=True
)
def test_mariadb_is_restored_and_cleared_up(halted: Any, mariadb: Any, steward: Any) -> None:
    steward.restore("tiny")

    assert mariadb.content("tiny") == halted[0]
    assert {name[:14] for name in mariadb.schemas()} == {"hasteward_old_", "tiny"}


@pytest.fixture
def folder(request: pytest.FixtureRequest, tmp_path: Path) -> Path:
    """A directory with the leftovers of a 0.1.0 restore."""
    data = tmp_path / "data"
    data.mkdir()
    for name, text in FILES[request.param].items():
        if text is None:
            (data / name).mkdir()
        else:
            (data / name).write_text(text)
    return data


def live(folder: Path) -> dict[str, str]:
    return {path.name: path.read_text() for path in folder.iterdir() if path.is_file()}


@pytest.mark.parametrize("folder", FILES, indirect=True)
def test_a_directory_has_its_old_files_again_after_undo(folder: Path, tmp_path: Path) -> None:
    keeper = standalone_kit.of_directory(folder, tmp_path / "locks")
    keeper.runs = LATER

    assert keeper.undo().undone
    assert live(folder) == dict.fromkeys(("one", "since", "two"), "live\n")
    assert not list(folder.glob(".hasteward-new-*"))


@pytest.mark.parametrize("folder", FILES, indirect=True)
def test_a_directory_is_restored_and_cleared_up(folder: Path, tmp_path: Path) -> None:
    whole = tmp_path / "whole"
    whole.mkdir()
    (whole / "one").write_text("new\n")
    keeper = standalone_kit.of_directory(whole, tmp_path / "locks")
    keeper.backup()
    whole.rename(tmp_path / "gone")
    folder.rename(whole)
    keeper.runs = LATER

    (kept,) = keeper.restore().outcome.kept

    assert live(whole) == {"one": "new\n"}
    assert Path(kept).is_dir()
    assert not list(whole.glob(".hasteward-new-*"))
    assert not (whole / ".hasteward-swap").exists()
