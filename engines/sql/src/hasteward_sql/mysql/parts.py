"""Takes the dump of a schema's tables apart while it streams. Pure.

No row can hold a heading: the dump program escapes line breaks inside values. Nor can a name, because it
doubles backticks and does not end with a space.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator
from enum import Enum, auto

from hasteward import Unproven
from hasteward_sql.mysql.quoting import identifier
from hasteward_sql.mysql.rows import NAME, TEXT

Chunks = Iterable[bytes | memoryview]

_BORDER = re.compile(
    rb"\n(?:--\n-- (?:(?:(?P<structure>Table structure for table|Sequence structure for)"
    rb"|Dumping data for table) (?P<name>%b)\n--\n"
    rb"|(?:Temporary|Final) \w+ structure for view `|Dumping (?:events|routines) for database ')"
    rb"|(?P<end>/\*!\d+ SET (?:TIME_ZONE=@OLD_TIME_ZONE|SQL_MODE=@OLD_SQL_MODE) \*/;\n))" % NAME
)
#: longer than any border
_HELD = 1024
_FOREIGN_KEY = re.compile(rb",\n  CONSTRAINT %b FOREIGN KEY (?:%b|[^`\n])*?(?=,?\n)" % (NAME, NAME))
_CHECK_NAME = re.compile(rb"(?<=\n  )CONSTRAINT %b (?=CHECK )" % NAME)
_FROM_SEQUENCE = re.compile(rb"(%b|%b)| DEFAULT nextval\(%b\.%b\)" % (NAME, TEXT, NAME, NAME))
_SEQUENCE = re.compile(rb"%b|%b|(\b(?:next|last|set)val\()(%b)(?=\.)" % (NAME, TEXT, NAME))


class Part(Enum):
    """`SETTINGS` are those of the session, at the beginning and the end. `OTHER` is of no table."""

    SETTINGS = auto()
    DEFINITION = auto()
    ROWS = auto()
    OTHER = auto()


def parts(chunks: Chunks) -> Iterator[tuple[Part, str, bytes]]:
    """All bytes in order, each piece with its kind and its table. A definition comes in one piece."""
    part, table, data = Part.SETTINGS, "", b""
    for chunk in chunks:
        data += chunk
        begin = 0
        # what is left of the last chunk may begin with a border that was found already
        for border in _BORDER.finditer(data, 1):
            yield part, table, data[begin : border.start()]
            begin, (part, table) = border.start(), _after(border)
        end = begin if part is Part.DEFINITION else max(begin, len(data) - _HELD)
        if end > begin:
            yield part, table, data[begin:end]
        data = data[end:]
    yield part, table, data


def _after(border: re.Match[bytes]) -> tuple[Part, str]:
    if not border["name"]:
        return Part.SETTINGS if border["end"] else Part.OTHER, ""
    # a line break in the name continues the comment
    name = border["name"][1:-1].replace(b"``", b"`").replace(b"\n-- ", b"\n").decode(errors="replace")
    return Part.DEFINITION if border["structure"] else Part.ROWS, name


def with_definitions(chunks: Chunks, change: Callable[[bytes], bytes]) -> Iterator[bytes]:
    """The dump, with `change` applied to the definition of each table."""
    return (change(data) if part is Part.DEFINITION else data for part, _, data in parts(chunks))


def only_table(chunks: Chunks, table: str) -> Iterator[bytes]:
    """The dump of one table. All of `chunks` is read, so that its digest is checked."""
    found = False
    for part, name, data in parts(chunks):
        found |= name == table
        if part is Part.SETTINGS or name == table:
            yield data
    if not found:
        raise Unproven(f"the manifest lists table {table}, and the dump has no heading for it")


def in_schema(definition: bytes, *, old: str, new: str) -> bytes:
    """A definition whose defaults use the sequences of the schema `new` instead of those of `old`."""
    was, now = identifier(old).encode(), identifier(new).encode()
    return _SEQUENCE.sub(lambda found: found[1] + now if found[2] == was else found[0], definition)


def detached(definition: bytes, *, checks_named: bool) -> bytes:
    """A definition without foreign keys and defaults from sequences, so that it affects no other table.

    In MySQL two tables of a schema cannot have checks of the same name.
    """
    definition = _FROM_SEQUENCE.sub(rb"\1", _FOREIGN_KEY.sub(b"", definition))
    return definition if checks_named else _CHECK_NAME.sub(b"", definition)
