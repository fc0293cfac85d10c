"""Finds the rows that only one of two sides has, in flat memory and without parsing them.

Both sides are divided by the hash of each row until a part fits into memory. Equal rows meet in one part.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Generator, Iterable, Sequence
from math import ceil

from hasteward_sql.comparison.storage import NoSpace, Spool, Storage

Blocks = Iterable[list[bytes]]
#: for each row, how many more times the older side has it than the newer side
Surpluses = dict[bytes, int]

#: bytes of memory for the rows of one part
_MEMORY = 8 * 1024 * 1024
#: what Python needs for a row besides its bytes
_ROW_OVERHEAD = 100
#: with more parts at once, their blocks would be too small to be stored quickly
_MOST_PARTS = 64


def parts_needed(older: Spool, newer: Spool) -> int:
    """Return into how many parts the rows of both sides must be divided so that each fits into memory."""
    memory = older.size + newer.size + (older.rows + newer.rows) * _ROW_OVERHEAD
    return ceil(memory / _MEMORY)


def unmatched(
    storage: Storage, older: Blocks, newer: Blocks, *, parts: int, divisor: int = 1
) -> Generator[Surpluses]:
    """Yield the rows that one side has more often than the other, in batches that fit into memory.

    A batch maps each row to its count in `older` minus its count in `newer`. The rows are divided on disk by
    their hash into at least `parts` parts, so that equal rows meet in the same part. Too many parts for one
    pass are made by recursion, where `divisor` skips the digits of the hash that outer calls have used.
    """
    if parts <= 1:
        yield _unmatched_in_memory(older, newer)
        return
    fan_out = min(parts, _MOST_PARTS)
    older_parts = [Spool(storage) for _ in range(fan_out)]
    newer_parts = [Spool(storage) for _ in range(fan_out)]
    try:
        _divide(older, older_parts, divisor)
        _divide(newer, newer_parts, divisor)
        for older_part, newer_part in zip(older_parts, newer_parts, strict=True):
            yield from unmatched(
                storage,
                older_part.blocks(),
                newer_part.blocks(),
                parts=ceil(parts / fan_out),
                divisor=divisor * fan_out,
            )
    except NoSpace, GeneratorExit:
        for part in older_parts + newer_parts:
            part.clear()  # the next table needs the space
        raise


def _unmatched_in_memory(older: Blocks, newer: Blocks) -> Surpluses:
    """Return each row's count in `older` minus its count in `newer`, where the two differ."""
    older_counts = _counted(older)
    newer_counts = _counted(newer)
    differing = {row for row, _count in older_counts.items() ^ newer_counts.items()}
    return {row: older_counts.get(row, 0) - newer_counts.get(row, 0) for row in differing}


def _counted(blocks: Blocks) -> Counter[bytes]:
    counts = Counter[bytes]()
    for rows in blocks:
        counts.update(rows)
    return counts


def _divide(blocks: Blocks, parts: Sequence[Spool], divisor: int) -> None:
    """Distribute the rows among `parts` by their hash, so that equal rows end up in the same part.

    Dividing the hash by `divisor` skips the digits that earlier splits have used, in which all these rows
    agree.
    """
    fan_out = len(parts)
    buffers: list[list[bytes]] = [[] for _ in parts]
    buffered_bytes = 0
    for rows in blocks:
        for row in rows:
            buffers[hash(row) // divisor % fan_out].append(row)
        buffered_bytes += sum(map(len, rows)) + len(rows) * _ROW_OVERHEAD
        if buffered_bytes >= _MEMORY:
            _flush(buffers, parts)
            buffered_bytes = 0
    _flush(buffers, parts)


def _flush(buffers: Sequence[list[bytes]], parts: Sequence[Spool]) -> None:
    """Move the rows of each buffer to its part on disk."""
    for rows, part in zip(buffers, parts, strict=True):
        if rows:
            part.append(b"\n".join(rows) + b"\n")
            rows.clear()
