"""No command escapes the crossing of commands and states."""

from __future__ import annotations

from itertools import chain

import pytest

from hasteward import DataOperation
from hasteward.app.front import World
from hasteward.cli.catalog import Catalog

from tests.engines.sql.states.support.rows import ROWS, WITHOUT_ROW

pytestmark = pytest.mark.always


def test_each_command_has_a_row_or_touches_no_data() -> None:
    crossed = {row.line.split()[0] for row in ROWS.values() if row.line}
    declared = set(chain.from_iterable(WITHOUT_ROW.values()))

    assert set(Catalog(World().plugins).specs()) - declared == crossed


def test_each_operation_has_a_row() -> None:
    assert {row.operation for row in ROWS.values()} == set(DataOperation)
