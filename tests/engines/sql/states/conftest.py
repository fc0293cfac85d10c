"""Each test that uses `topology` runs on PostgreSQL and MariaDB, and in the long tier on MySQL."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest
from toy_cli import clean_environment  # noqa: F401  a fixture

from tests.engines.sql.mysql.support.mysql_kit import needs_mysql
from tests.engines.sql.states.support.scene import Scene
from tests.engines.sql.states.support.topology import Topology, topology_of


@pytest.fixture(
    scope="package",
    params=["postgres", "mariadb", pytest.param("mysql", marks=[pytest.mark.long, needs_mysql])],
)
def topology(request: pytest.FixtureRequest) -> Iterator[Topology]:
    with topology_of(request.param) as servers:
        yield servers


@pytest.fixture
def scene(
    topology: Topology,
    tmp_path: Path,
    capsys: pytest.CaptureFixture[str],
    clean_environment: None,  # noqa: F811  the imported fixture
) -> Iterator[Scene]:
    """The servers, without any database."""
    scene = Scene(topology, tmp_path, capsys)
    yield scene
    scene.wipe()
