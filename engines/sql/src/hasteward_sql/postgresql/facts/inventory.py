"""The contents of a PostgreSQL dump, so that those of two servers can be compared. Pure.

If a database is restored and dumped again, the second dump differs in these points, which are ignored:

- the order of rows, owners and grants, and of the columns of a table that inherits some;
- the partition of a row, if pg_dump says that another server may choose another one;
- how large objects are grouped, which depends on the version of pg_dump;
- sequences: on a replica their values are ahead, so those in the section ``sequences`` are compared instead;
- the bootstrap superuser, which exists already and is not changed;
- the locations of tablespaces, and the header, which names the programs.

Definitions are compared as text. Whether two texts mean the same, only a server can say, from the
`Definitions`.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Collection, Sequence
from dataclasses import dataclass, field
from typing import Final

from hasteward import DumpObject
from hasteward_sql.inventory import LineInventory, Take, heading, ignored, whole
from hasteward_sql.postgresql.facts.statements import NAME
from hasteward_sql.postgresql.names import AIDS_TRIGGER

_TITLE = re.compile(rb"(?:Data for )?Name: (.*); Type: (.*); Schema: (.*); Owner: .*?(; Tablespace: .*)?$")
#: with the table and its columns; a table without columns has no list
_COPY = re.compile(rb"^COPY (%s\.%s) (?:\((.*?)\))? ?FROM stdin;\n" % (NAME, NAME), re.MULTILINE | re.DOTALL)
_VIA_ROOT = b"-- load via partition root "
_END = b"\n\\.\n"
#: lines that describe the dump, or set defaults that the headings show or that do not matter
_ABOUT = re.compile(
    rb"--|-- PostgreSQL database dump(?: complete)?|-- Dumped .*|\\(?:un)?restrict .*|\\connect .*"
    rb"|SET (?:\w+_timeout|client_\w+|standard_conforming_strings|check_function_bodies|xmloption"
    rb"|row_security|default_\w+) = .*;|SELECT pg_catalog\.set_config\('search_path', '', false\);|"
)
#: what holds for the objects after it, wherever it stands
_DEFAULT = re.compile(rb"\nSET default_\w+ = .*;")
#: pg_dump 14 leaves it out
_LIBC = b" LOCALE_PROVIDER = libc"
_POSITION = re.compile(rb"^  \(E?'((?:[^']|'')*)', E?'((?:[^']|'')*)', (-?\d+)\)", re.MULTILINE)
_VALUE = re.compile(rb", -?\d+, (?:true|false)\);$")
_LARGE_OBJECT = re.compile(rb"SELECT pg_catalog\.lo(_create|_open|write)\((.*)")
_LARGE_OBJECTS: Final = frozenset({b"BLOB", b"BLOBS", b"BLOB METADATA", b"LARGE OBJECT", b"LARGE OBJECTS"})
#: statements around those that set owners and grants
_AROUND = re.compile(r"--|SET (?!LOCAL )|SELECT |BEGIN;|COMMIT;|RESET ")
#: the form of a statement for an object that was created or dropped during the dump
_UNSURE = re.compile(r"DO E?'BEGIN (.*) EXCEPTION WHEN .* THEN NULL; END';$")
_IGNORED: Final = frozenset({"header", "tablespaces", "session"})
#: Rows are read in blocks of about this size, whose boundaries depend only on the rows. Hashing a block is
#: four times as fast as hashing each row. Larger blocks are slower: they are copied for each arriving chunk.
_BLOCK = 64 * 1024
_MOST_BLOCKS = 100_000

#: the sum of the digests of the rows in a block, and their number, by the digest of the block
Blocks = dict[int, tuple[int, int]]
#: the columns of each table, in the order in which they were seen first
Columns = dict[str, Sequence[bytes]]


@dataclass(slots=True)
class Definitions:
    """A database without its data: the names of its objects, and the statements that create them."""

    names: set[str] = field(default_factory=set)
    script: bytearray = field(default_factory=bytearray)


class DumpInventory(LineInventory):
    """`superuser` is the bootstrap superuser of the dumped server. Inventories that are compared share
    `columns`, and can share `blocks`: the rows in a block are then hashed only once. The properties of
    `incomplete` databases were those of a load, and are not compared.
    """

    def __init__(
        self,
        superuser: str,
        blocks: Blocks | None = None,
        columns: Columns | None = None,
        incomplete: Collection[str] = (),
    ) -> None:
        super().__init__()
        #: by database
        self.definitions: dict[str, Definitions] = {}
        #: by database, the names of what its manifest entry describes too
        self.properties: dict[str, set[str]] = {}
        self._described: set[str] = set()
        self._superuser, self._incomplete = superuser, incomplete
        self._blocks: Blocks = {} if blocks is None else blocks
        self._columns: Columns = {} if columns is None else columns
        self._about = self._name = ""
        self._defined = Definitions()
        #: reads whole lines of the current object
        self._read: Callable[[bytes], None] = self._definition
        self._in_table = self._in_rows = self._via_root = False
        self._reordered: Callable[[list[bytes]], Sequence[bytes]] | None = None
        self._sequence = (b"", b"")
        self._sequences: dict[tuple[bytes, bytes], tuple[DumpObject, bytes]] = {}
        self._large_object = 0

    def _entered(self, kind: str, name: str) -> Take:
        self._about, self._read = f"database {name}: ", self._definition
        self._in_table = self._in_rows = False
        match kind:
            case "create":
                self._read, self._described = self._properties, self.properties.setdefault(name, set())
                return ignored if name in self._incomplete else self._content
            case "database":
                self._defined = self.definitions.setdefault(name, Definitions())
                return self._content
            case "sequences":
                return self._positions
            case "rights" | "memberships" | "everybody":
                self._about = self._about if kind == "rights" else ""
                return self._lines
            case _ if kind in _IGNORED or name == self._superuser:
                return ignored
            case _:
                self._thing = self._named(f"{kind} {name}")
                return self._text

    def _lines(self, data: bytes) -> bytes:
        lines, rest = whole(data)
        for line in lines.decode("utf-8", "replace").splitlines():
            if line and not _AROUND.match(line):
                unsure = _UNSURE.match(line)
                said = unsure[1].replace("''", "'") if unsure else line
                self._named(f"{self._about}{said}").sure = unsure is None
        return rest

    def _positions(self, data: bytes) -> bytes:
        lines, rest = whole(data)
        for schema, name, value in _POSITION.findall(lines):
            where = (_unquoted(schema), _unquoted(name))
            if where in self._sequences:
                thing, line = self._sequences[where]
                thing.digest = hash(_VALUE.sub(b", " + value + b", true);", line))
        return rest

    def _content(self, data: bytes) -> bytes:
        """Read statements and rows in turn, until one of them needs more."""
        while True:
            in_rows = self._in_rows
            data = self._rows(data) if in_rows else self._statements(data)
            if self._in_rows == in_rows:
                return data

    def _statements(self, data: bytes) -> bytes:
        """Returns what is left: an incomplete line, or everything from the first row of a table on."""
        lines, rest = whole(data)
        while lines:
            begin, end = heading(lines, title)
            until = begin - 3 if end >= 0 else len(lines)
            if self._in_table and (at := lines.find(b"COPY ", 0, until)) >= 0:
                if copy := _COPY.search(lines, at, until):
                    self._outside_rows(lines[: copy.start()])
                    self._begin_rows(b".".join(_names(copy[1])), _names(copy[2] or b""))
                    # in an empty table, the line break before the first row is the one before the end marker
                    return lines[copy.end() - 1 :] + rest
                if end < 0 and lines.count(b'"', at) % 2:  # a line break in the name of a column
                    self._outside_rows(lines[:at])
                    return lines[at:] + rest
            self._outside_rows(lines[:until])
            if end < 0:
                break
            self._enter(lines[begin:end])
            lines = lines[end:]
        return rest

    def _outside_rows(self, lines: bytes) -> None:
        self._read(lines)
        if self._read not in {self._definition, self._properties}:
            self._defined.script += b"".join(line[1:] + b"\n" for line in _DEFAULT.findall(b"\n" + lines))

    def _enter(self, line: bytes) -> None:
        found = _TITLE.match(line)
        assert found is not None  # noqa: S101  `title` has matched it; for the type checker
        name, kind, schema, tablespace = found.groups()
        self._name, self._in_table, self._via_root = self._about + title(line), False, False
        if self._read == self._properties:
            self._thing = self._named(self._name)
            if kind != b"SECURITY LABEL":
                self._described.add(self._name)
        elif kind == b"TABLE DATA":
            self._in_table, self._read = True, self._around_rows
        elif kind == b"EVENT TRIGGER" and re.match(AIDS_TRIGGER.encode(), name):
            self._read = _nothing
        elif kind in _LARGE_OBJECTS:
            self._read = self._large_objects
        elif kind == b"SEQUENCE SET":
            self._thing, self._read, self._sequence = self._named(self._name), self._value, (schema, name)
        elif kind == b"MATERIALIZED VIEW DATA":
            # no dump holds its rows; the restore says so if it cannot be refreshed, as without a network
            self._named(self._name).sure, self._read = False, _nothing
        else:
            self._thing, self._read = self._named(self._name), self._definition
            self._thing.digest = hash((self._thing.digest, tablespace or b""))
            self._defined.names.add(self._name)

    def _definition(self, lines: bytes) -> None:
        self._defined.script += lines
        for line in _said(lines):
            self._thing.digest = hash((self._thing.digest, line))

    def _properties(self, lines: bytes) -> None:
        """The owner, rights and settings of a database, in any order."""
        self._thing.digest += sum(hash(line.replace(_LIBC, b"")) for line in _said(lines))

    def _value(self, lines: bytes) -> None:
        for line in _said(lines):
            self._thing.digest += hash(line)
            self._sequences[self._sequence] = (self._thing, line)

    def _large_objects(self, lines: bytes) -> None:
        """Each piece counts with its object and with all pieces before it."""
        for verb, arguments in _LARGE_OBJECT.findall(lines):
            # of bytes: the hash of a tuple is almost a sum, so that exchanged pieces could add up alike
            before = self._large_object if verb == b"write" else 0
            self._large_object = hash(b"%d %s %s" % (before, verb, arguments))
            thing = self._named(f"{self._about}large objects")
            thing.digest += self._large_object
            thing.rows = (thing.rows or 0) + (verb == b"_create")
            if verb == b"_create":  # a comment may be about it
                self._defined.script += b"SELECT pg_catalog.lo_create(%s\n" % arguments

    def _around_rows(self, lines: bytes) -> None:
        self._via_root |= _VIA_ROOT in lines
        # rows in a form that is not known here must not pass unseen
        for line in _said(lines):
            if not line.startswith(_VIA_ROOT):
                self._named(self._name).digest += hash(line)

    def _begin_rows(self, table: bytes, columns: Sequence[bytes]) -> None:
        name = (
            f"{self._about}rows of table {table.decode('utf-8', 'replace')}" if self._via_root else self._name
        )
        self._thing, self._in_rows, self._in_table = self._named(name), True, False
        self._thing.rows = self._thing.rows or 0
        self._thing.digest += hash(frozenset(columns))
        first = self._columns.setdefault(name, columns)
        moved = first != columns and sorted(first) == sorted(columns)
        self._reordered = operator.itemgetter(*map(columns.index, first)) if moved else None

    def _rows(self, data: bytes) -> bytes:
        # most chunks hold no end marker: the search for a backslash is nearly free, and rfind beats find
        end = data.find(_END) if b"\\" in data and data.rfind(_END) >= 0 else -1
        begin, until = 0, end if end >= 0 else len(data)
        while until - begin > _BLOCK:
            after = begin + _BLOCK + 1
            cut = data.rfind(b"\n", begin + 1, after)
            if cut < 0 and (cut := data.find(b"\n", after, until)) < 0:
                break
            self._block(data[begin + 1 : cut])
            begin = cut
        if end < 0:
            return data[begin:]
        if end > begin:
            self._block(data[begin + 1 : end])
        self._in_rows = False
        return data[end + len(_END) :]

    def _block(self, data: bytes) -> None:
        """Add whole rows to the digest and the row count; `data` lacks the line break after the last row."""
        if self._reordered is not None:
            data = b"\n".join(map(self._in_first_order, data.split(b"\n")))
        key = hash(data)
        if (block := self._blocks.get(key)) is None:
            rows = data.split(b"\n")
            block = sum(map(hash, rows)), len(rows)
            if len(self._blocks) < _MOST_BLOCKS:
                self._blocks[key] = block
        self._thing.digest += block[0]
        self._thing.rows = (self._thing.rows or 0) + block[1]

    def _in_first_order(self, row: bytes) -> bytes:
        try:
            return b"\t".join(self._reordered(row.split(b"\t"))) if self._reordered else row
        except IndexError:
            return row  # a damaged row, which then differs


def title(line: bytes) -> str:
    """The object that a heading in pg_dump's output announces; "" for any other line."""
    found = _TITLE.match(line)
    if found is None:
        return ""
    name, kind, schema, _ = found.groups()
    what = "rows of table" if kind == b"TABLE DATA" else kind.decode("utf-8", "replace").lower()
    where = "" if schema == b"-" else schema.decode("utf-8", "replace") + "."
    return f"{what} {where}{name.decode('utf-8', 'replace')}"


def _said(lines: bytes) -> list[bytes]:
    return [line for line in lines.split(b"\n") if not _ABOUT.fullmatch(line)]


def _names(listed: bytes) -> list[bytes]:
    """Without quotes: which words need them depends on the version of pg_dump."""
    return [name.removeprefix(b'"').removesuffix(b'"') for name in re.findall(NAME, listed)]


def _nothing(_lines: bytes) -> None:
    """Lines that are not compared."""


def _unquoted(text: bytes) -> bytes:
    return text.replace(b"''", b"'").replace(b"\\\\", b"\\")
