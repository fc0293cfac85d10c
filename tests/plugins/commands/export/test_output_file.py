"""The file of an export appears whole, or leaves nothing."""

from __future__ import annotations

from pathlib import Path

import pytest

from hasteward.app import output_file
from hasteward.domain.errors import InvalidInput


def test_while_it_is_written_there_is_nothing_that_a_kill_could_leave(tmp_path: Path) -> None:
    with output_file.opened(str(tmp_path / "dump.sql"), force=False) as file:
        file.write(memoryview(b"secrets"))
        assert list(tmp_path.iterdir()) == []

    assert {path.name: path.read_bytes() for path in tmp_path.iterdir()} == {"dump.sql": b"secrets"}


def test_a_file_that_has_appeared_meanwhile_stays(tmp_path: Path) -> None:
    path = tmp_path / "dump.sql"
    with pytest.raises(InvalidInput, match="exists"), output_file.opened(str(path), force=False):
        path.write_text("by hand")

    assert [path.read_text() for path in tmp_path.iterdir()] == ["by hand"]
