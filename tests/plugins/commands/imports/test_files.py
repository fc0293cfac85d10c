"""The file that is imported: its compression, and changes between two reads."""

from __future__ import annotations

import bz2
import gzip
import lzma
from collections.abc import Callable
from compression import zstd
from datetime import UTC, datetime
from pathlib import Path

import pytest

from hasteward import Unproven
from hasteward_commands.imports.files import StoredDump, local_dump

NOW = datetime(2027, 1, 1, tzinfo=UTC)
SQL = b"INSERT INTO t VALUES (1);\n" * 100


def content(dump: StoredDump) -> bytes:
    with dump.open() as stream:
        return stream.read()


@pytest.mark.parametrize("compress", [gzip.compress, bz2.compress, lzma.compress, zstd.compress])
def test_a_compressed_file_is_read_whole_or_refused(
    compress: Callable[[bytes], bytes], tmp_path: Path
) -> None:
    (tmp_path / "whole").write_bytes(compress(SQL) * 2)
    (tmp_path / "cut").write_bytes(compress(SQL)[:-3])

    with local_dump(f"{tmp_path}/whole", NOW) as whole, local_dump(f"{tmp_path}/cut", NOW) as cut:
        assert content(whole) == SQL * 2
        with pytest.raises(Unproven, match="its compression is cut or damaged"):
            content(cut)


def test_a_file_that_is_rewritten_after_its_check_is_refused(tmp_path: Path) -> None:
    (tmp_path / "dump").write_bytes(SQL)

    with local_dump(f"{tmp_path}/dump", NOW) as dump:
        assert content(dump) == SQL
        (tmp_path / "dump").write_bytes(SQL[:26])

        with pytest.raises(Unproven, match="has changed while it was imported"):
            content(dump)
