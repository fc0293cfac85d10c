"""Our backup and restore reproduce everything that `pg_dumpall | psql` does.

Each file in `oracle/` fills its own database. All are compared in one run, because separate servers would
take minutes; differences are reported by database.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.engines.sql.postgresql.support import postgres_kit
from tests.engines.sql.postgresql.support.postgres_oracle import Oracle

pytestmark = pytest.mark.servers

INPUTS = Path(__file__).with_name("oracle")


@pytest.fixture(scope="module")
def oracle() -> Iterator[Oracle]:
    programs = postgres_kit.debian()
    if programs is None:
        pytest.skip("PostgreSQL is not installed: apt-get install postgresql")
    made = Oracle(programs)
    yield made
    made.stop()


def script(folder: Path) -> str:
    """Concatenate the inputs; a file with a leading underscore runs first and gets no database."""
    text = ""
    for file in sorted(folder.glob("*.sql")):
        if not file.name.startswith("_"):
            text += f'CREATE DATABASE "{file.stem}" STRATEGY file_copy;\n\\connect "{file.stem}"\n'
        text += file.read_text(encoding="utf-8")
    return text


@pytest.mark.long
@pytest.mark.timeout(900)
@pytest.mark.parametrize("parallel", [4, 1])
def test_a_restore_matches_pg_dumpall(oracle: Any, parallel: int) -> None:
    oracle.parallel = parallel
    with postgres_kit.finely_cut():
        assert oracle.compare(script(INPUTS)) == ""
