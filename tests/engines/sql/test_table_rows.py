"""The checksums of a table's columns."""

from __future__ import annotations

from hasteward_sql.table_rows import RowMeter


def columns_of(row: str) -> set[int]:
    """Return the checksums of a table with 20 rows, in each of which `row` has its number."""
    meter = RowMeter(bytes.splitlines, bytes.split)
    meter.add("".join(f"{row.format(number)}\n" for number in range(20)).encode())
    return set(meter.result().columns)


def test_unrelated_tables_have_only_their_ids_in_common_whatever_their_defaults() -> None:
    assert len(columns_of("{0} f NULL active order-{0}") & columns_of("{0} f NULL active user-{0}")) == 1


def test_a_dropped_column_leaves_the_other_checksums() -> None:
    narrow = columns_of("{0} body-{0}")
    assert (len(narrow), narrow < columns_of("{0} title-{0} body-{0}")) == (2, True)
