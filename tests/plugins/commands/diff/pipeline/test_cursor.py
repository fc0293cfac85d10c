"""The cursor that reads a stored dump from its chunks."""

from __future__ import annotations

from hasteward.pipelines.snapshots.sections import ChunkCursor


def test_looking_for_more_skips_empty_chunks_and_consumes_nothing() -> None:
    cursor = ChunkCursor(map(memoryview, [b"", b"ab", b""]))

    assert cursor.has_more()
    assert b"".join(cursor.take(2)) == b"ab"
    assert not cursor.has_more()
