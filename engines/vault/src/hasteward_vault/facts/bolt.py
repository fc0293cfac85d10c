"""Reads single values from a BoltDB file, page by page.

Raft keeps its log and the servers' configuration in such files, and a server without a leader does not report
them. A file is a tree of pages. Each transaction writes new pages, then updates one of the two meta pages at
the beginning; so the tree below the newest meta page is consistent as long as that page does not change.
"""

from __future__ import annotations

import struct
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import NamedTuple

#: reads `count` blocks of `BLOCK` bytes from block number `first` on
Blocks = Callable[[int, int], bytes]

BLOCK = 4096
_MAGIC, _VERSION = 0xED0CDAED, 2
_PAGE_HEADER = struct.Struct("<QHHI")  # id, flags, count, how many more pages it takes
#: magic, version, page size, flags, root, sequence, freelist, size, transaction id
_META = struct.Struct("<IIII QQ QQQ")
_CHECKSUM = struct.Struct("<Q")
_BRANCH_ROW = struct.Struct("<IIQ")  # key's offset from the row, key's length, child page
_LEAF_ROW = struct.Struct("<IIII")  # flags, key's offset from the row, key's length, value's length
_BRANCH, _LEAF, _IS_BUCKET = 0x01, 0x02, 0x01
_BUCKET = struct.Struct("<QQ")  # root (0: the page follows), sequence
_MAX_DEPTH = 20
_LARGEST_PAGE = 65536


class BoltError(ValueError):
    """The bytes are not a valid BoltDB file; the message says why."""


@dataclass(frozen=True, slots=True)
class MetaPage:
    """The newest meta page. `write` is its transaction id, and `pages` the number of pages in use."""

    page_size: int
    root: int
    write: int
    pages: int = 0


class _BranchRow(NamedTuple):
    """A child of a branch page, with the smallest key below it."""

    first_key: bytes
    page_number: int


class _LeafRow(NamedTuple):
    """A key in a leaf page. Its value is either data or a nested bucket."""

    is_bucket: bool
    key: bytes
    value: bytes


def newest_meta_page(file_start: bytes) -> MetaPage:
    """Return the newest valid meta page. `file_start` is the beginning of the file, at least two pages."""
    candidates = [_parse_meta(file_start, offset) for offset in _meta_offsets(file_start)]
    valid = [meta for meta in candidates if meta is not None]
    if not valid:
        raise BoltError("neither of its meta pages is valid")
    return max(valid, key=lambda meta: meta.write)


def _meta_offsets(file_start: bytes) -> Iterator[int]:
    """Yield the offsets at which a meta page may be: 0, and every possible page size.

    The second meta page begins one page into the file, but the page size is itself stored in the meta pages.
    """
    offset = 0
    while offset <= min(len(file_start) - _PAGE_HEADER.size, _LARGEST_PAGE):
        yield offset
        offset = max(offset * 2, BLOCK)


def _parse_meta(file_start: bytes, offset: int) -> MetaPage | None:
    """Parse the BoltDB meta page at `offset`; return None if there is no valid one."""
    begin = offset + _PAGE_HEADER.size
    if len(file_start) < begin + _META.size + _CHECKSUM.size:
        return None
    magic, version, page_size, _, root, _, _, pages, transaction_id = _META.unpack_from(file_start, begin)
    (checksum,) = _CHECKSUM.unpack_from(file_start, begin + _META.size)
    is_intact = _fnv(file_start[begin : begin + _META.size]) == checksum
    if not is_intact or (magic, version) != (_MAGIC, _VERSION) or page_size % BLOCK or not page_size:
        return None
    return MetaPage(page_size, root, transaction_id, pages)


def _fnv(data: bytes) -> int:
    """FNV-1a, 64 bits: the checksum of a meta page."""
    value = 0xCBF29CE484222325
    for byte in data:
        value = (value ^ byte) * 0x100000001B3 & 0xFFFFFFFFFFFFFFFF
    return value


@dataclass(frozen=True, slots=True)
class Bucket:
    """A tree of keys: its root page, or the page itself if the bucket is stored inline in its parent."""

    blocks: Blocks
    page_size: int
    root: int
    inline: bytes = b""

    def bucket(self, name: bytes) -> Bucket:
        """Return the nested bucket `name`. Raises BoltError if there is none."""
        row = self._find(name)
        if row is None or not row.is_bucket:
            raise BoltError(f"it has no bucket {name.decode()}")
        root, _ = _unpack(_BUCKET, row.value, 0)
        inline_page = b"" if root else row.value[_BUCKET.size :]
        return Bucket(self.blocks, self.page_size, root, inline_page)

    def get(self, key: bytes) -> bytes | None:
        """Return the value of `key`; None if the key is missing or names a nested bucket."""
        row = self._find(key)
        return None if row is None or row.is_bucket else row.value

    def last(self) -> tuple[bytes, bytes] | None:
        """Return the greatest key and its value; None if the bucket is empty."""
        page = self._descend(lambda children: children[-1].page_number)
        rows = _parse_leaf(page)
        return (rows[-1].key, rows[-1].value) if rows else None

    def items(self) -> Iterator[tuple[bytes, bytes]]:
        """Yield every key with its value, in order. Nested buckets are left out."""
        yield from self._items_below(self.inline or self._read_page(self.root), _MAX_DEPTH)

    def _items_below(self, page: bytes, levels_left: int) -> Iterator[tuple[bytes, bytes]]:
        """Yield the keys and values below `page`. `levels_left` ends a cycle of pages in a damaged file."""
        if _is_leaf(page):
            yield from ((key, value) for is_bucket, key, value in _parse_leaf(page) if not is_bucket)
            return
        if not levels_left:
            raise BoltError("its tree is too deep")
        for _, number in _parse_branch(page):
            yield from self._items_below(self._read_page(number), levels_left - 1)

    def _find(self, key: bytes) -> _LeafRow | None:
        """Search the tree for the row of `key`; return None if there is none."""

        def child_with_key(children: list[_BranchRow]) -> int:
            candidates = [child for child in children if child.first_key <= key]
            child = candidates[-1] if candidates else children[0]
            return child.page_number

        rows = _parse_leaf(self._descend(child_with_key))
        return next((row for row in rows if row.key == key), None)

    def _descend(self, choose_child: Callable[[list[_BranchRow]], int]) -> bytes:
        """Walk from the root to a leaf page and return it. `choose_child` picks the page at each branch."""
        page = self.inline or self._read_page(self.root)
        for _ in range(_MAX_DEPTH):
            if _is_leaf(page):
                return page
            rows = _parse_branch(page)
            if not rows:
                raise BoltError("a branch page is empty")
            page = self._read_page(choose_child(rows))
        raise BoltError("its tree is too deep")

    def _read_page(self, number: int) -> bytes:
        """Read the branch or leaf page with this number, including the overflow pages that continue it."""
        blocks_per_page = self.page_size // BLOCK
        page = self.blocks(number * blocks_per_page, blocks_per_page)
        if len(page) < _PAGE_HEADER.size:
            raise BoltError(f"page {number} is beyond its end")
        page_id, flags, _, overflow = _PAGE_HEADER.unpack_from(page)
        if page_id != number or not flags & (_BRANCH | _LEAF):
            raise BoltError(f"page {number} has a wrong id or type")
        return (
            page + self.blocks((number + 1) * blocks_per_page, overflow * blocks_per_page)
            if overflow
            else page
        )


def _unpack(layout: struct.Struct, page: bytes, offset: int) -> tuple[int, ...]:
    """Unpack the structure at `offset` of a page. Raises BoltError if the page is too short for it."""
    if offset + layout.size > len(page):
        raise BoltError("a row is beyond the end of its page")
    return layout.unpack_from(page, offset)


def _is_leaf(page: bytes) -> bool:
    _, flags, _, _ = _unpack(_PAGE_HEADER, page, 0)
    return bool(flags & _LEAF)


def _row_offsets(page: bytes, layout: struct.Struct) -> range:
    """Return the offset of each row of a page. The rows follow the header, which has their count."""
    _, _, count, _ = _unpack(_PAGE_HEADER, page, 0)
    return range(_PAGE_HEADER.size, _PAGE_HEADER.size + count * layout.size, layout.size)


def _parse_branch(page: bytes) -> list[_BranchRow]:
    """Parse a BoltDB branch page into its children."""
    rows = []
    for offset in _row_offsets(page, _BRANCH_ROW):
        key_offset, key_length, page_number = _unpack(_BRANCH_ROW, page, offset)
        key_start = offset + key_offset
        rows.append(_BranchRow(page[key_start : key_start + key_length], page_number))
    return rows


def _parse_leaf(page: bytes) -> list[_LeafRow]:
    """Parse a BoltDB leaf page into its keys and values."""
    rows = []
    for offset in _row_offsets(page, _LEAF_ROW):
        flags, key_offset, key_length, value_length = _unpack(_LEAF_ROW, page, offset)
        key_start = offset + key_offset
        value_start = key_start + key_length
        value = page[value_start : value_start + value_length]
        if len(value) < value_length:
            raise BoltError("a value is beyond the end of its page")
        rows.append(_LeafRow(bool(flags & _IS_BUCKET), page[key_start:value_start], value))
    return rows


def root(blocks: Blocks) -> tuple[MetaPage, Bucket]:
    """Return the newest meta page of a BoltDB file, and the root bucket that it points to."""
    meta = newest_meta_page(blocks(0, 2 * _LARGEST_PAGE // BLOCK))
    return meta, Bucket(blocks, meta.page_size, meta.root)
