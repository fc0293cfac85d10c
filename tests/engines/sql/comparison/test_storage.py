"""The temporary data of a comparison."""

from __future__ import annotations

import random
from collections import Counter
from pathlib import Path

import pytest

from hasteward import DependencyError
from hasteward_sql.comparison.cancellation import unmatched
from hasteward_sql.comparison.loading import StoredRows
from hasteward_sql.comparison.storage import NoSpace, Spool, open_storage

MIB = 1024 * 1024
QUARTER = (b"x" * 1023 + b"\n") * 256


@pytest.mark.parametrize("parts", [0, 1, 2, 64, 65, 5000])
def test_equal_rows_cancel_in_any_order_and_number_of_parts(parts: int) -> None:
    chance = random.Random(parts)  # noqa: S311  not for security
    rows = [b"", *(b"%d" % number for number in range(500))]
    older, newer = chance.choices(rows, k=1000), chance.choices(rows, k=1000)
    expected = Counter(older)
    expected.subtract(newer)

    with open_storage() as storage:
        by_part = unmatched(storage, [older[:7], older[7:]], [newer], parts=parts)
        surpluses = sorted(surplus for part in by_part for surplus in part.items())

    assert surpluses == sorted((row, surplus) for row, surplus in expected.items() if surplus)


def test_the_file_has_no_name(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with open_storage() as storage:
        Spool(storage).append(QUARTER * 50)  # more than the cache holds

        assert list(tmp_path.iterdir()) == []


def test_a_missing_folder_is_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TMPDIR", str(tmp_path / "gone"))
    with pytest.raises(DependencyError, match="gone cannot be written: No such file"), open_storage():
        pass


def test_the_largest_table_makes_room_for_a_later_one() -> None:
    with open_storage(limit=MIB) as storage:
        rows = StoredRows(storage)
        rows.append(rows.older, ("large",), QUARTER * 3)
        rows.append(rows.older, ("small",), QUARTER)
        rows.append(rows.newer, ("large",), QUARTER)
        rows.append(rows.newer, ("small",), QUARTER)

        assert {table: note.code for table, note in rows.given_up.items()} == {("large",): "rows.no_space"}
        assert (rows.size(("large",)), rows.size(("small",))) == (0, MIB // 2)


def test_parts_that_do_not_fit_give_their_space_back() -> None:
    rows = [b"%0999d" % number for number in range(600)]
    with open_storage(limit=MIB) as storage:
        with pytest.raises(NoSpace):
            list(unmatched(storage, [rows], [rows], parts=4))

        spool = Spool(storage)
        spool.append(QUARTER * 3)
        assert spool.rows == 768
