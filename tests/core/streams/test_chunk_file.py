"""Chunks that are read like a file."""

from __future__ import annotations

from hasteward.streams.chunk_file import as_file


def test_reads_cross_chunks_of_any_size() -> None:
    large = bytes(range(256)) * 4096
    file = as_file(iter([b"", b"ab", memoryview(b"cd"), b"", b"", large, b"end"]))

    assert (file.read(3), file.read(1), file.read(len(large)), file.read(), file.read()) == (
        b"abc",
        b"d",
        large,
        b"end",
        b"",
    )
