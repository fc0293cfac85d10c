"""What `pg_dumpall | psql` brings into an empty server, our backup and restore bring too.

Each file of `oracle/` is the content of a database of its own. All are compared in one go, because servers
for each would take minutes; what differs is told with the name of its database.
"""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import postgres_kit
import pytest
from postgres_oracle import Oracle

pytestmark = [pytest.mark.servers, pytest.mark.wide]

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
    """All inputs as one; a name with a leading underscore is run first and is no database."""
    text = ""
    for file in sorted(folder.glob("*.sql")):
        if not file.name.startswith("_"):
            text += f'CREATE DATABASE "{file.stem}" STRATEGY file_copy;\n\\connect "{file.stem}"\n'
        text += file.read_text(encoding="utf-8")
    return text


@pytest.mark.timeout(900)
def test_what_the_databases_own_tools_bring_back_is_brought_back(oracle: Any) -> None:
    assert oracle.compare(script(INPUTS)) == ""
