"""Reads single sections of a stored dump."""

from __future__ import annotations

from collections.abc import Iterator

from hasteward import RestoreSource


def read_section(source: RestoreSource, key: str) -> Iterator[memoryview]:
    """Yield the bytes of the section `key`. The stream stays open for as long as they are read."""
    for _, stored in source.read([key]):
        yield from stored
