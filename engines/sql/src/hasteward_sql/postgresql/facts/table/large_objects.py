"""Finds the large objects that a table's rows refer to in the dump of a database. Pure.

A row holds only the number of a large object, in a column of type oid, as the program vacuumlo assumes too.
pg_dump writes the objects themselves after the rows of all tables.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Final

from hasteward_sql.postgresql.facts.rights import Action, Right, rights_in
from hasteward_sql.postgresql.facts.statements import END_OF_ROWS, QUALIFIED, Chunks, Part, parts, unquoted
from hasteward_sql.postgresql.facts.table.definition import TableDefinition, with_tables
from hasteward_sql.postgresql.facts.table.names import DOTTED

#: A digest is made of the digests of blocks, so that a server need not hold a whole object in memory.
BLOCK_BYTES: Final = 1024 * 1024
_DOMAIN = re.compile(rf"CREATE DOMAIN ({DOTTED}) AS ({DOTTED}|\w+)")
_COPIED_COLUMNS = re.compile(rb"COPY %s (.*)FROM stdin;\n" % QUALIFIED, re.DOTALL)
#: in a value such as ``16401`` or ``[0:1]={16401,NULL}``, whose bounds are no objects
_NUMBER = re.compile(rb"(?<![-\[:\d])\d+(?![\]:\d])")
_TARGET = re.compile(r"LARGE OBJECT (\d+)")
_OPEN = re.compile(rb"SELECT pg_catalog\.lo_open\('(\d+)', ")
_WRITE = re.compile(rb"SELECT pg_catalog\.lowrite\(0, E?'\\+x([0-9a-f]*)'\);\n")


class ContentDigest:
    """The `size` and the digest of a large object that is read in pieces."""

    __slots__ = ("_block", "_blocks", "size")

    def __init__(self) -> None:
        self.size = 0
        self._block = hashlib.sha256()
        self._blocks = b""

    def add(self, data: bytes) -> None:
        """Take the next piece."""
        while data:
            room = BLOCK_BYTES - self.size % BLOCK_BYTES
            piece, data = data[:room], data[room:]
            self._block.update(piece)
            self.size += len(piece)
            if len(piece) == room:
                self._blocks += self._block.digest()
                self._block = hashlib.sha256()

    def hexdigest(self) -> str:
        """Return the digest of the digests of all blocks. The last block is short or empty."""
        return hashlib.sha256(self._blocks + self._block.digest()).hexdigest()


def refers(kind: str, domains: Collection[str] = ()) -> bool:
    """Return whether the type `kind` is oid, lo, one of the `domains` over these, or an array of such."""
    element = kind.removesuffix("[]")
    return element in {"oid", *domains} or element.endswith(".lo")


def numbers_in(value: bytes) -> Iterator[int]:
    """Return the numbers in a `value` of a type that `refers` to large objects, as COPY writes it."""
    return map(int, _NUMBER.findall(value))


def referring_columns(table: TableDefinition) -> list[str]:
    """Return the names of the columns that can refer to large objects."""
    domains: set[str] = set()
    for statement in table.statements:
        if (domain := _DOMAIN.match(statement.text)) and refers(domain[2], domains):
            domains.add(domain[1])
    return [name for name, kind in zip(table.signatures, table.types, strict=True) if refers(kind, domains)]


def read_references(dump: Chunks, table: TableDefinition) -> dict[int, ContentDigest | None]:
    """Return each number in the referring columns of `table`, with its object; None if the dump has none."""
    references: dict[int, ContentDigest | None] = {}
    content = None
    for text, positions in _with_positions(dump, table):
        if positions:
            values = text.split(b"\t")
            for position in positions:
                references.update(dict.fromkeys(numbers_in(values[position])))
        elif positions is None and (opened := _OPEN.match(text)):
            content = None
            if int(opened[1]) in references:
                content = references[int(opened[1])] = ContentDigest()
        elif positions is None and content and (written := _WRITE.fullmatch(text)):
            content.add(bytes.fromhex(written[1].decode()))
    return references


def with_numbers(dump: Chunks, table: TableDefinition, numbers: Mapping[int, int]) -> Iterator[bytes]:
    """Yield `dump` with the references in the rows of `table` changed according to `numbers`."""

    def renumbered(number: re.Match[bytes]) -> bytes:
        return b"%d" % numbers.get(int(number[0]), int(number[0]))

    for text, positions in _with_positions(dump, table):
        if not positions:
            yield text
            continue
        values = text.split(b"\t")
        for position in positions:
            values[position] = _NUMBER.sub(renumbered, values[position])
        yield b"\t".join(values)


def pieces(dump: Chunks, wanted: Collection[int]) -> Iterator[tuple[int, int, bytes]]:
    """Yield the `wanted` objects in pieces: the object's number, the offset, and the data in hexadecimal."""
    number = offset = 0
    for part, text in parts(dump):
        if part is not Part.STATEMENT:
            continue
        if opened := _OPEN.match(text):
            number, offset = int(opened[1]), 0
            if number in wanted:
                yield number, 0, b""  # It may be empty.
        elif number in wanted and (written := _WRITE.fullmatch(text)):
            yield number, offset, written[1]
            offset += len(written[1]) // 2


def rights_of(section: Chunks, wanted: Collection[int]) -> Iterator[tuple[int, Right]]:
    """Yield the owner and the grants of the `wanted` objects in the section ``rights``, by number."""
    for right in rights_in(section):
        target = _TARGET.fullmatch(right.target)
        if target and int(target[1]) in wanted and right.action is not Action.REVOKE:
            yield int(target[1]), replace(right, grantor="", is_optional=False)


def _with_positions(dump: Chunks, table: TableDefinition) -> Iterator[tuple[bytes, list[int] | None]]:
    """Yield the parts of `dump`, and the rows of `table` one by one with the positions of their references.

    The positions are empty for other rows, and None for statements and comments.
    """
    columns = {table.encoded(name) for name in referring_columns(table)}
    positions: list[int] = []
    unfinished: list[bytes] = []
    for part, text, key in with_tables(dump):
        if part is not Part.ROWS:
            copy = _COPIED_COLUMNS.fullmatch(text) if key in table.members else None
            names = unquoted(copy[1]) if copy else ()
            positions = [position for position, name in enumerate(names) if name in columns]
            yield text, None
        elif not positions:
            yield text, []
        else:
            *ends, rest = text.split(b"\n")
            for end in ends:
                row = b"".join([*unfinished, end, b"\n"])
                unfinished = []
                yield row, [] if row == END_OF_ROWS else positions
            unfinished.append(rest)
