"""The sizes of PVCs and memory limits, as the engines compare and enlarge them."""

from __future__ import annotations

import pytest

from hasteward_sql import doubled, size_of


@pytest.mark.parametrize(
    ("quantity", "size", "twice"),
    [("1.5Gi", 3 * 2**29, "3Gi"), ("500M", 5e8, "1000M"), ("1e+9", 1e9, "2000000000"), ("", 0, "")],
)
def test_the_size_and_the_double_of_a_quantity(quantity: str, size: float, twice: str) -> None:
    assert (size_of(quantity), doubled(quantity)) == (size, twice)
