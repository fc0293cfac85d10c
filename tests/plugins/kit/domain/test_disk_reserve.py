"""How much of a live server's disk stays free."""

from __future__ import annotations

from hasteward import reserve_of

GIB = 1024**3


def test_a_tenth_of_a_small_disk_and_two_gibibytes_of_a_large_one_stay_free() -> None:
    assert [reserve_of(total) for total in (1005, 10 * GIB, 1000 * GIB)] == [100, GIB, 2 * GIB]
